//! Explains why a register is not linearizable: the reason, and the smallest history found in bounded time.

use super::judge::is_illegal;
use super::model::{Action, Cell, Op};
use super::reason::{ExcessSwaps, Reason, Stale, found_value};
use super::shrink::shrink;
use super::{Register, RegisterResult, text};
use crate::explanation::Explanation;
use crate::names::NamedRecord;
use crate::objects::proof;
use crate::operations::may_take_effect;
use crate::{Budget, Code, Finding, describe};
use firedrill_record::history::{Call, Key, Operation, Record, Time};

/// The finding for a register that is not linearizable; the search found no linearization up to the return of
/// operation `at`.
pub fn finding(
    named: NamedRecord,
    key: Key,
    result: &RegisterResult,
    at: usize,
    budget: Budget,
) -> Finding {
    let NamedRecord { record, names } = named;
    let register = &result.register;
    let subset = proof(register, at, budget);
    let found = find_reason(record, key, &subset, register)
        .or_else(|| find_reappearing_value(&subset, register));
    let (blamed, reason) = found.unwrap_or_else(|| {
        let last = subset.operations.last().copied().unwrap_or(register.operations[at]);
        (last, find_excess_swaps(register, at).map_or(Reason::Unexplained, Reason::ExcessSwaps))
    });
    let refutation = match budget.proves().then(|| proof::refute(&Cell, &subset.ops)).transpose() {
        Ok(refutation) => refutation,
        Err(why) => {
            return Finding::new(Code::Unproven, text::defect(key, why, names))
                .about(format!("k{key}"))
                .with_operations(named, subset.operations.iter().copied());
        }
    };
    let fault = describe::during(record, blamed);
    let failed = failed_write(record, key, blamed);
    Finding::new(
        reason.code(),
        text::broken(named.record.clock(), key, blamed, &reason, fault, names),
    )
    .about(format!("k{key}"))
    .during(fault)
    .with_evidence([text::unexplained(subset.operations.len(), result.operations)])
    .with_operations(named, subset.operations.iter().copied())
    .with_evidence(failed.map(|o| describe::failed_write(named, o)))
    .with_evidence(assumed_swap(&subset).map(|o| text::assumed_swap(o, names)))
    .with_evidence(refutation.map(String::from))
    .with_explanations(budget.draws().then(|| explanation(named, &subset)).flatten())
}

/// Returns a compare-and-set whose effect the proof assumes, because the operations before it were left out.
fn assumed_swap<'a>(subset: &Register<'a>) -> Option<&'a Operation> {
    let mut both = subset.ops.iter().zip(&subset.operations);
    let is_assumed = |(op, o): &(&Op, &&Operation)| {
        matches!((op.call, &o.call), (Action::Write(_), Call::Cas { .. }))
    };
    both.find(is_assumed).map(|(_, o)| *o)
}

fn explanation(named: NamedRecord, subset: &Register) -> Option<Explanation> {
    let calls: Vec<Action> = subset.ops.iter().map(|op| op.call).collect();
    describe::explain(named, &Cell, &calls, &subset.operations)
}

/// A small subset of the register's operations that has no linearization by itself.
pub(super) fn proof<'a>(register: &Register<'a>, at: usize, budget: Budget) -> Register<'a> {
    let prefix_ops = prefix(register, at);
    let all = prefix_ops.ops.len();
    let subset = shrink(prefix_ops, budget);
    // The evidence must be illegal by itself. A history that was shrunk is, since each step of the shrinker checks
    // it.
    if subset.ops.len() < all || is_illegal(&subset.ops, &mut budget.clone()) {
        return subset;
    }
    shrink(register.clone(), budget)
}

/// The operations that were invoked before operation `at` returned.
fn prefix<'a>(register: &Register<'a>, at: usize) -> Register<'a> {
    let end = register.ops[at].returned.unwrap_or(u64::MAX);
    let mut kept = Register::default();
    for (op, o) in register.ops.iter().zip(&register.operations) {
        if op.invoked <= end {
            // An operation that returned later is still pending here: it may take effect or not.
            let returned = op.returned.filter(|t| *t <= end);
            if returned.is_none() && matches!(op.call, Action::Read(_) | Action::Missed(_)) {
                continue;
            }
            kept.operations.push(o);
            kept.ops.push(Op { returned, ..*op });
        }
    }
    kept
}

