//! Reverts what dead drills have left on the nodes of a new drill.
//!
//! This happens twice. Before planning, because a stopped container or a scaled controller would change the plan. And
//! for the permit, which refuses the drill while a change remains.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;
use tokio::time::{Instant, sleep};

use super::dead_drills::{Healed, Healer};
use super::entry::{Change, DrillEntry, State};
use super::fences::Fence;
use super::store::Store;
use crate::error::Refusal;
use crate::providers::Providers;
use firedrill_core::runtime::Runtime;
use firedrill_platform::provider::Selection;
use firedrill_platform::state_store::{Fenced, Scope, StoreError};
use firedrill_report::plain;
use firedrill_scenario::Scenario;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How a drill deals with other drills before it is planned.
#[derive(Debug, Clone, Copy)]
pub struct HandoverRules {
    /// Whether windows and blackouts do not apply.
    pub ignores_calendar: bool,
    /// How long to wait for a running drill that has removed nodes.
    pub wait: Duration,
    /// Gets a description of a dead drill's changes, and returns whether to revert them.
    pub confirm: fn(&str) -> bool,
}

/// The heals of one new drill.
#[derive(Debug)]
pub(super) struct Handover {
    healer: Healer,
    scenario: String,
    /// The lock names of its nodes.
    members: BTreeSet<String>,
    /// The entries that it has healed or tried to, by their IDs and whether they are on this machine.
    tried: BTreeSet<(String, bool)>,
}

impl Handover {
    pub fn new(providers: &Providers, scenario: &str, members: BTreeSet<String>) -> Handover {
        let healer = Healer::new(providers);
        let scenario = scenario.into();
        Handover { healer, scenario, members, tried: BTreeSet::new() }
    }

    /// Heals the dead drills of its nodes in the stores of the target, if any, and of this machine.
    pub async fn run(&mut self, target: Option<&Store>, machine: &Store) -> Result<(), Refusal> {
        let pinned = target.map(Store::pinned);
        if let Some(store) = target {
            let all = self.entries(store).await?;
            self.heal_all(store, &all).await?;
        }
        let mut dead = machine.entries().await.unwrap_or_default();
        dead.retain(|(entry, _)| {
            let is_here = entry.elsewhere().any(|scope| Some(scope) == pinned.as_ref());
            self.overlaps(entry) && (is_here || entry.elsewhere().next().is_none())
        });
        self.heal_all(machine, &dead).await
    }

    /// Whether a dead drill has left something next to which this one must not run.
    pub fn is_blocked_by(&self, entry: &DrillEntry) -> bool {
        self.overlaps(entry) && entry.changes.iter().any(Change::blocks_drills)
    }

    /// Whether the holder of a lock may be dead, so that waiting would free its nodes.
    pub fn may_be_dead(&mut self, store: &Store, holder: &DrillEntry) -> bool {
        self.healer.is_uncertain(&store.scope, holder, holder.state())
    }

    fn overlaps(&self, entry: &DrillEntry) -> bool {
        entry.overlaps(&self.scenario, &self.members)
    }

    /// The entries that concern the drill. A change of a cluster concerns the whole namespace.
    async fn entries(&mut self, store: &Store) -> Result<Vec<(DrillEntry, State)>, Refusal> {
        let Handover { healer, scenario, members, .. } = self;
        let is_wanted = |entry: &DrillEntry| {
            // A drill that creates its nodes waits for no other.
            entry.overlaps(scenario, members)
                && (!members.is_empty() || entry.state() == State::Dead)
                || entry.changes.iter().any(|change| matches!(change, Change::Cluster(_)))
        };
        match healer.survey(store, is_wanted).await {
            Err(StoreError::Forbidden(_)) => Ok(vec![]),
            all => all.map_err(|source| Refusal::Store { scope: store.scope.to_string(), source }),
        }
    }

