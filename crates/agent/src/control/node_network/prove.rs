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
    Arrivals, Measurement, Series, burst, check_connect, check_rate, check_sample, confirmed,
    echo_burst, ms, refuted, sample,
};
use crate::control::network::Agent;
use crate::error::ControlError;
use crate::network::probe::Prober;
use crate::network::protocol::{Connect, Done, Order, Probe};
use firedrill_core::condition::{Delivery, Link, Links, Peer};
use firedrill_record::inventory::NodeId;

/// Minimum time without any arrival before a link counts as cut.
pub(super) const SILENCE: Duration = Duration::from_millis(300);
/// Number of measurements before a link counts as different from the request.
const TRIES: usize = 3;
/// Timeout for a connect between nodes.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum queueing delay in front of a limited link: a fixed time for a fast link, a number of bits for a slow one,
/// and at most [`QUEUE_DELAY_MAX`].
const QUEUE_DELAY: Duration = Duration::from_secs(1);
const QUEUE_BITS: f64 = 20.0 * 1514.0 * 8.0;
const QUEUE_DELAY_MAX: Duration = Duration::from_secs(8);

/// The next probe ID.
static NEXT_PROBE_ID: AtomicU64 = AtomicU64::new(1);

/// The current state of a node: its network location and its agent.
#[derive(Debug, Clone, Default)]
pub struct NetworkNode {
    /// Network location.
    pub place: NetworkLocation,
    /// The node's network agent.
    pub agent: Option<Arc<Agent>>,
    /// The addresses of the outside hosts that its faults name.
    pub outside: BTreeMap<IpAddr, String>,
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
pub(super) fn client_side(topology: &dyn Topology) -> Option<ClientSide<'_>> {
    let agent = topology.client_agent().map(ClientSide::Agent);
    agent.or_else(|| topology.prober().map(ClientSide::Runner))
}

impl NodeNetwork {
    /// Measures the requested network faults of a node. Call it on a copy, so that a measurement does not delay the
    /// next change.
    pub async fn prove(
        &self,
        topology: &dyn Topology,
        id: &NodeId,
        place: &NetworkLocation,
    ) -> (Vec<Measurement>, ProvenRevisions) {
        let node = self.node(place.clone());
        let mut findings = self.prove_links(topology, id, &node).await;
        let (cut_findings, cuts) = self.prove_cuts(topology, id, &node).await;
        let (dns_findings, names) = self.prove_dns(&node).await;
        findings.extend(cut_findings.into_iter().chain(dns_findings));
        findings.extend(self.prove_ports(topology, id, &node).await);
        if place.running {
            findings.extend(self.prove_calls());
        }
        (findings, ProvenRevisions { links: self.replaced_links.revision(), cuts, names })
    }

    /// Measures the node's incoming links. The outgoing ones are measured at their other end, because both ends of a
    /// link change together. Client links are measured in both directions, because clients have no agent.
    async fn prove_links(
        &self,
        topology: &dyn Topology,
        id: &NodeId,
        node: &NetworkNode,
    ) -> Vec<Measurement> {
        let links = &self.links;
        let peers = topology.nodes().into_iter().filter(|other| other != id).map(Peer::Node);
        let clients = client_side(topology).map(|_| Peer::Clients);
        let mut due = vec![];
        let mut idle = vec![];
        for peer in peers.chain(clients) {
            let [from, to] = measured_at_node(links, &peer);
            let earlier: Vec<Link> =
                self.replaced_links.iter().flat_map(|old| measured_at_node(old, &peer)).collect();
            let was_refusing = earlier.iter().any(|link| link.delivery.is_refusal());
            let is_idle = from.is_healthy()
                && to.is_healthy()
                && earlier.iter().all(Link::is_healthy)
                // If ports of a link have faults, its other traffic must still pass.
                && !has_port_faults(links, &peer);
            let link = PeerLink { peer, from, to, was_refusing };
            if is_idle {
                idle.push(link);
            } else {
                due.push(link);
            }
        }
        // One healthy link shows that the measurement itself works.
        if node.place.running && !node.place.paused {
            due.extend(idle.pop());
        }
        let measured = due.iter().map(|PeerLink { peer, from, to, was_refusing }| async move {
            match peer {
                Peer::Node(other) => {
                    let reverse = links.to.get(peer).copied().unwrap_or_default();
                    measure_link(topology, other, (id, node), (*from, reverse), *was_refusing).await
                }
                Peer::Clients => {
                    measure_client_links(topology, node, *to, *from, *was_refusing).await
                }
                Peer::Outside(_) => vec![], // measured by `prove_cuts`
            }
        });
        join_all(measured).await.into_iter().flatten().collect()
    }
}

