//! Compares how long planned faults were active together with how long the plan has them together.

use std::ops::Range;
use std::time::Duration;

use firedrill_record::history::action::ActionKind;
use firedrill_record::history::{FaultSpan, Record, Time};

/// When a fault was active.
pub(super) fn span(fault: &FaultSpan) -> Option<Range<Time>> {
    Some(fault.injected.as_ref()?.issued..fault.healed.as_ref()?.effective)
}

/// The planned and the actual overlap.
fn measure(a: &FaultSpan, b: &FaultSpan) -> Option<[Duration; 2]> {
    if a.id == b.id || !b.is_planned() {
        return None;
    }
    let end = |fault: &FaultSpan| fault.planned_at + fault.planned_for;
    let planned = end(a).min(end(b)).saturating_sub(a.planned_at.max(b.planned_at));
    let (a, b) = span(a).zip(span(b))?;
    Some([planned, a.end.min(b.end).since(a.start.max(b.start))])
}

/// Whether two faults were active together for clearly less time than planned.
pub(super) fn is_lost(a: &FaultSpan, b: &FaultSpan) -> bool {
    measure(a, b).is_some_and(|[planned, actual]| actual < planned.mul_f64(0.9))
}

/// Each fault that a person started during an earlier one, against the plan, with that one and their overlap.
pub(super) fn unplanned(
    record: &Record,
) -> impl Iterator<Item = (&FaultSpan, &FaultSpan, Duration)> {
    let faults = &record.faults;
    let is_moved = |f: &&FaultSpan| {
        record.actions.iter().any(|a| a.kind == ActionKind::InjectNow { fault: f.id })
    };
    faults.iter().filter(is_moved).flat_map(move |fault| {
        faults.iter().filter(move |other| other.id < fault.id).filter_map(move |other| {
            let [planned, actual] = measure(fault, other)?;
            (planned.is_zero() && !actual.is_zero()).then_some((fault, other, actual))
        })
    })
}
