//! Records the traffic of the nodes each second of the load, and the links of each fault. So `judge::traffic` knows
//! what a fault has matched.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::context::Context;
use firedrill_core::address_book::AddressBook;
use firedrill_core::condition::{Condition, Links, Peer, Port};
use firedrill_core::event::EventKind;
use firedrill_judge::normal::BackToNormalCheck;
use firedrill_judge::traffic::{Share, unreached_warnings};
use firedrill_platform::{Target, ZoneLoss};
use firedrill_record::history::mildness::MildFault;
use firedrill_record::history::traffic::{
    FaultScope, FaultedLink, Party, Reading, RequiredGroups, Traffic, TrafficObservation,
    TrafficSample,
};
use firedrill_record::history::{Call, FaultSpan, RateCurve, Record, Time};
use firedrill_record::inventory::NodeId;

/// The length of a sample.
const PERIOD: Duration = Duration::from_secs(1);
/// This many new connections in an idle second are a pool that fills: 10 is a usual size. And how long that may take.
const POOL_CONNECTIONS: u64 = 10;
const POOL_TIME: Duration = Duration::from_secs(3);
/// This many new connections in the first second are a library that connects to each member of a cluster.
const START_CONNECTIONS: u64 = 3;
/// How many connections the drill's own polls of the leader and of the members may open to one node in a second.
const POLL_CONNECTIONS: u64 = 4;

/// What to find out about the load.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// Whether the clients may use other addresses than those of the nodes.
    pub is_indirect: bool,
    /// The workload's `url`, if the drill starts the system and has faults of nodes.
    pub urls: Vec<Url>,
    /// The ports of all URLs of the workload.
    pub url_ports: BTreeSet<u16>,
    /// Whether there is a workload.
    pub has_clients: bool,
    /// Whether the workload has an `exec` client, under the same conditions.
    pub has_tested_program: bool,
    /// The read that tests it.
    pub program_read: Option<Call>,
    /// Whether the plan has faults of nodes.
    pub has_node_fault: bool,
    /// Whether a search has chosen the faults.
    pub is_trial: bool,
    /// The groups that the load must reach.
    pub required: Option<RequiredGroups>,
    /// The nodes for whose return to the load a check waits, each with its limit after the last heal.
    pub awaited: Vec<(NodeId, Duration)>,
    /// The check `back-to-normal`, if the load waits for it.
    pub back_to_normal: Option<BackToNormalCheck>,
    /// See [`crate::RunOptions::agents_for`].
    pub agents_for: BTreeMap<NodeId, Condition>,
}

/// A request that changes nothing.
#[derive(Debug, Clone)]
pub struct Url {
    /// The client that sends it.
    pub client: reqwest::Client,
    /// The host and the port.
    pub address: String,
    /// The whole URL.
    pub url: String,
}

/// Samples the traffic of a drill's nodes.
pub(super) struct TrafficRecorder<'a> {
    context: &'a Context,
    target: &'a dyn Target,
    options: &'a Options,
    book: &'a AddressBook,
    /// The start of the current sample. `None`: the traffic is not measured.
    sample_start: tokio::sync::Mutex<Option<Time>>,
    /// The traffic so far, if a check waits for it.
    so_far: Mutex<Traffic>,
    /// The addresses of other hosts that the nodes have called.
    called: Mutex<BTreeSet<SocketAddr>>,
}

