//! Explains why a history is not linearizable: finds a small subset of its operations that has no linearization
//! either, in bounded time (delta debugging: Zeller & Hildebrandt, "Simplifying and isolating failure-inducing
//! input").
//!
//! The subset is a proof by itself. Observations can always be removed, since that never makes a legal history
//! illegal. Other operations, or whole groups of them, are removed only if the model guarantees the same
//! ([`Object::unseen`], [`Object::group`]).

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::{Answer, Budget, Object, Op, events};

/// Time limit for shrinking. The operations are a proof at any time.
const TIME_LIMIT: Duration = Duration::from_secs(2);

/// A small subset of a history that is not linearizable.
#[derive(Debug, Clone)]
pub struct Evidence<C> {
    /// Operations without a linearization, each with its index in the input, in input order. Those that had not
    /// returned at the violation have an unknown outcome.
    pub culprits: Vec<(usize, Op<C>)>,
    /// The number of operations that returned before the violation: the longest linearizable prefix.
    pub explained: usize,
    /// Whether no single operation can be removed. False if time or steps ran out.
    pub is_minimal: bool,
}

/// The operations that were invoked before operation `at` returned, including `at`, and the number of those that
/// returned before. Operations that returned later have an unknown outcome.
pub fn prefix<C: Clone>(ops: &[Op<C>], at: usize) -> (Vec<(usize, Op<C>)>, usize) {
    let mut kept: BTreeMap<usize, Op<C>> = BTreeMap::new();
    let mut returned: usize = 0;
    for (op, returns) in events(ops) {
        match (returns, kept.get_mut(&op)) {
            (false, _) => drop(kept.insert(op, Op { returned: None, ..ops[op].clone() })),
            (true, Some(known)) => {
                known.returned = ops[op].returned;
                if op == at {
                    break;
                }
                returned += 1;
            }
            (true, None) => {}
        }
    }
    (kept.into_iter().collect(), returned)
}

/// Finds evidence for a history that is illegal since the return of `at`. `judge` judges parts of the history.
pub fn find<O: Object>(
    object: &O,
    ops: &[Op<O::Call>],
    at: usize,
    judge: impl Fn(&[Op<O::Call>], &mut Budget) -> Answer,
    budget: Budget,
) -> Evidence<O::Call> {
    let (mut left, explained) = prefix(ops, at);
    // An observation of unknown outcome reveals nothing.
    left.retain(|(_, op)| op.returned.is_some() || !object.observes(&op.call));
    let deadline = budget.proof_deadline(TIME_LIMIT);
    let budget = budget.without_proofs();
    let mut shrinker = Shrinker { object, left, judge, deadline, budget };
    let is_minimal = shrinker.shrink();
    Evidence { culprits: shrinker.left, explained, is_minimal }
}

/// The smallest unit of removal: a group or one operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Unit {
    Group(i64),
    One(usize),
}

struct Shrinker<'a, O: Object, J> {
    object: &'a O,
    left: Vec<(usize, Op<O::Call>)>,
    judge: J,
    deadline: Instant,
    budget: Budget,
}

impl<O: Object, J: Fn(&[Op<O::Call>], &mut Budget) -> Answer> Shrinker<'_, O, J> {
    fn shrink(&mut self) -> bool {
        let mut chunk = self.units().len().div_ceil(2).max(1);
        loop {
            let units = self.units();
            let before = self.left.len();
            for removed in units.rchunks(chunk) {
                if self.budget.steps == 0 || Instant::now() >= self.deadline {
                    return false;
                }
                self.try_without(removed);
            }
            if chunk == 1 && self.left.len() == before {
                return true;
            }
            chunk = (chunk / 2).max(1);
        }
    }

    fn units(&self) -> Vec<Unit> {
        let mut units: Vec<Unit> = vec![];
        let unseen = unseen(self.object, &self.left);
        for (place, (at, op)) in self.left.iter().enumerate() {
            let is_removable = self.object.observes(&op.call) || unseen.get(place) == Some(&true);
            units.extend(self.object.group(&op.call).map(Unit::Group));
            units.extend(is_removable.then_some(Unit::One(*at)));
        }
        units.sort_unstable();
        units.dedup();
        units
    }

    /// Removes these units if the rest is still illegal, and with them all operations between them that are no
    /// longer observed. `removed` is ascending.
    fn try_without(&mut self, removed: &[Unit]) {
        let is_removed = |unit: Unit| removed.binary_search(&unit).is_ok();
        let is_retained = |(at, op): &&(usize, Op<O::Call>)| {
            !is_removed(Unit::One(*at))
                && !self.object.group(&op.call).is_some_and(|g| is_removed(Unit::Group(g)))
        };
        let mut remaining: Vec<_> = self.left.iter().filter(is_retained).cloned().collect();
        if let (Some(Unit::One(first)), Some(Unit::One(last))) = (removed.first(), removed.last()) {
            let mut unseen = unseen(self.object, &remaining).into_iter();
            remaining.retain(|(at, _)| {
                let is_unseen = unseen.next() == Some(true);
                !is_unseen || at < first || at > last
            });
        }
        if remaining.len() == self.left.len() {
            return;
        }
        let ops: Vec<Op<O::Call>> = remaining.iter().map(|(_, op)| op.clone()).collect();
        let mut budget = self.budget.up_to(1_000_000);
        let all = budget.steps;
        if matches!((self.judge)(&ops, &mut budget), Answer::No(_)) {
            self.left = remaining;
        }
        let spent = (all - budget.steps).max(ops.len() as u64);
        self.budget.steps = self.budget.steps.saturating_sub(spent);
    }
}

/// Calls [`Object::unseen`] for these operations.
fn unseen<O: Object>(object: &O, ops: &[(usize, Op<O::Call>)]) -> Vec<bool> {
    object.unseen(&ops.iter().map(|(_, op)| &op.call).collect::<Vec<_>>())
}
