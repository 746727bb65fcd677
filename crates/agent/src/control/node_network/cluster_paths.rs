//! The link faults of a pod whose traffic also takes a Service's address, or goes to hosts that are not nodes. Pure.
//!
//! Invariant: a packet between two nodes is delayed, limited or lost at only one of them.
//!
//! A caller sees only the Service's address, but the pod that serves it sees the caller's. So the receiver applies
//! these faults to the packets for the ports behind Services, and the sender to all others, which include the replies.
//! Cuts and refusals apply at both ends.
//!
//! Rejected: delaying the replies in place of the requests, because a replica would still get its writes on time.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use crate::network::protocol::{Direction, LinkFault, Scope, Segment};
use firedrill_core::condition::{Delivery, Link, Links, Peer};
use firedrill_record::inventory::NodeId;

/// The addresses and ports of a cluster that matter for the faults of a pod.
#[derive(Debug, Clone, Default)]
pub struct ClusterPaths {
    /// The ports of the nodes to which Services forward. All nodes must have the same set.
    pub target_ports: BTreeSet<u16>,
    /// The addresses of the Services that lead only to nodes.
    pub services: BTreeSet<IpAddr>,
    /// The pod's own addresses, and those of its kubelet.
    pub spared: BTreeSet<IpAddr>,
    /// The ports of nodes, each with an address of a Service that leads to it.
    pub entrances: Vec<(NodeId, u16, SocketAddr)>,
}

impl ClusterPaths {
    /// Returns the faults that need a [`Scope`], and removes them from `links`.
    pub(super) fn take_faults(
        &self,
        links: &mut Links,
        clients: &BTreeSet<IpAddr>,
        addresses_of: impl Fn(&Peer) -> BTreeSet<IpAddr>,
    ) -> Vec<LinkFault> {
        if clients.is_disjoint(&self.spared) && treats_clients_as_others(links) {
            // The measurement of the clients' links then proves the fault of the other hosts.
            links.from.remove(&Peer::Clients);
            links.to.remove(&Peer::Clients);
        }
        let mut faults = vec![];
        for (way, by_peer, others) in [
            (Direction::In, &mut links.from, links.from_others),
            (Direction::Out, &mut links.to, links.to_others),
        ] {
            let mut add = |peers: BTreeSet<IpAddr>, link: Link, scope| {
                if !peers.is_empty() && !link.is_healthy() {
                    let ports = BTreeSet::new();
                    let segment = Segment::default();
                    faults.push(LinkFault { peers, way, ports, link, segment, scope });
                }
            };
            let mut excluded = self.spared.clone();
            excluded.extend([IpAddr::from(Ipv4Addr::LOCALHOST), Ipv6Addr::LOCALHOST.into()]);
            excluded.extend(by_peer.keys().flat_map(&addresses_of));
            add(excluded.clone(), others.delivery_only(), Scope::Others);
            // The nodes behind these Services apply the fault.
            add(&excluded | &self.services, without_delivery(others), Scope::Others);
            for (peer, link) in by_peer.iter_mut() {
                if matches!(peer, Peer::Node(_)) && !self.target_ports.is_empty() {
                    let scope = Scope::Shared(self.target_ports.clone());
                    add(addresses_of(peer), without_delivery(*link), scope);
                    *link = link.delivery_only();
                }
            }
        }
        faults
    }
}

/// Whether the rules for other hosts affect the clients as their own rules would.
fn treats_clients_as_others(links: &Links) -> bool {
    let [from, to] = [&links.from, &links.to].map(|all| all.get(&Peer::Clients).copied());
    [from.unwrap_or_default(), to.unwrap_or_default()] == [links.from_others, links.to_others]
        && links.from_others == links.from_others.delivery_only()
}

/// The part of a fault that would add up if both ends applied it.
fn without_delivery(link: Link) -> Link {
    match link.delivery {
        Delivery::Drop => Link::default(),
        _ => Link { delivery: Delivery::Pass, ..link },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_text::quantity::Span;

    #[test]
    fn delay_of_all_links_spares_the_kubelet_and_applies_once() {
        let [kubelet, node, service, client, other] =
            [1, 2, 3, 4, 5].map(|n| IpAddr::from([10, 0, 0, n]));
        let target_ports = [80].into();
        let services = [service].into();
        let spared = [kubelet].into();
        let delayed = Link { latency: Span::millis(5), ..Link::default() };
        let to = [(Peer::Node("n2".into()), delayed), (Peer::Clients, delayed)].into();
        let mut links = Links { to, to_others: delayed, ..Links::default() };
        let paths = ClusterPaths { target_ports, services, spared, entrances: vec![] };
        let faults = paths.take_faults(&mut links, &[client].into(), |_| [node].into());
        let count =
            |address| faults.iter().filter(|fault| fault.covers((address, 80).into(), 80)).count();
        assert_eq!([kubelet, node, service, client, other].map(count), [0, 1, 0, 1, 1]);
        assert!(links.to.values().all(Link::is_healthy));
    }
}
