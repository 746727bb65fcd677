//! Collects link faults and records them at both ends.
//!
//! Invariant: the condition of `a` for traffic to `b` equals the condition of `b` for traffic from `a`. A partition
//! therefore persists while one of the two nodes is recreated.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use firedrill_core::condition::{Condition, Link, Links, Peer, Port};
use firedrill_record::inventory::NodeId;

/// The direction of the affected traffic, as seen from the fault's nodes, or from the first of two sides.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Direction {
    /// Sent and received traffic.
    #[default]
    Both,
    /// Sent traffic: from the first side to the second.
    To,
    /// Received traffic: from the second side to the first.
    From,
}

impl Direction {
    /// Suffix for a fault's description. Empty for both directions.
    pub fn describe(self) -> &'static str {
        match self {
            Direction::Both => "",
            Direction::To => " (outgoing only)",
            Direction::From => " (incoming only)",
        }
    }
}

/// Suffix for the description of a fault. Empty if it affects all ports.
pub(super) fn describe_ports(ports: &BTreeSet<Port>) -> String {
    let ports: Vec<String> = ports.iter().map(Port::to_string).collect();
    match &ports[..] {
        [] => String::new(),
        [port] => format!(" (only port {port})"),
        _ => format!(" (only ports {})", ports.join(", ")),
    }
}

/// The fault of a link in one direction.
#[derive(Debug, Clone)]
pub enum LinkFault {
    /// Affects all traffic.
    All(Link),
    /// Drops the traffic of these ports.
    Ports(BTreeSet<Port>),
}

impl From<Link> for LinkFault {
    fn from(link: Link) -> Self {
        LinkFault::All(link)
    }
}

/// A collection of link faults by node.
#[derive(Debug, Default)]
pub struct LinkFaults {
    conditions: BTreeMap<NodeId, Condition>,
}

impl LinkFaults {
    fn links_mut(&mut self, node: &NodeId) -> &mut Links {
        &mut self.conditions.entry(node.clone()).or_default().links
    }

    fn add_outgoing(&mut self, node: &NodeId, to: Peer, fault: &LinkFault) {
        let links = self.links_mut(node);
        match fault {
            LinkFault::All(link) => links.send(to, *link),
            LinkFault::Ports(ports) => links.ports_to.entry(to).or_default().extend(ports.clone()),
        }
    }

    fn add_incoming(&mut self, node: &NodeId, from: Peer, fault: &LinkFault) {
        let links = self.links_mut(node);
        match fault {
            LinkFault::All(link) => links.receive(from, *link),
            LinkFault::Ports(ports) => {
                links.ports_from.entry(from).or_default().extend(ports.clone());
            }
        }
    }

    /// Adds a fault to the links between each node in `a` and each node in `b`. A node has no link to itself.
    pub fn between(
        &mut self,
        a: &[NodeId],
        b: &[NodeId],
        direction: Direction,
        fault: impl Into<LinkFault>,
    ) {
        let fault = fault.into();
        let mut one_way = |from: &NodeId, to: &NodeId| {
            self.add_outgoing(from, Peer::Node(to.clone()), &fault);
            self.add_incoming(to, Peer::Node(from.clone()), &fault);
        };
        for one in a {
            for other in b.iter().filter(|other| *other != one) {
                if direction != Direction::From {
                    one_way(one, other);
                }
                if direction != Direction::To {
                    one_way(other, one);
                }
            }
        }
    }

    /// Adds a fault to the links between these nodes and the clients.
    pub fn with_clients(
        &mut self,
        nodes: &[NodeId],
        direction: Direction,
        fault: impl Into<LinkFault>,
    ) {
        self.with_peer(&Peer::Clients, nodes, direction, fault.into());
    }

    /// Adds a fault to the links between these nodes and all hosts that are neither nodes nor clients.
    pub fn with_others(&mut self, nodes: &[NodeId], direction: Direction, link: Link) {
        for node in nodes {
            let links = self.links_mut(node);
            if direction != Direction::From {
                links.to_others = links.to_others.join(link);
            }
            if direction != Direction::To {
                links.from_others = links.from_others.join(link);
            }
        }
    }

    /// Adds a fault to the links between these nodes and an external peer. It is recorded only at the nodes' end.
    pub fn with_peer(
        &mut self,
        peer: &Peer,
        nodes: &[NodeId],
        direction: Direction,
        fault: LinkFault,
    ) {
        for node in nodes {
            if direction != Direction::From {
                self.add_outgoing(node, peer.clone(), &fault);
            }
            if direction != Direction::To {
                self.add_incoming(node, peer.clone(), &fault);
            }
        }
    }

    /// The resulting condition of each node.
    pub fn conditions(self) -> BTreeMap<NodeId, Condition> {
        self.conditions
    }
}
