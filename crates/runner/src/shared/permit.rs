//! Decides whether a drill may start, holds the locks of its nodes, and stops it when the switch is set or its window
//! closes.
//!
//! A drill writes its entry first, and then reads the others. So of two drills with a common node, at least one sees
//! the other, and withdraws. A drill with several scopes withdraws from all, so it holds all its locks or none.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use jiff::Timestamp;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::dead_drills::WAIT_LIMIT;
use super::entry::{DrillEntry, State};
use super::handover::Handover;
use super::registration::{Locks, Registration};
use super::store::Store;
use crate::assemble::preflight;
use crate::control::Stop;
use crate::error::Refusal;
use crate::journal::{self, origin::Origin};
use crate::{Runner, operator, public_text};
use firedrill_core::event::{Event, EventKind};
use firedrill_platform::provider::Prepared;
use firedrill_platform::state_store::{Scope, StoreError};
use firedrill_record::inventory::NodeId;

const POLL: Duration = Duration::from_secs(1);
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
    /// Whether it only needs its entries, because it is the owner of something that drills share.
    pub is_owner: bool,
    pub stop: &'a Stop,
}

/// The permission to drill.
#[derive(Debug)]
pub(crate) struct Permit {
    /// The stores that have a switch for the drill.
    stores: Vec<Store>,
    /// Its entries.
    pub registration: Arc<Registration>,
    /// When its window closes.
    until: Option<Timestamp>,
    is_blind: bool,
}

/// A drill that asks for its permit.
struct Applicant {
    /// The stores that have a switch for the drill, that of this machine first.
    claims: Vec<Claim>,
    entry: DrillEntry,
    validity: Duration,
    until: Option<Timestamp>,
}

/// What a drill asks for in one store.
struct Claim {
    store: Store,
    locks: Locks,
    /// Those of its locks that only the store of this machine holds.
    own: BTreeSet<String>,
    /// Whether the store accepts the drill's entry.
    has_entry: bool,
    handover: Handover,
}

impl Permit {
    pub async fn request(
        runner: &Runner,
        prepared: &Prepared,
        rules: Rules<'_>,
    ) -> Result<Permit, Refusal> {
        let scenario = &prepared.scenario;
        let scopes = prepared.platform.scopes();
        let locked = locked_nodes(prepared, rules.takes_any_fault);
        let claims = [&Scope::Machine]
            .into_iter()
            .chain(&scopes)
            .filter_map(|scope| Claim::new(runner, prepared, scope, &scopes, &locked))
            .map(|claim| if rules.is_owner { claim.without_locks(runner, prepared) } else { claim })
            .collect();
        let entry = new_entry(&scenario.name);
        let validity = VALIDITY + scenario.lease.0;
        let mut applicant = Applicant { claims, entry, validity, until: None };

        let admit = async {
            applicant.wait_for_nodes(prepared, rules).await?;
            preflight::ask(prepared, &runner.binary).await.map_err(Refusal::Preflight)?;
            applicant.check_rules(prepared, rules).await
        };
        let admitted = rules.stop.soft.run_until_cancelled(admit).await;
        if let Err(refusal) = admitted.unwrap_or(Err(Refusal::Interrupted)) {
            applicant.withdraw().await;
            return Err(refusal);
        }

        let with_entry =
            applicant.with_entry().map(|c| (c.store.clone(), c.locks.clone())).collect();
        Ok(Permit {
            stores: applicant.claims.into_iter().map(|claim| claim.store).collect(),
            registration: Arc::new(Registration::new(with_entry, applicant.entry, validity)),
            until: applicant.until,
            is_blind: scenario.blind,
        })
    }

