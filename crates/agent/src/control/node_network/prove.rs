//! Measures whether links match the requested faults, with datagrams and TCP connects between the agents of both
//! ends, and from the clients' side.
//!
//! It measures links with a fault and those whose heal is not proven yet. If the node runs, it also
//! measures one healthy link, to show that the measurement itself works.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt, join_all};

use super::{NetworkLocation, NodeNetwork, ProvenRevisions};
use crate::control::client_side::ClientSide;
use crate::control::judge::{
    Came, Finding, Volley, burst, burst_back, confirmed, connects, ms, passes, rate, refuted,
    sample,
};
use crate::control::network::Agent;
use crate::error::ControlError;
use crate::network::probe::Prober;
use crate::network::protocol::{Connect, Done, Order, Probe};
use firedrill_check::inventory::NodeId;
use firedrill_core::condition::{Delivery, Link, Links, Peer};

/// Minimum time without any arrival before a link counts as cut.
pub(super) const SILENCE: Duration = Duration::from_millis(300);
/// Number of measurements before a link counts as different from the request.
const TRIES: usize = 3;
/// Timeout for a connect between nodes.
const CONNECT: Duration = Duration::from_secs(1);
/// Maximum queueing delay in front of a limited link: a fixed time for a fast link, a number of bits for a slow one,
/// and at most [`QUEUED_MAX`].
const QUEUED: Duration = Duration::from_secs(1);
const QUEUED_BITS: f64 = 20.0 * 1514.0 * 8.0;
const QUEUED_MAX: Duration = Duration::from_secs(8);

/// The next probe ID.
static PROBES: AtomicU64 = AtomicU64::new(1);

/// The current state of a node: its network location and its agent.
#[derive(Debug, Clone, Default)]
pub struct NetworkNode {
    /// Network location.
    pub place: NetworkLocation,
    /// The node's network agent.
    pub agent: Option<Arc<Agent>>,
}

/// The nodes of a target, as needed for measurements.
pub trait Topology: Sync {
    /// Returns all nodes.
    fn nodes(&self) -> Vec<NodeId>;
    /// Returns the current state of a node; `None` if the name is unknown.
    fn network_node<'a>(&'a self, id: &'a NodeId) -> BoxFuture<'a, Option<NetworkNode>>;
    /// Returns the named ports.
    fn ports(&self) -> &BTreeMap<String, u16>;
    /// Returns the prober that measures the clients' links from their side; `None` if the path from the clients to
    /// the nodes cannot be measured.
    fn prober(&self) -> Option<&Prober>;
    /// Returns an agent on the clients' side, which then measures their links in place of the prober.
    fn client_agent(&self) -> Option<Arc<Agent>> {
        None
    }
}

/// Returns the clients' end of the links; `None` if it cannot be measured.
fn clients_of(field: &dyn Topology) -> Option<ClientSide<'_>> {
    let agent = field.client_agent().map(ClientSide::Agent);
    agent.or_else(|| field.prober().map(ClientSide::Runner))
}

impl NodeNetwork {
    /// Measures the requested network faults of a node. Call it on a copy, so that a measurement does not delay the
    /// next change.
    pub async fn prove(
        &self,
        field: &dyn Topology,
        id: &NodeId,
        place: &NetworkLocation,
    ) -> (Vec<Finding>, ProvenRevisions) {
        let own = NetworkNode { place: place.clone(), agent: self.agent.clone() };
        let mut findings = self.prove_links(field, id, &own).await;
        let (of_cuts, cuts) = self.prove_cuts(field, id, &own).await;
        let (of_names, names) = self.prove_names(&own).await;
        findings.extend(of_cuts.into_iter().chain(of_names));
        (findings, ProvenRevisions { links: self.replaced_links.revision(), cuts, names })
    }

