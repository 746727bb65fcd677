//! Network faults of a node, by the peer of each link.
//!
//! Faults of single ports are stored separately from links, because they say nothing about the other traffic.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU16;
use std::time::Duration;

use schemars::JsonSchema;
use serde::de::{self, Deserializer};
use serde::{Deserialize, Serialize, Serializer};

use super::gateway::Gateway;
use super::resources::smaller;
use firedrill_record::inventory::NodeId;
use firedrill_text::quantity::{Bandwidth, Ratio, Span};

/// The faults of a node's connections to each gateway: those of the packets to it, and those of the packets from it.
pub type GatewayLinks = BTreeMap<Gateway, [Link; 2]>;

fn join_gateways(mut all: GatewayLinks, others: GatewayLinks) -> GatewayLinks {
    for (gateway, [to, from]) in others {
        let own = all.entry(gateway).or_default();
        *own = [own[0].join(to), own[1].join(from)];
    }
    all
}

/// The peer of a link.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum Peer {
    /// Another node of the system.
    Node(NodeId),
    /// The clients of the workload.
    Clients,
    /// A host that is not a node: an address, or a host name that the node resolves when the fault is injected.
    Outside(String),
}

const CLIENTS: &str = "(clients)";
const OUTSIDE: &str = "(outside) ";

impl From<String> for Peer {
    fn from(name: String) -> Self {
        match name.strip_prefix(OUTSIDE) {
            Some(host) => Peer::Outside(host.to_string()),
            None if name == CLIENTS => Peer::Clients,
            None => Peer::Node(NodeId::new(name)),
        }
    }
}

impl From<Peer> for String {
    fn from(peer: Peer) -> Self {
        peer.to_string()
    }
}

impl std::fmt::Display for Peer {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        match self {
            Peer::Node(id) => f.pad(id.as_str()),
            Peer::Clients => f.pad(CLIENTS),
            Peer::Outside(host) => f.pad(&format!("{OUTSIDE}{host}")),
        }
    }
}

/// Faults of a node's links, by peer. Peers without an entry are healthy; no entry is healthy itself.
///
/// A cut between `a` and `b` is set at both nodes: at `a` for traffic to `b`, and at `b` for traffic from `a`. It
/// therefore remains in effect while either node is recreated.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Links {
    /// Faults of the traffic from each peer.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub from: BTreeMap<Peer, Link>,
    /// Faults of the traffic to each peer.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub to: BTreeMap<Peer, Link>,
    /// Ports whose traffic from each peer is cut, whichever end listens on them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub ports_from: BTreeMap<Peer, BTreeSet<Port>>,
    /// Ports whose traffic to each peer is cut.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub ports_to: BTreeMap<Peer, BTreeSet<Port>>,
    /// The other faults that affect only one port. These have no faults of ports themselves.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub by_port: BTreeMap<Port, Links>,
    /// Whether the node is also cut off from all hosts that are neither nodes nor clients, except its Kubernetes node.
    /// Only the Kubernetes target applies this.
    #[serde(default, skip_serializing_if = "super::is_false")]
    pub confined: bool,
    /// Fault of the traffic from all hosts that are neither nodes nor clients, except the node's Kubernetes node. Only
    /// the Kubernetes target applies this.
    #[serde(default, skip_serializing_if = "Link::is_healthy")]
    pub from_others: Link,
    /// The same for the traffic to these hosts.
    #[serde(default, skip_serializing_if = "Link::is_healthy")]
    pub to_others: Link,
    /// Faults of its connections to gateways. No fault sets them: they replace the links to nodes of other sites.
    #[serde(skip)]
    pub gateways: GatewayLinks,
}

impl Links {
    /// Drops all traffic from and to these peers.
    pub fn cut(peers: impl Iterator<Item = Peer>) -> Links {
        let from: BTreeMap<_, _> = peers.map(|peer| (peer, Link::CUT)).collect();
        Links { to: from.clone(), from, ..Links::default() }
    }

    /// Returns true if no fault is set.
    pub fn is_healthy(&self) -> bool {
        *self == Links::default()
    }
    /// Returns true if more than the distances to other zones is set.
    pub fn has_faults(&self) -> bool {
        let rest = Links { from: [].into(), to: [].into(), gateways: [].into(), ..self.clone() };
        let mut all =
            self.from.values().chain(self.to.values()).chain(self.gateways.values().flatten());
        all.any(Link::has_faults) || !rest.is_healthy()
    }

