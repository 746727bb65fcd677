//! Counters that only go up, with additions of different amounts whose outcomes are unknown. The general search
//! distinguishes which of them took effect, and soon has too many combinations.
//!
//! This search tracks only the sum. Together with the known additions that have taken effect, it determines the
//! total of the unknown ones. The counter never decreases, so a state whose sum exceeds the value of a pending read
//! is impossible, and the pending read with the lowest value is next. So between two returns, the search only moves
//! from one value to be read to the next one: with known additions in flight, and with unknown ones for the
//! difference, as few as possible. It records the unknown additions that it uses, and verifies the resulting order.
//! If it fails even with an unlimited supply of unknown additions, the history is illegal. Otherwise, this search
//! does not decide.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::rc::Rc;

use foldhash::fast::RandomState;

use super::{Counter, CounterCall, find_out_of_bounds};
use crate::objects::prepared::{Event, InFlight, NONE, Prepared};
use crate::objects::{Answer, Budget, Op, proof, search};

/// Steps per operation for the general search, which runs first and usually suffices.
const GENERAL_STEPS_PER_OP: u64 = 50;

/// Maximum number of combinations tried for one sum.
const COMBINATIONS_MAX: u32 = 1_000;

/// Maximum number of paths followed from the same position and sum that differ in the additions they used.
const REVISITS_MAX: usize = 16;

/// Approximate size of a path in bytes.
const NODE_BYTES: usize = 200;

/// Default memory limit for paths, in bytes (approximate).
const MEMORY: usize = 448 << 20;

/// Judges a counter.
pub fn judge_counter(counter: &Counter, ops: &[Op<CounterCall>], budget: &mut Budget) -> Answer {
    let general_steps =
        GENERAL_STEPS_PER_OP.saturating_mul(ops.len() as u64).max(100 * GENERAL_STEPS_PER_OP);
    let mut general_budget =
        if has_mixed_unknown_amounts(ops) { budget.up_to(general_steps) } else { *budget };
    let allowed = general_budget.steps;
    let answer = search(counter, ops, &mut general_budget);
    budget.steps -= allowed - general_budget.steps;
    if !matches!(answer, Answer::GaveUp(_)) {
        return answer;
    }
    if let Some(out_of_bounds) = find_out_of_bounds(counter, ops) {
        return Answer::No(out_of_bounds.at);
    }
    if budget.is_spent() {
        return answer;
    }
    judge_sums(counter, ops, budget).unwrap_or_else(|| search(counter, ops, budget))
}

/// Like [`judge_counter`], but [`Answer::No`] does not necessarily name the first violation.
pub fn decide_counter(counter: &Counter, ops: &[Op<CounterCall>], budget: &mut Budget) -> Answer {
    match decide(counter, ops, budget) {
        Some(Ok(())) => Answer::Yes,
        Some(Err(at)) => Answer::No(at),
        None => search(counter, ops, budget),
    }
}

/// Whether the counter is linearizable; if not, the last operation at whose return a path was left. `None`:
/// undecided.
fn decide(
    counter: &Counter,
    ops: &[Op<CounterCall>],
    budget: &mut Budget,
) -> Option<Result<(), usize>> {
    let prepared = Prepared::new(counter, ops).ok()?;
    let mut sums = Sums::new(ops, &prepared)?;
    if sums.is_broken(counter, budget)? {
        return Some(Err(sums.deepest.1));
    }
    sums.find_order(counter, budget)?.then_some(Ok(()))
}

/// Whether there are unknown additions of different amounts.
fn has_mixed_unknown_amounts(ops: &[Op<CounterCall>]) -> bool {
    let mut unknown =
        ops.iter().filter(|op| op.returned.is_none()).filter_map(|op| match op.call {
            CounterCall::Add(by) if by != 0 => Some(by),
            _ => None,
        });
    let first = unknown.next();
    unknown.any(|by| Some(by) != first)
}

