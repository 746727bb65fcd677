//! Linearizable first-in-first-out queues. If each element is enqueued once, a monitor decides in O(n log n)
//! ([`queue`](super::objects::monitor::queue)). Otherwise a search decides, which may exceed its budget.
//!
//! Each queue starts empty and is checked separately. A failed operation did not happen. An enqueue of unknown
//! outcome happened if its element was dequeued; otherwise it is optional. A dequeue of unknown outcome may have
//! taken any available element.

#[cfg(test)]
mod tests;
mod words;

use std::collections::BTreeMap;

use super::budget::Limit;
use super::linearized::Linearized;
use super::names::Scene;
use super::objects::models::{ContainerCall, Found, Queue, judge_queue};
use super::objects::monitor::queue::{self, QueueOperation, QueueVerdict, QueueViolation};
use super::objects::{Answer, Op, STEPS, evidence, proof};
use super::view::{counted, settled};
use super::{Budget, Check, Code, Finding, Names, describe};
use crate::history::{Call, Key, Operation, Outcome, Record, Reply};

/// Checks each queue for linearizability.
#[derive(Debug, Clone, Copy, Default)]
pub struct Fifo {
    /// The limits of the search, and whether the verdict must be proven (see [`Budget::proving`]).
    pub budget: Budget,
}

impl Check for Fifo {
    fn name(&self) -> &'static str {
        "fifo"
    }

    fn check(&self, record: &Record) -> Finding {
        self.check_named(record, Names::none())
    }

    fn check_named(&self, record: &Record, names: &Names) -> Finding {
        let scene = Scene { record, names };
        let mut queues: BTreeMap<Key, Vec<&Operation>> = BTreeMap::new();
        for o in counted(record).filter(|o| !matches!(o.outcome, Outcome::Fail(_))) {
            if let Call::Enqueue { key, .. } | Call::Dequeue { key } = o.call {
                queues.entry(key).or_default().push(o);
            }
        }
        let operations: usize = queues.values().map(Vec::len).sum();
        if operations == 0 {
            return Finding::new(Code::NoOperations, words::NOT_USED);
        }
        let (mut broken, mut undecided, mut unproven) = (None, None, None);
        for (key, queue) in &queues {
            match self.one(queue) {
                One::Linearizable => {}
                One::Unproven(why) => drop(unproven.get_or_insert((key, why))),
                One::Broken(why, culprits) => drop(broken.get_or_insert((key, why, culprits))),
                One::Undecided(why) => drop(undecided.get_or_insert((key, why))),
            }
        }
        let finding = match (broken, undecided) {
            (Some((key, why, mut culprits)), _) => {
                culprits.sort_by_key(|o| (o.invoked, o.id));
                let (n, ops) = (culprits.len(), ops(&culprits));
                let calls: Vec<ContainerCall> = ops.iter().map(|op| op.call).collect();
                let drawn = describe::drawn(scene, &Queue, &calls, &culprits);
                let tried = self.budget.proves().then(|| proof::refute(&Queue, &ops)).transpose();
                let code = match tried {
                    Ok(_) => words::code(why.as_ref()),
                    Err(_) => Code::Unproven,
                };
                let denied = denied(record, *key, why.as_ref());
                let code = denied.map_or(code, |_| Code::AbortedRead);
                let defect = tried.as_ref().err().copied();
                Finding::new(code, words::broken(*key, why.as_ref(), denied, defect, names))
                    .about(format!("k{key}"))
                    .with_evidence([words::unexplained(n, operations)])
                    .with_operations(scene, culprits)
                    .with_evidence(denied.map(|write| describe::failed_write(scene, write)))
                    .with_evidence(tried.ok().flatten().map(String::from))
                    .with_explanations(drawn)
            }
            (None, Some((key, reached))) => {
                Finding::new(Code::LimitReached, words::undecided(*key, &reached))
                    .about(format!("k{key}"))
            }
            (None, None) if !queues.values().flatten().any(|o| is_observed(o)) => {
                Finding::new(Code::NoReads, words::NO_READ)
            }
            (None, None) => Linearized {
                operations,
                objects: queues.len(),
                kind: "queue",
                unproven: unproven.map(|(key, why)| (Some(format!("k{key}")), why)),
                is_proven: self.budget.proves(),
            }
            .finding(),
        };
        finding.with_figure("operations", operations as f64)
    }
}

