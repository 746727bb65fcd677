//! The sentences about a whole run that the text and the page share.

use super::layout::{self, plural};
use super::plain::one_line;
use super::run::{CaseReport, RunReport, Status, WorkloadReport};
use firedrill_judge::{CaseKind, Code};
use firedrill_text::shorten;

/// How many cases of the programs' own reports a verdict names.
const SUITE_NAMES_MAX: usize = 3;
/// How many dead nodes it names.
const DEAD_NODES_MAX: usize = 3;

/// Why a result has no lines of the logs.
pub(super) const LOGS_HIDDEN: &str = "not shown for a running system; `show_logs: true` shows them";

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

/// For example: `2 of 9 failed (recovery, linearizable)`, or `1 of 9 inconclusive: node n1 died`.
pub(super) fn describe_verdict(run: &RunReport) -> String {
    if run.not_run
        && let Some(reason) = run.reason()
    {
        return one_line(&reason);
    }
    let statuses = [Status::Fail, Status::Inconclusive, Status::Skipped];
    let mut parts: Vec<String> =
        statuses.into_iter().filter_map(|status| describe_cases(run, status)).collect();
    let following = run.cases.iter().filter(|case| run.follows_from_early_end(case)).count();
    if following > 0 {
        parts.push(format!("{following} more without a result"));
    }
    if parts.is_empty() {
        let checked = run.cases.iter().any(CaseReport::is_own_check);
        parts.push(match (run.verdict, checked) {
            (Status::Inconclusive, false) => "nothing was checked".to_string(),
            _ => format!("all of {} passed", plural(run.cases.len(), "case")),
        });
    }
    parts.extend(describe_dead_nodes(run));
    parts.join("; ")
}

/// For example: `worker keeps crashing`, or `api-1, api-2 died and stayed dead`.
pub(super) fn describe_dead_nodes(run: &RunReport) -> Vec<String> {
    let mut clauses = vec![];
    for is_looping in [true, false] {
        let nodes = run.dead_nodes.iter().filter(|node| node.is_looping == is_looping);
        let names: Vec<String> = nodes.map(|node| one_line(&node.name)).collect();
        let state = match (is_looping, names.len()) {
            (_, 0) => continue,
            (true, 1) => "keeps crashing",
            (true, _) => "keep crashing",
            (false, _) => "died and stayed dead",
        };
        clauses.push(format!("{} {state}", shorten::list(names, DEAD_NODES_MAX)));
    }
    clauses
}

/// Counts and names the cases with this status, and adds the cause of a missing verdict. `None`: there are none.
fn describe_cases(run: &RunReport, status: Status) -> Option<String> {
    let counted = run.cases.iter().filter(|case| run.failed_case_of(case).is_none());
    let total = counted.clone().count();
    let cases: Vec<&CaseReport> =
        counted.filter(|case| case.status == status && !run.follows_from_early_end(case)).collect();
    if cases.is_empty() {
        return None;
    }
    let word = if status == Status::Fail { "failed" } else { status.name() };
    let mut text = format!("{} of {total} {word}", cases.len());

    let (unnamed, named): (Vec<&CaseReport>, Vec<_>) =
        cases.into_iter().partition(|case| is_named_by_cause(run, case));
    let (of_suites, own): (Vec<&CaseReport>, Vec<_>) =
        named.into_iter().partition(|case| case.is_of_suite());
    let listed = own.iter().chain(of_suites.iter().take(SUITE_NAMES_MAX));
    let mut names: Vec<String> = listed.map(|case| one_line(&case.name)).collect();
    if of_suites.len() > SUITE_NAMES_MAX {
        names.push("...".into());
    }
    if !names.is_empty() {
        text += &format!(" ({})", names.join(", "));
    }

    let deciding = run.cause().filter(|case| case.status == status && status != Status::Fail);
    if let Some(case) = unnamed.first().copied().or(deciding) {
        let cause = one_line(&run.describe_cause(case));
        let own_name = format!("{}: ", names.join(", "));
        text += &format!(": {}", cause.strip_prefix(&own_name).unwrap_or(&cause));
    }
    Some(text)
}

/// Whether the name of a case, such as `drill ran to its end`, would say nothing or the opposite of what happened.
fn is_named_by_cause(run: &RunReport, case: &CaseReport) -> bool {
    let has_no_record = run.cases.len() == 1 && case.kind == CaseKind::Drill;
    let codes = [Code::Aborted, Code::NoEnd, Code::NodeDied, Code::NoRecord, Code::NotRestored];
    case.status != Status::Fail && (has_no_record || codes.contains(&case.code))
}
