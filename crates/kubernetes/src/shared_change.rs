//! A resource that the conditions of several nodes change together, such as a machine or a controller. One task at a
//! time applies the combined requests of all nodes. A task that waited for it gets the same result if its request was
//! included.
//!
//! Invariant: an empty request is removed only after the resource was changed without it. If that fails, the next
//! change of any node tries again. Any other request that failed is not applied until its node repeats it.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use tokio::sync::{MappedMutexGuard, MutexGuard};

use firedrill_check::inventory::NodeId;

/// `Part`: the request of one node; the default requests nothing. `Made`: a record of the changes, to revert them
/// later.
#[derive(Debug, Default)]
pub(super) struct Joint<Part, Made> {
    asked: Mutex<Asked<Part>>,
    last: tokio::sync::Mutex<Last<Part, Made>>,
}

#[derive(Debug, Default)]
struct Asked<Part> {
    of: BTreeMap<NodeId, Part>,
    /// The number of each node's latest request.
    numbers: BTreeMap<NodeId, u64>,
    /// The number of requests so far.
    changes: u64,
}

/// The result of the last change.
#[derive(Debug, Default)]
struct Last<Part, Made> {
    made: Made,
    /// The number of requests that the change included.
    change: u64,
    failed: Option<String>,
    /// The requests that the last successful change included.
    applied: BTreeMap<NodeId, Part>,
}

/// The next step for a task that made a request.
pub(super) enum Turn<'a, Part, Made> {
    /// Nothing to do: another task has applied the request, with this result.
    Over(Result<(), String>),
    /// Apply the requests.
    Own(Making<'a, Part, Made>),
}

/// The exclusive right to change the resource.
pub(super) struct Making<'a, Part, Made> {
    joint: &'a Joint<Part, Made>,
    last: MutexGuard<'a, Last<Part, Made>>,
    change: u64,
    /// The requests to apply.
    parts: BTreeMap<NodeId, Part>,
}

impl<Part: Clone + Default + PartialEq, Made> Joint<Part, Made> {
    fn asked(&self) -> std::sync::MutexGuard<'_, Asked<Part>> {
        self.asked.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces the request of a node, without applying it. Returns the number of the request.
    pub fn ask(&self, node: &NodeId, part: Part) -> u64 {
        let mut asked = self.asked();
        asked.changes += 1;
        let number = asked.changes;
        asked.of.insert(node.clone(), part);
        asked.numbers.insert(node.clone(), number);
        number
    }

    /// The request of a node. It is the default if the node's old request is not reverted yet, and `None` if there is
    /// none.
    pub fn of(&self, node: &NodeId) -> Option<Part> {
        self.asked().of.get(node).cloned()
    }

    /// Whether any node requests a change.
    pub fn is_asked(&self) -> bool {
        self.asked().of.values().any(|part| *part != Part::default())
    }

    /// Waits until no other task changes the resource.
    pub async fn turn(&self, change: u64) -> Turn<'_, Part, Made> {
        let last = self.last.lock().await;
        if last.change >= change {
            return Turn::Over(last.failed.clone().map_or(Ok(()), Err));
        }
        let (change, parts) = {
            let asked = self.asked();
            // An earlier change has decided on all older requests. If it failed, the node's previous request applies.
            let part = |(node, part): (&NodeId, &Part)| {
                let is_new = asked.numbers.get(node).is_some_and(|number| *number > last.change);
                let part = match is_new || *part == Part::default() {
                    true => part,
                    false => last.applied.get(node)?,
                };
                Some((node.clone(), part.clone()))
            };
            (asked.changes, asked.of.iter().filter_map(part).collect())
        };
        Turn::Own(Making { joint: self, last, change, parts })
    }

    /// The record of the changes, after waiting for a change in progress. No change starts while it is borrowed.
    pub async fn made(&self) -> MappedMutexGuard<'_, Made> {
        MutexGuard::map(self.last.lock().await, |last| &mut last.made)
    }
}

impl<Part: Clone + Default + PartialEq, Made> Making<'_, Part, Made> {
    /// The requests of all nodes, and the record of the changes.
    pub fn open(&mut self) -> (Vec<Part>, &mut Made) {
        (self.parts.values().cloned().collect(), &mut self.last.made)
    }

    /// Records the result.
    pub fn end(mut self, outcome: Result<(), String>) -> Result<(), String> {
        self.last.change = self.change;
        self.last.failed = outcome.clone().err();
        if outcome.is_ok() {
            self.last.applied = std::mem::take(&mut self.parts);
        } else {
            // A failed change does not bring a withdrawn request back.
            let parts = &self.parts;
            self.last.applied.retain(|node, _| parts.get(node) != Some(&Part::default()));
        }
        let mut asked = self.joint.asked();
        // Requests that arrived in the meantime need another change.
        if outcome.is_ok() && asked.changes == self.change {
            asked.of.retain(|_, part| *part != Part::default());
        }
        outcome
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Thing = Joint<bool, Vec<usize>>;

    /// Changes the resource, and records how many nodes request something.
    async fn make(thing: &Thing, change: u64, outcome: Result<(), String>) -> Result<(), String> {
        match thing.turn(change).await {
            Turn::Over(outcome) => outcome,
            Turn::Own(mut making) => {
                let (parts, made) = making.open();
                made.push(parts.iter().filter(|part| **part).count());
                making.end(outcome)
            }
        }
    }

    #[tokio::test]
    async fn next_change_retries_a_failed_revert() {
        let (thing, [a, b]) = (Thing::default(), ["a", "b"].map(NodeId::from));
        make(&thing, thing.ask(&a, true), Ok(())).await.unwrap();
        make(&thing, thing.ask(&a, false), Err("refused".into())).await.unwrap_err();
        assert_eq!((thing.of(&a), thing.is_asked()), (Some(false), false));
        // The next change, of another node, reverts it.
        make(&thing, thing.ask(&b, true), Ok(())).await.unwrap();
        assert_eq!((thing.of(&a), thing.of(&b)), (None, Some(true)));
        assert_eq!(*thing.made().await, [1, 0, 1]);
    }

    #[tokio::test]
    async fn simultaneous_requests_share_one_result() {
        let (thing, [a, b]) = (Thing::default(), ["a", "b"].map(NodeId::from));
        let (first, second) = (thing.ask(&a, true), thing.ask(&b, true));
        let refused = Err("refused".to_string());
        assert_eq!(make(&thing, first, refused.clone()).await, refused);
        assert_eq!(make(&thing, second, Ok(())).await, refused, "nobody was asked again");
        assert_eq!(make(&thing, thing.ask(&b, true), Ok(())).await, Ok(()));
        assert_eq!(*thing.made().await, [2, 1]);
    }

    #[tokio::test]
    async fn withdrawal_does_not_apply_refused_requests_of_other_nodes() {
        let (thing, [a, b]) = (Thing::default(), ["a", "b"].map(NodeId::from));
        thing.ask(&a, true);
        make(&thing, thing.ask(&b, true), Err("refused".into())).await.unwrap_err();
        make(&thing, thing.ask(&a, false), Ok(())).await.unwrap();
        make(&thing, thing.ask(&b, false), Ok(())).await.unwrap();
        assert_eq!(*thing.made().await, [2, 0, 0]);
    }
}
