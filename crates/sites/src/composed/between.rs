//! The faults and the traffic between the sites of a running drill.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use tokio::sync::RwLock;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::error::Unsupported;
use super::layout::{Layout, RemoteLinks, cuts_clients};
use super::leaks::{Caller, Listener, trace};
use super::names::AddressHistory;
use super::paths::{Paths, resolve};
use super::site::RunningSite;
use super::traffic::{self, Servers};
use firedrill_agent::control::Agent;
use firedrill_core::address_book::{AddressBook, Location};
use firedrill_core::condition::measurement::{Measurement, confirmed, refuted};
use firedrill_core::condition::{Condition, Delivery, Gateway, GatewayLinks, Link};
use firedrill_core::runtime;
use firedrill_platform::{Proof, SiteEvent, SiteObserver};
use firedrill_record::history::traffic::{Reading, Volume};
use firedrill_record::inventory::NodeId;
use firedrill_scenario::Host;

/// How long to wait for a node that is being changed, outside of its own change.
const AGENT_TIMEOUT: Duration = Duration::from_secs(2);
/// The most addresses that are traced during one cut, and during all delays and losses.
const TRACES_MAX: usize = 20;
/// How often one round resolves each name, because an answer may have only some of its addresses.
const LOOKUPS: usize = 4;
/// Lookups go to the resolver of the node's own site.
const DNS_PORT: u16 = 53;

pub(super) struct Between {
    pub layout: Arc<Layout>,
    pub sites: Vec<RunningSite>,
    pub book: Mutex<AddressBook>,
    pub observer: Mutex<Option<SiteObserver>>,
    /// Cancelled when the target stops.
    pub end: CancellationToken,
    /// The `HOST:PORT` of the workload's URLs.
    urls: Vec<String>,
    state: Mutex<State>,
    /// Each running trace holds it for reading.
    traces: Arc<RwLock<()>>,
    /// Keeps the traces apart.
    turns: RwLock<()>,
}

#[derive(Default)]
struct State {
    /// By node and destination.
    paths: BTreeMap<(NodeId, usize), Paths>,
    /// By the site of the callers. A site has one if it gets faults at a name.
    histories: BTreeMap<usize, AddressHistory>,
    requested: BTreeMap<NodeId, RemoteLinks>,
    /// The destinations whose heal a node has yet to measure.
    healed: BTreeMap<NodeId, BTreeSet<usize>>,
    cut_from_clients: BTreeSet<NodeId>,
    /// The containers that have ended silently, each with the ports that it had published.
    silent: BTreeMap<NodeId, Vec<u16>>,
    servers: Servers,
    /// The traces of the current cuts, and those of all other faults.
    traced: BTreeSet<Trace>,
    lapses: BTreeMap<NodeId, Vec<String>>,
    notes: BTreeSet<String>,
}

impl State {
    /// The paths of a node to a destination. A node that was down, or that cannot resolve a name now, may do so later.
    /// So it gets the paths of the neighbour that knows the most addresses.
    fn best_paths(&self, node: &NodeId, neighbours: &[NodeId], to: usize) -> Option<&Paths> {
        let paths_of = |node: &NodeId| self.paths.get(&(node.clone(), to));
        if let Some(paths) = paths_of(node)
            && !paths.gateways.is_empty()
        {
            return Some(paths);
        }
        neighbours.iter().filter_map(paths_of).max_by_key(|paths| paths.gateways.len())
    }

    /// The faults that the next proof of a node measures: the requested ones, and healthy links to each other
    /// destination that was healed. Forgets these heals.
    fn take_due_links(&mut self, layout: &Layout, node: &NodeId) -> RemoteLinks {
        let mut due = RemoteLinks::new();
        for to in self.healed.remove(node).unwrap_or_default() {
            due.insert(to, Default::default());
        }
        due.extend(self.requested.get(node).into_iter().flatten());
        // A silent container answers no test.
        due.retain(|to, _| {
            !layout.destinations[*to].nodes.iter().any(|server| self.silent.contains_key(server))
        });
        due
    }

