//! Publishes the pods that a Service would send new connections to: those of the nodes, pods that were added during
//! the drill, and replaced pods that still serve.
//!
//! Invariant: a deleted pod stays a backend while its Service lists it, as it does for kube-proxy.
//!
//! The HTTP client takes turns among these backends without a health check, because a Service has none. It limits its
//! new connections per second, because local ports run out. A group's client reaches each member, ready or not
//! (`AddressBook::direct`).
//!
//! If the scenario names a Service or an Ingress, the backends come only from the Service's relays, else its
//! EndpointSlices, or from the Ingress's status. The state of a node's pod does not change them then, so clients keep
//! using a failed pod for as long as users would.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures::StreamExt;
use kube::runtime::{WatchStreamExt, watcher};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;

use crate::api::cluster::{Cluster, WatchBackoff};
use crate::clients::entry_point::{EntryPoint, list_slices, slice_labels};
use crate::clients::forward::Forwards;
use crate::clients::ports::PortNumbers;
use crate::clients::routing::{Candidate, Route, Routing};
use crate::clients::service_endpoints::{ServiceEndpoint, ServiceEndpoints, endpoints};
use crate::discovery::discover::aliases;
use crate::error::{Lookup, NodeError, RelayError, SetupError};
use crate::nodes::context::Context;
use crate::nodes::member::Member;
use crate::objects::namespace::NamespaceId;
use crate::objects::pod::PodState;
use firedrill_core::address_book::{AddressBook, Backend, Location};
use firedrill_core::condition::Power;
use firedrill_platform::{ClientNotice, TargetError};
use firedrill_record::inventory::{Endpoints, Inventory, Node, NodeId};

/// Keeps the clients' address book up to date.
#[derive(Debug)]
pub(crate) struct Backends {
    pub context: Arc<Context>,
    pub routing: Arc<Routing>,
    pub book: AddressBook,
    /// The local ports at which clients reach the nodes through the API server.
    pub forwards: Mutex<BTreeMap<NodeId, Forwards>>,
}