/// Finds the most common violations: a value that no operation wrote, a value read before its write, a stale read.
/// Returns the operation that shows it.
fn find_reason<'a>(
    record: &'a Record,
    key: Key,
    subset: &Register<'a>,
    all: &Register,
) -> Option<(&'a Operation, Reason<'a>)> {
    let sets = |op: &Op, value| match op.call {
        Action::Write(v) | Action::Swap(_, v) => v == value,
        _ => false,
    };
    for (op, o) in subset.ops.iter().zip(&subset.operations) {
        let (Action::Read(value) | Action::Swap(value, _)) = op.call else { continue };
        let Some(end) = op.returned else { continue };
        let setters: Vec<_> = subset.ops.iter().filter(|w| sets(w, value)).collect();
        let mut all_setters = all.ops.iter().filter(|w| sets(w, value)).peekable();
        let is_written = all_setters.peek().is_some();
        if value != 0 && all_setters.all(|w| w.invoked > end) {
            let reason = match (is_written, failed_write(record, key, o)) {
                (true, _) => Reason::Early,
                (false, Some(write)) => Reason::Aborted(write),
                (false, None) => Reason::Invented,
            };
            return Some((o, reason));
        }
        // A read is stale if another write was acknowledged, or another value read, after the last write of its
        // value had ended.
        let last_set_at = setters.iter().map(|w| w.returned.unwrap_or(u64::MAX)).max().unwrap_or(0);
        let other = |w: &Op| match w.call {
            Action::Read(v) => v != value,
            Action::Write(_) | Action::Swap(..) => !sets(w, value),
            Action::Missed(_) => false,
        };
        let overwriters = subset.ops.iter().zip(&subset.operations).filter(|(w, _)| {
            other(w) && w.invoked >= last_set_at && w.returned.is_some_and(|t| t < op.invoked)
        });
        if let Some((w, by)) = overwriters.max_by_key(|(w, _)| w.returned) {
            let ago = op.invoked.saturating_sub(w.returned.unwrap_or(0));
            return Some((o, Reason::Stale(Stale { ago, by, order: None })));
        }
    }
    None
}

/// A write of the value that this operation found, if all writes of that value were reported as failed.
fn failed_write<'a>(record: &'a Record, key: Key, found: &Operation) -> Option<&'a Operation> {
    let found = found_value(found)?;
    let mut writes = record.operations.iter().filter(|o| match o.call {
        Call::Write { key: write_key, value } | Call::Cas { key: write_key, to: value, .. } => {
            (write_key, value) == (key, found)
        }
        _ => false,
    });
    let first = writes.next()?;
    std::iter::once(first).chain(writes).all(|o| !may_take_effect(o)).then_some(first)
}

/// Finds a read that returns a value although a later one was acknowledged before it. The order of the two values
/// follows from other reads: a client read the first value before a client read the second. Each value was written
/// once.
fn find_reappearing_value<'a>(
    subset: &Register<'a>,
    all: &Register,
) -> Option<(&'a Operation, Reason<'a>)> {
    let reads: Vec<_> = subset
        .ops
        .iter()
        .zip(&subset.operations)
        .filter_map(|(op, o)| match op.call {
            Action::Read(value) => Some((value, op.invoked, op.returned?, *o)),
            _ => None,
        })
        .collect();
    let is_set_once = |value| {
        let sets =
            |op: &&Op| matches!(op.call, Action::Write(v) | Action::Swap(_, v) if v == value);
        all.ops.iter().filter(sets).count() == 1
    };
    for (value, invoked, _, o) in &reads {
        for (op, by) in subset.ops.iter().zip(&subset.operations) {
            let (Action::Write(other), Some(end)) = (op.call, op.returned) else { continue };
            if other == *value || end >= *invoked || !is_set_once(*value) || !is_set_once(other) {
                continue;
            }
            let pairs = reads.iter().flat_map(|a| reads.iter().map(move |b| (a, b)));
            let mut ordered = pairs.filter(|(a, b)| a.0 == *value && b.0 == other && a.2 < b.1);
            let Some((first, then)) = ordered.next() else { continue };
            let order = Some([first.3, then.3]);
            return Some((o, Reason::Stale(Stale { ago: invoked - end, by, order })));
        }
    }
    None
}

/// Finds a value that was replaced more often than it can have been set in the same time, such as a lock that was
/// acquired more often than released. A full proof may need hundreds of operations.
fn find_excess_swaps(register: &Register, at: usize) -> Option<ExcessSwaps> {
    let (Action::Swap(value, _), Some(end)) = (register.ops[at].call, register.ops[at].returned)
    else {
        return None;
    };
    let mut swap_starts = vec![];
    let mut write_ends = vec![];
    for op in &register.ops {
        let found_the_value = matches!(op.call, Action::Swap(from, _) if from == value);
        if found_the_value && op.returned.is_some_and(|returned| returned <= end) {
            swap_starts.push(op.invoked);
        }
        if op.call.sets() == Some(value) && op.invoked <= end {
            write_ends.push(op.returned.unwrap_or(u64::MAX));
        }
    }
    swap_starts.sort_unstable();
    write_ends.sort_unstable();

    // Between two swaps that found the value, another operation must have set it, so n swaps need n - 1 writes. This
    // finds the shortest interval with fewer.
    for (swaps, &from) in (1..).zip(swap_starts.iter().rev()) {
        let writes = write_ends.len() - write_ends.partition_point(|returned| *returned < from);
        if writes < swaps - 1 {
            let value = found_value(register.operations[at]);
            return Some(ExcessSwaps {
                from: Time(from),
                to: Time(end),
                value,
                found: swaps,
                set: writes,
            });
        }
    }
    None
}
