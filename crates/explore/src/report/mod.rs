//! The results of a search for people and for CI.

mod dependencies;
mod page;
mod sentences;
mod text;

pub use page::page;
pub use sentences::{drill_file, drill_header, drill_name};
pub use text::{preview, result, trial_line};

use crate::Exploration;
use firedrill_judge::CaseKind;
use firedrill_report::{CaseReport, RunReport, Status};

/// The name under which CI and receivers know the searches of a scenario.
pub fn suite_name(scenario: &str) -> String {
    format!("{scenario}-explore")
}

/// The search as one report, with a case for each finding, and one for its coverage. `folder` has its files.
pub fn cases(search: &Exploration, folder: &str) -> RunReport {
    let mut report = RunReport::aborted(&suite_name(&search.scenario), &search.file, "")
        .with_target(&search.target);
    report.cases.clear();
    for (index, finding) in search.findings.iter().enumerate() {
        let first = &finding.failures[0];
        let faults = search.matrix.describe(&finding.schedule);
        let summary = format!("{faults}: {}; {}", first.summary, sentences::recurrence(finding));
        let mut case =
            CaseReport::new(format!("{}: {}", first.check, first.code), Status::Fail, summary);
        case.kind = CaseKind::Check;
        case.code = first.code;
        case.line = first.line;
        case.evidence = finding.failures[1..]
            .iter()
            .map(|other| format!("{}: {}", other.check, other.summary))
            .collect();
        case.evidence.push(format!("regression drill: {folder}/{}", drill_file(search, index)));
        report.cases.push(case);
    }
    let status = if search.is_conclusive() { Status::Pass } else { Status::Inconclusive };
    let mut case = CaseReport::new(
        "search",
        status,
        format!("{} {}", sentences::verdict(search), sentences::coverage(search)),
    );
    case.evidence = sentences::problems(search);
    case.seconds = search.seconds;
    report.cases.push(case);
    report.verdict = search.verdict();
    report.seconds = search.seconds;
    report.notes = dependencies::notes(search);
    report.left_behind = search.left_behind.clone();
    report.page = Some(format!("{folder}/report.html"));
    report
}
