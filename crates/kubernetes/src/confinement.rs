//! Confines the pods of a datacenter that is cut off: they reach only each other and their machine. Most of their
//! traffic is with pods that are not nodes of the drill, directly or through Services, so a list of peers to cut would
//! never be complete.
//!
//! Invariant: the kubelet's probes pass, because a liveness probe would otherwise restart the node.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::member::{Member, NodeState};
use firedrill_core::condition::{Link, Links, Peer};

/// The addresses from which a pod's kubelet may connect. Which one it uses depends on the network plugin.
fn machine_addresses(known: &NodeState) -> BTreeSet<IpAddr> {
    let gateways = known.node_network.alive().and_then(|agent| agent.hello.gateways.as_ref());
    known.now.machine_addresses.iter().chain(gateways.into_iter().flatten()).copied().collect()
}

fn cuts_clients(links: &Links) -> bool {
    let is_cut = |link: Option<&Link>| link.is_some_and(|link| link.delivery == Link::CUT.delivery);
    is_cut(links.from.get(&Peer::Clients)) && is_cut(links.to.get(&Peer::Clients))
}

/// Removes the clients' cut if the confinement drops their traffic anyway. The measurement of the clients' link then
/// proves the confinement.
pub(super) fn without_covered(mut links: Links, known: &NodeState) -> Links {
    let is_covered = || machine_addresses(known).is_disjoint(&known.place().clients);
    if links.confined && cuts_clients(&links) && is_covered() {
        links.from.remove(&Peer::Clients);
        links.to.remove(&Peer::Clients);
    }
    links
}

/// The only addresses that a node or a guest may reach, given the nodes and guests of its zone. `None`: it is not
/// confined.
pub(super) fn allowed<'a>(
    known: &NodeState,
    neighbours: impl Iterator<Item = &'a Member>,
) -> Option<BTreeSet<IpAddr>> {
    let links = &known.node_network.links;
    if !links.confined {
        return None;
    }
    let mut allowed = machine_addresses(known);
    for neighbour in neighbours {
        allowed.extend(&neighbour.now.borrow().addresses);
    }
    if !cuts_clients(links) {
        allowed.extend(known.place().clients); // they are located in this datacenter
    }
    Some(allowed)
}
