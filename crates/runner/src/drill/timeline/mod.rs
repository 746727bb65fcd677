//! The remaining part of a plan during the drill: when faults are due, which ones wait, and when the load ends.
//!
//! Invariant: each fault has one `State`, which only its transitions change.

mod runbook;
mod state;

use std::collections::BTreeMap;
use std::time::Duration;

use firedrill_record::history::{Change, FaultSpan, Time};
use firedrill_scenario::fault::Effect;
use firedrill_scenario::plan::neighbours::affects_neighbours;
use firedrill_scenario::plan::{Binding, Plan, PlannedFault};
use state::{State, Transition};

/// How often the guards are checked, and by how much a fault that may not start is postponed.
pub(super) const TICK: Duration = Duration::from_millis(100);

/// A fault of the drill.
struct Entry {
    /// While it is queued, its time, its predecessor and its gate change.
    fault: PlannedFault,
    state: State,
    span: FaultSpan,
    /// When it is due, if it does not follow the plan's time: it is unplanned, or a person has started it.
    requested: Option<Time>,
    /// The end of its failback as a fault without a length, from which the system has to recover, too.
    failback: Option<FaultSpan>,
}

impl Entry {
    fn new(fault: PlannedFault, requested: Option<Time>) -> Entry {
        Entry {
            span: planned_span(&fault),
            fault,
            state: State::Pending,
            requested,
            failback: None,
        }
    }

    fn injected_at(&self) -> Option<Time> {
        Some(self.span.injected.as_ref()?.effective)
    }
}

/// What ends the load.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Ending {
    WithPlan,
    /// It continues until a person ends it.
    Open,
    /// A person has ended it.
    Finishing,
}

/// A planned fault that may not start.
#[derive(Clone)]
pub(super) struct Blocked {
    pub id: u32,
    pub why: String,
    /// How long it has waited at its gate.
    pub waited: Duration,
}

/// The remaining part of the plan.
pub(super) struct Timeline {
    /// The faults of the plan, with their planned times. Higher IDs are those of unplanned faults.
    planned: Vec<PlannedFault>,
    /// How many of them the record has. The others start only while a program of `tests` runs.
    recorded: usize,
    entries: BTreeMap<u32, Entry>,
    origin: Time,
    counts_from: Time,
    waited: Duration,
    blocked: Option<Blocked>,
    /// Since when the plan is held. `origin`, `end` and the heals move when it continues.
    held_since: Option<Time>,
    is_steered: bool,
    /// Whether people have taken a planned fault out of the plan's time, so that it may be over sooner.
    is_ahead_of_plan: bool,
    end: Time,
    ending: Ending,
    end_of_plan: Option<Time>,
    /// Planned duration of the load after the last heal.
    rest: Duration,
    /// How much a hold may lengthen a fault.
    max_hold: Duration,
    /// The time that the system gets after a fault on demand.
    recover: Duration,
}

/// The plan's time, and the end of the load.
impl Timeline {
    pub fn new(plan: &Plan, origin: Time) -> Timeline {
        let last = plan.faults.iter().map(PlannedFault::end).max().unwrap_or_default();
        Timeline {
            planned: plan.faults.clone(),
            recorded: plan.certain_faults().len(),
            entries: plan.faults.iter().map(|f| (f.id, Entry::new(f.clone(), None))).collect(),
            origin,
            counts_from: origin,
            waited: Duration::ZERO,
            blocked: None,
            held_since: None,
            is_steered: false,
            is_ahead_of_plan: false,
            end: origin + plan.certain_load(),
            ending: Ending::WithPlan,
            end_of_plan: None,
            rest: plan.open_end.map_or(plan.load.saturating_sub(last), |end| end.recover),
            max_hold: Duration::ZERO,
            recover: Duration::ZERO,
        }
    }

    /// Takes the scenario's fields of these names.
    pub fn set_limits(&mut self, max_hold: Duration, recover: Duration) {
        self.max_hold = max_hold;
        self.recover = recover;
    }