/// Judges a counter by its sums. Returns `None` if they do not decide, or if the counter can decrease or has other
/// operations than additions and reads. The operation in [`Answer::No`] is the first one with a proof; an earlier
/// return may already be illegal.
pub(in crate::objects) fn judge_sums(
    counter: &Counter,
    ops: &[Op<CounterCall>],
    budget: &mut Budget,
) -> Option<Answer> {
    let Err(reached) = decide(counter, ops, budget)? else { return Some(Answer::Yes) };
    let mut returns: Vec<(u64, usize)> =
        ops.iter().enumerate().filter_map(|(at, op)| Some((op.returned?, at))).collect();
    returns.sort_unstable();
    let mut is_broken = |place: usize| {
        let end = returns[place];
        let invoked_ops = ops.iter().enumerate().filter(|(_, op)| op.invoked <= end.0);
        let until = |(at, op): (usize, &Op<_>)| Op {
            returned: op.returned.filter(|t| (*t, at) <= end),
            ..*op
        };
        let invoked_ops: Vec<Op<_>> = invoked_ops.map(until).collect();
        let Ok(prepared) = Prepared::new(counter, &invoked_ops) else { return false };
        let broken =
            Sums::new(&invoked_ops, &prepared).and_then(|mut sums| sums.is_broken(counter, budget));
        broken == Some(true)
    };
    // An illegal prefix stays illegal, so the first one can be found by bisection. It is usually close to the last
    // return that was reached.
    let mut low = returns.iter().position(|(_, at)| *at == reached).unwrap_or(0);
    let mut high = returns.len().checked_sub(1)?;
    let mut step = 1;
    while low + step < high {
        if is_broken(low + step - 1) {
            high = low + step - 1;
            break;
        }
        low += step;
        step *= 2;
    }
    while low < high {
        let middle = low + (high - low) / 2;
        if is_broken(middle) {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    Some(Answer::No(returns[low].1))
}

/// A path through the history.
struct Node {
    event: u32,
    sum: i64,
    /// The operations in flight that have taken effect, by slot.
    settled: u64,
    /// The number of unknown additions used, by class.
    used: Rc<Vec<usize>>,
    /// The path that this one extends, and the operations that took effect since then.
    before: usize,
    taken: Vec<u32>,
    /// The number of unknown additions among them.
    cost: usize,
    /// If set, only the continuations with unknown additions are left to try at this return. They are many and
    /// rarely needed.
    rest: bool,
}

impl Node {
    /// Whether the operation in this slot has taken effect.
    fn is_settled(&self, slot: u32) -> bool {
        self.settled >> slot & 1 != 0
    }
}

/// By event, sum and settled operations: the unknown additions that earlier paths had used there.
type Visited = HashMap<(u32, i64, u64), Vec<Rc<Vec<usize>>>, RandomState>;

struct Sums<'a> {
    ops: &'a [Op<CounterCall>],
    prepared: &'a Prepared,
    /// The classes of unknown additions, the largest amount first.
    classes: Vec<(i64, usize)>,
    /// Whether a sum was out of reach only because earlier steps had used the additions it needs.
    ran_out: bool,
    /// Assumes an unlimited supply of unknown additions. If the search then fails, the history is illegal.
    unlimited: bool,
    /// The latest return that was reached: its event and its operation.
    deepest: (u32, usize),
}

/// The open decisions at a return.
struct Return<'a> {
    slot: u32,
    flights: &'a [InFlight],
    /// The pending reads, the lowest value first.
    reads: Vec<(i64, InFlight)>,
    /// The unknown additions called so far: amount, count and class, the largest amount first.
    unknown: Vec<(i64, usize, usize)>,
}

