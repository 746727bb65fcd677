//! Admits faults that are not in the plan.
//!
//! A request has two steps. The target's checks and preparations may take seconds, so they run next to the schedule.
//! The decision on the blast radius follows without a pause before the fault joins the timeline, so that it sees all
//! other faults.

use std::sync::Arc;
use std::time::Duration;

use super::context::Context;
use super::readiness::Readiness;
use super::timeline::{Timeline, planned_span};
use crate::control::{Demand, Injection};
use crate::error::Rejection;
use firedrill_core::condition::Condition;
use firedrill_core::event::EventKind;
use firedrill_platform::provider::Prepared;
use firedrill_platform::{Target, TargetError};
use firedrill_record::history::Time;
use firedrill_record::history::action::ActionKind;
use firedrill_record::inventory::NodeId;
use firedrill_scenario::fault::{Runbook, Spec};
use firedrill_scenario::plan::{self, Plan, PlanError, PlannedFault, Unplanned};

fn plan_fault(
    prepared: &Prepared,
    others: &[PlannedFault],
    fault: &Unplanned,
) -> Result<Vec<PlannedFault>, Rejection> {
    let Prepared { scenario, plan, platform, .. } = prepared;
    let cannot = |node: &NodeId, condition: &Condition| platform.cannot(node, condition);
    Ok(plan::admit(scenario, &plan.inventory, plan.seed, &cannot, others, fault)?)
}

/// Applies the planner's rules during the drill: the blast radius, and what the target can do.
pub(super) struct Admission<'a> {
    pub context: &'a Context,
    /// The scenario and its platform. `None`: further faults are rejected.
    pub prepared: Option<&'a Arc<Prepared>>,
    pub target: &'a dyn Target,
    pub readiness: &'a Readiness<'a>,
}

impl Admission<'_> {
    /// Checks that the target can apply a fault, and prepares it. `id`: the ID that it will get.
    pub async fn prepare(
        &self,
        injection: Injection,
        id: u32,
    ) -> (Injection, Result<(), Rejection>) {
        let prepared = self.prepared.cloned();
        let spec = injection.fault.clone();
        let length = injection.length;
        let check = move || {
            let prepared = prepared.ok_or(Rejection::PlanEnded)?;
            let fault = Unplanned { spec: &spec, id, at: Duration::ZERO, length };
            let faults = plan_fault(&prepared, &[], &fault)?;
            let conditions =
                Plan { faults, watched: Default::default(), ..prepared.plan.clone() }.upcoming();
            prepared
                .platform
                .accept_unplanned(&prepared, &conditions)
                .map_err(TargetError::from)?;
            Ok::<_, Rejection>(conditions)
        };
        let prepare = async {
            let upcoming =
                tokio::task::spawn_blocking(check).await.map_err(TargetError::platform)?;
            Ok(self.target.prepare(upcoming?).await?)
        };
        (injection, prepare.await)
    }

    /// Adds a prepared fault to the timeline, and returns its ID.
    pub fn admit(
        &self,
        timeline: &mut Timeline,
        spec: &Spec,
        length: Duration,
        demand: Option<Demand>,
    ) -> Result<u32, Rejection> {
        let now = self.context.now();
        let due = self.earliest_start(timeline, now)?;
        let id = timeline.count();
        let at = timeline.elapsed(now) + due.since(now);
        let prepared = self.prepared.ok_or(Rejection::PlanEnded)?;
        let others = match demand {
            None => timeline.remaining(now),
            Some(_) => {
                let requested = timeline.queued().filter(|f| timeline.is_requested(f.id));
                let all = timeline.active().chain(requested.filter(|fault| fault.after.is_none()));
                all.map(|other| PlannedFault { at, length, ..other.clone() }).collect()
            }
        };
        let length = if matches!(spec, Spec::Switchover(_)) { Duration::ZERO } else { length };
        let mut faults = plan_fault(prepared, &others, &Unplanned { spec, id, at, length })?;
        let mut listed =
            prepared.scenario.on_demand.iter().filter(|entry| entry.inject.value == *spec);
        if let Some(entry) =
            demand.as_ref().and_then(|demand| listed.find(|entry| entry.name == demand.name))
        {
            Runbook { failover: entry.failover.clone(), failback: entry.failback.clone() }
                .assign(&mut faults);
        }
        for mut fault in faults {
            super::runbook::announce(self.context, &fault);
            self.context.emit(EventKind::Admitted(Box::new(planned_span(&fault))));
            if let Some(Demand { name, by, expect, allows_repair }) = &demand {
                fault.allows_repair = *allows_repair;
                if let Some(text) = fault.text.clone() {
                    self.context.emit(EventKind::FaultText { id: fault.id, text });
                }
                timeline.mark_steered();
                self.context.record_action(
                    Some(by),
                    ActionKind::Inject { fault: fault.id, name: name.clone() },
                );
                if fault.id == id
                    && let Some(text) = expect.clone()
                {
                    self.context.emit(EventKind::Hypothesis { id, text });
                }
            }
            let due = due + fault.at.saturating_sub(at);
            timeline.add_unplanned(fault, due);
        }
        Ok(id)
    }

    /// When a fault may start that is requested now.
    pub fn earliest_start(&self, timeline: &Timeline, now: Time) -> Result<Time, Rejection> {
        // The figures exclude the time after the plan, so they would miss this fault's outage.
        if timeline.has_plan_ended() {
            return Err(Rejection::PlanEnded);
        }
        if !timeline.has_injected() {
            return Ok(now.max(timeline.counts_from() + self.readiness.measured_window()));
        }
        self.readiness
            .objection(timeline.last_change(), now)
            .map_or(Ok(now), |why| Err(Rejection::NotReady(why)))
    }

    /// How the fault would exceed the blast radius together with the active ones.
    pub fn excess(
        &self,
        timeline: &Timeline,
        fault: &PlannedFault,
        now: Time,
    ) -> Option<PlanError> {
        let prepared =
            self.prepared.filter(|all| all.scenario.blast_radius != Default::default())?;
        let active: Vec<_> = timeline.active().collect();
        let at = timeline.elapsed(now);
        plan::exceeds_blast_radius(
            &prepared.scenario,
            &prepared.plan.inventory,
            &active,
            (fault, at),
        )
    }
}
