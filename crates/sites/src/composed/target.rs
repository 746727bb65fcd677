//! Implements [`Target`] for several sites: passes each call to the site of its node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use super::between::Between;
use super::layout::{Layout, Split, cuts_clients};
use super::site::{self, RunningSite};
use firedrill_core::address_book::AddressBook;
use firedrill_core::condition::{Condition, Life};
use firedrill_core::runtime;
use firedrill_platform::provider::RunPaths;
use firedrill_platform::{
    Containers, Network, Notice, Orchestrator, Proof, Restore, SiteEvent, SiteObserver, Storage,
    Target, TargetError, Versions, node_log,
};
use firedrill_record::history::mildness::Mildness;
use firedrill_record::inventory::{Inventory, Node, NodeId};

/// How long a site that is back may take to report the events of its nodes.
const LATE_NOTICES: Duration = Duration::from_secs(3);

/// How long a node's site may take while only a command is in effect there. The command may have switched the site off,
/// and its own `prove` decides. So neither the start of the fault nor its runbook waits until that is certain.
const COMMAND_GRACE: Duration = Duration::from_millis(200);

/// The pause between two rounds of lookups. A caller can use a new address of a name for this long.
const LOOKUP_PAUSE: Duration = Duration::from_secs(1);

/// Whether a command is the only fault of a node.
fn has_only_commands(condition: &Condition) -> bool {
    let rest = Condition { commands: [].into(), links: Default::default(), ..condition.clone() };
    !condition.commands.is_empty() && !condition.links.has_faults() && rest.is_healthy()
}

/// The target `sites`.
pub(super) struct Sites {
    pub between: Arc<Between>,
    pub inventory: Inventory,
    paths: RunPaths,
    /// The latest condition of each node, as its site gets it.
    conditions: Arc<Mutex<BTreeMap<NodeId, Condition>>>,
    /// The latest result of [`Target::restores`] for each node.
    restores: Mutex<BTreeMap<NodeId, Vec<Restore>>>,
    /// The IDs of the faults of calls, by those that their sites know.
    pub call_faults: Mutex<BTreeMap<u32, u32>>,
}

impl Sites {
    /// `urls`: the `HOST:PORT` of the workload's URLs.
    pub fn new(
        layout: Arc<Layout>,
        sites: Vec<RunningSite>,
        inventory: Inventory,
        urls: Vec<String>,
        paths: &RunPaths,
    ) -> Sites {
        let (conditions, restores, call_faults) = Default::default();
        let between = Arc::new(Between::new(layout, sites, urls));
        Sites { between, inventory, paths: paths.clone(), conditions, restores, call_faults }
    }

    pub fn sites(&self) -> &[RunningSite] {
        &self.between.sites
    }

    /// The position of a node's site, and its name there.
    fn position(&self, node: &NodeId) -> Result<(usize, NodeId), TargetError> {
        let known = || self.inventory.ids().map(NodeId::to_string).collect();
        self.between
            .layout
            .find(node)
            .ok_or_else(|| TargetError::UnknownNode { node: node.clone(), known: known() })
    }

    /// The site of a node, and its name there.
    pub fn find(&self, node: &NodeId) -> Result<(&RunningSite, NodeId), TargetError> {
        self.position(node).map(|(at, name)| (&self.sites()[at], name))
    }

    fn split(&self, node: &NodeId, condition: &Condition) -> Result<Split, TargetError> {
        let split = self.between.layout.split(self.position(node)?.0, node, condition);
        split.map_err(|error| TargetError::of_node(node, error))
    }

    /// The conditions of a site's nodes, by their names there.
    pub fn shares(
        &self,
        site: &RunningSite,
        all: &BTreeMap<NodeId, Condition>,
    ) -> BTreeMap<NodeId, Condition> {
        let share = |(node, condition): (&NodeId, _)| {
            Some((node.within(&site.name)?, self.split(node, condition).ok()?.unresolved()))
        };
        all.iter().filter_map(share).collect()
    }