    /// The start of the plan's time. This is when the load began, plus the time that faults have waited.
    pub fn origin(&self) -> Time {
        self.origin
    }

    /// The plan's time.
    pub fn elapsed(&self, now: Time) -> Duration {
        self.held_since.unwrap_or(now).since(self.origin)
    }

    /// The time from which the load counts: only the wait before the first fault moves it.
    pub fn counts_from(&self) -> Time {
        self.counts_from
    }

    /// Excludes the load before the origin.
    pub fn count_from_origin(&mut self) {
        self.counts_from = self.origin;
    }

    /// How long the next fault has waited for the system to get ready.
    pub fn waited(&self) -> Duration {
        self.waited
    }

    /// Starts the plan's time again, as if the load had just begun. Requested faults are due after `window`.
    pub fn restart(&mut self, now: Time, window: Duration) {
        self.waited += self.elapsed(now);
        self.delay_plan(now.since(self.origin));
        self.held_since = self.held_since.map(|_| now);
        self.requested_times().for_each(|due| *due = now + window);
    }

    /// Moves all faults that have not started, and the end, because the system is not ready.
    pub fn postpone(&mut self, by: Duration) {
        self.waited += by;
        self.shift(by);
    }

    /// Moves all faults that have not started, and the end.
    pub fn shift(&mut self, by: Duration) {
        self.requested_times().for_each(|due| *due = *due + by);
        if self.held_since.is_none() {
            self.delay_plan(by);
        }
    }

    /// Moves the planned faults that have not started, and the heals of planned faults after `due`. So faults overlap
    /// as planned.
    pub fn move_rest(&mut self, due: Time, by: Duration) {
        self.move_heals(|_, _, at| if at > due { at + by } else { at });
        self.delay_plan(by);
    }

    /// Moves the heals that follow the plan.
    fn move_heals(&mut self, new_time: impl Fn(&Timeline, &Entry, Time) -> Time) {
        let heals = self.heals().filter(|(entry, _)| self.follows_plan(entry.fault.id));
        for (id, at) in heals.map(|(e, at)| (e.fault.id, new_time(self, e, at))).collect::<Vec<_>>()
        {
            self.apply(id, Transition::MoveHeal(at));
        }
    }

    /// Moves the planned faults that have not started, and the end.
    fn delay_plan(&mut self, by: Duration) {
        self.origin = self.origin + by;
        self.end = self.end + by;
    }

    fn requested_times(&mut self) -> impl Iterator<Item = &mut Time> {
        self.entries.values_mut().filter_map(|entry| entry.requested.as_mut())
    }

    pub fn end(&self) -> Time {
        self.end
    }

    pub fn ending(&self) -> Ending {
        self.ending
    }

    /// When the load would have ended, if it continues only for probes.
    pub fn end_of_plan(&self) -> Option<Time> {
        self.end_of_plan
    }

    /// Notes that the load continues only for probes. Returns whether that is new.
    pub fn end_plan(&mut self, at: Time) -> bool {
        self.end_of_plan.replace(at).is_none()
    }

    /// Whether it is too late for further faults.
    pub fn has_plan_ended(&self) -> bool {
        self.end_of_plan.is_some() || self.ending == Ending::Finishing
    }

    /// If no fault is left, takes the time that early heals have saved off the load.
    pub fn end_after_last_heal(&mut self) {
        if self.queued().chain(self.active()).next().is_none()
            && let Some(healed) = self.last_heal()
        {
            self.end = self.end.min(healed + self.rest);
        }
    }

    /// Notes that people have started, skipped, healed or repaired this fault.
    pub fn note_intervention(&mut self, id: u32) {
        self.is_ahead_of_plan |= self.is_planned(id);
    }

    /// Takes the time that people have saved off the load, once no fault is left.
    pub fn end_after_interventions(&mut self) {
        if self.is_ahead_of_plan && !self.is_plan_held() {
            self.end_after_last_heal();
        }
    }

