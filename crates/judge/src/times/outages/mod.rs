//! The one definition of an outage: a time in which users are not served.
//!
//! `list` finds the outages of a load without a look at the faults, from the evidence in `gaps`, `hangs`, `errors` and
//! `kinds`. `owners` then gives each to an injection or a heal, and `strays` removes the errors that `success` allows.
//! Checks, phases and reports only read these results. The runner follows its latest operations with `watch` and
//! `recovery_watch`.
//!
//! Invariant: no outage depends on the limit of a check.

mod errors;
pub mod gaps;
mod hangs;
mod kinds;
mod list;
mod outage;
mod owned;
pub mod owners;
mod partial;
mod recovery_watch;
mod rule;
mod strays;
mod watch;

pub use kinds::{Kinds, LateAnswer};
pub use list::{OutageList, Outages};
pub use outage::{Edge, NEW_USERS, Outage, SUBSCRIBERS, Symptom};
pub use owned::{OwnedOutage, Role};
pub use partial::PartialOutage;
pub use recovery_watch::RecoveryWatch;
pub use rule::{NOTICEABLE, QUIET, Rule, STRAGGLERS_MAX, UNSTABLE};
pub use watch::{OutageWatch, lacks_successes, ongoing_outage};
