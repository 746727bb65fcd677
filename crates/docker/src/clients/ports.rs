//! Resolves the port names of a scenario to the port numbers of each node. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU16;

use crate::discovery::discover::DiscoveredNode;
use crate::error::Error;
use firedrill_core::condition::{Links, Peer, Port, join_by_port};
use firedrill_record::inventory::NodeId;

/// The number of a named port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PortNumber {
    /// The same number for all nodes, except for those that declare other ports.
    Same(u16),
    /// The number by service or by node. Other nodes have no port of this name.
    Of(BTreeMap<String, u16>),
}

impl From<u16> for PortNumber {
    fn from(number: u16) -> PortNumber {
        PortNumber::Same(number)
    }
}

/// The port numbers of one node, by name.
pub(crate) type Ports = BTreeMap<String, u16>;

/// Returns the ports of each node.
pub(crate) fn resolve(
    named: &BTreeMap<String, PortNumber>,
    found: &[DiscoveredNode],
) -> BTreeMap<NodeId, Ports> {
    let ports_of = |node: &DiscoveredNode| -> Ports {
        let number = |number: &PortNumber| match number {
            PortNumber::Same(number) => (!lacks_port(node, *number, found)).then_some(*number),
            PortNumber::Of(numbers) => {
                let service = node.state.service.as_ref();
                let by_node = numbers.get(node.node.as_str());
                by_node.or_else(|| numbers.get(service?)).copied()
            }
        };
        named.iter().filter_map(|(name, port)| Some((name.clone(), number(port)?))).collect()
    };
    found.iter().map(|node| (node.node.clone(), ports_of(node))).collect()
}

/// Whether other nodes declare this port, and this node declares ports that they do not have. A node that declares a
/// subset of their ports may run the same service, with fewer ports published.
fn lacks_port(node: &DiscoveredNode, port: u16, all: &[DiscoveredNode]) -> bool {
    let declared = &node.state.declared;
    let mut declaring = all.iter().map(|other| &other.state.declared).filter(|d| d.contains(&port));
    let first = declaring.next();
    first.is_some_and(|first| !declared.is_subset(first))
        && declaring.all(|d| !declared.is_subset(d))
}

/// Whether a node has this name, or is a replica of this service.
pub(crate) fn belongs_to(service: &str, node: &NodeId) -> bool {
    node.as_str().strip_prefix(service).is_some_and(|rest| {
        let number = rest.strip_prefix('-').unwrap_or("-");
        rest.is_empty() || number.bytes().all(|byte| byte.is_ascii_digit())
    })
}

/// Fails if `ports` names a service that has no node.
pub(crate) fn check(named: &BTreeMap<String, PortNumber>, nodes: &[&NodeId]) -> Result<(), Error> {
    for (name, port) in named {
        let PortNumber::Of(numbers) = port else { continue };
        if let Some(unknown) = numbers.keys().find(|key| !nodes.iter().any(|n| belongs_to(key, n)))
        {
            let nodes = nodes.iter().map(|node| node.to_string()).collect();
            return Err(Error::PortOfUnknownService {
                port: name.clone(),
                service: unknown.clone(),
                nodes,
            });
        }
    }
    Ok(())
}

