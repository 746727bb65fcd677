//! The sentences about the actions of people.

use std::time::Duration;

use firedrill_record::history::FaultSpan;
use firedrill_record::history::action::Action;
use firedrill_record::quantity::Span;

pub(super) const NO_FAULT: &str = "the drill was finished before any fault was injected";

fn by(action: &Action) -> String {
    format!("by {} at {}", action.by.as_deref().unwrap_or("firedrill"), action.at)
}

pub(super) fn hypothesis(expected: &str, action: &Action, confirmed: bool) -> String {
    format!("\"{expected}\": {} {}", if confirmed { "confirmed" } else { "refuted" }, by(action))
}

pub(super) fn skipped(fault: &FaultSpan, action: &Action) -> String {
    format!("{}: skipped {}, so it was not tested", fault.what, by(action))
}

pub(super) fn cut_short(fault: &FaultSpan, action: &Action, length: Duration) -> String {
    let (length, planned) = (length.as_secs_f64(), Span(fault.planned_for));
    format!("{}: healed {}, after {length:.1} s of the planned {planned}", fault.what, by(action))
}

pub(super) fn expired(fault: &FaultSpan, action: &Action) -> String {
    let (what, limit, at) = (&fault.what, Span(fault.planned_for), action.at);
    format!(
        "{what}: ended at its limit of {limit}, but the tests relied on it until {at}; raise `for` \
         or `max_hold`"
    )
}

pub(super) fn held(fault: &FaultSpan, time: Duration) -> String {
    format!("a hold lengthened fault {} by {:.1} s", fault.number(), time.as_secs_f64())
}

pub(super) fn separated(fault: &FaultSpan, other: &FaultSpan, action: &Action) -> String {
    let (what, other) = (&fault.what, other.number());
    let verb = if action.by.is_some() { "started" } else { "healed" };
    format!("{what}: {verb} {}, so it did not overlap fault {other} as planned", by(action))
}

pub(super) fn joined((fault, other, _): (&FaultSpan, &FaultSpan, Duration)) -> String {
    format!(
        "fault {} was started during fault {}, unlike in the plan",
        fault.number(),
        other.number()
    )
}
