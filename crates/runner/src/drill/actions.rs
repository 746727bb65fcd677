//! Applies the actions of people to the plan. An action is recorded only if it takes effect.
//!
//! Actions change only the remaining plan, and `judge::actions` judges them from the record.

use super::admission::Admission;
use super::context::Context;
use super::runbook::Questions;
use super::timeline::{Ending, Timeline};
use crate::error::Rejection;
use firedrill_record::history::Time;
use firedrill_record::history::action::ActionKind;
use firedrill_scenario::plan::{NotAdmitted, PlannedFault};

pub(super) struct Actions<'a> {
    pub context: &'a Context,
    pub admission: &'a Admission<'a>,
    pub questions: &'a Questions,
}

impl Actions<'_> {
    pub fn apply(
        &self,
        timeline: &mut Timeline,
        kind: ActionKind,
        by: &str,
    ) -> Result<(), Rejection> {
        let now = self.context.now();
        let require = |holds: bool, why| holds.then_some(()).ok_or(Rejection::Plan(why));
        match kind {
            ActionKind::Hold => {
                require(!timeline.is_plan_held(), "the plan is already held")?;
                require(!timeline.has_plan_ended(), "the plan has ended")?;
                timeline.hold(now);
            }
            ActionKind::Continue => {
                require(timeline.is_plan_held(), "the plan is not held")?;
                timeline.resume(now);
            }
            ActionKind::Skip { fault } => {
                queued(timeline, fault)?;
                timeline.skip(fault);
            }
            ActionKind::InjectNow { fault } => self.inject_now(timeline, fault, now)?,
            ActionKind::Heal { fault } => {
                if !timeline.active().any(|active| active.id == fault)
                    || !timeline.release(fault, now)
                {
                    return Err(Rejection::Fault { id: fault, state: "is not active" });
                }
            }
            ActionKind::Expired { fault } => {
                let is_over = timeline
                    .span(fault)
                    .is_some_and(|span| !span.is_planned() && span.healed.is_some());
                if !is_over || !timeline.release(fault, now) {
                    return Err(Rejection::Fault { id: fault, state: "has not expired" });
                }
            }
            ActionKind::Finish => {
                require(
                    timeline.ending() == Ending::Open,
                    "this drill ends with its plan; stop it instead",
                )?;
                self.finish(timeline, by, now);
            }
            ActionKind::Hypothesis { fault, .. } => {
                if timeline.span(fault).is_none_or(|span| span.injected.is_none()) {
                    return Err(Rejection::Fault { id: fault, state: "has not been injected" });
                }
            }
            ActionKind::Fixed => {
                let has_fault = timeline.all_spans().iter().any(|span| span.injected.is_some());
                require(has_fault, "there was no fault to fix yet")?;
            }
            ActionKind::Confirm { fault } => {
                self.questions
                    .answer(fault, by)
                    .ok_or(Rejection::Fault { id: fault, state: "asks nothing" })?;
            }
            ActionKind::Noticed | ActionKind::Note { .. } => {}
            _ => return Err(Rejection::Plan("only the drill itself takes this action")),
        }
        if let ActionKind::Skip { fault }
        | ActionKind::InjectNow { fault }
        | ActionKind::Heal { fault } = kind
        {
            timeline.note_intervention(fault);
        }
        self.context.record_action(Some(by), kind);
        Ok(())
    }

    /// Starts a planned fault before its time, or without the condition of its step. The other faults keep their times.
    fn inject_now(&self, timeline: &mut Timeline, id: u32, now: Time) -> Result<(), Rejection> {
        let fault = queued(timeline, id)?.clone();
        if timeline.is_requested(id) {
            return Err(Rejection::Fault { id, state: "is already requested" });
        } else if timeline.turn(&fault).is_none() {
            return Err(Rejection::Fault { id, state: "follows a fault that is not healed yet" });
        }
        let due = self.admission.earliest_start(timeline, now)?;
        self.admission
            .excess(timeline, &fault, now)
            .map_or(Ok(()), |error| Err(NotAdmitted::Plan(error)))?;
        timeline.request(id, due);
        Ok(())
    }

    fn finish(&self, timeline: &mut Timeline, by: &str, now: Time) {
        timeline.resume(now);
        for fault in timeline.queued().map(|fault| fault.id).collect::<Vec<_>>() {
            timeline.skip(fault);
            self.context.record_action(Some(by), ActionKind::Skip { fault });
        }
        for fault in timeline.active().map(|fault| fault.id).collect::<Vec<_>>() {
            if timeline.release(fault, now) {
                self.context.record_action(Some(by), ActionKind::Heal { fault });
            }
        }
        timeline.finish(now);
    }
}

fn queued(timeline: &Timeline, id: u32) -> Result<&PlannedFault, Rejection> {
    let state =
        if timeline.span(id).is_some() { "has started, or was skipped" } else { "does not exist" };
    timeline.queued().find(|fault| fault.id == id).ok_or(Rejection::Fault { id, state })
}
