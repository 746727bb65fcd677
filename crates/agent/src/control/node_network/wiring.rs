//! Applies a node's network faults with its agent, which needs the current addresses of the node's peers.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};

use super::collector::CallCollector;
use super::{ClusterPaths, NetworkLocation, NodeNetwork};
use crate::control::network::Agent;
use crate::control::shaping::{received, sent};
use crate::error::ControlError;
use crate::network::protocol::KubeletProbes;
use crate::network::protocol::{Direction, LinkFault, Mac, Order, Scope, Segment};
use firedrill_core::condition::{Delivery, Link, Links, Peer, Port, join_by_port};
use firedrill_record::inventory::NodeId;

/// The last known addresses of each node. Link faults apply to traffic from and to them.
#[derive(Debug, Default)]
pub struct NodeAddresses {
    ip: Mutex<BTreeMap<NodeId, BTreeSet<IpAddr>>>,
    /// The nodes that have no address now.
    stopped: Mutex<BTreeSet<NodeId>>,
    /// Empty if the nodes do not share Ethernet segments.
    hardware: Mutex<BTreeMap<NodeId, BTreeSet<Mac>>>,
}

impl NodeAddresses {
    fn all(&self) -> MutexGuard<'_, BTreeMap<NodeId, BTreeSet<IpAddr>>> {
        self.ip.lock()
    }

    fn hardware(&self) -> MutexGuard<'_, BTreeMap<NodeId, BTreeSet<Mac>>> {
        self.hardware.lock()
    }

    /// Records the hardware addresses of a running node. Returns whether they changed.
    pub fn record_hardware(&self, node: &NodeId, now: &BTreeSet<Mac>) -> bool {
        !now.is_empty() && self.hardware().insert(node.clone(), now.clone()).as_ref() != Some(now)
    }

    /// Returns the hardware addresses that only this node has. In an ipvlan network, all nodes have the same one.
    fn unique_hardware(&self, node: &NodeId) -> BTreeSet<Mac> {
        let all = self.hardware();
        let is_unique = |mac: &&Mac| all.values().filter(|macs| macs.contains(*mac)).count() == 1;
        all.get(node).into_iter().flatten().filter(is_unique).copied().collect()
    }

    /// Records a node's current addresses. Returns the new ones, or `None` if nothing changed. A node without an
    /// address is stopped. It keeps its last ones until it gets others, or another node gets them.
    pub fn record(&self, node: &NodeId, now: &BTreeSet<IpAddr>) -> Option<Vec<IpAddr>> {
        let mut all = self.all();
        let mut stopped = self.stopped.lock();
        if now.is_empty() {
            stopped.insert(node.clone());
            return None;
        }
        stopped.remove(node);
        let before = all.insert(node.clone(), now.clone()).unwrap_or_default();
        let new: Vec<_> = now.difference(&before).copied().collect();
        for (_, last) in all.iter_mut().filter(|(id, _)| stopped.contains(*id)) {
            last.retain(|address| !new.contains(address));
        }
        (before != *now).then_some(new)
    }

    pub(in crate::control) fn of(&self, node: &NodeId) -> BTreeSet<IpAddr> {
        self.all().get(node).cloned().unwrap_or_default()
    }

    /// Returns the addresses of all nodes.
    pub fn listed(&self) -> BTreeSet<IpAddr> {
        self.all().values().flatten().copied().collect()
    }

    /// Removes a node that is gone for good: its addresses may belong to others.
    pub fn remove(&self, node: &NodeId) {
        self.all().remove(node);
    }
}

/// The link faults to apply to a node, with all that is needed to convert them to addresses and port numbers.
#[derive(Debug)]
pub struct Wiring<'a> {
    /// The node.
    pub node: &'a NodeId,
    /// Reads the facts about its calls.
    pub collector: &'a CallCollector,
    /// The faults.
    pub links: Links,
    /// The node's network location.
    pub place: NetworkLocation,
    /// The addresses of all nodes.
    pub addresses: &'a NodeAddresses,
    /// The numbers of named ports.
    pub ports: &'a BTreeMap<String, u16>,
    /// The other paths of its traffic, if the node is a pod.
    pub cluster: Option<ClusterPaths>,
}