    /// Attributes the traffic with each gateway to the nodes behind it.
    fn attribute_traffic(
        &mut self,
        layout: &Layout,
        locations: &BTreeMap<NodeId, Location>,
        reading: &mut Reading,
    ) {
        let State { paths: all_paths, servers, histories, .. } = self;
        servers.join(reading, locations, |caller, to, volume: Volume| {
            let (site, _) = layout.find(caller)?;
            let history = histories.get(&site);
            let of_caller = (caller.clone(), 0)..=(caller.clone(), usize::MAX);
            for ((_, destination), paths) in all_paths.range_mut(of_caller) {
                let earlier = history.into_iter().flat_map(|history| history.of(*destination));
                if !paths.gateways.iter().chain(earlier).any(|gateway| gateway.contains(to)) {
                    continue;
                }
                // The system's own traffic also proves a path.
                if volume.received > 0 && paths.answering().next().is_none() {
                    paths.tested.insert(to, Some(Duration::ZERO));
                }
                return Some(layout.destinations[*destination].nodes.as_slice());
            }
            None
        });
    }
}

/// The question whether an address leads past a fault.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Trace {
    kind: Kind,
    /// The site of its caller, or for the clients that of their server.
    site: usize,
    to: String,
    /// The nodes behind the fault.
    behind: BTreeSet<NodeId>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Cut,
    CutOfClients,
    /// A delay, a loss, or the distance between zones.
    Other,
}

fn is_cut(links: &[Link; 2]) -> bool {
    links.iter().all(|link| link.delivery != Delivery::Pass)
}

impl Between {
    pub fn new(layout: Arc<Layout>, sites: Vec<RunningSite>, urls: Vec<String>) -> Between {
        Between {
            layout,
            sites,
            book: Mutex::default(),
            observer: Mutex::default(),
            end: CancellationToken::new(),
            urls,
            state: Mutex::default(),
            traces: Arc::default(),
            turns: RwLock::default(),
        }
    }

    pub fn report(&self, event: SiteEvent) {
        if let Some(observer) = &*self.observer.lock() {
            observer(event);
        }
    }

    fn note(&self, text: String) {
        let is_new = self.state.lock().notes.insert(text.clone());
        if is_new {
            self.report(SiteEvent::Note(text));
        }
    }

    /// The position of a node's site, or 0 for an unknown node.
    fn site_of(&self, node: &NodeId) -> usize {
        self.layout.find(node).map_or(0, |(site, _)| site)
    }

    async fn agent(&self, node: &NodeId) -> Option<Arc<Agent>> {
        let (at, name) = self.layout.find(node)?;
        let site = &self.sites[at];
        site.unless_gone(site.target.network()?.agent(&name)).await.ok()?
    }

    /// The agent of a node, unless a change keeps the node busy.
    async fn idle_agent(&self, node: &NodeId) -> Option<Arc<Agent>> {
        timeout(AGENT_TIMEOUT, self.agent(node)).await.ok()?
    }

    /// Resolves a destination at a node, and tests its new addresses.
    async fn refresh(&self, node: &NodeId, agent: &Agent, to: usize) {
        let destination = &self.layout.destinations[to];
        let locations = self.book.lock().locations();
        let mut servers = vec![];
        for location in destination.nodes.iter().filter_map(|node| locations.get(node)) {
            for port in location.ports.values().chain(location.published.keys()) {
                servers.extend(location.hosts.iter().map(|host| SocketAddr::new(*host, *port)));
            }
        }
        // The tests take time, so they run on a copy, without the lock.
        let key = (node.clone(), to);
        let mut paths = self.state.lock().paths.get(&key).cloned().unwrap_or_default();
        paths.refresh(agent, &destination.addresses, &servers).await;
        self.state.lock().paths.insert(key, paths);
    }

    /// Resolves all destinations at a node, for its whole site. Returns whether their known addresses have changed.
    pub async fn resolve_names(&self, site: usize, node: &NodeId) -> bool {
        if !self.state.lock().histories.contains_key(&site) {
            return false;
        }
        let Some(agent) = self.idle_agent(node).await else { return false };
        let lookups = self.layout.destinations.iter().map(async |destination| {
            let names = (0..LOOKUPS).flat_map(|_| &destination.addresses);
            let answers =
                join_all(names.map(|name| resolve(&agent, name)).collect::<Vec<_>>()).await;
            answers.into_iter().flatten().flatten().collect::<BTreeSet<_>>()
        });
        let all = join_all(lookups).await;

        let mut own_nodes = self.book.lock().locations();
        own_nodes.retain(|node, _| self.layout.sites[site].nodes.contains(node));
        let mut state = self.state.lock();
        let history = state.histories.entry(site).or_default();
        let before = history.known();
        for (to, mut addresses) in all.into_iter().enumerate() {
            addresses.retain(|one| !own_nodes.values().any(|own| own.hosts.contains(&one.first)));
            history.add(to, addresses);
        }
        history.known() != before
    }

