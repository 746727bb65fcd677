//! A resource that the conditions of several nodes change together, such as a Kubernetes node or a controller. One task
//! at a time applies the combined requests of all nodes. A task that waited for it gets the same result if its request
//! was included.
//!
//! Invariant: an empty request is removed only after the resource was changed without it. If that fails, the next
//! change of any node tries again. Any other request that failed is not applied until its node repeats it.
//!
//! So a change that several nodes need is made once, and reverted with the last of them.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tokio::sync::{MappedMutexGuard, MutexGuard};

use crate::error::ChangeError;
use firedrill_record::inventory::NodeId;

/// `Request`: the request of one node; the default requests nothing. `Changes`: a record of the changes, to revert them
/// later.
#[derive(Debug, Default)]
pub(crate) struct SharedChange<Request, Changes> {
    pending: Mutex<Requests<Request>>,
    last: tokio::sync::Mutex<LastChange<Request, Changes>>,
}

#[derive(Debug, Default)]
struct Requests<Request> {
    by_node: BTreeMap<NodeId, Request>,
    /// The number of each node's latest request.
    numbers: BTreeMap<NodeId, u64>,
    /// The number of requests so far.
    count: u64,
}

/// The result of the last change.
#[derive(Debug, Default)]
struct LastChange<Request, Changes> {
    changes: Changes,
    /// The number of requests that the change included.
    change: u64,
    error: Option<ChangeError>,
    /// The requests that the last successful change included.
    applied: BTreeMap<NodeId, Request>,
}

/// The next step for a task that made a request.
pub(crate) enum Turn<'a, Request, Changes> {
    /// Nothing to do: another task has applied the request, with this result.
    Done(Result<(), ChangeError>),
    /// Apply the requests.
    Acquired(ChangeGuard<'a, Request, Changes>),
}

/// The exclusive right to change the resource.
pub(crate) struct ChangeGuard<'a, Request, Changes> {
    shared: &'a SharedChange<Request, Changes>,
    last: MutexGuard<'a, LastChange<Request, Changes>>,
    change: u64,
    /// The requests to apply.
    requests: BTreeMap<NodeId, Request>,
}

impl<Request: Clone + Default + PartialEq, Changes> SharedChange<Request, Changes> {
    fn pending(&self) -> parking_lot::MutexGuard<'_, Requests<Request>> {
        self.pending.lock()
    }

    /// Replaces the request of a node, without applying it. Returns the number of the request.
    pub fn request(&self, node: &NodeId, request: Request) -> u64 {
        let mut pending = self.pending();
        pending.count += 1;
        let number = pending.count;
        pending.by_node.insert(node.clone(), request);
        pending.numbers.insert(node.clone(), number);
        number
    }

    /// The request of a node. It is the default if the node's old request is not reverted yet, and `None` if there is
    /// none.
    pub fn request_of(&self, node: &NodeId) -> Option<Request> {
        self.pending().by_node.get(node).cloned()
    }

    /// Whether any node requests a change.
    pub fn is_requested(&self) -> bool {
        self.pending().by_node.values().any(|request| *request != Request::default())
    }

    /// Waits until no other task changes the resource.
    pub async fn turn(&self, change: u64) -> Turn<'_, Request, Changes> {
        let last = self.last.lock().await;
        if last.change >= change {
            return Turn::Done(last.error.clone().map_or(Ok(()), Err));
        }
        let (change, requests) = {
            let pending = self.pending();
            // An earlier change has decided on all older requests. If it failed, the node's previous request applies.
            let request = |(node, request): (&NodeId, &Request)| {
                let is_new = pending.numbers.get(node).is_some_and(|number| *number > last.change);
                let request = if is_new || *request == Request::default() {
                    request
                } else {
                    last.applied.get(node)?
                };
                Some((node.clone(), request.clone()))
            };
            (pending.count, pending.by_node.iter().filter_map(request).collect())
        };
        Turn::Acquired(ChangeGuard { shared: self, last, change, requests })
    }

    /// The record of the changes, after waiting for a change in progress. No change starts while it is borrowed.
    pub async fn changes(&self) -> MappedMutexGuard<'_, Changes> {
        MutexGuard::map(self.last.lock().await, |last| &mut last.changes)
    }
}

