//! Network partitions, with Jepsen's topologies.
//!
//! Invariant: a partition only affects traffic between nodes, unless `clients` isolates the affected nodes from the
//! clients. With `ports`, it only affects traffic on those ports.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::link::{OnlyClients, client_links};
use super::link_faults::{Direction, LinkFault, LinkFaults, describe_ports};
use super::nodes::{Nodes, Zone};
use super::selection::Selector;
use super::{Effect, names};
use crate::error::place::At;
use crate::error::{FaultError, ValueError};
use crate::values::host::validate_host;
use firedrill_core::condition::{Link, Peer, Port};
use firedrill_record::inventory::NodeId;

/// Isolate nodes from each other.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "RawPartition", into = "RawPartition")]
pub struct Partition {
    /// The topology.
    pub shape: Shape,
    /// The direction in which traffic is dropped, as seen from the first side or from the isolated nodes.
    pub direction: Direction,
    /// Whether to isolate the affected nodes from the clients, too.
    pub clients: bool,
    /// The ports whose traffic is dropped. If empty, all traffic is dropped.
    pub ports: BTreeSet<Port>,
}

/// The topology of a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Shape {
    /// Two sides. Nodes on neither side keep all their links.
    Halves([Nodes; 2]),
    /// A group of nodes, isolated from all others but not from each other.
    Isolate(Nodes),
    /// Nodes isolated from external hosts.
    Outside(Nodes, Vec<String>),
    /// Nodes isolated only from the clients.
    Clients(Nodes),
    /// Two halves that are connected only through these nodes.
    Bridge(Nodes),
    /// Each of these nodes can reach a majority of them, and no two reach the same majority.
    MajoritiesRing(Nodes),
    /// Two zones, isolated from each other.
    Zones([At<String>; 2]),
}

/// Isolate nodes from each other. Set exactly one of `halves`, `isolate`, `bridge`, `majorities-ring` and `zones`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename = "Partition", rename_all = "kebab-case", deny_unknown_fields)]
struct RawPartition {
    /// Two sides, such as [minority, majority]. `all` selects all remaining nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    halves: Option<[Nodes; 2]>,
    /// Nodes to isolate from all others, but not from each other.
    #[serde(skip_serializing_if = "Option::is_none")]
    isolate: Option<Nodes>,
    /// With `isolate`: external hosts to isolate the nodes from, instead of from the other nodes. Give IP addresses,
    /// or host names, which the nodes resolve when the fault is injected.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    outside: Vec<String>,
    /// Nodes that can reach all others, while the remaining nodes (of their group) are split into two isolated halves.
    #[serde(skip_serializing_if = "Option::is_none")]
    bridge: Option<Nodes>,
    /// `all` or `GROUP/all`: every node can reach a majority, and no two nodes reach the same majority.
    /// Requires at least 4 nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    majorities_ring: Option<Nodes>,
    /// Two zones to isolate from each other.
    #[serde(skip_serializing_if = "Option::is_none")]
    zones: Option<[At<String>; 2]>,
    /// The direction in which traffic is dropped: `both`; `to`, which the first side sends; or `from`, which it
    /// receives. Default: both. Only with `halves`, `isolate` and `zones`.
    #[serde(default)]
    direction: Direction,
    /// Whether to isolate the affected nodes (the smaller one of two sides) from the clients, too. With `isolate`,
    /// `only` isolates them from nothing else. Default: false.
    #[serde(default)]
    clients: Clients,
    /// The ports whose traffic is dropped, by number or by name in the target. It does not matter which end of a
    /// connection listens on the port. Default: all traffic.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    ports: BTreeSet<Port>,
}

/// `true`, `false` or `only`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename = "PartitionClients", untagged, expecting = "expected `true`, `false` or `only`")]
enum Clients {
    Also(bool),
    Only(OnlyClients),
}

impl Default for Clients {
    fn default() -> Self {
        Clients::Also(false)
    }
}

