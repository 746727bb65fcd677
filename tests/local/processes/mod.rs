//! Tests the local target with real processes. The nodes run this test binary (see `node_program`).

mod etcd;
mod lifecycle;
mod links;
mod node_program;
mod start;
mod streams;
