//! Faults that affect random packets. They require a target that can process individual packets.
//!
//! The names and parameters are those of Chaos Mesh's `NetworkChaos`.

use std::collections::BTreeSet;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Effect;
use super::link::{LinkEnds, OnlyClients, default_direction};
use super::link_faults::Direction;
use super::nodes::Nodes;
use super::selection::Selector;
use crate::error::{FaultError, ValueError};
use firedrill_core::condition::{Link, Port};
use firedrill_text::quantity::{Ratio, Span};

/// A fault that affects random packets on some links.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Packets {
    /// The affected links.
    pub links: LinkEnds,
    /// The affected ports. If empty, all traffic is affected.
    pub ports: BTreeSet<Port>,
    /// The effect on each link.
    pub link: Link,
    /// The affected direction.
    pub direction: Direction,
}

impl Packets {
    pub(super) fn describe(&self) -> String {
        self.links.describe(&self.describe_action(), self.direction)
    }

    pub(super) fn effect(&self, selector: &mut Selector) -> Result<Effect, FaultError> {
        self.links.effect(selector, &self.describe_action(), self.direction, self.link)
    }

    fn describe_action(&self) -> String {
        let Link { loss, duplicate, corrupt, reorder, .. } = self.link;
        let shares =
            [("lose", loss), ("duplicate", duplicate), ("corrupt", corrupt), ("reorder", reorder)];
        let shares = shares.into_iter().filter(|(_, share)| *share != Ratio::NONE);
        let shares: Vec<String> = shares.map(|(what, share)| format!("{what} {share}")).collect();
        format!("{} of the packets of", shares.join(", "))
    }

    fn new(
        ends: Ends,
        clients: Option<OnlyClients>,
        ports: BTreeSet<Port>,
        link: Link,
        direction: Direction,
    ) -> Result<Packets, ValueError> {
        if !link.has_random_faults() {
            return Err(ValueError::ZeroProbability);
        }
        let links = LinkEnds::try_from(ends)?.with_clients(clients)?;
        Ok(Packets { links, ports, link, direction })
    }
}

type Ends = (Option<Nodes>, Option<[Nodes; 2]>);

/// Drop random packets. Set either `nodes` (all their links, including those to clients) or `between` (the links
/// between two sides).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, try_from = "RawLoss", into = "RawLoss")]
pub struct Loss(pub Packets);

/// Drop random packets. Set either `nodes` (all their links, including those to clients) or `between` (the links
/// between two sides).
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename = "LossFault", deny_unknown_fields)]
struct RawLoss {
    /// The affected nodes, with all their links, including those to clients.
    #[serde(skip_serializing_if = "Option::is_none")]
    nodes: Option<Nodes>,
    /// Two sides. Only the links between them are affected.
    #[serde(skip_serializing_if = "Option::is_none")]
    between: Option<[Nodes; 2]>,
    /// `only`: affect only the links between `nodes` and the clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    clients: Option<OnlyClients>,
    /// Affect only the traffic of these ports, by number or by name in the target, whichever end listens on them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    ports: BTreeSet<Port>,
    /// Only the traffic of `nodes` with these external hosts: addresses, or host names that the nodes resolve.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    outside: Vec<String>,
    /// Percentage of packets to drop, such as 10%.
    loss: Ratio,
    /// How strongly the outcome for a packet depends on the previous one. Higher values cause bursts with the same
    /// overall percentage. Default: 0%.
    #[serde(default)]
    correlation: Ratio,
    /// The affected direction. Default: to.
    #[serde(default = "default_direction")]
    direction: Direction,
}

impl TryFrom<RawLoss> for Loss {
    type Error = ValueError;
    fn try_from(raw: RawLoss) -> Result<Self, ValueError> {
        let link = Link { loss: raw.loss, correlation: raw.correlation, ..Link::default() };
        let packets =
            Packets::new((raw.nodes, raw.between), raw.clients, raw.ports, link, raw.direction)?;
        Ok(Loss(Packets { links: packets.links.with_hosts(raw.outside)?, ..packets }))
    }
}

impl From<Loss> for RawLoss {
    fn from(Loss(Packets { links, ports, link, direction }): Loss) -> Self {
        let outside = links.hosts();
        let clients = links.clients();
        let (nodes, between) = links.into();
        RawLoss {
            nodes,
            between,
            clients,
            ports,
            outside,
            loss: link.loss,
            correlation: link.correlation,
            direction,
        }
    }
}

/// Duplicate random packets. Set either `nodes` (all their links, including those to clients) or `between` (the links
/// between two sides).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, try_from = "RawDuplicate", into = "RawDuplicate")]
pub struct Duplicate(pub Packets);

/// Duplicate random packets. Set either `nodes` (all their links, including those to clients) or `between` (the links
/// between two sides).
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename = "DuplicateFault", deny_unknown_fields)]
struct RawDuplicate {
    /// The affected nodes, with all their links, including those to clients.
    #[serde(skip_serializing_if = "Option::is_none")]
    nodes: Option<Nodes>,
    /// Two sides. Only the links between them are affected.
    #[serde(skip_serializing_if = "Option::is_none")]
    between: Option<[Nodes; 2]>,
    /// `only`: affect only the links between `nodes` and the clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    clients: Option<OnlyClients>,
    /// Affect only the traffic of these ports, by number or by name in the target, whichever end listens on them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    ports: BTreeSet<Port>,
    /// Percentage of packets to duplicate, such as 10%.
    duplicate: Ratio,
    /// How strongly the outcome for a packet depends on the previous one. Higher values cause bursts with the same
    /// overall percentage. Default: 0%.
    #[serde(default)]
    correlation: Ratio,
    /// The affected direction. Default: to.
    #[serde(default = "default_direction")]
    direction: Direction,
}