    /// The faults of a node at all addresses that its destinations have had.
    pub fn known_gateways(&self, node: &NodeId) -> GatewayLinks {
        let state = self.state.lock();
        let history = self.layout.find(node).and_then(|(site, _)| state.histories.get(&site));
        let mut all = GatewayLinks::new();
        let Some(history) = history else { return all };
        for (to, links) in state.requested.get(node).into_iter().flatten() {
            all.extend(history.of(*to).map(|gateway| (*gateway, *links)));
        }
        all
    }

    /// Whether a node of one of these sites has had an answer from the other.
    fn has_path(&self, a: usize, b: usize) -> bool {
        self.state.lock().paths.iter().any(|((node, to), paths)| {
            let Some((from, _)) = self.layout.find(node) else { return false };
            let ends = (from, self.layout.destinations[*to].site);
            (ends == (a, b) || ends == (b, a)) && paths.answering().next().is_some()
        })
    }

    fn no_path(&self, a: usize, b: usize) -> Unsupported {
        let sites = [a.min(b), a.max(b)];
        let [first, second] = sites.map(|site| self.layout.sites[site].name.clone());
        let addresses = sites.into_iter().flat_map(|site| self.layout.addresses_of(site));
        let addresses: Vec<_> = addresses.map(ToString::to_string).collect();
        Unsupported::NoPath(first, second, addresses.join(", "))
    }

    /// Tests all paths that are new, and fails if a fault between one of these sites and destinations cannot work.
    pub async fn prepare(&self, pairs: &BTreeSet<(usize, usize)>) -> Result<(), Unsupported> {
        let mut tests = vec![];
        for (at, site) in self.layout.sites.iter().enumerate() {
            for node in &site.nodes {
                tests.push(self.prepare_node(at, node, pairs));
            }
        }
        join_all(tests).await.into_iter().collect::<Result<(), _>>()?;

        // A name may get other addresses, so its callers keep a history of them.
        for (site, to) in pairs {
            let mut addresses = self.layout.destinations[*to].addresses.iter();
            if addresses.any(|address| matches!(address.host, Host::Name(_))) {
                self.state.lock().histories.entry(*site).or_default();
            }
        }
        for (a, b) in pairs.iter().map(|(site, to)| (*site, self.layout.destinations[*to].site)) {
            // For a range, only the system's own traffic may show a path.
            let mut addresses = self.layout.addresses_of(a).chain(self.layout.addresses_of(b));
            if addresses.all(|one| one.port.is_some() && one.host.is_single())
                && !self.has_path(a, b)
            {
                return Err(self.no_path(a, b));
            }
        }
        Ok(())
    }

    /// Tests the new paths of one node, and fails if its agent cannot apply the faults of its site.
    async fn prepare_node(
        &self,
        site: usize,
        node: &NodeId,
        pairs: &BTreeSet<(usize, usize)>,
    ) -> Result<(), Unsupported> {
        let Some(agent) = self.agent(node).await else { return Ok(()) };
        let faulted: Vec<_> = pairs.iter().filter(|(from, _)| *from == site).collect();

        let mut tests = vec![];
        for (to, destination) in self.layout.destinations.iter().enumerate() {
            let is_known = self.state.lock().paths.contains_key(&(node.clone(), to));
            if destination.site != site && !is_known {
                tests.push(self.refresh(node, &agent, to));
            }
        }
        join_all(tests).await;

        // A fault at a range with the node's own address would also hit the traffic within its site.
        let state = self.state.lock();
        for (_, to) in faulted {
            let Some(paths) = state.paths.get(&(node.clone(), *to)) else { continue };
            for Gateway { first, last, .. } in &paths.gateways {
                if agent.hello.addresses.iter().any(|address| (first..=last).contains(&address)) {
                    let range = format!("from {first} to {last}");
                    return Err(Unsupported::OwnAddress(range, node.clone()));
                }
            }
        }
        Ok(())
    }

