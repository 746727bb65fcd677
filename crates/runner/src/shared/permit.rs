//! Decides whether a drill may start, holds the locks of its nodes, and stops it when the switch is set or its window
//! closes.
//!
//! A drill writes its entry first, and then reads the others. So of two drills with a common node, at least one sees
//! the other, and withdraws.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::time::Duration;

use futures::future::join_all;
use jiff::Timestamp;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::preflight;
use super::store::{DrillEntry, Store, public};
use crate::control::Stop;
use crate::error::Refusal;
use crate::{Providers, Runner, operator};
use firedrill_core::event::{Event, EventKind};
use firedrill_core::runtime::Runtime;
use firedrill_target::provider::Prepared;
use firedrill_target::state_store::{Scope, StoreError};

/// The entry's ID and its scopes, in the run's folder, for the watchdog.
const FILE: &str = "lock.json";
const POLL: Duration = Duration::from_secs(1);
const RENEWAL: Duration = Duration::from_secs(10);
/// An entry lasts this much longer than the lease of its faults.
const VALIDITY: Duration = Duration::from_secs(35);

/// How a drill asks for its permit.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Rules<'a> {
    /// Whether windows and blackouts do not apply.
    pub ignores_calendar: bool,
    /// How long to wait for the nodes of other drills.
    pub wait: Duration,
    /// The time that must be left in the window.
    pub length: Duration,
    /// Whether faults that the scenario does not list can be requested.
    pub takes_any_fault: bool,
    pub stop: &'a Stop,
}

/// A drill's entry, in its stores.
#[derive(Debug)]
pub(crate) struct Permit {
    /// The stores that have a switch for the drill, each with whether it also has the entry.
    stores: Vec<(Store, bool)>,
    entry: DrillEntry,
    validity: Duration,
    /// When its window closes.
    until: Option<Timestamp>,
    is_blind: bool,
}

impl Permit {
    pub async fn request(
        runner: &Runner,
        prepared: &Prepared,
        rules: Rules<'_>,
    ) -> Result<Permit, Refusal> {
        let scopes = [Scope::Machine].into_iter().chain(prepared.platform.scope());
        let stores =
            scopes.filter_map(|scope| Some((Store::open(&runner.providers, scope)?, true)));
        let entry = DrillEntry {
            id: format!("{:016x}", rand::random::<u64>()),
            scenario: prepared.scenario.name.clone(),
            user: operator::user(),
            host: operator::host(),
            pid: std::process::id(),
            nodes: locked_nodes(prepared, rules.takes_any_fault),
            ..DrillEntry::default()
        };
        let (validity, is_blind) = (VALIDITY + prepared.scenario.lease.0, prepared.scenario.blind);
        let mut permit =
            Permit { stores: stores.collect(), entry, validity, until: None, is_blind };
        let admit = async {
            permit.wait_for_nodes(prepared, rules).await?;
            preflight::ask(prepared, &runner.binary).await.map_err(Refusal::Preflight)?;
            permit.check_rules(prepared, rules).await
        };
        match rules.stop.soft.run_until_cancelled(admit).await.unwrap_or(Err(Refusal::Interrupted))
        {
            Ok(()) => Ok(permit),
            Err(refusal) => {
                permit.release().await;
                Err(refusal)
            }
        }
    }

    async fn wait_for_nodes(
        &mut self,
        prepared: &Prepared,
        rules: Rules<'_>,
    ) -> Result<(), Refusal> {
        let (deadline, mut is_announced) = (Instant::now() + rules.wait, false);
        loop {
            self.check_rules(prepared, rules).await?;
            let pause = match self.conflict().await? {
                Some((nodes, holder)) if Instant::now() >= deadline => {
                    return Err(Refusal::Locked { nodes, holder });
                }
                Some((nodes, holder)) => {
                    if !std::mem::replace(&mut is_announced, true) {
                        tracing::warn!("waiting, because another drill holds {nodes}: {holder}");
                    }
                    POLL
                }
                None => {
                    self.register().await?;
                    if self.conflict().await?.is_none() {
                        return Ok(());
                    }
                    self.release().await;
                    POLL.mul_f64(0.2 + rand::random::<f64>())
                }
            };
            sleep(pause).await;
        }
    }

    /// Checks the switches and the calendar. An account that may not read a switch gets a warning.
    async fn check_rules(&mut self, prepared: &Prepared, rules: Rules<'_>) -> Result<(), Refusal> {
        for (store, _) in self.stores.clone() {
            match store.halt().await {
                Ok(None) => {}
                Ok(Some(halt)) => {
                    return Err(Refusal::Halted { halt: halt.to_string(), option: store.option() });
                }
                Err(StoreError::Forbidden(why)) => {
                    let scope = &store.scope;
                    tracing::warn!(
                        "this drill cannot read the stop switch of {scope}, and locks no node: \
                         {why}"
                    );
                    self.stores.retain(|(other, _)| other.scope != *scope);
                }
                Err(source) => {
                    return Err(Refusal::Store { scope: store.scope.to_string(), source });
                }
            }
        }
        if !rules.ignores_calendar {
            self.until = prepared.scenario.calendar.admit(Timestamp::now(), rules.length)?;
        }
        Ok(())
    }

    /// The common nodes with another drill, and that drill. Nodes are locked where their platform is.
    async fn conflict(&self) -> Result<Option<(String, String)>, Refusal> {
        let Some((store, _)) = self.stores.iter().find(|(store, _)| store.scope != Scope::Machine)
        else {
            return Ok(None);
        };
        let drills = match store.drills().await {
            Err(StoreError::Forbidden(_)) => vec![],
            drills => drills
                .map_err(|source| Refusal::Store { scope: store.scope.to_string(), source })?,
        };
        Ok(drills.iter().filter(|other| other.id != self.entry.id).find_map(|other| {
            let common =
                Vec::from_iter(other.nodes.intersection(&self.entry.nodes).map(String::as_str));
            (!common.is_empty()).then(|| (common.join(", "), other.to_string()))
        }))
    }

