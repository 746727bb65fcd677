//! Shrinks a history that has no linearization, in bounded time (delta debugging: Zeller & Hildebrandt, "Simplifying
//! and isolating failure-inducing input"). The result proves that the whole history has none.
//!
//! An operation may be removed if every linearization of the history is still one after the removal. This always
//! holds for observations. An operation that sets a value may be removed if no remaining observer can have observed
//! it. So for each remaining observer, all operations remain that may have been the last to set the observed value:
//! those that were invoked before the observer returned and were not certainly overwritten. An operation was
//! certainly overwritten if another one was invoked after its return, set a value, and returned before the observer
//! was invoked. Unknown writes of the same value are interchangeable, and the earliest ones are the most useful: as
//! many of them remain as there are observers.
//!
//! To make the result easier to understand, the operation that overwrote the others remains as well. If no remaining
//! operation explains the observed value, the last overwritten one that set it remains, too.
//!
//! If each operation observes the result of the previous one, as with a lock, these rules remove nothing. Then a
//! whole prefix is removed: the history starts with an operation that set a value, which becomes a plain write.
//! Operations that returned before it are removed, and operations that overlap with it become operations of unknown
//! outcome.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use foldhash::fast::RandomState;

use super::Register;
use super::judge::{BRUTE_FORCE_OPS, is_illegal};
use super::model::{Action, Op};
use super::zones::{self, Zones};
use crate::Budget;

/// Time limit for shrinking. The history is a proof at any time.
const TIME_LIMIT: Duration = Duration::from_secs(2);

struct Shrinker<'a> {
    left: Register<'a>,
    deadline: Instant,
    budget: Budget,
}

pub(super) fn shrink<'a>(register: Register<'a>, budget: Budget) -> Register<'a> {
    if let Some(alone) = find_unwritten_read(&register.ops) {
        let operations = vec![register.operations[alone]];
        let ops = vec![register.ops[alone]];
        return Register { operations, ops };
    }
    let deadline = budget.proof_deadline(TIME_LIMIT);
    let budget = budget.up_to(10_000_000);
    let mut shrinker = Shrinker { left: register, deadline, budget };
    if let Zones::Broken(culprits) = zones::judge(&shrinker.left.ops) {
        let mut others = vec![true; shrinker.left.ops.len()];
        culprits.into_iter().for_each(|op| others[op] = false);
        shrinker.try_without(&others);
    }
    shrinker.try_last_returns();
    // If no sixteenth of the history can be removed, smaller parts are unlikely to be, and trying them all takes
    // long.
    let all = shrinker.left.ops.len();
    shrinker.shrink(all / 16);
    let is_stuck = all > BRUTE_FORCE_OPS && shrinker.left.ops.len() == all;
    if !is_stuck {
        shrinker.shrink(0);
    }
    if shrinker.left.ops.len() > BRUTE_FORCE_OPS && shrinker.try_suffixes() || is_stuck {
        shrinker.shrink(0);
    }
    shrinker.left
}

