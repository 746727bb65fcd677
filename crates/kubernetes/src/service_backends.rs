//! The workload's backends if the scenario names a Service or an Ingress.
//!
//! Invariant: they come only from the Service's relays, else its EndpointSlices, or from the Ingress's status. The
//! state of a node's pod does not change them, so clients keep using a failed pod for as long as users would.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::StreamExt;
use kube::runtime::{WatchStreamExt, watcher};
use tokio::sync::watch;

use super::cluster::WatchBackoff;
use super::entry_point::{EntryPoint, list_slices, slice_labels};
use super::error::{Lookup, SetupError};
use super::forward::Forwards;
use super::pod::PodState;
use super::pod_watch::spawn_watch;
use super::running_target::RunningTarget;
use super::service_endpoints::{ServiceEndpoint, ServiceEndpoints, endpoints};
use firedrill_record::inventory::{Backend, Endpoints, NodeId};

impl RunningTarget {
    /// Reads the endpoints of the scenario's Service, if it names one, and follows them until the drill ends.
    pub(super) async fn follow_service(self: &Arc<Self>) -> Result<(), SetupError> {
        let Some(EntryPoint::Service { name, port, .. }) = self.context.options.entry_point.clone()
        else {
            return Ok(());
        };
        let slices = list_slices(&self.cluster, &name).await.map_err(|e| SetupError::Lookup {
            lookup: Lookup::EntryPoint("Service", name.clone()),
            cause: e.into(),
            roles: None,
        })?;
        self.routing.service.lock().endpoints = endpoints(&slices, &port);
        spawn_watch(self, self.clone().watch_service(name, port));
        Ok(())
    }

    async fn watch_service(self: Arc<Self>, name: String, port: String) {
        let config = watcher::Config::default().labels(&slice_labels(&name));
        let events = watcher::watcher(self.cluster.endpoint_slices(), config);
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
    pub(super) fn publish_entry_point(&self, entry_point: &EntryPoint) {
        let options = &self.context.options;
        let port = options.ports.workload.clone().unwrap_or_default();
        let at = |address: String| Endpoints::from([(port.clone(), address)]);
        if let EntryPoint::Ingress { addresses, .. } = entry_point {
            let backend =
                |address: &String| Backend::new(address.clone(), None, at(address.clone()));
            return self.book.route(addresses.iter().map(backend).collect());
        }
        let entrances = self.service_entrances();
        let ServiceEndpoints { endpoints, forwards } = &mut *self.routing.service.lock();
        let routed = endpoints.iter().filter(|endpoint| endpoint.is_routed);
        self.book.route_indirectly(routed.filter_map(|e| self.workload_node(&e.uid)).collect());
        if !entrances.is_empty() {
            let backend = |(name, address)| Backend::new(name, None, at(address));
            return self.book.route(entrances.into_iter().map(backend).collect());
        }
        forwards.retain(|uid, _| endpoints.iter().any(|endpoint| endpoint.uid == *uid));
        let mut backends = vec![];
        for endpoint in endpoints.iter().filter(|endpoint| endpoint.is_routed) {
            let mut addresses = at(endpoint.address.to_string());
            if options.forwarded && endpoint.pod != endpoint.uid {
                if !forwards.contains_key(&endpoint.uid) {
                    forwards
                        .extend(self.forward(endpoint, &port).map(|f| (endpoint.uid.clone(), f)));
                }
                let local = forwards.get(&endpoint.uid).map(|(forwards, _)| forwards.endpoints());
                addresses = local.unwrap_or_default();
            }
            let node = self.workload_node(&endpoint.uid);
            backends.push(Backend::new(endpoint.pod.clone(), node, addresses));
        }
        self.book.route(backends);
    }

    /// The node of the pod with this uid, unless it is outside the workload's group: the workload does not see backends
    /// that are such nodes.
    fn workload_node(&self, uid: &str) -> Option<NodeId> {
        let ports = &self.context.options.ports;
        let group = ports.workload_group.as_ref();
        let members = self.members.values().filter(|member| member.current.borrow().uid == uid);
        let mut nodes = members.map(|member| member.id.clone());
        nodes.find(|node| group.is_none_or(|group| ports.groups_of(node).contains(group)))
    }

    fn forward(
        &self,
        ServiceEndpoint { pod, uid, address, .. }: &ServiceEndpoint,
        port: &str,
    ) -> Option<(Forwards, watch::Sender<PodState>)> {
        let mut state = PodState { pod: pod.clone(), uid: uid.clone(), ..PodState::default() };
        state.container.running = true;
        let (state, ports) = (watch::Sender::new(state), [(port.into(), address.port())].into());
        let forwards = Forwards::open(&self.context.pods, &ports, &state);
        let warn = |e: &_| tracing::warn!("cannot open a local port for pod {pod}: {e}");
        Some((forwards.inspect_err(warn).ok()?, state))
    }
}