impl<Request: Clone + Default + PartialEq, Changes> ChangeGuard<'_, Request, Changes> {
    /// The requests of all nodes, and the record of the changes.
    pub fn requests(&mut self) -> (Vec<Request>, &mut Changes) {
        (self.requests.values().cloned().collect(), &mut self.last.changes)
    }

    /// Records the result.
    pub fn finish(mut self, outcome: Result<(), ChangeError>) -> Result<(), ChangeError> {
        self.last.change = self.change;
        self.last.error = outcome.clone().err();
        if outcome.is_ok() {
            self.last.applied = std::mem::take(&mut self.requests);
        } else {
            // A failed change does not bring a withdrawn request back.
            let requests = &self.requests;
            self.last.applied.retain(|node, _| requests.get(node) != Some(&Request::default()));
        }
        let mut pending = self.shared.pending();
        // Requests that arrived in the meantime need another change.
        if outcome.is_ok() && pending.count == self.change {
            pending.by_node.retain(|_, request| *request != Request::default());
        }
        outcome
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn conflict() -> Result<(), ChangeError> {
        Err(ChangeError::Conflict(crate::error::Subject::Controller("web".into())))
    }

    type Resource = SharedChange<bool, Vec<usize>>;

    /// Changes the resource, and records how many nodes request something.
    async fn apply(
        resource: &Resource,
        change: u64,
        outcome: Result<(), ChangeError>,
    ) -> Result<(), ChangeError> {
        match resource.turn(change).await {
            Turn::Done(outcome) => outcome,
            Turn::Acquired(mut guard) => {
                let (requests, changes) = guard.requests();
                changes.push(requests.iter().filter(|request| **request).count());
                guard.finish(outcome)
            }
        }
    }

    #[tokio::test]
    async fn next_change_retries_a_failed_revert() {
        let resource = Resource::default();
        let [a, b] = ["a", "b"].map(NodeId::from);
        apply(&resource, resource.request(&a, true), Ok(())).await.unwrap();
        apply(&resource, resource.request(&a, false), conflict()).await.unwrap_err();
        assert_eq!((resource.request_of(&a), resource.is_requested()), (Some(false), false));
        // The next change, of another node, reverts it.
        apply(&resource, resource.request(&b, true), Ok(())).await.unwrap();
        assert_eq!((resource.request_of(&a), resource.request_of(&b)), (None, Some(true)));
        assert_eq!(*resource.changes().await, [1, 0, 1]);
    }

    #[tokio::test]
    async fn simultaneous_requests_share_one_result() {
        let resource = Resource::default();
        let [a, b] = ["a", "b"].map(NodeId::from);
        let first = resource.request(&a, true);
        let second = resource.request(&b, true);
        apply(&resource, first, conflict()).await.unwrap_err();
        let shared = apply(&resource, second, Ok(())).await;
        assert!(matches!(shared, Err(ChangeError::Conflict(_))), "the change is not repeated");
        apply(&resource, resource.request(&b, true), Ok(())).await.unwrap();
        assert_eq!(*resource.changes().await, [2, 1]);
    }

    #[tokio::test]
    async fn withdrawal_does_not_apply_refused_requests_of_other_nodes() {
        let resource = Resource::default();
        let [a, b] = ["a", "b"].map(NodeId::from);
        resource.request(&a, true);
        apply(&resource, resource.request(&b, true), conflict()).await.unwrap_err();
        apply(&resource, resource.request(&a, false), Ok(())).await.unwrap();
        apply(&resource, resource.request(&b, false), Ok(())).await.unwrap();
        assert_eq!(*resource.changes().await, [2, 0, 0]);
    }
}