    /// Takes the time that an early heal has `saved` off the load. A next step that waits for this heal comes that much
    /// earlier, with all after it. One with a time of its own keeps that.
    pub fn save_time(&mut self, saved: Duration) {
        if self.next_fault().is_some_and(|(_, fault)| fault.gate.is_some()) {
            for entry in self.entries.values_mut().filter(|entry| entry.state.is_queued()) {
                entry.fault.at = entry.fault.at.saturating_sub(saved);
            }
            self.end = self.end - saved;
        }
        self.end_after_last_heal();
    }

    /// Extends the load after a late heal. If the delay would cost more than 10 % of the planned recovery time, the
    /// system gets the full recovery time again. Shortens it if the last fault was a deploy that failed.
    fn extend_recovery(&mut self, id: u32, healed: Time) {
        let is_demanded = self.is_steered && !self.is_planned(id);
        let is_finishing = self.ending == Ending::Finishing;
        let rest = if is_demanded || is_finishing { self.recover } else { self.rest };
        let healed = self.held_since.map_or(healed, |since| since.min(healed));
        let is_last = self.early_end(id).has_failed && self.queued().next().is_none();
        if is_last || self.end.since(healed) < rest.mul_f64(0.9) {
            self.end = healed + rest;
        }
    }
}

/// The faults, and when they are due.
impl Timeline {
    /// The faults of the plan, with their planned times.
    pub fn planned(&self) -> &[PlannedFault] {
        &self.planned
    }

    pub fn is_planned(&self, id: u32) -> bool {
        (id as usize) < self.planned.len()
    }

    /// The number of faults, including the unplanned ones. It is also the next ID.
    pub fn count(&self) -> u32 {
        self.entries.len() as u32
    }

    fn select(&self, is_wanted: fn(State) -> bool) -> impl Iterator<Item = &PlannedFault> {
        self.entries.values().filter(move |entry| is_wanted(entry.state)).map(|entry| &entry.fault)
    }

    /// The faults that have not started.
    pub fn queued(&self) -> impl Iterator<Item = &PlannedFault> {
        self.select(State::is_queued)
    }

    /// Those of them that do not wait for a heal.
    pub fn pending(&self) -> impl Iterator<Item = &PlannedFault> {
        self.select(|state| state == State::Pending)
    }

    /// The faults that have started, and are not completely healed.
    pub fn active(&self) -> impl Iterator<Item = &PlannedFault> {
        self.select(State::is_active)
    }

    /// Whether any injection has started.
    pub fn has_injected(&self) -> bool {
        self.entries.values().any(|entry| entry.state.is_active() || entry.span.injected.is_some())
    }

    pub fn span(&self, id: u32) -> Option<&FaultSpan> {
        Some(&self.entries.get(&id)?.span)
    }

    /// The records of all faults, in the order of their IDs.
    pub fn all_spans(&self) -> Vec<&FaultSpan> {
        let spans = self.entries.values().map(|entry| &entry.span);
        spans
            .filter(|span| !(self.recorded..self.planned.len()).contains(&(span.id as usize)))
            .collect()
    }

    /// When the last injection or heal took effect.
    pub fn last_change(&self) -> Option<Time> {
        self.entries.values().filter_map(Entry::injected_at).max().max(self.last_heal())
    }

    /// When the last heal took effect.
    pub fn last_heal(&self) -> Option<Time> {
        self.entries.values().filter_map(|entry| Some(entry.span.healed.as_ref()?.effective)).max()
    }

    /// When the next injection or heal is due.
    pub fn next(&self) -> Option<Time> {
        let injection = self.next_fault().map(|(at, _)| at);
        injection.into_iter().chain(self.heal_times().first().map(|(at, _)| *at)).min()
    }

    /// The next fault, and when it is due.
    pub fn next_fault(&self) -> Option<(Time, &PlannedFault)> {
        let all = self.pending().filter(|f| self.held_since.is_none() || self.is_requested(f.id));
        all.map(|fault| (self.due(fault), fault)).min_by_key(|(due, fault)| (*due, fault.at))
    }