    async fn register(&mut self) -> Result<(), Refusal> {
        self.entry.began = Timestamp::now().as_second();
        let entry = self.renewed(vec![]);
        for (store, has_entry) in &mut self.stores {
            match (store.put(&entry).await, &store.scope) {
                (Ok(()), _) => continue,
                // The file system of a pod is often read-only. The entry on a machine locks nothing.
                (Err(why), Scope::Machine) => {
                    tracing::debug!("`status` cannot show this drill: {why}")
                }
                (Err(StoreError::Forbidden(why)), scope) => {
                    tracing::warn!("this drill locks no node in {scope}: {why}")
                }
                (Err(source), scope) => {
                    return Err(Refusal::Store { scope: scope.to_string(), source });
                }
            }
            *has_entry = false;
        }
        Ok(())
    }

    fn renewed(&self, faults: Vec<String>) -> DrillEntry {
        let expires = Timestamp::now().as_second() + self.validity.as_secs() as i64;
        DrillEntry { expires, faults, ..self.entry.clone() }
    }

    fn with_entry(&self) -> impl Iterator<Item = &Store> {
        self.stores.iter().filter(|(_, has_entry)| *has_entry).map(|(store, _)| store)
    }

    /// Tells the watchdog of the run in this folder about the entry.
    pub fn attach(&mut self, folder: &Path) {
        self.entry.folder = Some(folder.into());
        let scopes = Vec::from_iter(self.with_entry().map(|store| &store.scope));
        let _ =
            fs::write(folder.join(FILE), serde_json::json!([self.entry.id, scopes]).to_string());
    }

    /// Renews the entry with the faults in `events`, and stops the drill when it must. Returns after `end`, but not
    /// during a renewal, which could otherwise overtake the release.
    pub async fn supervise(
        &self,
        stop: &Stop,
        mut events: UnboundedReceiver<Event>,
        end: &CancellationToken,
    ) {
        let switches = join_all(self.stores.iter().map(|(store, _)| watch_switch(store, stop)));
        let window = async {
            while self.until.is_none_or(|until| Timestamp::now() < until) {
                sleep(POLL).await;
            }
            stop.request("the window for drills has closed".into(), None);
        };
        let renew = async {
            let mut faults = BTreeMap::new();
            loop {
                let entry = self.renewed(faults.values().cloned().collect());
                join_all(self.with_entry().map(|store| store.put(&entry))).await;
                let mut all = Vec::new();
                let changes = async {
                    if timeout(RENEWAL, events.recv_many(&mut all, 1_000)).await == Ok(0) {
                        sleep(RENEWAL).await;
                    }
                };
                if end.run_until_cancelled(changes).await.is_none() {
                    return;
                }
                for event in all.into_iter().filter(|_| !self.is_blind) {
                    match event.kind {
                        EventKind::Injecting { id, what } => drop(faults.insert(id, public(&what))),
                        EventKind::Healed(fault) => drop(faults.remove(&fault.id)),
                        _ => {}
                    }
                }
            }
        };
        tokio::join!(end.run_until_cancelled(switches), end.run_until_cancelled(window), renew);
    }

    pub async fn release(&self) {
        join_all(self.with_entry().map(|store| store.remove(&self.entry.id))).await;
        self.entry.folder.iter().for_each(|folder| drop(fs::remove_file(folder.join(FILE))));
    }
}

/// A store that does not answer stops no drill, because the fault may be the cause.
async fn watch_switch(store: &Store, stop: &Stop) {
    let mut has_warned = false;
    loop {
        sleep(POLL).await;
        match store.halt().await {
            Ok(Some(halt)) => return stop.request(halt.to_string(), None),
            Err(why) if !std::mem::replace(&mut has_warned, true) => {
                tracing::warn!("cannot read the stop switch of {}: {why}", store.scope);
            }
            _ => {}
        }
    }
}

/// The nodes that the planned faults can change. A fault on demand chooses its nodes later, so it locks all.
fn locked_nodes(prepared: &Prepared, takes_any_fault: bool) -> BTreeSet<String> {
    let Prepared { plan, scenario, platform, .. } = prepared;
    let effects = plan.faults.iter().flat_map(|fault| fault.possible_effects(&plan.inventory));
    let mut nodes: BTreeSet<_> =
        effects.flat_map(|e| e.conditions.into_keys().chain(e.victims)).collect();
    // In containers, each drill has agents in all nodes, and a node can have only one.
    let has_all_agents = scenario.target.kind() == firedrill_scenario::TargetKind::Docker;
    if takes_any_fault || has_all_agents || !scenario.on_demand.is_empty() {
        nodes.extend(plan.inventory.nodes().iter().map(|node| node.id.clone()));
    }
    nodes.iter().filter_map(|node| platform.lock_name(node)).collect()
}

/// Removes the entry of a runner that died. Blocks.
pub(crate) fn release_after_loss(providers: &Providers, folder: &Path) {
    let text = fs::read(folder.join(FILE)).unwrap_or_default();
    let (Ok((id, scopes)), Ok(runtime)) =
        (serde_json::from_slice::<(String, Vec<Scope>)>(&text), Runtime::current_thread())
    else {
        return;
    };
    let stores: Vec<Store> =
        scopes.into_iter().filter_map(|scope| Store::open(providers, scope)).collect();
    runtime.block_on(async { join_all(stores.iter().map(|store| store.remove(&id))).await });
    runtime.shutdown_background();
    let _ = fs::remove_file(folder.join(FILE));
}
