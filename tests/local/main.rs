//! Tests drills of local processes, the local target, and the embedded store.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stdout)]

mod apis;
mod cancelled;
mod client_programs;
mod decryption;
mod dependencies;
mod deploys;
mod disks;
mod explore;
mod external;
mod generators;
mod groups;
mod interruptions;
mod library;
mod monitoring;
mod monitoring_rates;
mod mounts;
mod own_tests;
mod ownership;
mod probe_access;
mod probes_only;
mod processes;
mod recovery;
mod redundancy;
mod regions;
mod runbooks;
mod runner_killed;
mod side_effects;
mod stalls;
mod steering;
mod store;
mod suite;
mod surges;
mod teardown;
mod traffic;
mod usual_clients;