impl<'a> TrafficRecorder<'a> {
    pub fn new(
        context: &'a Context,
        target: &'a dyn Target,
        options: &'a Options,
        book: &'a AddressBook,
    ) -> TrafficRecorder<'a> {
        let (sample_start, so_far, called) = Default::default();
        TrafficRecorder { context, target, options, book, sample_start, so_far, called }
    }

    async fn read(&self) -> Option<Reading> {
        let reading = self.target.network()?.traffic().await?;
        self.called.lock().extend(reading.flows.iter().filter_map(|(route, _)| {
            let Party::Outside(host) = &route.server else { return None };
            Some(SocketAddr::new(host.parse().ok()?, route.port))
        }));
        Some(reading)
    }

    /// The addresses of other hosts that the nodes have called so far.
    pub fn called_addresses(&self) -> BTreeSet<SocketAddr> {
        self.called.lock().clone()
    }

    /// Records what the loss of a zone, with these conditions, leaves running there.
    pub async fn record_spared(&self, zone: &str, conditions: &BTreeMap<NodeId, Condition>) {
        let Some(containers) = self.target.containers() else { return };
        let called = &self.called_addresses();
        for spared in containers.spared(ZoneLoss { zone, conditions, called }).await {
            self.context.emit(EventKind::Spared(spared));
        }
    }

    /// Records whether the target makes a fault milder for callers than the real event.
    pub fn record_shortcomings(&self, fault: u32, conditions: &BTreeMap<NodeId, Condition>) {
        let Some(network) = self.target.network() else { return };
        let silent = || conditions.iter().filter(|(_, condition)| condition.ends_silently());
        if silent().any(|(node, _)| network.reveals_silent_end(node)) {
            self.record(TrafficObservation::ResetByHost(fault));
        }
        if silent().any(|(node, _)| self.uses_published_port(node)) {
            self.record(TrafficObservation::ResetForClients(fault));
        }
    }

    /// Records how the target makes the rest of a fault milder than the real event.
    pub async fn record_mildness(&self, fault: u32, conditions: &BTreeMap<NodeId, Condition>) {
        for (node, condition) in conditions {
            for how in self.target.mildness(node, condition).await {
                self.context.emit(EventKind::MildFault(MildFault::new(fault, node.clone(), how)));
            }
        }
    }

    /// Whether the load connects to a port that a Docker host publishes for a node, without a relay.
    fn uses_published_port(&self, node: &NodeId) -> bool {
        if self.target.orchestrator().is_some() {
            return false;
        }
        let location = self.book.locations().remove(node);
        let endpoints = self.book.endpoints(node);
        let Options { url_ports, has_clients, .. } = self.options;
        location.unwrap_or_default().published.values().any(|address| {
            url_ports.iter().any(|port| address.ends_with(&format!(":{port}")))
                || *has_clients && endpoints.values().any(|endpoint| endpoint == address)
        })
    }

    /// Starts to count, and returns whether the target does that. First records the traffic that the nodes have without
    /// the load.
    pub async fn start_counting(&self, has_clients: bool) -> bool {
        let is_measured = self.read().await.is_some();
        let Options { is_indirect, has_node_fault, .. } = *self.options;
        let required = self.options.required.clone();
        let is_compared = has_node_fault || required.is_some();
        required.into_iter().for_each(|all| {
            self.context.emit(EventKind::Traffic(TrafficObservation::Required(all)))
        });
        if is_measured && (is_indirect || is_compared && has_clients) {
            let observation =
                if is_indirect { TrafficObservation::Idle } else { TrafficObservation::Background };
            if let Some(sample) = self.measure_idle_second().await {
                self.record(observation(sample));
            }
        }
        is_measured
    }

    /// Skips the seconds in which a client's library fills its pool. Their logins can outnumber the load's requests.
    async fn measure_idle_second(&self) -> Option<TrafficSample> {
        let deadline = self.context.now() + POOL_TIME;
        let mut limit = if self.options.is_indirect { START_CONNECTIONS } else { POOL_CONNECTIONS };
        loop {
            let from = self.context.now();
            sleep(PERIOD).await;
            let to = self.context.now();
            let reading = self.read().await?;
            if count_pool_connections(&reading, self.options.is_indirect) < limit || to >= deadline
            {
                return Some(TrafficSample::new(from, to, reading));
            }
            limit = POOL_CONNECTIONS;
        }
    }

    /// Warns of each group that the load must reach, and has not reached so far.
    pub async fn warn_of_unreached_groups(&self) {
        if self.options.required.is_none() {
            return;
        }
        let history = self.context.history();
        let read = move || Record::read(&history).map(|run| unreached_warnings(&run));
        // The verdict reports a record that cannot be read.
        if let Ok(Ok(warnings)) = tokio::task::spawn_blocking(read).await {
            warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
        }
    }

    /// Records the traffic until `end`, if it is measured.
    pub async fn follow(&self, is_measured: bool, end: &CancellationToken) {
        let start = async || *self.sample_start.lock().await;
        *self.sample_start.lock().await = is_measured.then(|| self.context.now());
        while let Some(from) = start().await
            && !end.is_cancelled()
        {
            end.run_until_cancelled(sleep((from + PERIOD).since(self.context.now()))).await;
            if end.is_cancelled() || start().await == Some(from) {
                self.end_sample().await;
            }
        }
    }

    /// Starts a new sample, so that none has traffic from both before and after this time.
    pub async fn end_sample(&self) {
        if let Some(from) = self.sample_start.lock().await.as_mut() {
            let to = self.context.now();
            if let Some(reading) = self.read().await {
                let sample = TrafficSample::new(*from, to, reading);
                self.record(TrafficObservation::Sample(sample));
            }
            *from = to;
        }
    }

    /// Records a fact.
    pub fn record(&self, observation: TrafficObservation) {
        if !self.options.awaited.is_empty() || self.options.back_to_normal.is_some() {
            self.so_far.lock().add(observation.clone());
        }
        self.context.emit(EventKind::Traffic(observation));
    }

    /// See [`Options::back_to_normal`].
    pub fn back_to_normal(&self) -> Option<&BackToNormalCheck> {
        self.options.back_to_normal.as_ref()
    }

    /// The traffic so far. It is empty unless a check waits for it.
    pub fn so_far(&self) -> MutexGuard<'_, Traffic> {
        self.so_far.lock()
    }

    /// How much longer the load may have to continue, until the awaited nodes carry their shares of it again.
    pub fn time_to_rejoin(
        &self,
        faults: &[&FaultSpan],
        curve: Option<&RateCurve>,
    ) -> Option<Duration> {
        let first =
            faults.iter().filter_map(|fault| Some(fault.injected.as_ref()?.issued)).min()?;
        let heals = faults.iter().filter_map(|fault| Some(fault.healed.as_ref()?.effective));
        let healed = heals.max()?;
        let traffic = self.so_far.lock();
        let ends = self.options.awaited.iter().filter_map(|(node, within)| {
            let share = Share::of(node, &traffic, curve, [first, self.context.now()])?;
            (!share.is_back_since(healed)).then(|| healed + *within + share.resolution() + PERIOD)
        });
        Some(ends.max()?.since(self.context.now())).filter(|left| !left.is_zero())
    }

    /// Records on which traffic a fault with these conditions acts.
    pub fn record_scope(&self, fault: u32, conditions: &BTreeMap<NodeId, Condition>) {
        let mut scope = FaultScope::default();
        scope.fault = fault;
        scope.is_from_search = self.options.is_trial;
        for (node, Condition { links, dns, .. }) in conditions {
            scope.links.extend(self.faulted_links(node, links));
            scope.dns.extend((!dns.is_healthy()).then(|| node.clone()));
        }
        if !scope.links.is_empty() || !scope.dns.is_empty() {
            self.context.emit(EventKind::Traffic(TrafficObservation::Fault(scope)));
        }
    }

    /// The links of a node on which its faults act, with their ports.
    fn faulted_links(&self, node: &NodeId, links: &Links) -> Vec<FaultedLink> {
        let locations = self.book.locations();
        let number_at = |node: &NodeId, name: &str| match locations.get(node) {
            Some(location) => location.ports.get(name).copied(),
            None => self.target.network()?.port_number(node, name),
        };
        let mut ports_by_peer = BTreeMap::<Option<Party>, BTreeSet<u16>>::new();
        for port in links.ports() {
            for peer in self.faulted_peers(&links.on_port(port)) {
                let numbers = match port {
                    Port::Number(number) => vec![number.get()],
                    // A name may be that of a port of either end.
                    Port::Name(name) => [Some(node), peer.as_ref().and_then(Party::node)]
                        .into_iter()
                        .flatten()
                        .filter_map(|end| number_at(end, name))
                        .collect(),
                };
                ports_by_peer.entry(peer).or_default().extend(numbers);
            }
        }
        // An empty set stands for all ports, so a link whose ends lack the named ports is left out.
        ports_by_peer.retain(|_, ports| !ports.is_empty());
        for peer in self.faulted_peers(&links.on_all_ports()) {
            ports_by_peer.insert(peer, BTreeSet::new());
        }
        ports_by_peer
            .into_iter()
            .map(|(peer, ports)| FaultedLink::new(node.clone(), peer, ports))
            .collect()
    }

    /// The other ends of these links. `None` stands for the peers that are no nodes. Only an orchestrator adds them.
    fn faulted_peers(&self, links: &Links) -> Vec<Option<Party>> {
        let mut peers: Vec<_> = links.peers().into_iter().map(|peer| Some(party(peer))).collect();
        let has_others = !links.from_others.is_healthy() || !links.to_others.is_healthy();
        if links.confined || (has_others && self.target.orchestrator().is_some()) {
            peers.push(None);
        }
        peers
    }
}

