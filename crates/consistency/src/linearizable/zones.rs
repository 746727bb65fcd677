//! Judges registers whose values are set once each, in O(n log n), by zones (Gibbons & Korach, "Testing shared
//! memories", extended to compare-and-set and to unknown outcomes).
//!
//! One operation sets each value, so an operation that found a value follows the one that set it. A write, the reads
//! of its value, the compare-and-set that replaced it, the reads of the new value, and so on, form a *block*: no
//! other operation takes effect inside it, and its order is known. Let `f` be the earliest return in a block and `s`
//! the latest call. If `f < s`, the block is in effect at least from `f` to `s` (a *forward* zone). Otherwise, the
//! whole block can take effect at any instant from `s` to `f` (a *backward* zone). There is a linearization if and
//! only if each block is possible by itself, no two forward zones overlap, and no backward zone lies inside a
//! forward one.
//!
//! An unknown operation took effect if an operation found a value that only the unknown one sets. All other unknown
//! operations can be left out, since no operation observed them. A compare-and-set that missed only needs a place in
//! the linearization where the register has another value. If there is none, other operations are delayed
//! ([`misses`]).
//!
//! Invariant: [`Zones::Linearizable`] requires an order that was built and verified operation by operation, or a
//! register that is only read and written, whose zones suffice ([`plain`]). [`Zones::Broken`] requires a conflict.
//! All other cases are left to the search: a value that is set twice, or a miss without a place in the order.

mod misses;
mod order;
mod plain;
#[cfg(test)]
mod tests;

use std::collections::HashSet;

pub(super) use order::order;
pub(super) use plain::{PlainVerdict, ValueZones};

use super::model::{Action, Op, Value};

/// The verdict of the zones.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Zones {
    /// There is a linearization.
    Linearizable,
    /// There is none. These operations prove it, together with those that set the values they found.
    Broken(Vec<usize>),
    /// Zones cannot decide this history.
    Undecided,
}

/// Judges the operations of one register.
pub(super) fn judge(ops: &[Op]) -> Zones {
    judge_before(ops, None)
}

/// Whether an operation reads or writes one of these values. Always true for compare-and-sets.
pub(super) fn accesses_any(action: Action, values: [Value; 2]) -> bool {
    match action {
        Action::Read(value) | Action::Write(value) => values.contains(&value),
        Action::Swap(..) | Action::Missed(_) => true,
    }
}

/// The first operation at whose return the history is illegal. `culprits` are operations that prove a violation.
///
/// All culprits have returned by the last of their returns. So the result is that return or an earlier one, usually
/// the former.
pub(super) fn first_broken(ops: &[Op], mut culprits: Vec<usize>) -> usize {
    let mut last = None;
    for _ in 0..CULPRIT_ROUNDS {
        last = culprits.iter().filter_map(|i| Some((ops[*i].returned?, *i))).max().or(last);
        match judge_before(ops, last) {
            Zones::Broken(earlier) if last.is_some() => culprits = earlier,
            _ => return last.map_or(0, |(_, i)| i),
        }
    }
    let mut returns: Vec<(u64, usize)> =
        ops.iter().enumerate().filter_map(|(i, op)| Some((op.returned?, i))).collect();
    returns.retain(|end| last.is_none_or(|last| *end <= last));
    returns.sort_unstable();
    // The return that breaks the history is the last one before which the history is still legal.
    let is_legal = |end: &(u64, usize)| !matches!(judge_before(ops, Some(*end)), Zones::Broken(_));
    let at = returns.partition_point(is_legal);
    returns.get(at.saturating_sub(1)).map_or(0, |(_, i)| *i)
}

/// Attempts to find the first violation from its culprits, before falling back to a binary search.
pub(super) const CULPRIT_ROUNDS: usize = 6;

/// The time during which an operation was in flight. Time 0 is before all operations.
#[derive(Debug, Clone, Copy)]
struct Interval {
    invoked: u64,
    returned: u64,
}

const NEVER: u64 = u64::MAX;

/// A return: its time, and the index of the operation.
pub(super) type End = Option<(u64, usize)>;

/// An operation: its index, its action and its interval.
type TimedAction = (usize, Action, Interval);

/// An operation that took effect.
#[derive(Debug, Clone, Copy)]
struct Effect {
    op: usize,
    span: Interval,
    /// The register's value after the operation.
    value: Value,
}

/// Consecutive effects in a fixed order. No other operation takes effect between them.
#[derive(Debug, Clone, Copy)]
struct Block {
    from: usize,
    to: usize,
    earliest_return: u64,
    latest_call: u64,
}

