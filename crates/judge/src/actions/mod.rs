//! What the actions of people mean for the verdict.
//!
//! A fault that was skipped, healed before its time, or expired under the tests was not survived as planned, so the
//! drill is inconclusive. A refuted hypothesis fails it. A hypothesis that nobody marked is not judged.

mod dilution;
mod overlap;
#[cfg(test)]
pub(super) mod tests;
mod text;

use std::time::Duration;

use super::{Case, CaseKind, Code, Finding, Verdict};
use firedrill_record::history::action::{Action, ActionKind};
use firedrill_record::history::run::Run;
use firedrill_record::history::{FaultSpan, Time};

pub(super) use dilution::needed_time;

/// How people responded to a fault.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Response {
    /// From the injection to the first mark that it was noticed.
    pub time_to_detect: Option<Duration>,
    /// From the injection to the first mark that it was fixed.
    pub time_to_mitigate: Option<Duration>,
}

/// A mark belongs to the fault that was injected last before it.
pub fn response(run: &Run, fault: &FaultSpan) -> Response {
    let injected = |fault: &FaultSpan| fault.injected.as_ref().map(|change| change.effective);
    let Some(from) = injected(fault) else { return Response::default() };
    let next = run.record.faults.iter().filter_map(injected).filter(|at| *at > from).min();
    let first = |kind: ActionKind| {
        let during = from..next.unwrap_or(Time(u64::MAX));
        let mark = run.actions.iter().find(|a| a.kind == kind && during.contains(&a.at));
        mark.map(|action| action.at.since(from))
    };
    Response {
        time_to_detect: first(ActionKind::Noticed),
        time_to_mitigate: first(ActionKind::Fixed),
    }
}

/// The last mark of a fault's hypothesis, and whether it confirms it.
pub fn hypothesis_mark(run: &Run, id: u32) -> Option<(&Action, bool)> {
    run.actions.iter().rev().find_map(|action| match action.kind {
        ActionKind::Hypothesis { fault, confirmed } if fault == id => Some((action, confirmed)),
        _ => None,
    })
}

/// Says which faults people have lengthened or made overlap, which may explain a failure.
pub(super) fn changes_of_plan(run: &Run) -> impl Iterator<Item = String> {
    let planned = run.record.faults.iter().filter(|fault| fault.is_planned());
    overlap::unplanned(run).map(text::joined).chain(planned.filter_map(|fault| {
        let (from, to) = (fault.injected.as_ref()?.effective, fault.healed.as_ref()?.issued);
        let time = dilution::held(run, from, to);
        (!time.is_zero()).then(|| text::held(fault, time))
    }))
}

/// Changes the cases of the faults, and appends one for each marked hypothesis.
pub(super) fn apply(run: &Run, cases: &mut Vec<Case>) {
    let marks = run.hypotheses.iter().filter_map(|(id, expected)| {
        let fault = run.record.faults.iter().find(|f| f.id == *id && f.injected.is_some())?;
        let (action, confirmed) = hypothesis_mark(run, *id)?;
        let code = if confirmed { Code::Ok } else { Code::HypothesisRefuted };
        let finding = Finding::new(code, text::hypothesis(expected, action, confirmed));
        let name = format!("hypothesis of fault {}", fault.number());
        let line = fault.planned_line();
        Some(Case {
            name,
            kind: CaseKind::Check,
            line,
            finding: finding.during(Some(fault)),
            seconds: 0.0,
        })
    });
    cases.extend(marks);
    let has_checks = cases.iter().any(|case| case.kind == CaseKind::Check);
    let is_finish = |action: &Action| action.kind == ActionKind::Finish;
    if has_checks && run.record.faults.is_empty() && run.actions.iter().any(is_finish) {
        let faults = cases.iter_mut().filter(|case| case.name == "faults");
        faults.for_each(|case| replace(&mut case.finding, Code::NoFault, text::NO_FAULT.into()));
    }
    for case in cases.iter_mut().filter(|c| matches!(c.kind, CaseKind::Injection | CaseKind::Heal))
    {
        let Some(fault) = run.record.faults.iter().find(|f| Some(f.id) == case.finding.fault)
        else {
            continue;
        };
        let find = |kind| run.actions.iter().find(|action| action.kind == kind);
        let finding = &mut case.finding;
        if let Some(action) = find(ActionKind::Skip { fault: fault.id }) {
            replace(finding, Code::FaultSkipped, text::skipped(fault, action));
        } else if case.kind == CaseKind::Injection {
            if let Some(action) = find(ActionKind::InjectNow { fault: fault.id })
                .or(find(ActionKind::HoldExpired { fault: fault.id }))
                && let Some(other) = run.record.faults.iter().find(|f| overlap::is_lost(fault, f))
                && finding.verdict == Verdict::Pass
            {
                replace(finding, Code::FaultCutShort, text::separated(fault, other, action));
            }
            let Response { time_to_detect, time_to_mitigate } = response(run, fault);
            for (name, time) in
                [("time_to_detect_ms", time_to_detect), ("time_to_mitigate_ms", time_to_mitigate)]
            {
                finding.figures.extend(time.map(|time| (name.into(), time.as_secs_f64() * 1e3)));
            }
        } else if let Some(action) = find(ActionKind::Expired { fault: fault.id }) {
            if has_checks && finding.verdict == Verdict::Pass {
                replace(finding, Code::FaultExpired, text::expired(fault, action));
            }
        } else if let Some(action) = find(ActionKind::Heal { fault: fault.id })
            && let Some(length) = cut_short(fault, action).filter(|_| has_checks)
            && finding.verdict == Verdict::Pass
        {
            replace(finding, Code::FaultCutShort, text::cut_short(fault, action, length));
        }
    }
}

/// How long a planned fault lasted, if that is less than planned. For other faults, the duration is only a limit.
fn cut_short(fault: &FaultSpan, heal: &Action) -> Option<Duration> {
    let length = heal.at.since(fault.injected.as_ref()?.effective);
    // `firedrill inject` plans a day for a fault that lasts until a person heals it.
    let is_planned = fault.is_planned() && fault.planned_for < Duration::from_secs(24 * 3600);
    (is_planned && length < fault.planned_for).then_some(length)
}

fn replace(finding: &mut Finding, code: Code, summary: String) {
    (finding.verdict, finding.code, finding.summary) = (code.verdict(), code, summary);
}
