//! Queues: each element that goes in comes out once and in order (Jepsen's `checker/total-queue`; order after Herlihy
//! & Wing, "Linearizability", section on queues).
//!
//! - *Lost*: acknowledged but never dequeued, although the queue was drained: some process found it empty after the
//!   last enqueue. Each dequeue of unknown outcome may have taken one element, so it excuses one.
//! - *Duplicated*: dequeued twice.
//! - *Phantom*: dequeued without having been enqueued before.
//! - *Out of order*: certainly enqueued before another element, and certainly dequeued after it.
//!
//! If the queue was not drained, the result is inconclusive. With at-least-once delivery an element may be dequeued
//! several times, and the order is not checked if an element may have been redelivered. With at-most-once delivery
//! elements may be lost.

mod text;

use std::collections::{BTreeMap, HashMap};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::operations::{NEVER, client_operations, latest_effect, may_take_effect, reply};
use super::{Check, Code, Finding, Names, describe};
use firedrill_record::history::{Call, Key, Operation, Record, Reply, Stage, Time};

/// How often a queue delivers each acknowledged element.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Delivery {
    /// Exactly once, in order.
    #[default]
    ExactlyOnce,
    /// At least once. The order is not checked if elements may have been redelivered.
    AtLeastOnce,
    /// At most once, in order.
    AtMostOnce,
}

/// Checks all queues of a record against a delivery guarantee.
#[derive(Debug)]
pub struct Queue(pub Delivery);

/// The maximum number of violations shown with their operations.
const MAX_VIOLATIONS: usize = 8;

/// The operations of one queue.
#[derive(Default)]
pub struct QueueHistory<'a> {
    enqueues: HashMap<i64, &'a Operation>,
    dequeues: HashMap<i64, Vec<&'a Operation>>,
    empties: Vec<&'a Operation>,
    unknown: usize,
    /// Whether it is part of a drill, whose final reads wait for a backlog.
    is_from_drill: bool,
}

/// A violation of a queue.
enum Violation<'a> {
    /// `untaken` acknowledged elements have no known dequeue. Dequeues of unknown outcome may have taken `excused`.
    Lost { untaken: usize, excused: usize },
    /// The element was taken more than once.
    Duplicated(i64),
    /// The element was taken but not enqueued before. With its enqueue, which failed or came later.
    Phantom(i64, Option<&'a Operation>),
    /// An element overtook another one.
    OutOfOrder,
}

/// Elements that were acknowledged but never dequeued.
pub struct Missing<'a> {
    /// Their enqueues, in order of acknowledgement.
    pub enqueues: Vec<&'a Operation>,
    /// How many of them may have been taken by dequeues of unknown outcome.
    pub excused: usize,
    /// A dequeue that found the queue empty after the last enqueue. In a drill, only a final read counts.
    pub drained: Option<&'a Operation>,
}

/// Whether dequeues of unknown outcome explain missing elements. Not over HTTP: behind a proxy, each dequeue during an
/// outage has an unknown outcome.
fn excuses(record: &Record) -> bool {
    record.header.workload.client != "http"
}

/// Groups the operations by queue.
pub fn group_by_key(record: &Record) -> BTreeMap<Key, QueueHistory<'_>> {
    let mut queues: BTreeMap<Key, QueueHistory> = BTreeMap::new();
    for o in client_operations(record) {
        match (&o.call, reply(o)) {
            (Call::Enqueue { key, element }, _) => {
                queues.entry(*key).or_default().enqueues.insert(*element, o);
            }
            (Call::Dequeue { key }, Some(Reply::Value(Some(element)))) => {
                let queue = queues.entry(*key).or_default();
                queue.dequeues.entry(*element).or_default().push(o);
            }
            (Call::Dequeue { key }, Some(Reply::Value(None))) => {
                queues.entry(*key).or_default().empties.push(o);
            }
            (Call::Dequeue { key }, None) if may_take_effect(o) => {
                queues.entry(*key).or_default().unknown += 1;
            }
            _ => {}
        }
    }
    queues.values_mut().for_each(|queue| queue.is_from_drill = record.load.is_some());
    queues
}