impl Block {
    fn is_forward(&self) -> bool {
        self.earliest_return < self.latest_call
    }
}

/// The operations that were invoked by `end`, with their intervals. Those that had not returned before `end` have an
/// unknown outcome.
fn actions_before(
    ops: impl Iterator<Item = (usize, Op)>,
    end: End,
) -> impl Iterator<Item = TimedAction> {
    let actions = ops.filter(move |(_, op)| end.is_none_or(|end| op.invoked <= end.0));
    actions.map(move |(i, op)| {
        let returned = op.returned.map(|t| t.max(op.invoked));
        let returned = returned.filter(|t| end.is_none_or(|end| (*t, i) < end));
        (i, op.call, interval(op.invoked, returned))
    })
}

/// Shifts times by one, because time 0 is before all operations.
fn interval(invoked: u64, returned: Option<u64>) -> Interval {
    let returned = returned.map_or(NEVER, |t| t.max(invoked).saturating_add(1));
    Interval { invoked: invoked.saturating_add(1), returned }
}

/// Judges the operations as they were known right before the return `end`.
fn judge_before(ops: &[Op], end: End) -> Zones {
    let actions = || actions_before(ops.iter().copied().enumerate(), end);
    match ValueZones::from_actions(actions()).verdict() {
        PlainVerdict::Linearizable => return Zones::Linearizable,
        PlainVerdict::Broken(a, b) => {
            // The operations on the two values are few, so it is cheap to find those that prove the conflict.
            let on_both = actions().filter(|(_, action, _)| accesses_any(*action, [a, b]));
            if let Err(broken @ Zones::Broken(_)) = find_linearization(on_both.collect()) {
                return broken;
            }
        }
        PlainVerdict::Undecided => {}
    }
    find_linearization(actions().collect()).map_or_else(|zones| zones, |_| Zones::Linearizable)
}

/// The operations and a linearization of them.
fn find_linearization(
    mut actions: Vec<TimedAction>,
) -> Result<(Vec<TimedAction>, Linearization), Zones> {
    for round in 0..ROUNDS {
        let linearization =
            effects(&actions).and_then(|(effects, blocks)| linearize_blocks(effects, blocks));
        let linearization = match linearization {
            Ok(linearization) => linearization,
            Err(zones) if round == 0 => return Err(zones),
            Err(_) => return Err(Zones::Undecided),
        };
        let unplaced_misses = unplaced_misses(&actions, &linearization.values);
        if unplaced_misses.is_empty() {
            return Ok((actions, linearization));
        }
        if !misses::make_room(&mut actions, &linearization, &unplaced_misses) {
            return Err(Zones::Undecided);
        }
    }
    Err(Zones::Undecided)
}

/// Limit of attempts to delay operations for compare-and-sets that missed.
const ROUNDS: usize = 16;

/// For each value, the index of an operation, if any. Values are numbered without gaps, so a vector suffices.
struct ByValue(Vec<u32>);

/// No operation. Histories have fewer operations.
const NONE: u32 = u32::MAX;

impl ByValue {
    fn new(actions: &[TimedAction]) -> ByValue {
        let highest = actions.iter().map(|(_, action, _)| match action {
            Action::Read(value) | Action::Write(value) | Action::Missed(value) => *value,
            Action::Swap(from, to) => (*from).max(*to),
        });
        ByValue(vec![NONE; highest.max().unwrap_or(0) as usize + 1])
    }
    fn get(&self, value: Value) -> Option<usize> {
        let at = self.0.get(value as usize).copied().filter(|at| *at != NONE)?;
        Some(at as usize)
    }
    /// Returns the previous entry.
    fn insert(&mut self, value: Value, at: usize) -> Option<usize> {
        let before = self.get(value);
        if let Some(place) = self.0.get_mut(value as usize) {
            *place = at as u32;
        }
        before
    }
    fn all(&self) -> impl Iterator<Item = usize> {
        self.0.iter().filter(|at| **at != NONE).map(|at| *at as usize)
    }
}