/// Replaces each port name with the numbers that it has at the two ends of a link.
pub(crate) fn replace_names(links: &mut Links, node: &NodeId, ports: &BTreeMap<NodeId, Ports>) {
    let numbers = |port: &Port, peer: &Peer| -> BTreeSet<Port> {
        let Port::Name(name) = port else { return [port.clone()].into() };
        let ends: Vec<&Ports> = match peer {
            Peer::Node(peer) => [node, peer].into_iter().filter_map(|n| ports.get(n)).collect(),
            Peer::Clients => ports.get(node).into_iter().collect(),
            Peer::Outside(_) => ports.values().collect(),
        };
        let named = ends.iter().filter_map(|ports| ports.get(name));
        named.filter_map(|n| NonZeroU16::new(*n)).map(Port::Number).collect()
    };
    for by_peer in [&mut links.ports_from, &mut links.ports_to] {
        for (peer, cut) in by_peer.iter_mut() {
            *cut = cut.iter().flat_map(|port| numbers(port, peer)).collect();
        }
        // An empty set would mean all ports.
        by_peer.retain(|_, cut| !cut.is_empty());
    }
    let mut by_number = vec![];
    for (port, faults) in &links.by_port {
        for peer in faults.peers() {
            let mut link = Links::default();
            link.receive(peer.clone(), faults.from.get(peer).copied().unwrap_or_default());
            link.send(peer.clone(), faults.to.get(peer).copied().unwrap_or_default());
            by_number.extend(numbers(port, peer).into_iter().map(|port| (port, link.clone())));
        }
    }
    links.by_port = join_by_port(BTreeMap::new(), by_number);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::discovery::discover::ContainerState;

    fn node(name: &str, declared: &[u16]) -> DiscoveredNode {
        let service = name.split('-').next().map(String::from);
        let declared = declared.iter().copied().collect();
        let state = ContainerState { service, declared, ..ContainerState::default() };
        DiscoveredNode { node: name.into(), zone: "z".into(), state }
    }

    fn with_client(port: PortNumber, found: &[DiscoveredNode]) -> String {
        let all = resolve(&[("client".to_string(), port)].into(), found);
        let all = all
            .iter()
            .filter_map(|(node, node_ports)| Some(format!("{node}:{}", node_ports.get("client")?)));
        all.collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn node_with_other_declared_ports_lacks_the_port() {
        let found = [node("web", &[8000]), node("balancer", &[80]), node("worker", &[])];
        assert_eq!(with_client(8000.into(), &found), "web:8000 worker:8000");
        assert_eq!(with_client(9000.into(), &found), "balancer:9000 web:9000 worker:9000");
        let replicas = [node("a", &[8000, 9000]), node("b", &[9000])];
        assert_eq!(with_client(8000.into(), &replicas), "a:8000 b:8000");
    }

    #[test]
    fn port_by_service_applies_only_to_its_nodes() {
        let found = ["web-1", "web-2", "db"].map(|name| node(name, &[]));
        let ports_of = |all: &[(&str, u16)]| {
            PortNumber::Of(all.iter().map(|(key, port)| (key.to_string(), *port)).collect())
        };
        assert_eq!(with_client(ports_of(&[("web", 80)]), &found), "web-1:80 web-2:80");
        assert_eq!(
            with_client(ports_of(&[("web", 80), ("web-2", 81)]), &found),
            "web-1:80 web-2:81"
        );
        let ids = found.each_ref().map(|found| &found.node);
        let checked = |key| check(&[("client".to_string(), ports_of(&[(key, 1)]))].into(), &ids);
        assert!(checked("web").is_ok() && checked("web-2").is_ok() && checked("db").is_ok());
        assert!(checked("we").unwrap_err().to_string().contains("`we`"));
    }

    #[test]
    fn named_port_is_cut_by_its_numbers_at_both_ends() {
        let port = |n| Port::Number(NonZeroU16::new(n).unwrap());
        let node_ports = |n| Ports::from([("client".to_string(), n)]);
        let ports = [
            ("a".into(), node_ports(80)),
            ("b".into(), node_ports(81)),
            ("c".into(), Ports::new()),
        ]
        .into();
        let cut = || BTreeSet::from([Port::Name("client".into())]);
        let ports_to = [(Peer::Node("b".into()), cut()), (Peer::Clients, cut())].into();
        let mut links = Links { ports_to, ..Links::default() };
        replace_names(&mut links, &"a".into(), &ports);
        assert_eq!(links.ports_to[&Peer::Node("b".into())], [port(80), port(81)].into());
        assert_eq!(links.ports_to[&Peer::Clients], [port(80)].into());
        links.ports_to = [(Peer::Clients, cut())].into();
        replace_names(&mut links, &"c".into(), &ports);
        assert!(links.ports_to.is_empty(), "it has no such port");
    }
}
