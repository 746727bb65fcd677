//! Judges the drill itself: whether it is valid, what people did, and the doubts that all checks share.
//!
//! May use `spec`, `times`, `claims`, `service_levels` and `data`.

pub mod actions;
pub mod crashes;
pub(crate) mod doubts;
pub(crate) mod node_deaths;
pub mod test_programs;
pub(crate) mod validity;