impl<'a> Sums<'a> {
    fn new(ops: &'a [Op<CounterCall>], prepared: &'a Prepared) -> Option<Sums<'a>> {
        let amount = |op: &Op<CounterCall>| match op.call {
            CounterCall::Add(by) => u64::try_from(by).ok(),
            CounterCall::Read(value) => value.checked_abs().map(|_| 0),
            CounterCall::AddAndGet(..) => None,
        };
        let all = ops.iter().try_fold(0_u64, |all, op| all.checked_add(amount(op)?))?;
        let slots = prepared.flights.iter().map(|flight| flight.slot).max().unwrap_or(0);
        if all > i64::MAX as u64 / 4 || slots >= u64::BITS {
            return None;
        }
        let by = |class: usize| match ops[prepared.classes[class].op as usize].call {
            CounterCall::Add(by) => by,
            _ => 0,
        };
        let mut classes: Vec<(i64, usize)> =
            (0..prepared.classes.len()).map(|c| (by(c), c)).collect();
        classes.sort_unstable_by_key(|(by, _)| Reverse(*by));
        Some(Sums { ops, prepared, classes, ran_out: false, unlimited: false, deepest: (0, 0) })
    }

    /// Whether the history is illegal even with an unlimited supply of unknown additions.
    fn is_broken(&mut self, counter: &Counter, budget: &mut Budget) -> Option<bool> {
        self.unlimited = true;
        let has_order = self.search(counter, budget)?;
        self.unlimited = false;
        Some(!has_order)
    }

    /// Whether a linearization is found. If unknown additions ran out in the first search, a second one follows more
    /// paths.
    fn find_order(&mut self, counter: &Counter, budget: &mut Budget) -> Option<bool> {
        let found = self.search(counter, budget)?;
        if found || !self.ran_out { Some(found) } else { self.search(counter, budget) }
    }

    /// Whether a linearization is found. If two paths reach the same position and sum with different unknown
    /// additions, only the first one is followed, unless additions are known to run out.
    fn search(&mut self, counter: &Counter, budget: &mut Budget) -> Option<bool> {
        let most = budget.bytes(MEMORY) / NODE_BYTES;
        let used = Rc::new(vec![0; self.classes.len()]);
        let event = 0;
        let settled = 0;
        let taken = vec![];
        let cost = 0;
        let rest = false;
        let sum = counter.initial;
        let mut waiting = vec![Node { event, sum, settled, used, before: 0, taken, cost, rest }];
        let mut seen = Visited::default();
        let mut paths: Vec<(usize, Vec<u32>)> = vec![(0, vec![])];
        while let Some(mut node) = waiting.pop() {
            match self.walk(&mut node) {
                Walk::AtReturn if node.rest => {}
                Walk::Overshot => continue,
                Walk::Ended if self.unlimited => return Some(true),
                Walk::Ended => {
                    let order = order_of_path(&paths, node);
                    return proof::holds(counter, self.ops, &order).then_some(true);
                }
                Walk::AtReturn => {
                    let seen = seen.entry((node.event, node.sum, node.settled)).or_default();
                    let used_no_more = |used: &Rc<Vec<usize>>| {
                        used.iter().zip(&*node.used).all(|(before, now)| before <= now)
                    };
                    let revisits = if self.ran_out && !self.unlimited { REVISITS_MAX } else { 1 };
                    if seen.len() >= revisits || seen.iter().any(used_no_more) {
                        continue;
                    }
                    seen.push(Rc::clone(&node.used));
                }
            }
            if waiting.len() + paths.len() > most || budget.is_spent() {
                return None;
            }
            if !node.rest {
                paths.push((node.before, std::mem::take(&mut node.taken)));
                node.before = paths.len() - 1;
            }
            let mut next = budget.slice(u64::MAX, |steps| self.after(&node, steps))?;
            // The most promising node must be last, since nodes are taken from the end.
            next.reverse();
            next.sort_by_key(|node| Reverse(node.cost));
            if !node.rest {
                waiting.push(Node { rest: true, ..node });
            }
            waiting.append(&mut next);
        }
        Some(false)
    }

    /// Advances until a decision is needed.
    fn walk(&self, node: &mut Node) -> Walk {
        while let Some(event) = self.prepared.events.get(node.event as usize) {
            match event {
                Event::Call(flight) => {
                    let slot_bit = 1 << flight.slot;
                    node.settled &= !slot_bit;
                    match self.ops[flight.op as usize].call {
                        CounterCall::Read(value) if value < node.sum => return Walk::Overshot,
                        CounterCall::Read(value) if value > node.sum => {}
                        CounterCall::Add(by) if by != 0 => {}
                        _ => {
                            node.settled |= slot_bit;
                            node.taken.push(flight.op);
                        }
                    }
                }
                Event::Return { slot, .. } if node.settled >> slot & 1 == 0 => {
                    return Walk::AtReturn;
                }
                Event::Return { slot, .. } => node.settled &= !(1 << slot),
            }
            node.event += 1;
        }
        Walk::Ended
    }

    /// The continuations past the return of this node: those without unknown additions, or the others if `rest` is
    /// set. `None`: there are too many.
    fn after(&mut self, node: &Node, steps: &mut u64) -> Option<Vec<Node>> {
        let Some(Event::Return { slot, op, from, to }) =
            self.prepared.events.get(node.event as usize)
        else {
            return Some(vec![]);
        };
        self.deepest = self.deepest.max((node.event, *op as usize));
        let flights = &self.prepared.flights[*from as usize..*to as usize];
        let is_open = |flight: &&InFlight| node.settled >> flight.slot & 1 == 0;
        let reads = flights.iter().filter(is_open).filter_map(|flight| {
            match self.ops[flight.op as usize].call {
                CounterCall::Read(value) => Some((value, *flight)),
                _ => None,
            }
        });
        let mut reads: Vec<_> = reads.collect();
        reads.sort_unstable_by_key(|(value, flight)| (*value, flight.op));
        let called = |(by, class): &(i64, usize)| {
            let since = &self.prepared.classes[*class].since;
            (*by, since.partition_point(|since| *since <= node.event), *class)
        };
        let unknown = if node.rest { self.classes.iter().map(called).collect() } else { vec![] };
        let at = Return { slot: *slot, flights, reads, unknown };
        let used = Rc::clone(&node.used);
        let taken = vec![];
        let mut next = vec![];
        self.advance_sum(&at, Node { used, taken, cost: 0, ..*node }, steps, &mut next)?;
        next.retain(|after| node.rest == (after.cost > 0));
        next.iter_mut().for_each(|after| after.rest = false);
        Some(next)
    }

    /// Applies the returning addition at once if that skips no pending read. Also advances to the next value to be
    /// read, and continues there. Adds the paths that get past the return to `next`. `None`: the steps ran out.
    fn advance_sum(
        &mut self,
        at: &Return,
        node: Node,
        steps: &mut u64,
        next: &mut Vec<Node>,
    ) -> Option<()> {
        let next_read = at.reads.iter().find(|(_, flight)| !node.is_settled(flight.slot));
        let due = next_read.map(|(value, _)| *value);
        let returning = at.flights.first()?;
        if let CounterCall::Add(by) = self.ops[returning.op as usize].call
            && due.is_none_or(|due| due >= node.sum + by)
        {
            let mut taken = node.taken.clone();
            taken.push(returning.op);
            let sum = node.sum + by;
            let settled = node.settled | 1 << returning.slot;
            let used = Rc::clone(&node.used);
            next.push(self.read(at, Node { sum, settled, used, taken, ..node }));
        }

        // Each way to reach the value of the next read: some known additions, and unknown ones for the remainder.
        let Some(due) = due else { return Some(()) };
        let mut subsets = vec![];
        self.known(at, &node, (0, due - node.sum, 0), steps, &mut subsets)?;
        for (chosen, remainder) in subsets {
            let Some((used, unknown)) = self.unknown(&at.unknown, &node.used, remainder) else {
                continue;
            };
            let mut settled = node.settled;
            let mut taken = node.taken.clone();
            for (place, flight) in at.flights.iter().enumerate() {
                if chosen >> place & 1 != 0 {
                    settled |= 1 << flight.slot;
                    taken.push(flight.op);
                }
            }
            taken.extend(&unknown);
            // With an unlimited supply, `unknown` is empty, but a remainder still needs at least one addition.
            let cost = node.cost + unknown.len().max(usize::from(remainder > 0));
            let after = self.read(at, Node { sum: due, settled, used, taken, cost, ..node });
            if after.is_settled(at.slot) {
                next.push(after);
            } else {
                self.advance_sum(at, after, steps, next)?;
            }
        }
        Some(())
    }

    /// Applies all pending reads of the current sum.
    fn read(&self, at: &Return, mut node: Node) -> Node {
        for (value, flight) in &at.reads {
            if *value == node.sum && node.settled >> flight.slot & 1 == 0 {
                node.settled |= 1 << flight.slot;
                node.taken.push(flight.op);
            }
        }
        node
    }

    /// Finds all sets of known additions in flight whose total does not exceed the missing amount, each with the
    /// remainder. Among equal amounts, the addition that returns first is used first. `so_far`: the next index, the
    /// missing amount, and the chosen additions.
    fn known(
        &self,
        at: &Return,
        node: &Node,
        so_far: (usize, i64, u64),
        steps: &mut u64,
        found: &mut Vec<(u64, i64)>,
    ) -> Option<()> {
        let (place, missing, chosen) = so_far;
        let Some(flight) = at.flights.get(place) else {
            // Every set counts as a step, useful or not: with many operations in flight, there are too many sets to
            // try them all.
            *steps = steps.checked_sub(1)?;
            if missing == 0 || node.rest {
                found.push((chosen, missing));
            }
            return Some(());
        };
        let has = |place: u32| {
            chosen >> place & 1 != 0 || node.settled >> at.flights[place as usize].slot & 1 != 0
        };
        if let CounterCall::Add(by) = self.ops[flight.op as usize].call
            && node.settled >> flight.slot & 1 == 0
            && by <= missing
            && (flight.same == NONE || has(flight.same))
        {
            let with = (place + 1, missing - by, chosen | 1 << place);
            self.known(at, node, with, steps, found)?;
        }
        self.known(at, node, (place + 1, missing, chosen), steps, found)
    }

    /// Finds unused unknown additions with this total, among those called so far.
    fn unknown(
        &mut self,
        called: &[(i64, usize, usize)],
        used: &Rc<Vec<usize>>,
        sum: i64,
    ) -> Option<(Rc<Vec<usize>>, Vec<u32>)> {
        if sum == 0 {
            return Some((Rc::clone(used), vec![]));
        }
        if self.unlimited {
            let all = called.iter().map(|(by, count, _)| (*by, *count)).collect::<Vec<_>>();
            let mut taken = vec![0; called.len()];
            let mut attempts = COMBINATIONS_MAX;
            let is_reachable =
                find_combination(sum, &all, &mut taken, &mut attempts) || attempts == 0;
            return is_reachable.then(|| (Rc::clone(used), vec![]));
        }
        let left = called.iter().map(|(by, count, class)| (*by, count - used[*class]));
        let left = left.collect::<Vec<_>>();
        let mut taken = vec![0; called.len()];
        if !find_combination(sum, &left, &mut taken, &mut { COMBINATIONS_MAX }) {
            let all = called.iter().map(|(by, count, _)| (*by, *count));
            let mut attempts = COMBINATIONS_MAX;
            self.ran_out = self.ran_out
                || find_combination(sum, &all.collect::<Vec<_>>(), &mut taken, &mut attempts)
                || attempts == 0;
            return None;
        }
        let mut used = Vec::clone(used);
        let mut ops = vec![];
        for ((_, class), count) in self.classes.iter().zip(taken) {
            let from = used[*class];
            used[*class] += count;
            ops.extend(&self.prepared.classes[*class].ops[from..from + count]);
        }
        Some((Rc::new(used), ops))
    }
}

