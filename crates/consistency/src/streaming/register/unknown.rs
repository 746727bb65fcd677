//! Cleans up the unknown operations of a register from time to time, so that states differ only in details that can
//! still matter.

use std::collections::HashSet;

use foldhash::fast::FixedState;

use super::{Register, Start};
use crate::streaming::flights::Action;
use crate::streaming::kinds::Kinds;
use crate::streaming::state::{Antichain, State, Value, intersect, subtract};

impl Register {
    fn starts(&self) -> impl Iterator<Item = &Start> {
        self.window.iter().filter_map(|segment| segment.start.as_ref())
    }

    fn states(&self) -> impl Iterator<Item = &State> {
        self.starts().flat_map(|start| &start.states)
    }

    /// Replaces all states that are kept.
    fn change(&mut self, mut change: impl FnMut(&Kinds, State, &mut Antichain)) {
        for at in 0..self.window.len() {
            let Some(mut start) = self.keep(at, None) else { continue };
            let mut changed = Antichain::default();
            for state in start.states {
                change(&self.kinds, state, &mut changed);
            }
            start.states = changed.into_states();
            self.keep(at, Some(start));
        }
    }

    /// All known actions in the window and in the states.
    fn actions(&self) -> impl Iterator<Item = Action> {
        let calls = self.window.iter().flat_map(|segment| &segment.calls);
        let before = self.starts().flat_map(|start| start.flights.actions());
        calls.filter_map(|called| called.action).chain(before)
    }

    pub(super) fn cleanup(&mut self) {
        self.kinds.settle(self.first);
        if !self.kinds.is_empty() {
            self.use_up();
            if self.limits.once {
                self.forget_swaps();
            }
            self.age();
        }
        self.forget_missed();
        self.spend();
    }

    /// Removes unknown operations that all states have used.
    fn use_up(&mut self) {
        let Some(one) = self.states().next() else { return };
        let used = one.used.clone();
        for (kind, n) in used.each() {
            let least = self.states().map(|state| state.used.count(kind)).min().unwrap_or(0).min(n);
            let gone = self.kinds.use_up(kind, least);
            if gone > 0 {
                self.change(|_, mut state, into| {
                    state.used.give_back(kind, gone);
                    into.add(state);
                });
            }
        }
    }

    /// Drops unknown swaps whose expected value can never be set again. Values usually increase, so a value above
    /// the highest one so far may still be set.
    fn forget_swaps(&mut self) {
        let swaps: Vec<(u32, i64)> = self.kinds.swaps().collect();
        if swaps.is_empty() {
            return;
        }
        let current = self.states().filter_map(|state| match state.value {
            Value::Is(value) => Some(value),
            _ => None,
        });
        let set = self.actions().filter_map(Action::sets);
        let alive: HashSet<i64, FixedState> =
            current.chain(set).chain(self.kinds.targets()).collect();
        for (kind, from) in swaps {
            if from > self.highest || alive.contains(&from) || self.kinds.is_old(from) {
                continue;
            }
            self.forgotten.insert(from);
            self.kinds.remove(kind);
            self.change(|_, mut state, into| {
                state.used.give_back(kind, u32::MAX);
                into.add(state);
            });
        }
    }

    /// Drops missed values that no unknown write can set any more.
    fn forget_missed(&mut self) {
        if !self.missed.is_empty() {
            let set: HashSet<i64, FixedState> = self.actions().filter_map(Action::sets).collect();
            let missed = std::mem::take(&mut self.missed);
            let may_be_set =
                |value: &i64| set.contains(value) || !self.kinds.setting(*value).is_empty();
            self.missed = missed.into_iter().filter(may_be_set).collect();
        }
    }

    /// Turns unknown writes into old ones if no operation expects their value and no compare-and-set missed it.
    fn age(&mut self) {
        let single = self.kinds.single_writes();
        if single.is_empty() {
            return;
        }
        let mut expected: Vec<i64> = self.actions().filter_map(Action::expects).collect();
        expected.sort_unstable();
        expected.dedup();
        self.kinds.lead_to(&mut expected, &[]);
        for (invoked, kind, value) in single {
            let is_current = self.states().any(|state| state.value == Value::Is(value));
            let missed = self.missed.contains(&value);
            if is_current || missed || expected.contains(&value) || self.kinds.is_old(value) {
                continue;
            }
            self.kinds.age(kind);
            self.change(|_, mut state, into| {
                if state.used.count(kind) > 0 {
                    state.used.give_back(kind, 1);
                    state.use_old_write(invoked);
                }
                into.add(state);
            });
        }
    }

    /// Moves old writes that all states have used from the states to a common list.
    fn spend(&mut self) {
        let mut states = self.states();
        let mut common = states.next().map_or(vec![], |state| state.old_writes.clone());
        for state in states {
            intersect(&mut common, &state.old_writes);
        }
        if !common.is_empty() {
            self.change(|_, mut state, into| {
                subtract(&mut state.old_writes, &common);
                into.add(state);
            });
            self.kinds.spend(common);
        }
    }

    /// An operation expects this value. Turns old writes back into kinds of their own if they set it, or a value
    /// from which unknown swaps lead to it. A state may have used such a write or not, so both cases are kept.
    pub(super) fn restore_old(&mut self, value: i64) {
        let mut needed = vec![value];
        self.kinds.lead_to(&mut needed, &[]);
        for value in needed {
            let Some((kind, invoked)) = self.kinds.restore_old(value) else { continue };
            if let Some(until) = self.kinds.take_back_spent(invoked) {
                self.change(|_, mut state, into| {
                    state.use_old_write(until);
                    into.add(state);
                });
            }
            let mut effort = std::mem::take(&mut self.effort);
            self.change(|kinds, state, into| {
                let early = state.old_writes.partition_point(|until| *until < invoked);
                if early < state.old_writes.len() {
                    let mut used = state.clone();
                    used.old_writes.remove(early);
                    used.used.take(kind);
                    if effort.allows(kinds, &used) {
                        into.add(used);
                    }
                }
                if let Value::OldWrite(until) = state.value
                    && until >= invoked
                {
                    let mut current_state = State { value: Value::Is(value), ..state.clone() };
                    current_state.used.take(kind);
                    if effort.allows(kinds, &current_state) {
                        into.add(current_state);
                    }
                }
                if effort.allows(kinds, &state) {
                    into.add(state);
                }
            });
            self.effort = effort;
        }
    }
}
