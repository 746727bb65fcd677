//! Tests the local target with real processes. The nodes run this test binary (see `cast`).

#[path = "local_target/cast.rs"]
mod cast;
#[path = "local_target/etcd.rs"]
mod etcd;
#[path = "local_target/life.rs"]
mod life;
#[path = "local_target/links.rs"]
mod links;
mod ports;
#[path = "local_target/start.rs"]
mod start;
#[path = "local_target/streams.rs"]
mod streams;
