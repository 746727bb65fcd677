//! The sections of a scenario other than its target and its workload.
//!
//! May use `error`, `values`, `yaml`, `system`, `workload` and `fault`.

pub mod calendar;
pub(crate) mod calls;
pub(crate) mod check;
pub(crate) mod commands;
pub(crate) mod default_checks;
pub(crate) mod early_heal;
pub(crate) mod explore;
pub(crate) mod group;
pub(crate) mod improvise;
pub(crate) mod inheritance;
pub(crate) mod invariant;
pub mod known_failure;
pub(crate) mod letter_case;
pub(crate) mod limits;
pub(crate) mod links;
pub(crate) mod notify;
pub(crate) mod probes;
pub(crate) mod protection;
mod runbook;
pub(crate) mod secrets;
pub(crate) mod steering;
pub(crate) mod step;
pub(crate) mod tls_probe;
pub(crate) mod traces;
