//! The remaining part of a plan during the drill: when faults are due, which ones wait, and when the load ends.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use firedrill_check::history::{FaultSpan, Time};
use firedrill_scenario::plan::{Binding, Plan, PlannedFault};

/// The remaining part of the plan.
pub(super) struct Timeline {
    /// The start of the plan's time. This is when the load began, plus the time that faults have waited.
    pub origin: Time,
    /// The time from which the load counts: only the wait before the first fault moves it.
    pub counts_from: Time,
    /// How long the next fault has waited for the system to get ready.
    pub waited: Duration,
    /// The fault whose wait was announced last.
    pub postponed: Option<u32>,
    /// Whether the steady state did not hold at the last check.
    pub unsteady: bool,
    pub end: Time,
    /// All faults by their IDs, including the unplanned ones.
    pub faults: Vec<PlannedFault>,
    /// The number of faults in the plan. Higher IDs are those of unplanned faults.
    planned: usize,
    /// Whether any injection has started.
    pub has_injected: bool,
    /// The faults that are healed, or that could not be injected.
    pub finished: BTreeSet<u32>,
    pub pending: VecDeque<PlannedFault>,
    /// Faults that are due, but wait for another fault to heal.
    pub waiting: Vec<PlannedFault>,
    pub heals: BTreeSet<(Time, u32)>,
    pub spans: BTreeMap<u32, FaultSpan>,
    /// Planned duration of the load after the last heal.
    pub rest: Duration,
    /// Whether the load has continued after `end`, because the system had not recovered.
    pub extended: bool,
    /// When the load would have ended, if it continues only for probes.
    pub end_of_plan: Option<Time>,
}

impl Timeline {
    pub fn new(plan: &Plan, origin: Time) -> Timeline {
        let last = plan.faults.iter().map(PlannedFault::end).max().unwrap_or_default();
        Timeline {
            origin,
            counts_from: origin,
            waited: Duration::ZERO,
            postponed: None,
            unsteady: false,
            end: origin + plan.load,
            faults: plan.faults.clone(),
            planned: plan.faults.len(),
            has_injected: false,
            finished: BTreeSet::new(),
            pending: plan.faults.iter().cloned().collect(),
            waiting: vec![],
            heals: BTreeSet::new(),
            rest: plan.load.saturating_sub(last),
            extended: false,
            end_of_plan: None,
            spans: plan.faults.iter().map(|f| (f.id, planned_span(f))).collect(),
        }
    }

    /// When the last injection or heal took effect.
    pub fn last_change(&self) -> Option<Time> {
        let changes = self.spans.values().flat_map(|span| [&span.injected, &span.healed]);
        changes.flatten().map(|change| change.effective).max()
    }

    pub fn next(&self) -> Option<Time> {
        let injection = self.pending.front().map(|f| self.origin + f.at);
        let heal = self.heals.first().map(|(at, _)| *at);
        injection.into_iter().chain(heal).min()
    }

    /// When the fault may be injected, if it follows another one. `None`: the other one is not healed yet.
    pub fn turn(&self, fault: &PlannedFault) -> Option<Time> {
        let planned = self.origin + fault.at;
        let Some(before) = fault.after.and_then(|id| self.spans.get(&id)) else {
            return Some(planned);
        };
        let pause = fault.at.saturating_sub(before.planned_at + before.planned_for);
        before.healed.as_ref().map(|healed| planned.max(healed.effective + pause))
    }

    /// Schedules the faults that were waiting for fault `id` to heal.
    pub fn release_dependents(&mut self, id: u32) {
        let all = std::mem::take(&mut self.waiting);
        let (due, waiting) = all.into_iter().partition(|fault| fault.after == Some(id));
        self.waiting = waiting;
        for fault in due {
            self.reschedule(fault);
        }
    }

    /// Extends the load after a late heal. If the delay would cost more than 10 % of the planned recovery time, the
    /// system gets the full recovery time again.
    pub fn extend_recovery(&mut self, healed: Time) {
        if self.end.since(healed) < self.rest.mul_f64(0.9) {
            self.end = healed + self.rest;
        }
    }

    pub fn reschedule(&mut self, mut fault: PlannedFault) {
        match self.turn(&fault) {
            None => self.waiting.push(fault),
            Some(at) => {
                // The fault no longer depends on another one.
                (fault.at, fault.after) = (at.since(self.origin), None);
                let place = self.pending.partition_point(|other| other.at <= fault.at);
                self.pending.insert(place, fault);
            }
        }
    }

    /// Moves all faults that have not started, and the end, because the system is not ready.
    pub fn postpone(&mut self, by: Duration) {
        self.waited += by;
        self.shift(by);
    }

    /// Moves all faults that have not started, and the end.
    pub fn shift(&mut self, by: Duration) {
        self.origin = self.origin + by;
        self.end = self.end + by;
    }

    /// The faults that are active or still to come, with the times in the plan that are expected now.
    pub fn remaining(&self, now: Time) -> Vec<PlannedFault> {
        let now = now.since(self.origin);
        let expected = |fault: &PlannedFault| {
            let mut queued = self.pending.iter().chain(&self.waiting);
            if let Some(queued) = queued.find(|queued| queued.id == fault.id) {
                return PlannedFault { at: queued.at.max(now), ..queued.clone() };
            }
            let injected = self.spans.get(&fault.id).and_then(|span| span.injected.as_ref());
            let start = injected.map_or(now, |change| change.effective.since(self.origin));
            // A fault whose heal is late or in progress is still active.
            let length = (start + fault.length).saturating_sub(now).max(Duration::from_nanos(1));
            PlannedFault { at: now, length, ..fault.clone() }
        };
        self.faults
            .iter()
            .filter(|fault| !self.finished.contains(&fault.id))
            .map(expected)
            .collect()
    }

