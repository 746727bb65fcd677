//! Turns a recorded drill into a verdict, with [`judge`]. The worst verdict of all cases decides, and a drill
//! without checks is inconclusive.
//!
//! # Modules
//!
//! Each module uses only those in later rows.
//!
//! | module | content |
//! |---|---|
//! | `blame` | when a failure arose, and which faults may have caused it |
//! | `judgement` | lists the checks, runs them, and sums a drill up |
//! | `faults` | the cases and checks that belong to one family of faults |
//! | `normal` | whether the groups of nodes work with each other again |
//! | `logins` | whether the faults have logged users out |
//! | `scope` | limits a check to a group, or to a kind of operation |
//! | `drill` | judges the drill itself |
//! | `monitoring` | the checks of the system's own monitoring |
//! | `delivery` | the checks of messages |
//! | `data` | the checks of data that need a drill, and the evidence for those of `firedrill-consistency` |
//! | `traffic` | whether the system felt the load and the faults |
//! | `service_levels` | the checks of the service |
//! | `regression` | compares a run with earlier ones |
//! | `claims` | what a check returns, and the rule that compares a measured range with its limit |
//! | `times` | what happened when |
//! | `spec` | the parameters of the checks of data, of the service and of monitoring |
//!
//! The sentences of each check are in its `text.rs`, with snapshots in `wording`.
//!
//! # Figures
//!
//! `outages` defines an outage, `load` and `timeline` the phases, and `availability` which operations count.
//! Two kinds of tests compare the figures with a known outage. `figure_tests` generates records. The accuracy tests of
//! the package `firedrill` drill a scripted system a hundred times for each way of failing (silent, failing fast,
//! flapping, slow). They use the real drill in virtual time, which works because a drill takes all its time from tokio.

pub mod blame;
mod claims;
mod data;
pub mod delivery;
mod drill;
mod faults;
mod judgement;
pub mod logins;
mod monitoring;
pub mod normal;
pub mod regression;
mod scope;
mod service_levels;
pub mod spec;
mod times;
pub mod traffic;

pub use data::{invariant, protection};
pub use drill::{actions, crashes, test_programs};
pub use faults::calls;
pub use faults::disks::DISKS_CASE_SUFFIX;
pub use faults::scaling;
pub use faults::{deploys, runbooks};
pub use firedrill_consistency::{
    Budget, Case, CaseKind, Check, Code, Finding, Judgement, Names, Verdict,
};
pub use judgement::checks::{RunCheck, Spec};
pub use judgement::early_end;
pub use judgement::judge::{judge, judge_analyzed};
pub use judgement::key_figures;
pub use judgement::recoveries::analyzed_recoveries;
pub use judgement::regions::analyze;
pub use judgement::{not_tested, regions};
pub use regression::statistics;
pub use scope::Scope;
pub use service_levels::recovery::failed_share;
pub use spec::{AlertUntil, Timeouts};
pub use times::analysis::Analysis;
pub use times::heals::heal_takes_effect;
pub use times::outages::{OutageWatch, RecoveryWatch, lacks_successes, ongoing_outage};
pub use times::saturation::INJECTION_WAIT_MAX;
pub use times::stalls::MISSED_START;
pub use times::window::ends_by_itself;

use claims::measurement::Measurement;
use firedrill_consistency::{describe, legend, names, operations};
