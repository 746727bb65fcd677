//! Records the traffic of the nodes during the load, and the links of each fault. Before the first write, it finds out
//! whether the workload's `url` or program leads to another system.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::Drill;
use crate::error::Abort;
use firedrill_agent::sockets;
use firedrill_core::condition::{Condition, Peer, Port};
use firedrill_core::event::EventKind;
use firedrill_judge::traffic::{Share, unreached_warnings};
use firedrill_record::history::run::{HISTORY_FILE, Run};
use firedrill_record::history::traffic::{
    FaultScope, FaultedLink, Party, RequiredGroups, TrafficObservation, TrafficSample,
};
use firedrill_record::history::{Call, FaultSpan, Outcome, Process, Reply};
use firedrill_record::inventory::NodeId;
use firedrill_workload::client::Driver;

/// The length of a sample.
const PERIOD: Duration = Duration::from_secs(1);
/// This many new connections in an idle second are a pool that fills: 10 is a usual size. And how long that may take.
const POOL_CONNECTIONS: u64 = 10;
const POOL_TIME: Duration = Duration::from_secs(3);
/// How often the first request may miss the nodes, and the pause before the next one.
const TRIES: u32 = 4;
const PAUSE: Duration = Duration::from_millis(300);
/// The process that sends the first request of an `exec` client. The load does not use this number.
const TEST_PROCESS: Process = 1_000_000;

/// What to find out about the load.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// Whether the clients may use other addresses than those of the nodes.
    pub is_indirect: bool,
    /// The workload's `url`, if the drill starts the system and has faults of nodes.
    pub url: Option<Url>,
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

impl Drill {
    /// Fails if a server answers at the workload's `url`, and no node notices. Without an answer, or with that of a
    /// gateway that has no backend yet, the record decides later.
    pub(super) async fn test_url(&self) -> Result<(), Abort> {
        let Some(Url { client, address, url }) = &self.options.traffic.url else { return Ok(()) };
        self.target.traffic().await;
        let mut status = 0;
        for _ in 0..TRIES {
            status = client.get(url).send().await.map_or(500, |answer| answer.status().as_u16());
            if status >= 500 || self.may_have_reached_node().await {
                return Ok(());
            }
            sleep(PAUSE).await;
        }
        let (address, owner) = (address.clone(), self.owner(address).await);
        Err(Abort::UrlMissesNodes { address, owner, status })
    }

    async fn owner(&self, address: &str) -> Option<String> {
        let all = Vec::from_iter(tokio::net::lookup_host(address).await.ok()?);
        let local = all.iter().find(|address| address.ip().is_loopback());
        let container = match local {
            Some(address) => self.target.owner_of_port(address.port()).await,
            None => None,
        };
        container.or_else(|| all.into_iter().find_map(sockets::describe_listener))
    }

    /// Fails if an `exec` client answers reads, and no node notices.
    pub(super) async fn test_program(&self, driver: &dyn Driver) -> Result<(), Abort> {
        let Some(read) = &self.options.traffic.program_read else { return Ok(()) };
        let Ok(mut client) = driver.client(TEST_PROCESS) else { return Ok(()) };
        self.target.traffic().await;
        for _ in 0..TRIES {
            let outcome = client.invoke(read).await;
            if !outcome.is_ok() || self.may_have_reached_node().await {
                return Ok(());
            } else if !read.is_read() && outcome != Outcome::Ok(Reply::Value(None)) {
                break; // it has taken an element of another system
            }
            sleep(PAUSE).await;
        }
        Err(Abort::ProgramMissesNodes)
    }

    /// Fails if an `exec` client gets subscriptions, and no node notices. `subscribe` returns whether it has any.
    pub(super) async fn test_subscriptions(
        &self,
        subscribe: impl Future<Output = bool>,
    ) -> Result<(), Abort> {
        let is_tested = self.options.traffic.has_tested_program;
        if is_tested {
            self.target.traffic().await;
        }
        match subscribe.await && is_tested && !self.may_have_reached_node().await {
            true => Err(Abort::ProgramMissesNodes),
            false => Ok(()),
        }
    }

    async fn may_have_reached_node(&self) -> bool {
        self.target.traffic().await.is_none_or(|reading| {
            let mut used = reading.flows.iter().filter(|(_, volume)| volume.messages > 0);
            !reading.unmeasured.is_empty()
                || used.any(|(route, _)| route.caller.node().and(route.server.node()).is_none())
        })
    }

    /// Starts to count, and returns whether the target does that. First records the traffic that the nodes have without
    /// the load.
    pub(super) async fn start_counting(&self) -> bool {
        let is_measured = self.target.traffic().await.is_some();
        let Options { is_indirect, has_node_fault, .. } = self.options.traffic;
        let required = self.options.traffic.required.clone();
        let is_compared = has_node_fault || required.is_some();
        required
            .into_iter()
            .for_each(|all| self.emit(EventKind::Traffic(TrafficObservation::Required(all))));
        if is_measured && (is_indirect || is_compared && self.options.workload.is_some()) {
            let observation =
                if is_indirect { TrafficObservation::Idle } else { TrafficObservation::Background };
            if let Some(sample) = self.measure_idle_second().await {
                self.record_traffic(observation(sample));
            }
        }
        is_measured
    }

