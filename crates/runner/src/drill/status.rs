//! Describes the plan and the guards for the people who steer a drill.

use super::readiness::Readiness;
use super::timeline::Timeline;
use firedrill_core::status::{Next, Status};
use firedrill_record::history::Time;

pub(super) fn describe(timeline: &Timeline, readiness: &Readiness, now: Time) -> Status {
    let next = timeline.pending.iter().find(|f| !timeline.requested.contains_key(&f.id));
    let next = next.map(|fault| {
        let blocked = timeline.blocked.clone().filter(|(id, ..)| *id == fault.id);
        let due_in = fault.at.saturating_sub(timeline.elapsed(now));
        let gate = fault.gate.as_ref().map(|gate| format!("needs {}", gate.condition));
        Next { fault: fault.id, due_in, waits: blocked.map(|(_, why, _)| why).or(gate) }
    });
    Status {
        is_held: timeline.held_since.is_some(),
        is_open_ended: timeline.is_open_ended,
        next,
        heals: timeline.heal_times().map(|(at, id)| (id, at.since(now))).collect(),
        outage: readiness.outage(timeline.counts_from, now),
        guards: readiness.guard_status(now),
    }
}
