//! What the actions of people mean for the verdict.
//!
//! A fault that was skipped, healed before its time, or expired under the tests was not survived as planned, so the
//! drill is inconclusive. A refuted hypothesis fails it. A hypothesis that nobody marked is not judged.

mod dilution;
mod overlap;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod text;

use std::time::Duration;

use crate::claims::claim::Doubt;
use crate::{Case, CaseKind, Code, Finding};
use firedrill_record::history::action::{Action, ActionKind};
use firedrill_record::history::run::Run;
use firedrill_record::history::{FaultSpan, Time};

pub(crate) use dilution::needed_time;

/// How people responded to a fault.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Response {
    /// From the injection to the first mark that it was noticed.
    pub time_to_detect: Option<Duration>,
    /// From the injection to the first mark that it was fixed, or to its repair.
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
    let time_to_repair =
        find(run, ActionKind::Repaired { fault: fault.id }).map(|a| a.at.since(from));
    Response {
        time_to_detect: first(ActionKind::Noticed),
        time_to_mitigate: first(ActionKind::Fixed).into_iter().chain(time_to_repair).min(),
    }
}

/// One sentence for each fault that people have ended, as `repair: team` allows.
pub fn describe_repairs(run: &Run) -> Vec<String> {
    let repairs = run.record.faults.iter().filter_map(|fault| {
        let repair = find(run, ActionKind::Repaired { fault: fault.id })?;
        Some(text::repaired(fault, repair.at.since(fault.injected.as_ref()?.effective)))
    });
    repairs.collect()
}

/// The last mark of a fault's hypothesis, and whether it confirms it.
pub fn hypothesis_mark(run: &Run, id: u32) -> Option<(&Action, bool)> {
    run.actions.iter().rev().find_map(|action| match action.kind {
        ActionKind::Hypothesis { fault, confirmed } if fault == id => Some((action, confirmed)),
        _ => None,
    })
}

/// Says which faults people have lengthened or made overlap, which may explain a failure.
pub(crate) fn changes_of_plan(run: &Run) -> impl Iterator<Item = String> {
    let planned = run.record.faults.iter().filter(|fault| fault.is_planned());
    overlap::unplanned(run).map(text::joined).chain(planned.filter_map(|fault| {
        let from = fault.injected.as_ref()?.effective;
        let to = fault.healed.as_ref()?.issued;
        let time = dilution::held(run, from, to);
        (!time.is_zero()).then(|| text::held(fault, time))
    }))
}

/// One case for each hypothesis that a person has marked.
pub(crate) fn hypothesis_cases(run: &Run) -> Vec<Case> {
    let cases = run.hypotheses.iter().filter_map(|(id, expected)| {
        let fault = run.record.faults.iter().find(|f| f.id == *id && f.injected.is_some())?;
        let (action, confirmed) = hypothesis_mark(run, *id)?;
        let code = if confirmed { Code::Ok } else { Code::HypothesisRefuted };
        let finding =
            Finding::new(code, text::hypothesis(expected, action, confirmed)).during(Some(fault));
        let name = format!("hypothesis of fault {}", fault.number());
        let line = fault.planned_line();
        Some(Case { name, kind: CaseKind::Check, line, finding, seconds: 0.0 })
    });
    cases.collect()
}

pub(crate) fn find(run: &Run, kind: ActionKind) -> Option<&Action> {
    run.actions.iter().find(|action| action.kind == kind)
}

/// Says that a person ended the drill before any fault.
pub(crate) fn finished_without_fault(run: &Run) -> Option<Doubt> {
    find(run, ActionKind::Finish).map(|_| (Code::NoFault, text::NO_FAULT.into()))
}

/// Says that a person skipped a fault.
pub(crate) fn skipped(run: &Run, fault: &FaultSpan) -> Option<Doubt> {
    let action = find(run, ActionKind::Skip { fault: fault.id })?;
    Some((Code::FaultSkipped, text::skipped(fault, action)))
}

/// Says that a fault did not overlap another one as planned.
pub(crate) fn separated(run: &Run, fault: &FaultSpan) -> Option<Doubt> {
    let action = find(run, ActionKind::InjectNow { fault: fault.id })
        .or(find(run, ActionKind::HoldExpired { fault: fault.id }))?;
    let other = run.record.faults.iter().find(|other| overlap::is_lost(fault, other))?;
    Some((Code::FaultCutShort, text::separated(fault, other, action)))
}
