//! What a check returns, and the rule that compares a measured range with its limit.
//!
//! May use `spec` and `times`.

pub(crate) mod claim;
pub(crate) mod figures;
pub(crate) mod measurement;
pub(crate) mod requirement;
pub(crate) mod return_time;
