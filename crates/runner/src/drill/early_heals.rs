//! Ends the faults with `heal_when: recovered`, once the service has recovered from them.

use std::time::Duration;

use super::context::Context;
use super::readiness::Readiness;
use super::timeline::Timeline;
use firedrill_core::event::EventKind;
use firedrill_judge::spec::Recovery;
use firedrill_judge::{RecoveryWatch, Spec};
use firedrill_record::history::{FaultSpan, Time};
use firedrill_scenario::Scenario;
use firedrill_text::quantity::Span;

/// The time between two looks at the latest operations.
const INTERVAL: Duration = Duration::from_millis(500);

pub(super) struct EarlyHeals<'a> {
    context: &'a Context,
    readiness: &'a Readiness<'a>,
    /// The service must be back by the rule of each of these checks.
    checks: Vec<Recovery>,
    /// Whether the load must last as long as planned.
    has_fixed_length: bool,
    /// The fault that is being watched, with one watch for each check.
    watched: Option<(u32, Vec<RecoveryWatch>)>,
    /// The fault that was released, with the time that this has saved, until its heal is complete.
    healing: Option<(u32, Duration)>,
    observed_at: Time,
}

impl<'a> EarlyHeals<'a> {
    pub fn new(
        context: &'a Context,
        readiness: &'a Readiness<'a>,
        scenario: Option<&Scenario>,
    ) -> Self {
        // The limit has no effect on the outages.
        let mut checks = vec![Recovery::within(Span::secs(0))];
        for check in scenario.into_iter().flat_map(Scenario::all_checks) {
            if let Spec::Recovery(check) = check {
                checks.push(check.clone());
            }
        }
        EarlyHeals {
            context,
            readiness,
            checks,
            has_fixed_length: scenario.is_some_and(Scenario::has_fixed_length),
            watched: None,
            healing: None,
            observed_at: Time::ZERO,
        }
    }

    /// Releases the active fault if the service has recovered from it, and shortens the load after its heal.
    pub fn follow(&mut self, timeline: &mut Timeline) {
        let is_healed = |(id, _): &mut (u32, _)| timeline.active().all(|fault| fault.id != *id);
        if let Some((_, saved)) = self.healing.take_if(is_healed)
            && !self.has_fixed_length
        {
            timeline.save_time(saved);
        }

        let now = self.context.now();
        if now < self.observed_at + INTERVAL {
            return;
        }
        self.observed_at = now;
        let Some(span) = candidate(timeline).cloned() else {
            self.watched = None;
            return;
        };
        let Some(injected) = &span.injected else { return };
        let length = now.since(injected.effective);
        if self.has_recovered(span.id, injected.issued, now)
            && length < span.planned_for
            && timeline.release(span.id, now)
        {
            self.healing = Some((span.id, span.planned_for - length));
            self.context.emit(EventKind::Note(format!(
                "fault {} was healed after {:.1} s of at most {}, because the service was back",
                span.number(),
                length.as_secs_f64(),
                Span(span.planned_for),
            )));
        }
    }

    fn has_recovered(&mut self, id: u32, injected_at: Time, now: Time) -> bool {
        self.watched.take_if(|(watched, _)| *watched != id);
        let (_, watches) = self.watched.get_or_insert_with(|| {
            let watch = |check: &Recovery| RecoveryWatch::new(check.clone(), injected_at);
            (id, self.checks.iter().map(watch).collect())
        });
        let monitor = self.readiness.monitor;
        let tail = monitor.tail(now);
        // Each watch must see each tail.
        let mut is_back = self.readiness.unserved_subscribers(now).is_none();
        for watch in watches {
            is_back &= watch.observe(&tail, monitor.usual_share());
        }
        is_back
    }
}

/// The active fault, if it may be healed early. Once people change the plan, its outage may be that of another fault.
fn candidate(timeline: &Timeline) -> Option<&FaultSpan> {
    let fault = timeline.active().find(|fault| fault.heals_when_recovered)?;
    let has_other_faults = timeline.count() as usize > timeline.planned().len();
    if timeline.is_steered() || has_other_faults {
        return None;
    }
    timeline.span(fault.id)
}
