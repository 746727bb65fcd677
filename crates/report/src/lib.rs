//! Renders results as JUnit for continuous integration, JSON for programs, and text and Markdown for users. All
//! formats are rendered from the same [`RunReport`], which keeps them consistent.
//!
//! Pure functions: they use no clock, file or terminal, check nothing and print nothing.

pub mod annotations;
pub mod ask_text;
mod facts;
pub mod json;
pub mod junit;
mod layout;
pub mod markdown;
pub mod metrics;
mod noticed;
pub mod notify;
mod operations;
mod plain;
pub mod plan_text;
mod run;
pub mod text;

#[cfg(test)]
mod specimen;

pub use layout::plural;
pub use plain::plain;
pub use run::{
    Applied, CaseReport, EventReport, FaultReport, LatencyMs, NodeReport, Operations, RunReport,
    Status, WorkloadReport,
};

/// A report that cannot be rendered.
#[derive(Debug, thiserror::Error)]
pub enum ReportError {
    /// The XML writer failed.
    #[error("JUnit report: {0}")]
    Junit(#[from] junit_report::SerializeError),
    /// The JSON writer failed.
    #[error("JSON report: {0}")]
    Json(#[from] serde_json::Error),
}

/// Names for several runs in one report: the scenario's name, followed by `#2`, `#3` and so on for repetitions.
pub fn suite_names(runs: &[RunReport]) -> Vec<String> {
    let names: Vec<String> = runs.iter().map(|r| plain(&r.scenario)).collect();
    unique(&names, |name, n| format!("{name} #{n}"))
}

/// Makes the names unique by numbering duplicates from 2.
fn unique(names: &[String], numbered: impl Fn(&str, usize) -> String) -> Vec<String> {
    let mut taken = std::collections::BTreeSet::new();
    let mut unique = Vec::with_capacity(names.len());
    for name in names {
        let mut candidate = name.clone();
        let mut n = 1;
        while !taken.insert(candidate.clone()) {
            n += 1;
            candidate = numbered(name, n);
        }
        unique.push(candidate);
    }
    unique
}