impl TryFrom<RawPartition> for Partition {
    type Error = ValueError;
    fn try_from(raw: RawPartition) -> Result<Self, ValueError> {
        let RawPartition { halves, isolate, outside, bridge, majorities_ring, zones, .. } = raw;
        let RawPartition { direction, clients, ports, .. } = raw;
        if !outside.is_empty() && isolate.is_none() {
            return Err(ValueError::OutsideWithoutIsolate);
        }
        outside.iter().try_for_each(|host| validate_host(host))?;
        let is_only_clients = matches!(clients, Clients::Only(_));
        if is_only_clients && (isolate.is_none() || !outside.is_empty()) {
            return Err(ValueError::OnlyClientsWithoutIsolate);
        }
        let clients = clients == Clients::Also(true);
        let isolated = |nodes| {
            if is_only_clients {
                Shape::Clients(nodes)
            } else if outside.is_empty() {
                Shape::Isolate(nodes)
            } else {
                Shape::Outside(nodes, outside)
            }
        };
        let mut shapes = [
            halves.map(Shape::Halves),
            isolate.map(isolated),
            bridge.map(Shape::Bridge),
            majorities_ring.map(Shape::MajoritiesRing),
            zones.map(Shape::Zones),
        ]
        .into_iter()
        .flatten();
        let (Some(shape), None) = (shapes.next(), shapes.next()) else {
            return Err(ValueError::NotOneShape);
        };
        let is_symmetric = matches!(shape, Shape::Bridge(_) | Shape::MajoritiesRing(_));
        if is_symmetric && direction != Direction::Both {
            return Err(ValueError::DirectionOfSymmetricShape);
        }
        if clients && matches!(shape, Shape::MajoritiesRing(_)) {
            return Err(ValueError::RingWithClients);
        }
        if clients && matches!(shape, Shape::Outside(..)) {
            return Err(ValueError::OutsideWithClients);
        }
        Ok(Partition { shape, direction, clients, ports })
    }
}

impl From<Partition> for RawPartition {
    fn from(spec: Partition) -> Self {
        let mut raw = RawPartition {
            direction: spec.direction,
            clients: Clients::Also(spec.clients),
            ports: spec.ports,
            ..RawPartition::default()
        };
        match spec.shape {
            Shape::Halves(sides) => raw.halves = Some(sides),
            Shape::Isolate(nodes) => raw.isolate = Some(nodes),
            Shape::Outside(nodes, outside) => {
                raw.isolate = Some(nodes);
                raw.outside = outside;
            }
            Shape::Clients(nodes) => {
                raw.isolate = Some(nodes);
                raw.clients = Clients::Only(OnlyClients::Only);
            }
            Shape::Bridge(nodes) => raw.bridge = Some(nodes),
            Shape::MajoritiesRing(nodes) => raw.majorities_ring = Some(nodes),
            Shape::Zones(zones) => raw.zones = Some(zones),
        }
        raw
    }
}

impl Partition {
    pub(super) fn selections(&self) -> &[Nodes] {
        match &self.shape {
            Shape::Halves(sides) => sides,
            Shape::Isolate(nodes)
            | Shape::Outside(nodes, _)
            | Shape::Clients(nodes)
            | Shape::Bridge(nodes)
            | Shape::MajoritiesRing(nodes) => std::slice::from_ref(nodes),
            Shape::Zones(_) => &[],
        }
    }

    pub(super) fn describe(&self) -> String {
        let shape = match &self.shape {
            Shape::Halves([a, b]) => format!("partition {a} | {b}"),
            Shape::Isolate(nodes) => format!("isolate {nodes}"),
            Shape::Outside(nodes, hosts) => format!("isolate {nodes} from {}", hosts.join(", ")),
            Shape::Clients(nodes) => format!("isolate {nodes} from the clients"),
            Shape::Bridge(nodes) => format!("partition with {nodes} as the bridge"),
            Shape::MajoritiesRing(Nodes::All) => "partition into a majorities ring".to_string(),
            Shape::MajoritiesRing(nodes) => format!("partition {nodes} into a majorities ring"),
            Shape::Zones([a, b]) => format!("partition zone {a} | zone {b}"),
        };
        format!("{shape}{}", self.describe_options())
    }

    /// Describes the direction, the ports, and whether clients are affected.
    fn describe_options(&self) -> String {
        let ports = describe_ports(&self.ports);
        let clients = if self.clients { ", also from the clients" } else { "" };
        format!("{}{ports}{clients}", self.direction.describe())
    }

    fn link_fault(&self) -> LinkFault {
        if self.ports.is_empty() { Link::CUT.into() } else { LinkFault::Ports(self.ports.clone()) }
    }