    /// Notes the faults that a node gets, and returns them by the addresses that their destinations have when they
    /// begin. [`Between::known_gateways`] has the other addresses.
    pub async fn request(
        self: &Arc<Self>,
        node: &NodeId,
        remote: RemoteLinks,
        condition: &Condition,
    ) -> GatewayLinks {
        // Resolve each destination again before its fault begins.
        let before = self.state.lock().requested.get(node).cloned().unwrap_or_default();
        let has_faults = |all: &RemoteLinks, to: &usize| {
            all.get(to).is_some_and(|links| links.iter().any(Link::has_faults))
        };
        let new: Vec<_> = remote
            .keys()
            .filter(|to| has_faults(&remote, to) && !has_faults(&before, to))
            .collect();
        if !new.is_empty()
            && let Some(agent) = self.agent(node).await
        {
            join_all(new.into_iter().map(|to| self.refresh(node, &agent, *to))).await;
        }
        let Some((site, _)) = self.layout.find(node) else { return [].into() };
        if self.layout.sites[site].is_external && condition.links.confined {
            self.note(format!(
                "{node} is external: it was cut off from its callers in other zones, and kept \
                 running"
            ));
        }

        let state = &mut *self.state.lock();
        state.healed.entry(node.clone()).or_default().extend(before.keys());
        state.requested.insert(node.clone(), remote.clone());
        if cuts_clients(&condition.links) {
            state.cut_from_clients.insert(node.clone());
        } else {
            state.cut_from_clients.remove(node);
        }
        // After the last heal, forget the traces, so that the next cut repeats them.
        let has_cuts = state.requested.values().flat_map(RemoteLinks::values).any(is_cut);
        if !has_cuts && state.cut_from_clients.is_empty() {
            state.traced.retain(|trace| trace.kind == Kind::Other);
        }

        let mut all = GatewayLinks::new();
        for (to, links) in remote {
            if let Some(paths) = state.best_paths(node, &self.layout.sites[site].nodes, to) {
                all.extend(paths.gateways.iter().map(|gateway| (*gateway, links)));
            }
        }
        all
    }

    /// Notes whether a container is silent. Returns the callers whose [silent gateways](Self::silent_gateways) change.
    pub fn set_silent(&self, node: &NodeId, is_silent: bool) -> Vec<NodeId> {
        if self.state.lock().silent.contains_key(node) == is_silent {
            return vec![];
        }
        let callers = self.nodes_of_other_sites(node);
        let before: Vec<_> = callers.iter().map(|caller| self.silent_gateways(caller)).collect();
        if is_silent {
            let ports = self.published_ports(node);
            self.state.lock().silent.insert(node.clone(), ports);
        } else {
            self.state.lock().silent.remove(node);
        }
        let changed = callers
            .into_iter()
            .zip(before)
            .filter(|(caller, old)| self.silent_gateways(caller) != *old);
        changed.map(|(caller, _)| caller.clone()).collect()
    }

    /// Whether a container publishes ports from which no cut can keep all callers in other sites.
    pub fn has_unshielded_ports(&self, node: &NodeId) -> bool {
        let callers = self.nodes_of_other_sites(node);
        !self.published_ports(node).is_empty()
            && !callers.iter().all(|caller| self.knows_gateways(caller, node))
    }

    fn nodes_of_other_sites(&self, node: &NodeId) -> Vec<&NodeId> {
        let others =
            self.layout.sites.iter().filter(|site| !site.is_external && !site.nodes.contains(node));
        others.flat_map(|site| &site.nodes).collect()
    }

    fn published_ports(&self, node: &NodeId) -> Vec<u16> {
        let Some(location) = self.book.lock().locations().remove(node) else { return vec![] };
        let addresses = location.published.values();
        addresses.filter_map(|address| address.rsplit(':').next()?.parse().ok()).collect()
    }

    fn knows_gateways(&self, caller: &NodeId, server: &NodeId) -> bool {
        self.state.lock().paths.iter().any(|((node, to), paths)| {
            node == caller
                && self.layout.destinations[*to].nodes.contains(server)
                && !paths.gateways.is_empty()
        })
    }

