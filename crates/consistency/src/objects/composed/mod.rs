//! Objects composed of parts, with operations that access several parts at once: registers in transactions, or a set
//! that is read as a whole.
//!
//! Linearizability is local (Herlihy & Wing): if each operation accesses one part, each part can be judged
//! separately. Operations on several parts couple them, but between two such operations the parts are still
//! independent. So this search branches only over the order of operations on several parts. For each order, it keeps
//! the possible states of each part, not every combination of them. With unknown outcomes, there would be too many
//! combinations.
//!
//! The search advances from return to return, and operations take effect as late as possible, as in the general
//! [search](super::search()). An operation on several parts takes effect before a return only if it shares a part
//! with the returning operation, or with another operation that does. An observation takes effect as soon as it
//! matches all possible states. If two branches have applied the same operations, and one allows no additional state
//! in any part, it is dropped.
//!
//! A narrowed search keeps only some of the possible states. It can prove that a history is legal, but not that it
//! is illegal. [`judge`] describes how the two modes are combined. A step explores one possible state of a part. The
//! memory for the states between two returns is bounded.

mod branch;
mod joint;
mod order;
mod part;
#[cfg(test)]
mod tests;

use std::cell::Cell;
use std::collections::{HashMap, VecDeque};
use std::rc::Rc;

use branch::{Branch, Front, Step, record_step};
pub use joint::Joint;
use part::{Case, Part};
pub use part::{Touch, Value};

use super::{Answer, Budget, Object, Op, events, proof, search};
use crate::mask::Mask;

/// Charges steps to the budget in batches, and limits how many states are kept.
pub struct Meter<'a> {
    budget: &'a mut Budget,
    taken: u64,
    is_exhausted: bool,
    /// The maximum number of states kept for each part, and of branches.
    width: usize,
    /// Whether any were dropped because of this limit.
    is_narrow: bool,
}

/// Number of general search steps that take about as long as one step here.
const STEP_COST: u64 = 4;

/// Number of steps between two checks of the budget.
const BUDGET_CHECK_INTERVAL: u64 = 1 << 10;

impl Meter<'_> {
    /// Counts a step. Returns false if the budget is used up.
    fn step(&mut self) -> bool {
        self.steps(1)
    }

    fn steps(&mut self, more: usize) -> bool {
        self.taken += more as u64;
        if self.taken >= BUDGET_CHECK_INTERVAL {
            self.charge_budget();
        }
        !self.is_exhausted
    }

    /// Keeps the entries that used the fewest unknown operations.
    fn keep<T>(&mut self, all: &mut Vec<T>, used: impl Fn(&T) -> usize) {
        if all.len() > self.width {
            self.is_narrow = true;
            all.sort_by_key(used);
            all.truncate(self.width);
        }
    }

    fn charge_budget(&mut self) {
        let taken = STEP_COST * std::mem::take(&mut self.taken);
        self.budget.slice(taken, |remaining| *remaining = 0);
        self.is_exhausted |= self.budget.is_spent();
    }
}

/// An operation on several parts that has not returned, or never will.
struct Open {
    op: u32,
    effect: Joint,
    /// The slot that represents it in a branch; `None` if its outcome is unknown.
    slot: Option<u32>,
    /// An earlier operation of unknown outcome with the same effect.
    same: Option<u32>,
    /// The part in which it did not match at the last attempt.
    mismatch: Cell<u32>,
}

/// The operation that returns now.
#[derive(Clone, Copy)]
enum Target {
    Local { part: u32, slot: u32 },
    Joint { slot: u32 },
}

/// The search over orders of operations on several parts.
struct Search<'a> {
    parts: Vec<Part>,
    open: Vec<Open>,
    branches: Vec<Branch>,
    meter: Meter<'a>,
    memory: usize,
    /// The steps of all branches, if an order is requested.
    steps_taken: Option<Vec<Step>>,
    event: u32,
}

/// Steps per operation in the first round, the growth factor for each further round, and the number of rounds.
const STEPS_PER_OP: u64 = 128;
const GROWTH: u64 = 8;
const ROUNDS: u32 = 8;

/// Number of states kept in the first round of the narrowed search, and the growth factor for each further round.
const WIDTH: usize = 8;
const WIDENING: usize = 4;

/// Number of branches tried for each one that is kept.
const TRIED_PER_KEPT: usize = 4;

/// Default memory limit for branches, in bytes (approximate).
const MEMORY: usize = 512 << 20;