impl TryFrom<RawDuplicate> for Duplicate {
    type Error = ValueError;
    fn try_from(raw: RawDuplicate) -> Result<Self, ValueError> {
        let link =
            Link { duplicate: raw.duplicate, correlation: raw.correlation, ..Link::default() };
        Packets::new((raw.nodes, raw.between), raw.clients, raw.ports, link, raw.direction)
            .map(Duplicate)
    }
}

impl From<Duplicate> for RawDuplicate {
    fn from(Duplicate(Packets { links, ports, link, direction }): Duplicate) -> Self {
        let clients = links.clients();
        let (nodes, between) = links.into();
        RawDuplicate {
            nodes,
            between,
            clients,
            ports,
            duplicate: link.duplicate,
            correlation: link.correlation,
            direction,
        }
    }
}

/// Flip a bit in random packets. Receivers that verify checksums drop them. Set either `nodes` (all their links,
/// including those to clients) or `between` (the links between two sides).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, try_from = "RawCorrupt", into = "RawCorrupt")]
pub struct Corrupt(pub Packets);

/// Flip a bit in random packets. Receivers that verify checksums drop them. Set either `nodes` (all their links,
/// including those to clients) or `between` (the links between two sides).
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename = "CorruptFault", deny_unknown_fields)]
struct RawCorrupt {
    /// The affected nodes, with all their links, including those to clients.
    #[serde(skip_serializing_if = "Option::is_none")]
    nodes: Option<Nodes>,
    /// Two sides. Only the links between them are affected.
    #[serde(skip_serializing_if = "Option::is_none")]
    between: Option<[Nodes; 2]>,
    /// `only`: affect only the links between `nodes` and the clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    clients: Option<OnlyClients>,
    /// Affect only the traffic of these ports, by number or by name in the target, whichever end listens on them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    ports: BTreeSet<Port>,
    /// Percentage of packets to corrupt by flipping one bit, such as 10%.
    corrupt: Ratio,
    /// How strongly the outcome for a packet depends on the previous one. Higher values cause bursts with the same
    /// overall percentage. Default: 0%.
    #[serde(default)]
    correlation: Ratio,
    /// The affected direction. Default: to.
    #[serde(default = "default_direction")]
    direction: Direction,
}

impl TryFrom<RawCorrupt> for Corrupt {
    type Error = ValueError;
    fn try_from(raw: RawCorrupt) -> Result<Self, ValueError> {
        let link = Link { corrupt: raw.corrupt, correlation: raw.correlation, ..Link::default() };
        Packets::new((raw.nodes, raw.between), raw.clients, raw.ports, link, raw.direction)
            .map(Corrupt)
    }
}

impl From<Corrupt> for RawCorrupt {
    fn from(Corrupt(Packets { links, ports, link, direction }): Corrupt) -> Self {
        let clients = links.clients();
        let (nodes, between) = links.into();
        RawCorrupt {
            nodes,
            between,
            clients,
            ports,
            corrupt: link.corrupt,
            correlation: link.correlation,
            direction,
        }
    }
}

/// Delay packets, and let some of them overtake the others. Set either `nodes` (all their links, including those to
/// clients) or `between` (the links between two sides).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, try_from = "RawReorder", into = "RawReorder")]
pub struct Reorder(pub Packets);

/// Delay packets, and let some of them overtake the others. Set either `nodes` (all their links, including those to
/// clients) or `between` (the links between two sides).
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename = "ReorderFault", deny_unknown_fields)]
struct RawReorder {
    /// The affected nodes, with all their links, including those to clients.
    #[serde(skip_serializing_if = "Option::is_none")]
    nodes: Option<Nodes>,
    /// Two sides. Only the links between them are affected.
    #[serde(skip_serializing_if = "Option::is_none")]
    between: Option<[Nodes; 2]>,
    /// `only`: affect only the links between `nodes` and the clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    clients: Option<OnlyClients>,
    /// Affect only the traffic of these ports, by number or by name in the target, whichever end listens on them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    ports: BTreeSet<Port>,
    /// Percentage of packets that overtake others, such as 10%.
    reorder: Ratio,
    /// Additional one-way latency of the packets that are overtaken. Must be above 0s.
    latency: Span,
    /// Maximum deviation of the additional latency in either direction, uniformly distributed. Default: 0s.
    #[serde(default)]
    jitter: Span,
    /// How strongly the outcome for a packet depends on the previous one. Higher values cause bursts with the same
    /// overall percentage. Default: 0%.
    #[serde(default)]
    correlation: Ratio,
    /// The affected direction. Default: to.
    #[serde(default = "default_direction")]
    direction: Direction,
}

impl TryFrom<RawReorder> for Reorder {
    type Error = ValueError;
    fn try_from(raw: RawReorder) -> Result<Self, ValueError> {
        if raw.latency.0.is_zero() {
            return Err(ValueError::ReorderWithoutLatency);
        }
        let link = Link {
            reorder: raw.reorder,
            correlation: raw.correlation,
            latency: raw.latency,
            jitter: raw.jitter,
            ..Link::default()
        };
        Packets::new((raw.nodes, raw.between), raw.clients, raw.ports, link, raw.direction)
            .map(Reorder)
    }
}

impl From<Reorder> for RawReorder {
    fn from(Reorder(Packets { links, ports, link, direction }): Reorder) -> Self {
        let clients = links.clients();
        let (nodes, between) = links.into();
        RawReorder {
            nodes,
            between,
            clients,
            ports,
            reorder: link.reorder,
            correlation: link.correlation,
            latency: link.latency,
            jitter: link.jitter,
            direction,
        }
    }
}