/// The reason why a path stopped.
enum Walk {
    Ended,
    /// The sum exceeds the value of a pending read.
    Overshot,
    /// The returning operation has not taken effect.
    AtReturn,
}

/// All operations that took effect along a path.
fn order_of_path(paths: &[(usize, Vec<u32>)], last: Node) -> Vec<usize> {
    let mut parts = vec![&last.taken];
    let mut before = last.before;
    while before > 0 {
        let (earlier, taken) = &paths[before];
        parts.push(taken);
        before = *earlier;
    }
    parts.into_iter().rev().flatten().map(|op| *op as usize).collect()
}

/// Finds how many additions of each amount result in this sum. The amounts are in descending order.
fn find_combination(
    sum: i64,
    available: &[(i64, usize)],
    taken: &mut [usize],
    attempts: &mut u32,
) -> bool {
    let (Some(((by, count), others)), Some((first_taken, rest))) =
        (available.split_first(), taken.split_first_mut())
    else {
        return sum == 0;
    };
    let most = usize::try_from(sum / by).unwrap_or(usize::MAX).min(*count);
    (0..=most).rev().any(|n| {
        *first_taken = n;
        *attempts = attempts.saturating_sub(1);
        *attempts > 0 && find_combination(sum - by * n as i64, others, rest, attempts)
    })
}
