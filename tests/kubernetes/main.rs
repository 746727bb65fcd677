//! Tests drills of pods in a real Kubernetes cluster.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stdout)]

mod callers;
mod cancelled;
mod clients;
mod deploys;
mod events;
mod exclusive;
mod explore;
mod faults;
mod first_drill;
mod generators;
mod groups;
mod image;
mod killed;
mod lost_machine;
mod namespaces;
mod operators;
mod own_tests;
mod ownership;
mod permissions;
mod portability;
mod recovery;
mod resources;
mod restricted;
mod runbooks;
mod scaling;
mod selection;
mod service_path;
mod shipped_scenarios;
mod sites;
mod steering;
mod verdicts;
mod witnesses;
