//! Faults of network links: latency, bandwidth limits, connection resets.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::link_faults::{Direction, LinkFault, LinkFaults};
use super::nodes::Nodes;
use super::selection::Selector;
use super::{Effect, names};
use crate::error::{FaultError, ValueError};
use crate::values::host::validate_host;
use firedrill_core::condition::{Delivery, Link, Peer, Port};
use firedrill_record::inventory::NodeId;
use firedrill_text::quantity::{Bandwidth, Span};

/// Delay network traffic. Set either `nodes` (all their links, including those to clients) or `between` (the links
/// between two sides).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, try_from = "RawLatency", into = "RawLatency")]
pub struct Latency {
    /// The affected links.
    pub links: LinkEnds,
    /// The affected ports. If empty, all traffic is affected.
    pub ports: BTreeSet<Port>,
    /// Additional one-way latency.
    pub latency: Span,
    /// Maximum deviation of the additional latency in either direction.
    pub jitter: Span,
    /// The affected direction.
    pub direction: Direction,
}

/// Limits a fault to the links of the clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum OnlyClients {
    /// The nodes keep their links to each other and to other hosts.
    Only,
}

/// The links that a fault affects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LinkEnds {
    /// All links of these nodes, to other nodes and to clients.
    AllOf(Nodes),
    /// The links between two sides.
    Between([Nodes; 2]),
    /// The links of these nodes to external hosts.
    Outside(Nodes, Vec<String>),
    /// The links of these nodes to the clients.
    Clients(Nodes),
}

/// Delay network traffic. Set either `nodes` (all their links, including those to clients) or `between` (the links
/// between two sides).
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename = "LatencyFault", deny_unknown_fields)]
struct RawLatency {
    /// The affected nodes, with all their links, including those to clients.
    #[serde(skip_serializing_if = "Option::is_none")]
    nodes: Option<Nodes>,
    /// Two sides. Only the links between them are affected.
    #[serde(skip_serializing_if = "Option::is_none")]
    between: Option<[Nodes; 2]>,
    /// Only the traffic of `nodes` with these external hosts: addresses, or host names that the nodes resolve.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    outside: Vec<String>,
    /// `only`: affect only the links between `nodes` and the clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    clients: Option<OnlyClients>,
    /// Affect only the traffic of these ports, by number or by name in the target, whichever end listens on them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    ports: BTreeSet<Port>,
    /// Additional one-way latency.
    latency: Span,
    /// Maximum deviation of the additional latency in either direction, uniformly distributed. Default: 0s.
    #[serde(default)]
    jitter: Span,
    /// The affected direction. Default: to, so that `latency` is added once per round trip.
    #[serde(default = "default_direction")]
    direction: Direction,
}

pub(super) fn default_direction() -> Direction {
    Direction::To
}

impl TryFrom<RawLatency> for Latency {
    type Error = ValueError;
    fn try_from(raw: RawLatency) -> Result<Self, ValueError> {
        let links = LinkEnds::try_from((raw.nodes, raw.between))?.with_hosts(raw.outside)?;
        let links = links.with_clients(raw.clients)?;
        if raw.latency.0.is_zero() && raw.jitter.0.is_zero() {
            return Err(ValueError::ZeroLatency);
        }
        let RawLatency { ports, latency, jitter, direction, .. } = raw;
        Ok(Latency { links, ports, latency, jitter, direction })
    }
}

impl From<Latency> for RawLatency {
    fn from(spec: Latency) -> Self {
        let outside = spec.links.hosts();
        let clients = spec.links.clients();
        let (nodes, between) = spec.links.into();
        let Latency { ports, latency, jitter, direction, .. } = spec;
        RawLatency { nodes, between, outside, clients, ports, latency, jitter, direction }
    }
}

impl Latency {
    fn describe_action(&self) -> String {
        if self.jitter.0.is_zero() {
            format!("add {} of latency to", self.latency)
        } else {
            format!("add {} ± {} of latency to", self.latency, self.jitter)
        }
    }

    pub(super) fn describe(&self) -> String {
        self.links.describe(&self.describe_action(), self.direction)
    }

    pub(super) fn effect(&self, selector: &mut Selector) -> Result<Effect, FaultError> {
        let link = Link { latency: self.latency, jitter: self.jitter, ..Link::default() };
        self.links.effect(selector, &self.describe_action(), self.direction, link)
    }
}

