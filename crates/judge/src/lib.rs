//! Turns a recorded drill into a verdict, with [`judge_all`]. The worst verdict of all cases decides, and a drill
//! without checks is inconclusive.
//!
//! # Modules
//!
//! - `checks` lists the checks, and `requirement` is their interface. `judge` runs them. `validity`, `injection`,
//!   [`traffic`] and `guards` judge the drill itself.
//! - A check returns a `measurement`. `claim` has the rule for its range, and `doubts` applies the doubts that checks
//!   share. `evidence` has the witnesses of the checks of data, and `stalls` the times in which firedrill was late.
//! - `window` has the time of a fault, and `heals` that at which its heal takes effect. `return_time` measures how long
//!   something takes to come back.
//! - Figures: `recovery`, `availability`, `latency` and `redundancy`. Monitoring: `probe` and `alert`.
//! - [`not_tested`] lists what a pass could not have seen.
//! - Several runs: [`key_figures`] are what they have in common, and [`regression`] compares them by [`statistics`].
//! - The sentences of each check are in its `text.rs`, with snapshots in `wording`.
//!
//! # Figures
//!
//! `service` defines outage and recovery, `load` and `timeline` the phases, and `availability` which operations count.
//! Two kinds of tests compare the figures with a known outage. `figure_tests` generates records. The accuracy tests of
//! the package `firedrill` drill a scripted system a hundred times for each way of failing (silent, failing fast,
//! flapping, slow). They use the real drill in virtual time, which works because a drill takes all its time from tokio.

pub mod actions;
mod alert;
mod api_reads;
mod availability;
mod build;
pub mod calls;
mod checks;
mod claim;
mod client_delay;
mod clients;
pub mod delivery;
pub mod deploys;
mod disks;
mod doubts;
pub mod early_end;
mod evidence;
mod exec;
#[cfg(test)]
mod figure_tests;
mod figures;
#[cfg(test)]
#[allow(dead_code)] // the tests of both crates use parts of it
#[path = "../../consistency/src/fixtures.rs"]
mod fixtures;
mod guards;
mod heals;
mod injection;
mod intervals;
mod judge;
#[cfg(test)]
mod judge_tests;
pub mod key_figures;
mod latency;
mod load;
mod measurement;
mod member_status;
#[cfg(test)]
mod mutation_tests;
mod node_deaths;
pub mod not_tested;
mod probe;
pub mod protection;
mod proxy_errors;
mod recovery;
mod redundancy;
#[cfg(test)]
mod redundancy_tests;
pub mod regression;
mod requirement;
mod return_time;
mod saturation;
pub mod scaling;
mod scope;
mod service;
pub mod spec;
mod stalls;
pub mod statistics;
mod timeline;
pub mod traffic;
mod validity;
mod window;
#[cfg(test)]
mod wording;

pub use checks::{RunCheck, SCOPED};
pub use disks::DISKS_CASE_SUFFIX;
pub use firedrill_consistency::{
    Budget, Case, CaseKind, Check, Code, Finding, Judgement, Names, Verdict,
};
pub use heals::heal_takes_effect;
pub use judge::judge_all;
pub use latency::Timeouts;
pub use saturation::INJECTION_WAIT_MAX;
pub use scope::{Scope, ScopedCheck};
pub use spec::Spec;
pub use stalls::MISSED_START;
pub use window::ends_by_itself;

use firedrill_consistency::{describe, legend, names, operations};
use measurement::Measurement;