/// The link between a node and a peer, as far as it is measured at the node.
struct PeerLink {
    peer: Peer,
    /// The requested fault of the traffic from the peer.
    from: Link,
    /// The requested fault of the traffic to the peer, if the peer is the clients.
    to: Link,
    /// Whether an earlier fault made the link refuse connections.
    was_refusing: bool,
}

/// Returns the faults of the traffic from and to a peer. The second one is healthy unless the peer is the clients.
fn measured_at_node(links: &Links, peer: &Peer) -> [Link; 2] {
    let from = links.from.get(peer).copied().unwrap_or_default();
    if *peer != Peer::Clients {
        return [from, Link::default()];
    }
    [from, links.to.get(peer).copied().unwrap_or_default()]
}

/// Whether single ports of the link with a peer have faults.
fn has_port_faults(links: &Links, peer: &Peer) -> bool {
    links.ports_from.contains_key(peer)
        || links.ports_to.contains_key(peer)
        || links.by_port.values().any(|of_port| of_port.involves(peer))
}

/// Measures the link from one node to another. `link` is the requested fault in this direction, and `reverse` in the
/// opposite one. `was_refusing` says whether an earlier fault made the link refuse connections.
async fn measure_link(
    topology: &dyn Topology,
    from: &NodeId,
    (to, node): (&NodeId, &NetworkNode),
    (link, reverse): (Link, Link),
    was_refusing: bool,
) -> Vec<Measurement> {
    let Some(sender) = topology.network_node(from).await else { return vec![] };
    // A node without a process has no link to measure; another finding reports the missing process.
    if !sender.place.running || !node.place.running {
        return vec![];
    }
    let (Some(source), Some(sink)) = (sender.agent, node.agent.clone()) else { return vec![] };
    let Some(address) = node.place.address_for(&sender.place) else {
        return vec![confirmed(format!("{from} -> {to}: no common network"))];
    };
    let shares_clock = sender.place.clock == node.place.clock;
    let ends = Ends { source, sink, address, shares_clock };
    // Without a common clock only round-trip times are valid, which include the delays of both directions.
    let link = match link.for_replies(reverse) {
        _ if shares_clock => link,
        both => Link { latency: both.latency, jitter: both.jitter, ..link },
    };
    let label = &format!("{from} -> {to}");
    let mut findings = vec![
        with_retries(|| {
            let arrivals = ends.send(sample(link), link);
            async move { Ok(check_sample(label, link, &arrivals.await?, arrival_timeout(link))) }
                .boxed()
        })
        .await,
    ];
    if let Some(limit) = link.bandwidth
        && link.delivery <= Delivery::Reset
    {
        let series = burst(limit);
        let measure = || {
            let arrivals = ends.send(series, link);
            async move { Ok(check_rate(label, limit, series, &arrivals.await?)) }.boxed()
        };
        findings.push(with_retries(measure).await);
    }
    if link.delivery.is_refusal() || was_refusing && link.is_healthy() {
        let refusal = link.delivery.is_refusal();
        let measure = || {
            let connected = ends.connect();
            async move {
                let (how, took) = connected.await?;
                Ok(check_connect(label, refusal, how, took))
            }
            .boxed()
        };
        findings.push(with_retries(measure).await);
    }
    findings.into_iter().map(|f| f.unwrap_or_else(|cause| not_measured(label, &cause))).collect()
}

