//! The sentences about the actions of people.

use std::time::Duration;

use firedrill_record::history::action::Action;
use firedrill_record::history::{FaultSpan, LoadClock};
use firedrill_text::quantity::Span;

pub(crate) const NO_FAULT: &str = "the drill was finished before any fault was injected";

pub(crate) const NOT_BACK: &str = "nothing shows yet that the service survives the fault";

pub(crate) fn need_whole_fault(checks: &[String]) -> String {
    match checks {
        [only] => format!("`{only}` needs the whole fault for a verdict"),
        [] => "a verdict needs the whole fault".into(),
        _ => format!("`{}` need the whole fault for a verdict", checks.join("`, `")),
    }
}

fn by(clock: LoadClock, action: &Action) -> String {
    format!("by {} at {}", action.by.as_deref().unwrap_or("firedrill"), clock.at(action.at))
}

pub(crate) fn hypothesis(
    clock: LoadClock,
    expected: &str,
    action: &Action,
    confirmed: bool,
) -> String {
    format!(
        "\"{expected}\": {} {}",
        if confirmed { "confirmed" } else { "refuted" },
        by(clock, action)
    )
}

pub(crate) fn skipped(clock: LoadClock, fault: &FaultSpan, action: &Action) -> String {
    format!("{}: skipped {}, so it was not tested", fault.what, by(clock, action))
}

pub(crate) fn cut_short(
    clock: LoadClock,
    fault: &FaultSpan,
    action: &Action,
    length: Duration,
    loss: &str,
) -> String {
    let length = length.as_secs_f64();
    let planned = Span(fault.planned_for);
    format!(
        "{}: healed {}, after {length:.1} s of the planned {planned}; {loss}",
        fault.what,
        by(clock, action)
    )
}

pub(crate) fn expired(clock: LoadClock, fault: &FaultSpan, action: &Action) -> String {
    let what = &fault.what;
    let limit = Span(fault.planned_for);
    let at = action.at;
    format!(
        "{what}: ended at its limit of {limit}, but the tests relied on it until {at}; raise `for` \
         or `max_hold`",
        at = clock.at(at)
    )
}

pub(crate) fn held(fault: &FaultSpan, time: Duration) -> String {
    format!("a hold lengthened fault {} by {:.1} s", fault.number(), time.as_secs_f64())
}

pub(crate) fn separated(
    clock: LoadClock,
    fault: &FaultSpan,
    other: &FaultSpan,
    action: &Action,
) -> String {
    let what = &fault.what;
    let other = other.number();
    let verb = if action.by.is_some() { "started" } else { "healed" };
    format!("{what}: {verb} {}, so it did not overlap fault {other} as planned", by(clock, action))
}

pub(crate) fn joined((fault, other, _): (&FaultSpan, &FaultSpan, Duration)) -> String {
    format!(
        "fault {} was started during fault {}, unlike in the plan",
        fault.number(),
        other.number()
    )
}

pub fn repaired(fault: &FaultSpan, after: Duration) -> String {
    format!(
        "people ended {} after {:.1} s, so the drill does not show that the system recovers from \
         it by itself",
        crate::describe::fault(fault),
        after.as_secs_f64()
    )
}