    async fn start_all(&self) -> Result<Inventory, TargetError> {
        let starts = self.sites().iter().map(async |site| {
            let inventory = site.target.start().await.map_err(|error| site.error(error))?;
            Ok::<_, TargetError>((site, inventory))
        });
        let mut nodes = vec![];
        // `stop` follows also after an error.
        for result in join_all(starts).await {
            let (site, own) = result?;
            for Node { id, endpoints, .. } in own.nodes().iter().cloned() {
                nodes.extend(
                    self.inventory
                        .get(id.qualified(&site.name).as_str())
                        .map(|node| Node { endpoints, ..node.clone() }),
                );
            }
        }
        for at in 0..self.sites().len() {
            let watch = watch(self.between.clone(), at, self.conditions.clone());
            runtime::spawn(self.between.end.clone().run_until_cancelled_owned(watch));
            let lookups = follow_names(self.between.clone(), at, self.conditions.clone());
            runtime::spawn(self.between.end.clone().run_until_cancelled_owned(lookups));
        }
        Ok(self.inventory.with_nodes(nodes))
    }

    /// Keeps the end of a container from its callers in other sites, or ends that.
    pub async fn silence_gateways(
        &self,
        node: &NodeId,
        is_silent: bool,
    ) -> Result<(), TargetError> {
        if self.find(node)?.0.target.orchestrator().is_some() {
            return Ok(()); // a cluster keeps forwarding the open connections of a deleted pod
        }
        let callers = self.between.set_silent(node, is_silent);
        let updates = callers.iter().map(async |caller| {
            let (site, name) = self.find(caller)?;
            let condition = whole_condition(&self.between, &self.conditions, caller);
            // A site that is gone gets the condition when it is back.
            let applied = site.unless_gone(site.target.apply(&name, &condition)).await;
            applied.unwrap_or(Ok(())).map_err(|error| site.error(error))
        });
        join_all(updates).await.into_iter().collect()
    }

    async fn apply_to(&self, node: &NodeId, condition: &Condition) -> Result<(), TargetError> {
        let (at, name) = self.position(node)?;
        let Split { mut local, remote } = self.split(node, condition)?;
        let site = &self.sites()[at];
        for fault in &condition.calls.faults {
            let alone = firedrill_core::condition::Calls {
                faults: [fault.clone()].into(),
                ..Default::default()
            };
            let known = self
                .between
                .layout
                .calls(at, node, &alone)
                .into_iter()
                .flat_map(|calls| calls.faults);
            self.call_faults.lock().extend(known.map(|known| (known.id(), fault.id())));
        }
        local.links.gateways = self.between.request(node, remote, condition).await;
        let before = self.conditions.lock().insert(node.clone(), local.clone()).unwrap_or_default();
        let is_held = {
            let all = self.conditions.lock();
            self.between.layout.sites[at]
                .nodes
                .iter()
                .any(|one| all.get(one).is_some_and(|own| cuts_clients(&own.links)))
        };
        if site.is_forwarded
            && let Some(cluster) = site.target.orchestrator()
        {
            cluster.hold_forwarded(is_held);
        }
        let whole = whole_condition(&self.between, &self.conditions, node);
        if has_only_commands(&local)
            && before == (Condition { commands: [].into(), ..local.clone() })
        {
            let _ = timeout(COMMAND_GRACE, site.target.apply(&name, &whole)).await;
            return Ok(());
        }
        site.attempt(site.target.apply(&name, &whole), Result::is_err)
            .await?
            .map_err(|error| site.error(error))
    }

    async fn prove_at(&self, node: &NodeId) -> Result<Proof, TargetError> {
        let (site, name) = self.find(node)?;
        if self.conditions.lock().get(node).is_some_and(has_only_commands) {
            let proof = timeout(COMMAND_GRACE, site.target.prove(&name)).await;
            return Ok(Proof { lapses: vec![], ..proof.unwrap_or(Proof::of(vec![], vec![])) });
        }
        let proofs = async {
            let (mut own, between) =
                tokio::join!(site.target.prove(&name), self.between.prove(node));
            own.measured.extend(between.measured);
            own.lapses.extend(between.lapses);
            own.unproven =
                own.unproven.into_iter().chain(between.unproven).reduce(|a, b| format!("{a}; {b}"));
            own
        };
        site.attempt(proofs, |proof| proof.unproven.is_some() || !proof.lapses.is_empty()).await
    }

    async fn stop_site(&self, site: &RunningSite) -> Vec<String> {
        // It continues even if the site is gone, so that the agents' leases end.
        let target = site.target.clone();
        let stopped = runtime::spawn(async move { target.stop().await });
        let is_gone = site.gone.borrow().is_some();
        let silence = async {
            match site.failure().await {
                Some(why) if is_gone => why,
                _ => site.await_silence().await.0,
            }
        };
        let stopped = async {
            let left = stopped.await.unwrap_or_default();
            site.await_answer().await;
            left
        };
        let left = tokio::select! {
            left = stopped => left,
            why = silence => vec![format!(
                "{why}, so the drill's agents and its lock may remain there; when it answers \
                 again, run `firedrill heal {}`",
                self.paths.run
            )],
        };
        self.collect_logs(&site.name)
            .unwrap_or_else(|error| tracing::debug!("logs of site {}: {error}", site.name));
        left
    }

