//! The sentence about operations that have no valid order.

use super::{Operation, Timeline, span};

/// Names an operation.
pub fn name(op: &Operation) -> String {
    let line = op.line.map_or_else(String::new, |line| format!(", line {line}"));
    format!("`{}` (process {}{line})", op.label, op.process)
}

/// Says how many operations have a valid order, when it became impossible for all, and which faults were near.
pub fn sentence(timeline: &Timeline) -> String {
    let Some(interval) = timeline.interval else {
        return "there is a linearization of all operations".to_owned();
    };
    let known = timeline.operations.iter().filter(|op| op.returned.is_some()).count();
    let placed =
        timeline.order.iter().filter(|p| timeline.operations[p.operation].returned.is_some());
    let placed = placed.count();
    let last = name(&timeline.operations[interval.operation]);
    let [bound, extent] = if timeline.exact {
        ["at most", ""]
    } else {
        ["at least", " or later: the search reached its limit"]
    };
    let faults = timeline.near.iter().map(|near| {
        let fault = &timeline.faults[near.fault].name;
        match near.before {
            0 => format!("; during {fault}"),
            ns => format!("; {} after {fault} ended", span(ns)),
        }
    });
    format!(
        "{bound} {placed} of {known} operations with a known outcome fit into one order; an order \
         of all became impossible when {last} returned{extent}{}",
        faults.collect::<String>()
    )
}
