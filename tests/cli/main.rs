//! Tests the command line end to end: its commands, their input files, and their reports and notifications.
#![allow(clippy::unwrap_used, clippy::panic, clippy::print_stdout)]

mod commands;
mod configuration;
mod consent;
mod diagnosis;
mod generated_docs;
mod history;
mod image;
mod imported_histories;
mod junit_schema;
mod known_failures;
mod known_histories;
mod manual;
mod not_tested;
mod notify;
mod pages;
mod released_runs;
mod secrets;
mod shipped_scenarios;
mod suite;
mod summaries;