/// Returns the enqueue of an element that was dequeued, if it was reported as failed.
fn denied<'a>(record: &'a Record, key: Key, why: Option<&QueueViolation>) -> Option<&'a Operation> {
    let Some(QueueViolation::Invented(element)) = why else { return None };
    let call = Call::Enqueue { key, element: *element };
    counted(record).find(|o| o.call == call && matches!(o.outcome, Outcome::Fail(_)))
}

fn is_observed(o: &Operation) -> bool {
    matches!(o.outcome, Outcome::Ok(Reply::Value(_)))
}

/// The result for one queue.
enum One<'a> {
    Linearizable,
    Unproven(&'static str),
    /// The reason, if it is a simple one, and a set of operations that is sufficient evidence.
    Broken(Option<QueueViolation>, Vec<&'a Operation>),
    /// An element is enqueued more than once, and the search reached this limit.
    Undecided(Limit),
}

impl Fifo {
    fn one<'a>(&self, all: &[&'a Operation]) -> One<'a> {
        let (judged, budget) = (queue::judge(all), self.budget.usually(STEPS));
        match judged {
            QueueVerdict::Linearizable(_) if budget.proves() => {
                let ops = ops(all);
                match proof::confirm(&Queue, &ops, queue::order(&ops)) {
                    Ok(()) => One::Linearizable,
                    Err(why) => One::Unproven(why),
                }
            }
            QueueVerdict::Linearizable(_) => One::Linearizable,
            QueueVerdict::Broken(why, culprits) => One::Broken(Some(why), culprits),
            QueueVerdict::Unexplained | QueueVerdict::Undecided => searched(all, budget),
        }
    }
}

/// Searches for a linearization. QueueOperation where the monitor cannot decide.
fn searched<'a>(queue: &[&'a Operation], budget: Budget) -> One<'a> {
    let (ops, mut left) = (ops(queue), budget);
    match judge_queue(&ops, &mut left) {
        Answer::Yes => One::Linearizable,
        Answer::Unproven(why) => One::Unproven(why),
        Answer::No(at) => {
            let found = evidence::find(&Queue, &ops, at, judge_queue, budget.up_to(STEPS / 10));
            let culprits = found.culprits.iter().map(|(place, _)| queue[*place]).collect();
            One::Broken(None, culprits)
        }
        Answer::GaveUp(_) => One::Undecided(budget.reached(&left)),
    }
}

/// Converts operations to calls of the queue model.
fn ops(operations: &[&Operation]) -> Vec<Op<ContainerCall>> {
    let one = |o: &&Operation| Op {
        call: QueueOperation::call(*o),
        invoked: o.invoked.0,
        returned: o.returned.filter(|_| o.outcome.is_ok()).map(|t| t.0),
    };
    operations.iter().map(one).collect()
}

impl QueueOperation for Operation {
    fn call(&self) -> ContainerCall {
        match (&self.call, &self.outcome) {
            (Call::Enqueue { element, .. }, _) => ContainerCall::Put(*element),
            (_, Outcome::Ok(Reply::Value(Some(value)))) => {
                ContainerCall::Take(Found::Value(*value))
            }
            (_, Outcome::Ok(_)) => ContainerCall::Take(Found::Nothing),
            (_, _) => ContainerCall::Take(Found::Unknown),
        }
    }
    fn invoked(&self) -> u64 {
        self.invoked.0
    }
    fn returned(&self) -> u64 {
        settled(self).0
    }
}
