//! Applies the active faults to the nodes, and measures the result.
//!
//! The reconciler stores the effects of all active faults. Injecting or healing a fault changes this set, sends the
//! complete new condition to every affected node, and then measures. Only one change at a time is applied to a node,
//! always with the latest condition. Changes may therefore overlap in any order; a change that had to wait may find
//! its work already done.
//!
//! Invariant: if a node refuses an injection, no later change applies that fault to the node.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use super::journal::{Journal, Undo};
use firedrill_agent::command::{self, CommandEnv, CommandError};
use firedrill_check::history::{Change, Evidence};
use firedrill_check::inventory::{Inventory, NodeId};
use firedrill_core::condition::{Condition, UserCommand};
use firedrill_scenario::fault::Effect;
use firedrill_target::{Proof, Restore, Target};
use firedrill_workload::Clock;

/// How often to measure, if other changes interfere with the measurement.
const PROOFS_MAX: u32 = 5;
/// Timeout of a measurement, so that an unresponsive target does not block the drill.
const PROOF_LIMIT: Duration = Duration::from_secs(60);
/// How long a node may take to accept connections again after a custom fault is healed.
const LISTENS_AGAIN: Duration = Duration::from_secs(10);
/// Pause between two measurements during this time.
const PROVE_AGAIN: Duration = Duration::from_millis(100);
/// How long a custom fault's heal waits for the `prove` command to report whether the fault is still active.
const LAST_PROOF: Duration = Duration::from_secs(5);

/// The nodes on which custom faults are active or being healed, by the faults' IDs. Their commands may stop the
/// nodes. An empty list stands for all nodes.
pub type Commanded = Arc<Mutex<BTreeMap<u32, Vec<NodeId>>>>;

/// Applies conditions to nodes.
pub struct Reconciler {
    target: Arc<dyn Target>,
    clock: Clock,
    journal: Option<Arc<Journal>>,
    /// Environment of the user's `inject` commands: their processes are marked as part of the run.
    marked: CommandEnv,
    /// Environment of the `prove` and `heal` commands: their processes are not marked.
    unmarked: CommandEnv,
    active: Mutex<BTreeMap<u32, Effect>>,
    pub commanded: Commanded,
    /// Incremented when a change starts and when it takes effect. A measurement is valid only if the value did not
    /// change meanwhile.
    generation: AtomicU64,
    nodes: BTreeMap<NodeId, tokio::sync::Mutex<Applied>>,
}

#[derive(Debug, Default)]
struct Applied {
    condition: Condition,
    /// Whether a later change failed. It may have changed a part of the node.
    failed: bool,
    /// The IDs of the faults whose injection failed on this node.
    refused: BTreeSet<u32>,
    /// The active custom faults, with their journal IDs.
    commands: BTreeMap<UserCommand, Option<u32>>,
    /// What the target has to restore, with journal IDs.
    restores: BTreeMap<Restore, Option<u32>>,
    /// Custom faults that were healed, but whose heal is not proven yet.
    healed: Vec<UserCommand>,
    /// The active custom faults that were proven.
    proven: BTreeSet<UserCommand>,
    /// Messages about custom faults that ended before their heal, for the next proof. They do not invalidate it: a
    /// command may kill a process to test its supervisor.
    ended_early: Vec<String>,
}

impl Reconciler {
    /// Creates a reconciler for healthy nodes. Without a journal (only in tests), nothing reverts the changes if the
    /// runner dies.
    pub fn new(
        target: Arc<dyn Target>,
        inventory: &Inventory,
        clock: Clock,
        journal: Option<Arc<Journal>>,
        run: String,
        guard: Option<PathBuf>,
    ) -> Reconciler {
        let nodes = inventory.ids().map(|id| (id.clone(), Default::default())).collect();
        let (active, generation) = (Mutex::default(), AtomicU64::new(0));
        let unmarked = CommandEnv { guard, ..Default::default() };
        let marked = CommandEnv { run: Some(run), ..unmarked.clone() };
        let commanded = Commanded::default();
        Reconciler {
            target,
            clock,
            journal,
            marked,
            unmarked,
            active,
            commanded,
            generation,
            nodes,
        }
    }

