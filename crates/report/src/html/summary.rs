//! The top of a page, and its list of checks.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};

use super::Page;
use super::diagnosis::stories;
use crate::causes::first_clause;
use crate::layout::{instant, plural};
use crate::outcome::Outcome;
use crate::{CaseReport, RunReport, Status, explain};
use firedrill_core::secret::scrub;
use firedrill_judge::blame::is_loss;
use firedrill_judge::{CaseKind, Code};
use firedrill_record::history::action::ActionKind;
use firedrill_record::history::runbook::is_only_unfinished;
use firedrill_record::history::test_programs::CASE_SEPARATOR;
use firedrill_record::history::{Record, Stage};
use firedrill_text::shorten;

/// How many drawings of a check a page has.
const DRAWINGS_MAX: usize = 3;
/// How many characters of a probe's summary the sentence has.
const SENTENCE_MAX: usize = 240;

/// Whether a probe has failed. The name of such a case does not say which one.
fn is_probe(case: &CaseReport) -> bool {
    matches!(case.code, Code::ProbeFailed | Code::ProbeTooSlow)
}

/// The verdict in one sentence.
pub(crate) fn sentence(report: &RunReport) -> String {
    let checks = || report.cases.iter().filter(|case| case.is_own_check() && !case.is_of_suite());
    let Some(case) = report.cause() else {
        let applied = checks().filter(|case| case.code != Code::NotApplicable).count();
        let faults = match report.faults.len() {
            0 => "without any fault".into(),
            count => format!("under {}", plural(count, "fault")),
        };
        return match report.verdict {
            Status::Pass => format!("The system met {} {faults}.", plural(applied, "requirement")),
            _ if !report.left_behind.is_empty() => "The target was not restored.".into(),
            _ if checks().count() == 0 => {
                "There is no verdict, because nothing was checked.".into()
            }
            _ => format!("There is no verdict: {}.", crate::sentences::describe_verdict(report)),
        };
    };
    let (clause, _) = first_clause(&case.summary);
    let summary = if clause.ends_with('.') { clause } else { clause + "." };
    match (case.status, case.kind) {
        (Status::Fail, _) if is_probe(case) => {
            format!("A probe missed its limit: {}.", shorten::text(&case.summary, SENTENCE_MAX))
        }
        (Status::Fail, _) if case.is_of_suite() => {
            let test = case.name.split_once(CASE_SEPARATOR).map_or("", |(_, test)| test);
            format!("The test “{test}” failed{}.", own_faults(case, report))
        }
        (Status::Fail, _) => match report.explanation(case) {
            Some(entry) => {
                format!("The system failed the check “{}”. {}", case.name, entry.meaning)
            }
            None => format!("The system failed the check “{}”: {summary}", case.name),
        },
        (Status::Skipped, _) => summary,
        (_, CaseKind::Drill) => format!("There is no verdict: {summary}"),
        // The first clause of a check is its figure, which does not say why it is not enough.
        _ => match report.explanation(case) {
            Some(entry) => format!("There is no verdict on “{}”. {}", case.name, entry.meaning),
            None => format!("There is no verdict on “{}”: {summary}", case.name),
        },
    }
}

/// The faults of a test's time as the end of a sentence, or an empty text.
pub(super) fn own_faults(case: &CaseReport, report: &RunReport) -> String {
    let Some(blame) = &case.blame else { return String::new() };
    let Some([from, _]) = blame.times_s.first() else { return String::new() };
    // If no fault was active, the blame has the one before.
    let faults = report.faults.iter().filter(|fault| {
        let was_healed = fault.healed.as_ref().is_some_and(|heal| heal.effective_s < *from);
        blame.faults.contains(&(fault.id + 1)) && !was_healed
    });
    let names: Vec<String> =
        faults.rev().map(|fault| format!("fault {}: {}", fault.id + 1, fault.what)).collect();
    if names.is_empty() {
        String::new()
    } else {
        format!(" with {}", shorten::list(names.iter(), 3))
    }
}

/// When a failure arose, in seconds. Without a blame, when its last operation began, or its fault was injected.
pub(super) fn time_of(
    case: &CaseReport,
    report: &RunReport,
    record: &Record,
) -> Option<(f64, f64)> {
    if let Some(blame) = &case.blame
        && let Some([from, _]) = blame.times_s.first()
        && let Some([_, to]) = blame.times_s.last()
    {
        return Some((*from, *to));
    }
    // The time of a write does not say when it was lost.
    if !is_loss(case.code)
        && let Some(at) = last_invocation(case, record)
    {
        return Some((at, at));
    }
    let fault = report.faults.iter().find(|fault| Some(fault.id + 1) == case.fault)?;
    let at = fault.injected.as_ref()?.effective_s;
    Some((at, at))
}

/// When the last of a case's operations of the load began, in seconds.
fn last_invocation(case: &CaseReport, record: &Record) -> Option<f64> {
    let operations = &record.operations;
    case.operations
        .iter()
        .filter_map(|id| operations.binary_search_by_key(id, |operation| operation.id).ok())
        .map(|index| &operations[index])
        .filter(|operation| operation.stage == Stage::Load)
        .map(|operation| operation.invoked.as_secs_f64())
        .reduce(f64::max)
}