    /// Updates the entries, with the faults in `events`, and stops the drill when it must. Returns after `end`.
    pub async fn supervise(
        &self,
        stop: &Stop,
        mut events: UnboundedReceiver<Event>,
        end: &CancellationToken,
    ) {
        let switches = join_all(self.stores.iter().map(|store| watch_switch(store, stop)));
        let window = async {
            while self.until.is_none_or(|until| Timestamp::now() < until) {
                sleep(POLL).await;
            }
            stop.request("the window for drills has closed".into(), None);
        };
        let faults = async {
            while let Some(event) = events.recv().await {
                self.registration.edit(|draft| match event.kind {
                    EventKind::Injecting { id, what } if !self.is_blind => {
                        draft.faults.insert(id, public_text::line(&what));
                    }
                    EventKind::Healed(fault) => {
                        if fault.healed.is_some_and(|heal| heal.unproven.is_some()) {
                            let mark = |what: &mut String| *what += " (its heal is not proven)";
                            draft.faults.entry(fault.id).and_modify(mark);
                        } else {
                            drop(draft.faults.remove(&fault.id))
                        }
                    }
                    _ => {}
                });
            }
        };
        let watches = async { tokio::join!(switches, window, faults) };
        tokio::join!(end.run_until_cancelled(watches), self.registration.maintain(stop, end));
    }
}

impl Applicant {
    async fn wait_for_nodes(
        &mut self,
        prepared: &Prepared,
        rules: Rules<'_>,
    ) -> Result<(), Refusal> {
        let began = Instant::now();
        let mut is_announced = false;
        let Some(machine) = self.claims.first().map(|claim| claim.store.clone()) else {
            return Ok(());
        };
        loop {
            self.check_rules(prepared, rules).await?;
            let has_target = self.claims.iter().any(Claim::is_at_target);
            for claim in self.claims.iter_mut().filter(|claim| claim.is_at_target() == has_target) {
                claim.handover.run(has_target.then_some(&claim.store), &machine).await?;
            }
            let pause = match self.conflict().await? {
                Some((at, nodes, holder)) if began.elapsed() >= rules.wait => {
                    let Claim { store, handover, .. } = &mut self.claims[at];
                    if began.elapsed() >= WAIT_LIMIT || !handover.may_be_dead(store, &holder) {
                        return Err(Refusal::Locked { nodes, holder: holder.to_string() });
                    }
                    POLL
                }
                Some((_, nodes, holder)) => {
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
                    self.withdraw().await;
                    POLL.mul_f64(0.2 + rand::random::<f64>())
                }
            };
            sleep(pause).await;
        }
    }

