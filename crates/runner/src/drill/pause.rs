//! Holds the plan's time while a program of `tests` wants no faults, and heals the active ones.

use super::readiness::Readiness;
use super::test_programs::TestPrograms;
use super::timeline::Timeline;
use firedrill_record::history::Time;

#[derive(Default)]
pub(super) struct Pause {
    /// Up to when the plan has been moved. `None`: it is not paused.
    moved_until: Option<Time>,
    /// The last heal after which the system was reported as ready.
    ready_after: Option<Time>,
    /// Whether it has healed a fault before its time.
    has_cut_short: bool,
}

impl Pause {
    pub fn is_active(&self) -> bool {
        self.moved_until.is_some()
    }

    /// Call this at each turn of the schedule.
    pub fn follow(
        &mut self,
        timeline: &mut Timeline,
        tests: &TestPrograms,
        readiness: &Readiness,
        now: Time,
    ) {
        if let Some(since) = self.moved_until.take() {
            timeline.shift(now.since(since));
        }
        if !tests.requests.is_paused() {
            if self.has_cut_short && !tests.is_running() {
                timeline.end_after_last_heal();
            }
            return;
        }
        self.moved_until = Some(now);
        // A runbook cannot be cut short, so its fault keeps its length.
        let active = timeline.active().filter(|fault| fault.steps().next().is_none());
        for id in active.map(|fault| fault.id).collect::<Vec<_>>() {
            self.has_cut_short |= timeline.release(id, now);
        }
        if timeline.active().next().is_some() {
            return;
        }

        let healed = timeline.last_heal();
        // If the system does not recover, the program finds that out by itself.
        let is_overdue = healed.is_none_or(|at| now.since(at) >= readiness.options.steady.wait);
        if healed == self.ready_after
            || is_overdue
            || tests.are_addresses_open() && readiness.unsteady(healed, now).is_none()
        {
            self.ready_after = healed;
            tests.requests.report_quiet();
        }
    }
}