    /// Measures the node's incoming links. The outgoing ones are measured at their other end, because both ends of a
    /// link change together. Client links are measured in both directions, because clients have no agent.
    async fn prove_links(
        &self,
        field: &dyn Topology,
        id: &NodeId,
        own: &NetworkNode,
    ) -> Vec<Finding> {
        let links = &self.links;
        let link =
            |map: &BTreeMap<Peer, Link>, peer: &Peer| map.get(peer).copied().unwrap_or_default();
        let measured_here = |links: &Links, peer: &Peer| {
            let to = if *peer == Peer::Clients { link(&links.to, peer) } else { Link::default() };
            [link(&links.from, peer), to]
        };
        let peers = field.nodes().into_iter().filter(|node| node != id).map(Peer::Node);
        let clients = clients_of(field).map(|_| Peer::Clients);
        let (mut due, mut idle) = (vec![], vec![]);
        for peer in peers.chain(clients) {
            let [from, to] = measured_here(links, &peer);
            let earlier = || self.replaced_links.iter().flat_map(|old| measured_here(old, &peer));
            // If ports of a link are cut, its other traffic must still pass.
            let whole =
                !links.ports_from.contains_key(&peer) && !links.ports_to.contains_key(&peer);
            let settled = whole && earlier().chain([from, to]).all(|link| link.is_healthy());
            let refused = earlier().any(|link| link.delivery.is_refusal());
            if settled { &mut idle } else { &mut due }.push((peer, from, to, refused));
        }
        if own.place.running && !own.place.paused {
            due.extend(idle.pop());
        }
        let measured = due.iter().map(|(peer, from, to, refused)| async move {
            match peer {
                Peer::Node(other) => {
                    let there = link(&links.to, peer);
                    between(field, other, (id, own), (*from, there), *refused).await
                }
                Peer::Clients => of_clients(field, own, *to, *from, *refused).await,
                Peer::Outside(_) => vec![], // measured by `prove_cuts`
            }
        });
        join_all(measured).await.into_iter().flatten().collect()
    }
}

/// Measures the link from one node to another. `link` is the requested fault in this direction, and `back` in the
/// opposite one. `refused` says whether an earlier fault made the link refuse connections.
async fn between(
    field: &dyn Topology,
    from: &NodeId,
    (to, own): (&NodeId, &NetworkNode),
    (link, back): (Link, Link),
    refused: bool,
) -> Vec<Finding> {
    let Some(there) = field.network_node(from).await else { return vec![] };
    // A node without a process has no link to measure; another finding reports the missing process.
    let source = there.agent.filter(|_| there.place.running);
    let sink = own.agent.clone().filter(|_| own.place.running);
    let (Some(source), Some(sink)) = (source, sink) else { return vec![] };
    let Some(address) = own.place.address_for(&there.place) else {
        return vec![confirmed(format!("{from} -> {to}: no common network"))];
    };
    let one_clock = there.place.clock == own.place.clock;
    let ends = Ends { source, sink, address, one_clock };
    // Without a common clock only round-trip times are valid, which include the delays of both directions.
    let link = match link.for_replies(back) {
        _ if one_clock => link,
        both => Link { latency: both.latency, jitter: both.jitter, ..link },
    };
    let what = &format!("{from} -> {to}");
    let mut found = vec![
        tried(|| {
            let came = ends.volley(sample(link), link);
            async move { Ok(passes(what, link, &came.await?, patience(link))) }.boxed()
        })
        .await,
    ];
    if let Some(most) = link.bandwidth.filter(|_| link.delivery <= Delivery::Reset) {
        let volley = burst(most);
        let measure = || {
            let came = ends.volley(volley, link);
            async move { Ok(rate(what, most, volley, &came.await?)) }.boxed()
        };
        found.push(tried(measure).await);
    }
    if link.delivery.is_refusal() || refused && link.is_healthy() {
        let refusal = link.delivery.is_refusal();
        let measure = || {
            let connected = ends.connect();
            async move {
                let (how, took) = connected.await?;
                Ok(connects(what, refusal, how, took))
            }
            .boxed()
        };
        found.push(tried(measure).await);
    }
    found.into_iter().map(|f| f.unwrap_or_else(|why| not_measured(what, &why))).collect()
}