    /// Skips the seconds in which a client's library fills its pool. Their logins can outnumber the load's requests.
    async fn measure_idle_second(&self) -> Option<TrafficSample> {
        let deadline = self.clock.now() + POOL_TIME;
        loop {
            let from = self.clock.now();
            sleep(PERIOD).await;
            let (to, reading) = (self.clock.now(), self.target.traffic().await?);
            let of_clients =
                reading.flows.iter().filter(|(route, _)| route.caller == Party::Clients);
            let opened: u64 = of_clients.map(|(_, volume)| volume.connections).sum();
            if opened < POOL_CONNECTIONS || to >= deadline {
                return Some(TrafficSample::new(from, to, reading));
            }
        }
    }

    /// Warns of each group that the load must reach, and has not reached so far.
    pub(super) async fn warn_of_unreached_groups(&self) {
        if self.options.traffic.required.is_none() {
            return;
        }
        let history = self.options.folder.join(HISTORY_FILE);
        let read = move || Run::read(&history).map(|run| unreached_warnings(&run));
        // The verdict reports a record that cannot be read.
        if let Ok(Ok(warnings)) = tokio::task::spawn_blocking(read).await {
            warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
        }
    }

    /// Records the traffic until `end`, if it is measured.
    pub(super) async fn follow_traffic(&self, is_measured: bool, end: &CancellationToken) {
        let start = async || *self.traffic_sample.lock().await;
        *self.traffic_sample.lock().await = is_measured.then(|| self.clock.now());
        while let Some(from) = start().await.filter(|_| !end.is_cancelled()) {
            end.run_until_cancelled(sleep((from + PERIOD).since(self.clock.now()))).await;
            if end.is_cancelled() || start().await == Some(from) {
                self.end_traffic_sample().await;
            }
        }
    }

    /// Starts a new sample, so that none has traffic from both before and after this time.
    pub(super) async fn end_traffic_sample(&self) {
        if let Some(from) = self.traffic_sample.lock().await.as_mut() {
            let to = self.clock.now();
            if let Some(reading) = self.target.traffic().await {
                let sample = TrafficSample::new(*from, to, reading);
                self.record_traffic(TrafficObservation::Sample(sample));
            }
            *from = to;
        }
    }

    fn record_traffic(&self, observation: TrafficObservation) {
        if !self.options.traffic.awaited.is_empty() {
            self.traffic.lock().add(observation.clone());
        }
        self.emit(EventKind::Traffic(observation));
    }

    /// How much longer the load may have to continue, until the awaited nodes carry their shares of it again.
    pub(super) fn time_to_rejoin(&self, faults: &[&FaultSpan]) -> Option<Duration> {
        let first =
            faults.iter().filter_map(|fault| Some(fault.injected.as_ref()?.issued)).min()?;
        let (healed, curve, traffic) =
            ((*self.healed.lock())?, self.rate_curve(), self.traffic.lock());
        let ends = self.options.traffic.awaited.iter().filter_map(|(node, within)| {
            let share = Share::of(node, &traffic, curve.as_ref(), [first, self.clock.now()])?;
            (!share.is_back_since(healed)).then(|| healed + *within + share.resolution() + PERIOD)
        });
        Some(ends.max()?.since(self.clock.now())).filter(|left| !left.is_zero())
    }

    /// Records on which traffic a fault with these conditions acts.
    pub(super) fn record_scope(&self, fault: u32, conditions: &BTreeMap<NodeId, Condition>) {
        let mut scope = FaultScope::default();
        (scope.fault, scope.is_from_search) = (fault, self.options.traffic.is_trial);
        let locations = self.options.book.locations();
        for (node, Condition { links, dns, .. }) in conditions {
            let whole = links.from.keys().chain(links.to.keys());
            let link =
                |peer: &Peer, ports| FaultedLink::new(node.clone(), Some(party(peer)), ports);
            scope.links.extend(whole.map(|peer| link(peer, BTreeSet::new())));
            for (peer, ports) in links.ports_from.iter().chain(&links.ports_to) {
                // A name may be that of a port of either end.
                let ends = [Some(node), party(peer).node()].map(|end| locations.get(end?));
                let numbers = ports.iter().flat_map(|port| match port {
                    Port::Number(number) => [Some(number.get()), None],
                    Port::Name(name) => ends.map(|end| end?.ports.get(name).copied()),
                });
                scope.links.insert(link(peer, numbers.flatten().collect()));
            }
            let others = || FaultedLink::new(node.clone(), None, BTreeSet::new());
            let has_others = !links.from_others.is_healthy() || !links.to_others.is_healthy();
            let is_applied = self.options.plan.target == "kubernetes";
            scope.links.extend((links.confined || has_others && is_applied).then(others));
            scope.dns.extend((!dns.is_healthy()).then(|| node.clone()));
        }
        if !scope.links.is_empty() || !scope.dns.is_empty() {
            self.emit(EventKind::Traffic(TrafficObservation::Fault(scope)));
        }
    }
}

fn party(peer: &Peer) -> Party {
    match peer {
        Peer::Node(node) => Party::Node(node.clone()),
        Peer::Clients => Party::Clients,
        Peer::Outside(host) => Party::Outside(host.clone()),
    }
}
