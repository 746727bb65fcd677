//! Tests each client against real servers on loopback.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stdout)]

mod chat_habits;
mod etcd;
mod exec;
mod exec_multiplexed;
mod exec_packages;
mod http;
mod http_operations;
mod http_requests;
mod message_users;
mod messages;
#[cfg(feature = "mysql")]
mod mysql;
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
