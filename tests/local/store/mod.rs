//! Tests the embedded store with real processes: its guarantees without a bug, and that each bug breaks only the
//! intended guarantee.

mod bugs;
mod chaos;
mod cluster;
mod durability;
mod metrics;
mod models;
mod network;
mod overload;
mod startup;
