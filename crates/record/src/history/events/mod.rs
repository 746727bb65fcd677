//! Reads the events of Jepsen, from which both histories of operations and those of transactions are built.

pub mod clients;
pub mod edn;
pub mod order;
