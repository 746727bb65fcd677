//! Finds other drills, and reverts what a dead runner has left.
//!
//! May use `error`, `api`, `agents` and `discovery`.

pub(crate) mod external_changes;
pub(crate) mod leftover;
pub(crate) mod mounts;
pub(crate) mod removal;
pub mod restore;
pub(crate) mod state_store;
