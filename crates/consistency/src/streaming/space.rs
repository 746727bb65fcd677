//! Finds the operations that can take effect before a return: just-in-time linearization (Lowe, "Testing for
//! linearizability"). The rules are those of the search over whole histories (`objects/space.rs`):
//! - Observations change nothing, so they take effect as soon as the value matches.
//! - Nothing is decided until a required operation returns. That operation then takes effect last.
//! - Before it, an operation takes effect only if that has an immediate use: it satisfies an observation in flight,
//!   or a swap follows. All others can take effect later, or not at all.
//! - When a write takes effect, all other writes in flight may have taken effect unobserved just before it. They are
//!   no longer required, but can still be used.
//! - Unknown operations of the same kind are interchangeable, so only their number matters. For old unknown writes
//!   whose value no operation expects, only the time of invocation matters.

use super::flights::{Action, Flights};
use super::kinds::Kinds;
use super::state::{Antichain, Mask, State, Value, bit, slots};

/// The limit of steps was reached before all states were tried.
#[derive(Debug)]
pub(super) struct Exhausted;

/// The remaining steps of the search, and the writes that it skipped.
#[derive(Debug, Default)]
pub(super) struct Effort {
    /// The number of states that may still be visited.
    pub steps: u64,
    /// The search skips unknown writes while enough old ones are unused. This is the earliest time at which a
    /// skipped write could matter, should the old ones run out after all.
    pub skipped: u32,
    /// Whether they did run out, so that a skipped write could have mattered.
    pub skipped_may_matter: bool,
    /// If more old unknown writes than this are unused, other unknown writes are not tried in their place.
    pub spare: usize,
}

impl Effort {
    /// Whether there are enough old unknown writes for this state.
    pub fn allows(&mut self, kinds: &Kinds, state: &State) -> bool {
        let shortage = kinds.shortage(state);
        self.skipped_may_matter |= shortage.is_some_and(|until| until >= self.skipped);
        shortage.is_none()
    }
}

/// The operation that takes effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum By {
    /// An operation in flight.
    Slot(u32),
    /// An unknown operation of this kind.
    Kind(u32),
    /// An old unknown write.
    Old,
}

/// The search for operations that can take effect before one return.
pub(super) struct Space<'a> {
    pub kinds: &'a Kinds,
    pub flights: &'a Flights,
    /// The segment of the return. Operations can be used if they became unknown before it.
    pub now: u64,
    /// The slot of the returning operation.
    pub slot: u32,
    todo: Vec<State>,
    visited: Antichain,
    /// Values that have an immediate use.
    needed: Vec<i64>,
    /// Values that swaps must find to produce a needed value.
    swap_inputs: Vec<i64>,
}

