//! Faults of network links: latency, bandwidth limits, connection resets.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::link_faults::{Direction, LinkFaults};
use super::nodes::Nodes;
use super::selection::Selector;
use super::{Effect, names};
use crate::error::{FaultError, ValueError};
use firedrill_core::condition::{Delivery, Link};
use firedrill_record::inventory::NodeId;
use firedrill_record::quantity::{Bandwidth, Span};

/// Delay network traffic. Set either `nodes` (all their links, including those to clients) or `between` (the links
/// between two sides).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, try_from = "RawLatency", into = "RawLatency")]
pub struct Latency {
    /// The affected links.
    pub links: LinkEnds,
    /// Additional one-way latency.
    pub latency: Span,
    /// Maximum deviation of the additional latency in either direction.
    pub jitter: Span,
    /// The affected direction.
    pub direction: Direction,
}

/// The links that a fault affects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LinkEnds {
    /// All links of these nodes, to other nodes and to clients.
    AllOf(Nodes),
    /// The links between two sides.
    Between([Nodes; 2]),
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
        let links = (raw.nodes, raw.between).try_into()?;
        if raw.latency.0.is_zero() && raw.jitter.0.is_zero() {
            return Err(ValueError::ZeroLatency);
        }
        let (latency, jitter, direction) = (raw.latency, raw.jitter, raw.direction);
        Ok(Latency { links, latency, jitter, direction })
    }
}

impl From<Latency> for RawLatency {
    fn from(spec: Latency) -> Self {
        let (nodes, between) = spec.links.into();
        let Latency { latency, jitter, direction, .. } = spec;
        RawLatency { nodes, between, latency, jitter, direction }
    }
}

impl Latency {
    fn describe_action(&self) -> String {
        match self.jitter.0.is_zero() {
            true => format!("add {} of latency to", self.latency),
            false => format!("add {} ± {} of latency to", self.latency, self.jitter),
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
            LinkEnds::AllOf(nodes) => (Some(nodes), None),
            LinkEnds::Between(sides) => (None, Some(sides)),
        }
    }
}

impl LinkEnds {
    pub(super) fn selections(&self) -> &[Nodes] {
        match self {
            LinkEnds::AllOf(nodes) => std::slice::from_ref(nodes),
            LinkEnds::Between(sides) => sides,
        }
    }

    /// Describes the fault. `what`: its effect on the links.
    pub(super) fn describe(&self, what: &str, direction: Direction) -> String {
        let links = match self {
            LinkEnds::AllOf(nodes) => nodes.to_string(),
            LinkEnds::Between([a, b]) => format!("{a} | {b}"),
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
            LinkEnds::Between(sides) => {
                let [a, b] = selector.choose_sides(sides)?;
                let mut link_faults = LinkFaults::default();
                link_faults.between(&a, &b, direction, link);
                let (one, other) = (names(selector.inventory, &a), names(selector.inventory, &b));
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
        all_links(selector, &self.nodes, self.direction, link, |nodes| self.describe(nodes))
    }
}

/// Refuse all traffic between some nodes and the other nodes and clients.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Refusal {
    /// The affected nodes.
    pub nodes: Nodes,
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
        all_links(selector, &self.nodes, Direction::Both, link, what)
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
