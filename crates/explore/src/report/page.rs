//! The context of the page of a search.

use serde_json::json;

use super::sentences::{self, Entry};
use crate::Exploration;
use firedrill_report::{ReportError, html};

/// Renders the page, whose links start in the folder of the search.
pub fn page(search: &Exploration) -> Result<String, ReportError> {
    let findings = search.findings.iter().enumerate().map(|(index, finding)| {
        json!({
            "faults": search.matrix.describe(&finding.schedule),
            "failures": finding.failures,
            "recurrence": sentences::recurrence(finding),
            "url": sentences::url(&finding.folder),
            "file": sentences::drill_file(search, index),
            "lines": finding.drill.lines().collect::<Vec<_>>(),
        })
    });
    let rows = sentences::matrix(search).into_iter();
    let rows = rows.map(|(name, entries)| json!({"name": name, "entries": entries}));
    let trials = search.trials.iter().map(|trial| {
        let faults = search.matrix.describe(&trial.proposal.schedule);
        json!({"stage": trial.proposal.stage, "faults": faults, "entry": Entry::of(trial)})
    });
    html::exploration(&json!({
        "scenario": search.scenario,
        "target": search.target,
        "seed": search.seed,
        "verdict": search.verdict(),
        "sentence": sentences::verdict(search),
        "coverage": sentences::coverage(search),
        "problems": sentences::problems(search),
        "notes": super::dependencies::notes(search),
        "findings": findings.into_iter().collect::<Vec<_>>(),
        "columns": search.matrix.columns,
        "rows": rows.into_iter().collect::<Vec<_>>(),
        "exclusions": sentences::exclusions(search),
        "trials": trials.into_iter().collect::<Vec<_>>(),
    }))
}
