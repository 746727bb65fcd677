//! The remaining part of a plan during the drill: when faults are due, which ones wait, and when the load ends.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use firedrill_record::history::{FaultSpan, Time};
use firedrill_scenario::plan::{Binding, Plan, PlannedFault};

/// How often the guards are checked, and by how much a fault that may not start is postponed.
pub(super) const TICK: Duration = Duration::from_millis(100);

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
    /// When the load would have ended, if it continues only for probes.
    pub end_of_plan: Option<Time>,
    /// When the faults are due that do not follow the plan's time: unplanned ones, and those that a person started.
    pub requested: BTreeMap<u32, Time>,
    /// Since when the plan is held. `origin`, `end` and `heals` move when it continues.
    pub held_since: Option<Time>,
    /// The faults whose heals a person has requested.
    pub released: BTreeSet<u32>,
    /// The deploys that have failed, and are rolled back at once.
    pub failed: BTreeSet<u32>,
    /// How much a hold may lengthen a fault.
    pub max_hold: Duration,
    /// The time that the system gets after a fault on demand.
    pub recover: Duration,
    /// Whether people have changed times, so that the plan no longer guarantees the blast radius.
    pub is_steered: bool,
    /// Whether the load continues until a person ends it.
    pub is_open_ended: bool,
    /// Whether a person has ended it.
    pub is_finishing: bool,
    /// The planned fault that waits, why, and for how long it has waited at its gate.
    pub blocked: Option<(u32, String, Duration)>,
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
            end_of_plan: None,
            requested: BTreeMap::new(),
            held_since: None,
            released: BTreeSet::new(),
            failed: BTreeSet::new(),
            max_hold: Duration::ZERO,
            recover: Duration::ZERO,
            is_steered: false,
            is_open_ended: false,
            is_finishing: false,
            blocked: None,
            spans: plan.faults.iter().map(|f| (f.id, planned_span(f))).collect(),
        }
    }

    /// When the last injection or heal took effect.
    pub fn last_change(&self) -> Option<Time> {
        let changes = self.spans.values().flat_map(|span| [&span.injected, &span.healed]);
        changes.flatten().map(|change| change.effective).max()
    }

    /// The records of all faults, in the order of their IDs.
    pub fn all_spans(&self) -> Vec<&FaultSpan> {
        self.spans.values().collect()
    }

    /// When the last heal took effect.
    pub fn last_heal(&self) -> Option<Time> {
        self.spans.values().filter_map(|span| Some(span.healed.as_ref()?.effective)).max()
    }

    pub fn next(&self) -> Option<Time> {
        let injection = self.next_fault().map(|(at, _)| at);
        injection.into_iter().chain(self.heal_times().map(|(at, _)| at)).min()
    }

    /// The plan's time.
    pub fn elapsed(&self, now: Time) -> Duration {
        self.held_since.unwrap_or(now).since(self.origin)
    }

    /// The faults of the plan, with their planned times.
    pub fn planned(&self) -> &[PlannedFault] {
        &self.faults[..self.planned]
    }

    pub fn is_planned(&self, id: u32) -> bool {
        (id as usize) < self.planned
    }

    fn due(&self, fault: &PlannedFault) -> Time {
        self.requested.get(&fault.id).copied().unwrap_or(self.origin + fault.at)
    }

    /// When the next fault is due, and its position in `pending`.
    pub fn next_fault(&self) -> Option<(Time, usize)> {
        let may_start = |id| self.held_since.is_none() || self.requested.contains_key(id);
        let all = self.pending.iter().enumerate().filter(|(_, fault)| may_start(&fault.id));
        all.map(|(at, fault)| (self.due(fault), at)).min()
    }

    /// Whether a hold keeps this fault active.
    pub fn is_held(&self, id: u32) -> bool {
        self.held_since.is_some() && self.is_planned(id) && !self.released.contains(&id)
    }

    fn injected_at(&self, id: u32) -> Option<Time> {
        Some(self.spans.get(&id)?.injected.as_ref()?.effective)
    }

    /// The latest time of a fault's heal.
    fn heal_limit(&self, id: u32) -> Time {
        let length = self.spans.get(&id).map(|span| span.planned_for).unwrap_or_default();
        self.injected_at(id).unwrap_or_default() + length + self.max_hold
    }

    /// When the active faults are healed, unless people act.
    pub fn heal_times(&self) -> impl Iterator<Item = (Time, u32)> {
        let time = |&(at, id)| (if self.is_held(id) { self.heal_limit(id) } else { at }, id);
        self.heals.iter().map(time)
    }

    /// Ends a hold, and moves the rest of the plan by its length.
    pub fn resume(&mut self, now: Time) {
        let Some(since) = self.held_since else { return };
        let moved = |&(at, id): &(Time, u32)| {
            let held_for = now.since(since.max(self.injected_at(id).unwrap_or(since)));
            (if self.is_held(id) { (at + held_for).min(self.heal_limit(id)) } else { at }, id)
        };
        self.heals = self.heals.iter().map(moved).collect();
        self.held_since = None;
        self.delay_plan(now.since(since));
    }

    /// Heals a fault now, or as soon as it is injected.
    pub fn release(&mut self, id: u32, now: Time) {
        self.released.insert(id);
        self.heals = self
            .heals
            .iter()
            .map(|&(at, other)| (if other == id { now } else { at }, other))
            .collect();
    }

    /// The faults that have not started.
    pub fn queued(&self) -> impl Iterator<Item = &PlannedFault> {
        self.pending.iter().chain(&self.waiting)
    }

    /// The faults that have started, and are not completely healed.
    pub fn active(&self) -> impl Iterator<Item = &PlannedFault> {
        let queued: BTreeSet<u32> = self.queued().map(|fault| fault.id).collect();
        self.faults
            .iter()
            .filter(move |f| !self.finished.contains(&f.id) && !queued.contains(&f.id))
    }

    /// Leaves out a fault that has not started. Those that follow it then follow its predecessor.
    pub fn skip(&mut self, id: u32) {
        let before = self.queued().find(|fault| fault.id == id).and_then(|fault| fault.after);
        self.pending.retain(|fault| fault.id != id);
        self.waiting.retain(|fault| fault.id != id);
        self.finished.insert(id);
        let queued = self.pending.iter_mut().chain(&mut self.waiting);
        queued.filter(|fault| fault.after == Some(id)).for_each(|fault| fault.after = before);
        std::mem::take(&mut self.waiting).into_iter().for_each(|fault| self.reschedule(fault));
    }

    /// Starts the plan's time again, as if the load had just begun. Requested faults are due after `window`.
    pub fn restart(&mut self, now: Time, window: Duration) {
        self.waited += self.elapsed(now);
        self.delay_plan(now.since(self.origin));
        self.held_since = self.held_since.map(|_| now);
        self.requested.values_mut().for_each(|due| *due = now + window);
    }

    /// When the fault may be injected, if it follows another one. `None`: the other one is not healed yet.
    pub fn turn(&self, fault: &PlannedFault) -> Option<Time> {
        let planned = self.due(fault);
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
    /// system gets the full recovery time again. Shortens it if the last fault was a deploy that failed.
    pub fn extend_recovery(&mut self, id: u32, healed: Time) {
        let is_demanded = self.is_steered && !self.is_planned(id);
        let rest = if is_demanded || self.is_finishing { self.recover } else { self.rest };
        let healed = self.held_since.map_or(healed, |since| since.min(healed));
        let is_last = self.failed.contains(&id) && self.queued().next().is_none();
        if is_last || self.end.since(healed) < rest.mul_f64(0.9) {
            self.end = healed + rest;
        }
    }

    pub fn reschedule(&mut self, mut fault: PlannedFault) {
        match self.turn(&fault) {
            None => self.waiting.push(fault),
            Some(at) => {
                // The fault no longer depends on another one.
                (fault.at, fault.after) = (at.since(self.origin), None);
                self.requested.entry(fault.id).and_modify(|due| *due = at);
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
        self.requested.values_mut().for_each(|due| *due = *due + by);
        if self.held_since.is_none() {
            self.delay_plan(by);
        }
    }

    /// Moves the planned faults that have not started, and the heals of planned faults after `due`. So faults overlap
    /// as planned.
    pub fn move_rest(&mut self, due: Time, by: Duration) {
        let is_moved = |at, id| at > due && self.is_planned(id) && !self.released.contains(&id);
        self.heals = self
            .heals
            .iter()
            .map(|&(at, id)| (if is_moved(at, id) { at + by } else { at }, id))
            .collect();
        self.delay_plan(by);
    }

    /// Moves the planned faults that have not started, and the end.
    pub fn delay_plan(&mut self, by: Duration) {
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

    /// Schedules an admitted fault, and extends the load so that the system has time to recover from it. A person may
    /// heal it earlier, so in a steered drill only its heal extends the load.
    pub fn add_unplanned(&mut self, fault: PlannedFault, due: Time) {
        if self.faults.is_empty() {
            self.rest = self.recover;
        }
        if !self.is_steered {
            self.end = self.end.max(due + fault.length + self.rest);
        }
        self.requested.insert(fault.id, due);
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
        !self.is_steered
            && unplanned.any(|other| {
                other.end() <= fault.at
                    && !self.finished.contains(&other.id)
                    && !is_queued(other.id)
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
mod tests;