/// Judges operations on an object with `parts` parts; `joint` returns the effect of an operation on them.
///
/// Three searches take turns, with longer turns in each round. The first one is narrowed: a history with unknown
/// outcomes often has many linearizations, and one is enough. The second one keeps all states, so it can prove that
/// there is none. The third one is the general search, which is faster if the parts have few different values.
pub fn judge<O: Object>(
    object: &O,
    ops: &[Op<O::Call>],
    parts: usize,
    joint: impl Fn(&Op<O::Call>) -> Joint,
    budget: &mut Budget,
) -> Answer {
    let mut steps = STEPS_PER_OP.saturating_mul(ops.len() as u64);
    let mut width = WIDTH;
    let mut furthest = 0;
    for _ in 0..ROUNDS {
        for kept in [Some(width), Some(usize::MAX), None] {
            let mut round_budget = budget.up_to(steps);
            let allowed = round_budget.steps;
            let answer = match kept {
                Some(kept) => walk(ops, parts, &joint, kept, &mut round_budget),
                None => Some((search(object, ops, &mut round_budget), None)),
            };
            budget.steps = budget.steps.saturating_sub(allowed - round_budget.steps);
            match answer {
                Some((Answer::GaveUp(at), _)) => furthest = at,
                Some((answer, Some(path))) => {
                    return answer.proven(budget, |budget| {
                        proof::confirm(
                            object,
                            ops,
                            order::complete(ops, parts, &joint, &path, budget),
                        )
                    });
                }
                Some((answer, None)) => return answer,
                None => {}
            }
            if budget.is_spent() {
                return Answer::GaveUp(furthest);
            }
        }
        steps = steps.saturating_mul(GROWTH);
        width *= WIDENING;
    }
    Answer::GaveUp(furthest)
}

/// The operations on several parts that took effect, each with the event before which it did.
type Path = Vec<(u32, u32)>;

/// Returns the answer, and the order if the history is legal. Returns `None` if a narrowed search found no
/// linearization, which proves nothing.
fn walk<C>(
    ops: &[Op<C>],
    parts: usize,
    joint: impl Fn(&Op<C>) -> Joint,
    width: usize,
    budget: &mut Budget,
) -> Option<(Answer, Option<Path>)> {
    let events = events(ops);
    let mut end = vec![u32::MAX; ops.len()];
    for (rank, (op, returns)) in (0..).zip(&events) {
        if *returns {
            end[*op] = rank;
        }
    }
    let first = Branch {
        done: Mask::default(),
        used: vec![],
        parts: std::iter::repeat_n(Rc::new(vec![Case::default()]), parts).collect(),
        cases: parts,
        last_step: 0,
    };
    let mut search = Search {
        parts: (0..parts).map(|_| Part::default()).collect(),
        open: vec![],
        branches: vec![first],
        memory: budget.bytes(MEMORY),
        steps_taken: budget.proves().then(Vec::new),
        meter: Meter { budget, taken: 0, is_exhausted: false, width, is_narrow: false },
        event: 0,
    };
    let mut targets: HashMap<usize, Target> = HashMap::new();
    for (op, returns) in events {
        if !returns {
            let target = search.call(op as u32, joint(&ops[op]), end[op]);
            targets.extend(target.map(|target| (op, target)));
        } else if let Some(target) = targets.remove(&op) {
            search.returns(target);
        }
        if search.is_exhausted() {
            return Some((Answer::GaveUp(op), None));
        }
        if search.branches.is_empty() {
            search.meter.charge_budget();
            return (!search.meter.is_narrow).then_some((Answer::No(op), None));
        }
        search.event += 1;
    }
    search.meter.charge_budget();
    Some((Answer::Yes, Some(search.path())))
}

/// Whether an operation with this effect is possible in all states that a part has in this branch.
fn matches_all_cases(branch: &Branch, part: u32, touch: Touch) -> bool {
    branch.parts[part as usize].iter().all(|case| touch.after(case.value).is_some())
}

