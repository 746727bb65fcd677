//! Tests that every target fulfils the same contract with a drill.

mod conditions;
mod docker;
mod kubernetes;
mod local;
mod targets;
