//! Unknown operations of a register, stored outside of the states. Operations of the same kind are counted. An
//! unknown write becomes *old* if no operation expects its value and no compare-and-set missed it. Then only its
//! value and its invocation are kept, about 40 bytes.
//!
//! Old writes are interchangeable except for their time of invocation. A state can use one without identifying it,
//! when a compare-and-set missed another value. It must be identified only if an operation later expects its value.
//! Whether there are enough old writes follows from Hall's marriage theorem for nested sets.

use std::collections::{BTreeMap, HashMap};

use foldhash::fast::FixedState;

use super::flights::Action;
use super::state::{State, Value};

/// Unknown operations with the same action.
#[derive(Debug)]
struct Kind {
    action: Action,
    /// The position of the first one in order of invocation.
    invoked: u32,
    /// The number of operations that became unknown before the window.
    settled: u32,
    /// For each later one, the segment of the window in which it became unknown.
    recent: Vec<u64>,
}

/// All unknown operations.
#[derive(Debug, Default)]
pub(super) struct Kinds {
    kinds: BTreeMap<u32, Kind>,
    next: u32,
    setting: HashMap<i64, Vec<u32>, FixedState>,
    /// The invocation of each old write, by value. There is one for each value.
    old: HashMap<i64, u32, FixedState>,
    /// The same invocations, ascending.
    invoked: Vec<u32>,
    /// For each old write that all states have used, the latest time at which it may have been invoked. Ascending.
    spent: Vec<u32>,
}

impl Kinds {
    pub fn is_empty(&self) -> bool {
        self.kinds.is_empty()
    }

    pub fn all(&self) -> impl Iterator<Item = u32> {
        self.kinds.keys().copied()
    }

    pub fn action(&self, kind: u32) -> Option<Action> {
        self.kinds.get(&kind).map(|kind| kind.action)
    }

    /// The kinds that set this value.
    pub fn setting(&self, value: i64) -> &[u32] {
        self.setting.get(&value).map_or(&[], |kinds| kinds)
    }

    /// The number of operations of a kind that became unknown before this segment.
    pub fn count(&self, kind: u32, before: u64) -> u32 {
        self.kinds.get(&kind).map_or(0, |kind| {
            let recent = kind.recent.iter().filter(|since| **since < before);
            kind.settled + recent.count() as u32
        })
    }

    /// Adds an operation that became unknown in segment `since`. Returns its kind.
    pub fn add(&mut self, action: Action, invoked: u32, since: u64) -> u32 {
        let same = action.sets().map_or(&[][..], |value| self.setting(value));
        let same = same.iter().copied().find(|kind| self.action(*kind) == Some(action));
        let kind = same.unwrap_or_else(|| self.insert(action, invoked, 0));
        if let Some(kind) = self.kinds.get_mut(&kind) {
            kind.recent.push(since);
        }
        kind
    }

    fn insert(&mut self, action: Action, invoked: u32, settled: u32) -> u32 {
        let kind = self.next;
        self.next += 1;
        self.kinds.insert(kind, Kind { action, invoked, settled, recent: vec![] });
        if let Some(value) = action.sets() {
            self.setting.entry(value).or_default().push(kind);
        }
        kind
    }

    /// Removes a kind.
    pub fn remove(&mut self, kind: u32) {
        let Some(value) = self.kinds.remove(&kind).and_then(|kind| kind.action.sets()) else {
            return;
        };
        if let Some(kinds) = self.setting.get_mut(&value) {
            kinds.retain(|other| *other != kind);
            if kinds.is_empty() {
                self.setting.remove(&value);
            }
        }
    }

    /// Merges the counts before segment `first`, which is now the first one in the window.
    pub fn settle(&mut self, first: u64) {
        for kind in self.kinds.values_mut().filter(|kind| !kind.recent.is_empty()) {
            let before = kind.recent.len();
            kind.recent.retain(|since| *since >= first);
            kind.settled += (before - kind.recent.len()) as u32;
        }
    }

    /// Removes up to `most` operations of a kind, because all states have used them. Returns the number removed.
    pub fn use_up(&mut self, kind: u32, most: u32) -> u32 {
        let Some(found) = self.kinds.get_mut(&kind) else { return 0 };
        let n = most.min(found.settled);
        found.settled -= n;
        if found.settled == 0 && found.recent.is_empty() {
            self.remove(kind);
        }
        n
    }