    async fn heal_all(
        &mut self,
        store: &Store,
        all: &[(DrillEntry, State)],
    ) -> Result<(), Refusal> {
        for (entry, _) in all.iter().filter(|(_, state)| *state == State::Dead) {
            if !self.tried.insert((entry.id.clone(), store.scope == Scope::Machine)) {
                continue;
            }
            let Healed { left, blocks_drills, .. } = self.heal(store, entry).await;
            let run = plain(entry.run());
            let left = plain(&left.join("; "));
            if blocks_drills && self.overlaps(entry) {
                return Err(Refusal::LeftBehind { run, left, option: store.option() });
            } else if !left.is_empty() {
                tracing::warn!("the dead drill {run} has left behind: {left}");
            }
        }
        Ok(())
    }

    async fn heal(&self, store: &Store, entry: &DrillEntry) -> Healed {
        let healed = self.healer.heal(store, entry).await;
        let run = plain(entry.run());
        for what in &healed.undone {
            tracing::warn!("healing the dead drill {run}: {}", plain(what));
        }
        for what in &healed.absent {
            tracing::warn!("the dead drill {run} needs no revert of: {}", plain(what));
        }
        for data in &healed.kept {
            tracing::warn!("the clients' data of the dead drill {run} stays: {}", plain(data));
        }
        if !healed.undone.is_empty() {
            self.healer.await_nodes(store, entry).await;
        }
        healed
    }

    /// Names the fences of earlier drills around its containers, or in its namespace.
    async fn warn_of_fences(&self, providers: &Providers, store: &Store) {
        for fence in Fence::holding(providers, std::slice::from_ref(store)).await {
            match &fence.object {
                Fenced::Container(name) if !self.members.contains(name) => {}
                _ => tracing::warn!("still fenced: {}", plain(&fence.to_string())),
            }
        }
    }

    /// `false`: the user has declined.
    async fn before_planning(
        &mut self,
        store: &Store,
        rules: HandoverRules,
    ) -> Result<bool, Refusal> {
        let deadline = Instant::now() + rules.wait;
        let mut is_announced = false;
        loop {
            let mut all = self.entries(store).await?;
            all.retain(|(entry, _)| entry.changes.iter().any(Change::removes_nodes));
            match all.iter().find(|(_, state)| *state != State::Dead) {
                Some((entry, _)) if Instant::now() < deadline => {
                    if !std::mem::replace(&mut is_announced, true) {
                        let holder = plain(&entry.to_string());
                        tracing::warn!("waiting, because another drill holds nodes: {holder}");
                    }
                    sleep(POLL_INTERVAL).await;
                    continue;
                }
                _ => all.retain(|(_, state)| *state == State::Dead),
            }
            for (entry, _) in &all {
                let changes: Vec<_> = entry.changes.iter().map(ToString::to_string).collect();
                let left =
                    format!("The dead drill {entry} has left behind: {}", changes.join("; "));
                if !(rules.confirm)(&plain(&left)) {
                    return Ok(false);
                }
                self.heal(store, entry).await;
            }
            return Ok(true);
        }
    }
}

/// Brings back the nodes that dead drills have removed, unless the switch or the calendar refuses the new drill. The
/// permit reports errors. `false`: the user has declined. Blocks.
pub(crate) fn restore_nodes(
    providers: &Providers,
    scenario: &Scenario,
    Selection { scopes, names }: Selection,
    rules: HandoverRules,
) -> bool {
    let is_closed = !rules.ignores_calendar
        && scenario.calendar.admit(Timestamp::now(), Duration::ZERO).is_err();
    let stores = [Scope::Machine].into_iter().chain(scopes);
    let stores: Vec<_> = stores.filter_map(|scope| Store::open(providers, scope)).collect();
    let (false, Ok(runtime)) = (is_closed, Runtime::current_thread()) else { return true };
    let mut handover = Handover::new(providers, &scenario.name, names);
    handover.healer.runs_commands = false;
    let is_allowed = runtime.block_on(async {
        for store in &stores {
            if let Ok(Some(_)) | Err(StoreError::Failed(_)) = store.halt().await {
                return true;
            }
        }
        for store in stores.iter().filter(|store| store.scope != Scope::Machine) {
            handover.warn_of_fences(providers, store).await;
            if !handover.before_planning(store, rules).await.unwrap_or(true) {
                return false;
            }
        }
        true
    });
    runtime.shutdown_background();
    is_allowed
}
