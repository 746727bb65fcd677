//! Judges first-in-first-out queues whose elements are enqueued once each, in O(n log n). There are four kinds of
//! violations, and no others (Henzinger, Sezgin and Vafeiadis, "Aspect-oriented linearizability proofs"; Bouajjani,
//! Emmi, Enea and Hamza, "On reducing linearizability to state reachability"): an element was never enqueued, an
//! element is dequeued twice, two elements are dequeued in the wrong order, or the queue is found empty although it
//! cannot have been.
//!
//! This implementation also supports unknown outcomes. An enqueue of unknown outcome happened if its element was
//! dequeued; otherwise it need not have happened. An unknown dequeue may have taken any element without a known
//! dequeue. Such an element must be gone before a later element is dequeued, and before the queue is found empty.
//! The earliest unknown dequeues are assigned to the elements with the earliest deadlines: if that fails, every
//! assignment does. So the monitor need not guess, as those for stacks and priority queues do.
//!
//! Memory: O(n).

mod order;

use std::collections::HashMap;

use foldhash::fast::RandomState;

use super::PrefixVerdict;
use crate::objects::Op;
use crate::objects::models::{ContainerCall, Found};

/// An operation on a queue, independent of its type.
pub(crate) trait QueueOperation {
    /// The call with its answer.
    fn call(&self) -> ContainerCall;
    /// Time of the call.
    fn invoked(&self) -> u64;
    /// Time of the return; [`NEVER`] if the outcome is unknown.
    fn returned(&self) -> u64;
}

impl QueueOperation for Op<ContainerCall> {
    fn call(&self) -> ContainerCall {
        self.call
    }
    fn invoked(&self) -> u64 {
        self.invoked
    }
    fn returned(&self) -> u64 {
        self.returned.unwrap_or(NEVER)
    }
}

/// Later than all times.
pub(crate) const NEVER: u64 = u64::MAX;

/// A reason why a queue has no linearization. The numbers are elements.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum QueueViolation {
    /// The element is dequeued twice.
    Twice(i64),
    /// The element is dequeued, but no operation enqueued it.
    Invented(i64),
    /// The element is dequeued before it is enqueued.
    Early(i64),
    /// The second element is dequeued before the first one, which was enqueued before it.
    Overtaken(i64, i64),
    /// The second element is dequeued, but never the first one, which was enqueued before it.
    Skipped(i64, i64),
    /// The queue is found empty while it held at least one of these elements.
    FoundEmpty(Vec<i64>),
}

/// The verdict on a queue.
pub(crate) enum QueueVerdict<'a, O> {
    /// There is a linearization. Contains the indexes of unknown dequeues that took an element, and that element.
    Linearizable(Vec<(usize, i64)>),
    /// There is none, for this reason. The operations prove it.
    Broken(QueueViolation, Vec<&'a O>),
    /// There is none, for any assignment of elements to unknown dequeues.
    Unexplained,
    /// An element is enqueued more than once, or there is a peek.
    Undecided,
}

/// An element, with its enqueue and its dequeue.
struct Element<'a, O> {
    value: i64,
    enqueue: Option<&'a O>,
    dequeue: Option<&'a O>,
}

impl<O> Clone for Element<'_, O> {
    fn clone(&self) -> Self {
        *self
    }
}
impl<O> Copy for Element<'_, O> {}

impl<O: QueueOperation> Element<'_, O> {
    /// The element was in the queue by this time at the latest.
    fn present_by(&self) -> u64 {
        self.enqueue.map_or(NEVER, |o| match (o.returned(), self.dequeue) {
            // The dequeue proves that the element was in the queue.
            (NEVER, Some(taken)) => taken.returned(),
            (returned, _) => returned,
        })
    }
    /// The element stayed in the queue at least until this time.
    fn present_until(&self) -> u64 {
        self.dequeue.map_or(NEVER, QueueOperation::invoked)
    }
    fn enqueue_call(&self) -> u64 {
        self.enqueue.map_or(NEVER, QueueOperation::invoked)
    }
    fn dequeued_by(&self) -> u64 {
        self.dequeue.map_or(NEVER, QueueOperation::returned)
    }
    fn is_certain(&self) -> bool {
        self.dequeued_by() != NEVER || self.enqueue.is_some_and(|o| o.returned() != NEVER)
    }
}