impl Backends {
    fn candidates(&self) -> MutexGuard<'_, BTreeMap<String, Candidate>> {
        self.routing.candidates.lock()
    }

    /// Records the state of a selected pod to which the workload may connect.
    pub fn update_backend(&self, state: PodState, ports: PortNumbers) {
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
    pub fn remove_backends(&self, is_removed: impl Fn(&str) -> bool) {
        for (_, candidate) in self.candidates().iter_mut().filter(|(uid, _)| is_removed(uid)) {
            candidate.state.terminating = true;
            candidate.current.send_replace(PodState::default());
        }
        self.publish_backends();
    }

    /// Writes the current backends to the address book.
    pub fn publish_backends(&self) {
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
        let nodes = self.context.members.values();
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
            let forwards = Forwards::open(
                &self.context.pods_at(&candidate.state.namespace),
                &candidate.ports,
                &candidate.current,
                &self.context.silence,
            );
            let pod = &candidate.state.pod;
            let warn = |e: &_| tracing::warn!("cannot open a local port for pod {pod}: {e}");
            candidate.forwards = forwards.inspect_err(warn).ok();
        }
        candidate.forwards.as_ref().map(Forwards::endpoints).unwrap_or_default()
    }

    pub async fn inventory(&self) -> Result<Inventory, TargetError> {
        let mut nodes = vec![];
        if self.context.options.forwarded {
            for member in self.context.members.values() {
                let ports = self.context.options.ports.of_node(&member.id);
                let open = Forwards::open(
                    &self.context.cluster_of(member).pods(),
                    &ports,
                    &member.current,
                    &self.context.silence,
                );
                let open = open.map_err(|e| member.failed(NodeError::LocalPort(e)))?;
                let mut forwards = self.forwards.lock();
                forwards.insert(member.id.clone(), open);
            }
        }
        for member in self.context.members.values() {
            let state = member.state.lock().await;
            let endpoints = self.endpoints(&member.id, &state.current);
            self.book.write(&member.id, endpoints.clone());
            self.locate(&member.id, &state.current);
            let id = member.id.clone();
            let zone = member.zone();
            nodes.push(Node { id, zone, endpoints });
        }
        self.publish_backends();
        let pods: Vec<_> =
            self.context.members.values().map(|m| (&m.id, m.current.borrow().clone())).collect();
        Ok(Inventory::new(nodes).with_aliases(aliases(pods.iter().map(|(id, pod)| (*id, pod)))))
    }

    /// Updates the node's addresses for clients, or withdraws them.
    pub fn publish(&self, member: &Member) {
        let current = member.current.borrow().clone();
        self.locate(&member.id, &current);
        match self.routing.route(&member.id, &current) {
            Route::Current => {
                self.book.write(&member.id, self.endpoints(&member.id, &current));
            }
            Route::Previous => {}
            Route::Withdrawn => self.book.withdraw(&member.id),
        }
    }

    /// Records the addresses by which servers may announce a node to clients, and those for the clients of groups.
    fn locate(&self, node: &NodeId, current: &PodState) {
        if !self.context.options.ports.groups.is_empty() {
            self.book.write_direct(node, self.endpoints(node, current));
        }
        let hosts = current.addresses.clone();
        let ports = self.context.options.ports.of_node(node);
        self.book.write_location(node, Location::new(hosts, ports, BTreeMap::new()));
    }

    /// The addresses at which clients reach a node with this pod.
    pub fn endpoints(&self, node: &NodeId, current: &PodState) -> Endpoints {
        let forwards = self.forwards.lock();
        if let Some(forwards) = forwards.get(node) {
            return forwards.endpoints();
        }
        pod_endpoints(current, &self.context.options.ports.of_node(node))
    }

    pub fn report_imitation(&self, error: &RelayError) {
        tracing::warn!("firedrill imitates the Service, because {error}");
        self.routing.notices.send(ClientNotice::ServiceImitated(error.to_string()));
    }

    /// Takes a relay out of use before a fault takes its Kubernetes node away, and until the heal.
    pub fn avoid_lost_machine(&self, member: &Member, power: Power) {
        let machine = member.current.borrow().machine.clone();
        let mut lost = self.routing.relays.lost_machines.lock();
        let has_changed = match power {
            Power::On => lost.remove(&member.id).is_some(),
            Power::Cut | Power::Off => {
                lost.entry(member.id.clone()).or_insert(machine);
                true
            }
        };
        drop(lost);
        if has_changed {
            self.publish_backends();
        }
    }

    /// The names and addresses at which clients reach the Service's address. Empty: firedrill imitates the Service.
    pub fn service_entrances(&self) -> Vec<(String, String)> {
        let relays = &self.routing.relays;
        if let Some(address) = relays.direct.get() {
            return vec![(address.to_string(), address.to_string())];
        }
        let by_zone = relays.by_zone.lock();
        let usable = by_zone.values().filter(|relay| relays.is_usable(relay));
        let usable: Vec<_> = usable.map(|r| (r.pod.pod.clone(), r.address.clone())).collect();
        if usable.is_empty() && !by_zone.is_empty() && !relays.has_gap.swap(true, Ordering::Relaxed)
        {
            self.report_imitation(&RelayError::Lost);
        }
        usable
    }

    /// Reads the endpoints of the scenario's Service, if it names one, and follows them until the drill ends.
    pub async fn follow_service(self: &Arc<Self>) -> Result<(), SetupError> {
        let Some(EntryPoint::Service { namespace, name, port, .. }) =
            self.context.options.entry_point.clone()
        else {
            return Ok(());
        };
        let cluster = self.context.cluster.at(&NamespaceId::new(&namespace));
        let slices = list_slices(&cluster, &name).await.map_err(|e| SetupError::Lookup {
            lookup: Lookup::EntryPoint("Service", name.clone()),
            cause: e.into(),
            roles: None,
        })?;
        self.routing.service.lock().endpoints = endpoints(&slices, &port);
        self.context.spawn_watch(self.clone().watch_service(cluster, name, port));
        Ok(())
    }

    async fn watch_service(self: Arc<Self>, cluster: Cluster, name: String, port: String) {
        let config = watcher::Config::default().labels(&slice_labels(&name));
        let events = watcher::watcher(cluster.endpoint_slices(), config);
        let mut events = std::pin::pin!(events.backoff(WatchBackoff::default()));
        let mut slices = BTreeMap::new();
        while let Some(event) = events.next().await {
            // Clients keep the last endpoints until a new list is complete.
            let is_complete = match event {
                Ok(watcher::Event::Init) => {
                    slices.clear();
                    false
                }
                Ok(watcher::Event::InitApply(slice)) => {
                    slices.insert(slice.metadata.name.clone(), slice);
                    false
                }
                Ok(watcher::Event::Apply(slice)) => {
                    slices.insert(slice.metadata.name.clone(), slice);
                    true
                }
                Ok(watcher::Event::Delete(slice)) => slices.remove(&slice.metadata.name).is_some(),
                Ok(watcher::Event::InitDone) => true,
                Err(_) => false,
            };
            if is_complete {
                self.routing.service.lock().endpoints = endpoints(slices.values(), &port);
                self.publish_backends();
            }
        }
    }

    /// Writes the backends of a Service or Ingress to the address book.
    pub fn publish_entry_point(&self, entry_point: &EntryPoint) {
        match entry_point {
            EntryPoint::Service { namespace, .. } => {
                self.publish_service(&NamespaceId::new(namespace));
            }
            EntryPoint::Ingress { addresses, .. } => {
                let backends = addresses.iter().map(|address| {
                    Backend::new(address.clone(), None, self.workload_endpoints(address.clone()))
                });
                self.book.route(backends.collect());
            }
        }
    }

    /// Publishes the entrances of the workload's Service, or else the endpoints that it routes to.
    fn publish_service(&self, namespace: &NamespaceId) {
        let entrances = self.service_entrances();
        let ServiceEndpoints { endpoints, forwards } = &mut *self.routing.service.lock();
        let routed: Vec<_> = endpoints.iter().filter(|endpoint| endpoint.is_routed).collect();
        let nodes = routed.iter().filter_map(|endpoint| self.workload_node(&endpoint.uid));
        self.book.route_indirectly(nodes.collect());
        if !entrances.is_empty() {
            let backends = entrances
                .into_iter()
                .map(|(name, address)| Backend::new(name, None, self.workload_endpoints(address)));
            return self.book.route(backends.collect());
        }

        forwards.retain(|uid, _| endpoints.iter().any(|endpoint| endpoint.uid == *uid));
        let mut backends = vec![];
        for endpoint in routed {
            // The API server forwards only to pods. Other endpoints have their address as both name and uid.
            let is_pod = endpoint.pod != endpoint.uid;
            let addresses = if self.context.options.forwarded && is_pod {
                self.forwarded_endpoints(forwards, endpoint, namespace)
            } else {
                self.workload_endpoints(endpoint.address.to_string())
            };
            let node = self.workload_node(&endpoint.uid);
            backends.push(Backend::new(endpoint.pod.clone(), node, addresses));
        }
        self.book.route(backends);
    }

    /// The name of the port to which the workload connects.
    fn workload_port(&self) -> String {
        self.context.options.ports.workload.clone().unwrap_or_default()
    }

    /// Endpoints that have only the workload's port, at this address.
    fn workload_endpoints(&self, address: String) -> Endpoints {
        Endpoints::from([(self.workload_port(), address)])
    }

    /// The local port that leads to an endpoint's pod. Opens it unless `forwards` has it. Empty if that fails.
    fn forwarded_endpoints(
        &self,
        forwards: &mut BTreeMap<String, (Forwards, watch::Sender<PodState>)>,
        endpoint: &ServiceEndpoint,
        namespace: &NamespaceId,
    ) -> Endpoints {
        if let Some((open, _)) = forwards.get(&endpoint.uid) {
            return open.endpoints();
        }
        let Some((opened, state)) = self.forward(endpoint, namespace, &self.workload_port()) else {
            return Endpoints::new();
        };
        let addresses = opened.endpoints();
        forwards.insert(endpoint.uid.clone(), (opened, state));
        addresses
    }

    /// The node of the pod with this uid, unless it is outside the workload's group: the workload does not see backends
    /// that are such nodes.
    fn workload_node(&self, uid: &str) -> Option<NodeId> {
        let ports = &self.context.options.ports;
        let group = ports.workload_group.as_ref();
        let members =
            self.context.members.values().filter(|member| member.current.borrow().uid == uid);
        let mut nodes = members.map(|member| member.id.clone());
        nodes.find(|node| group.is_none_or(|group| ports.groups_of(node).contains(group)))
    }

    fn forward(
        &self,
        ServiceEndpoint { pod, uid, address, .. }: &ServiceEndpoint,
        namespace: &NamespaceId,
        port: &str,
    ) -> Option<(Forwards, watch::Sender<PodState>)> {
        let mut state = PodState { pod: pod.clone(), uid: uid.clone(), ..PodState::default() };
        state.container.running = true;
        let state = watch::Sender::new(state);
        let ports = [(port.into(), address.port())].into();
        let forwards =
            Forwards::open(&self.context.pods_at(namespace), &ports, &state, &self.context.silence);
        let warn = |e: &_| tracing::warn!("cannot open a local port for pod {pod}: {e}");
        Some((forwards.inspect_err(warn).ok()?, state))
    }
}