impl Search<'_> {
    fn is_exhausted(&self) -> bool {
        self.meter.is_exhausted
            || self.branches.iter().map(Branch::bytes).sum::<usize>() > self.memory
    }

    /// Handles the call of an operation. `end` is the event of its return, or `u32::MAX` if its outcome is unknown.
    /// Returns the target for its return, if it has one.
    fn call(&mut self, op: u32, effect: Joint, end: u32) -> Option<Target> {
        if let ([(part, touch)], None) = (effect.touches.as_slice(), effect.others) {
            return self.call_local(*part, *touch, end);
        }
        if end == u32::MAX {
            self.open_unknown(op, effect);
            return None;
        }
        let is_free = |slot: &u32| self.open.iter().all(|open| open.slot != Some(*slot));
        let slot = (0..).find(is_free)?;
        self.open.push(Open { op, effect, slot: Some(slot), same: None, mismatch: Cell::new(0) });
        self.settle_branches();
        Some(Target::Joint { slot })
    }

    /// Like [`call`](Search::call), for an operation on one part.
    fn call_local(&mut self, part: u32, touch: Touch, end: u32) -> Option<Target> {
        let part_state = &mut self.parts[part as usize];
        if end == u32::MAX {
            // An observation of unknown outcome says nothing.
            if !touch.observes() {
                part_state.open_unknown(touch);
            }
            return None;
        }
        let slot = part_state.open(touch, end);
        if touch.observes() {
            for branch in &mut self.branches {
                let cases = Rc::make_mut(&mut branch.parts[part as usize]);
                for case in cases.iter_mut() {
                    part_state.settle(case);
                }
                cases.sort_unstable();
            }
        }
        Some(Target::Local { part, slot })
    }

    /// Handles the call of an operation on several parts whose outcome is unknown. Ignores an observation.
    fn open_unknown(&mut self, op: u32, effect: Joint) {
        if effect.observes() {
            return;
        }
        let has_same_effect = |open: &&Open| open.slot.is_none() && open.effect == effect;
        let same = self.open.iter().rev().find(has_same_effect).map(|open| open.op);
        self.open.push(Open { op, effect, slot: None, same, mismatch: Cell::new(0) });
    }

    /// Settles each branch. The observations take effect before the next event.
    fn settle_branches(&mut self) {
        let mut branches = std::mem::take(&mut self.branches);
        for branch in &mut branches {
            self.settle(branch, self.event + 1);
        }
        self.branches = branches;
    }

    /// Applies the observations that match all possible states.
    fn settle(&mut self, branch: &mut Branch, event: u32) {
        for open in &self.open {
            let Some(slot) = open.slot else { continue };
            if branch.done.has(slot) {
                continue;
            }
            // The part that did not match at the last attempt probably still does not, so it is tried first.
            let last_mismatch = open.mismatch.get();
            if let Some(touch) = open.effect.touch(last_mismatch)
                && !matches_all_cases(branch, last_mismatch, touch)
            {
                continue;
            }
            if !open.effect.observes() {
                continue;
            }
            let mismatch = open
                .effect
                .each(self.parts.len() as u32)
                .find(|(part, touch)| !matches_all_cases(branch, *part, *touch));
            if let Some((part, _)) = mismatch {
                open.mismatch.set(part);
                continue;
            }
            branch.done.set(slot);
            record_step(&mut self.steps_taken, branch, open.op, event);
        }
    }

    /// Handles a return: the operation has taken effect in all remaining branches.
    fn returns(&mut self, target: Target) {
        self.branches = self.advance_branches(target);
        match target {
            Target::Local { part, slot } => self.parts[part as usize].close(slot),
            Target::Joint { slot } => self.open.retain(|open| open.slot != Some(slot)),
        }
        self.meter.keep(&mut self.branches, |branch| branch.used.len());
        self.settle_branches();
    }

    /// Takes the branches, and extends them breadth-first with open operations until the target has taken effect.
    /// Returns the branches in which it has. Stops early at the limits of the meter and of the memory.
    fn advance_branches(&mut self, target: Target) -> Vec<Branch> {
        let relevant = self.relevant(target);
        let mut seen = Front::default();
        let mut after = Front::default();
        // The second value is the last operation if it has an unknown outcome and no other operation has used its
        // effect yet, as in a part.
        let mut queue: VecDeque<(Branch, Option<usize>)> =
            std::mem::take(&mut self.branches).into_iter().map(|branch| (branch, None)).collect();
        let mut tried: usize = 0;
        let mut bytes: usize = 0;
        while let Some((mut branch, unused_unknown)) = queue.pop_front() {
            tried += 1;
            if tried / TRIED_PER_KEPT > self.meter.width && !after.is_empty() {
                self.meter.is_narrow = true;
                break;
            }
            bytes += branch.bytes();
            self.meter.is_exhausted |= bytes > self.memory;
            if !self.meter.step() {
                break;
            }

            if let Target::Joint { slot } = target
                && branch.done.has(slot)
            {
                branch.done.clear(slot);
                after.add(branch, &mut self.meter);
                continue;
            }
            if !seen.add(branch.clone(), &mut self.meter) {
                continue;
            }
            if let Target::Local { part, slot } = target {
                // The target follows an unused unknown operation only if that one accesses its part.
                let is_next =
                    unused_unknown.is_none_or(|at| self.open[at].effect.touch(part).is_some());
                if is_next && let Some(forced) = self.force_local(&branch, part, slot) {
                    after.add(forced, &mut self.meter);
                }
                if branch.parts[part as usize].iter().all(|case| case.is_done(slot)) {
                    continue; // no other operation has to take effect first
                }
            }

            for at in &relevant {
                if unused_unknown.is_none_or(|unused_unknown| self.is_next(unused_unknown, *at)) {
                    queue.extend(self.join(&branch, *at));
                }
            }
        }
        after.all()
    }

    /// The branch after the operation in this slot of a part has taken effect. `None`: it cannot take effect.
    fn force_local(&mut self, branch: &Branch, part: u32, slot: u32) -> Option<Branch> {
        let part_state = &self.parts[part as usize];
        let cases = part_state.force(&branch.parts[part as usize], slot, &mut self.meter);
        if cases.is_empty() {
            return None;
        }
        let mut after = branch.clone();
        after.put(part, cases);
        Some(after)
    }

    /// The operations that may have to take effect before this return. All others share no part with the returning
    /// operation, directly or through others, so they can take effect later.
    fn relevant(&self, target: Target) -> Vec<usize> {
        let mut relevant: Vec<usize> = vec![];
        let mut others: Vec<usize> = (0..self.open.len()).collect();
        let mut add = |relevant: &mut Vec<usize>, is_relevant: &dyn Fn(&Open) -> bool| {
            others.retain(|at| {
                let is_relevant = is_relevant(&self.open[*at]);
                relevant.extend(is_relevant.then_some(*at));
                !is_relevant
            });
        };
        add(&mut relevant, &|open| match target {
            Target::Local { part, .. } => open.effect.touch(part).is_some(),
            Target::Joint { slot } => open.slot == Some(slot),
        });
        let mut next = 0;
        while let Some(at) = relevant.get(next).copied() {
            add(&mut relevant, &|open| open.effect.overlaps(&self.open[at].effect));
            next += 1;
        }
        relevant
    }

    /// Whether operation `at` must follow the unknown operation `unused_unknown`. If the two could be swapped, one
    /// order is enough.
    fn is_next(&self, unused_unknown: usize, at: usize) -> bool {
        let unused_unknown = &self.open[unused_unknown];
        let open = &self.open[at];
        unused_unknown.effect.overlaps(&open.effect)
            || open.slot.is_none() && unused_unknown.op < open.op
    }

    /// Applies an operation on several parts. Returns `None` if it cannot take effect or already has. The second
    /// value is the operation if its outcome is unknown and no other operation has used its effect yet.
    fn join(&mut self, branch: &Branch, at: usize) -> Option<(Branch, Option<usize>)> {
        let open = &self.open[at];
        let is_idle = match (open.slot, open.same) {
            (Some(slot), _) => branch.done.has(slot),
            (None, same) => {
                let is_used = |op: u32| branch.used.binary_search(&op).is_ok();
                is_used(open.op) || same.is_some_and(|same| !is_used(same))
            }
        };
        if is_idle {
            return None;
        }
        let mut after = branch.clone();
        for (part, touch) in open.effect.each(self.parts.len() as u32) {
            let part_state = &self.parts[part as usize];
            let cases = &after.parts[part as usize];
            if let Some(joined) = part_state.join(cases, touch, &mut self.meter) {
                if joined.is_empty() {
                    return None;
                }
                after.put(part, joined);
            }
        }
        match open.slot {
            Some(slot) => after.done.set(slot),
            None => {
                let place = after.used.partition_point(|op| *op < open.op);
                after.used.insert(place, open.op);
            }
        }
        record_step(&mut self.steps_taken, &mut after, open.op, self.event);
        let is_unknown = open.slot.is_none();
        self.settle(&mut after, self.event);
        // An operation that took effect as a result uses the unknown one.
        let unused_unknown = (is_unknown && after.done == branch.done).then_some(at);
        Some((after, unused_unknown))
    }

    /// The operations that took effect in the first branch, each with the event before which it did.
    fn path(&self) -> Path {
        let steps = self.steps_taken.as_deref().unwrap_or_default();
        let before = |path: u32| steps.get((path as usize).checked_sub(1)?);
        let last = self.branches.first().and_then(|branch| before(branch.last_step));
        let path = std::iter::successors(last, |step| before(step.before));
        let mut path: Vec<_> = path.map(|step| (step.op, step.event)).collect();
        path.reverse();
        path
    }
}
