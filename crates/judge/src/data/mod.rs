//! The checks of data that need a drill, and the evidence for those of `firedrill-consistency`.
//!
//! May use `spec`, `times`, `claims`, `service_levels` and `delivery`.

pub(crate) mod api_reads;
pub(crate) mod duplicates;
pub(crate) mod entries;
pub(crate) mod evidence;
pub(crate) mod exec;
pub mod invariant;
pub(crate) mod lookups;
#[cfg(test)]
pub(crate) mod mutation_tests;
pub mod protection;
pub(crate) mod short_wait;
mod text;