    /// Unknown swaps from before the window: the kind, and the value that each one must find.
    pub fn swaps(&self) -> impl Iterator<Item = (u32, i64)> {
        self.kinds.iter().filter_map(|(at, kind)| match kind.action {
            Action::Swap(from, _) if kind.recent.is_empty() => Some((*at, from)),
            _ => None,
        })
    }

    /// All values that unknown operations can set.
    pub fn targets(&self) -> impl Iterator<Item = i64> {
        self.setting.keys().copied()
    }

    /// Extends `needed` by the values from which swaps lead to a needed value: unknown swaps, or those in `swaps`.
    /// Returns the values that such swaps must find.
    pub fn lead_to(&self, needed: &mut Vec<i64>, swaps: &[Action]) -> Vec<i64> {
        let mut swap_inputs = vec![];
        let mut at = 0;
        while let Some(value) = needed.get(at).copied() {
            at += 1;
            let unknown = self.setting(value).iter().filter_map(|kind| self.action(*kind));
            for action in unknown.chain(swaps.iter().copied()) {
                let Action::Swap(from, to) = action else { continue };
                if to == value && !swap_inputs.contains(&from) {
                    swap_inputs.push(from);
                    if !needed.contains(&from) {
                        needed.push(from);
                    }
                }
            }
        }
        swap_inputs
    }

    /// Unknown writes from before the window that are the only one of their kind: the invocation, the kind and the
    /// value.
    pub fn single_writes(&self) -> Vec<(u32, u32, i64)> {
        let single = self.kinds.iter().filter_map(|(at, kind)| match kind.action {
            Action::Write(value) if kind.settled == 1 && kind.recent.is_empty() => {
                Some((kind.invoked, *at, value))
            }
            _ => None,
        });
        single.collect()
    }

    /// The invocation of the latest old write.
    pub fn newest_old(&self) -> Option<u32> {
        self.invoked.last().copied()
    }

    pub fn is_old(&self, value: i64) -> bool {
        self.old.contains_key(&value)
    }

    /// Turns a single write into an old one.
    pub fn age(&mut self, kind: u32) {
        let Some(Kind { action: Action::Write(value), invoked, .. }) = self.kinds.get(&kind) else {
            return;
        };
        let value = *value;
        let invoked = *invoked;
        self.remove(kind);
        self.old.insert(value, invoked);
        let at = self.invoked.partition_point(|other| *other < invoked);
        self.invoked.insert(at, invoked);
    }

    /// Turns an old write back into a kind of its own. Returns the kind and the invocation.
    pub fn restore_old(&mut self, value: i64) -> Option<(u32, u32)> {
        let invoked = self.old.remove(&value)?;
        if let Ok(at) = self.invoked.binary_search(&invoked) {
            self.invoked.remove(at);
        }
        Some((self.insert(Action::Write(value), invoked, 1), invoked))
    }

    /// Records more old writes that all states have used.
    pub fn spend(&mut self, mut more: Vec<u32>) {
        self.spent.append(&mut more);
        self.spent.sort_unstable();
    }

    /// Removes an old write from those that all states have used: the first one that may have been invoked at this
    /// time or later. The caller must add it to each state again.
    pub fn take_back_spent(&mut self, invoked: u32) -> Option<u32> {
        let at = self.spent.partition_point(|until| *until < invoked);
        (at < self.spent.len()).then(|| self.spent.remove(at))
    }

    /// Whether the kind is a single write from before the window.
    pub fn is_single(&self, kind: u32) -> bool {
        self.kinds.get(&kind).is_some_and(|kind| {
            matches!(kind.action, Action::Write(_)) && kind.settled == 1 && kind.recent.is_empty()
        })
    }

    /// The number of old writes that the state has not used.
    pub fn spare(&self, state: &State) -> usize {
        self.invoked.len().saturating_sub(self.spent.len() + state.old_writes.len())
    }

    /// Whether there are too few old writes for those that the state has used, given the time by which each one must
    /// have been invoked (Hall's condition). Returns the first time up to which there are too few.
    pub fn shortage(&self, state: &State) -> Option<u32> {
        let current = match state.value {
            Value::OldWrite(until) => Some(until),
            _ => None,
        };
        let up_to = |times: &[u32], until: u32| times.partition_point(|one| *one <= until);
        let too_few = |until: &u32| {
            let current = usize::from(current.is_some_and(|current| current <= *until));
            let used = up_to(&self.spent, *until) + up_to(&state.old_writes, *until) + current;
            used > up_to(&self.invoked, *until)
        };
        let all = self.spent.iter().chain(&state.old_writes).chain(&current).copied();
        all.filter(too_few).min()
    }
}
