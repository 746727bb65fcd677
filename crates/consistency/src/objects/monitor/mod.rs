//! Monitors judge stacks and priority queues in O(n log n) if each value is put once, similar to Lee & Mathur,
//! "Efficient decrease-and-conquer linearizability monitoring" (arXiv 2410.04581): they remove values that certainly
//! do not affect the verdict, until none is left.
//!
//! This implementation also supports unknown outcomes:
//! - A put of unknown outcome need not have happened if its value was never found: an order stays legal without it.
//!   If the value was found, the put returned at the very end.
//! - A take of a known value with unknown outcome also returned at the very end. There, "taken" and "never taken"
//!   are the same.
//! - Takes with an unknown value are assigned to values that must have been taken. If the result has an order, the
//!   history is linearizable. It is illegal if there are too few such takes, or if any number of them, starting at
//!   the first such call, would not suffice. Otherwise, the monitor does not decide.

mod cover;
mod elements;
pub(crate) mod log;
mod priority;
pub(crate) mod queue;
mod stack;
pub(crate) mod store;
mod unknown;

use std::collections::HashMap;

use super::models::{ContainerCall, Found};
use super::{Answer, NEVER, Op};
use crate::Budget;
use elements::{Elements, View};
use unknown::Keys;

/// The verdict of a monitor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// There is a linearization.
    Linearizable,
    /// There is none. The history is illegal at the return of this operation, given by its index in the input.
    Broken {
        /// The operation.
        at: usize,
        /// Whether the history is known to be legal up to the previous return.
        exact: bool,
    },
    /// A value was put more than once, or the values of takes are unknown.
    Undecided,
}

/// Judges a stack.
pub fn stack(ops: &[Op<ContainerCall>]) -> Verdict {
    decide(ops, false, stack::is_legal, stack::keys)
}

/// Judges a priority queue.
pub fn priority(ops: &[Op<ContainerCall>], smallest_first: bool) -> Verdict {
    decide(ops, smallest_first, priority::is_legal, priority::keys)
}

/// Judges a first-in-first-out queue.
pub fn queue(ops: &[Op<ContainerCall>]) -> Verdict {
    match queue::judge_prefix(ops) {
        PrefixVerdict::Legal => return Verdict::Linearizable,
        PrefixVerdict::Undecided => return Verdict::Undecided,
        PrefixVerdict::Broken => {}
    }
    let ends = ops.iter().enumerate().filter_map(|(at, op)| Some((op.returned?, at)));
    let mut returns: Vec<(u64, usize)> = ends.collect();
    returns.sort_unstable();
    let (first, exact) = first_broken(returns.len(), |number| {
        let end = returns[number];
        let invoked_ops = ops.iter().enumerate().filter(|(_, op)| op.invoked <= end.0);
        let until = |(at, op): (usize, &Op<ContainerCall>)| Op {
            returned: op.returned.filter(|returned| (*returned, at) <= end),
            ..*op
        };
        queue::judge_prefix(&invoked_ops.map(until).collect::<Vec<_>>())
    });
    Verdict::Broken { at: returns.get(first).map_or(0, |r| r.1), exact }
}

/// The verdict on a prefix of the history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PrefixVerdict {
    Legal,
    Broken,
    Undecided,
}

/// Number of attempts to assign values to takes.
const ATTEMPTS: u32 = 30;

fn decide(
    ops: &[Op<ContainerCall>],
    smallest_first: bool,
    is_legal: fn(&View) -> bool,
    keys: Keys,
) -> Verdict {
    let Some(elements) = Elements::new(ops, smallest_first) else { return Verdict::Undecided };
    let judge = |events: u32| {
        let Some(mut view) = elements.view(events, false) else { return PrefixVerdict::Broken };
        let unknown = elements.unknown(events);
        if unknown.is_empty() {
            return if is_legal(&view) { PrefixVerdict::Legal } else { PrefixVerdict::Broken };
        }
        if !unknown::assign(&mut view, unknown, keys, 0) {
            return PrefixVerdict::Broken;
        }
        if is_legal(&view) {
            return PrefixVerdict::Legal;
        }
        if !elements.view(events, true).is_some_and(|lenient| is_legal(&lenient)) {
            return PrefixVerdict::Broken;
        }
        // The assignment was a guess, so another one may still succeed.
        let is_legal_with = |attempt| {
            let view = elements.view(events, false);
            view.is_some_and(|mut view| {
                unknown::assign(&mut view, unknown, keys, attempt) && is_legal(&view)
            })
        };
        if (1..ATTEMPTS).any(is_legal_with) {
            PrefixVerdict::Legal
        } else {
            PrefixVerdict::Undecided
        }
    };
    match judge(elements.events) {
        PrefixVerdict::Legal => return Verdict::Linearizable,
        PrefixVerdict::Undecided => return Verdict::Undecided,
        PrefixVerdict::Broken => {}
    }
    let until = |number: usize| judge(elements.returns[number].0 + 1);
    let (first, exact) = first_broken(elements.returns.len(), until);
    Verdict::Broken { at: elements.returns.get(first).map_or(0, |r| r.1 as usize), exact }
}

/// The verdict of a monitor that judges the given number of events at the start of a history. `spans` has the positions
/// of each operation's call and return among the events.
fn find_first_violation(spans: &[(u32, u32)], judge: impl Fn(u32) -> PrefixVerdict) -> Verdict {
    match judge(NEVER) {
        PrefixVerdict::Legal => return Verdict::Linearizable,
        PrefixVerdict::Undecided => return Verdict::Undecided,
        PrefixVerdict::Broken => {}
    }
    let ends = spans.iter().enumerate().map(|(at, span)| (span.1, at));
    let mut returns: Vec<(u32, usize)> = ends.filter(|(end, _)| *end != NEVER).collect();
    returns.sort_unstable();
    let (first, exact) = first_broken(returns.len(), |number| judge(returns[number].0 + 1));
    Verdict::Broken { at: returns.get(first).map_or(0, |r| r.1), exact }
}

/// The first return at which the history is illegal, and whether it is known to be legal at the previous one. Uses
/// bisection, since an illegal prefix stays illegal.
fn first_broken(returns: usize, judge: impl Fn(usize) -> PrefixVerdict) -> (usize, bool) {
    let (mut low, mut high) = (0, returns.saturating_sub(1));
    while low < high {
        let middle = low + (high - low) / 2;
        match judge(middle) {
            PrefixVerdict::Broken => high = middle,
            PrefixVerdict::Legal | PrefixVerdict::Undecided => low = middle + 1,
        }
    }
    (low, low.checked_sub(1).is_none_or(|before| judge(before) == PrefixVerdict::Legal))
}

/// Step limit for a search that only has to find the first violation.
const FIRST_VIOLATION_STEPS: u64 = 500_000;

/// Combines the verdict of a monitor with a search, if the verdict does not suffice.
pub fn with_search(
    verdict: Verdict,
    budget: &mut Budget,
    search: impl FnOnce(&mut Budget) -> Answer,
) -> Answer {
    match verdict {
        Verdict::Linearizable => Answer::Yes,
        Verdict::Broken { at, exact: true } => Answer::No(at),
        Verdict::Broken { at, exact: false } => {
            match search(&mut budget.up_to(FIRST_VIOLATION_STEPS)) {
                Answer::No(first) => Answer::No(first),
                _ => Answer::No(at),
            }
        }
        Verdict::Undecided => search(budget),
    }
}
