//! Finds the Services through which pods can call the nodes, so that link faults also affect that traffic.
//!
//! A pod that calls a Service does not see its peer. So the receiver shapes the packets for the ports behind Services,
//! and the sender all others ([`ClusterPaths`]).
//!
//! Invariant: the Services are read once, because both ends of a link must divide its packets by the same ports.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures::future::join_all;
use kube::api::ListParams;

use crate::api::cluster::Cluster;
use crate::clients::node_services::{NodeService, ServiceTraffic};
use crate::clients::routing::Routing;
use crate::clients::routing::SERVICE_LABEL;
use crate::clients::service_endpoints::HEADLESS_LABEL;
use crate::error::describe_error;
use crate::faults::confinement::machine_addresses;
use crate::faults::masquerade::find_masquerade;
use crate::nodes::context::Context;
use crate::nodes::member::NodeState;
use crate::objects::{EndpointSlice, Service};
use crate::permissions::Permission;
use firedrill_agent::control::judge::{Measurement, confirmed, ms, refuted};
use firedrill_agent::control::{ClusterPaths, Topology};
use firedrill_agent::network::protocol::{Connect, Done, Order};
use firedrill_core::condition::{Delivery, Peer};
use firedrill_platform::ClientNotice;
use firedrill_record::inventory::NodeId;

/// The permission to find out whether Services hide their callers.
pub fn permission() -> Permission {
    let purpose = "to verify that network faults cover the traffic through Services";
    Permission { optional: true, advised: true, ..Permission::new("list", "", "services", purpose) }
}

/// Returns the Services of these slices that lead to nodes. `nodes`: by the uid of their pods.
fn services_of(
    slices: &[EndpointSlice],
    nodes: &BTreeMap<String, NodeId>,
) -> BTreeMap<String, NodeService> {
    let mut all: BTreeMap<String, NodeService> = BTreeMap::new();
    for slice in slices {
        let labels = slice.metadata.labels.as_ref().filter(|l| !l.contains_key(HEADLESS_LABEL));
        let Some(name) = labels.and_then(|labels| labels.get(SERVICE_LABEL)) else { continue };
        let service = all.entry(name.clone()).or_default();
        service.target_ports.extend(slice.ports.iter().flatten().filter_map(|port| port.port));
        let named = slice
            .ports
            .iter()
            .flatten()
            .map(|port| Some((port.name.clone().unwrap_or_default(), port.port?)));
        service.names.extend(named.flatten());
        for endpoint in slice.endpoints.iter().flatten() {
            let uid = endpoint.target_ref.as_ref().and_then(|target| target.uid.as_ref());
            let node = uid.and_then(|uid| nodes.get(uid));
            service.has_other_endpoints |= node.is_none();
            service.nodes.extend(node.cloned());
        }
    }
    all.retain(|_, service| !service.nodes.is_empty());
    all
}

impl NodeService {
    /// See [`ClusterPaths::entrances`]. An unknown port is taken to be its target port.
    fn entrances(&self) -> Vec<(NodeId, u16, SocketAddr)> {
        let mut all = vec![];
        for (name, target) in &self.names {
            for address in &self.addresses {
                let address = SocketAddr::new(*address, *self.ports.get(name).unwrap_or(target));
                all.extend(self.nodes.iter().map(|node| (node.clone(), *target, address)));
            }
        }
        all
    }

    fn read_addresses(&mut self, Service { spec, .. }: &Service) {
        self.ports.extend(spec.ports.iter().map(|port| (port.name.clone(), port.port)));
        self.addresses.extend(spec.cluster_ips.iter().filter_map(|ip| ip.parse::<IpAddr>().ok()));
        let port = spec.ports.iter().find(|p| p.protocol.as_deref().is_none_or(|p| p == "TCP"));
        self.entrance =
            spec.cluster_ip.parse().ok().zip(port).map(|(ip, p)| SocketAddr::new(ip, p.port));
    }
}

/// The Services of a drill's nodes.
pub(crate) struct Services<'a> {
    pub context: &'a Context,
    pub routing: &'a Routing,
}