/// Which of two dequeues of the same element happened; `None` if both did.
fn effective_dequeue<'a, O: QueueOperation>(a: &'a O, b: &'a O) -> Option<&'a O> {
    match (a.returned(), b.returned()) {
        (NEVER, NEVER) => Some(if a.invoked() <= b.invoked() { a } else { b }),
        (_, NEVER) => Some(a),
        (NEVER, _) => Some(b),
        _ => None,
    }
}

/// Judges a queue that is initially empty.
pub(crate) fn judge<'a, O: QueueOperation>(operations: &[&'a O]) -> QueueVerdict<'a, O> {
    // Most elements are enqueued and dequeued.
    let capacity = operations.len() / 2;
    let mut places: HashMap<i64, u32, RandomState> =
        HashMap::with_capacity_and_hasher(capacity, RandomState::default());
    let mut elements: Vec<Element<O>> = Vec::with_capacity(capacity);
    let mut empty = vec![];
    let mut unknown = vec![];
    let mut at = |elements: &mut Vec<Element<'a, O>>, value: i64| {
        let place = *places.entry(value).or_insert(elements.len() as u32) as usize;
        if place == elements.len() {
            elements.push(Element { value, enqueue: None, dequeue: None });
        }
        place
    };
    for (place, o) in operations.iter().enumerate() {
        match o.call() {
            ContainerCall::Put(value) => {
                let place = at(&mut elements, value);
                if elements[place].enqueue.replace(o).is_some() {
                    return QueueVerdict::Undecided;
                }
            }
            ContainerCall::Take(Found::Value(value)) => {
                let place = at(&mut elements, value);
                if let Some(before) = elements[place].dequeue.replace(o) {
                    elements[place].dequeue = effective_dequeue(before, o);
                    if elements[place].dequeue.is_none() {
                        return QueueVerdict::Broken(QueueViolation::Twice(value), vec![before, o]);
                    }
                }
            }
            ContainerCall::Take(Found::Nothing) if o.returned() != NEVER => empty.push(*o),
            ContainerCall::Take(Found::Nothing) => {}
            ContainerCall::Take(Found::Unknown) => unknown.push((o.invoked(), place)),
            ContainerCall::Peek(_) => return QueueVerdict::Undecided,
        }
    }
    drop(places);
    elements.retain(Element::is_certain);
    for element in &elements {
        let (Some(taken), value) = (element.dequeue, element.value) else { continue };
        match element.enqueue {
            None => {
                return QueueVerdict::Broken(QueueViolation::Invented(value), vec![taken]);
            }
            Some(put) if taken.returned() < put.invoked() => {
                return QueueVerdict::Broken(QueueViolation::Early(value), vec![put, taken]);
            }
            Some(_) => {}
        }
    }
    if unknown.is_empty() {
        return match find_violation(&elements, &empty) {
            None => QueueVerdict::Linearizable(vec![]),
            Some((why, culprits)) => QueueVerdict::Broken(why, culprits),
        };
    }
    // Elements with a known dequeue come first: a violation among them does not depend on how unknown dequeues are
    // assigned.
    let taken: Vec<Element<O>> = elements.iter().copied().filter(|e| e.dequeue.is_some()).collect();
    if let Some((why, culprits)) = find_violation(&taken, &empty) {
        return QueueVerdict::Broken(why, culprits);
    }
    unknown.sort_unstable();
    let untaken = elements.iter().filter(|e| e.dequeue.is_none());
    match assigned(&taken, untaken, &unknown, &empty) {
        Some(assigned) => QueueVerdict::Linearizable(assigned),
        None => QueueVerdict::Unexplained,
    }
}

/// Whether the operations have a linearization, according to their elements.
pub(super) fn judge_prefix(ops: &[Op<ContainerCall>]) -> PrefixVerdict {
    match judge(&ops.iter().collect::<Vec<_>>()) {
        QueueVerdict::Linearizable(_) => PrefixVerdict::Legal,
        QueueVerdict::Broken(..) | QueueVerdict::Unexplained => PrefixVerdict::Broken,
        QueueVerdict::Undecided => PrefixVerdict::Undecided,
    }
}