/// Measures the links between the node and its clients, in both directions together.
async fn of_clients(
    field: &dyn Topology,
    own: &NetworkNode,
    to: Link,
    from: Link,
    refused: bool,
) -> Vec<Finding> {
    let Some(address) = own.place.addresses.first().filter(|_| own.place.running) else {
        return vec![];
    };
    let clients = clients_of(field);
    let (Some(agent), Some(clients)) = (&own.agent, &clients) else { return vec![] };
    let (what, link) = (&format!("clients -> {address}"), to.for_replies(from));
    let link = Link { delivery: to.delivery.max(from.delivery), ..link };
    let port = socket_of(*address, agent.hello.probe_port);
    let mut found = vec![];
    let limited = to.bandwidth.is_some() || from.bandwidth.is_some();
    if (link.has_random_faults() || limited) && link.delivery <= Delivery::Reset {
        let measure = || {
            let came = echoes(clients, port, sample(link), link);
            async move { Ok(passes(what, link, &came.await?, patience(link))) }.boxed()
        };
        found.push(tried(measure).await);
    }
    let passing = |link: Link| link.bandwidth.filter(|_| link.delivery <= Delivery::Reset);
    if let Some(most) = passing(Link { bandwidth: from.bandwidth, ..link }) {
        let measure = || {
            let came = arrivals(clients, agent, port, burst(most), link);
            async move { Ok(rate(what, most, burst(most), &came.await?)) }.boxed()
        };
        found.push(tried(measure).await);
    }
    if let Some(most) = passing(Link { bandwidth: to.bandwidth, ..link }) {
        let measure = || {
            let came = echoes(clients, port, burst_back(most), link);
            let what = format!("{address} -> clients");
            async move { Ok(rate(&what, most, burst_back(most), &came.await?)) }.boxed()
        };
        found.push(tried(measure).await);
    }
    // On a link with loss, a failed connect does not prove a fault.
    if !link.has_random_faults() && !limited || link.delivery > Delivery::Pass {
        let at = socket_of(*address, agent.hello.connect_port);
        let wait = SILENCE + link.latency.0 + link.jitter.0;
        let measure = || {
            async move {
                let (how, took) = clients.connect(at, wait).await?;
                Ok(of_connect(what, link, refused, how, Duration::from_nanos(took)))
            }
            .boxed()
        };
        found.push(tried(measure).await);
    }
    found.into_iter().map(|f| f.unwrap_or_else(|why| not_measured(what, &why))).collect()
}

/// Sends datagrams from the clients' side. Returns the arrivals at the agent.
async fn arrivals(
    clients: &ClientSide<'_>,
    agent: &Agent,
    to: SocketAddr,
    volley: Volley,
    link: Link,
) -> Result<Came, ControlError> {
    let probe = probe(to, volley, link);
    let number = probe.probe;
    let sent = clients.probe(probe).await?.sent;
    match agent.request(Order::Heard { probe: number }).await? {
        Done::Heard { one_way, over } => Ok(came(sent, &one_way, over)),
        other => Err(ControlError::unexpected(other)),
    }
}

/// Sends datagrams from the clients' side. Returns the echoes from the agent.
async fn echoes(
    clients: &ClientSide<'_>,
    to: SocketAddr,
    volley: Volley,
    link: Link,
) -> Result<Came, ControlError> {
    let echoes = clients.probe(probe(to, volley, link)).await?;
    Ok(came(echoes.sent, &echoes.round_trips, echoes.over))
}

/// Both ends of a link, with the address of the receiver.
struct Ends {
    source: Arc<Agent>,
    sink: Arc<Agent>,
    address: IpAddr,
    /// Whether both agents use the same clock.
    one_clock: bool,
}

impl Ends {
    /// Sends datagrams from one agent to the other. Returns the number of arrivals and their travel times.
    async fn volley(&self, volley: Volley, link: Link) -> Result<Came, ControlError> {
        let probe = probe(socket_of(self.address, self.sink.hello.probe_port), volley, link);
        let number = probe.probe;
        let (sent, trips) = match self.source.request(Order::Probe(probe)).await? {
            Done::Probed { sent, round_trips, .. } => (sent, round_trips),
            other => return Err(ControlError::unexpected(other)),
        };
        match self.sink.request(Order::Heard { probe: number }).await? {
            Done::Heard { one_way, over } if self.one_clock => Ok(came(sent, &one_way, over)),
            Done::Heard { one_way, over } => {
                let arrived = one_way.len();
                Ok(Came { arrived, back: true, ..came(sent, &trips, over) })
            }
            other => Err(ControlError::unexpected(other)),
        }
    }