impl<'a> QueueHistory<'a> {
    /// Returns the elements that are missing at the end.
    pub fn missing(&self) -> Missing<'a> {
        let acked = self.enqueues.iter().filter(|(_, o)| o.outcome.is_ok());
        let last = acked.clone().map(|(_, o)| latest_effect(o)).max().unwrap_or(Time::ZERO);
        let is_last =
            |o: &&Operation| o.invoked > last && (!self.is_from_drill || o.stage == Stage::Final);
        let drained = self.empties.iter().copied().filter(is_last).max_by_key(|o| o.id);
        let unaccounted = acked.filter(|(element, _)| !self.dequeues.contains_key(element));
        let mut enqueues: Vec<_> = unaccounted.map(|(_, o)| *o).collect();
        enqueues.sort_by_key(|o| (latest_effect(o), o.id));
        let excused = self.unknown.min(enqueues.len());
        Missing { enqueues, excused, drained }
    }

    fn duplicated(&self) -> Option<(i64, Vec<&'a Operation>)> {
        let mut twice: Vec<_> = self.dequeues.iter().filter(|(_, d)| d.len() > 1).collect();
        twice.sort_by_key(|(element, _)| **element);
        twice.first().map(|(element, d)| (**element, d.to_vec()))
    }

    fn phantom(&self) -> Option<(Violation<'a>, Vec<&'a Operation>)> {
        let mut all: Vec<_> = self
            .dequeues
            .iter()
            .filter_map(|(element, d)| {
                let dequeue = *d.first()?;
                let enqueue = self.enqueues.get(element).copied();
                let was_enqueued = enqueue
                    .is_some_and(|e| may_take_effect(e) && e.invoked <= latest_effect(dequeue));
                let operations = || enqueue.into_iter().chain([dequeue]).collect();
                (!was_enqueued).then(|| (*element, enqueue, operations()))
            })
            .collect();
        all.sort_by_key(|(element, ..): &(i64, _, Vec<_>)| *element);
        let (element, enqueue, operations) = all.into_iter().next()?;
        Some((Violation::Phantom(element, enqueue), operations))
    }

    /// Returns the operations of an element, or of an empty result, that overtook another element.
    fn out_of_order(&self) -> Option<Vec<&'a Operation>> {
        let mut before: Vec<(Time, Time, &Operation, &Operation)> = vec![];
        let mut after: Vec<(Time, Time, Vec<&Operation>)> = vec![];
        for (element, d) in &self.dequeues {
            let (Some(e), Some(d)) = (self.enqueues.get(element), d.first()) else { continue };
            if latest_effect(e) < NEVER {
                before.push((latest_effect(e), d.invoked, e, d));
            }
            after.push((e.invoked, latest_effect(d), vec![e, d]));
        }
        after.extend(self.empties.iter().map(|o| (o.invoked, latest_effect(o), vec![*o])));
        before.sort_unstable_by_key(|b| (b.0, b.1, b.2.id));
        after.sort_unstable_by_key(|a| (a.0, a.1, a.2[0].id));
        let mut next = 0;
        let mut latest = None::<&(Time, Time, &Operation, &Operation)>;
        for (invoked, taken, operations) in after {
            while before.get(next).is_some_and(|b| b.0 < invoked) {
                latest = latest.into_iter().chain(&before[next..=next]).max_by_key(|b| b.1);
                next += 1;
            }
            if let Some(b) = latest.filter(|b| b.1 > taken) {
                return Some([vec![b.2, b.3], operations].concat());
            }
        }
        None
    }
}

