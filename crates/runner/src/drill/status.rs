//! Describes the plan and the guards for the people who steer a drill.

use std::collections::BTreeSet;

use super::readiness::Readiness;
use super::timeline::{Ending, Timeline};
use firedrill_core::status::{Next, Status};
use firedrill_record::history::Time;
use firedrill_record::inventory::NodeId;

pub(super) fn describe(
    timeline: &Timeline,
    readiness: &Readiness,
    paused: Option<BTreeSet<NodeId>>,
    now: Time,
) -> Status {
    let next = timeline.pending().filter(|f| !timeline.is_requested(f.id));
    let next = next.min_by_key(|fault| fault.at).map(|fault| {
        let blocked = timeline.blocked(fault.id).map(|blocked| blocked.why.clone());
        let due_in = fault.at.saturating_sub(timeline.elapsed(now));
        let gate = fault.gate.as_ref().map(|gate| format!("needs {}", gate.condition));
        Next { fault: fault.id, due_in, waits: blocked.or(gate) }
    });
    Status {
        is_held: timeline.is_plan_held(),
        is_open_ended: timeline.ending() == Ending::Open,
        next,
        heals: timeline.heal_times().into_iter().map(|(at, id)| (id, at.since(now))).collect(),
        outage: readiness.outage(timeline.counts_from(), now),
        guards: readiness.guard_status(now),
        paused,
    }
}