    fn commanded(&self) -> std::sync::MutexGuard<'_, BTreeMap<u32, Vec<NodeId>>> {
        self.commanded.lock().unwrap_or_else(|p| p.into_inner())
    }

    fn active(&self) -> std::sync::MutexGuard<'_, BTreeMap<u32, Effect>> {
        self.active.lock().unwrap_or_else(|p| p.into_inner())
    }

    /// The combined condition of all active faults on a node, except for those that it `refused`.
    fn condition(&self, node: &NodeId, refused: &BTreeSet<u32>) -> Condition {
        let active = self.active();
        let accepted = active.iter().filter(|(id, _)| !refused.contains(id));
        let mine = accepted.filter_map(|(_, e)| e.conditions.get(node)).cloned();
        mine.fold(Condition::default(), Condition::join)
    }

    /// Injects a fault and measures its effect.
    pub async fn inject(&self, id: u32, effect: Effect) -> Change {
        let nodes: Vec<NodeId> = effect.conditions.keys().cloned().collect();
        if effect.conditions.values().any(|condition| !condition.commands.is_empty()) {
            self.commanded().insert(id, effect.victims.clone());
        }
        self.active().insert(id, effect);
        self.change(&nodes, Some(id)).await
    }

    /// Names the nodes that an injected `scale` has removed, because only the controller decides on them. Returns
    /// other effects unchanged.
    pub fn observed(&self, mut effect: Effect) -> Effect {
        let scales = effect.conditions.values().any(|c| c.controller.replicas.is_some());
        if scales && !effect.victims.is_empty() {
            effect.victims = self.target.absent_nodes();
            let names: Vec<&str> = effect.victims.iter().map(NodeId::as_str).collect();
            if !names.is_empty() {
                effect.what = format!("{}, without {}", effect.what, names.join(", "));
            }
        }
        effect
    }

    /// Heals a fault, and measures that only the other active faults remain.
    pub async fn heal(&self, id: u32) -> Change {
        let effect = self.active().remove(&id);
        let nodes: Vec<NodeId> = effect.iter().flat_map(|e| e.conditions.keys().cloned()).collect();
        let change = self.change(&nodes, None).await;
        self.commanded().remove(&id);
        change
    }

    /// The IDs of the active faults.
    pub fn in_effect(&self) -> BTreeSet<u32> {
        self.active().keys().copied().collect()
    }

    /// `injected`: the ID of the fault that this change injects, if it does.
    async fn change(&self, nodes: &[NodeId], injected: Option<u32>) -> Change {
        let issued = self.clock.now();
        self.generation.fetch_add(1, Ordering::SeqCst);
        let applied = join_all(nodes.iter().map(|node| self.apply(node, injected))).await;
        let effective = self.clock.now();
        self.generation.fetch_add(1, Ordering::SeqCst);
        let failed: Vec<String> = applied.into_iter().filter_map(Result::err).collect();
        let (mut evidence, mut unproven, mut lapses) = (vec![], None, vec![]);
        for _ in 0..PROOFS_MAX {
            let before = self.generation.load(Ordering::SeqCst);
            (evidence, unproven) = self.prove(nodes, &mut lapses).await;
            if unproven.is_none() || self.generation.load(Ordering::SeqCst) == before {
                break;
            }
        }
        // After an error, the measurement cannot match the requested condition, so its result is ignored. Lapses are
        // kept over all measurements, because a repeated measurement does not invalidate them.
        let measured = unproven.filter(|_| failed.is_empty());
        let all: Vec<String> = failed.into_iter().chain(lapses).chain(measured).collect();
        unproven = (!all.is_empty()).then(|| all.join("; "));
        Change { issued, effective, measured: self.clock.now(), evidence, unproven }
    }

    async fn apply(&self, node: &NodeId, injected: Option<u32>) -> Result<(), String> {
        let Some(state) = self.nodes.get(node) else {
            return Err(format!("unknown node {node}"));
        };
        let mut applied = state.lock().await;
        let wanted = self.condition(node, &applied.refused);
        if applied.condition == wanted && !applied.failed {
            return Ok(());
        }
        let commands = self.apply_commands(&mut applied, &wanted).await;
        let target = self.apply_target(node, &mut applied, &wanted).await;
        applied.failed = target.is_err() || commands.is_err();
        match applied.failed {
            true => applied.refused.extend(injected),
            false => applied.condition = wanted,
        }
        target.and(commands)
    }

    /// Applies the condition to the target. The journal contains what the target has to restore, from before the
    /// change until after the restoration.
    async fn apply_target(
        &self,
        node: &NodeId,
        at: &mut Applied,
        wanted: &Condition,
    ) -> Result<(), String> {
        let restores = self.target.restores(node, wanted).await;
        for new in &restores {
            if !at.restores.contains_key(new) {
                let id = self.journaled(|j| j.before(new.clone().into()))?;
                at.restores.insert(new.clone(), id);
            }
        }
        self.target.apply(node, wanted).await.map_err(|e| e.to_string())?;
        let (open, gone) = std::mem::take(&mut at.restores)
            .into_iter()
            .partition(|(restore, _)| restores.contains(restore));
        at.restores = open;
        let gone: BTreeMap<Restore, Option<u32>> = gone;
        for id in gone.into_values().flatten() {
            self.journaled(|j| j.done(id).map(|()| 0))?;
        }
        Ok(())
    }

    /// Runs the `inject` commands of new custom faults and the `heal` commands of removed ones. The journal contains
    /// a fault's `heal` command before `inject` runs.
    async fn apply_commands(&self, at: &mut Applied, wanted: &Condition) -> Result<(), String> {
        let mut failures = vec![];
        let gone: Vec<UserCommand> =
            at.commands.keys().filter(|c| !wanted.commands.contains(*c)).cloned().collect();
        for gone in gone {
            if at.proven.remove(&gone) {
                let last = command::run(gone.prove.clone(), LAST_PROOF, self.unmarked.clone());
                if let Err(e @ CommandError::Failed { .. }) = last.await {
                    at.ended_early.push(format!("the fault ended early: before its heal, {e}"));
                }
            }
            match self.unmarked(&gone.heal).await {
                Ok(()) => {
                    if let Some(id) = at.commands.remove(&gone).flatten() {
                        self.journaled(|j| j.done(id).map(|()| 0))?;
                    }
                    at.healed.push(gone);
                }
                Err(e) => failures.push(e.to_string()), // its journal entry is retried later
            }
        }
        for new in &wanted.commands {
            if at.commands.contains_key(new) {
                continue;
            }
            let id = self.journaled(|j| j.before(Undo::Command(new.heal.clone())))?;
            at.commands.insert(new.clone(), id);
            let inject = new.inject.clone();
            let ran = command::run(inject, command::HEAL_LIMIT, self.marked.clone()).await;
            failures.extend(ran.err().map(|e| e.to_string()));
        }
        if failures.is_empty() { Ok(()) } else { Err(failures.join("; ")) }
    }

    async fn unmarked(&self, argv: &[String]) -> Result<(), CommandError> {
        command::run(argv.to_vec(), command::HEAL_LIMIT, self.unmarked.clone()).await
    }

    fn journaled(
        &self,
        write: impl FnOnce(&Journal) -> Result<u32, super::journal::JournalError>,
    ) -> Result<Option<u32>, String> {
        self.journal.as_deref().map(write).transpose().map_err(|e| e.to_string())
    }

    /// `lapses`: the lapses of earlier measurements. New ones are appended.
    async fn prove(
        &self,
        nodes: &[NodeId],
        lapses: &mut Vec<String>,
    ) -> (Vec<Evidence>, Option<String>) {
        let proofs = join_all(nodes.iter().map(|node| self.prove_one(node))).await;
        let (mut evidence, mut unproven) = (vec![], vec![]);
        for (node, Proof { measured, unproven: why, lapses: told }) in nodes.iter().zip(proofs) {
            lapses.extend(told.into_iter().map(|lapse| format!("{node}: {lapse}")));
            let of_node = |measured| Evidence { node: node.clone(), measured };
            evidence.extend(measured.into_iter().map(of_node));
            unproven.extend(why.map(|why| format!("{node}: {why}")));
        }
        (evidence, (!unproven.is_empty()).then(|| unproven.join("; ")))
    }

    async fn prove_target(&self, node: &NodeId) -> Proof {
        let late = || Proof {
            measured: vec![],
            lapses: vec![],
            unproven: Some(format!("the measurement did not end within {PROOF_LIMIT:?}")),
        };
        timeout(PROOF_LIMIT, self.target.prove(node)).await.unwrap_or_else(|_| late())
    }

    async fn prove_one(&self, node: &NodeId) -> Proof {
        let mut proof = self.prove_target(node).await;
        let Some(state) = self.nodes.get(node) else { return proof };
        let (condition, in_effect, healed, ended_early) = {
            let mut state = state.lock().await;
            let in_effect: Vec<UserCommand> = state.commands.keys().cloned().collect();
            let healed = std::mem::take(&mut state.healed);
            (state.condition.clone(), in_effect, healed, std::mem::take(&mut state.ended_early))
        };
        // A service that the command had stopped may need time to accept connections again.
        let until = Instant::now() + LISTENS_AGAIN;
        while !healed.is_empty() && proof.unproven.is_some() && Instant::now() < until {
            sleep(PROVE_AGAIN).await;
            proof = self.prove_target(node).await;
        }
        let Proof { mut measured, unproven: mut why, lapses } = proof;
        measured.extend(ended_early);
        for own in healed {
            let shown = command::quote(&own.prove);
            match self.unmarked(&own.prove).await {
                Ok(()) => {
                    why = why.or(Some(format!("`{shown}` reports that the fault is still active")))
                }
                Err(_) => measured.insert(0, format!("`{shown}` reports that the fault has ended")),
            }
        }
        let nothing_else = Condition { commands: BTreeSet::new(), ..condition }.is_healthy();
        if !in_effect.is_empty() && nothing_else {
            // The custom fault may be the reason why the node does not respond. Only its `prove` command decides.
            let told = why.take();
            measured.extend(told.filter(|told| !measured.iter().any(|own| told.contains(own))));
        }
        for own in in_effect {
            match self.unmarked(&own.prove).await {
                Ok(()) => {
                    let shown = command::quote(&own.prove);
                    measured.insert(0, format!("`{shown}` reports that the fault is active"));
                    state.lock().await.proven.insert(own);
                }
                Err(e) => why = why.or(Some(e.to_string())),
            }
        }
        Proof { measured, unproven: why, lapses }
    }
}

#[cfg(test)]
mod tests;