/// A linearization of the operations, as a proof.
pub(crate) fn order(ops: &[Op<ContainerCall>]) -> Option<Vec<usize>> {
    let QueueVerdict::Linearizable(taken) = judge(&ops.iter().collect::<Vec<_>>()) else {
        return None;
    };
    let mut guessed = ops.to_vec();
    for (place, value) in taken {
        guessed[place].call = ContainerCall::Take(Found::Value(value));
    }
    order::order(&guessed)
}

/// Assigns unknown dequeues to the elements that must be gone. Returns `None` if there are too few. `unknown`: the
/// time of each call, ascending, and the operation's index.
fn assigned<'e, 'a: 'e, O: QueueOperation + 'a>(
    taken: &[Element<O>],
    untaken: impl Iterator<Item = &'e Element<'a, O>>,
    unknown: &[(u64, usize)],
    empty: &[&O],
) -> Option<Vec<(usize, i64)>> {
    let mut untaken: Vec<(u64, i64)> = untaken.map(|e| (e.present_by(), e.value)).collect();
    untaken.sort_unstable();
    // The call of each enqueue, and the first return of a dequeue of this element or a later one.
    let mut later: Vec<(u64, u64)> =
        taken.iter().map(|e| (e.enqueue_call(), e.dequeued_by())).collect();
    later.sort_unstable();
    let mut first = NEVER;
    for (_, gone) in later.iter_mut().rev() {
        first = first.min(*gone);
        *gone = first;
    }
    let empty = instants(taken, &untaken, unknown, empty)?;
    let mut due: Vec<(u64, i64)> = Vec::with_capacity(untaken.len());
    for (present_by, value) in &untaken {
        let next = later.get(later.partition_point(|(called, _)| called <= present_by));
        let found = empty.get(empty.partition_point(|instant| instant <= present_by));
        let by = next.map_or(NEVER, |next| next.1).min(found.copied().unwrap_or(NEVER));
        due.extend((by != NEVER).then_some((by, *value)));
    }
    due.sort_unstable();
    let mut given = unknown.iter();
    due.into_iter()
        .map(|(by, value)| {
            given.next().filter(|(invoked, _)| *invoked <= by).map(|(_, place)| (*place, value))
        })
        .collect()
}

/// For each operation that found the queue empty, the first time at which it can have been: no element with a known
/// dequeue is certainly in it, and all other elements can have been taken by the unknown dequeues called by then.
/// The earliest such time is the least restrictive one. The result is ascending; `None` if an operation has no such
/// time.
fn instants<O: QueueOperation>(
    taken: &[Element<O>],
    untaken: &[(u64, i64)],
    unknown: &[(u64, usize)],
    empty: &[&O],
) -> Option<Vec<u64>> {
    let mut present: Vec<(u64, u64)> =
        taken.iter().map(|e| (e.present_by(), e.present_until())).collect();
    present.retain(|(from, until)| from < until);
    present.sort_unstable();
    let spans = spans(present);
    let is_free = |instant: u64| {
        let before = spans.partition_point(|(from, _)| *from < instant).checked_sub(1);
        let arrived = untaken.partition_point(|(present_by, _)| *present_by < instant);
        before.is_none_or(|before| spans[before].1 <= instant)
            && arrived <= unknown.partition_point(|(invoked, _)| *invoked <= instant)
    };
    let ends = spans.iter().map(|(_, until)| *until);
    let mut free: Vec<u64> = ends.chain(unknown.iter().map(|(invoked, _)| *invoked)).collect();
    free.retain(|instant| is_free(*instant));
    free.sort_unstable();
    let first = |o: &&O| {
        let next = free.get(free.partition_point(|instant| *instant < o.invoked())).copied();
        let at = if is_free(o.invoked()) { Some(o.invoked()) } else { next };
        at.filter(|at| *at <= o.returned())
    };
    let mut all = empty.iter().map(first).collect::<Option<Vec<u64>>>()?;
    all.sort_unstable();
    Some(all)
}

/// Merges overlapping intervals. Intervals that only touch stay separate, since the queue can be empty between them.
/// `present` is ascending.
fn spans(present: impl IntoIterator<Item = (u64, u64)>) -> Vec<(u64, u64)> {
    let mut spans: Vec<(u64, u64)> = vec![];
    for (from, until) in present {
        match spans.last_mut() {
            Some((_, end)) if from < *end => *end = until.max(*end),
            _ => spans.push((from, until)),
        }
    }
    spans
}

