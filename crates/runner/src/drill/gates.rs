//! Lets a fault wait: for the condition of its step, and for room in the blast radius, which a slow heal or a person
//! may have taken. Meanwhile the later faults wait, too, and active faults are healed on time.

use std::time::Duration;

use super::admission::Admission;
use super::context::Context;
use super::readiness::Readiness;
use super::timeline::{Blocked, TICK, Timeline};
use crate::error::Abort;
use firedrill_core::event::EventKind;
use firedrill_judge::Spec;
use firedrill_judge::spec::When;
use firedrill_record::history::Time;
use firedrill_record::history::action::ActionKind;
use firedrill_scenario::plan::{Gate, GateCondition, PlannedFault};

/// A *gate* is the condition for which the step of a game day waits.
pub(super) struct Gates<'a> {
    pub context: &'a Context,
    pub readiness: &'a Readiness<'a>,
    pub admission: &'a Admission<'a>,
}

impl Gates<'_> {
    /// Whether a fault that is due may start. If not, it is due again after a tick. `Err`: its wait has timed out.
    pub fn pass(&self, timeline: &mut Timeline, fault: &PlannedFault) -> Result<bool, Abort> {
        let id = fault.id;
        let now = self.context.now();
        let earlier_wait = timeline.blocked(id).map(|blocked| blocked.waited);
        let mut waited = earlier_wait.unwrap_or_default();

        let mut objection = unfinished_predecessor(timeline, fault, now);
        if objection.is_none()
            && let Some(gate) = &fault.gate
        {
            objection = self.try_open(timeline, id, gate, waited, now)?;
            waited += TICK;
        }
        let has_turn = timeline.turn(fault).is_some_and(|at| at <= now);
        if objection.is_none() && has_turn && self.admission.excess(timeline, fault, now).is_some()
        {
            objection = Some("the blast radius has no room for it".into());
        }

        let Some(why) = objection else {
            timeline.unblock(id);
            return Ok(true);
        };
        if earlier_wait.is_none() && !timeline.is_requested(id) {
            self.context.emit(EventKind::Postponed { id, why: why.clone() });
        }
        timeline.block(Blocked { id, why, waited }, now);
        Ok(false)
    }

    /// Opens the gate of fault `id` if its condition holds, or else returns why it stays closed. `Err`: the fault has
    /// waited for the gate's timeout.
    fn try_open(
        &self,
        timeline: &mut Timeline,
        id: u32,
        gate: &Gate,
        waited: Duration,
        now: Time,
    ) -> Result<Option<String>, Abort> {
        let Some(objection) = self.unmet(&gate.condition, timeline, now) else {
            let ended = ActionKind::WaitEnded { fault: id, is_met: true, why: String::new() };
            self.context.record_action(None, ended);
            timeline.open_gate(id);
            return Ok(None);
        };
        if waited >= gate.timeout {
            let ended = ActionKind::WaitEnded { fault: id, is_met: false, why: objection.clone() };
            self.context.record_action(None, ended);
            return Err(Abort::WaitedTooLong { id, waited, objection });
        }
        Ok(Some(objection))
    }

    /// Why the condition does not hold now. Only measurements after the last change count.
    fn unmet(&self, condition: &GateCondition, timeline: &Timeline, now: Time) -> Option<String> {
        let changed = timeline.last_change();
        match condition {
            GateCondition::Confirm => Some("nobody has confirmed it".into()),
            GateCondition::Probe(limits) => self.readiness.missed_since(limits, changed, now),
            GateCondition::Previous => {
                let steady = self.readiness.steady_load(now);
                let is_recent =
                    changed.is_some_and(|at| now.since(at) < self.readiness.measured_window());
                let why = match (steady.held, is_recent) {
                    (false, _) => self.readiness.describe_unsteady(&steady),
                    (true, true) => "it is still being measured".into(),
                    (true, false) => self
                        .readiness
                        .unsteady(changed, now)
                        .or_else(|| self.bad_checked_probe(changed?, now))?,
                };
                Some(format!("no steady state: {why}"))
            }
        }
    }

    /// Without clients and without probes of the steady state, only the checked probes show whether the system is back.
    fn bad_checked_probe(&self, changed: Time, now: Time) -> Option<String> {
        if self.readiness.has_clients || !self.readiness.options.steady_probes.is_empty() {
            return None;
        }
        let scenario = &self.admission.prepared?.scenario;
        scenario.checks.iter().find_map(|check| match &check.value {
            Spec::Probe(limits) if limits.when != Some(When::Faulted) => {
                self.readiness.missed_since(limits, Some(changed), now)
            }
            _ => None,
        })
    }
}

/// Describes the earlier fault for which this one waits: for its runbook, or, if this one has a gate, for its heal.
fn unfinished_predecessor(timeline: &Timeline, fault: &PlannedFault, now: Time) -> Option<String> {
    if let Some(id) = timeline.unfinished_runbook(fault, now) {
        return Some(format!("the runbook of fault {} and the recovery come first", id + 1));
    }
    let is_earlier =
        |other: &&PlannedFault| timeline.is_planned(other.id) && other.end() <= fault.at;
    if fault.gate.is_some()
        && let Some(earlier) = timeline.active().find(is_earlier)
    {
        return Some(format!("fault {} is not healed yet", earlier.id + 1));
    }
    None
}
