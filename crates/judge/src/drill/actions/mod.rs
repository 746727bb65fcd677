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
use firedrill_record::history::{FaultSpan, Record, Time};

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
pub fn response(record: &Record, fault: &FaultSpan) -> Response {
    let injected = |fault: &FaultSpan| fault.injected.as_ref().map(|change| change.effective);
    let Some(from) = injected(fault) else { return Response::default() };
    let next = record.faults.iter().filter_map(injected).filter(|at| *at > from).min();
    let first = |kind: ActionKind| {
        let during = from..next.unwrap_or(Time(u64::MAX));
        let mark = record.actions.iter().find(|a| a.kind == kind && during.contains(&a.at));
        mark.map(|action| action.at.since(from))
    };
    let time_to_repair =
        find(record, ActionKind::Repaired { fault: fault.id }).map(|a| a.at.since(from));
    Response {
        time_to_detect: first(ActionKind::Noticed),
        time_to_mitigate: first(ActionKind::Fixed).into_iter().chain(time_to_repair).min(),
    }
}

/// One sentence for each fault that people have ended, as `repair: team` allows.
pub fn describe_repairs(record: &Record) -> Vec<String> {
    let repairs = record.faults.iter().filter_map(|fault| {
        let repair = find(record, ActionKind::Repaired { fault: fault.id })?;
        Some(text::repaired(fault, repair.at.since(fault.injected.as_ref()?.effective)))
    });
    repairs.collect()
}

/// The last mark of a fault's hypothesis, and whether it confirms it.
pub fn hypothesis_mark(record: &Record, id: u32) -> Option<(&Action, bool)> {
    record.actions.iter().rev().find_map(|action| match action.kind {
        ActionKind::Hypothesis { fault, confirmed } if fault == id => Some((action, confirmed)),
        _ => None,
    })
}

/// Says which faults people have lengthened or made overlap, which may explain a failure.
pub(crate) fn changes_of_plan(record: &Record) -> impl Iterator<Item = String> {
    let planned = record.faults.iter().filter(|fault| fault.is_planned());
    overlap::unplanned(record).map(text::joined).chain(planned.filter_map(|fault| {
        let from = fault.injected.as_ref()?.effective;
        let to = fault.healed.as_ref()?.issued;
        let time = dilution::held(record, from, to);
        (!time.is_zero()).then(|| text::held(fault, time))
    }))
}

/// One case for each hypothesis that a person has marked.
pub(crate) fn hypothesis_cases(record: &Record) -> Vec<Case> {
    let cases = record.hypotheses.iter().filter_map(|(id, expected)| {
        let fault = record.faults.iter().find(|f| f.id == *id && f.injected.is_some())?;
        let (action, confirmed) = hypothesis_mark(record, *id)?;
        let code = if confirmed { Code::Ok } else { Code::HypothesisRefuted };
        let finding =
            Finding::new(code, text::hypothesis(record.clock(), expected, action, confirmed))
                .during(Some(fault));
        let name = format!("hypothesis of fault {}", fault.number());
        let line = fault.planned_line();
        Some(Case { name, kind: CaseKind::Check, line, finding, seconds: 0.0 })
    });
    cases.collect()
}

pub(crate) fn find(record: &Record, kind: ActionKind) -> Option<&Action> {
    record.actions.iter().find(|action| action.kind == kind)
}

/// Says that a person ended the drill before any fault.
pub(crate) fn finished_without_fault(record: &Record) -> Option<Doubt> {
    find(record, ActionKind::Finish).map(|_| (Code::NoFault, text::NO_FAULT.into()))
}

/// Says that a person skipped a fault.
pub(crate) fn skipped(record: &Record, fault: &FaultSpan) -> Option<Doubt> {
    let action = find(record, ActionKind::Skip { fault: fault.id })?;
    Some((Code::FaultSkipped, text::skipped(record.clock(), fault, action)))
}

/// Says that a fault did not overlap another one as planned.
pub(crate) fn separated(record: &Record, fault: &FaultSpan) -> Option<Doubt> {
    let action = find(record, ActionKind::InjectNow { fault: fault.id })
        .or(find(record, ActionKind::HoldExpired { fault: fault.id }))?;
    let other = record.faults.iter().find(|other| overlap::is_lost(fault, other))?;
    Some((Code::FaultCutShort, text::separated(record.clock(), fault, other, action)))
}
