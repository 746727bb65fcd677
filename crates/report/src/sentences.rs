//! The sentences about a whole run that the text and the page share.

use super::layout::{self, plural};
use super::plain::one_line;
use super::run::{RunReport, Status, WorkloadReport};
use firedrill_judge::CaseKind;

/// How many cases of the programs' own reports a verdict names.
const SUITE_NAMES_MAX: usize = 3;

pub(super) fn describe_workload(w: &WorkloadReport) -> String {
    format!(
        "client {}, model {}: {} operations/s by {} on {}, time-out {}",
        one_line(&w.client),
        one_line(&w.model),
        layout::number(w.rate_per_s)
            + &w.peak_rate_per_s
                .map(|peak| format!(" to {}", layout::number(peak)))
                .unwrap_or_default(),
        plural(w.workers as usize, "worker"),
        plural(w.keys as usize, "key"),
        layout::millis(w.timeout_ms),
    )
}

/// For example: `2 of 9 failed (recovery, linearizable)`.
pub(super) fn describe_verdict(run: &RunReport) -> String {
    let all = run.cases.len();
    let mut parts = vec![];
    for status in [Status::Fail, Status::Inconclusive, Status::Skipped] {
        let cases =
            run.cases.iter().filter(|c| c.status == status && !run.follows_from_early_end(c));
        let (of_suites, own): (Vec<_>, Vec<_>) = cases.partition(|case| case.is_of_suite());
        let named = own.iter().chain(of_suites.iter().take(SUITE_NAMES_MAX));
        let mut names = Vec::from_iter(named.map(|case| one_line(&case.name)));
        if of_suites.len() > SUITE_NAMES_MAX {
            names.push("...".into());
        }
        let word = if status == Status::Fail { "failed" } else { status.name() };
        let count = own.len() + of_suites.len();
        if count > 0 {
            parts.push(format!("{count} of {all} {word} ({})", names.join(", ")));
        }
    }
    let following = run.cases.iter().filter(|case| run.follows_from_early_end(case)).count();
    if following > 0 {
        parts.push(format!("{following} more without a result"));
    }
    if parts.is_empty() {
        let checked = run.cases.iter().any(|c| c.kind == CaseKind::Check);
        parts.push(match (run.verdict, checked) {
            (Status::Inconclusive, false) => "nothing was checked".to_string(),
            _ => format!("all of {} passed", plural(all, "case")),
        });
    }
    parts.join("; ")
}
