//! Finds traffic between nodes that the faults of their link do not affect: packets to a peer's published port, which
//! pass through the engine's host, and multicast while a node's links have different faults.
//!
//! The sender's agent counts these packets. Each proof reads the counts since the previous one, and reports a lapse if
//! the link had a fault at either proof. So the traffic before a fault counts as well as the traffic during it.
//!
//! Rejected: applying the fault to the published port, because the receiver cannot tell peers from clients there.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::num::NonZeroU16;

use parking_lot::Mutex;

use crate::api::host::is_loopback;
use crate::discovery::discover::Binding;
use firedrill_agent::control::Agent;
use firedrill_agent::network::protocol::{Done, Order, Watched};
use firedrill_core::condition::{Delivery, Link, Links, Peer, Port};
use firedrill_record::inventory::NodeId;

/// The part of a node's state that decides which traffic bypasses its links.
#[derive(Debug, Clone, Default)]
pub(crate) struct Exposure {
    pub bindings: BTreeSet<Binding>,
    pub gateways: BTreeSet<IpAddr>,
    pub links: Links,
    pub spares_multicast: bool,
}

/// The paths that may bypass the links of all nodes.
#[derive(Debug, Default)]
pub(crate) struct Bypasses {
    /// The addresses of the engine's host.
    host: Mutex<BTreeSet<IpAddr>>,
    /// A copy of each node's state, so that a proof does not wait for a node that is being changed.
    nodes: Mutex<BTreeMap<NodeId, Exposure>>,
}

/// A kind of packets that an agent counts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Counter {
    /// The lapse that such packets cause.
    lapse: String,
    /// Whether they bypass a current fault.
    bypasses: bool,
}

impl Bypasses {
    /// Adds addresses of the engine's host.
    pub fn add_host(&self, addresses: impl IntoIterator<Item = IpAddr>) {
        self.host.lock().extend(addresses.into_iter().filter(|address| !is_loopback(*address)));
    }

    /// Records the current state of a node.
    pub fn record(&self, node: &NodeId, exposure: Exposure) {
        self.add_host(exposure.bindings.iter().map(|binding| binding.address.ip()));
        self.nodes.lock().insert(node.clone(), exposure);
    }

    /// Replaces the `counters` of a node's agent, and returns the lapses that the old ones show.
    pub async fn check(
        &self,
        node: &NodeId,
        agent: &Agent,
        counters: &mut Vec<Counter>,
    ) -> Vec<String> {
        let (watched, new) = self.paths(node);
        if new.is_empty() && counters.is_empty() {
            return vec![];
        }
        let old = std::mem::replace(counters, new);
        match agent.request(Order::Watch(watched)).await {
            Ok(Done::Watched(packets)) => lapses(&old, &packets, counters),
            Err(error) if old.iter().chain(&*counters).any(|counter| counter.bypasses) => {
                vec![format!("cannot find out whether traffic bypasses its links: {error}")]
            }
            _ => vec![],
        }
    }

    /// Returns the packets to count at a node, and the meaning of each count.
    fn paths(&self, node: &NodeId) -> (Vec<Watched>, Vec<Counter>) {
        let host = self.host.lock().clone();
        let nodes = self.nodes.lock();
        let mut watched = vec![];
        let mut counters = vec![];
        let Some(exposure) = nodes.get(node) else { return (watched, counters) };
        let (gateways, others) =
            host.iter().copied().partition(|ip| exposure.gateways.contains(ip));
        for (addresses, is_gateway) in [(gateways, true), (others, false)] {
            let mut ports = vec![];
            for (id, peer) in nodes.iter().filter(|(id, _)| *id != node) {
                for binding in peer.bindings.iter().filter(|b| !b.address.ip().is_loopback()) {
                    // The packets belong to the peer's link to the clients, and at a gateway also to the node's.
                    let crossed = [Some(&peer.links), is_gateway.then_some(&exposure.links)];
                    let crossed: Vec<&Links> = crossed.into_iter().flatten().collect();
                    let bypasses = is_bypassed(&exposure.links, id, binding.port, &crossed);
                    let lapse = format!(
                        "it reaches {id} through the published port {}, which the faults of their \
                         link do not affect; let the nodes use each other's service names or \
                         addresses",
                        binding.address.port()
                    );
                    ports.push((binding.transport, binding.address.port()));
                    counters.push(Counter { lapse, bypasses });
                }
            }
            watched.push(Watched::Ports { addresses, ports });
        }
        if exposure.spares_multicast {
            let lapse = "it sent multicast, which cannot have different faults for different \
                         receivers; give the fault to all links of this node (`nodes`)";
            watched.push(Watched::Multicast);
            counters.push(Counter { lapse: lapse.into(), bypasses: true });
        }
        (watched, counters)
    }
}

