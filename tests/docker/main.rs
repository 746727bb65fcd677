//! Tests drills of containers on a real Docker engine.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::unreachable,
    clippy::print_stdout
)]

mod cancelled;
mod compose;
mod consent;
mod dependencies;
mod deploys;
mod disks;
mod engine;
mod exec_clients;
mod explore;
mod false_alarms;
mod faults;
mod first_drill;
mod folders;
mod groups;
mod host_unchanged;
mod image;
mod install;
mod installed;
mod killed;
mod members;
mod messages;
mod own_tests;
mod ownership;
mod recovery;
mod remote;
mod resources;
mod reuse;
mod runbooks;
mod safety;
mod scaling;
mod services;
mod shaping;
mod sites;
mod steering;
mod suite;
mod suites_of_new;
mod system_calls;
mod traffic;
mod whole_system;
mod wire;
mod witnesses;