    /// Returns true if some packets are dropped or refused, and not only delayed or changed.
    pub fn stops_packets(&self) -> bool {
        if self.confined || !self.ports_from.is_empty() || !self.ports_to.is_empty() {
            return true;
        }
        let others = [&self.from_others, &self.to_others];
        let mut all = self.from.values().chain(self.to.values()).chain(others);
        all.any(|link| link.delivery != Delivery::Pass || !is_none(&link.loss))
            || self.by_port.values().any(Links::stops_packets)
    }

    /// Adds the distances to other zones. Unlike in [`Links::join`], the delays add up.
    pub fn add_distances(&mut self, distances: &Links) {
        for (own, added) in [(&mut self.from, &distances.from), (&mut self.to, &distances.to)] {
            for (peer, &Link { distance, .. }) in added {
                let link = own.entry(peer.clone()).or_default();
                if link.delivery != Delivery::Drop {
                    link.latency = Span(link.latency.0 + distance.0);
                    link.distance = distance;
                }
            }
        }
        for links in self.by_port.values_mut() {
            links.add_distances(distances);
        }
    }

    /// The peers to which the node's links have a fault, on all ports or on some.
    pub fn peers(&self) -> BTreeSet<&Peer> {
        let whole = self.from.keys().chain(self.to.keys());
        let cut = self.ports_from.keys().chain(self.ports_to.keys());
        whole.chain(cut).chain(self.by_port.values().flat_map(Links::peers)).collect()
    }

    /// Returns true if there is a fault between the node and this peer.
    pub fn involves(&self, peer: &Peer) -> bool {
        self.peers().contains(peer)
    }

    /// The ports that have faults of their own.
    pub fn ports(&self) -> BTreeSet<&Port> {
        let cut = self.ports_from.values().chain(self.ports_to.values()).flatten();
        cut.chain(self.by_port.keys()).collect()
    }

    /// Limits faults of all traffic to these ports. No ports stand for all.
    #[must_use]
    pub fn only_on(self, ports: &BTreeSet<Port>) -> Links {
        if ports.is_empty() || self.is_healthy() {
            return self;
        }
        let by_port = ports.iter().map(|port| (port.clone(), self.clone())).collect();
        Links { by_port, ..Links::default() }
    }

    /// Returns the faults that affect all ports.
    #[must_use]
    pub fn on_all_ports(&self) -> Links {
        Links { ports_from: [].into(), ports_to: [].into(), by_port: [].into(), ..self.clone() }
    }

    /// Returns all faults that the traffic of this port meets, as faults of whole links.
    #[must_use]
    pub fn on_port(&self, port: &Port) -> Links {
        let cuts = |by_peer: &Ports| {
            let cut = by_peer.iter().filter(|(_, ports)| ports.contains(port));
            cut.map(|(peer, _)| (peer.clone(), Link::CUT)).collect()
        };
        let cut =
            Links { from: cuts(&self.ports_from), to: cuts(&self.ports_to), ..Links::default() };
        self.on_all_ports().join(cut).join(self.by_port.get(port).cloned().unwrap_or_default())
    }

    /// Returns the faults that the traffic of any port meets, as faults of whole links.
    #[must_use]
    pub fn on_any_port(&self) -> Links {
        let ports = self.ports().into_iter();
        ports.fold(self.on_all_ports(), |all, port| all.join(self.on_port(port)))
    }

    /// Adds a fault to the traffic to this peer.
    pub fn send(&mut self, to: Peer, link: Link) {
        add_link(&mut self.to, to, link);
    }
    /// Adds a fault to the traffic from this peer.
    pub fn receive(&mut self, from: Peer, link: Link) {
        add_link(&mut self.from, from, link);
    }
    /// Combines the faults of both sides.
    #[must_use]
    pub fn join(self, other: Links) -> Links {
        Links {
            from: join_links(self.from, other.from),
            to: join_links(self.to, other.to),
            ports_from: join_ports(self.ports_from, other.ports_from),
            ports_to: join_ports(self.ports_to, other.ports_to),
            by_port: join_by_port(self.by_port, other.by_port),
            confined: self.confined || other.confined,
            from_others: self.from_others.join(other.from_others),
            to_others: self.to_others.join(other.to_others),
            gateways: join_gateways(self.gateways, other.gateways),
        }
    }
}

type Ports = BTreeMap<Peer, BTreeSet<Port>>;