fn find_violation<'a, O: QueueOperation>(
    elements: &[Element<'a, O>],
    empty: &[&'a O],
) -> Option<(QueueViolation, Vec<&'a O>)> {
    find_reordering(elements).or_else(|| find_false_empty(elements, empty))
}

/// Finds two elements that were dequeued in the wrong order.
fn find_reordering<'a, O: QueueOperation>(
    elements: &[Element<'a, O>],
) -> Option<(QueueViolation, Vec<&'a O>)> {
    let mut earlier: Vec<&Element<O>> = elements.iter().collect();
    earlier.sort_by_cached_key(|element| element.present_by());
    let mut later: Vec<&Element<O>> = elements.iter().filter(|e| e.dequeue.is_some()).collect();
    later.sort_by_cached_key(|element| element.enqueue_call());
    let mut next: usize = 0;
    let mut longest: Option<&Element<O>> = None;
    for second in later {
        // Among the elements that were certainly enqueued before this one, the one that stays longest.
        while let Some(first) = earlier.get(next).filter(|e| e.present_by() < second.enqueue_call())
        {
            next += 1;
            if longest.is_none_or(|known| known.present_until() < first.present_until()) {
                longest = Some(first);
            }
        }
        let gone = second.dequeued_by();
        if let Some(first) = longest.filter(|first| gone < first.present_until()) {
            let (one, other) = (first.value, second.value);
            let why = match first.dequeue {
                Some(_) => QueueViolation::Overtaken(one, other),
                None => QueueViolation::Skipped(one, other),
            };
            let all = [first.enqueue, first.dequeue, second.enqueue, second.dequeue];
            return Some((why, all.into_iter().flatten().collect()));
        }
    }
    None
}

/// Finds an operation that found the queue empty although it contained at least one element during the whole call.
fn find_false_empty<'a, O: QueueOperation>(
    elements: &[Element<'a, O>],
    empty: &[&'a O],
) -> Option<(QueueViolation, Vec<&'a O>)> {
    let mut present: Vec<&Element<O>> =
        elements.iter().filter(|e| e.present_by() < e.present_until()).collect();
    present.sort_by_cached_key(|element| element.present_by());
    let spans = spans(present.iter().map(|e| (e.present_by(), e.present_until())));
    empty.iter().find_map(|o| {
        let call = o.invoked();
        let end = o.returned();
        let span = spans.partition_point(|(from, _)| *from < call).checked_sub(1)?;
        let (from, until) = spans.get(span).filter(|(_, until)| end < *until)?;
        let of_span = |e: &&&Element<O>| *from <= e.present_by() && e.present_by() < *until;
        let around = minimal_cover(present.iter().copied().filter(|e| of_span(&e)), call, end);
        let why = QueueViolation::FoundEmpty(around.iter().map(|e| e.value).collect());
        let all = around.iter().flat_map(|e| [e.enqueue, e.dequeue]).flatten();
        Some((why, all.chain([*o]).collect()))
    })
}

/// The smallest set of elements that covers the time between two instants without a gap. The result is in order of
/// enqueue.
fn minimal_cover<'e, 'a, O: QueueOperation>(
    elements: impl Iterator<Item = &'e Element<'a, O>>,
    from: u64,
    until: u64,
) -> Vec<&'e Element<'a, O>> {
    let mut chosen: Vec<&Element<O>> = vec![];
    let mut covered = from;
    let mut best: Option<&Element<O>> = None;
    for element in elements {
        // The first element must be in the queue at the start, each later one before its predecessor leaves.
        let late = |e: &Element<O>| {
            if chosen.is_empty() { e.present_by() >= from } else { e.present_by() >= covered }
        };
        if late(element)
            && let Some(next) = best.take()
        {
            covered = next.present_until();
            chosen.push(next);
            if covered > until {
                return chosen;
            }
        }
        if best.is_none_or(|known| known.present_until() < element.present_until()) {
            best = Some(element);
        }
    }
    chosen.extend(best);
    chosen
}