    fn due(&self, fault: &PlannedFault) -> Time {
        let requested = self.entries.get(&fault.id).and_then(|entry| entry.requested);
        requested.unwrap_or(self.origin + fault.at)
    }

    /// When the fault may be injected, if it follows another one. `None`: the other one is not healed yet.
    pub fn turn(&self, fault: &PlannedFault) -> Option<Time> {
        let planned = self.due(fault);
        let Some(before) = fault.after.and_then(|id| self.span(id)) else {
            return Some(planned);
        };
        let pause = fault.at.saturating_sub(before.planned_at + before.planned_for);
        before.healed.as_ref().map(|healed| planned.max(healed.effective + pause))
    }

    fn heals(&self) -> impl Iterator<Item = (&Entry, Time)> {
        self.entries.values().filter_map(|entry| match entry.state {
            State::Active(at, _) | State::FailingOver(at, _) => Some((entry, at)),
            _ => None,
        })
    }

    /// The latest time of a fault's heal.
    fn heal_limit(&self, entry: &Entry) -> Time {
        entry.injected_at().unwrap_or_default() + entry.span.planned_for + self.max_hold
    }

    /// When the active faults are healed, unless people act. The earliest heal is first.
    pub fn heal_times(&self) -> Vec<(Time, u32)> {
        let mut times: Vec<_> = self
            .heals()
            .map(|(entry, at)| {
                let id = entry.fault.id;
                let waits = matches!(entry.state, State::FailingOver(_, end) if !end.is_released);
                (if waits || self.is_held(id) { self.heal_limit(entry) } else { at }, id)
            })
            .collect();
        times.sort_unstable();
        times
    }

    /// The faults that are active or still to come, with the times in the plan that are expected now.
    pub fn remaining(&self, now: Time) -> Vec<PlannedFault> {
        let now = now.since(self.origin);
        let expected = |entry @ Entry { fault, state, .. }: &Entry| {
            if state.is_queued() {
                return Some(PlannedFault { at: fault.at.max(now), ..fault.clone() });
            }
            let start = entry.injected_at().map_or(now, |at| at.since(self.origin));
            // A fault whose heal is late or in progress is still active.
            let length = (start + fault.length).saturating_sub(now).max(Duration::from_nanos(1));
            state.is_active().then(|| PlannedFault { at: now, length, ..fault.clone() })
        };
        self.entries.values().filter_map(expected).collect()
    }

    /// Whether an unplanned fault should have ended before this one, but has not. The blast radius was not checked for
    /// both together.
    pub fn waits_for_unplanned(&self, fault: &PlannedFault) -> bool {
        !self.is_steered
            && self.active().any(|other| !self.is_planned(other.id) && other.end() <= fault.at)
    }

    /// Why this fault has not started, although it is due.
    pub fn blocked(&self, id: u32) -> Option<&Blocked> {
        self.blocked.as_ref().filter(|blocked| blocked.id == id)
    }

    fn early_end(&self, id: u32) -> state::EarlyEnd {
        self.entries.get(&id).map(|entry| entry.state.early_end()).unwrap_or_default()
    }
}

/// The transitions of faults. Each returns `None`, and changes nothing, if the fault's state does not allow it.
impl Timeline {
    fn apply(&mut self, id: u32, transition: Transition) -> Option<&mut Entry> {
        let entry = self.entries.get_mut(&id)?;
        entry.state = entry.state.after(transition)?;
        Some(entry)
    }

    /// Schedules an admitted fault, and extends the load so that the system has time to recover from it. A person may
    /// heal it earlier, so in a steered drill only its heal extends the load.
    pub fn add_unplanned(&mut self, fault: PlannedFault, due: Time) {
        if self.entries.is_empty() {
            self.rest = self.recover;
        }
        if !self.is_steered {
            self.end = self.end.max(due + fault.length + self.rest);
        }
        self.entries.insert(fault.id, Entry::new(fault, Some(due)));
    }