impl<'a> Space<'a> {
    pub fn new(kinds: &'a Kinds, flights: &'a Flights, now: u64, slot: u32) -> Space<'a> {
        let todo = vec![];
        let visited = Antichain::default();
        Space { kinds, flights, now, slot, todo, visited, needed: vec![], swap_inputs: vec![] }
    }

    /// Adds all states past the return that follow from this state.
    pub fn follow(
        &mut self,
        state: State,
        effort: &mut Effort,
        into: &mut Antichain,
    ) -> Result<(), Exhausted> {
        let slot = bit(self.slot);
        if (state.free | state.required) & slot != 0 {
            self.explain(&state, effort, into)?;
        }
        if state.required & slot == 0 {
            into.add(self.past(state));
        }
        Ok(())
    }

    /// Passes the return.
    fn past(&self, mut state: State) -> State {
        state.required &= !bit(self.slot);
        state.free &= !bit(self.slot);
        state.fresh = false;
        state
    }

    /// Adds all states past the return in which the returning operation takes effect last.
    fn explain(
        &mut self,
        state: &State,
        effort: &mut Effort,
        into: &mut Antichain,
    ) -> Result<(), Exhausted> {
        self.visited.clear();
        self.todo.clear();
        self.collect_needed(state);
        self.todo.push(state.clone());
        while let Some(state) = self.todo.pop() {
            effort.steps = effort.steps.checked_sub(1).ok_or(Exhausted)?;
            for slot in slots(state.free) {
                let Some(action) = self.flights.action(slot) else { continue };
                if let Some(value) = action.applied(state.value) {
                    self.take_effect(&state, action, value, By::Slot(slot), effort, into);
                }
            }
            self.unknown(&state, effort, into);
        }
        Ok(())
    }

    /// Tries operations of unknown outcome.
    fn unknown(&mut self, state: &State, effort: &mut Effort, into: &mut Antichain) {
        let kinds = self.kinds;
        let spare = if kinds.spare(state) > effort.spare { kinds.newest_old() } else { None };
        let any = self.flights.must_change(state.required, state.value);
        let candidates: Vec<u32> = if any {
            kinds.all().collect()
        } else {
            self.needed.iter().flat_map(|v| kinds.setting(*v)).copied().collect()
        };
        for kind in candidates {
            let Some(action) = kinds.action(kind) else { continue };
            let Some(value) = action.applied(state.value) else { continue };
            let needed = action.sets().is_some_and(|value| self.needed.contains(&value));
            if let (false, Some(newest), true) = (needed, spare, kinds.is_single(kind)) {
                effort.skipped = effort.skipped.min(newest);
                continue;
            }
            if state.used.count(kind) < kinds.count(kind, self.now) {
                self.take_effect(state, action, value, By::Kind(kind), effort, into);
            }
        }
        if let (true, Some(newest)) = (any, kinds.newest_old()) {
            let value = Value::OldWrite(newest);
            // Only the kind of the action matters here, not the value.
            self.take_effect(state, Action::Write(0), value, By::Old, effort, into);
        }
    }

    /// Applies an operation, and keeps the resulting state if it is useful.
    fn take_effect(
        &mut self,
        before: &State,
        action: Action,
        value: Value,
        by: By,
        effort: &mut Effort,
        into: &mut Antichain,
    ) {
        let flights = self.flights;
        let write = matches!(action, Action::Write(_));
        if write && before.fresh {
            return;
        }
        let mut required = before.required;
        let mut free = before.free;
        if let By::Slot(slot) = by {
            required &= !bit(slot);
            free &= !bit(slot);
        }
        // Setting the current value again is useful only if it satisfies a required write: this one, or another one
        // that takes effect unobserved before it.
        let unseen = write && before.required & flights.writes != 0;
        if write {
            required &= !flights.writes;
        }
        let required_before = required;
        required = flights.clear_satisfied(required, value);
        let is_useful = required != required_before
            || matches!(by, By::Slot(slot) if !write && before.required & bit(slot) != 0);
        let slot = bit(self.slot);
        let observes = (flights.writes | flights.swaps) & slot == 0;
        let ends = by == By::Slot(self.slot) || (observes && required & slot == 0);
        let idle = !is_useful
            && ((value == before.value && !unseen) || !self.may_precede_swap(required, value));
        if idle && !ends {
            return;
        }
        let mut after = State { value, required, free, fresh: !is_useful, ..before.clone() };
        if let Value::OldWrite(until) = before.value {
            after.use_old_write(until);
        }
        match by {
            By::Kind(kind) => after.used.take(kind),
            By::Old if !effort.allows(self.kinds, &after) => return,
            By::Old | By::Slot(_) => {}
        }
        if ends {
            into.add(self.past(after));
        } else if self.visited.add(after.clone()) {
            self.todo.push(after);
        }
    }

    /// Whether a swap may follow.
    fn may_precede_swap(&self, required: Mask, value: Value) -> bool {
        let finds = |slot: u32| {
            let action = self.flights.action(slot);
            matches!(action, Some(Action::Swap(from, _)) if Value::Is(from) == value)
        };
        slots(required & self.flights.swaps).any(finds)
            || self.swap_inputs.iter().any(|from| Value::Is(*from) == value)
            || self.flights.must_change(required, value)
    }

    /// Collects the values that have an immediate use: for a required operation, or for a swap that leads to such a
    /// value.
    fn collect_needed(&mut self, state: &State) {
        self.needed.clear();
        self.swap_inputs.clear();
        for slot in slots(state.required) {
            let expected = match self.flights.action(slot) {
                Some(Action::Missed(_)) | None => None,
                Some(action) => action.expects(),
            };
            self.needed.extend(expected.filter(|value| !self.needed.contains(value)));
        }
        let optional_swaps = state.free & !state.required & self.flights.swaps;
        let optional_swaps: Vec<Action> =
            slots(optional_swaps).filter_map(|slot| self.flights.action(slot)).collect();
        self.swap_inputs = self.kinds.lead_to(&mut self.needed, &optional_swaps);
    }
}
