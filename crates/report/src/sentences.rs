//! The sentences about a whole run that the text and the page share.

use super::layout::{self, plural};
use super::plain::one_line;
use super::run::{RunReport, Status, WorkloadReport};
use firedrill_judge::CaseKind;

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
    let names_with = |status: Status| -> Vec<String> {
        let cases =
            run.cases.iter().filter(|c| c.status == status && !run.follows_from_early_end(c));
        cases.map(|c| one_line(&c.name)).collect()
    };
    let (failed, inconclusive, skipped) =
        (names_with(Status::Fail), names_with(Status::Inconclusive), names_with(Status::Skipped));
    let all = run.cases.len();
    let mut parts = vec![];
    for (names, word) in
        [(&failed, "failed"), (&inconclusive, "inconclusive"), (&skipped, "skipped")]
    {
        if !names.is_empty() {
            parts.push(format!("{} of {all} {word} ({})", names.len(), names.join(", ")));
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
