//! Tests that verdicts and figures are true: for known bugs, known outages, and next to independent witnesses.
#![allow(
    clippy::unwrap_used,
    clippy::panic,
    clippy::unreachable,
    clippy::print_stdout,
    clippy::print_stderr
)]

mod attribution;
mod bugs;
mod delivery;
mod explore;
mod figures;
mod matrix;
mod simulator;
mod witnesses;