/// The operations that took effect, grouped into blocks.
fn effects(actions: &[TimedAction]) -> Result<(Vec<Effect>, Vec<Block>), Zones> {
    let setters = unique_setters(actions)?;
    let Certain { certain, finders } = certain(actions, &setters)?;
    let observers = Observers::new(actions, &certain, &finders)?;

    // Each write starts a block, and so does the initial value.
    let initial = Effect { op: usize::MAX, span: Interval { invoked: 0, returned: 0 }, value: 0 };
    let writes = actions.iter().enumerate().filter_map(|(at, &(op, action, span))| match action {
        Action::Write(value) if certain[at] => Some(Effect { op, span, value }),
        _ => None,
    });
    let mut all = Vec::with_capacity(actions.len() + 1);
    let mut blocks = vec![];
    let mut placed_swaps = 0;
    for write in std::iter::once(initial).chain(writes) {
        let from = all.len();
        all.push(write);
        placed_swaps += observers.append_followers(actions, write.value, &mut all);
        blocks.push(block(&all, from)?);
    }

    if placed_swaps < observers.swaps.all().count() {
        // The other swaps form a cycle: each one found the value of another, so none can have been the first.
        let placed: HashSet<usize> = all.iter().map(|effect| effect.op).collect();
        let cycle = observers.swaps.all().filter(|at| !placed.contains(&actions[*at].0));
        return Err(conflict_of(actions, &finders, cycle));
    }
    Ok((all, blocks))
}

/// The operation that sets each value. Zones cannot decide if a value is set twice, or if the initial value is set.
fn unique_setters(actions: &[TimedAction]) -> Result<ByValue, Zones> {
    let mut setters = ByValue::new(actions);
    for (at, (_, action, _)) in actions.iter().enumerate() {
        if let Action::Write(value) | Action::Swap(_, value) = action
            && (*value == 0 || setters.insert(*value, at).is_some())
        {
            return Err(Zones::Undecided);
        }
    }
    Ok(setters)
}

/// A conflict of the operations at these indexes. It includes the operations that prove that they took effect.
fn conflict_of(
    actions: &[TimedAction],
    finders: &[u32],
    indexes: impl IntoIterator<Item = usize>,
) -> Zones {
    let all = indexes.into_iter().flat_map(|at| finders_of(finders, at));
    Zones::Broken(all.map(|at| actions[at].0).collect())
}

/// The operations that certainly took effect and found a value.
struct Observers {
    /// The value, the invocation and the index of each read, sorted.
    reads: Vec<(Value, u64, usize)>,
    /// The compare-and-set that replaced each value.
    swaps: ByValue,
}

impl Observers {
    /// Fails if two compare-and-sets replaced the same value.
    fn new(actions: &[TimedAction], certain: &[bool], finders: &[u32]) -> Result<Observers, Zones> {
        let mut reads = vec![];
        let mut swaps = ByValue::new(actions);
        for (at, (_, action, span)) in actions.iter().enumerate().filter(|(at, _)| certain[*at]) {
            match action {
                Action::Read(value) => reads.push((*value, span.invoked, at)),
                Action::Swap(from, _) => {
                    if let Some(other) = swaps.insert(*from, at) {
                        return Err(conflict_of(actions, finders, [other, at]));
                    }
                }
                Action::Write(_) | Action::Missed(_) => {}
            }
        }
        reads.sort_unstable();
        Ok(Observers { reads, swaps })
    }

    /// Appends the effects that follow the write of `value` in its block: the reads of the value, the compare-and-set
    /// that replaced it, the reads of the new value, and so on. Returns the number of compare-and-sets.
    fn append_followers(
        &self,
        actions: &[TimedAction],
        mut value: Value,
        all: &mut Vec<Effect>,
    ) -> usize {
        let mut swap_count = 0;
        loop {
            let from = self.reads.partition_point(|(found, ..)| *found < value);
            for (_, _, at) in self.reads[from..].iter().take_while(|(found, ..)| *found == value) {
                let (op, _, span) = actions[*at];
                all.push(Effect { op, span, value });
            }
            let Some(swap) = self.swaps.get(value) else { break };
            let (op, Action::Swap(_, to), span) = actions[swap] else { break };
            value = to;
            all.push(Effect { op, span, value });
            swap_count += 1;
        }
        swap_count
    }
}

/// The operations that certainly took effect.
struct Certain {
    certain: Vec<bool>,
    /// For an operation of unknown outcome, the one that found its value, by index.
    finders: Vec<u32>,
}

/// Marks the operations of known outcome, those that set the values they found, and so on. Fails if no operation set
/// a value that was found.
fn certain(actions: &[TimedAction], setters: &ByValue) -> Result<Certain, Zones> {
    let mut certain: Vec<bool> =
        actions.iter().map(|(_, _, span)| span.returned != NEVER).collect();
    let mut finders = vec![NONE; actions.len()];
    let mut found: Vec<(Value, usize)> = vec![];
    for (at, (_, action, _)) in actions.iter().enumerate().filter(|(at, _)| certain[*at]) {
        if let Action::Read(value) | Action::Swap(value, _) = action {
            found.push((*value, at));
        }
    }
    while let Some((value, by)) = found.pop() {
        if value == 0 {
            continue;
        }
        let Some(at) = setters.get(value) else {
            return Err(Zones::Broken(finders_of(&finders, by).map(|at| actions[at].0).collect()));
        };
        if !std::mem::replace(&mut certain[at], true) {
            finders[at] = by as u32;
            if let Action::Swap(from, _) = actions[at].1 {
                found.push((from, at));
            }
        }
    }
    Ok(Certain { certain, finders })
}

