//! Finds the pods that are the nodes, their zones, their operators, and the names by which they call each other.
//!
//! May use `objects`, `permissions`, `error` and `api`.

pub(crate) mod components;
mod custom_resources;
pub(crate) mod discover;
mod environment;
pub(crate) mod host_names;
pub(crate) mod operators;
pub(crate) mod runner_pod;
mod workloads;
pub(crate) mod zones;