impl Wiring<'_> {
    /// The links on which the node's packets reach other nodes. Receivers drop the packets of cut links themselves.
    fn passing_links(&self) -> Vec<(Peer, Link)> {
        let all = self.addresses.all();
        let others = all.iter().filter(|(_, addresses)| **addresses != self.place.addresses);
        let links = others.map(|(id, _)| {
            let peer = Peer::Node(id.clone());
            let link = self.links.to.get(&peer).copied().unwrap_or_default();
            (peer, link)
        });
        links.filter(|(_, link)| link.delivery == Delivery::Pass).collect()
    }

    /// Returns true if the node's links have different faults. One multicast frame serves all receivers, so none of
    /// these faults can apply to it.
    pub fn spares_multicast(&self) -> bool {
        let passing_links = self.passing_links();
        passing_links
            .iter()
            .zip(passing_links.iter().skip(1))
            .any(|((_, one), (_, next))| one != next)
    }

    /// Converts the fault of one direction of the link with a peer that has these addresses. `None`: it has no effect.
    fn peer_fault(
        &self,
        peer: &Peer,
        addresses: BTreeSet<IpAddr>,
        direction: Direction,
        link: Link,
    ) -> Option<LinkFault> {
        if addresses.is_empty() || link.is_healthy() {
            return None;
        }
        Some(LinkFault {
            peers: addresses,
            way: direction,
            ports: BTreeSet::new(),
            link,
            segment: self.segment(peer, direction),
            scope: Scope::Peer,
        })
    }

    /// The traffic of a link that the peer's addresses do not identify.
    fn segment(&self, peer: &Peer, direction: Direction) -> Segment {
        if self.addresses.hardware().is_empty() {
            return Segment::default();
        }
        match peer {
            Peer::Node(id) => {
                let is_first = self.passing_links().first().is_some_and(|(first, _)| first == peer);
                let multicast = direction == Direction::Out && is_first && !self.spares_multicast();
                Segment {
                    hardware: self.addresses.unique_hardware(id),
                    multicast,
                    ..Segment::default()
                }
            }
            Peer::Clients => {
                Segment { assigned: self.place.addresses.clone(), ..Segment::default() }
            }
            Peer::Outside(_) => Segment::default(),
        }
    }
}

impl NodeNetwork {
    /// Returns true if there are link faults or rules for calls to apply or to heal.
    pub fn has_link_faults(&self, wiring: &Wiring<'_>) -> bool {
        let is_confined = self.links.confined || self.allowed.is_some();
        let has_calls = !self.calls.is_empty() || !self.intercepted.calls.is_empty();
        is_confined || has_calls || !self.held.is_empty() || !self.link_faults(wiring).is_empty()
    }

    /// Returns true if the node has or needs faults that only an agent can apply or heal.
    pub fn needs_agent(&self, wiring: &Wiring<'_>) -> bool {
        self.has_unresolved_hosts()
            || self.names.applied != self.dns
            || self.has_link_faults(wiring)
    }

    /// Applies all requested network faults with this agent. Continues after a failure, because a fault that cannot be
    /// injected must not prevent another one from healing. Idempotent.
    pub async fn wire(
        &mut self,
        agent: &Arc<Agent>,
        wiring: &Wiring<'_>,
    ) -> Result<(), ControlError> {
        let found = if self.has_unresolved_hosts() {
            self.resolve_outside_hosts(agent, wiring.ports).await
        } else {
            Ok(())
        };
        let links = self.link_faults(wiring);
        let held = self.apply_link_faults(agent, links).await;
        let intercepted = self.apply_call_rules(agent, wiring).await;
        let resolved = self.apply_dns_faults(agent).await;
        found.and(held).and(intercepted).and(resolved)
    }

    /// Lets the node reach only these addresses; `None` stands for all. Idempotent.
    pub async fn confine(
        &mut self,
        agent: &Agent,
        allowed: Option<BTreeSet<IpAddr>>,
    ) -> Result<(), ControlError> {
        if self.allowed == allowed {
            return Ok(());
        }
        if agent.hello.gateways.is_none() {
            return Err(ControlError::NoGateways);
        }
        let held = agent.request(Order::Confine(allowed.clone())).await;
        held.map_err(|cause| ControlError::Confine(cause.into()))?;
        self.allowed = allowed;
        Ok(())
    }

    /// Sets the probes that succeed during the next silence. Idempotent. Does nothing without an agent.
    pub async fn keep_ready(&mut self, probes: KubeletProbes) -> Result<(), ControlError> {
        if self.probes == probes {
            return Ok(());
        }
        let Some(agent) = self.alive() else { return Ok(()) };
        let held = agent.request(Order::KeepReady(probes.clone())).await;
        held.map_err(|cause| ControlError::Confine(cause.into()))?;
        self.probes = probes;
        Ok(())
    }

    /// Drops the node's traffic with all other hosts, or ends that. Idempotent. Does nothing without an agent.
    pub async fn set_silent(&mut self, is_silent: bool) -> Result<(), ControlError> {
        if self.is_silent == is_silent {
            return Ok(());
        }
        let Some(agent) = self.alive() else { return Ok(()) };
        let held = agent.request(Order::Silence(is_silent)).await;
        held.map_err(|cause| ControlError::Confine(cause.into()))?;
        self.is_silent = is_silent;
        Ok(())
    }