impl Shrinker<'_> {
    /// Tries to remove one half after the other, then quarters, and so on down to chunks of `finest` operations.
    fn shrink(&mut self, finest: usize) {
        let mut chunk = match self.left.ops.len() {
            // Half of a short history can rarely be removed.
            ..=BRUTE_FORCE_OPS => 1,
            many => many.div_ceil(2),
        };
        // The number of single operations tried since the last removal.
        let mut failed_attempts = 0;
        loop {
            let mut end = self.left.ops.len();
            while end > 0 && !self.is_exhausted() {
                let start = end.saturating_sub(chunk);
                let before = self.left.ops.len();
                let inside: Vec<bool> = (0..before).map(|i| (start..end).contains(&i)).collect();
                self.try_without(&inside);
                let left = self.left.ops.len();
                failed_attempts =
                    if chunk == 1 && left == before { failed_attempts + 1 } else { 0 };
                if failed_attempts >= left {
                    return;
                }
                end = start.min(left);
            }
            if self.is_exhausted() || chunk / 2 < finest {
                return;
            }
            chunk = (chunk / 2).max(1);
        }
    }

    fn is_exhausted(&self) -> bool {
        self.budget.steps == 0 || Instant::now() >= self.deadline
    }

    /// The last operations to return usually cause the violation, so this tries them alone, with the operations they
    /// depend on.
    fn try_last_returns(&mut self) {
        let all = self.left.ops.len();
        let mut order: Vec<usize> =
            (0..all).filter(|i| self.left.ops[*i].returned.is_some()).collect();
        order.sort_by_key(|i| std::cmp::Reverse((self.left.ops[*i].returned, *i)));
        let mut count = 1;
        while count < all / 2 && !self.is_exhausted() && self.left.ops.len() == all {
            let mut others = vec![true; all];
            order.iter().take(count).for_each(|i| others[*i] = false);
            self.try_without(&others);
            count *= 4;
        }
    }

    /// Tries histories that start late, at an operation that set a value, each attempt twice as far back. Keeps the
    /// first one that is illegal.
    fn try_suffixes(&mut self) -> bool {
        let returned = |i: usize| Some((self.left.ops[i].returned?, i));
        let setters = (0..self.left.ops.len()).filter(|i| self.left.ops[*i].call.sets().is_some());
        let mut setters: Vec<(u64, usize)> = setters.filter_map(returned).collect();
        setters.sort_unstable();
        let mut back = 1;
        while back <= setters.len() && !self.is_exhausted() {
            let later = since(&self.left, setters[setters.len() - back].1);
            if later.ops.len() < self.left.ops.len() && self.is_illegal(&later.ops) {
                self.left = later;
                return true;
            }
            back *= 2;
        }
        false
    }

    fn is_illegal(&mut self, ops: &[Op]) -> bool {
        let mut attempt_budget = self.budget.up_to(500_000);
        let all = attempt_budget.steps;
        let illegal = is_illegal(ops, &mut attempt_budget);
        self.budget.steps -= all - attempt_budget.steps;
        illegal
    }

    /// Removes those of the marked operations that may be removed, if the rest is still illegal.
    fn try_without(&mut self, marked: &[bool]) {
        let retained = retained(&self.left.ops, marked);
        if retained.iter().all(|retained| *retained) {
            return;
        }
        let left = retained.iter().filter(|retained| **retained).count();
        let operations = Vec::with_capacity(left);
        let ops = Vec::with_capacity(left);
        let mut smaller = Register { operations, ops };
        for (i, (op, o)) in self.left.ops.iter().zip(&self.left.operations).enumerate() {
            if retained[i] {
                smaller.operations.push(o);
                smaller.ops.push(*op);
            }
        }
        if self.is_illegal(&smaller.ops) {
            self.left = smaller;
        }
    }
}

/// An operation that observed a value before any operation had set it. It is illegal by itself.
fn find_unwritten_read(ops: &[Op]) -> Option<usize> {
    let mut since: HashMap<u32, u64, RandomState> = HashMap::default();
    for (value, op) in ops.iter().filter_map(|op| Some((op.call.sets()?, op))) {
        let since = since.entry(value).or_insert(op.invoked);
        *since = op.invoked.min(*since);
    }
    let is_set = |value: u32, by: u64| since.get(&value).is_some_and(|since| *since <= by);
    ops.iter().position(|op| match (Needs::new(op.call), op.returned) {
        // 0 is the initial value.
        (Some(Needs::Value(value)), Some(returned)) => value != 0 && !is_set(value, returned),
        _ => false,
    })
}

/// The history if it starts with operation `first`, which set a value.
fn since<'a>(register: &Register<'a>, first: usize) -> Register<'a> {
    let from = register.ops[first];
    let mut later = Register::default();
    for (i, (op, o)) in register.ops.iter().zip(&register.operations).enumerate() {
        let is_before = op.returned.is_some_and(|returned| returned < from.invoked);
        let overlaps = from.returned.is_some_and(|returned| op.invoked <= returned);
        let op = match op.call.sets() {
            Some(value) if i == first => Op { call: Action::Write(value), ..*op },
            _ if is_before => continue,
            Some(_) if overlaps => Op { returned: None, ..*op },
            None if overlaps => continue,
            _ => *op,
        };
        later.operations.push(o);
        later.ops.push(op);
    }
    later
}

/// The condition on the value that an operation found: equal to this one, or different from it.
#[derive(Clone, Copy)]
enum Needs {
    Value(u32),
    Other(u32),
}

impl Needs {
    fn new(action: Action) -> Option<Needs> {
        match action {
            Action::Read(value) | Action::Swap(value, _) => Some(Needs::Value(value)),
            Action::Missed(value) => Some(Needs::Other(value)),
            Action::Write(_) => None,
        }
    }
    fn is_met_by(self, value: u32) -> bool {
        match self {
            Needs::Value(needed) => value == needed,
            Needs::Other(not) => value != not,
        }
    }
}

/// An operation of known outcome that sets a value: an entry of [`Setters::known`].
struct KnownSetter {
    /// Its index.
    op: usize,
    returned: u64,
    /// The index of the operation that was invoked last, among this entry and the earlier ones.
    newest: usize,
    /// The time of the earliest invocation, among this entry and the later ones.
    earliest_call: u64,
}

