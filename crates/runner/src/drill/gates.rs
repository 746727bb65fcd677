//! Lets a fault wait: for the condition of its step, and in a steered drill for room in the blast radius. Meanwhile the
//! later faults wait, too, and active faults are healed on time.

use std::time::Duration;

use super::Drill;
use super::timeline::Timeline;
use crate::error::{Abort, Refusal};
use firedrill_core::event::EventKind;
use firedrill_judge::spec::{Spec, When};
use firedrill_record::history::Time;
use firedrill_record::history::action::ActionKind;
use firedrill_scenario::plan::{self, GateCondition, PlanError, PlannedFault};

const PREFLIGHT_AGE_MAX: Duration = Duration::from_secs(5);

impl Drill {
    /// Whether the fault at this position of the pending ones may start. If not, it is due again after `tick`. `Err`:
    /// its wait has timed out.
    pub(super) fn pass_gate(
        &self,
        timeline: &mut Timeline,
        position: usize,
        tick: Duration,
    ) -> Result<bool, Abort> {
        let (fault, now) = (timeline.pending[position].clone(), self.clock.now());
        let id = fault.id;
        let earlier = timeline.blocked.clone().filter(|(blocked, ..)| *blocked == id);
        let mut waited = earlier.as_ref().map(|(.., waited)| *waited).unwrap_or_default();
        let is_before =
            |other: &&PlannedFault| timeline.is_planned(other.id) && other.end() <= fault.at;
        let before = timeline.active().find(is_before).map(|other| other.id);
        let why = match (&fault.gate, before) {
            (Some(_), Some(before)) => Some(format!("fault {} is not healed yet", before + 1)),
            (Some(gate), None) => {
                let why = self.unmet(&gate.condition, timeline, now);
                if why.is_none() || waited >= gate.timeout {
                    let (is_met, text) = (why.is_none(), why.clone().unwrap_or_default());
                    self.record_action(
                        None,
                        ActionKind::WaitEnded { fault: id, is_met, why: text },
                    );
                    if let Some(objection) = why {
                        return Err(Abort::WaitedTooLong { id, waited, objection });
                    }
                    timeline.pending[position].gate = None;
                }
                waited += tick;
                why
            }
            (None, _) => None,
        };
        let may_start = timeline.is_steered && timeline.turn(&fault).is_some_and(|at| at <= now);
        let excess = || {
            self.excess(timeline, &fault, now).map(|_| "the blast radius has no room for it".into())
        };
        let Some(why) = why.or_else(|| may_start.then(excess)?) else {
            timeline.blocked.take_if(|(blocked, ..)| *blocked == id);
            return Ok(true);
        };
        if let Some(due) = timeline.requested.get_mut(&id) {
            *due = now + tick;
            return Ok(false);
        }
        if earlier.is_none() {
            self.emit(EventKind::Postponed { id, why: why.clone() });
        }
        timeline.delay_plan(now.since(timeline.origin + fault.at) + tick);
        timeline.blocked = Some((id, why, waited));
        Ok(false)
    }

    /// Why the condition does not hold now. Only measurements after the last change count.
    fn unmet(&self, condition: &GateCondition, timeline: &Timeline, now: Time) -> Option<String> {
        let changed = timeline.last_change();
        match condition {
            GateCondition::Confirm => Some("nobody has confirmed it".into()),
            GateCondition::Probe(limits) => self.missed_since(limits, changed, now),
            GateCondition::Previous => {
                let steady = self.steady_load(now);
                let is_recent = changed.is_some_and(|at| now.since(at) < self.measured_window());
                let why = match (steady.held, is_recent) {
                    (false, _) => self.describe_unsteady(&steady),
                    (true, true) => "it is still being measured".into(),
                    (true, false) => self
                        .unsteady_probe(changed, now)
                        .or_else(|| self.bad_checked_probe(changed?, now))?,
                };
                Some(format!("no steady state: {why}"))
            }
        }
    }

    /// Without clients and without probes of the steady state, only the checked probes show whether the system is back.
    fn bad_checked_probe(&self, changed: Time, now: Time) -> Option<String> {
        let is_blind = self.options.workload.is_none() && self.options.steady_probes.is_empty();
        let scenario = &self.options.admission.as_ref().filter(|_| is_blind)?.scenario;
        scenario.record_checks().find_map(|check| match check.value {
            Spec::Probe(limits) if limits.when != Some(When::Faulted) => {
                self.missed_since(limits, Some(changed), now)
            }
            _ => None,
        })
    }

    /// Whether people or a wait have decided the time of this first fault, and the answer of `preflight` is old.
    pub(super) fn needs_preflight(&self, timeline: &Timeline, id: u32, now: Time) -> bool {
        let has_gate = timeline.faults.iter().any(|fault| fault.id <= id && fault.gate.is_some());
        self.options.protection.iter().any(|o| !o.prepared.scenario.preflight.is_empty())
            && (timeline.is_steered || has_gate || !timeline.waited.is_zero())
            && now.since(timeline.preflight_at) > PREFLIGHT_AGE_MAX
    }

    /// Asks `preflight` again. No fault may be active, because the plan waits meanwhile.
    pub(super) async fn repeat_preflight(&self, timeline: &mut Timeline) -> Result<(), Abort> {
        let (Some(options), from) = (&self.options.protection, self.clock.now()) else {
            return Ok(());
        };
        let answer =
            self.unless_stopped((options.preflight)(&options.prepared, &options.paths.binary));
        answer.await?.map_err(|why| Abort::failed(Refusal::Preflight(why)))?;
        timeline.preflight_at = self.clock.now();
        timeline.shift(timeline.preflight_at.since(from));
        Ok(())
    }

    /// How the fault would exceed the blast radius together with the active ones.
    pub(super) fn excess(
        &self,
        timeline: &Timeline,
        fault: &PlannedFault,
        now: Time,
    ) -> Option<PlanError> {
        let prepared = self.options.admission.as_ref()?;
        let (active, at) = (Vec::from_iter(timeline.active()), timeline.elapsed(now));
        plan::exceeds_blast_radius(
            &prepared.scenario,
            &prepared.plan.inventory,
            &active,
            (fault, at),
        )
    }
}
