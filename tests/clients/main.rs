//! Tests each client against real servers on loopback.

mod etcd;
mod exec;
mod http;
mod http_requests;
mod postgres;
#[cfg(feature = "postgres")]
mod postgres_servers;
mod postgres_tls;
mod redis;
mod redis_access;
mod redis_cluster;
#[cfg(feature = "redis")]
mod redis_servers;
mod tls;
