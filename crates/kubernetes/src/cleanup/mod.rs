//! Finds other drills, and reverts what a dead runner has left.
//!
//! May use `objects`, `permissions`, `error`, `api`, `discovery` and `changes`.

pub(crate) mod restore;
pub(crate) mod running_drills;
pub(crate) mod state_store;
pub(crate) mod sweep;