fn join_ports(mut a: Ports, b: Ports) -> Ports {
    for (peer, mut ports) in b {
        a.entry(peer).or_default().append(&mut ports);
    }
    a.retain(|_, ports| !ports.is_empty());
    a
}

/// Combines the faults of each port.
pub fn join_by_port<P: Ord>(
    mut all: BTreeMap<P, Links>,
    others: impl IntoIterator<Item = (P, Links)>,
) -> BTreeMap<P, Links> {
    for (port, links) in others {
        let earlier = all.remove(&port).unwrap_or_default();
        all.insert(port, earlier.join(links));
    }
    all.retain(|_, links| !links.is_healthy());
    all
}

/// A port, given as a number or as the name that the target defines for it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Port {
    /// A number from 1 to 65535.
    Number(NonZeroU16),
    /// A name from the target's `ports`.
    Name(String),
}

const PORT: &str = "a port from 1 to 65535, or the name of one of the target's ports";

impl Serialize for Port {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        match self {
            Port::Number(number) => s.serialize_u16(number.get()),
            Port::Name(name) => s.serialize_str(name),
        }
    }
}

impl<'de> Deserialize<'de> for Port {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        struct Ports;
        impl de::Visitor<'_> for Ports {
            type Value = Port;
            fn expecting(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
                f.write_str(PORT)
            }
            fn visit_u64<E: de::Error>(self, n: u64) -> Result<Port, E> {
                let number = u16::try_from(n).ok().and_then(NonZeroU16::new);
                let invalid = || E::invalid_value(de::Unexpected::Unsigned(n), &self);
                number.map(Port::Number).ok_or_else(invalid)
            }
            fn visit_i64<E: de::Error>(self, n: i64) -> Result<Port, E> {
                match u64::try_from(n) {
                    Ok(n) => self.visit_u64(n),
                    Err(_) => Err(E::invalid_value(de::Unexpected::Signed(n), &self)),
                }
            }
            fn visit_str<E: de::Error>(self, name: &str) -> Result<Port, E> {
                match (name.parse(), name.trim().is_empty()) {
                    (Ok(n), _) => self.visit_u64(n),
                    (Err(_), false) => Ok(Port::Name(name.to_string())),
                    (Err(_), true) => Err(E::invalid_value(de::Unexpected::Str(name), &self)),
                }
            }
        }
        d.deserialize_any(Ports)
    }
}

impl JsonSchema for Port {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Port".into()
    }
    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        schemars::json_schema!({
            "description": PORT,
            "anyOf": [
                {"type": "integer", "minimum": 1, "maximum": 65535},
                {"type": "string", "minLength": 1},
            ],
        })
    }
}

impl std::fmt::Display for Port {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        match self {
            Port::Number(number) => number.fmt(f),
            Port::Name(name) => name.fmt(f),
        }
    }
}

fn join_links(mut a: BTreeMap<Peer, Link>, b: BTreeMap<Peer, Link>) -> BTreeMap<Peer, Link> {
    b.into_iter().for_each(|(peer, link)| add_link(&mut a, peer, link));
    a.retain(|_, link| *link != Link::default());
    a
}

fn add_link(links: &mut BTreeMap<Peer, Link>, peer: Peer, link: Link) {
    if !link.is_healthy() {
        let existing = links.entry(peer).or_default();
        *existing = existing.join(link);
    }
}

/// Faults of one direction of a link.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Link {
    /// Whether traffic is delivered.
    #[serde(default, skip_serializing_if = "Delivery::passes")]
    pub delivery: Delivery,
    /// Delay added to each packet or chunk, one way.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub latency: Span,
    /// The part of `latency` that is no fault, but the normal distance between two zones.
    #[serde(skip)]
    pub distance: Span,
    /// Maximum variation of the delay in either direction, uniformly distributed.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub jitter: Span,
    /// Maximum bandwidth; `None` is unlimited.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bandwidth: Option<Bandwidth>,
    /// Share of packets that are lost.
    #[serde(default, skip_serializing_if = "is_none")]
    pub loss: Ratio,
    /// Share of packets that arrive twice.
    #[serde(default, skip_serializing_if = "is_none")]
    pub duplicate: Ratio,
    /// Share of packets in which one bit is flipped.
    #[serde(default, skip_serializing_if = "is_none")]
    pub corrupt: Ratio,
    /// Share of packets that skip the delay, and therefore overtake others.
    #[serde(default, skip_serializing_if = "is_none")]
    pub reorder: Ratio,
    /// Probability that a packet has the same fate as the previous one, for each of the shares above. A higher value
    /// causes bursts; the shares stay the same.
    #[serde(default, skip_serializing_if = "is_none")]
    pub correlation: Ratio,
}