/// The labelled lines about the time and the faults of a problem.
fn when(case: &CaseReport, page: Page) -> Vec<(String, String)> {
    let plain = || {
        let at = instant(page.report.clock(), time_of(case, page.report, page.run?)?.0);
        let fault = page.report.faults.iter().find(|fault| Some(fault.id + 1) == case.fault);
        let fault = fault.map(|fault| format!(", with fault {}: {}", fault.id + 1, fault.what));
        Some(("when".into(), format!("at {at}{}", fault.unwrap_or_default())))
    };
    match &case.blame {
        Some(blame) => blame.lines.clone(),
        None if case.status == Status::Pass => vec![],
        None => plain().into_iter().collect(),
    }
}

/// Whether a case gets an entry with details. The others get only their name and summary.
fn is_listed(case: &CaseReport, report: &RunReport) -> bool {
    if case.is_of_suite() {
        return case.status == Status::Fail;
    }
    let is_repetition = report.failed_case_of(case).is_some();
    !is_repetition && (case.status != Status::Pass || case.kind == CaseKind::Check)
}

/// The entry of a case in the list of checks. `limit`: the maximum length of lists.
fn describe_case(case: &CaseReport, page: Page, limit: usize) -> Value {
    let report = page.report;
    let diagnosed = page.run.zip(page.diagnosis);
    let detail: &str = match report.explanation(case) {
        Some(entry) if is_probe(case) => entry.meaning,
        Some(_) if case.status == Status::Fail || case.kind == CaseKind::Check => &case.summary,
        _ => first_clause(&case.summary).1,
    };
    // The separate pages of the drawings are not next to a copy of this one.
    let evidence: Vec<&String> = case
        .evidence
        .iter()
        .filter(|line| **line != case.summary && !line.starts_with("diagram: "))
        .collect();
    let drawings = case.explanations.iter().take(DRAWINGS_MAX.min(limit / 8)).map(|drawing| {
        // As an image, a drawing keeps its styles to itself.
        let image = BASE64_STANDARD.encode(scrub(&drawing.svg()).as_bytes());
        json!({"base64": image, "sentence": drawing.sentence()})
    });
    json!({
        "name": case.name,
        "status": case.status,
        "summary": case.summary,
        "line": case.line,
        "is_deciding": report.cause().is_some_and(|first| first.name == case.name),
        "detail": detail,
        "explanation": report.explanation(case),
        "when": when(case, page),
        "evidence": evidence,
        "facts": diagnosed.map(|(run, found)| found.facts(case, run)),
        "stories": diagnosed.map_or(vec![], |(run, found)| stories(case, run, found)),
        "drawings": drawings.collect::<Vec<_>>(),
    })
}

/// Whether a person has stopped the drill, so that its early end needs no explanation.
fn has_stop(page: Page) -> bool {
    page.run.iter().flat_map(|run| &run.actions).any(|action| action.kind == ActionKind::Stop)
}

/// `limit`: the maximum length of lists.
pub(super) fn summary(page: Page, limit: usize) -> Value {
    let report = page.report;
    let (following, mut cases): (Vec<_>, Vec<_>) =
        report.cases.iter().partition(|case| report.follows_from_early_end(case));
    cases.sort_by_key(|case| std::cmp::Reverse(case.status));
    let (listed, routine): (Vec<_>, Vec<_>) =
        cases.into_iter().partition(|case| is_listed(case, report));
    let listed: Vec<Value> = listed.iter().map(|case| describe_case(case, page, limit)).collect();
    let not_tested: Vec<_> = report.not_tested.iter().map(|gap| explain::find(&gap.code)).collect();
    let diagnosed = page.run.zip(page.diagnosis);
    let failed = if report.verdict == Status::Fail { diagnosed } else { None };
    json!({
        "verdict": Outcome::of(report).name(),
        "class": Outcome::of(report).class(),
        "known_failure": match &report.known_failure {
            Some(mark) if report.is_known_failure() => Some(("Known defect", mark.describe())),
            _ => report.known_failure_note().map(|note| ("Note", note)),
        },
        "sentence": sentence(report),
        "is_healed_after_early_end": report.is_healed_after_early_end(),
        "is_stopped_by_person": report.verdict == Status::Inconclusive && has_stop(page),
        "log_lines": failed.map(|(run, found)| found.log_lines(run)),
        "dead_nodes": crate::sentences::describe_dead_nodes(report).join("; "),
        "last_log_lines": diagnosed.map(|(run, found)| found.last_log_lines(report, run)),
        "cases": listed,
        "routine": routine.iter().map(|case| [&case.name, &case.summary]).collect::<Vec<_>>(),
        "following": following.iter().map(|case| [&case.name, &case.summary]).collect::<Vec<_>>(),
        "not_tested": not_tested,
        "can_heal": !is_only_unfinished(&report.left_behind),
        "heal": report.folder.as_deref().map(firedrill_text::shell::shell_quote),
    })
}