    async fn connect(&self) -> Result<(Connect, Duration), ControlError> {
        let to = socket_of(self.address, self.sink.hello.connect_port);
        match self.source.request(Order::Connect { to, wait: CONNECT }).await? {
            Done::Connected { how, took } => Ok((how, Duration::from_nanos(took))),
            other => Err(ControlError::unexpected(other)),
        }
    }
}

pub(super) type Measuring<'a> = BoxFuture<'a, Result<Finding, ControlError>>;

/// Repeats a measurement until it matches the request, at most [`TRIES`] times.
pub(super) async fn tried<'a>(
    measure: impl Fn() -> Measuring<'a> + Send,
) -> Result<Finding, ControlError> {
    let mut last = measure().await;
    for _ in 1..TRIES {
        if last.as_ref().is_ok_and(|found| found.is_confirmed) {
            break;
        }
        last = measure().await;
    }
    last
}

pub(super) fn not_measured(what: &str, why: &ControlError) -> Finding {
    refuted(format!("{what}: cannot be measured: {why}"))
}

pub(super) fn socket_of(address: IpAddr, port: u16) -> SocketAddr {
    SocketAddr::new(address, port)
}

fn probe(to: SocketAddr, volley: Volley, link: Link) -> Probe {
    let probe = PROBES.fetch_add(1, Ordering::Relaxed) << 16 | u64::from(rand::random::<u16>());
    let Volley { count, padding, answer, every } = volley;
    Probe { probe, to, count, padding, answer, every, wait: patience(link) }
}

/// The timeout for a datagram. It covers the queue in front of a limited link.
fn patience(link: Link) -> Duration {
    let queued = link.bandwidth.map_or(Duration::ZERO, |most| {
        let full = QUEUED_BITS / most.bits_per_second() as f64;
        Duration::from_secs_f64(full.min(QUEUED_MAX.as_secs_f64())).max(QUEUED)
    });
    SILENCE + link.latency.0 + link.jitter.0 + queued
}

fn came(sent: u32, times: &[u64], over: u64) -> Came {
    let each = times.iter().copied().map(Duration::from_nanos).collect();
    let arrived = times.len();
    Came { sent, arrived, each, over: Duration::from_nanos(over), back: false }
}

/// Compares the result of a client's connect with the requested fault.
fn of_connect(what: &str, link: Link, refused: bool, how: Connect, took: Duration) -> Finding {
    let silent = how == Connect::Silent;
    match link.delivery {
        Delivery::Drop if silent => confirmed(format!("{what}: no answer within {}", ms(took))),
        Delivery::Drop => {
            refuted(format!("{what}: answered after {}, expected no answer", ms(took)))
        }
        Delivery::Reset | Delivery::Reject => connects(what, true, how, took),
        Delivery::Pass if silent || refused => connects(what, false, how, took),
        Delivery::Pass if took + link.jitter.0 < link.latency.0 => {
            let asked = ms(link.latency.0);
            refuted(format!("{what}: answered after {}, expected at least {asked}", ms(took)))
        }
        Delivery::Pass => confirmed(format!("{what}: answered after {}", ms(took))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_check::quantity::Span;

    #[test]
    fn client_results_are_compared_with_the_request() {
        use Connect::{Accepted, Refused, Silent};
        let at = Duration::from_millis;
        let fine = Link::default();
        let late = Link { latency: Span::millis(50), ..fine };
        let reset = Link { delivery: Delivery::Reset, ..fine };
        for (link, how, took, expected) in [
            (fine, Accepted, at(1), true),
            (fine, Silent, at(300), false),
            (Link::CUT, Silent, at(300), true),
            (Link::CUT, Accepted, at(1), false),
            (Link::CUT, Refused, at(1), false),
            (late, Accepted, at(51), true),
            (late, Accepted, at(20), false),
            (reset, Refused, at(1), true),
            (reset, Accepted, at(1), false),
        ] {
            let found = of_connect("clients -> n1", link, false, how, took);
            assert_eq!(found.is_confirmed, expected, "{link:?} {how:?}");
        }
        assert!(
            !of_connect("clients -> n1", fine, true, Refused, at(1)).is_confirmed,
            "not healed"
        );
    }
}
