//! Lists the checks, runs them, and sums a drill up.
//!
//! May use `spec`, `times`, `claims`, `regression`, `service_levels`, `traffic`, `data`, `delivery`, `monitoring`,
//! `drill`, `scope` and `faults`.

pub(crate) mod build;
pub(crate) mod checks;
mod defaults;
pub mod early_end;
mod gentle_kills;
pub(crate) mod injection;
pub(crate) mod judge;
#[cfg(test)]
pub(crate) mod judge_tests;
pub mod key_figures;
pub mod not_tested;
pub(crate) mod recoveries;
pub mod regions;
mod starved;
#[cfg(test)]
pub(crate) mod wording;
