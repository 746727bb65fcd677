//! The top of a page, and its list of checks.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};

use super::Page;
use super::diagnosis::stories;
use crate::causes::first_clause;
use crate::diagnosis::is_loss;
use crate::layout::{instant, plural};
use crate::{CaseReport, RunReport, Status, explain};
use firedrill_core::secret::scrub;
use firedrill_judge::{CaseKind, Code};
use firedrill_record::history::run::Run;
use firedrill_record::history::{Record, Stage};
use firedrill_record::shorten;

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
    let checks = || report.cases.iter().filter(|case| case.kind == CaseKind::Check);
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

/// When the first lost write or the last operation that shows a result began, or else when its fault was injected, in
/// seconds.
pub(super) fn time_of(case: &CaseReport, report: &RunReport, run: Option<&Run>) -> Option<f64> {
    let operations = run.map_or(&[][..], |run| &run.record.operations);
    let fault = case.fault.and_then(|number| report.faults.iter().find(|f| f.id + 1 == number));
    let injected = fault.and_then(|fault| fault.injected.as_ref()).map(|change| change.effective_s);
    let times = case.operations.iter().filter_map(|id| {
        let operation = &operations[operations.binary_search_by_key(id, |o| o.id).ok()?];
        let is_load = operation.stage == Stage::Load;
        is_load.then(|| operation.invoked.as_secs_f64())
    });
    if is_loss(case) {
        return times.reduce(f64::min).or(injected);
    }
    // The evidence starts with the writes that the last operation contradicts.
    times.reduce(f64::max).or(injected)
}

/// Says when the service was bad, for a check that has no single operation or fault as its evidence.
fn bad_service(code: Code, report: &RunReport, record: &Record) -> Option<String> {
    let began = record.load?.began;
    let load = record.operations.iter().filter(|o| o.stage == Stage::Load && o.invoked >= began);
    let (at, text) = match code {
        Code::AvailabilityTooLow => {
            let failed = load.filter(|o| !o.outcome.is_ok()).map(|o| o.intended);
            let times = failed.chain(record.dropped.iter().copied().filter(|due| *due >= began));
            let (first, last) = (times.clone().min()?, times.max()?);
            let [from, to] = [first, last].map(|time| instant(time.as_secs_f64()));
            (first, format!("errors in operations that began from {from} to {to}"))
        }
        Code::LatencyTooHigh => {
            let at = load.max_by_key(|o| o.returned.map(|end| end.since(o.intended)))?.intended;
            (at, format!("the slowest operation began at {}", instant(at.as_secs_f64())))
        }
        _ => return None,
    };
    // An operation that is in flight at an injection has begun just before it.
    let latest = at + record.header.workload.timeout.0;
    let injections = record.faults.iter().filter_map(|f| Some((f.injected.as_ref()?.issued, f)));
    let before =
        |limit| injections.clone().filter(|(issued, _)| *issued <= limit).max_by_key(|i| i.0);
    let fault = before(at).or_else(|| before(latest)).map(|(issued, fault)| {
        let (number, issued) = (fault.number(), instant(issued.as_secs_f64()));
        format!("; fault {number} ({}) began at {issued}", fault.what)
    });
    let error = report.operations.iter().flat_map(|all| &all.reasons).next();
    let error = error.filter(|_| code == Code::AvailabilityTooLow);
    let error =
        error.map(|(reason, _)| format!(". The most frequent error: “{}”", first_clause(reason).0));
    Some(text + &fault.unwrap_or_default() + &error.unwrap_or_default())
}

fn when(case: &CaseReport, page: Page) -> Option<String> {
    if let Some(text) = page.run.and_then(|run| bad_service(case.code, page.report, &run.record)) {
        return Some(text);
    }
    let at = instant(time_of(case, page.report, page.run)?);
    let fault =
        case.fault.and_then(|number| page.report.faults.iter().find(|f| f.id + 1 == number));
    Some(match fault {
        Some(fault) if case.operations.is_empty() => {
            format!("fault {} ({}), injected at {at}", fault.id + 1, fault.what)
        }
        Some(fault) if is_loss(case) => {
            format!("writes from {at} on, with fault {} ({})", fault.id + 1, fault.what)
        }
        None if is_loss(case) => format!("writes from {at} on"),
        Some(fault) => format!("at {at}, with fault {} ({})", fault.id + 1, fault.what),
        None => format!("at {at}"),
    })
}

/// `limit`: the maximum length of lists.
pub(super) fn summary(page: Page, limit: usize) -> Value {
    let report = page.report;
    let (following, mut cases): (Vec<_>, Vec<_>) =
        report.cases.iter().partition(|case| report.follows_from_early_end(case));
    cases.sort_by_key(|case| std::cmp::Reverse(case.status));
    let (listed, routine): (Vec<_>, Vec<_>) =
        cases.into_iter().partition(|c| c.status != Status::Pass || c.kind == CaseKind::Check);
    let diagnosed = page.run.zip(page.diagnosis);
    let describe = |case: &&CaseReport| {
        let drawings = case.explanations.iter().take(DRAWINGS_MAX.min(limit / 8)).map(|drawing| {
            // As an image, a drawing keeps its styles to itself.
            let image = BASE64_STANDARD.encode(scrub(&drawing.svg()).as_bytes());
            json!({"base64": image, "sentence": drawing.sentence()})
        });
        // The separate pages of the drawings are not next to a copy of this one.
        let is_new = |line: &&String| **line != case.summary && !line.starts_with("diagram: ");
        json!({
            "name": case.name,
            "status": case.status,
            "summary": case.summary,
            "line": case.line,
            "is_deciding": report.cause().is_some_and(|first| first.name == case.name),
            "detail": match (report.explanation(case), case.status, case.kind) {
                (Some(entry), ..) if is_probe(case) => entry.meaning,
                (Some(_), Status::Fail, _) | (Some(_), _, CaseKind::Check) => &case.summary,
                _ => first_clause(&case.summary).1,
            },
            "explanation": report.explanation(case),
            "when": when(case, page).filter(|_| case.status != Status::Pass),
            "evidence": case.evidence.iter().filter(is_new).collect::<Vec<_>>(),
            "facts": diagnosed.map(|(run, found)| found.facts(case, &run.record)),
            "stories": diagnosed.map_or(vec![], |(run, found)| stories(case, run, found)),
            "drawings": drawings.collect::<Vec<_>>(),
        })
    };
    let failed = diagnosed.filter(|_| report.verdict == Status::Fail);
    json!({
        "sentence": sentence(report),
        "log_lines": failed.map(|(run, found)| found.log_lines(run)),
        "cases": listed.iter().map(describe).collect::<Vec<_>>(),
        "routine": routine.iter().map(|case| [&case.name, &case.summary]).collect::<Vec<_>>(),
        "following": following.iter().map(|case| [&case.name, &case.summary]).collect::<Vec<_>>(),
        "not_tested": Vec::from_iter(report.not_tested.iter().map(|gap| explain::find(&gap.code))),
        "heal": report.folder.as_deref().map(firedrill_record::shell::shell_quote),
    })
}