impl TryFrom<(Option<Nodes>, Option<[Nodes; 2]>)> for LinkEnds {
    type Error = ValueError;
    fn try_from(given: (Option<Nodes>, Option<[Nodes; 2]>)) -> Result<Self, ValueError> {
        match given {
            (Some(nodes), None) => Ok(LinkEnds::AllOf(nodes)),
            (None, Some(sides)) => Ok(LinkEnds::Between(sides)),
            _ => Err(ValueError::NodesOrBetween),
        }
    }
}

impl From<LinkEnds> for (Option<Nodes>, Option<[Nodes; 2]>) {
    fn from(ends: LinkEnds) -> Self {
        match ends {
            LinkEnds::AllOf(nodes) | LinkEnds::Outside(nodes, _) | LinkEnds::Clients(nodes) => {
                (Some(nodes), None)
            }
            LinkEnds::Between(sides) => (None, Some(sides)),
        }
    }
}

impl LinkEnds {
    /// Limits them to those with these external hosts, if there are any.
    pub(super) fn with_hosts(self, hosts: Vec<String>) -> Result<LinkEnds, ValueError> {
        hosts.iter().try_for_each(|host| validate_host(host))?;
        match self {
            _ if hosts.is_empty() => Ok(self),
            LinkEnds::AllOf(nodes) => Ok(LinkEnds::Outside(nodes, hosts)),
            LinkEnds::Clients(_) => Err(ValueError::OnlyClientsWithOtherLinks),
            _ => Err(ValueError::OutsideWithoutNodes),
        }
    }

    /// Limits them to those with the clients, if the fault asks for that.
    pub(super) fn with_clients(self, clients: Option<OnlyClients>) -> Result<LinkEnds, ValueError> {
        match (self, clients) {
            (links, None) => Ok(links),
            (LinkEnds::AllOf(nodes), Some(_)) => Ok(LinkEnds::Clients(nodes)),
            _ => Err(ValueError::OnlyClientsWithOtherLinks),
        }
    }

    pub(super) fn clients(&self) -> Option<OnlyClients> {
        matches!(self, LinkEnds::Clients(_)).then_some(OnlyClients::Only)
    }

    pub(super) fn hosts(&self) -> Vec<String> {
        if let LinkEnds::Outside(_, hosts) = self { hosts.clone() } else { vec![] }
    }

    pub(super) fn selections(&self) -> &[Nodes] {
        match self {
            LinkEnds::AllOf(nodes) | LinkEnds::Outside(nodes, _) | LinkEnds::Clients(nodes) => {
                std::slice::from_ref(nodes)
            }
            LinkEnds::Between(sides) => sides,
        }
    }

    /// Describes the fault. `what`: its effect on the links.
    pub(super) fn describe(&self, what: &str, direction: Direction) -> String {
        let links = match self {
            LinkEnds::AllOf(nodes) => nodes.to_string(),
            LinkEnds::Between([a, b]) => format!("{a} | {b}"),
            LinkEnds::Outside(nodes, hosts) => format!("{nodes} | {}", hosts.join(", ")),
            LinkEnds::Clients(nodes) => format!("{nodes} | the clients"),
        };
        format!("{what} {links}{}", direction.describe())
    }

    pub(super) fn effect(
        &self,
        selector: &mut Selector,
        what: &str,
        direction: Direction,
        link: Link,
    ) -> Result<Effect, FaultError> {
        let suffix = direction.describe();
        match self {
            LinkEnds::AllOf(nodes) => all_links(selector, nodes, direction, link, |nodes| {
                format!("{what} {nodes}{suffix}")
            }),
            LinkEnds::Outside(nodes, hosts) => {
                outside_links(selector, (nodes, hosts), direction, link, |ends| {
                    format!("{what} {ends}{suffix}")
                })
            }
            LinkEnds::Clients(nodes) => client_links(selector, nodes, direction, link, |ends| {
                format!("{what} {ends}{suffix}")
            }),
            LinkEnds::Between(sides) => {
                let [a, b] = selector.choose_sides(sides)?;
                let mut link_faults = LinkFaults::default();
                link_faults.between(&a, &b, direction, link);
                let one = names(selector.inventory, &a);
                let other = names(selector.inventory, &b);
                let what = format!("{what} {one} | {other}{suffix}");
                let victims = if b.len() < a.len() { b } else { a };
                Ok(Effect { what, victims, conditions: link_faults.conditions() })
            }
        }
    }
}

