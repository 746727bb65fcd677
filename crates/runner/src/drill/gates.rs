//! Lets a fault wait: for the condition of its step, and for room in the blast radius, which a slow heal or a person
//! may have taken. Meanwhile the later faults wait, too, and active faults are healed on time.

use super::admission::Admission;
use super::context::Context;
use super::readiness::Readiness;
use super::timeline::{Blocked, TICK, Timeline};
use crate::error::Abort;
use firedrill_core::event::EventKind;
use firedrill_judge::spec::{Spec, When};
use firedrill_record::history::Time;
use firedrill_record::history::action::ActionKind;
use firedrill_scenario::plan::{GateCondition, PlannedFault};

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
        let earlier = timeline.blocked(id).map(|blocked| blocked.waited);
        let mut waited = earlier.unwrap_or_default();
        let is_before =
            |other: &&PlannedFault| timeline.is_planned(other.id) && other.end() <= fault.at;
        let before = timeline.active().find(is_before).map(|other| other.id);
        let runbook = timeline.unfinished_runbook(fault, now);
        let why = match (&fault.gate, before) {
            _ if runbook.is_some() => runbook
                .map(|id| format!("the runbook of fault {} and the recovery come first", id + 1)),
            (Some(_), Some(before)) => Some(format!("fault {} is not healed yet", before + 1)),
            (Some(gate), None) => {
                let why = self.unmet(&gate.condition, timeline, now);
                if why.is_none() || waited >= gate.timeout {
                    let is_met = why.is_none();
                    let text = why.clone().unwrap_or_default();
                    self.context.record_action(
                        None,
                        ActionKind::WaitEnded { fault: id, is_met, why: text },
                    );
                    if let Some(objection) = why {
                        return Err(Abort::WaitedTooLong { id, waited, objection });
                    }
                    timeline.open_gate(id);
                }
                waited += TICK;
                why
            }
            (None, _) => None,
        };
        let may_start = timeline.turn(fault).is_some_and(|at| at <= now);
        let excess = || {
            self.admission
                .excess(timeline, fault, now)
                .map(|_| "the blast radius has no room for it".into())
        };
        let Some(why) = why.or_else(|| may_start.then(excess)?) else {
            timeline.unblock(id);
            return Ok(true);
        };
        if earlier.is_none() && !timeline.is_requested(id) {
            self.context.emit(EventKind::Postponed { id, why: why.clone() });
        }
        timeline.block(Blocked { id, why, waited }, now);
        Ok(false)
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
                        .unsteady_probe(changed, now)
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
        scenario.record_checks().find_map(|check| match check.value {
            Spec::Probe(limits) if limits.when != Some(When::Faulted) => {
                self.readiness.missed_since(limits, Some(changed), now)
            }
            _ => None,
        })
    }
}
