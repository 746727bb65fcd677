//! Finds the pods that are the nodes, their zones, their operators, and the names by which they call each other.
//!
//! May use `objects`, `permissions`, `error` and `api`.

pub(crate) mod components;
pub(crate) mod discover;
pub(crate) mod host_names;
pub(crate) mod operators;
pub(crate) mod runner_pod;
pub(crate) mod zones;
