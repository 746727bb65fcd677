//! The target of a running drill: starts its parts, proves conditions, and records the evidence.
//!
//! May use `error`, `api`, `agents`, `compose`, `discovery`, `cleanup`, `clients`, `nodes` and `faults`.

pub(crate) mod client_agent;
pub(crate) mod folder_copies;
pub(crate) mod prove;
pub(crate) mod spared;
pub(crate) mod target;
mod trust;