    /// Returns the planned faults up to this one that the record does not have yet.
    pub fn reach(&mut self, id: u32) -> &[PlannedFault] {
        let first = self.recorded;
        if self.is_planned(id) {
            self.recorded = first.max(id as usize + 1);
        }
        &self.planned[first..self.recorded]
    }

    /// Whether a fault without a planned end to its series would cut short its pause after a slow heal. The tests could
    /// then never finish.
    pub fn waits_for_pause(&self, fault: &PlannedFault, now: Time) -> bool {
        let is_unreached = (self.recorded..self.planned.len()).contains(&(fault.id as usize));
        if !is_unreached || self.is_requested(fault.id) {
            return false;
        }
        let Some((_, Entry { span, state, .. })) = self.entries.range(..fault.id).next_back()
        else {
            return false;
        };
        let Some(pause) = fault.at.checked_sub(span.planned_at + span.planned_for) else {
            return false;
        };
        span.healed.as_ref().map_or(state.is_active(), |healed| now < healed.effective + pause)
    }

    /// Leaves out the planned faults that the drill has not reached, because the tests have ended.
    pub fn drop_unreached(&mut self) {
        // A rolling restart goes on to its end.
        if self.planned.get(self.recorded).is_some_and(|next| next.after.is_some()) {
            return;
        }
        for id in self.recorded..self.planned.len() {
            self.apply(id as u32, Transition::Skip);
        }
    }

    /// Moves a fault to its [`Timeline::turn`], or lets it wait for the heal that it follows.
    pub fn reschedule(&mut self, id: u32) -> Option<()> {
        let turn = self.turn(&self.entries.get(&id)?.fault);
        let origin = self.origin;
        let Some(at) = turn else { return self.apply(id, Transition::Wait).map(drop) };
        let entry = self.apply(id, Transition::Schedule)?;
        // The fault no longer depends on another one.
        entry.fault.at = at.since(origin);
        entry.fault.after = None;
        entry.requested = entry.requested.map(|_| at);
        Some(())
    }

    fn reschedule_waiting(&mut self) {
        for id in self.select(|state| state == State::Waiting).map(|f| f.id).collect::<Vec<_>>() {
            self.reschedule(id);
        }
    }

    /// Makes a fault due again after a tick. The rest of the plan waits with a planned one.
    pub fn block(&mut self, blocked: Blocked, now: Time) {
        match self.entries.get_mut(&blocked.id) {
            Some(Entry { requested: Some(due), .. }) => *due = now + TICK,
            Some(entry) => {
                let due = self.origin + entry.fault.at;
                self.delay_plan(now.since(due) + TICK);
                self.blocked = Some(blocked);
            }
            None => {}
        }
    }

    pub fn unblock(&mut self, id: u32) {
        self.blocked.take_if(|blocked| blocked.id == id);
    }

    /// Notes that the condition of a fault's step is met.
    pub fn open_gate(&mut self, id: u32) {
        self.entries.entry(id).and_modify(|entry| entry.fault.gate = None);
    }

    pub fn begin_injection(&mut self, id: u32) -> Option<PlannedFault> {
        let entry = self.apply(id, Transition::Inject)?;
        // Later faults compare their times with its planned end.
        entry.fault.at = entry.span.planned_at;
        let fault = entry.fault.clone();
        self.waited = Duration::ZERO;
        Some(fault)
    }

    /// Finishes a fault whose nodes could not be determined.
    pub fn abandon_injection(&mut self, id: u32, change: Change) -> Option<FaultSpan> {
        let span = &mut self.apply(id, Transition::Unbound)?.span;
        span.injected = Some(change);
        Some(span.clone())
    }

