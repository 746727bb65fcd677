//! The sections that describe the system: its target, and its dependencies.
//!
//! May use `error` and `values`.

pub(crate) mod dependency;
pub(crate) mod node_commands;
pub(crate) mod targets;