    /// The cuts that keep a caller from the hosts of silent containers. A host resets the connections to a published
    /// port as soon as its container has ended.
    pub fn silent_gateways(&self, caller: &NodeId) -> GatewayLinks {
        let state = self.state.lock();
        let mut all = vec![];
        for (to, destination) in self.layout.destinations.iter().enumerate() {
            let Some(paths) = state.paths.get(&(caller.clone(), to)) else { continue };
            let silent: Vec<_> =
                destination.nodes.iter().filter_map(|node| state.silent.get(node)).collect();
            if !silent.is_empty() && silent.len() == destination.nodes.len() {
                all.extend(&paths.gateways);
                continue;
            }
            for port in silent.into_iter().flatten() {
                let open = paths
                    .gateways
                    .iter()
                    .filter(|gateway| gateway.port.is_none_or(|own| own == *port));
                all.extend(open.map(|gateway| Gateway { port: Some(*port), ..*gateway }));
            }
        }
        all.into_iter().map(|gateway: Gateway| (gateway, [Link::CUT; 2])).collect()
    }

    /// Measures the faults of a node's paths, and those that have ended since its last proof.
    pub async fn prove(&self, node: &NodeId) -> Proof {
        let site = self.site_of(node);
        let (due, is_cut_from_clients) = {
            let mut state = self.state.lock();
            let due = state.take_due_links(&self.layout, node);
            (due, state.cut_from_clients.contains(node))
        };
        let agent = if due.is_empty() { None } else { self.agent(node).await };

        let mut tests = vec![];
        for (to, links) in &due {
            tests.push(self.prove_destination(node, agent.as_deref(), *to, *links));
        }
        let mut measurements = join_all(tests).await.concat();
        if is_cut_from_clients && self.sites[site].is_forwarded {
            measurements.push(confirmed(format!("clients -> {node}: firedrill forwards nothing")));
        }

        // A heal waits for the running traces, so that its proof has their lapses.
        let is_heal = !is_cut_from_clients && !due.values().flatten().any(Link::has_faults);
        if is_heal {
            drop(self.traces.write().await);
        }
        Proof::of(measurements, self.state.lock().lapses.remove(node).unwrap_or_default())
    }

    /// Measures whether a node's paths to one destination have these faults. Without a path between the two sites, a
    /// fault is refuted. Otherwise a node without an agent or known paths measures nothing.
    async fn prove_destination(
        &self,
        node: &NodeId,
        agent: Option<&Agent>,
        to: usize,
        links: [Link; 2],
    ) -> Vec<Measurement> {
        let site = self.site_of(node);
        let other_site = self.layout.destinations[to].site;
        if links.iter().any(Link::has_faults) && !self.has_path(site, other_site) {
            return vec![refuted(self.no_path(site, other_site).to_string())];
        }
        let paths = self.state.lock().paths.get(&(node.clone(), to)).cloned();
        let (Some(agent), Some(paths)) = (agent, paths) else { return vec![] };
        let label = format!("{node} -> {}", self.layout.sites[other_site].name);
        paths.prove(agent, &label, links).await
    }

    /// The traffic of all sites since the previous call. Starts to trace calls that bypass a fault.
    pub async fn traffic(self: &Arc<Self>) -> Reading {
        let mut whole = self.read_sites().await;
        let locations = self.book.lock().locations();
        let mut state = self.state.lock();
        state.attribute_traffic(&self.layout, &locations, &mut whole);

        for (node, trace) in self.possible_bypasses(&state, &whole) {
            let count = state.traced.iter().filter(|other| other.kind == trace.kind).count();
            if count < TRACES_MAX && state.traced.insert(trace.clone()) {
                self.spawn_trace(node, trace);
            }
        }
        whole
    }

    /// Reads the traffic of all sites, and adds it up. The nodes of a site without a reading are unmeasured.
    async fn read_sites(&self) -> Reading {
        let read = async |site: &RunningSite| {
            site.unless_gone(site.target.network()?.traffic()).await.ok()?
        };
        let mut whole = Reading::default();
        let readings = self.sites.iter().zip(join_all(self.sites.iter().map(read)).await);
        for (site, (running, own)) in self.layout.sites.iter().zip(readings) {
            match own {
                Some(own) => traffic::add(&mut whole, &site.name, own),
                // The callers of an external node count its traffic, but the workload does not.
                None if site.is_external && !running.has_load => {}
                None => whole.unmeasured.extend(site.nodes.iter().cloned()),
            }
        }
        whole
    }