    /// The agent, if it keeps the node silent. The silence lasts as long as the agent does.
    pub fn silent_agent(&self) -> Option<Arc<Agent>> {
        if self.is_silent { self.agent.clone() } else { None }
    }

    async fn apply_dns_faults(&mut self, agent: &Agent) -> Result<(), ControlError> {
        if self.names.applied == self.dns {
            return Ok(());
        }
        let dns = self.dns.clone();
        let held = agent.request(Order::Resolve(dns.clone())).await;
        held.map_err(|cause| ControlError::DnsFaults(cause.into()))?;
        self.names.applied = dns;
        Ok(())
    }

    async fn apply_link_faults(
        &mut self,
        agent: &Agent,
        links: Vec<LinkFault>,
    ) -> Result<(), ControlError> {
        if self.held == links && !self.stale {
            return Ok(());
        }
        let held = agent.request(Order::Hold(links.clone())).await;
        held.map_err(|cause| ControlError::LinkFaults(cause.into()))?;
        self.held = links;
        self.stale = false;
        Ok(())
    }

    /// Converts link faults to the form that the node's agent applies. Those of single ports come first, and include
    /// the faults of their whole link, because a packet passes only one shaper.
    fn link_faults(&self, wiring: &Wiring<'_>) -> Vec<LinkFault> {
        let others = self.convert(&wiring.links, wiring);
        let mut faults = vec![];
        for (port, links) in by_number(&wiring.links, wiring.ports) {
            let links = wiring.links.on_all_ports().join(links);
            for mut fault in self.convert(&links, wiring) {
                if !others.contains(&fault) {
                    fault.segment.multicast = false;
                    fault.ports.insert(port);
                    faults.push(fault);
                }
            }
        }
        faults.extend(others);
        faults
    }

    /// Converts the faults of whole links, and the cuts of ports. Cuts are applied at both ends of a link; delays and
    /// bandwidth limits once, where traffic is sent. Clients have no agent, so their delay is added to the answers, and
    /// their bandwidth is limited at the node.
    fn convert(&self, links: &Links, wiring: &Wiring<'_>) -> Vec<LinkFault> {
        let clients = &wiring.place.clients;
        let node_addresses = wiring.addresses.all().clone();
        let addresses_of = |peer: &Peer| match peer {
            Peer::Node(id) => node_addresses.get(id).cloned().unwrap_or_default(),
            Peer::Clients => clients.clone(),
            Peer::Outside(host) => {
                self.outside.get(host).map(|host| host.addresses.clone()).unwrap_or_default()
            }
        };
        // The paths of a pod take their faults out of the links, so they are converted first.
        let mut links = links.clone();
        let cluster_faults = match &wiring.cluster {
            Some(cluster) => cluster.take_faults(&mut links, clients, addresses_of),
            None => vec![],
        };

        let mut faults = gateway_faults(&links);
        for (peer, link) in &links.from {
            let incoming = received(peer, *link);
            faults.extend(wiring.peer_fault(peer, addresses_of(peer), Direction::In, incoming));
        }
        let outgoing = sent(&links).into_iter().filter_map(|(peer, link)| {
            wiring.peer_fault(peer, addresses_of(peer), Direction::Out, link)
        });
        faults.extend(merge_shared_addresses(outgoing));
        for (way, cuts) in [(Direction::In, &links.ports_from), (Direction::Out, &links.ports_to)] {
            for (peer, ports) in cuts {
                if let Some(mut cut) = wiring.peer_fault(peer, addresses_of(peer), way, Link::CUT) {
                    cut.ports = numbers(ports, wiring.ports);
                    cut.segment.multicast = false; // its receiver drops it
                    faults.push(cut);
                }
            }
        }
        faults.extend(cluster_faults);
        faults
    }
}

/// Converts the faults of a node's connections to gateways.
fn gateway_faults(links: &Links) -> Vec<LinkFault> {
    let mut faults = vec![];
    for (gateway, [to, from]) in &links.gateways {
        for (way, link) in [(Direction::Out, *to), (Direction::In, *from)] {
            if link.is_healthy() {
                continue;
            }
            faults.push(LinkFault {
                peers: [gateway.first].into(),
                way,
                ports: BTreeSet::new(),
                link,
                segment: Segment::default(),
                scope: Scope::Gateway(*gateway),
            });
        }
    }
    faults
}