/// Whether a node's link to a port of a peer has a fault that traffic through the host avoids. `crossed`: the links of
/// the peer and, if they apply, those of the node, whose faults of clients affect that traffic.
fn is_bypassed(links: &Links, peer: &NodeId, port: u16, crossed: &[&Links]) -> bool {
    let Some(port) = NonZeroU16::new(port).map(Port::Number) else { return false };
    let fault = |links: &Links, peer: &Peer, is_outgoing: bool| {
        let Links { to, from, .. } = links.on_port(&port);
        let by_peer = if is_outgoing { to } else { from };
        by_peer.get(peer).copied().unwrap_or_default()
    };
    [true, false].into_iter().any(|is_outgoing| {
        // What the node sends, the peer receives.
        let ends = crossed.iter().zip([!is_outgoing, is_outgoing]);
        let applied = ends.map(|(links, is_outgoing)| fault(links, &Peer::Clients, is_outgoing));
        let applied = applied.fold(Link::default(), Link::join);
        let requested = fault(links, &Peer::Node(peer.clone()), is_outgoing);
        applied.delivery != Delivery::Drop && applied.join(requested) != applied
    })
}

/// Returns the lapses of the counted packets that bypassed a fault then, or would bypass one now.
fn lapses(old: &[Counter], packets: &[u64], new: &[Counter]) -> Vec<String> {
    // The counters of both kinds of addresses have the same text, so they are matched by position.
    let bypasses_now = |index: usize, earlier: &Counter| {
        new.get(index).is_some_and(|now| now.bypasses && now.lapse == earlier.lapse)
    };
    let used = old.iter().zip(packets).enumerate().filter(|(_, (_, packets))| **packets > 0);
    let found =
        used.filter(|(index, (earlier, _))| earlier.bypasses || bypasses_now(*index, earlier));
    let found: BTreeSet<String> = found.map(|(_, (earlier, _))| earlier.lapse.clone()).collect();
    found.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_agent::network::protocol::Transport;

    fn cut(peers: &[Peer]) -> Links {
        let all: BTreeMap<Peer, Link> =
            peers.iter().map(|peer| (peer.clone(), Link::CUT)).collect();
        Links { from: all.clone(), to: all, ..Links::default() }
    }

    /// The counters of `a` for its gateway and for another address of the host, if `b` publishes one port.
    fn counters(links_of_a: Links, links_of_b: Links) -> Vec<Counter> {
        let bypasses = Bypasses::default();
        let gateways = BTreeSet::from([IpAddr::from([10, 9, 0, 1])]);
        bypasses.add_host([[10, 9, 0, 1], [192, 0, 2, 1]].map(IpAddr::from));
        let address = "0.0.0.0:22302".parse().unwrap();
        let bindings = [Binding { port: 2380, transport: Transport::Tcp, address }].into();
        bypasses
            .record(&"a".into(), Exposure { gateways, links: links_of_a, ..Exposure::default() });
        bypasses
            .record(&"b".into(), Exposure { bindings, links: links_of_b, ..Exposure::default() });
        bypasses.paths(&"a".into()).1
    }

    #[test]
    fn published_port_bypasses_a_cut_unless_the_clients_are_cut_too() {
        let bypasses = |a, b| counters(a, b).iter().map(|c| c.bypasses).collect::<Vec<_>>();
        let b = || Peer::Node("b".into());
        let healthy = Links::default;
        assert_eq!(bypasses(healthy(), healthy()), [false, false]);
        assert_eq!(bypasses(cut(&[b()]), healthy()), [true, true]);
        assert_eq!(bypasses(cut(&[b()]), cut(&[Peer::Clients])), [false, false]);
        assert_eq!(bypasses(cut(&[b(), Peer::Clients]), healthy()), [false, true]);
        for (port, expected) in [(2380, true), (9090, false)] {
            let ports_to = [(b(), [Port::Number(port.try_into().unwrap())].into())].into();
            assert_eq!(bypasses(Links { ports_to, ..healthy() }, healthy()), [expected; 2]);
        }
    }

    #[test]
    fn packets_before_and_during_a_fault_are_lapses() {
        let healthy = counters(Links::default(), Links::default());
        let faulted = counters(cut(&[Peer::Node("b".into())]), Links::default());
        assert!(
            lapses(&healthy, &[3, 0], &faulted)[0].contains("b through the published port 22302")
        );
        assert_eq!(lapses(&faulted, &[3, 1], &healthy).len(), 1);
        assert!(lapses(&faulted, &[0, 0], &healthy).is_empty());
        assert!(lapses(&healthy, &[3, 1], &healthy).is_empty());
    }
}