/// The new connections of clients that may belong to a pool. A built-in client that connects directly also polls each
/// node. That never ends, so a node with no more connections than these polls does not count.
fn count_pool_connections(reading: &Reading, is_indirect: bool) -> u64 {
    let of_clients = reading.flows.iter().filter(|(route, _)| route.caller == Party::Clients);
    let counts = of_clients.map(|(_, volume)| volume.connections);
    counts.filter(|count| is_indirect || *count > POLL_CONNECTIONS).sum()
}

fn party(peer: &Peer) -> Party {
    match peer {
        Peer::Node(node) => Party::Node(node.clone()),
        Peer::Clients => Party::Clients,
        Peer::Outside(host) => Party::Outside(host.clone()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::drill::fixture::Fixture;
    use firedrill_record::history::traffic::{Route, Volume};

    fn observations(fixture: &Fixture) -> Vec<TrafficObservation> {
        let traffic = |event| if let EventKind::Traffic(it) = event { Some(it) } else { None };
        fixture.events().into_iter().filter_map(traffic).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn samples_follow_each_other_and_can_end_early() {
        let fixture = Fixture::new();
        let end = CancellationToken::new();
        let traffic = fixture.traffic();
        let steps = async {
            sleep(Duration::from_millis(1500)).await;
            traffic.end_sample().await;
            sleep(Duration::from_millis(1200)).await;
            end.cancel();
        };
        tokio::join!(traffic.follow(traffic.start_counting(true).await, &end), steps);
        let times = observations(&fixture).into_iter().map(|observation| {
            let TrafficObservation::Sample(sample) = observation else { panic!() };
            [sample.from, sample.to].map(|at| at.0 / 100_000_000)
        });
        assert_eq!(times.into_iter().collect::<Vec<_>>(), [[0, 10], [10, 15], [15, 25], [25, 27]]);
    }

    #[test]
    fn polls_of_many_nodes_are_no_pool() {
        let mut reading = Reading::default();
        for (node, connections) in [("a", 3), ("b", 4), ("c", 3), ("d", 12)] {
            let route = Route::new(Party::Clients, Party::Node(node.into()), 6379);
            reading.flows.push((route, Volume::new(connections, 0, 0, 0)));
        }
        assert_eq!(count_pool_connections(&reading, false), 12);
        assert_eq!(count_pool_connections(&reading, true), 22);
    }

    #[tokio::test]
    async fn only_faults_of_traffic_have_a_scope() {
        let fixture = Fixture::new();
        let cut =
            Condition { links: Links::cut([Peer::Clients].into_iter()), ..Condition::default() };
        for (fault, condition) in [(0, Condition::default()), (1, cut)] {
            fixture.traffic().record_scope(fault, &[("a".into(), condition)].into());
        }
        let [TrafficObservation::Fault(scope)] = &observations(&fixture)[..] else { panic!() };
        let link = FaultedLink::new("a".into(), Some(Party::Clients), BTreeSet::new());
        assert_eq!((scope.fault, &scope.links), (1, &[link].into()));
    }
}
