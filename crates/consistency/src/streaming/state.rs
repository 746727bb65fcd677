//! States of a register during the drill, and antichains of them: sets without states that another state makes
//! redundant.

use std::collections::HashMap;

use foldhash::fast::FixedState;

use crate::used::UsedCounts;

/// The value of a register.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) enum Value {
    /// No value was ever written.
    Unset,
    Is(i64),
    /// The value of an old unknown write that no operation expects. The write was invoked at this time or earlier.
    OldWrite(u32),
}

/// A set of operations in flight, by slot.
pub(super) type Mask = u128;

/// The maximum number of operations in flight.
pub(super) const SLOTS: u32 = Mask::BITS;

pub(super) fn bit(slot: u32) -> Mask {
    1 << slot
}

/// The slots in a set, ascending.
pub(super) fn slots(mut mask: Mask) -> impl Iterator<Item = u32> {
    std::iter::from_fn(move || {
        let slot = mask.trailing_zeros();
        mask &= mask.wrapping_sub(1);
        (slot < SLOTS).then_some(slot)
    })
}

/// The part of the past that the rest of the check depends on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct State {
    pub value: Value,
    /// Operations in flight that must still take effect before they return.
    pub required: Mask,
    /// Operations in flight that set a value and may still take effect. A write that is free but not required may
    /// already have taken effect, unobserved, just before another write. That is not decided before it returns.
    pub free: Mask,
    /// Whether the effect of the last operation has not been used yet. Then the next operation must be a swap.
    pub fresh: bool,
    /// The used unknown operations by kind.
    pub used: UsedCounts,
    /// Old unknown writes that were used and overwritten, without their identity: the latest possible invocation of
    /// each, ascending.
    pub old_writes: Vec<u32>,
}

impl State {
    pub fn first(value: Value) -> State {
        State {
            value,
            required: 0,
            free: 0,
            fresh: false,
            used: UsedCounts::default(),
            old_writes: vec![],
        }
    }

    /// Whether this state allows every continuation of the other one, whether the operations in flight succeed or
    /// fail.
    fn dominates(&self, other: &State) -> bool {
        self.value == other.value
            && self.required & !other.required == 0
            && other.free & !self.free == 0
            && (!self.fresh || other.fresh)
            && self.uses_at_most(other)
    }

    fn uses_at_most(&self, other: &State) -> bool {
        let mut old_writes = self.old_writes.iter().zip(&other.old_writes);
        self.old_writes.len() <= other.old_writes.len()
            && self.used.is_within(&other.used)
            && old_writes.all(|(until, other)| until >= other)
    }

    /// Uses an old unknown write that was invoked at this time or earlier.
    pub fn use_old_write(&mut self, until: u32) {
        let at = self.old_writes.partition_point(|other| *other <= until);
        self.old_writes.insert(at, until);
    }
}

/// Keeps the elements that are also in `others`. Both are ascending.
pub(super) fn intersect(values: &mut Vec<u32>, others: &[u32]) {
    let mut others = others.iter().peekable();
    values.retain(|one| {
        while others.next_if(|other| *other < one).is_some() {}
        others.next_if(|other| *other == one).is_some()
    });
}

/// Removes each element of `others` once. Both are ascending.
pub(super) fn subtract(values: &mut Vec<u32>, others: &[u32]) {
    let mut others = others.iter().peekable();
    values.retain(|one| others.next_if(|other| *other == one).is_none());
}

/// Up to this number, states are compared pairwise. Above it, only states that differ in nothing but the used
/// operations are compared.
const PAIRWISE_MAX: usize = 48;

/// States without those that a fast comparison finds redundant.
#[derive(Debug, Default)]
pub(super) struct Antichain {
    few: Vec<State>,
    many: HashMap<(Value, bool, Mask, Mask), Vec<State>, FixedState>,
    len: usize,
}

impl Antichain {
    pub fn clear(&mut self) {
        self.few.clear();
        self.many.clear();
        self.len = 0;
    }

    pub fn len(&self) -> usize {
        self.len
    }

    /// Adds a state unless another one makes it redundant. Returns whether it was added.
    pub fn add(&mut self, state: State) -> bool {
        let few = self.many.is_empty() && self.few.len() < PAIRWISE_MAX;
        if !few {
            for other in std::mem::take(&mut self.few) {
                self.many.entry(key(&other)).or_default().push(other);
            }
        }
        let comparable =
            if few { &mut self.few } else { self.many.entry(key(&state)).or_default() };
        if comparable.iter().any(|other| other.dominates(&state)) {
            return false;
        }
        let before = comparable.len();
        comparable.retain(|other| !state.dominates(other));
        self.len = self.len + 1 + comparable.len() - before;
        comparable.push(state);
        true
    }

    pub fn into_states(self) -> Vec<State> {
        let many = self.many.into_values().flatten();
        self.few.into_iter().chain(many).collect()
    }
}

fn key(state: &State) -> (Value, bool, Mask, Mask) {
    (state.value, state.fresh, state.required, state.free)
}
