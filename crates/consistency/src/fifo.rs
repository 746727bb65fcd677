//! Linearizable first-in-first-out queues. If each element is enqueued once, a monitor decides in O(n log n)
//! ([`queue`](super::objects::monitor::queue)). Otherwise a search decides, which may exceed its budget.
//!
//! Each queue starts empty and is checked separately. A failed operation did not happen. An enqueue of unknown
//! outcome happened if its element was dequeued; otherwise it is optional. A dequeue of unknown outcome may have
//! taken any available element.

#[cfg(test)]
mod tests;
mod text;

use std::collections::BTreeMap;

use super::budget::Limit;
use super::linearized::Linearized;
use super::names::NamedRecord;
use super::objects::models::{ContainerCall, Found, Queue, judge_queue};
use super::objects::monitor::queue::{self, QueueOperation, QueueVerdict, QueueViolation};
use super::objects::{Answer, Op, STEPS, evidence, proof};
use super::operations::{client_operations, latest_effect};
use super::{Budget, Check, Code, Finding, Names, describe};
use firedrill_record::history::{Call, Key, Operation, Outcome, Record, Reply};

/// Checks each queue for linearizability.
#[derive(Debug, Clone, Copy, Default)]
pub struct Fifo {
    /// The limits of the search, and whether the verdict must be proven (see [`Budget::with_proofs`]).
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
        let queues = operations_by_queue(record);
        let operations: usize = queues.values().map(Vec::len).sum();
        if operations == 0 {
            return Finding::new(Code::NoOperations, text::NOT_USED);
        }

        // The first queue with each kind of result.
        let mut violated = None;
        let mut undecided = None;
        let mut unproven = None;
        for (&key, queue) in &queues {
            match self.check_queue(queue) {
                QueueResult::Linearizable => {}
                QueueResult::Unproven(reason) => {
                    unproven.get_or_insert((key, reason));
                }
                QueueResult::Broken(reason, culprits) => {
                    violated.get_or_insert((key, reason, culprits));
                }
                QueueResult::Undecided(limit) => {
                    undecided.get_or_insert((key, limit));
                }
            }
        }

        let finding = if let Some((key, reason, culprits)) = violated {
            let named = NamedRecord { record, names };
            self.explain_violation(named, key, reason.as_ref(), culprits, operations)
        } else if let Some((key, limit)) = undecided {
            Finding::new(Code::LimitReached, text::undecided(key, &limit)).about(format!("k{key}"))
        } else if !queues.values().flatten().any(|o| is_observed(o)) {
            Finding::new(Code::NoReads, text::NO_READ)
        } else {
            Linearized {
                operations,
                objects: queues.len(),
                kind: "queue",
                unproven: unproven.map(|(key, reason)| (Some(format!("k{key}")), reason)),
                is_proven: self.budget.proves(),
            }
            .finding()
        };
        finding.with_figure("operations", operations as f64)
    }
}

/// The enqueues and dequeues of each queue, except those that failed.
fn operations_by_queue(record: &Record) -> BTreeMap<Key, Vec<&Operation>> {
    let mut queues: BTreeMap<Key, Vec<&Operation>> = BTreeMap::new();
    for o in client_operations(record).filter(|o| !matches!(o.outcome, Outcome::Fail(_))) {
        if let Call::Enqueue { key, .. } | Call::Dequeue { key } = o.call {
            queues.entry(key).or_default().push(o);
        }
    }
    queues
}

/// Returns the enqueue of an element that was dequeued, if it was reported as failed.
fn failed_enqueue<'a>(
    record: &'a Record,
    key: Key,
    reason: Option<&QueueViolation>,
) -> Option<&'a Operation> {
    let Some(QueueViolation::Invented(element)) = reason else { return None };
    let call = Call::Enqueue { key, element: *element };
    client_operations(record).find(|o| o.call == call && matches!(o.outcome, Outcome::Fail(_)))
}

fn is_observed(o: &Operation) -> bool {
    matches!(o.outcome, Outcome::Ok(Reply::Value(_)))
}