/// The addresses of a pod's ports.
pub(crate) fn pod_endpoints(current: &PodState, ports: &PortNumbers) -> Endpoints {
    let endpoint =
        |(name, port): (&String, &u16)| Some((name.clone(), Member::endpoint(current, *port)?));
    ports.iter().filter_map(endpoint).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::clients::routing::Slice;
    use crate::drill::fake;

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
            target.backends.book.backends().unwrap().iter().map(name).collect::<Vec<_>>()
        };
        let list = |pods: &[(&str, bool)]| {
            let endpoint = |(uid, ready): &(&str, bool)| json!({"targetRef": {"uid": uid}, "conditions": {"ready": ready}});
            let slice = json!({"endpoints": pods.iter().map(endpoint).collect::<Vec<_>>()});
            target
                .backends
                .routing
                .update([Slice::new(&serde_json::from_value(slice).unwrap())].iter(), &[]);
            target.context.members.values().for_each(|member| target.backends.publish(member));
            target.backends.publish_backends();
        };
        target.backends.update_backend(pod("a"), [].into());
        target.backends.update_backend(pod("b"), [].into());
        target.backends.update_backend(PodState { ready: false, ..pod("c") }, [].into());
        assert_eq!(backends(), ["web-1", "b"], "without a Service, readiness decides");
        list(&[("a", true), ("c", false), ("foreign", true)]);
        assert_eq!(backends(), ["web-1"], "b is not an endpoint yet");
        list(&[("a", false), ("b", true), ("c", true)]);
        assert_eq!(backends(), ["b", "c"]);
        target.backends.remove_backends(|uid| uid == "b");
        assert_eq!(backends(), ["b", "c"], "the Service still lists b");
        list(&[("a", false), ("c", false)]);
        assert_eq!(backends(), [""; 0]);
        assert_eq!(target.backends.candidates().len(), 2);
    }
}