    pub(super) fn effect(&self, selector: &mut Selector) -> Result<Effect, FaultError> {
        let all_nodes: Vec<NodeId> = selector.inventory.ids().cloned().collect();
        match &self.shape {
            Shape::Halves(sides) => {
                let sides = selector.choose_sides(sides)?;
                Ok(self.sides(selector, "partition", sides, None))
            }
            Shape::Zones(zones) => {
                let [a, b] = zones.clone().map(|zone| Nodes::Zone(Zone::Named(zone)));
                let sides = selector.choose_sides(&[a, b])?;
                Ok(self.sides(selector, "partition", sides, None))
            }
            Shape::Isolate(nodes) => {
                let inside = selector.choose(nodes)?;
                let rest = without(&all_nodes, &inside);
                if rest.is_empty() && self.clients {
                    return Partition { clients: false, ..self.clone() }
                        .cut_clients(selector, nodes);
                }
                if rest.is_empty() {
                    return Err(FaultError::IsolatesAll { selection: nodes.to_string() });
                }
                let victims = inside.clone();
                Ok(self.sides(selector, "isolate", [inside, rest], Some(victims)))
            }
            Shape::Clients(nodes) => self.cut_clients(selector, nodes),
            Shape::Outside(nodes, hosts) => {
                let victims = selector.choose(nodes)?;
                let mut link_faults = LinkFaults::default();
                for host in hosts {
                    let peer = Peer::Outside(host.clone());
                    link_faults.with_peer(&peer, &victims, self.direction, self.link_fault());
                }
                let nodes = names(selector.inventory, &victims);
                let hosts = hosts.join(", ");
                let what = format!("isolate {nodes} from {hosts}{}", self.describe_options());
                Ok(Effect { what, victims, conditions: link_faults.conditions() })
            }
            Shape::Bridge(nodes) => {
                let middle = selector.choose(nodes)?;
                let mut rest = match nodes {
                    Nodes::InGroup(group, _) => without(&selector.group(group)?, &middle),
                    _ => without(&all_nodes, &middle),
                };
                if rest.len() < 2 {
                    return Err(FaultError::BridgeTooSmall);
                }
                selector.draw.shuffle(&mut rest);
                let mut second = rest.split_off(rest.len() / 2);
                rest.sort();
                second.sort();
                let mut effect = self.sides(selector, "partition", [rest, second], None);
                let through = names(selector.inventory, &middle);
                effect.what = format!("{}, {through} sees both", effect.what);
                Ok(effect)
            }
            // Selecting all nodes would draw random numbers, and so change the plans of existing scenarios.
            Shape::MajoritiesRing(Nodes::All) => self.ring(selector, all_nodes),
            Shape::MajoritiesRing(nodes) => {
                let nodes = selector.choose(nodes)?;
                self.ring(selector, nodes)
            }
        }
    }

    fn cut_clients(&self, selector: &mut Selector, nodes: &Nodes) -> Result<Effect, FaultError> {
        let what = |ends: &str| format!("isolate {ends}{}", self.describe_options());
        client_links(selector, nodes, self.direction, self.link_fault(), what)
    }

    fn sides(
        &self,
        selector: &Selector,
        verb: &str,
        [a, b]: [Vec<NodeId>; 2],
        victims: Option<Vec<NodeId>>,
    ) -> Effect {
        let mut link_faults = LinkFaults::default();
        link_faults.between(&a, &b, self.direction, self.link_fault());
        let one = names(selector.inventory, &a);
        let other = names(selector.inventory, &b);
        let what = format!("{verb} {one} | {other}{}", self.describe_options());
        let victims = victims.unwrap_or(if b.len() < a.len() { b } else { a });
        if self.clients {
            link_faults.with_clients(&victims, self.direction, self.link_fault());
        }
        Effect { what, victims, conditions: link_faults.conditions() }
    }

    /// Arranges the nodes in a ring in random order. Each node keeps its links to just enough neighbours to form a
    /// majority with them.
    fn ring(&self, selector: &mut Selector, mut nodes: Vec<NodeId>) -> Result<Effect, FaultError> {
        let total = nodes.len();
        if total < 4 {
            return Err(FaultError::RingTooSmall(total));
        }
        selector.draw.shuffle(&mut nodes);
        let reach = (total / 2).div_ceil(2); // a majority is total/2 + 1, including the node itself
        let mut link_faults = LinkFaults::default();
        for (place, node) in nodes.iter().enumerate() {
            for (other_place, other) in nodes.iter().enumerate().skip(place + 1) {
                let apart = (other_place - place).min(total - (other_place - place));
                if apart > reach {
                    let (a, b) = (std::slice::from_ref(node), std::slice::from_ref(other));
                    link_faults.between(a, b, Direction::Both, self.link_fault());
                }
            }
        }
        let order = nodes.iter().map(NodeId::as_str).collect::<Vec<_>>().join(" - ");
        let what = format!("partition into a majorities ring: {order}{}", self.describe_options());
        nodes.sort();
        Ok(Effect { what, victims: nodes, conditions: link_faults.conditions() })
    }
}

pub(super) fn without(all: &[NodeId], some: &[NodeId]) -> Vec<NodeId> {
    all.iter().filter(|node| !some.contains(node)).cloned().collect()
}