    /// Schedules the heal, `lead` before the fault's end. `has_failed`: it is a deploy that is rolled back at once.
    pub fn end_injection(
        &mut self,
        id: u32,
        change: Change,
        effect: &Effect,
        lead: Duration,
        has_failed: bool,
    ) -> Option<FaultSpan> {
        let ends_now = has_failed || self.early_end(id).is_released;
        let length = if ends_now { Duration::ZERO } else { self.span(id)?.planned_for };
        let heal_at = change.effective + length.saturating_sub(lead);
        let entry = self.apply(id, Transition::Injected { heal_at, has_failed })?;
        // The neighbours count towards the blast radius of faults that are admitted later.
        if effect.conditions.values().any(affects_neighbours) {
            entry.fault.effect = Binding::Known(effect.clone());
            entry.fault.written = None;
        }
        let span = &mut entry.span;
        span.what = effect.what.clone();
        span.nodes = effect.victims.clone();
        span.injected = Some(change);
        Some(span.clone())
    }

    pub fn begin_heal(&mut self, id: u32) -> Option<PlannedFault> {
        Some(self.apply(id, Transition::Heal)?.fault.clone())
    }

    /// Also schedules the faults that were waiting for this heal.
    pub fn end_heal(&mut self, id: u32, change: Change) -> Option<FaultSpan> {
        let healed_at = change.effective;
        self.apply(id, Transition::Healed)?.span.healed = Some(change);
        self.extend_recovery(id, healed_at);
        self.reschedule_waiting();
        self.span(id).cloned()
    }
}

/// The actions of people.
impl Timeline {
    /// Whether people have changed times, so that the plan no longer guarantees the blast radius.
    pub fn is_steered(&self) -> bool {
        self.is_steered
    }

    pub fn mark_steered(&mut self) {
        self.is_steered = true;
    }

    pub fn hold(&mut self, now: Time) {
        self.held_since = Some(now);
        self.is_steered = true;
    }

    pub fn is_plan_held(&self) -> bool {
        self.held_since.is_some()
    }

    /// Whether a hold keeps this fault active.
    pub fn is_held(&self, id: u32) -> bool {
        self.is_plan_held() && self.follows_plan(id)
    }

    fn follows_plan(&self, id: u32) -> bool {
        self.is_planned(id) && !self.early_end(id).is_released
    }

    /// Ends a hold, and moves the rest of the plan by its length.
    pub fn resume(&mut self, now: Time) {
        let Some(since) = self.held_since.take() else { return };
        self.move_heals(|timeline, entry, at| {
            let held_for = now.since(since.max(entry.injected_at().unwrap_or(since)));
            (at + held_for).min(timeline.heal_limit(entry))
        });
        self.delay_plan(now.since(since));
    }

    /// Starts a queued fault at this time, without the condition of its step.
    pub fn request(&mut self, id: u32, due: Time) {
        if let Some(entry) = self.apply(id, Transition::Schedule) {
            entry.fault.gate = None;
            entry.fault.after = None;
            entry.requested = Some(due);
            self.is_steered = true;
        }
    }

    /// Whether the fault does not follow the plan's time.
    pub fn is_requested(&self, id: u32) -> bool {
        self.entries.get(&id).is_some_and(|entry| entry.requested.is_some())
    }

    /// Heals a fault now, or as soon as it is injected. Returns whether this is the first such request.
    pub fn release(&mut self, id: u32, now: Time) -> bool {
        self.apply(id, Transition::Release(now)).is_some()
    }

    /// Leaves out a fault that has not started. Those that follow it then follow its predecessor.
    pub fn skip(&mut self, id: u32) {
        let Some(before) = self.apply(id, Transition::Skip).map(|e| e.fault.after) else { return };
        let faults = self.entries.values_mut().map(|entry| &mut entry.fault);
        faults.filter(|fault| fault.after == Some(id)).for_each(|fault| fault.after = before);
        self.reschedule_waiting();
    }

    /// Lets the load continue until [`Timeline::finish`].
    pub fn keep_open(&mut self) {
        self.ending = Ending::Open;
    }

    /// Ends the load when the system has had its time to recover.
    pub fn finish(&mut self, now: Time) {
        self.ending = Ending::Finishing;
        self.end = self.last_change().map_or(now, |at| at + self.recover);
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
