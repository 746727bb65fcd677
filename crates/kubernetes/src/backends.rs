//! Publishes the pods that a Service would send new connections to: those of the nodes, pods that were added during
//! the drill, and replaced pods that still serve.
//!
//! Invariant: a deleted pod stays a backend while its Service lists it, as it does for kube-proxy.
//!
//! The HTTP client takes turns among these backends without a health check, because a Service has none. It limits its
//! new connections per second, because local ports run out.

use std::collections::BTreeMap;

use parking_lot::MutexGuard;
use tokio::sync::watch;

use super::forward::Forwards;
use super::pod::PodState;
use super::ports::PortNumbers;
use super::routing::Candidate;
use super::running_target::{RunningTarget, pod_endpoints};
use firedrill_record::inventory::{Backend, Endpoints, NodeId};
use firedrill_target::ClientNotice;

impl RunningTarget {
    fn candidates(&self) -> MutexGuard<'_, BTreeMap<String, Candidate>> {
        self.routing.candidates.lock()
    }

    /// Records the state of a selected pod to which the workload may connect.
    pub(super) fn update_backend(&self, state: PodState, ports: PortNumbers) {
        let mut candidates = self.candidates();
        match candidates.get_mut(&state.uid) {
            Some(candidate) => {
                candidate.current.send_replace(state.clone());
                candidate.state = state;
            }
            None if state.addresses.is_empty() => return,
            None => {
                let current = watch::Sender::new(state.clone());
                let candidate = Candidate { state, current, ports, forwards: None };
                candidates.insert(candidate.state.uid.clone(), candidate);
            }
        }
        drop(candidates);
        self.publish_backends();
    }

    /// Records that the pods with these uids are gone.
    pub(super) fn remove_backends(&self, is_removed: impl Fn(&str) -> bool) {
        for (_, candidate) in self.candidates().iter_mut().filter(|(uid, _)| is_removed(uid)) {
            candidate.state.terminating = true;
            candidate.current.send_replace(PodState::default());
        }
        self.publish_backends();
    }

    /// Writes the current backends to the address book.
    pub(super) fn publish_backends(&self) {
        let mut candidates = self.candidates();
        candidates.retain(|uid, candidate| !candidate.is_gone() || self.routing.is_listed(uid));
        if let Some(entry_point) = &self.context.options.entry_point {
            return self.publish_entry_point(entry_point);
        }
        let has_ports = !self.context.options.ports.routed().is_empty();
        if self.routing.record_pods(candidates.keys())
            && has_ports
            && self.routing.warning.set(()).is_ok()
        {
            let reason = "no Service of the pods forwards to a port in `ports`";
            let note = format!(
                "{reason}, so users may not reach them as the clients do: check its \
                 `targetPort`, or set `service` or the client's `url`"
            );
            tracing::warn!("{note}");
            self.routing.notices.send(ClientNotice::Note(note));
            let reason = format!("{reason}; check its `targetPort`");
            self.routing.notices.send(ClientNotice::ServiceImitated(reason));
        }
        let nodes = self.members.values();
        let nodes: BTreeMap<String, &NodeId> =
            nodes.map(|member| (member.current.borrow().uid.clone(), &member.id)).collect();
        let mut backends = vec![];
        for (uid, candidate) in candidates.iter_mut() {
            let node = nodes.get(uid).copied();
            if self.routing.routes_to(&candidate.state, node) {
                let endpoints = self.backend_endpoints(candidate);
                backends.push(Backend::new(candidate.state.pod.clone(), node.cloned(), endpoints));
            }
        }
        self.book.route(backends);
    }

    fn backend_endpoints(&self, candidate: &mut Candidate) -> Endpoints {
        if !self.context.options.forwarded {
            return pod_endpoints(&candidate.state, &candidate.ports);
        }
        if candidate.forwards.is_none() {
            let forwards = Forwards::open(&self.context.pods, &candidate.ports, &candidate.current);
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
    use super::super::routing::Slice;
    use super::*;

    fn pod(name: &str) -> PodState {
        let addresses = ["10.0.0.1".parse().unwrap()].into();
        PodState {
            pod: name.into(),
            uid: name.into(),
            ready: true,
            addresses,
            ..PodState::default()
        }
    }

    #[tokio::test]
    async fn backends_are_the_ready_endpoints_including_added_pods() {
        let target = fake::running_target(&fake::Server::new(), &[("web-1", pod("a"))]);
        let backends = || {
            let name = |backend: &Backend| match &backend.node {
                Some(node) => node.to_string(),
                None => backend.name.clone(),
            };
            target.book.backends().unwrap().iter().map(name).collect::<Vec<_>>()
        };
        let list = |pods: &[(&str, bool)]| {
            let endpoint = |(uid, ready): &(&str, bool)| json!({"targetRef": {"uid": uid}, "conditions": {"ready": ready}});
            let slice = json!({"endpoints": pods.iter().map(endpoint).collect::<Vec<_>>()});
            target
                .routing
                .update([Slice::new(&serde_json::from_value(slice).unwrap())].iter(), &[]);
            target.members.values().for_each(|member| target.publish(member));
            target.publish_backends();
        };
        target.update_backend(pod("a"), [].into());
        target.update_backend(pod("b"), [].into());
        target.update_backend(PodState { ready: false, ..pod("c") }, [].into());
        assert_eq!(backends(), ["web-1", "b"], "without a Service, readiness decides");
        list(&[("a", true), ("c", false), ("foreign", true)]);
        assert_eq!(backends(), ["web-1"], "b is not an endpoint yet");
        list(&[("a", false), ("b", true), ("c", true)]);
        assert_eq!(backends(), ["b", "c"]);
        target.remove_backends(|uid| uid == "b");
        assert_eq!(backends(), ["b", "c"], "the Service still lists b");
        list(&[("a", false), ("c", false)]);
        assert_eq!(backends(), [""; 0]);
        assert_eq!(target.candidates().len(), 2);
    }
}