/// The result for one queue.
enum QueueResult<'a> {
    Linearizable,
    Unproven(&'static str),
    /// The reason, if it is a simple one, and a set of operations that is sufficient evidence.
    Broken(Option<QueueViolation>, Vec<&'a Operation>),
    /// An element is enqueued more than once, and the search reached this limit.
    Undecided(Limit),
}

impl Fifo {
    fn check_queue<'a>(&self, all: &[&'a Operation]) -> QueueResult<'a> {
        let result = queue::judge(all);
        let budget = self.budget.with_default_steps(STEPS);
        match result {
            QueueVerdict::Linearizable(_) if budget.proves() => {
                let ops = ops(all);
                match proof::confirm(&Queue, &ops, queue::order(&ops)) {
                    Ok(()) => QueueResult::Linearizable,
                    Err(reason) => QueueResult::Unproven(reason),
                }
            }
            QueueVerdict::Linearizable(_) => QueueResult::Linearizable,
            QueueVerdict::Broken(reason, culprits) => QueueResult::Broken(Some(reason), culprits),
            QueueVerdict::Unexplained | QueueVerdict::Undecided => search_queue(all, budget),
        }
    }

    /// The finding for a queue that is not linearizable. `operations` is the number of operations on all queues.
    fn explain_violation<'a>(
        &self,
        named: NamedRecord<'a>,
        key: Key,
        reason: Option<&QueueViolation>,
        mut culprits: Vec<&'a Operation>,
        operations: usize,
    ) -> Finding {
        culprits.sort_by_key(|o| (o.invoked, o.id));
        let ops = ops(&culprits);
        let calls: Vec<ContainerCall> = ops.iter().map(|op| op.call).collect();
        let explanation = describe::explain(named, &Queue, &calls, &culprits);

        // The proof fails if it finds a valid order of the culprits, which is a defect of the check.
        let refutation =
            if self.budget.proves() { Some(proof::refute(&Queue, &ops)) } else { None };
        let confirmation = refutation.and_then(Result::ok);
        let defect = refutation.and_then(Result::err);

        let failed_write = failed_enqueue(named.record, key, reason);
        let code = if failed_write.is_some() {
            Code::AbortedRead
        } else if defect.is_some() {
            Code::Unproven
        } else {
            text::code(reason)
        };
        Finding::new(code, text::broken(key, reason, failed_write, defect, named.names))
            .about(format!("k{key}"))
            .with_evidence([text::unexplained(culprits.len(), operations)])
            .with_operations(named, culprits)
            .with_evidence(failed_write.map(|write| describe::failed_write(named, write)))
            .with_evidence(confirmation.map(String::from))
            .with_explanations(explanation)
    }
}

/// Searches for a linearization. Used where the monitor cannot decide.
fn search_queue<'a>(queue: &[&'a Operation], budget: Budget) -> QueueResult<'a> {
    let ops = ops(queue);
    let mut left = budget;
    match judge_queue(&ops, &mut left) {
        Answer::Yes => QueueResult::Linearizable,
        Answer::Unproven(reason) => QueueResult::Unproven(reason),
        Answer::No(at) => {
            let found = evidence::find(&Queue, &ops, at, judge_queue, budget.up_to(STEPS / 10));
            let culprits = found.culprits.iter().map(|(place, _)| queue[*place]).collect();
            QueueResult::Broken(None, culprits)
        }
        Answer::GaveUp(_) => QueueResult::Undecided(budget.exceeded_limit(&left)),
    }
}

/// Converts operations to calls of the queue model.
fn ops(operations: &[&Operation]) -> Vec<Op<ContainerCall>> {
    let convert = |o: &&Operation| Op {
        call: QueueOperation::call(*o),
        invoked: o.invoked.0,
        returned: if o.outcome.is_ok() { o.returned.map(|t| t.0) } else { None },
    };
    operations.iter().map(convert).collect()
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
        latest_effect(self).0
    }
}