/// Limit the bandwidth of all links of some nodes, including those to clients.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BandwidthLimit {
    /// The affected nodes.
    pub nodes: Nodes,
    /// Only the traffic of `nodes` with these external hosts: addresses, or host names that the nodes resolve.
    #[serde(default, deserialize_with = "hosts", skip_serializing_if = "Vec::is_empty")]
    pub outside: Vec<String>,
    /// `only`: affect only the links between `nodes` and the clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clients: Option<OnlyClients>,
    /// Affect only the traffic of these ports, by number or by name in the target, whichever end listens on them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub ports: BTreeSet<Port>,
    /// Maximum bandwidth of each link, in each direction.
    pub rate: Bandwidth,
    /// The affected direction. Default: both.
    #[serde(default)]
    pub direction: Direction,
}

impl BandwidthLimit {
    pub(super) fn describe(&self, nodes: &str) -> String {
        format!("limit {nodes} to {}{}", self.rate, self.direction.describe())
    }
    pub(super) fn effect(&self, selector: &mut Selector) -> Result<Effect, FaultError> {
        let link = Link { bandwidth: Some(self.rate), ..Link::default() };
        let what = |nodes: &str| self.describe(nodes);
        match (self.outside.is_empty(), self.clients) {
            (true, None) => all_links(selector, &self.nodes, self.direction, link, what),
            (true, Some(_)) => client_links(selector, &self.nodes, self.direction, link, what),
            (false, None) => {
                outside_links(selector, (&self.nodes, &self.outside), self.direction, link, what)
            }
            (false, Some(_)) => Err(FaultError::OnlyClientsWithOutside),
        }
    }
}

fn hosts<'de, D: serde::Deserializer<'de>>(d: D) -> Result<Vec<String>, D::Error> {
    let all = Vec::<String>::deserialize(d)?;
    all.iter().try_for_each(|host| validate_host(host)).map_err(serde::de::Error::custom)?;
    Ok(all)
}

/// Refuse all traffic between some nodes and the other nodes and clients.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Refusal {
    /// The affected nodes.
    pub nodes: Nodes,
    /// `only`: affect only the links between `nodes` and the clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clients: Option<OnlyClients>,
    /// Affect only the traffic of these ports, by number or by name in the target, whichever end listens on them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub ports: BTreeSet<Port>,
}

impl Refusal {
    pub(super) fn describe(&self, delivery: Delivery, nodes: &str) -> String {
        match delivery {
            Delivery::Reset => format!("reset the connections of {nodes}"),
            _ => format!("reject the traffic of {nodes}"),
        }
    }

    pub(super) fn effect(
        &self,
        selector: &mut Selector,
        delivery: Delivery,
    ) -> Result<Effect, FaultError> {
        let link = Link { delivery, ..Link::default() };
        let what = |nodes: &str| self.describe(delivery, nodes);
        match self.clients {
            Some(_) => client_links(selector, &self.nodes, Direction::Both, link, what),
            None => all_links(selector, &self.nodes, Direction::Both, link, what),
        }
    }
}

fn all_links(
    selector: &mut Selector,
    nodes: &Nodes,
    direction: Direction,
    link: Link,
    what: impl Fn(&str) -> String,
) -> Result<Effect, FaultError> {
    let victims = selector.choose(nodes)?;
    let all_nodes: Vec<NodeId> = selector.inventory.ids().cloned().collect();
    let mut link_faults = LinkFaults::default();
    link_faults.between(&victims, &all_nodes, direction, link);
    link_faults.with_clients(&victims, direction, link);
    link_faults.with_others(&victims, direction, link);
    let what = what(&names(selector.inventory, &victims));
    Ok(Effect { what, victims, conditions: link_faults.conditions() })
}

pub(super) fn client_links(
    selector: &mut Selector,
    nodes: &Nodes,
    direction: Direction,
    fault: impl Into<LinkFault>,
    what: impl Fn(&str) -> String,
) -> Result<Effect, FaultError> {
    let victims = selector.choose(nodes)?;
    let mut link_faults = LinkFaults::default();
    link_faults.with_clients(&victims, direction, fault);
    let what = what(&format!("{} | the clients", names(selector.inventory, &victims)));
    Ok(Effect { what, victims, conditions: link_faults.conditions() })
}

fn outside_links(
    selector: &mut Selector,
    (nodes, hosts): (&Nodes, &[String]),
    direction: Direction,
    link: Link,
    what: impl Fn(&str) -> String,
) -> Result<Effect, FaultError> {
    let victims = selector.choose(nodes)?;
    let mut link_faults = LinkFaults::default();
    for host in hosts {
        link_faults.with_peer(&Peer::Outside(host.clone()), &victims, direction, link.into());
    }
    let what = what(&format!("{} | {}", names(selector.inventory, &victims), hosts.join(", ")));
    Ok(Effect { what, victims, conditions: link_faults.conditions() })
}
