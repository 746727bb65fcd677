//! The one definition of an outage: a time in which users are not served.
//!
//! `list` finds the outages of a load without a look at the faults, from the evidence in `gaps`, `hangs`, `errors` and
//! `kinds`. `owners` then gives each to an injection or a heal. Checks, phases, reports and the runner only read these
//! results.

mod errors;
pub mod gaps;
mod hangs;
mod kinds;
mod list;
mod outage;
pub mod owners;
mod partial;
mod rule;

pub use kinds::{Kinds, LateAnswer};
pub use list::{OutageList, Outages, ongoing_outage};
pub use outage::{Edge, Outage, Symptom};
pub use partial::PartialOutage;
pub use rule::{NOTICEABLE, Rule};