/// Nodes in one network namespace have the same addresses, and an address can be in only one shaped link.
fn merge_shared_addresses(faults: impl Iterator<Item = LinkFault>) -> Vec<LinkFault> {
    let mut all = Vec::<LinkFault>::new();
    for fault in faults {
        let is_same = |other: &&mut LinkFault| {
            fault.is_shaped() && other.is_shaped() && other.peers == fault.peers
        };
        match all.iter_mut().find(is_same) {
            Some(other) => other.link = other.link.join(fault.link),
            None => all.push(fault),
        }
    }
    all
}

/// Returns the faults of single ports, by their numbers.
pub(super) fn by_number(links: &Links, names: &BTreeMap<String, u16>) -> BTreeMap<u16, Links> {
    let all = links.by_port.iter().filter_map(|(port, links)| {
        let number = numbers(&[port.clone()].into(), names).pop_first()?;
        Some((number, links.clone()))
    });
    join_by_port(BTreeMap::new(), all)
}

/// Returns the numbers of these ports. Unknown names were already rejected during planning.
pub(super) fn numbers(ports: &BTreeSet<Port>, names: &BTreeMap<String, u16>) -> BTreeSet<u16> {
    let number = |port: &Port| match port {
        Port::Number(number) => Some(number.get()),
        Port::Name(name) => names.get(name).copied(),
    };
    ports.iter().filter_map(number).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_text::quantity::Span;

    const DELAYED: Link = Link { delivery: Delivery::Pass, latency: Span::millis(5), ..Link::CUT };

    #[test]
    fn stopped_node_loses_the_address_that_another_node_gets() {
        let all = NodeAddresses::default();
        let [db, api, sidecar] = ["db", "api", "sidecar"].map(NodeId::new);
        let address = BTreeSet::from([IpAddr::from([10, 0, 0, 2])]);
        all.record(&db, &address);
        all.record(&db, &[].into());
        assert_eq!(all.of(&db), address);
        all.record(&api, &address);
        all.record(&sidecar, &address);
        assert_eq!([db, api, sidecar].map(|id| all.of(&id).len()), [0, 1, 1]);
    }

    #[test]
    fn shared_address_is_delayed_once() {
        let fault = |host| LinkFault {
            peers: [IpAddr::from([10, 0, 0, host])].into(),
            way: Direction::Out,
            ports: [].into(),
            link: DELAYED,
            segment: Segment::default(),
            scope: Scope::Peer,
        };
        assert_eq!(merge_shared_addresses([2, 3, 2].into_iter().map(fault)), [2, 3].map(fault));
    }

    /// The links that node 1 of three holds, and whether they spare its multicast.
    fn held(to: &[(&str, Link)], macs: [u8; 3]) -> (Vec<LinkFault>, bool) {
        let addresses = NodeAddresses::default();
        let address = |n: u8| BTreeSet::from([IpAddr::from([10, 0, 0, n])]);
        for (n, mac) in (1..).zip(macs) {
            let node = NodeId::new(format!("n{n}"));
            addresses.record(&node, &address(n));
            assert!(addresses.record_hardware(&node, &[[mac; 6]].into()));
        }
        let to = to.iter().map(|(peer, link)| (Peer::from(peer.to_string()), *link)).collect();
        let place = NetworkLocation {
            addresses: address(1),
            clients: address(9),
            ..NetworkLocation::default()
        };
        let links = Links { to, ..Links::default() };
        let ports = &BTreeMap::new();
        let node = &NodeId::new("n1");
        let collector = &CallCollector::default();
        let wiring =
            Wiring { node, collector, links, place, addresses: &addresses, ports, cluster: None };
        (NodeNetwork::default().link_faults(&wiring), wiring.spares_multicast())
    }

    #[test]
    fn multicast_has_the_fault_that_all_passing_links_have() {
        let multicast = |to: &[(&str, Link)]| {
            let (links, is_spared) = held(to, [2, 4, 6]);
            (links.iter().map(|held| held.segment.multicast).collect::<Vec<_>>(), is_spared)
        };
        assert_eq!(multicast(&[("n2", DELAYED), ("n3", DELAYED)]), (vec![true, false], false));
        assert_eq!(multicast(&[("n2", Link::CUT), ("n3", DELAYED)]), (vec![false, true], false));
        assert_eq!(multicast(&[("n2", Link::CUT)]), (vec![false], false));
        assert_eq!(multicast(&[("n2", DELAYED)]), (vec![false], true));
    }

    #[test]
    fn shared_hardware_address_identifies_no_node() {
        let hardware = |macs| held(&[("n2", Link::CUT)], macs).0[0].segment.hardware.clone();
        assert_eq!(hardware([2, 4, 6]), [[4; 6]].into());
        assert_eq!(hardware([2, 2, 2]), BTreeSet::new());
    }
}