fn is_zero(span: &Span) -> bool {
    span.0 == Duration::ZERO
}

fn is_none(share: &Ratio) -> bool {
    share.fraction() == 0.0
}

impl Link {
    /// A link that silently drops all traffic.
    pub const CUT: Link = Link {
        delivery: Delivery::Drop,
        latency: Span::millis(0),
        distance: Span::millis(0),
        jitter: Span::millis(0),
        bandwidth: None,
        loss: Ratio::NONE,
        duplicate: Ratio::NONE,
        corrupt: Ratio::NONE,
        reorder: Ratio::NONE,
        correlation: Ratio::NONE,
    };

    /// The link between two zones that are this far apart.
    pub fn of_distance(distance: Span) -> Link {
        Link { latency: distance, distance, ..Link::default() }
    }

    /// Returns true if more than its distance is set.
    pub fn has_faults(&self) -> bool {
        *self != Link::of_distance(self.distance)
    }

    /// Returns only the delivery. Unlike the other faults, it can be applied at both ends of a link without adding
    /// up.
    #[must_use]
    pub fn delivery_only(self) -> Link {
        Link { delivery: self.delivery, ..Link::default() }
    }

    /// Returns true if no fault is set.
    pub fn is_healthy(&self) -> bool {
        *self == Link::default()
    }

    /// Returns the faults to apply to a node's answers so that the peer sees the delays of both directions. Needed
    /// for peers whose own traffic cannot be delayed.
    #[must_use]
    pub fn for_replies(self, requests: Link) -> Link {
        let sum = |a: Span, b: Span| Span(a.0 + b.0);
        Link {
            delivery: self.delivery,
            latency: sum(self.latency, requests.latency),
            jitter: sum(self.jitter, requests.jitter),
            ..self.join(requests)
        }
    }

    /// Combines both links. In each field the stronger fault applies: the larger delay, the smaller bandwidth.
    pub fn join(self, other: Link) -> Link {
        Link {
            delivery: self.delivery.max(other.delivery),
            latency: self.latency.max(other.latency),
            distance: self.distance.max(other.distance),
            jitter: self.jitter.max(other.jitter),
            bandwidth: smaller(self.bandwidth, other.bandwidth),
            loss: self.loss.max(other.loss),
            duplicate: self.duplicate.max(other.duplicate),
            corrupt: self.corrupt.max(other.corrupt),
            reorder: self.reorder.max(other.reorder),
            correlation: self.correlation.max(other.correlation),
        }
    }

    /// Returns true if a packet filter alone cannot apply the fault: delays, bandwidth limits, modified packets or
    /// bursts.
    pub fn is_shaped(&self) -> bool {
        let Link { latency, jitter, bandwidth, duplicate, corrupt, reorder, .. } = self;
        let timed = !is_zero(latency) || !is_zero(jitter) || bandwidth.is_some();
        let bursts = !is_none(&self.loss) && !is_none(&self.correlation);
        timed || bursts || [duplicate, corrupt, reorder].into_iter().any(|share| !is_none(share))
    }

    /// Returns true if a shaper is necessary or better. A packet filter can apply a loss, but it sees large packets
    /// before they are split for the wire.
    pub fn prefers_shaper(&self) -> bool {
        self.is_shaped() || !is_none(&self.loss)
    }

    /// Returns true if the fault affects packets at random, which requires control over single packets.
    pub fn has_random_faults(&self) -> bool {
        let shares = [self.loss, self.duplicate, self.corrupt, self.reorder];
        shares.iter().any(|share| !is_none(share))
    }
}

/// What happens to traffic, from the weakest fault to the strongest. Each lets through at most as much as the
/// previous one.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "kebab-case")]
pub enum Delivery {
    /// Traffic passes.
    #[default]
    Pass,
    /// Existing and new TCP connections are reset. Other traffic passes.
    Reset,
    /// As `Reset`. Other traffic is also rejected, with an ICMP error to the sender.
    Reject,
    /// Traffic is silently dropped, as in a partition.
    Drop,
}

impl Delivery {
    fn passes(&self) -> bool {
        *self == Delivery::Pass
    }
    /// Returns true if the sender is notified that its traffic is blocked.
    pub fn is_refusal(self) -> bool {
        matches!(self, Delivery::Reset | Delivery::Reject)
    }
}
