//! Sends the network faults of nodes and added pods to their agents, with the current addresses of their peers.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::clients::routing::Routing;
use crate::faults::confinement::{self, without_covered_cut};
use crate::faults::service_traffic::Services;
use crate::nodes::context::Context;
use crate::nodes::member::{Member, NodeState};
use firedrill_agent::control::Wiring;
use firedrill_core::condition::{Links, Peer};
use firedrill_platform::TargetError;
use firedrill_record::inventory::NodeId;

#[derive(Debug)]
pub(crate) struct PodNetwork {
    pub context: Arc<Context>,
    pub routing: Arc<Routing>,
    /// Whether every pod needs a network agent.
    pub needs_agents: AtomicBool,
}

impl PodNetwork {
    pub fn services(&self) -> Services<'_> {
        Services { context: &self.context, routing: &self.routing }
    }

    /// Updates this node's addresses in all other agents.
    pub async fn update_peers(&self, moved: &NodeId) -> Result<(), TargetError> {
        let mut result = Ok(());
        let added_pods = self.context.added_pods.all();
        let members = self.context.members.values().chain(added_pods.iter().map(Arc::as_ref));
        for member in members.filter(|member| member.id != *moved) {
            let mut state = member.state.lock().await;
            if state.agents.network.has_link_faults(&self.wiring(member, &state)) {
                result = result.and(self.apply_network_faults(member, &mut state).await);
            }
        }
        result
    }

    pub fn needs_network_agents(&self) -> bool {
        self.needs_agents.load(Ordering::Acquire)
    }

    fn wiring<'a>(&'a self, member: &'a Member, state: &NodeState) -> Wiring<'a> {
        let requested = &state.agents.network.links;
        let links =
            without_covered_cut(requested.clone().join(self.links_to_added_pods(requested)), state);
        let place = state.location();
        let ports = &self.context.options.ports.unambiguous;
        let cluster = Some(self.services().cluster_paths(state));
        Wiring { cluster, ..self.context.agents.wiring(&member.id, links, place, ports) }
    }

    /// Makes the relays and the load generators count as clients of a node, for its faults and for its traffic.
    pub fn update_clients(&self, state: &mut NodeState) {
        state.other_clients = self.routing.relays.addresses();
        state.other_clients.extend(&self.context.options.other_clients);
    }

    /// Makes the node's agent inject all requested network faults. Starts an agent if a fault needs one and there is
    /// none. Does nothing for a node without a pod.
    pub async fn apply_network_faults(
        &self,
        member: &Member,
        state: &mut NodeState,
    ) -> Result<(), TargetError> {
        state.agents.network.forget_outside();
        self.update_clients(state);
        let is_scheduled = !state.current.machine.is_empty() && !state.current.terminating;
        if !is_scheduled
            || state.is_unreachable
            || !state.agents.network.needs_agent(&self.wiring(member, state))
        {
            return Ok(());
        }
        let agent = member.network_agent(&self.context, state).await?;
        let zone = member.zone();
        let added_pods = self.context.added_pods.all();
        let pods = self.context.members.values().chain(added_pods.iter().map(Arc::as_ref));
        let allowed = confinement::allowed(state, pods.filter(|pod| pod.zone() == zone));
        let confined = state.agents.network.confine(&agent, allowed).await;
        let applied = state.agents.network.wire(&agent, &self.wiring(member, state)).await;
        confined.and(applied).map_err(|error| member.failed(error))
    }

    /// The links to added pods that match the links to their zones' nodes.
    pub fn links_to_added_pods(&self, links: &Links) -> Links {
        let added_pods = self.context.added_pods.all().into_iter().map(|added_pod| {
            let zone_nodes: Vec<&NodeId> =
                self.context.zone_members(&added_pod.zone()).map(|member| &member.id).collect();
            links.common_toward(&zone_nodes, &Peer::Node(added_pod.id.clone()))
        });
        added_pods.fold(Links::default(), Links::join)
    }
}
