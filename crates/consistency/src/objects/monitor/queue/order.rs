//! Finds a linearization of a queue's operations if each element is enqueued once, in O(n log n). It serves as a
//! proof.
//!
//! An operation that found the queue empty takes effect at a time at which the queue can be empty. These times
//! divide the history into phases, and each element is enqueued and dequeued within one phase. Within a phase, an
//! element precedes another one if its enqueue or dequeue returned before that of the other one was called. The next
//! element is always one without a predecessor.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use crate::objects::models::{ContainerCall, Found};
use crate::objects::{NEVER, Op, spans};

/// The positions of a call and its return among all events.
type Span = (u32, u32);

/// An element with its enqueue and its dequeue.
struct Element {
    enqueue: usize,
    dequeue: Option<usize>,
    enters: Span,
    leaves: Span,
}

/// Returns `None` if no order exists or an element is enqueued more than once.
pub(super) fn order(ops: &[Op<ContainerCall>]) -> Option<Vec<usize>> {
    let spans = spans(ops);
    let (mut empty, mut by_value): (Vec<usize>, BTreeMap<i64, [Option<usize>; 2]>) =
        Default::default();
    for (at, op) in ops.iter().enumerate() {
        let known = match op.call {
            ContainerCall::Put(value) => by_value.entry(value).or_default().get_mut(0),
            ContainerCall::Take(Found::Value(value)) => {
                by_value.entry(value).or_default().get_mut(1)
            }
            ContainerCall::Take(Found::Nothing) => {
                empty.push(at);
                continue;
            }
            // This dequeue need not have happened.
            ContainerCall::Take(Found::Unknown) => continue,
            ContainerCall::Peek(_) => return None,
        };
        if known?.replace(at).is_some() {
            return None;
        }
    }
    let mut elements = Vec::with_capacity(by_value.len());
    for [enqueue, dequeue] in by_value.into_values() {
        let enqueue = enqueue?;
        let put = spans[enqueue];
        let leaves = dequeue.map_or((NEVER, NEVER), |at| spans[at]);
        // The enqueue must take effect before the dequeue.
        let enters = (put.0, put.1.min(leaves.1));
        let leaves = (leaves.0.max(put.0), leaves.1);
        if dequeue.is_some() || enters.1 != NEVER {
            elements.push(Element { enqueue, dequeue, enters, leaves });
        }
    }
    let cuts = cuts(&elements, empty.into_iter().map(|at| (spans[at], at)))?;
    let phase = |instant: u32| cuts.partition_point(|(cut, _)| *cut < instant);
    let mut phases: Vec<Vec<Element>> = (0..=cuts.len()).map(|_| vec![]).collect();
    for element in elements {
        phases[phase(element.enters.0).max(phase(element.leaves.0))].push(element);
    }
    let mut order = Vec::with_capacity(ops.len());
    let mut empty = cuts.iter();
    for elements in phases {
        interleave(&in_order(elements)?, &mut order);
        order.extend(empty.next().map(|(_, at)| *at));
    }
    Some(order)
}

/// For each operation that found the queue empty, the first event after which it can be empty; ascending.
fn cuts(
    elements: &[Element],
    empty: impl Iterator<Item = (Span, usize)>,
) -> Option<Vec<(u32, usize)>> {
    let presence = |e: &Element| (e.enters.1 < e.leaves.0).then_some((e.enters.1, e.leaves.0));
    let mut present: Vec<Span> = elements.iter().filter_map(presence).collect();
    present.sort_unstable();
    let mut full: Vec<Span> = vec![];
    for (from, until) in present {
        match full.last_mut() {
            Some((_, end)) if from < *end => *end = until.max(*end),
            _ => full.push((from, until)),
        }
    }
    let cut = |((call, end), at): (Span, usize)| {
        let before = full.partition_point(|(from, _)| *from < call).checked_sub(1);
        let cut = before.map_or(call, |before| full[before].1.max(call));
        (cut < end).then_some((cut, at))
    };
    let mut cuts = empty.map(cut).collect::<Option<Vec<_>>>()?;
    cuts.sort_unstable();
    Some(cuts)
}

/// Sorts the elements so that each one follows its predecessors. Returns `None` if that is impossible.
fn in_order(mut elements: Vec<Element>) -> Option<Vec<Element>> {
    elements.sort_unstable_by_key(|element| element.enters.0);
    // The remaining elements by the return of their enqueue, or of their dequeue.
    let by = |end: fn(&Element) -> u32| {
        let ends = elements.iter().enumerate().map(|(at, element)| Reverse((end(element), at)));
        ends.collect::<BinaryHeap<_>>()
    };
    let mut enqueue_return = by(|e| e.enters.1);
    let mut dequeue_return = by(|e| e.leaves.1);
    let mut is_left = vec![true; elements.len()];
    let mut next = 0;
    let mut candidates = BinaryHeap::new();
    let mut order = Vec::with_capacity(is_left.len());
    while order.len() < elements.len() {
        let first = |ends: &mut BinaryHeap<Reverse<(u32, usize)>>| {
            while ends.peek().is_some_and(|Reverse((_, at))| !is_left[*at]) {
                ends.pop();
            }
            ends.peek().map(|Reverse((end, _))| *end)
        };
        let enqueue_return = first(&mut enqueue_return)?;
        let dequeue_return = first(&mut dequeue_return)?;
        while let Some(element) = elements.get(next).filter(|e| e.enters.0 <= enqueue_return) {
            candidates.push(Reverse((element.leaves.0, next)));
            next += 1;
        }
        let Reverse((_, at)) =
            candidates.pop().filter(|Reverse((called, _))| *called <= dequeue_return)?;
        is_left[at] = false;
        order.push(at);
    }
    let mut elements: Vec<Option<Element>> = elements.into_iter().map(Some).collect();
    order.into_iter().map(|at| elements[at].take()).collect()
}

/// Adds the enqueues and dequeues of the elements, each as early as possible.
fn interleave(elements: &[Element], order: &mut Vec<usize>) {
    let mut enqueued_at = 0;
    let mut dequeued_at = 0;
    let mut instants = Vec::with_capacity(2 * elements.len());
    for element in elements {
        enqueued_at = element.enters.0.max(enqueued_at);
        dequeued_at = element.leaves.0.max(dequeued_at).max(enqueued_at);
        instants.push((enqueued_at, false, element.enqueue));
        instants.extend(element.dequeue.map(|dequeue| (dequeued_at, true, dequeue)));
    }
    // The sort is stable, so operations at equal times stay in the order of their elements.
    instants.sort_by_key(|(instant, leaves, _)| (*instant, *leaves));
    order.extend(instants.into_iter().map(|(_, _, at)| at));
}