    /// The addresses in use that may lead past a fault, each with the node that has the fault.
    fn possible_bypasses(&self, state: &State, reading: &Reading) -> Vec<(NodeId, Trace)> {
        let mut all = vec![];
        // An outside address that answers a node may lead to any destination to which the node has a fault.
        for (route, volume) in &reading.flows {
            let Some((node, to)) = traffic::outside_call(route) else { continue };
            if volume.messages == 0 || volume.received == 0 || to.port() == DNS_PORT {
                continue;
            }
            let mut behind_cuts = BTreeSet::new();
            let mut behind_others = BTreeSet::new();
            for (at, links) in state.requested.get(node).into_iter().flatten() {
                let behind = if is_cut(links) { &mut behind_cuts } else { &mut behind_others };
                behind.extend(self.layout.destinations[*at].nodes.clone());
            }
            for (kind, behind) in [(Kind::Cut, behind_cuts), (Kind::Other, behind_others)] {
                if !behind.is_empty() {
                    let site = self.site_of(node);
                    all.push((node.clone(), Trace { kind, site, to: to.to_string(), behind }));
                }
            }
        }

        // Each URL of the workload may still lead to a node that is cut off from the clients.
        for node in &state.cut_from_clients {
            for url in &self.urls {
                let trace = Trace {
                    kind: Kind::CutOfClients,
                    site: self.site_of(node),
                    to: url.clone(),
                    behind: state.cut_from_clients.clone(),
                };
                all.push((node.clone(), trace));
            }
        }
        all
    }

    fn spawn_trace(self: &Arc<Self>, node: NodeId, trace: Trace) {
        let this = self.clone();
        let running = self.traces.clone().read_owned();
        runtime::spawn(self.end.clone().run_until_cancelled_owned(async move {
            let _running = running.await;
            this.trace(node, trace).await;
        }));
    }

    /// The ports of all nodes at which a connection to this port of a gateway may arrive.
    async fn listeners(&self, gateway_port: u16) -> Vec<Listener> {
        let mut ports = self.state.lock().servers.served.clone();
        let locations = self.book.lock().locations();
        for (node, at) in locations {
            let all = at.ports.into_values().chain(at.published.into_keys()).chain([gateway_port]);
            ports.extend(all.map(|port| (node.clone(), port)));
        }
        let listeners = ports.into_iter().map(async |(node, port)| {
            let (site, _) = self.layout.find(&node)?;
            Some(Listener { site, agent: self.idle_agent(&node).await?, node, port })
        });
        join_all(listeners).await.into_iter().flatten().collect()
    }

    /// Adds a lapse to a node if an address leads past its fault. During a cut, names an address that leads to no node.
    async fn trace(&self, node: NodeId, Trace { kind, site, to, behind }: Trace) -> Option<()> {
        let is_of_clients = kind == Kind::CutOfClients;
        let caller = if is_of_clients {
            Caller::Clients
        } else {
            Caller::Node(self.idle_agent(&node).await?)
        };
        let address = tokio::net::lookup_host(&to).await.ok()?.next()?;
        let listeners = self.listeners(address.port()).await;
        let found = trace(&caller, address, &listeners, &self.turns).await;
        if found.is_none()
            && let Some(cluster) = self.sites[site].target.orchestrator()
            && cluster.is_own_service(address.ip()).await
        {
            return None;
        }
        let state = &mut self.state.lock();
        let lapse = match found {
            // After the heal, the clients reach the node anyway.
            Some(Listener { node: server, .. })
                if is_of_clients && state.cut_from_clients.contains(server) =>
            {
                format!(
                    "the clients reached {server} at {to} during the cut, because they arrive \
                     from an address of its own machine; let them come through a load balancer or \
                     an ingress"
                )
            }
            Some(Listener { node: server, site: other, .. })
                if !is_of_clients && behind.contains(server) =>
            {
                format!(
                    "it reached {server} at {to} {}; add that address to the `gateways` of site {}",
                    if kind == Kind::Cut { "during the cut" } else { "without the delay or loss" },
                    self.layout.sites[*other].name
                )
            }
            None if kind == Kind::Cut => {
                let text = format!(
                    "site {} used {to} during a cut; if that leads to another site, add it to the \
                     `gateways` there, or to the `nodes` of an external site",
                    self.layout.sites[site].name
                );
                if state.notes.insert(text.clone()) {
                    self.report(SiteEvent::Note(text));
                }
                return None;
            }
            _ => return None,
        };
        state.lapses.entry(node).or_default().push(lapse);
        Some(())
    }
}