/// Measures the links between the node and its clients, in both directions together.
async fn measure_client_links(
    topology: &dyn Topology,
    node: &NetworkNode,
    to: Link,
    from: Link,
    was_refusing: bool,
) -> Vec<Measurement> {
    if !node.place.running {
        return vec![];
    }
    let Some(address) = node.place.addresses.first() else { return vec![] };
    let clients = client_side(topology);
    let (Some(agent), Some(clients)) = (&node.agent, &clients) else { return vec![] };
    let label = &format!("clients -> {address}");
    let link = to.for_replies(from);
    let link = Link { delivery: to.delivery.max(from.delivery), ..link };
    let port = SocketAddr::new(*address, agent.hello.probe_port);
    let mut findings = vec![];
    let limited = to.bandwidth.is_some() || from.bandwidth.is_some();
    let passes_datagrams = link.delivery <= Delivery::Reset;
    if (link.has_random_faults() || limited) && passes_datagrams {
        let measure = || {
            let arrivals = measure_echoes(clients, port, sample(link), link);
            async move { Ok(check_sample(label, link, &arrivals.await?, arrival_timeout(link))) }
                .boxed()
        };
        findings.push(with_retries(measure).await);
    }
    if passes_datagrams && let Some(limit) = from.bandwidth {
        let measure = || {
            let arrivals = measure_arrivals(clients, agent, port, burst(limit), link);
            async move { Ok(check_rate(label, limit, burst(limit), &arrivals.await?)) }.boxed()
        };
        findings.push(with_retries(measure).await);
    }
    if passes_datagrams && let Some(limit) = to.bandwidth {
        let measure = || {
            let arrivals = measure_echoes(clients, port, echo_burst(limit), link);
            let label = format!("{address} -> clients");
            async move { Ok(check_rate(&label, limit, echo_burst(limit), &arrivals.await?)) }
                .boxed()
        };
        findings.push(with_retries(measure).await);
    }
    // On a link with loss, a failed connect does not prove a fault.
    if !link.has_random_faults() && !limited || link.delivery > Delivery::Pass {
        let at = SocketAddr::new(*address, agent.hello.connect_port);
        let wait = SILENCE + link.latency.0 + link.jitter.0;
        let measure = || {
            async move {
                let (how, took) = clients.connect(at, wait).await?;
                Ok(check_client_connect(label, link, was_refusing, how, Duration::from_nanos(took)))
            }
            .boxed()
        };
        findings.push(with_retries(measure).await);
    }
    findings.into_iter().map(|f| f.unwrap_or_else(|cause| not_measured(label, &cause))).collect()
}

/// Sends datagrams from the clients' side. Returns the arrivals at the agent.
async fn measure_arrivals(
    clients: &ClientSide<'_>,
    agent: &Agent,
    to: SocketAddr,
    series: Series,
    link: Link,
) -> Result<Arrivals, ControlError> {
    let probe = probe(to, series, link);
    let probe_id = probe.probe;
    let sent = clients.probe(probe).await?.sent;
    match agent.request(Order::Heard { probe: probe_id }).await? {
        Done::Heard { one_way, over } => Ok(to_arrivals(sent, &one_way, over)),
        other => Err(ControlError::unexpected(other)),
    }
}

/// Sends datagrams from the clients' side. Returns the echoes from the agent.
async fn measure_echoes(
    clients: &ClientSide<'_>,
    to: SocketAddr,
    series: Series,
    link: Link,
) -> Result<Arrivals, ControlError> {
    let echoes = clients.probe(probe(to, series, link)).await?;
    Ok(to_arrivals(echoes.sent, &echoes.round_trips, echoes.over))
}

/// Both ends of a link, with the address of the receiver.
struct Ends {
    source: Arc<Agent>,
    sink: Arc<Agent>,
    address: IpAddr,
    /// Whether both agents use the same clock.
    shares_clock: bool,
}

impl Ends {
    /// Sends datagrams from one agent to the other. Returns the number of arrivals and their travel times.
    async fn send(&self, series: Series, link: Link) -> Result<Arrivals, ControlError> {
        let probe = probe(SocketAddr::new(self.address, self.sink.hello.probe_port), series, link);
        let probe_id = probe.probe;
        let (sent, times) = match self.source.request(Order::Probe(probe)).await? {
            Done::Probed { sent, round_trips, .. } => (sent, round_trips),
            other => return Err(ControlError::unexpected(other)),
        };
        match self.sink.request(Order::Heard { probe: probe_id }).await? {
            Done::Heard { one_way, over } if self.shares_clock => {
                Ok(to_arrivals(sent, &one_way, over))
            }
            Done::Heard { one_way, over } => {
                let arrived = one_way.len();
                Ok(Arrivals { arrived, is_round_trip: true, ..to_arrivals(sent, &times, over) })
            }
            other => Err(ControlError::unexpected(other)),
        }
    }