impl Check for Queue {
    fn name(&self) -> &'static str {
        "queue"
    }

    fn check(&self, record: &Record) -> Finding {
        let queues = group_by_key(record);
        if queues.values().all(|q| q.enqueues.is_empty() && q.dequeues.is_empty()) {
            return Finding::new(Code::NoOperations, text::NOT_USED);
        }
        let mut violations = vec![];
        let mut undrained = vec![];
        let mut lost = 0;
        let mut excused = 0;
        let mut taken = 0;
        let mut untaken = 0;
        for (key, queue) in &queues {
            let missing = queue.missing();
            taken += queue.dequeues.len();
            untaken += missing.enqueues.len();
            excused += missing.excused;
            let unaccounted = missing.enqueues.len() - missing.excused;
            match missing.drained {
                _ if self.0 == Delivery::AtMostOnce => {}
                Some(empty) if unaccounted > 0 => {
                    lost += unaccounted;
                    let untaken = missing.enqueues.len();
                    let excused = missing.excused;
                    let operations = missing.enqueues.iter().copied().chain([empty]).collect();
                    violations.push((*key, Violation::Lost { untaken, excused }, operations));
                }
                None if !missing.enqueues.is_empty() => undrained.push(*key),
                _ => {}
            }
            let duplicated = queue.duplicated();
            let redelivers = self.0 == Delivery::AtLeastOnce;
            let is_ordered = !redelivers || (duplicated.is_none() && queue.unknown == 0);
            if !redelivers && let Some((element, operations)) = duplicated {
                violations.push((*key, Violation::Duplicated(element), operations));
            }
            if let Some((violation, operations)) = queue.phantom() {
                violations.push((*key, violation, operations));
            }
            if is_ordered && let Some(operations) = queue.out_of_order() {
                violations.push((*key, Violation::OutOfOrder, operations));
            }
        }
        let finding = match (violations.first(), undrained.first()) {
            (Some((key, violation, _)), _) => {
                let all = violations.iter().map(|(key, violation, _)| violation.describe(*key));
                let mut finding =
                    Finding::new(violation.code(), describe::joined(all)).about(format!("k{key}"));
                finding.add_operations(
                    violations.iter().take(MAX_VIOLATIONS).flat_map(|b| b.2.iter().copied()),
                );
                finding
            }
            (None, Some(key)) => {
                Finding::new(Code::QueueNotDrained, text::undrained(*key)).about(format!("k{key}"))
            }
            (None, None) if taken == 0 => Finding::new(Code::NoReads, text::NOT_TAKEN),
            (None, None) if excused > 0 && self.0 != Delivery::AtMostOnce && !excuses(record) => {
                Finding::new(Code::TooUncertain, text::perhaps_taken(excused))
            }
            (None, None) => Finding::pass(text::guarantee_holds(self.0, taken, untaken)),
        };
        let lines =
            violations.into_iter().take(MAX_VIOLATIONS).flat_map(|(key, violation, operations)| {
                std::iter::once(format!("{}:", violation.describe(key)))
                    .chain(describe::operations(record, operations))
            });
        finding
            .with_evidence(lines)
            .with_figure("lost_elements", lost as f64)
            .with_figure("excused_elements", excused as f64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Verdict::{self, Fail, Pass};
    use firedrill_testkit::records::{add, done, ms, record, value};

    /// Enqueues 1 and 2, dequeues the given elements, then finds the queue empty. Returns a verdict for each
    /// guarantee.
    fn verdicts(taken: &[i64]) -> [Verdict; 3] {
        let mut record = record("queue");
        let enqueues = [1, 2].map(|element| (Call::Enqueue { key: 0, element }, done()));
        let found = taken.iter().copied().map(Some).chain([None]);
        let dequeues = found.map(|found| (Call::Dequeue { key: 0 }, value(found)));
        for (at, (call, outcome)) in enqueues.into_iter().chain(dequeues).enumerate() {
            let at = at as f64 * 10.0;
            add(&mut record, 0, call, ms(at), ms(at + 1.0), outcome);
        }
        let guarantees = [Delivery::ExactlyOnce, Delivery::AtLeastOnce, Delivery::AtMostOnce];
        guarantees.map(|delivery| Queue(delivery).check(&record).verdict)
    }

    #[test]
    fn delivery_guarantee_decides_on_redelivered_and_lost_elements() {
        assert_eq!(verdicts(&[1, 2]), [Pass, Pass, Pass]);
        assert_eq!(verdicts(&[1, 2, 1]), [Fail, Pass, Fail]);
        assert_eq!(verdicts(&[2]), [Fail, Fail, Pass]);
        assert_eq!(verdicts(&[2, 1]), [Fail, Fail, Fail], "out of order, and nothing redelivered");
        assert_eq!(verdicts(&[1, 2, 3]), [Fail, Fail, Fail], "3 was never enqueued");
    }

    #[test]
    fn only_a_final_read_shows_that_the_queue_of_a_drill_is_drained() {
        let mut record = record("queue");
        add(&mut record, 0, Call::Enqueue { key: 0, element: 1 }, ms(0.0), ms(1.0), done());
        add(&mut record, 0, Call::Dequeue { key: 0 }, ms(10.0), ms(11.0), value(None));
        firedrill_testkit::records::whole(&mut record, 20.0);
        assert_eq!(Queue(Delivery::ExactlyOnce).check(&record).code, Code::QueueNotDrained);
        record.operations[1].stage = Stage::Final;
        assert_eq!(Queue(Delivery::ExactlyOnce).check(&record).verdict, Fail);
    }
}
