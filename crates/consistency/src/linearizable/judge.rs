//! Decides whether a register is linearizable, with the fastest algorithm for its operations.

use std::collections::HashSet;

use foldhash::fast::RandomState;

use super::model::{Action, Cell, Op, Value};
use super::numbers::Numbers;
use super::unset;
use super::zones::{self, Zones};
use crate::Budget;
use crate::objects::{self, Answer, proof};

/// Judges a register with an initial value. Each touch has the value found, the value set, and the times of
/// invocation and return. A touch that neither found nor set a value is ignored.
pub fn judge_touches(
    initial: i64,
    touches: impl Iterator<Item = (Option<i64>, Option<i64>, u64, Option<u64>)>,
    budget: &mut Budget,
) -> Answer {
    let mut values = Numbers::new(Some(initial), touches.size_hint().0);
    let mut indexes = vec![];
    let mut ops = vec![];
    for (place, (found, set, invoked, returned)) in touches.enumerate() {
        let action = match (found.map(|v| values.number(v)), set.map(|v| values.number(v))) {
            (Some(found), Some(set)) => Action::Swap(found, set),
            (Some(found), None) => Action::Read(found),
            (None, Some(set)) => Action::Write(set),
            (None, None) => continue,
        };
        indexes.push(place);
        ops.push(Op { call: action, invoked, returned });
    }
    let place = |at: usize| indexes.get(at).copied().unwrap_or(0);
    match judge(ops, budget) {
        Answer::No(at) => Answer::No(place(at)),
        Answer::GaveUp(at) => Answer::GaveUp(place(at)),
        other => other,
    }
}

/// Whether the operations have a linearization; `budget` bounds the search, if one is needed.
pub(super) fn judge(ops: Vec<Op>, budget: &mut Budget) -> Answer {
    match zones::judge(&ops) {
        Zones::Linearizable => Answer::Yes.proven(budget, |budget| match zones::order(&ops) {
            Some(order) => proof::confirm(&Cell, &ops, Some(order)),
            None => objects::prove(&Cell, &ops, budget),
        }),
        Zones::Broken(culprits) => Answer::No(zones::first_broken(&ops, culprits)),
        Zones::Undecided => {
            let unset = unset::judge(&ops, |before| search(before, budget));
            unset.unwrap_or_else(|| search(ops, budget))
        }
    }
}

/// Default memory limit for the search on one register, in bytes (approximate).
const MEMORY: usize = 240 << 20;

/// Searches for a linearization.
pub(super) fn search(mut ops: Vec<Op>, budget: &mut Budget) -> Answer {
    // The search treats operations with equal calls alike, so all values that no operation observes become one.
    let observed: HashSet<Value, RandomState> =
        ops.iter().filter_map(|op| op.call.observed()).collect();
    let number = |value| if observed.contains(&value) { value } else { Value::MAX };
    if !budget.proves() {
        for op in &mut ops {
            op.call = op.call.renumbered(number);
        }
    }
    let mut search_budget = budget.with_memory_limit(budget.bytes(MEMORY));
    let answer = objects::search(&Cell, &ops, &mut search_budget);
    budget.steps = search_budget.steps;
    answer
}

/// Limits for trying every order: operations, then steps.
pub(super) const BRUTE_FORCE_OPS: usize = 16;
const BRUTE_FORCE_STEPS: u64 = 200;

/// Whether the operations are known to have no linearization.
pub(super) fn is_illegal(ops: &[Op], budget: &mut Budget) -> bool {
    // For a few operations, trying every order is faster than preparing a better algorithm.
    let brute_force = (ops.len() <= BRUTE_FORCE_OPS)
        .then(|| proof::explains(&Cell, ops, BRUTE_FORCE_STEPS))
        .flatten();
    if let Some(is_legal) = brute_force {
        return !is_legal;
    }
    match zones::judge(ops) {
        Zones::Linearizable => false,
        Zones::Broken(_) => true,
        Zones::Undecided => {
            unset::exists(ops) || matches!(search(ops.to_vec(), budget), Answer::No(_))
        }
    }
}
