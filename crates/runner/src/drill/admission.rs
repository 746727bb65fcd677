//! Admits faults that are not in the plan.
//!
//! A request has two steps. The target's checks and preparations may take seconds, so they run next to the schedule.
//! The decision on the blast radius follows without a pause before the fault joins the timeline, so that it sees all
//! other faults.

use std::time::Duration;

use super::Drill;
use super::timeline::{Timeline, planned_span};
use crate::control::Injection;
use crate::error::Rejection;
use firedrill_check::inventory::NodeId;
use firedrill_core::condition::Condition;
use firedrill_core::event::EventKind;
use firedrill_scenario::fault::Spec;
use firedrill_scenario::plan::{self, Plan, PlannedFault, Unplanned};
use firedrill_target::TargetError;
use firedrill_target::provider::Prepared;

fn plan_fault(
    prepared: &Prepared,
    others: &[PlannedFault],
    fault: &Unplanned,
) -> Result<Vec<PlannedFault>, Rejection> {
    let Prepared { scenario, plan, platform, .. } = prepared;
    let cannot = |node: &NodeId, condition: &Condition| platform.cannot(node, condition);
    Ok(plan::admit(scenario, &plan.inventory, plan.seed, &cannot, others, fault)?)
}

impl Drill {
    /// Checks that the target can apply a fault, and prepares it. `id`: the ID that it will get.
    pub(super) async fn prepare_unplanned(
        &self,
        injection: Injection,
        id: u32,
    ) -> (Injection, Result<(), Rejection>) {
        let prepared = self.options.admission.clone();
        let (spec, length) = (injection.fault.clone(), injection.length);
        let check = move || {
            let prepared = prepared.ok_or(Rejection::PlanEnded)?;
            let fault = Unplanned { spec: &spec, id, at: Duration::ZERO, length };
            let faults = plan_fault(&prepared, &[], &fault)?;
            let conditions = Plan { faults, ..prepared.plan.clone() }.upcoming();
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
    pub(super) fn admit(
        &self,
        timeline: &mut Timeline,
        spec: &Spec,
        length: Duration,
    ) -> Result<u32, Rejection> {
        // The figures exclude the time after the plan, so they would miss this fault's outage.
        if timeline.end_of_plan.is_some() {
            return Err(Rejection::PlanEnded);
        }
        let now = self.clock.now();
        let mut at = now.since(timeline.origin);
        if !timeline.has_injected {
            at = at.max(self.options.steady.window);
        } else if let Some(objection) = self.objection(timeline.last_change(), now) {
            return Err(Rejection::NotReady(objection));
        }
        let id = timeline.faults.len() as u32;
        let fault = Unplanned { spec, id, at, length };
        let prepared = self.options.admission.as_ref().ok_or(Rejection::PlanEnded)?;
        for fault in plan_fault(prepared, &timeline.remaining(now), &fault)? {
            self.emit(EventKind::Admitted(Box::new(planned_span(&fault))));
            timeline.add_unplanned(fault, prepared.scenario.recover.0);
        }
        Ok(id)
    }
}