    /// Moves the logs of a site's nodes to those of the run.
    fn collect_logs(&self, site: &str) -> std::io::Result<()> {
        let own = site::folder(&self.paths.folder, site);
        let logs = std::fs::read_dir(own.join("nodes"))?;
        let Some(all) = node_log::folder(&self.paths.folder) else { return Ok(()) };
        for log in logs.flatten() {
            std::fs::rename(log.path(), all.join(format!("{site}-{}", log.file_name().display())))?;
        }
        std::fs::remove_dir(own.join("nodes")).and_then(|()| std::fs::remove_dir(own))
    }
}

/// The latest condition of a node, with all addresses of its destinations, and with its cuts from the silent containers
/// of other sites.
fn whole_condition(
    between: &Between,
    conditions: &Mutex<BTreeMap<NodeId, Condition>>,
    node: &NodeId,
) -> Condition {
    let mut condition = conditions.lock().get(node).cloned().unwrap_or_default();
    let gateways = &mut condition.links.gateways;
    for (gateway, links) in between.known_gateways(node) {
        // With two rules for one address, a loss would add up.
        if !gateways.keys().any(|other| other.includes(&gateway)) {
            gateways.insert(gateway, links);
        }
    }
    gateways.extend(between.silent_gateways(node));
    condition
}

/// Applies the latest condition of a node outside of a change, until no change has overtaken it.
async fn apply_latest(
    between: &Between,
    conditions: &Mutex<BTreeMap<NodeId, Condition>>,
    node: &NodeId,
) -> Result<(), TargetError> {
    let Some((at, name)) = between.layout.find(node) else { return Ok(()) };
    loop {
        let condition = whole_condition(between, conditions, node);
        between.sites[at].target.apply(&name, &condition).await?;
        if condition == whole_condition(between, conditions, node) {
            return Ok(());
        }
    }
}

/// Lets the nodes of a site take turns to resolve the names of gateways, and extends their faults to new addresses.
async fn follow_names(
    between: Arc<Between>,
    at: usize,
    conditions: Arc<Mutex<BTreeMap<NodeId, Condition>>>,
) {
    let nodes = &between.layout.sites[at].nodes;
    for resolver in nodes.iter().cycle() {
        sleep(LOOKUP_PAUSE).await;
        if !between.resolve_names(at, resolver).await {
            continue;
        }
        let updates = nodes.iter().map(async |node| {
            let condition = whole_condition(&between, &conditions, node);
            if condition.life == Life::Running && !condition.links.gateways.is_empty() {
                let applied = apply_latest(&between, &conditions, node).await;
                applied.unwrap_or_else(|error| tracing::warn!("{error}"));
            }
        });
        let _ = between.sites[at].unless_gone(join_all(updates)).await;
    }
}

/// Reports when a site is gone. When it is back, gives its nodes the conditions that they have missed.
async fn watch(
    between: Arc<Between>,
    at: usize,
    conditions: Arc<Mutex<BTreeMap<NodeId, Condition>>>,
) {
    let site = &between.sites[at];
    let nodes = &between.layout.sites[at].nodes;
    loop {
        let (reason, since) = site.await_silence().await;
        between.report(SiteEvent::Gone { reason: reason.clone(), since, nodes: nodes.clone() });
        site.gone.send_replace(Some(reason));
        site.await_answer().await;
        sleep(LATE_NOTICES).await;
        let restore = async |node: &NodeId| {
            let name = node.within(&site.name)?;
            apply_latest(&between, &conditions, node).await.ok()?;
            if !whole_condition(&between, &conditions, node).links.has_faults() {
                // Its agent has ended with the site, so this is not a lapse.
                site.target.prove(&name).await;
            }
            site.target.failure(&name).await.is_none().then(|| node.clone())
        };
        let running = join_all(nodes.iter().map(restore)).await;
        between.report(SiteEvent::Back(running.into_iter().flatten().collect()));
        site.gone.send_replace(None);
    }
}

impl Target for Sites {
    fn inventory(&self) -> Inventory {
        self.inventory.clone()
    }

    fn restores_start(&self) -> Vec<Restore> {
        self.sites().iter().flat_map(|site| site.target.restores_start()).collect()
    }