    async fn connect(&self) -> Result<(Connect, Duration), ControlError> {
        let to = SocketAddr::new(self.address, self.sink.hello.connect_port);
        match self.source.request(Order::Connect { to, wait: CONNECT_TIMEOUT }).await? {
            Done::Connected { how, took } => Ok((how, Duration::from_nanos(took))),
            other => Err(ControlError::unexpected(other)),
        }
    }
}

pub(super) type Attempt<'a> = BoxFuture<'a, Result<Measurement, ControlError>>;

/// Repeats a measurement until it matches the request, at most [`TRIES`] times.
pub(super) async fn with_retries<'a>(
    measure: impl Fn() -> Attempt<'a> + Send,
) -> Result<Measurement, ControlError> {
    let mut last = measure().await;
    for _ in 1..TRIES {
        if last.as_ref().is_ok_and(|findings| findings.is_confirmed) {
            break;
        }
        last = measure().await;
    }
    last
}

pub(super) fn not_measured(label: &str, cause: &ControlError) -> Measurement {
    refuted(format!("{label}: cannot be measured: {cause}"))
}

fn probe(to: SocketAddr, series: Series, link: Link) -> Probe {
    let probe =
        NEXT_PROBE_ID.fetch_add(1, Ordering::Relaxed) << 16 | u64::from(rand::random::<u16>());
    let Series { count, padding, echo_padding, interval } = series;
    Probe {
        probe,
        to,
        count,
        padding,
        answer: echo_padding,
        every: interval,
        wait: arrival_timeout(link),
    }
}

/// The timeout for a datagram. It covers the queue in front of a limited link.
fn arrival_timeout(link: Link) -> Duration {
    let queued = link.bandwidth.map_or(Duration::ZERO, |limit| {
        let full = QUEUE_BITS / limit.bits_per_second() as f64;
        Duration::from_secs_f64(full.min(QUEUE_DELAY_MAX.as_secs_f64())).max(QUEUE_DELAY)
    });
    SILENCE + link.latency.0 + link.jitter.0 + queued
}

fn to_arrivals(sent: u32, times: &[u64], over: u64) -> Arrivals {
    let arrived = times.len();
    let times = times.iter().copied().map(Duration::from_nanos).collect();
    Arrivals { sent, arrived, times, span: Duration::from_nanos(over), is_round_trip: false }
}

/// Compares the result of a client's connect with the requested fault.
fn check_client_connect(
    label: &str,
    link: Link,
    was_refusing: bool,
    how: Connect,
    took: Duration,
) -> Measurement {
    let silent = how == Connect::Silent;
    match link.delivery {
        Delivery::Drop if silent => confirmed(format!("{label}: no answer within {}", ms(took))),
        Delivery::Drop => {
            refuted(format!("{label}: answered after {}, expected no answer", ms(took)))
        }
        Delivery::Reset | Delivery::Reject => check_connect(label, true, how, took),
        Delivery::Pass if silent || was_refusing => check_connect(label, false, how, took),
        Delivery::Pass if took + link.jitter.0 < link.latency.0 => {
            let latency = ms(link.latency.0);
            refuted(format!("{label}: answered after {}, expected at least {latency}", ms(took)))
        }
        Delivery::Pass => confirmed(format!("{label}: answered after {}", ms(took))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_text::quantity::Span;

    #[test]
    fn client_results_are_compared_with_the_request() {
        use Connect::{Accepted, Refused, Silent};
        let at = Duration::from_millis;
        let healthy = Link::default();
        let delayed = Link { latency: Span::millis(50), ..healthy };
        let reset = Link { delivery: Delivery::Reset, ..healthy };
        for (link, how, took, expected) in [
            (healthy, Accepted, at(1), true),
            (healthy, Silent, at(300), false),
            (Link::CUT, Silent, at(300), true),
            (Link::CUT, Accepted, at(1), false),
            (Link::CUT, Refused, at(1), false),
            (delayed, Accepted, at(51), true),
            (delayed, Accepted, at(20), false),
            (reset, Refused, at(1), true),
            (reset, Accepted, at(1), false),
        ] {
            let findings = check_client_connect("clients -> n1", link, false, how, took);
            assert_eq!(findings.is_confirmed, expected, "{link:?} {how:?}");
        }
        assert!(
            !check_client_connect("clients -> n1", healthy, true, Refused, at(1)).is_confirmed,
            "not healed"
        );
    }
}
