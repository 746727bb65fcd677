//! The checks of the service: recovery, availability, latency and redundancy.
//!
//! May use `spec`, `times` and `claims`.

pub(crate) mod availability;
#[cfg(test)]
pub(crate) mod figure_tests;
pub(crate) mod latency;
pub(crate) mod phases;
pub(crate) mod recovery;
pub(crate) mod redundancy;
#[cfg(test)]
pub(crate) mod redundancy_tests;
pub(crate) mod timeouts;
