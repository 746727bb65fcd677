//! Publishes the pods that a Service would send new connections to: those of the nodes, pods that were added during
//! the drill, and replaced pods that still serve.
//!
//! Invariant: a deleted pod stays a backend while its Service lists it, as it does for kube-proxy.

use std::collections::BTreeMap;
use std::sync::{MutexGuard, PoisonError};

use tokio::sync::watch;

use super::forward::Forwards;
use super::pod::State;
use super::reach::Candidate;
use super::up::RunningTarget;
use firedrill_check::inventory::{Backend, Endpoints, NodeId};

impl RunningTarget {
    fn candidates(&self) -> MutexGuard<'_, BTreeMap<String, Candidate>> {
        self.reach.candidates.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records the state of a selected pod.
    pub(super) fn update_backend(&self, state: State) {
        let mut candidates = self.candidates();
        match candidates.get_mut(&state.uid) {
            Some(candidate) => {
                candidate.current.send_replace(state.clone());
                candidate.state = state;
            }
            None if state.addresses.is_empty() => return,
            None => {
                let current = watch::Sender::new(state.clone());
                candidates.insert(state.uid.clone(), Candidate { state, current, forwards: None });
            }
        }
        drop(candidates);
        self.publish_backends();
    }

    /// Records that the pods with these uids are gone.
    pub(super) fn remove_backends(&self, is_gone: impl Fn(&str) -> bool) {
        for (_, candidate) in self.candidates().iter_mut().filter(|(uid, _)| is_gone(uid)) {
            candidate.state.leaving = true;
            candidate.current.send_replace(State::default());
        }
        self.publish_backends();
    }

    /// Writes the current backends to the address book.
    pub(super) fn publish_backends(&self) {
        let mut candidates = self.candidates();
        candidates.retain(|uid, candidate| !candidate.is_gone() || self.reach.is_listed(uid));
        let has_ports = !self.with.options.ports.is_empty();
        if self.reach.note_pods(candidates.keys())
            && has_ports
            && self.reach.warning.set(()).is_ok()
        {
            tracing::warn!(
                "no Service of the pods forwards to a port in `ports`, so users may not reach them \
                 as the clients do: check its `targetPort`, or set the client's `url`"
            );
        }
        let nodes = self.members.values();
        let nodes: BTreeMap<String, &NodeId> =
            nodes.map(|member| (member.now.borrow().uid.clone(), &member.id)).collect();
        let mut backends = vec![];
        for (uid, candidate) in candidates.iter_mut() {
            let node = nodes.get(uid).copied();
            if self.reach.routes_to(&candidate.state, node) {
                let endpoints = self.backend_endpoints(candidate);
                backends.push(Backend::new(candidate.state.pod.clone(), node.cloned(), endpoints));
            }
        }
        self.book.route(backends);
    }

    fn backend_endpoints(&self, candidate: &mut Candidate) -> Endpoints {
        let options = &self.with.options;
        if !options.forwarded {
            return self.pod_endpoints(&candidate.state);
        }
        if candidate.forwards.is_none() {
            let forwards = Forwards::open(&self.with.pods, &options.ports, &candidate.current);
            let pod = &candidate.state.pod;
            let warn = |e: &_| tracing::warn!("cannot open a local port for pod {pod}: {e}");
            candidate.forwards = forwards.inspect_err(warn).ok();
        }
        candidate.forwards.as_ref().map(Forwards::endpoints).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::fake;
    use super::super::reach::Slice;
    use super::*;

    fn pod(name: &str) -> State {
        let addresses = ["10.0.0.1".parse().unwrap()].into();
        State { pod: name.into(), uid: name.into(), ready: true, addresses, ..State::default() }
    }

    #[tokio::test]
    async fn backends_are_the_ready_endpoints_including_added_pods() {
        let up = fake::up(&fake::Server::new(), &[("web-1", pod("a"))]);
        let backends = || {
            let name = |backend: &Backend| match &backend.node {
                Some(node) => node.to_string(),
                None => backend.name.clone(),
            };
            up.book.backends().unwrap().iter().map(name).collect::<Vec<_>>()
        };
        let list = |pods: &[(&str, bool)]| {
            let endpoint = |(uid, ready): &(&str, bool)| json!({"targetRef": {"uid": uid}, "conditions": {"ready": ready}});
            let slice = json!({"endpoints": pods.iter().map(endpoint).collect::<Vec<_>>()});
            up.reach.update([Slice::of(&serde_json::from_value(slice).unwrap())].iter(), &[]);
            up.members.values().for_each(|member| up.publish(member));
            up.publish_backends();
        };
        up.update_backend(pod("a"));
        up.update_backend(pod("b"));
        up.update_backend(State { ready: false, ..pod("c") });
        assert_eq!(backends(), ["web-1", "b"], "without a Service, readiness decides");
        list(&[("a", true), ("c", false), ("foreign", true)]);
        assert_eq!(backends(), ["web-1"], "b is not an endpoint yet");
        list(&[("a", false), ("b", true), ("c", true)]);
        assert_eq!(backends(), ["b", "c"]);
        up.remove_backends(|uid| uid == "b");
        assert_eq!(backends(), ["b", "c"], "the Service still lists b");
        list(&[("a", false), ("c", false)]);
        assert_eq!(backends(), [""; 0]);
        assert_eq!(up.candidates().len(), 2);
    }
}
