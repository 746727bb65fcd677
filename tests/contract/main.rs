//! Tests that every target fulfils the same contract with a drill.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stdout)]

mod conditions;
mod docker;
mod kubernetes;
mod local;
mod targets;
mod unplanned;
mod usual_host;
