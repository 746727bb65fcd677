//! Searches for faults that a system does not survive, and shrinks each failure to a small drill.
//!
//! Invariant: everything here is a pure function of the scenario, the seed and the trials so far. So a search can be
//! resumed from its list of trials, and tested against a simulated system. The command line runs the trials.
//!
//! | module | content |
//! |---|---|
//! | `kinds`, `topology`, `space` | the faults, the nodes, and which of their combinations are allowed |
//! | `schedule`, `checks`, `overrides` | the faults of a trial, and the `--set` options that make it an ordinary run |
//! | `trial` | the outcome of a trial, from its report |
//! | `order`, `shrink`, `search` | the order of the search, the shrinking of one failure, and the next trial |
//! | `exploration`, [`report`] | the saved state with its verdict, and its page, text and test cases |
//!
//! The seed fixes the positions of trials, and the traffic of earlier ones their priority. A trial is the scenario with
//! `--set faults=...`, in a child process that stops when its input ends. This crate words its own results, and
//! `report` renders them.

mod checks;
mod error;
mod exploration;
mod kinds;
mod order;
mod overrides;
pub mod report;
mod schedule;
mod search;
mod shrink;
mod space;
#[cfg(test)]
mod tests;
mod topology;
mod trial;

pub use error::{Exclusion, MergeError};
pub use exploration::Exploration;
pub use firedrill_suite::Shard;
pub use overrides::without_faults;
pub use schedule::Schedule;
pub use search::{Search, Weakness};
pub use space::{Space, Support};
pub use topology::Topology;
pub use trial::{Doubt, Outcome, Proposal, Stage, Trial};

/// The subfolder of a search that has the runs of its trials.
pub const TRIALS: &str = "trials";
