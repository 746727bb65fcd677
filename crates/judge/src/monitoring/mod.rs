//! The checks of the system's own monitoring: probes, alerts and guards.
//!
//! May use `spec`, `times`, `claims` and `service_levels`.

pub(crate) mod alert;
pub(crate) mod guards;
pub(crate) mod probe;