    /// Checks the switches and the calendar.
    async fn check_rules(&mut self, prepared: &Prepared, rules: Rules<'_>) -> Result<(), Refusal> {
        for Claim { store, .. } in &self.claims {
            match store.halt().await {
                Ok(None) => {}
                Ok(Some(halt)) => {
                    return Err(Refusal::Halted { halt: halt.to_string(), option: store.option() });
                }
                Err(StoreError::Forbidden(why)) => {
                    return Err(Refusal::SwitchForbidden { scope: store.scope.to_string(), why });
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

    /// The first claim that has common nodes with another drill: its position, these nodes, and that drill. Nodes are
    /// locked where their platform is.
    async fn conflict(&self) -> Result<Option<(usize, String, DrillEntry)>, Refusal> {
        for (at, claim) in self
            .claims
            .iter()
            .enumerate()
            .filter(|(_, claim)| claim.is_at_target() || !claim.own.is_empty())
        {
            if let Some((nodes, holder)) = claim.conflict(&self.entry.id).await? {
                return Ok(Some((at, nodes, holder)));
            }
        }
        Ok(None)
    }

    async fn register(&mut self) -> Result<(), Refusal> {
        self.entry.began = Timestamp::now().as_second();
        self.entry.expires = self.entry.began + self.validity.as_secs() as i64;
        for Claim { store, locks, has_entry, .. } in &mut self.claims {
            match (store.put(&locks.entry(&self.entry)).await, &store.scope) {
                (Ok(()), _) => continue,
                // The file system of a pod is often read-only. The entry on a machine locks only external nodes.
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

    fn with_entry(&self) -> impl Iterator<Item = &Claim> {
        self.claims.iter().filter(|claim| claim.has_entry)
    }

    async fn withdraw(&self) {
        join_all(self.with_entry().map(|claim| claim.store.remove(&self.entry.id))).await;
    }
}

impl Claim {
    /// The claim in the store of `scope`. `target_scopes`: all scopes of the target. `locked`: the nodes that the
    /// faults can change. `None`: this firedrill was built without that store.
    fn new(
        runner: &Runner,
        prepared: &Prepared,
        scope: &Scope,
        target_scopes: &[Scope],
        locked: &BTreeSet<NodeId>,
    ) -> Option<Claim> {
        let Prepared { platform, plan, scenario, .. } = prepared;
        let is_machine = *scope == Scope::Machine;
        // The entry on this machine has the nodes of all scopes.
        let lock_name = |node: &NodeId| {
            target_scopes
                .iter()
                .filter(|other| is_machine || *other == scope)
                .find_map(|other| platform.lock_name(other, node))
        };
        let own = if is_machine { platform.machine_locks() } else { BTreeSet::new() };
        let members: BTreeSet<_> =
            plan.inventory.ids().filter_map(lock_name).chain(own.clone()).collect();
        let store = Store::open(&runner.providers, scope.clone())?;
        let handover = Handover::new(&runner.providers, &scenario.name, members.clone());
        let nodes = locked.iter().filter_map(lock_name).chain(own.clone()).collect();
        Some(Claim { store, locks: Locks { nodes, members }, own, has_entry: true, handover })
    }

    /// The same for a party that has no nodes.
    fn without_locks(self, runner: &Runner, prepared: &Prepared) -> Claim {
        let none = BTreeSet::new;
        let handover = Handover::new(&runner.providers, &prepared.scenario.name, none());
        Claim { locks: Locks { nodes: none(), members: none() }, own: none(), handover, ..self }
    }

    fn is_at_target(&self) -> bool {
        self.store.scope != Scope::Machine
    }

    /// The common nodes with a drill other than that of this ID, and that drill.
    async fn conflict(&self, id: &str) -> Result<Option<(String, DrillEntry)>, Refusal> {
        let Claim { store, locks, handover, .. } = self;
        let drills = match store.entries().await {
            Err(StoreError::Forbidden(_)) => vec![],
            drills => drills
                .map_err(|source| Refusal::Store { scope: store.scope.to_string(), source })?,
        };
        Ok(drills.iter().filter(|(other, _)| other.id != id).find_map(|(other, state)| {
            let common = match state {
                State::Running => other.nodes.intersection(&locks.nodes),
                // It has died since the handover, or its watchdog has not finished.
                _ if handover.is_blocked_by(other) => other.members.intersection(&locks.members),
                State::Healing => other.nodes.intersection(&locks.nodes),
                State::Dead => return None,
            };
            let common = common.filter(|name| self.is_at_target() || self.own.contains(*name));
            let common: Vec<_> = common.map(String::as_str).collect();
            (!common.is_empty()).then(|| (common.join(", "), other.clone()))
        }))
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

/// The first revision of the entry of a drill in this process, with a random ID.
fn new_entry(scenario: &str) -> DrillEntry {
    let pid = std::process::id();
    DrillEntry {
        id: format!("{:016x}", rand::random::<u64>()),
        scenario: scenario.into(),
        user: operator::user(),
        host: operator::host(),
        pid,
        revision: 1,
        origin: Origin::here(),
        started: journal::start_time(pid).unwrap_or(0),
        ..DrillEntry::default()
    }
}

/// The nodes that the planned faults can change. A fault on demand chooses its nodes later, so it locks all.
fn locked_nodes(prepared: &Prepared, takes_any_fault: bool) -> BTreeSet<NodeId> {
    let Prepared { plan, scenario, .. } = prepared;
    let effects = plan.faults.iter().flat_map(|fault| fault.possible_effects(&plan.inventory));
    let mut nodes: BTreeSet<_> =
        effects.flat_map(|e| e.conditions.into_keys().chain(e.victims)).collect();
    let has_all_agents = scenario.target.abilities().occupies_all_nodes;
    if takes_any_fault || has_all_agents || scenario.takes_requests() {
        nodes.extend(plan.inventory.nodes().iter().map(|node| node.id.clone()));
    }
    nodes
}
