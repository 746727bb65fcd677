//! Confines the pods of a datacenter that is cut off: they reach only each other and their Kubernetes node. Most of
//! their traffic is with pods that are not nodes of the drill, directly or through Services, so a list of peers to cut
//! would never be complete.
//!
//! Invariant: the kubelet's probes pass, because a liveness probe would otherwise restart the node.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crate::agents::mesh::AMBIENT_PROBES;
use crate::nodes::member::{Member, NodeState};
use firedrill_core::condition::{Link, Links, Peer};

/// The addresses from which a pod's kubelet may connect. Which one it uses depends on the network plugin.
pub(crate) fn machine_addresses(state: &NodeState) -> BTreeSet<IpAddr> {
    let gateways = state.agents.network.alive().and_then(|agent| agent.hello.gateways.as_ref());
    state
        .current
        .machine_addresses
        .iter()
        .chain(gateways.into_iter().flatten())
        .copied()
        .chain(AMBIENT_PROBES)
        .collect()
}

fn cuts_clients(links: &Links) -> bool {
    let is_cut = |link: Option<&Link>| link.is_some_and(|link| link.delivery == Link::CUT.delivery);
    is_cut(links.from.get(&Peer::Clients)) && is_cut(links.to.get(&Peer::Clients))
}

/// Removes the clients' cut if the confinement drops their traffic anyway. The measurement of the clients' link then
/// proves the confinement.
pub(crate) fn without_covered_cut(mut links: Links, state: &NodeState) -> Links {
    let is_covered = || machine_addresses(state).is_disjoint(&state.location().clients);
    if links.confined && cuts_clients(&links) && is_covered() {
        links.from.remove(&Peer::Clients);
        links.to.remove(&Peer::Clients);
    }
    links
}

/// The only addresses that a node or an added pod may reach, given the nodes and added pods of its zone. `None`: it is
/// not confined.
pub(crate) fn allowed<'a>(
    state: &NodeState,
    neighbours: impl Iterator<Item = &'a Member>,
) -> Option<BTreeSet<IpAddr>> {
    let links = &state.agents.network.links;
    if !links.confined {
        return None;
    }
    let mut allowed = machine_addresses(state);
    for neighbour in neighbours {
        allowed.extend(&neighbour.current.borrow().addresses);
    }
    if !cuts_clients(links) {
        allowed.extend(state.location().clients); // they are located in this datacenter
    }
    Some(allowed)
}