    fn restores<'a>(
        &'a self,
        node: &'a NodeId,
        condition: &'a Condition,
    ) -> BoxFuture<'a, Vec<Restore>> {
        Box::pin(async move {
            let (Ok((site, name)), Ok(split)) = (self.find(node), self.split(node, condition))
            else {
                return vec![];
            };
            let new = site.unless_gone(site.target.restores(&name, &split.unresolved())).await;
            let mut all = self.restores.lock();
            let latest = all.entry(node.clone()).or_default();
            new.into_iter().for_each(|new| *latest = new);
            latest.clone()
        })
    }

    fn start(&self) -> BoxFuture<'_, Result<Inventory, TargetError>> {
        self.start_all().boxed()
    }

    fn keep_addresses(&self, book: AddressBook) {
        self.sites().iter().for_each(|site| site.target.keep_addresses(book.of_site(&site.name)));
        *self.between.book.lock() = book;
    }

    fn prepare(
        &self,
        upcoming: BTreeMap<NodeId, Condition>,
    ) -> BoxFuture<'_, Result<(), TargetError>> {
        Box::pin(async move {
            let prepared = self.sites().iter().map(async |site| {
                let share = self.shares(site, &upcoming);
                if share.is_empty() && site.gone.borrow().is_some() {
                    return Ok(());
                }
                site.unless_gone(site.target.prepare(share))
                    .await?
                    .map_err(|error| site.error(error))
            });
            join_all(prepared).await.into_iter().collect::<Result<(), _>>()?;
            let mut pairs = BTreeSet::new();
            for (node, condition) in &upcoming {
                let site = self.position(node)?.0;
                pairs.extend(
                    self.split(node, condition)
                        .into_iter()
                        .flat_map(|split| split.remote.into_keys())
                        .map(|to| (site, to)),
                );
            }
            self.between.prepare(&pairs).await.map_err(TargetError::platform)
        })
    }

    fn notices(&self) -> mpsc::UnboundedReceiver<Notice> {
        let (sender, receiver) = mpsc::unbounded_channel();
        for site in self.sites() {
            let name = site.name.clone();
            let mut own = site.target.notices();
            let sender = sender.clone();
            runtime::spawn(async move {
                while let Some(notice) = own.recv().await {
                    let _ = sender.send(Notice { node: notice.node.qualified(&name), ..notice });
                }
            });
        }
        receiver
    }

    fn observe_sites(&self, observer: SiteObserver) {
        *self.between.observer.lock() = Some(observer);
    }

    fn await_site<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Result<(), TargetError>> {
        Box::pin(async { self.find(node)?.0.await_certainty().await })
    }

    fn apply<'a>(
        &'a self,
        node: &'a NodeId,
        condition: &'a Condition,
    ) -> BoxFuture<'a, Result<(), TargetError>> {
        Box::pin(async {
            let silenced = self.silence_gateways(node, condition.ends_silently()).await;
            self.apply_to(node, condition).await.and(silenced)
        })
    }

    fn prove<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Proof> {
        self.prove_at(node).map(|proof| proof.unwrap_or_else(Proof::from)).boxed()
    }

    fn mildness<'a>(
        &'a self,
        node: &'a NodeId,
        condition: &'a Condition,
    ) -> BoxFuture<'a, Vec<Mildness>> {
        Box::pin(async {
            let Ok((site, name)) = self.find(node) else { return vec![] };
            site.unless_gone(site.target.mildness(&name, condition)).await.unwrap_or_default()
        })
    }

    fn failure<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Option<String>> {
        Box::pin(async {
            let (site, name) = self.find(node).ok()?;
            site.unless_gone(site.target.failure(&name))
                .await
                .unwrap_or_else(|gone| Some(gone.to_string()))
        })
    }

    fn stop(&self) -> BoxFuture<'_, Vec<String>> {
        Box::pin(async {
            self.between.end.cancel();
            self.between.observer.lock().take();
            join_all(self.sites().iter().map(|site| self.stop_site(site))).await.concat()
        })
    }

    fn storage(&self) -> Option<&dyn Storage> {
        Some(self)
    }

    fn network(&self) -> Option<&dyn Network> {
        Some(self)
    }

    fn versions(&self) -> Option<&dyn Versions> {
        Some(self)
    }

    fn containers(&self) -> Option<&dyn Containers> {
        Some(self)
    }

    fn orchestrator(&self) -> Option<&dyn Orchestrator> {
        self.sites().iter().any(|site| site.target.orchestrator().is_some()).then_some(self)
    }
}