/// The operation, the one that found its value, the one that found that one's value, and so on.
fn finders_of(finders: &[u32], at: usize) -> impl Iterator<Item = usize> {
    let finder = |at: &usize| finders.get(*at).filter(|by| **by != NONE).map(|by| *by as usize);
    std::iter::successors(Some(at), finder)
}

/// The block of the effects after index `from`. Fails if they are not possible in this order.
fn block(all: &[Effect], from: usize) -> Result<Block, Zones> {
    let effects = &all[from..];
    let mut now = 0;
    for effect in effects {
        now = effect.span.invoked.max(now);
        if now > effect.span.returned {
            return Err(Zones::Broken(operations(effects)));
        }
    }
    Ok(Block {
        from,
        to: all.len(),
        earliest_return: effects.iter().map(|e| e.span.returned).min().unwrap_or(NEVER),
        latest_call: effects.iter().map(|e| e.span.invoked).max().unwrap_or(0),
    })
}

fn operations(effects: &[Effect]) -> Vec<usize> {
    effects.iter().map(|effect| effect.op).filter(|op| *op != usize::MAX).collect()
}

/// A linearization in which each operation takes effect as early as possible.
struct Linearization {
    effects: Vec<Effect>,
    /// In order of effect.
    blocks: Vec<Block>,
    /// The register's values, each with the time at which it was set.
    values: Vec<(u64, Value)>,
}

/// Orders the blocks. If that is impossible, returns the operations in conflict.
fn linearize_blocks(effects: Vec<Effect>, mut blocks: Vec<Block>) -> Result<Linearization, Zones> {
    let conflict = |a: &Block, b: &Block| {
        let both = [&effects[a.from..a.to], &effects[b.from..b.to]];
        Zones::Broken(both.into_iter().flat_map(operations).collect())
    };
    let mut forward: Vec<Block> = blocks.iter().copied().filter(Block::is_forward).collect();
    forward.sort_unstable_by_key(|b| (b.earliest_return, b.latest_call));
    for pair in forward.windows(2) {
        if pair[0].latest_call > pair[1].earliest_return {
            return Err(conflict(&pair[0], &pair[1]));
        }
    }
    for block in blocks.iter().filter(|block| !block.is_forward()) {
        let before = forward.partition_point(|zone| zone.earliest_return < block.latest_call);
        let around = before.checked_sub(1).map(|at| &forward[at]);
        if let Some(zone) = around.filter(|zone| block.earliest_return < zone.latest_call) {
            return Err(conflict(zone, block));
        }
    }
    // Each block takes effect as early as possible. A backward zone that could start inside a forward one follows
    // it.
    blocks.sort_by_key(|block| {
        if block.is_forward() { (block.earliest_return, true) } else { (block.latest_call, false) }
    });
    let mut now = 0;
    let mut values = Vec::<(u64, Value)>::with_capacity(effects.len());
    for effect in blocks.iter().flat_map(|block| &effects[block.from..block.to]) {
        now = effect.span.invoked.max(now);
        if now > effect.span.returned {
            return Err(Zones::Undecided);
        }
        if values.last().is_none_or(|(_, value)| *value != effect.value) {
            values.push((now, effect.value));
        }
    }
    Ok(Linearization { effects, blocks, values })
}

/// The compare-and-sets that missed although the register had the expected value during the whole call, as value and
/// interval.
fn unplaced_misses(actions: &[TimedAction], values: &[(u64, Value)]) -> Vec<(Value, Interval)> {
    let missed = actions.iter().filter(|(_, _, span)| span.returned != NEVER);
    let missed = missed.filter_map(|(_, action, span)| match action {
        Action::Missed(value) => Some((*value, *span)),
        _ => None,
    });
    let unplaced_misses = missed.filter(|(value, span)| {
        // From the value that is current at the call to the last one set by the return. No value occurs twice, so
        // two entries are different values.
        let ended = values.partition_point(|(since, _)| *since < span.invoked);
        let started = values.partition_point(|(since, _)| *since <= span.returned);
        matches!(&values[ended.saturating_sub(1)..started], [(_, only)] if only == value)
    });
    unplaced_misses.collect()
}