impl Services<'_> {
    /// Finds the Services of the nodes, unless they are known. The nodes must have network agents.
    pub async fn find_service_traffic(&self) {
        self.routing.traffic.get_or_init(|| self.read_service_traffic()).await;
    }

    /// Whether a Service in the drill's namespaces has this address, and selects pods.
    pub async fn leads_to_pods(&self, address: IpAddr) -> bool {
        for namespace in self.context.options.pods.namespaces() {
            let listed =
                self.context.cluster.at(namespace).services().list(&Default::default()).await;
            for Service { spec, .. } in listed.into_iter().flatten() {
                if spec.cluster_ip.parse() == Ok(address)
                    || spec.cluster_ips.contains(&address.to_string())
                {
                    return !spec.selector.is_empty();
                }
            }
        }
        false
    }

    async fn read_service_traffic(&self) -> ServiceTraffic {
        let mut all = ServiceTraffic::default();
        let own = self.context.cluster.namespace_id();
        for namespace in self.context.options.pods.namespaces() {
            let ServiceTraffic { by_name, target_ports } =
                self.read_namespace(&self.context.cluster.at(namespace)).await;
            all.by_name.extend(
                by_name.into_iter().map(|(name, one)| (namespace.qualify(&name, &own), one)),
            );
            all.target_ports.extend(target_ports);
        }
        all
    }

    async fn read_namespace(&self, cluster: &Cluster) -> ServiceTraffic {
        let note = |text| self.routing.notices.send(ClientNotice::Note(text));
        let slices = match cluster.endpoint_slices().list(&ListParams::default()).await {
            Ok(slices) => slices.items,
            Err(e) => {
                note(format!(
                    "through a Service, delays, limits and losses affect only the requests to the \
                     scenario's ports: {}",
                    describe_error(&e)
                ));
                let target_ports = self.context.options.ports.all().map(|(_, port)| port).collect();
                return ServiceTraffic { target_ports, ..ServiceTraffic::default() };
            }
        };
        let nodes =
            self.context.members.values().map(|m| (m.current.borrow().uid.clone(), m.id.clone()));
        let mut by_name = services_of(&slices, &nodes.collect());
        match cluster.services().list(&ListParams::default()).await {
            Ok(objects) => {
                for object in &objects.items {
                    let name = object.metadata.name.as_deref().unwrap_or_default();
                    by_name.get_mut(name).into_iter().for_each(|s| s.read_addresses(object));
                }
            }
            Err(_) if by_name.is_empty() => {}
            Err(e) => note(format!(
                "network faults miss the traffic through a Service that masquerades its callers, \
                 and firedrill could not test for that: {}",
                describe_error(&e)
            )),
        }
        let completed = by_name.iter_mut().map(|(name, service)| async move {
            if service.addresses.is_empty() {
                service.addresses =
                    self.resolve_service(name, cluster.namespace()).await.unwrap_or_default();
            }
            service.masquerade = find_masquerade(self.context, service).await;
        });
        join_all(completed).await;
        let target_ports = by_name.values().flat_map(|s| &s.target_ports).copied().collect();
        ServiceTraffic { by_name, target_ports }
    }

    /// Asks the cluster's DNS for the addresses of a Service, which needs no permission.
    async fn resolve_service(&self, name: &str, namespace: &str) -> Option<BTreeSet<IpAddr>> {
        let agent = self.context.network_node(self.context.members.keys().next()?).await?.agent?;
        let host = format!("{name}.{namespace}.svc");
        match agent.request(Order::Addresses { host }).await {
            Ok(Done::Addresses(addresses)) => Some(addresses),
            _ => None,
        }
    }

    /// The addresses and ports that matter for the faults of this pod.
    pub fn cluster_paths(&self, state: &NodeState) -> ClusterPaths {
        let spared = &machine_addresses(state) | &state.current.addresses;
        let Some(traffic) = self.routing.traffic.get() else {
            return ClusterPaths { spared, ..ClusterPaths::default() };
        };
        let services = traffic.by_name.values().filter(|service| !service.has_other_endpoints);
        let services = services.flat_map(|service| &service.addresses).copied().collect();
        let entrances = traffic.by_name.values().flat_map(NodeService::entrances).collect();
        ClusterPaths { target_ports: traffic.target_ports.clone(), services, spared, entrances }
    }

    /// Checks that the link faults of a node also cover the traffic through its Services.
    pub async fn prove_service_traffic(
        &self,
        id: &NodeId,
        state: &NodeState,
    ) -> Option<Measurement> {
        let links = state.agents.network.links.on_any_port();
        let has_pod_faults = !links.from_others.is_healthy()
            || !links.to_others.is_healthy()
            || self.context.members.keys().any(|other| links.involves(&Peer::Node(other.clone())));
        if !has_pod_faults {
            return None;
        }
        let services = self.routing.traffic.get()?.by_name.iter();
        let services: Vec<_> = services.filter(|(_, s)| s.nodes.contains(id)).collect();
        if let Some((name, seen)) = services.iter().find_map(|(n, s)| Some((n, s.masquerade?))) {
            return Some(refuted(format!(
                "Service {name} masquerades its callers: {id} sees {seen} in place of their \
                 addresses, so the fault misses that traffic"
            )));
        }
        let port = *services.first()?.1.target_ports.first()?;
        self.prove_delay(id, state, port).await
    }

    /// Measures one delayed link at a port behind a Service. The receiver delays these packets, whereas the sender
    /// delays the datagrams of the other measurements.
    async fn prove_delay(&self, id: &NodeId, state: &NodeState, port: u16) -> Option<Measurement> {
        let (from, wait) = state.agents.network.links.from.iter().find_map(|(peer, link)| {
            let Peer::Node(from) = peer else { return None };
            let wait = link.latency.0.saturating_sub(link.jitter.0);
            let is_plain = link.delivery == Delivery::Pass && !link.has_random_faults();
            (is_plain && !wait.is_zero()).then_some((from, wait))
        })?;
        state.agents.network.alive()?;
        let to = SocketAddr::new(*state.current.addresses.first()?, port);
        let agent = self.context.network_node(from).await?.agent?;
        let Ok(Done::Connected { how, took }) = agent.request(Order::Connect { to, wait }).await
        else {
            return None; // the measurement of the link reports the lost agent
        };
        let label = format!("{from} -> {id}:{port}");
        let took = Duration::from_nanos(took);
        Some(if how == Connect::Silent || took >= wait {
            confirmed(format!("{label}: no answer within {}", ms(wait)))
        } else {
            refuted(format!("{label}: answered after {}, expected at least {}", ms(took), ms(wait)))
        })
    }
}
