//! Renders results as JUnit for continuous integration, JSON for programs, and text and Markdown for users. All
//! formats are rendered from the same [`RunReport`], which keeps them consistent.
//!
//! Rendering is pure: it uses no clock, file or terminal, checks nothing and prints nothing. So firedrill can report a
//! record again years later. Only [`notify`] has side effects: it sends requests.
//!
//! | modules | purpose |
//! |---|---|
//! | `run`, `status`, `context` | the [`RunReport`] |
//! | `known_failure`, `outcome` | whether a failure was expected, and how a run is shown |
//! | `from_record`, `headlines`, `detection_times`, `not_tested` | how a judged record becomes one |
//! | [`junit`], [`json`], [`text`], [`html`], [`markdown`], [`annotations`], [`metrics`] | the formats of a report |
//! | [`explain`], `causes`, `blame` | what a code means; which case is the cause of the others; which fault is |
//! | [`diagnosis`], [`logs`] | what the system answered and logged when it failed |
//! | [`coverage`] | which parts of the system met which kinds of failure |
//! | [`identity`] | which results belong to the same drill |
//! | [`suite`] | the summary of many drills: table, totals, causes |
//! | [`runs`] | several runs: their history, comparisons, repetitions |
//! | [`plan_text`], [`ask_text`] | the output of `firedrill plan`, and the summary before a confirmation |
//! | [`traffic`] | the measured traffic as tables |
//! | `layout`, `operations`, `commands`, [`changes`] | wrap text; describe figures, next steps and conditions |
//! | `plain`, `redaction` | sanitise external text |
//! | [`notify`] | turns notifications into requests for webhooks, Grafana and others, and delivers them |

pub mod actions;
pub mod annotations;
pub mod ask_text;
mod blame;
mod cases;
mod causes;
pub mod changes;
mod commands;
mod context;
pub mod coverage;
mod detection_times;
pub mod diagnosis;
mod error;
pub mod explain;
mod from_record;
mod headlines;
pub mod html;
pub mod identity;
pub mod json;
pub mod junit;
mod known_failure;
mod layout;
pub mod logs;
pub mod markdown;
pub mod metrics;
mod not_tested;
pub mod notify;
mod operations;
mod outcome;
mod plain;
pub mod plan_text;
pub mod redaction;
mod regions;
mod run;
pub mod runs;
mod sentences;
mod status;
pub mod suite;
pub mod text;
mod time_spent;
pub mod traffic;
pub mod write_up;

#[cfg(test)]
mod fixtures;

pub use blame::BlameReport;
pub use commands::COMMAND_LINE;
pub use context::{Headline, KnownFailureReport, KnownFailureState, Limit, Link, Origin};
pub use error::ReportError;
pub use layout::{plural, table, wrap};
pub use plain::plain;
pub use run::{
    Applied, CaseReport, EventReport, FaultReport, LatencyMs, NodeReport, NotTestedReport,
    Operations, RunReport, Status, WorkloadReport,
};
pub use time_spent::TimeSpent;

/// Names for several runs in one report: the scenario's name, followed by `#2`, `#3` and so on for repetitions.
pub fn suite_names(runs: &[RunReport]) -> Vec<String> {
    let names: Vec<String> = runs.iter().map(|r| plain(&r.scenario)).collect();
    unique(&names, |name, n| format!("{name} #{n}"))
}

/// Makes the names unique by numbering duplicates from 2.
fn unique(names: &[String], numbered: impl Fn(&str, usize) -> String) -> Vec<String> {
    let mut taken = std::collections::BTreeSet::new();
    let mut last_numbers = std::collections::BTreeMap::new();
    let mut unique = Vec::with_capacity(names.len());
    for name in names {
        let mut candidate = name.clone();
        let n = last_numbers.entry(name).or_insert(1);
        while !taken.insert(candidate.clone()) {
            *n += 1;
            candidate = numbered(name, *n);
        }
        unique.push(candidate);
    }
    unique
}
