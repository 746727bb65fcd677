//! Explains why a history has no linearization: the longest partial one, where it became impossible, and the faults
//! near that point.

mod text;

use std::collections::BTreeMap;
use std::fmt::Write as _;

use serde::{Deserialize, Serialize};

use super::Limits;
use super::partial::{Partial, end, longest};
use super::units::{instant, span};
use crate::objects::{Object, Op};

/// An operation of the explanation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Operation {
    /// The process that invoked it.
    pub process: u64,
    /// The operation, as displayed.
    pub label: String,
    /// The time of invocation, in nanoseconds.
    pub invoked: u64,
    /// The time of return, in nanoseconds; `None`: the outcome is unknown.
    pub returned: Option<u64>,
    /// The line in the history file.
    pub line: Option<usize>,
}

/// A fault of the drill.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Fault {
    /// The displayed name.
    pub name: String,
    /// The start, in nanoseconds.
    pub from: u64,
    /// The end, in nanoseconds; `None`: the fault was not healed.
    pub to: Option<u64>,
}

/// An operation's place in the partial linearization.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Point {
    /// The index of the operation.
    pub operation: usize,
    /// A time between its invocation and its return, in nanoseconds. Times never decrease along the order.
    pub at: u64,
}

/// The interval in which the history became impossible to linearize.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Interval {
    /// The last event up to which a linearization exists, in nanoseconds.
    pub from: u64,
    /// The return at which none exists any more, in nanoseconds.
    pub to: u64,
    /// The index of the operation that returned at `to`.
    pub operation: usize,
}

/// A fault near the interval.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Near {
    /// The index of the fault.
    pub fault: usize,
    /// How long before the interval it ended, in nanoseconds; 0: it overlaps the interval.
    pub before: u64,
}

/// The explanation of a history without a linearization.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Timeline {
    /// A one-sentence summary.
    pub sentence: String,
    /// The operations, in input order.
    pub operations: Vec<Operation>,
    /// The operations of each process, by time of invocation.
    pub rows: BTreeMap<u64, Vec<usize>>,
    /// The longest partial linearization.
    pub order: Vec<Point>,
    /// Unplaced operations of known outcome that were invoked before any other unplaced one returned.
    pub stuck: Vec<usize>,
    /// Unplaced operations of known outcome that were invoked after another unplaced one returned.
    pub later: Vec<usize>,
    /// Where the history became impossible; `None`: a linearization exists.
    pub interval: Option<Interval>,
    /// All faults of the drill.
    pub faults: Vec<Fault>,
    /// The faults that overlap the interval, or else the last one before it.
    pub near: Vec<Near>,
    /// Whether the search was complete. If not, a longer partial linearization may exist, and the history may have
    /// become impossible later.
    pub exact: bool,
}

/// Explains a history. `calls[i]` belongs to `operations[i]`; surplus operations are ignored.
pub fn timeline<O: Object>(
    object: &O,
    calls: &[O::Call],
    mut operations: Vec<Operation>,
    faults: Vec<Fault>,
    limits: Limits,
) -> Timeline {
    operations.truncate(calls.len());
    let given = calls.iter().zip(&operations);
    let ops: Vec<Op<O::Call>> = given
        .map(|(call, op)| Op { call: call.clone(), invoked: op.invoked, returned: op.returned })
        .collect();
    assemble(longest(object, &ops, limits), operations, faults)
}

/// The part of [`timeline`] that does not depend on the object, and is therefore compiled only once.
fn assemble(found: Partial, operations: Vec<Operation>, faults: Vec<Fault>) -> Timeline {
    let span = |op: &Operation| Op { call: (), invoked: op.invoked, returned: op.returned };
    let ops: Vec<Op<()>> = operations.iter().map(span).collect();
    let order = points(&ops, &found.order);
    let (stuck, later) = unplaced(&ops, &found.order);
    let interval = found.broken.map(|at| interval(&ops, at));
    let near = interval.map_or_else(Vec::new, |interval| near(&faults, interval));
    let mut rows: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
    for (at, op) in operations.iter().enumerate() {
        rows.entry(op.process).or_default().push(at);
    }
    for row in rows.values_mut() {
        row.sort_by_key(|at| (operations[*at].invoked, *at));
    }
    let exact = found.exact;
    let sentence = String::new();
    let mut timeline =
        Timeline { sentence, operations, rows, order, stuck, later, interval, faults, near, exact };
    timeline.sentence = text::sentence(&timeline);
    timeline
}

/// Gives each operation the earliest time that the order allows: the latest invocation up to it.
fn points<C>(ops: &[Op<C>], order: &[usize]) -> Vec<Point> {
    let mut now = 0;
    let mut place = |operation: usize| {
        now = ops[operation].invoked.max(now);
        Point { operation, at: now }
    };
    order.iter().map(|at| place(*at)).collect()
}

fn unplaced<C>(ops: &[Op<C>], order: &[usize]) -> (Vec<usize>, Vec<usize>) {
    let mut has = vec![false; ops.len()];
    order.iter().for_each(|at| has[*at] = true);
    let left: Vec<usize> =
        (0..ops.len()).filter(|at| !has[*at] && ops[*at].returned.is_some()).collect();
    let barrier = left.iter().filter_map(|at| end(&ops[*at])).min().unwrap_or(u64::MAX);
    left.into_iter().partition(|at| ops[*at].invoked <= barrier)
}

/// At equal times, calls come before returns, and returns are in input order.
fn interval<C>(ops: &[Op<C>], operation: usize) -> Interval {
    let to = end(&ops[operation]).unwrap_or(u64::MAX);
    let calls = ops.iter().map(|op| op.invoked).filter(|t| *t <= to);
    let returns = ops.iter().enumerate().filter_map(|(at, op)| Some((end(op)?, at)));
    let returns = returns.filter(|event| *event < (to, operation)).map(|(t, _)| t);
    Interval { from: calls.chain(returns).max().unwrap_or(to), to, operation }
}

fn near(faults: &[Fault], interval: Interval) -> Vec<Near> {
    let ended = |fault: &Fault| fault.to.unwrap_or(u64::MAX).max(fault.from);
    let started = faults.iter().enumerate().filter(|(_, fault)| fault.from <= interval.to);
    let before =
        started.map(|(at, f)| Near { fault: at, before: interval.from.saturating_sub(ended(f)) });
    let (over, past): (Vec<Near>, Vec<Near>) = before.partition(|near| near.before == 0);
    if over.is_empty() {
        past.into_iter().min_by_key(|n| n.before).into_iter().collect()
    } else {
        over
    }
}

/// Formats the explanation as text, one line for each operation of the partial linearization.
pub fn text(timeline: &Timeline) -> String {
    let start = timeline.operations.iter().map(|op| op.invoked).min().unwrap_or(0);
    let mut text = format!("{}\n", timeline.sentence);
    for (place, point) in timeline.order.iter().enumerate() {
        let op = text::name(&timeline.operations[point.operation]);
        let _ = writeln!(text, "  {:>3}. +{}: {op}", place + 1, instant(point.at - start));
    }
    for (word, list) in [("no place for", &timeline.stuck), ("not reached", &timeline.later)] {
        for at in list {
            let _ = writeln!(text, "  {word}: {}", text::name(&timeline.operations[*at]));
        }
    }
    text
}