/// The operations that set values, indexed for observers.
#[derive(Default)]
struct Setters {
    /// Operations of known outcome, sorted by return.
    known: Vec<KnownSetter>,
    /// Writes of unknown outcome by value, the earliest first, and how many of them remain.
    unknown: HashMap<u32, (Vec<usize>, usize), RandomState>,
    /// Compare-and-sets of unknown outcome.
    swaps: Vec<usize>,
}

impl Setters {
    fn new(ops: &[Op]) -> Setters {
        let mut all = Setters { known: Vec::with_capacity(ops.len()), ..Setters::default() };
        for (i, op) in ops.iter().enumerate() {
            match (op.call.sets(), op.returned, op.call) {
                (None, ..) => {}
                (Some(_), Some(returned), _) => {
                    all.known.push(KnownSetter {
                        op: i,
                        returned,
                        newest: i,
                        earliest_call: op.invoked,
                    });
                }
                (Some(value), None, Action::Write(_)) => {
                    all.unknown.entry(value).or_default().0.push(i);
                }
                (Some(_), None, _) => all.swaps.push(i),
            }
        }
        all.known.sort_unstable_by_key(|known| (known.returned, known.op));
        let mut newest = None::<usize>;
        for known in &mut all.known {
            if let Some(newest) = newest
                && ops[newest].invoked > ops[known.op].invoked
            {
                known.newest = newest;
            }
            newest = Some(known.newest);
        }
        let mut earliest = u64::MAX;
        for known in all.known.iter_mut().rev() {
            earliest = earliest.min(known.earliest_call);
            known.earliest_call = earliest;
        }
        for (writes, _) in all.unknown.values_mut() {
            writes.sort_by_key(|i| ops[*i].invoked);
        }
        all
    }

    /// Calls `retain` for each operation that this observer may have observed.
    fn observed(&mut self, ops: &[Op], observer: &Op, mut retain: impl FnMut(usize)) {
        let Some(needs) = Needs::new(observer.call) else { return };
        let end = observer.returned.unwrap_or(u64::MAX);
        let meets = |i: usize| ops[i].call.sets().is_some_and(|v| needs.is_met_by(v));

        // The newest operation that returned before the observer was invoked has overwritten all those that returned
        // before its own invocation.
        let before = self.known.partition_point(|known| known.returned < observer.invoked);
        let newest = self.known[..before].last().map(|known| known.newest);
        let overwritten_at = newest.map_or(0, |newest| ops[newest].invoked);
        let from = self.known.partition_point(|known| known.returned < overwritten_at);
        let (overwritten, visible) = self.known.split_at(from);

        let mut is_explained = false;
        let candidates =
            visible.iter().take_while(|known| known.earliest_call <= end).map(|known| known.op);
        for i in candidates.chain(self.swaps.iter().copied()) {
            if ops[i].invoked <= end && meets(i) {
                is_explained = true;
                retain(i);
            }
        }
        for (value, (writes, kept)) in &mut self.unknown {
            // If another observer already claimed the write that this one could have observed, this one needs the
            // next write.
            let is_observable = writes.first().is_some_and(|first| ops[*first].invoked <= end);
            if needs.is_met_by(*value)
                && is_observable
                && let Some(next) = writes.get(*kept)
            {
                *kept += 1;
                is_explained = true;
                retain(*next);
            }
        }

        // These two only make the result easier to understand.
        if let Some(newest) = newest {
            retain(newest);
        }
        if !is_explained
            && matches!(needs, Needs::Value(_))
            && let Some(last_overwritten) = overwritten.iter().rfind(|known| meets(known.op))
        {
            retain(last_overwritten.op);
        }
    }
}

/// Which operations remain if the marked ones are to be removed.
pub(super) fn retained(ops: &[Op], marked: &[bool]) -> Vec<bool> {
    let mut retained: Vec<bool> = marked.iter().map(|marked| !marked).collect();
    let mut setters = Setters::new(ops);
    let mut observers = Vec::with_capacity(ops.len());
    observers.extend((0..ops.len()).filter(|i| retained[*i]));
    while let Some(observer) = observers.pop() {
        setters.observed(ops, &ops[observer], |i| {
            if !std::mem::replace(&mut retained[i], true) {
                observers.push(i);
            }
        });
    }
    retained
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_unknown_write_remains_per_observer() {
        let op = |call, invoked, returned| Op { call, invoked, returned };
        let ops = [
            op(Action::Swap(3, 0), 0, None),
            op(Action::Write(3), 0, None),
            op(Action::Read(3), 0, Some(0)),
            op(Action::Read(2), 11, Some(11)),
            op(Action::Write(2), 1, Some(1)),
            op(Action::Read(0), 6, Some(14)),
            op(Action::Write(3), 1, None),
        ];
        let marked = [false, false, false, true, false, false, true];
        assert_eq!(retained(&ops, &marked), [true, true, true, false, true, true, true]);
    }
}
