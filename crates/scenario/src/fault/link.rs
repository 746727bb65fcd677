//! Faults of network links: latency, bandwidth limits, connection resets.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::choice::{FaultError, Scene};
use super::nodes::Nodes;
use super::wiring::{Direction, Wiring};
use super::{Effect, names};
use firedrill_check::inventory::NodeId;
use firedrill_check::quantity::{Bandwidth, Span};
use firedrill_core::condition::{Delivery, Link};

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
    Of(Nodes),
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
    #[serde(default = "sent")]
    direction: Direction,
}

pub(super) fn sent() -> Direction {
    Direction::To
}

impl TryFrom<RawLatency> for Latency {
    type Error = String;
    fn try_from(raw: RawLatency) -> Result<Self, String> {
        let links = (raw.nodes, raw.between).try_into()?;
        if raw.latency.0.is_zero() && raw.jitter.0.is_zero() {
            return Err("expected a latency above 0s".into());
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
    pub(super) fn needs_leader(&self) -> bool {
        self.links.needs_leader()
    }

    fn amount(&self) -> String {
        match self.jitter.0.is_zero() {
            true => format!("add {} of latency to", self.latency),
            false => format!("add {} ± {} of latency to", self.latency, self.jitter),
        }
    }

    pub(super) fn words(&self) -> String {
        self.links.words(&self.amount(), self.direction)
    }

    pub(super) fn effect(&self, scene: &mut Scene) -> Result<Effect, FaultError> {
        let link = Link { latency: self.latency, jitter: self.jitter, ..Link::default() };
        self.links.effect(scene, &self.amount(), self.direction, link)
    }
}

impl TryFrom<(Option<Nodes>, Option<[Nodes; 2]>)> for LinkEnds {
    type Error = String;
    fn try_from(given: (Option<Nodes>, Option<[Nodes; 2]>)) -> Result<Self, String> {
        match given {
            (Some(nodes), None) => Ok(LinkEnds::Of(nodes)),
            (None, Some(sides)) => Ok(LinkEnds::Between(sides)),
            _ => Err("expected either `nodes` or `between`".into()),
        }
    }
}

impl From<LinkEnds> for (Option<Nodes>, Option<[Nodes; 2]>) {
    fn from(ends: LinkEnds) -> Self {
        match ends {
            LinkEnds::Of(nodes) => (Some(nodes), None),
            LinkEnds::Between(sides) => (None, Some(sides)),
        }
    }
}

impl LinkEnds {
    pub(super) fn needs_leader(&self) -> bool {
        match self {
            LinkEnds::Of(nodes) => nodes.needs_leader(),
            LinkEnds::Between(sides) => sides.iter().any(Nodes::needs_leader),
        }
    }

    /// Describes the fault. `what`: its effect on the links.
    pub(super) fn words(&self, what: &str, direction: Direction) -> String {
        let links = match self {
            LinkEnds::Of(nodes) => nodes.to_string(),
            LinkEnds::Between([a, b]) => format!("{a} | {b}"),
        };
        format!("{what} {links}{}", direction.words())
    }

    pub(super) fn effect(
        &self,
        scene: &mut Scene,
        what: &str,
        direction: Direction,
        link: Link,
    ) -> Result<Effect, FaultError> {
        let way = direction.words();
        match self {
            LinkEnds::Of(nodes) => {
                all_links(scene, nodes, direction, link, |nodes| format!("{what} {nodes}{way}"))
            }
            LinkEnds::Between(sides) => {
                let [a, b] = scene.choose_sides(sides)?;
                let mut wiring = Wiring::default();
                wiring.between(&a, &b, direction, link);
                let (one, other) = (names(scene.inventory, &a), names(scene.inventory, &b));
                let what = format!("{what} {one} | {other}{way}");
                let victims = if b.len() < a.len() { b } else { a };
                Ok(Effect { what, victims, conditions: wiring.conditions() })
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
    pub(super) fn words(&self, nodes: &str) -> String {
        format!("limit {nodes} to {}{}", self.rate, self.direction.words())
    }
    pub(super) fn effect(&self, scene: &mut Scene) -> Result<Effect, FaultError> {
        let link = Link { bandwidth: Some(self.rate), ..Link::default() };
        all_links(scene, &self.nodes, self.direction, link, |nodes| self.words(nodes))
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
    pub(super) fn words(&self, delivery: Delivery, nodes: &str) -> String {
        match delivery {
            Delivery::Reset => format!("reset the connections of {nodes}"),
            _ => format!("reject the traffic of {nodes}"),
        }
    }

    pub(super) fn effect(
        &self,
        scene: &mut Scene,
        delivery: Delivery,
    ) -> Result<Effect, FaultError> {
        let link = Link { delivery, ..Link::default() };
        let what = |nodes: &str| self.words(delivery, nodes);
        all_links(scene, &self.nodes, Direction::Both, link, what)
    }
}

fn all_links(
    scene: &mut Scene,
    nodes: &Nodes,
    direction: Direction,
    link: Link,
    what: impl Fn(&str) -> String,
) -> Result<Effect, FaultError> {
    let victims = scene.choose(nodes)?;
    let everyone: Vec<NodeId> = scene.inventory.ids().cloned().collect();
    let mut wiring = Wiring::default();
    wiring.between(&victims, &everyone, direction, link);
    wiring.with_clients(&victims, direction, link);
    let what = what(&names(scene.inventory, &victims));
    Ok(Effect { what, victims, conditions: wiring.conditions() })
}
