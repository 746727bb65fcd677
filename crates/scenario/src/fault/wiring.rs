//! Collects link faults and records them at both ends.
//!
//! Invariant: the condition of `a` for traffic to `b` equals the condition of `b` for traffic from `a`. A partition
//! therefore persists while one of the two nodes is recreated.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use firedrill_check::inventory::NodeId;
use firedrill_core::condition::{Condition, Link, Links, Peer, Port};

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
    pub fn words(self) -> &'static str {
        match self {
            Direction::Both => "",
            Direction::To => " (outgoing only)",
            Direction::From => " (incoming only)",
        }
    }
}

/// The fault of a link in one direction.
#[derive(Debug, Clone)]
pub enum Suffering {
    /// Affects all traffic.
    All(Link),
    /// Drops the traffic of these ports.
    Ports(BTreeSet<Port>),
}

impl From<Link> for Suffering {
    fn from(link: Link) -> Self {
        Suffering::All(link)
    }
}

/// A collection of link faults by node.
#[derive(Debug, Default)]
pub struct Wiring {
    conditions: BTreeMap<NodeId, Condition>,
}

impl Wiring {
    fn at(&mut self, node: &NodeId) -> &mut Links {
        &mut self.conditions.entry(node.clone()).or_default().links
    }

    fn sends(&mut self, node: &NodeId, to: Peer, suffering: &Suffering) {
        let links = self.at(node);
        match suffering {
            Suffering::All(link) => links.send(to, *link),
            Suffering::Ports(ports) => links.ports_to.entry(to).or_default().extend(ports.clone()),
        }
    }

    fn receives(&mut self, node: &NodeId, from: Peer, suffering: &Suffering) {
        let links = self.at(node);
        match suffering {
            Suffering::All(link) => links.receive(from, *link),
            Suffering::Ports(ports) => {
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
        suffering: impl Into<Suffering>,
    ) {
        let suffering = suffering.into();
        let mut one_way = |from: &NodeId, to: &NodeId| {
            self.sends(from, Peer::Node(to.clone()), &suffering);
            self.receives(to, Peer::Node(from.clone()), &suffering);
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
        suffering: impl Into<Suffering>,
    ) {
        self.with(&Peer::Clients, nodes, direction, suffering.into());
    }

    /// Adds a fault to the links between these nodes and an external peer. It is recorded only at the nodes' end.
    pub fn with(
        &mut self,
        peer: &Peer,
        nodes: &[NodeId],
        direction: Direction,
        suffering: Suffering,
    ) {
        for node in nodes {
            if direction != Direction::From {
                self.sends(node, peer.clone(), &suffering);
            }
            if direction != Direction::To {
                self.receives(node, peer.clone(), &suffering);
            }
        }
    }

    /// The resulting condition of each node.
    pub fn conditions(self) -> BTreeMap<NodeId, Condition> {
        self.conditions
    }
}
