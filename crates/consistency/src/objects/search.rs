//! Searches for a linearization: just-in-time linearization (Lowe, "Testing for linearizability", after Wing & Gong,
//! "Testing and verifying concurrent objects").
//!
//! The search advances from event to event, and operations take effect as late as possible. Only when an operation
//! returns that has not taken effect, the search tries other operations before it: those in flight, and unknown ones
//! that were invoked earlier. Observations do not change the state, so they take effect as soon as it matches. A
//! node consists of the event, the operations in flight that have taken effect (one bit each), the object's state,
//! and the unknown operations that were used. If a node is reached again after using at least as many, it is
//! skipped.
//!
//! Operations with the same call and answer are interchangeable. Of unknown ones, only the number matters. Of those
//! in flight, the one that returns first takes effect first, and before any unknown one. This loses no
//! linearization: after swapping the two, each still takes effect between its call and its return.
//!
//! An unknown operation is tried only if the next operation depends on it. If the next one could also come first, or
//! overwrites the effect, the unknown one is tried later or left out. So if the last operation was an unknown one,
//! it is part of the node. An unknown operation that always leaves the same state is tried only if another operation
//! needs that state ([`Object::overwrites`], [`Object::needs`]).
//!
//! Time: a step tries one operation. Memory: the visited nodes and the current path are bounded ([`Budget`]).
//!
//! The depth-first and the breadth-first search take turns within one budget. Both drop a node only if another one
//! allows everything that it does, wherever the history ends. So the reported operation is the first whose return
//! leaves no valid order. Property tests compare this with every order of every prefix.

use super::breadth::BreadthFirst;
use super::depth::DepthFirst;
use super::space::{Progress, Space};
use super::{Answer, Budget, Object, Op, proof};

/// Steps that each search takes in the first round, before the other one continues: the minimum, and the number per
/// operation. The slices double with each round.
const SLICE: u64 = 2_000;
const SLICE_PER_OP: u64 = 8;

/// Default memory limit for both searches, in bytes (approximate).
const MEMORY: usize = 896 << 20;

/// Whether the operations have a linearization; `budget` bounds time and memory.
///
/// Two searches take turns, because neither is always faster. The depth-first search soon finds a linearization if
/// there is one. The breadth-first search soon proves that there is none, if few states are possible at a time.
pub fn search<O: Object>(object: &O, ops: &[Op<O::Call>], budget: &mut Budget) -> Answer {
    let space = match Space::new(object, ops) {
        Ok(space) => space,
        Err(op) => return Answer::GaveUp(op),
    };
    let (answer, choices) = take_turns(&space, budget);
    answer.proven(budget, |_| proof::confirm(object, ops, space.order(&choices)))
}

/// Proves that there is a linearization if another algorithm says so: finds one and verifies it.
pub fn prove<O: Object>(
    object: &O,
    ops: &[Op<O::Call>],
    budget: &mut Budget,
) -> Result<(), &'static str> {
    match search(object, ops, budget) {
        Answer::Yes => Ok(()),
        Answer::Unproven(why) => Err(why),
        Answer::No(_) | Answer::GaveUp(_) => proof::confirm(object, ops, None),
    }
}

/// A linearization. Returns `None` if none exists or the budget runs out. The budget must request a proof.
pub(super) fn order<O: Object>(
    object: &O,
    ops: &[Op<O::Call>],
    budget: &mut Budget,
) -> Option<Vec<usize>> {
    let space = Space::new(object, ops).ok()?;
    let (answer, choices) = take_turns(&space, budget);
    if answer != Answer::Yes {
        return None;
    }
    space.order(&choices)
}

/// The answer of the search that ends first, and its path to the end if a proof is requested.
fn take_turns<O: Object>(space: &Space<O>, budget: &mut Budget) -> (Answer, Vec<usize>) {
    let memory = budget.bytes(MEMORY);
    let records_path = budget.proves();
    let mut depth = Some(DepthFirst::new(space, memory));
    let mut breadth = Some(BreadthFirst::new(space, memory, records_path));
    let mut slice = SLICE.max(SLICE_PER_OP.saturating_mul(space.ops.len() as u64));
    let mut at = 0;
    loop {
        for depth_first in [true, false] {
            let progress = budget.slice(slice, |steps| {
                if depth_first {
                    depth.as_mut().map(|depth| depth.run(space, steps))
                } else {
                    breadth.as_mut().map(|breadth| breadth.run(space, steps))
                }
            });
            match progress {
                Some(Progress::Done(answer)) => {
                    let choices = if !depth_first {
                        breadth.map(|breadth| breadth.choices())
                    } else if records_path {
                        depth.map(|depth| depth.choices(space))
                    } else {
                        None
                    };
                    return (answer, choices.unwrap_or_default());
                }
                Some(Progress::OutOfMemory) if depth_first => depth = None,
                Some(Progress::OutOfMemory) => breadth = None,
                Some(Progress::OutOfSteps) | None => {}
            }
        }
        at = depth.as_ref().map_or(at, |depth| depth.deepest.1);
        if budget.is_spent() || (depth.is_none() && breadth.is_none()) {
            return (Answer::GaveUp(at), vec![]);
        }
        slice = slice.saturating_mul(2);
    }
}

/// The answers of the depth-first and the breadth-first search, each run alone.
#[cfg(test)]
pub fn alone<O: Object>(object: &O, ops: &[Op<O::Call>]) -> [Answer; 2] {
    let Ok(space) = Space::new(object, ops) else { return [Answer::GaveUp(0); 2] };
    let mut steps = u64::MAX;
    let done = |progress| match progress {
        Progress::Done(answer) => answer,
        Progress::OutOfSteps | Progress::OutOfMemory => Answer::GaveUp(0),
    };
    let depth = DepthFirst::new(&space, MEMORY).run(&space, &mut steps);
    [done(depth), done(BreadthFirst::new(&space, MEMORY, false).run(&space, &mut steps))]
}