    /// Schedules an admitted fault, and extends the load so that the system has time to recover from it. `recover`:
    /// that time, if the plan has no faults.
    pub fn add_unplanned(&mut self, fault: PlannedFault, recover: Duration) {
        if self.faults.is_empty() {
            self.rest = recover;
        }
        self.end = self.end.max(self.origin + fault.end() + self.rest);
        self.spans.insert(fault.id, planned_span(&fault));
        self.faults.push(fault.clone());
        let place = self.pending.partition_point(|other| other.at <= fault.at);
        self.pending.insert(place, fault);
    }

    /// Whether an unplanned fault should have ended before this one, but has not. The blast radius was not checked for
    /// both together.
    pub fn waits_for_unplanned(&self, fault: &PlannedFault) -> bool {
        let is_queued = |id| self.pending.iter().chain(&self.waiting).any(|other| other.id == id);
        let mut unplanned = self.faults.iter().skip(self.planned);
        unplanned.any(|other| {
            other.end() <= fault.at && !self.finished.contains(&other.id) && !is_queued(other.id)
        })
    }
}

/// The record of a planned fault before its injection.
pub(super) fn planned_span(fault: &PlannedFault) -> FaultSpan {
    let (what, nodes) = match &fault.effect {
        Binding::Known(effect) => (effect.what.clone(), effect.victims.clone()),
        Binding::Late { what, .. } => (what.clone(), vec![]),
    };
    FaultSpan {
        id: fault.id,
        fault: fault.fault.clone(),
        what,
        line: fault.line,
        nodes,
        planned_at: fault.at,
        planned_for: fault.length,
        injected: None,
        healed: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_check::history::Change;

    fn second(at: u64) -> Time {
        Time(at * 1_000_000_000)
    }

    fn changed(at: u64) -> Change {
        let (at, evidence) = (second(at), vec![]);
        Change { issued: at, effective: at, measured: at, evidence, unproven: None }
    }

    /// Two faults of 2 s each, with 3 s between the end of the first and the start of the second.
    fn timeline() -> Timeline {
        let plan = r#"{"scenario": "s", "seed": 1, "target": "local", "inventory": [], "load": {"secs": 20, "nanos": 0},
            "faults": [
                {"id": 0, "fault": "kill", "line": 1, "at": {"secs": 5, "nanos": 0}, "length": {"secs": 2, "nanos": 0},
                    "effect": {"known": {"what": "", "victims": [], "conditions": {}}}},
                {"id": 1, "fault": "kill", "line": 1, "at": {"secs": 10, "nanos": 0}, "length": {"secs": 2, "nanos": 0},
                    "effect": {"known": {"what": "", "victims": [], "conditions": {}}}, "after": 0}
            ]}"#;
        let plan: Plan = serde_json::from_str(plan).unwrap();
        let mut timeline = Timeline::new(&plan, second(100));
        timeline.pending.pop_front();
        timeline
    }

    #[test]
    fn dependent_fault_waits_for_heal_and_planned_pause() {
        let mut timeline = timeline();
        let fault = timeline.pending.pop_front().unwrap();
        assert_eq!(timeline.turn(&fault), None);
        timeline.reschedule(fault);
        assert!(timeline.next().is_none() && timeline.waiting.len() == 1);
        timeline.spans.get_mut(&0).unwrap().healed = Some(changed(130));
        timeline.release_dependents(0);
        assert_eq!((timeline.next(), timeline.waiting.len()), (Some(second(133)), 0));
        // Once rescheduled, the fault is not postponed again.
        let fault = timeline.pending.pop_front().unwrap();
        assert_eq!(timeline.turn(&fault), Some(second(133)));
    }

    #[test]
    fn fault_with_a_late_heal_counts_as_active() {
        let mut timeline = timeline();
        timeline.spans.get_mut(&0).unwrap().injected = Some(changed(106));
        let times = |timeline: &Timeline, now| -> Vec<(u128, u128)> {
            let faults = timeline.remaining(second(now));
            faults.iter().map(|fault| (fault.at.as_nanos(), fault.end().as_nanos())).collect()
        };
        let s = 1_000_000_000;
        assert_eq!(times(&timeline, 107), [(7 * s, 8 * s), (10 * s, 12 * s)]);
        assert_eq!(times(&timeline, 111), [(11 * s, 11 * s + 1), (11 * s, 13 * s)]);
        timeline.finished.insert(0);
        assert_eq!(times(&timeline, 111), [(11 * s, 13 * s)]);
    }

    #[test]
    fn unplanned_fault_holds_later_ones_back_and_extends_the_load() {
        let mut timeline = timeline();
        let unplanned =
            |id, at| PlannedFault { id, at: Duration::from_secs(at), ..timeline.faults[0].clone() };
        let (early, late) = (unplanned(2, 7), unplanned(3, 19));
        timeline.add_unplanned(early, Duration::ZERO);
        assert_eq!((timeline.pending.pop_front().unwrap().id, timeline.end), (2, second(120)));
        assert!(timeline.waits_for_unplanned(&timeline.pending[0]));
        timeline.finished.insert(2);
        assert!(!timeline.waits_for_unplanned(&timeline.pending[0]));
        timeline.add_unplanned(late, Duration::ZERO);
        assert_eq!(timeline.end, second(129));
    }

    #[test]
    fn late_heal_extends_recovery_time() {
        let ends = |healed: u64| {
            let mut timeline = timeline();
            timeline.extend_recovery(second(healed));
            timeline.end
        };
        assert_eq!([ends(112), ends(114), ends(140)], [second(120), second(122), second(148)]);
    }
}
