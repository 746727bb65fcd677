//! Applies the active faults to the nodes, and measures the result.
//!
//! The reconciler stores the effects of all active faults. Injecting or healing a fault changes this set, sends the
//! complete new condition to every affected node, and then measures. Only one change at a time is applied to a node,
//! always with the latest condition. Changes may therefore overlap in any order; a change that had to wait may find
//! its work already done.
//!
//! Applying and proving are two steps: a link is cut at both ends, and can be measured only after both have changed.
//! The fault starts when the last node has changed. The record has the whole interval from `issued` to `effective`, and
//! reports give its length as the resolution of their figures. If another change interferes with a proof, the
//! reconciler measures again. It also runs the user's own fault commands, because they are the same on every target.
//!
//! Invariant: if a node refuses an injection, no later change applies that fault to the node.

mod custom;
mod failbacks;
mod fences;

use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::{OptionFuture, join_all};
use tokio::time::{Instant, sleep, timeout};

use super::context::Context;
use super::exit_trap::ExitTrap;
use super::nodes::NodeStates;
use crate::error::{ApplyError, JournalError};
use crate::journal::{Journal, Undo};
use firedrill_agent::disks::protocol::Order;
use firedrill_core::condition::{Condition, UserCommand};
use firedrill_host::command::{self, CommandEnv};
use firedrill_platform::{Proof, Restore, Target, TargetError};
use firedrill_record::history::{Change, Evidence};
use firedrill_record::inventory::{Inventory, NodeId};
use firedrill_scenario::fault::Effect;
use firedrill_workload::Clock;

/// How often to measure, if other changes interfere with the measurement.
const PROOFS_MAX: u32 = 5;
/// Timeout of a measurement, so that an unresponsive target does not block the drill.
const PROOF_LIMIT: Duration = Duration::from_secs(60);
/// How long a custom fault or its heal may take to show: in its `prove`, or in a node that accepts connections.
const RESTART_LIMIT: Duration = Duration::from_secs(10);
/// Pause between two measurements during this time.
const PROOF_INTERVAL: Duration = Duration::from_millis(100);

/// Applies conditions to nodes.
pub(super) struct Reconciler {
    target: Arc<dyn Target>,
    clock: Clock,
    stop: tokio_util::sync::CancellationToken,
    journal: Option<Arc<Journal>>,
    /// Environment of the user's `inject` commands: their processes are marked as part of the run.
    marked: CommandEnv,
    /// The heals of the active custom faults in containers, in case the runner dies.
    traps: Mutex<BTreeMap<UserCommand, ExitTrap>>,
    active: Mutex<BTreeMap<u32, Effect>>,
    /// The healed faults whose failback has not ended.
    failing_back: Mutex<BTreeMap<u32, Effect>>,
    /// The faults that have ended, and whose versions stay.
    kept: Mutex<BTreeSet<u32>>,
    pub states: Arc<NodeStates>,
    /// The distances to other zones, which only the target sees.
    distances: Mutex<BTreeMap<NodeId, Condition>>,
    /// Incremented when a change starts and when it takes effect. A measurement is valid only if the value did not
    /// change meanwhile.
    generation: AtomicU64,
    nodes: BTreeMap<NodeId, tokio::sync::Mutex<Applied>>,
    /// Keeps the orders for stalls in order.
    stall_turn: tokio::sync::Mutex<()>,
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
    /// Those whose `inject` still runs.
    injecting: BTreeSet<UserCommand>,
    /// What the target has to restore, with journal IDs.
    restores: BTreeMap<Restore, Option<u32>>,
    /// Custom faults that were healed, but whose heal is not proven yet.
    healed: Vec<UserCommand>,
    /// Those whose proof waits for their failback.
    postponed: Vec<UserCommand>,
    /// The active custom faults that were proven.
    proven: BTreeSet<UserCommand>,
    /// Messages about custom faults that ended before their heal, for the next proof. They do not invalidate it: a
    /// command may kill a process to test its supervisor.
    ended_early: Vec<String>,
}

impl Applied {
    /// Returns the custom faults for the next proof. Only the active ones remain for later proofs.
    fn take_pending_proofs(&mut self) -> PendingProofs {
        let mut active = vec![];
        for custom in self.commands.keys() {
            if !self.injecting.contains(custom) {
                let is_new = !self.failed && !self.proven.contains(custom);
                active.push(ActiveCommand { custom: custom.clone(), is_new });
            }
        }
        let other_faults = Condition {
            commands: BTreeSet::new(),
            version: Default::default(),
            ..self.condition.clone()
        };
        PendingProofs {
            active,
            healed: std::mem::take(&mut self.healed),
            ended_early: std::mem::take(&mut self.ended_early),
            has_other_faults: !other_faults.is_healthy(),
        }
    }
}

/// The custom faults of a node that a proof has to cover.
struct PendingProofs {
    active: Vec<ActiveCommand>,
    healed: Vec<UserCommand>,
    /// See [`Applied::ended_early`].
    ended_early: Vec<String>,
    /// Whether the node also has faults that are not custom.
    has_other_faults: bool,
}

/// A custom fault whose `inject` has ended.
struct ActiveCommand {
    custom: UserCommand,
    /// Whether it may still take time to show: it was never proven, and the last change did not fail.
    is_new: bool,
}

impl Reconciler {
    /// Creates a reconciler for healthy nodes.
    pub fn new(
        context: &Context,
        target: Arc<dyn Target>,
        inventory: &Inventory,
        states: Arc<NodeStates>,
    ) -> Reconciler {
        Reconciler {
            target,
            clock: context.clock,
            stop: context.stop.soft.clone(),
            journal: context.journal.clone(),
            marked: context.command_env(&context.run),
            traps: Mutex::default(),
            active: Mutex::default(),
            failing_back: Mutex::default(),
            kept: Mutex::default(),
            distances: Mutex::default(),
            states,
            generation: AtomicU64::new(0),
            nodes: inventory.ids().map(|id| (id.clone(), Default::default())).collect(),
            stall_turn: Default::default(),
        }
    }

    fn active(&self) -> parking_lot::MutexGuard<'_, BTreeMap<u32, Effect>> {
        self.active.lock()
    }

    /// The combined condition of all active faults on a node, except for those that it `refused`.
    fn condition(&self, node: &NodeId, refused: &BTreeSet<u32>) -> Condition {
        let active = self.active();
        let accepted = active.iter().filter(|(id, _)| !refused.contains(id));
        let conditions = accepted.filter_map(|(_, e)| e.conditions.get(node)).cloned();
        conditions.fold(self.fence_of(node), Condition::join)
    }

    /// Whether no active fault has paused or ended the node.
    pub fn is_running(&self, node: &NodeId) -> bool {
        self.condition(node, &BTreeSet::new()).life == Condition::default().life
    }

    /// Whether no active fault affects the node, whatever its version.
    pub fn is_healthy(&self, node: &NodeId) -> bool {
        Condition { version: Default::default(), ..self.condition(node, &BTreeSet::new()) }
            .is_healthy()
    }

    /// Whether an active fault delays or fails the syncs of the node.
    pub fn is_stalled(&self, node: &NodeId) -> bool {
        !self.condition(node, &BTreeSet::new()).drive.stall.is_healthy()
    }

    /// The nodes whose system calls an agent may follow for an active fault.
    pub fn traced_nodes(&self, id: u32) -> Vec<NodeId> {
        let active = self.active();
        let conditions = active.get(&id).into_iter().flat_map(|effect| &effect.conditions);
        let traced = conditions.filter(|(_, one)| one.is_stalled() || !one.clock.is_none());
        traced.map(|(node, _)| node.clone()).collect()
    }

    /// Runs a step, and injects a fault if it succeeds. No other change reaches the fault's nodes in between.
    pub async fn inject_after<T, E>(
        &self,
        id: u32,
        effect: Effect,
        step: impl Future<Output = Result<T, E>>,
    ) -> Result<(T, Change), E> {
        let mut locks = vec![];
        for state in effect.conditions.keys().filter_map(|node| self.nodes.get(node)) {
            locks.push(state.lock().await);
        }
        let is_stalled = effect.conditions.keys().any(|node| self.is_stalled(node));
        let stalls = OptionFuture::from(is_stalled.then(|| self.stall_turn.lock())).await;
        let output = step.await?;
        self.active().insert(id, effect.clone());
        drop((locks, stalls));
        Ok((output, self.inject(id, effect).await))
    }

    /// Describes how a node is down, if it may be.
    async fn excuse(&self, node: &NodeId) -> Option<String> {
        let failure = self.states.is_excused(node).then(|| self.target.failure(node))?.await?;
        failure.split(';').next().map(String::from)
    }

    /// Injects a fault and measures its effect.
    pub async fn inject(&self, id: u32, effect: Effect) -> Change {
        let nodes: Vec<NodeId> = effect.conditions.keys().cloned().collect();
        let is_custom = effect.conditions.values().any(|condition| !condition.commands.is_empty());
        if is_custom {
            self.states.command_targets.lock().insert(id, effect.victims.clone());
        }
        let silent = effect.conditions.iter().filter(|(_, condition)| condition.is_silent);
        let silent: Vec<NodeId> = silent.map(|(node, _)| node.clone()).collect();
        self.active().insert(id, effect);
        // No node may see another one die, and tell the survivors.
        let issued = self.clock.now();
        let are_silent = self.set_silent(&silent, true).await;
        let silent_at = self.clock.now();
        let mut change = Change { issued, ..self.change(&nodes, Some(id)).await };
        if are_silent && !silent.is_empty() && silent == nodes {
            change.effective = silent_at; // no caller notices the rest
        }
        if is_custom
            && change.unproven.is_none()
            && change.measured.since(change.effective) > 5 * PROOF_INTERVAL
        {
            change.effective = change.measured; // its `prove` has succeeded only now
        }
        change
    }

    /// Silences nodes ahead of their conditions, or ends that. Returns whether all are silent now. The conditions
    /// repeat it, and report its errors.
    pub async fn set_silent(&self, nodes: &[NodeId], is_silent: bool) -> bool {
        let Some(network) = self.target.network() else { return false };
        let results = join_all(nodes.iter().map(|node| network.set_silent(node, is_silent))).await;
        results.iter().all(|result| matches!(result, Ok(true)))
    }

    /// Sets the effect of a fault that proceeds in steps, and applies it to the nodes of this step.
    pub async fn update(&self, id: u32, effect: Effect, nodes: &[NodeId], adds: bool) -> Change {
        self.active().insert(id, effect);
        self.change(nodes, adds.then_some(id)).await
    }

    /// Applies conditions that are no faults, until the target stops.
    pub async fn hold(&self, conditions: BTreeMap<NodeId, Condition>) -> Result<(), ApplyError> {
        let nodes: Vec<_> = conditions.keys().cloned().collect();
        self.active().insert(u32::MAX, Effect { what: String::new(), victims: vec![], conditions });
        self.keep(u32::MAX);
        join_all(nodes.iter().map(|node| self.apply(node, None))).await.into_iter().collect()
    }

    /// Replaces the distances between zones, and measures them. `None`: there neither are nor were any.
    pub async fn set_distances(&self, new: BTreeMap<NodeId, Condition>) -> Option<Change> {
        let mut all = std::mem::replace(&mut *self.distances.lock(), new.clone());
        all.extend(new);
        let nodes: Vec<_> = all.into_keys().collect();
        nodes.first()?;
        for state in nodes.iter().filter_map(|node| self.nodes.get(node)) {
            state.lock().await.failed = true; // so that its condition is applied again
        }
        Some(self.change(&nodes, None).await)
    }

    /// Ends a fault, and leaves its nodes as they are.
    pub fn keep(&self, id: u32) {
        self.kept.lock().insert(id);
    }

    /// Names the nodes that an injected `scale` has removed, because only the controller decides on them. Returns
    /// other effects unchanged.
    pub fn observed(&self, mut effect: Effect) -> Effect {
        let scales = effect.conditions.values().any(|c| c.controller.replicas.is_some());
        if let Some(platform) = self.target.orchestrator()
            && scales
            && !effect.victims.is_empty()
        {
            effect.victims = platform.absent_nodes();
            effect.victims.retain(|node| effect.conditions.contains_key(node));
            let names: Vec<&str> = effect.victims.iter().map(NodeId::as_str).collect();
            if !names.is_empty() {
                effect.what = format!("{}, without {}", effect.what, names.join(", "));
            }
        }
        effect
    }

    /// The current zones of the nodes, if the platform may have moved them.
    pub fn moved_zones(&self) -> BTreeMap<NodeId, String> {
        self.target.orchestrator().map(|platform| platform.zones()).unwrap_or_default()
    }

    /// Heals a fault, and measures that only the other active faults remain.
    pub async fn heal(&self, id: u32) -> Change {
        let effect = self.active().remove(&id);
        let nodes: Vec<NodeId> = effect.iter().flat_map(|e| e.conditions.keys().cloned()).collect();
        let change = self.change(&nodes, None).await;
        self.states.command_targets.lock().remove(&id);
        change
    }

    /// The IDs of the active faults.
    pub fn active_faults(&self) -> BTreeSet<u32> {
        &self.active().keys().copied().collect::<BTreeSet<_>>() - &self.kept.lock()
    }

    /// The victims of the active faults.
    pub fn victims(&self) -> BTreeSet<NodeId> {
        let faults = self.active_faults();
        let active = self.active();
        let effects = faults.iter().filter_map(|id| active.get(id));
        effects.flat_map(|effect| effect.victims.iter().cloned()).collect()
    }

    /// `injected`: the ID of the fault that this change injects, if it does.
    async fn change(&self, nodes: &[NodeId], injected: Option<u32>) -> Change {
        let issued = self.clock.now();
        self.generation.fetch_add(1, Ordering::SeqCst);
        let applied = join_all(nodes.iter().map(|node| self.apply(node, injected))).await;
        let effective = self.clock.now();
        self.generation.fetch_add(1, Ordering::SeqCst);
        let mut failed: Vec<String> =
            applied.into_iter().filter_map(Result::err).map(|e| e.to_string()).collect();
        failed.dedup(); // a site fails for all its nodes
        let mut evidence = vec![];
        let mut unproven = None;
        let mut lapses = vec![];
        for _ in 0..PROOFS_MAX {
            let before = self.generation.load(Ordering::SeqCst);
            (evidence, unproven) = self.prove(nodes, &mut lapses).await;
            if unproven.is_none() || self.generation.load(Ordering::SeqCst) == before {
                break;
            }
        }
        // After an error, the measurement cannot match the requested condition, so its result is ignored. Lapses are
        // kept over all measurements, because a repeated measurement does not invalidate them.
        if !failed.is_empty() {
            unproven = None;
        }
        let all: Vec<String> = failed.into_iter().chain(lapses).chain(unproven).collect();
        unproven = (!all.is_empty()).then(|| all.join("; "));
        Change { issued, effective, measured: self.clock.now(), evidence, unproven }
    }

    async fn apply(&self, node: &NodeId, injected: Option<u32>) -> Result<(), ApplyError> {
        let Some(state) = self.nodes.get(node) else {
            return Err(ApplyError::UnknownNode(node.clone()));
        };
        self.apply_stall(node).await?;
        let mut applied = state.lock().await;
        let desired = self.condition(node, &applied.refused);
        if applied.condition == desired && !applied.failed {
            return Ok(());
        }
        let mut failures = self.heal_commands(&mut applied, &desired).await?;
        let new: Vec<_> = desired
            .commands
            .into_iter()
            .filter(|new| !applied.commands.contains_key(new))
            .collect();
        for new in &new {
            let entry = self.journal_heal(new).await?;
            applied.commands.insert(new.clone(), entry);
            applied.injecting.insert(new.clone());
        }
        for new in new {
            drop(applied); // the heal of another fault must not wait for a long command
            let result = self.run_inject(&new).await;
            failures.extend(result.err().map(Into::into));
            applied = state.lock().await;
            applied.injecting.remove(&new);
        }
        let commands =
            if failures.is_empty() { Ok(()) } else { Err(ApplyError::Commands(failures)) };
        let desired = self.condition(node, &applied.refused);
        let target = self.apply_target(node, &mut applied, &desired).await;
        applied.failed = target.is_err() || commands.is_err();
        if applied.failed {
            applied.refused.extend(injected)
        } else {
            applied.condition = desired;
        }
        target.and(commands)
    }

    /// Does not wait for another change of the node, which may itself be waiting for the disk.
    async fn apply_stall(&self, node: &NodeId) -> Result<(), ApplyError> {
        let Some(disks) = self.target.disks() else { return Ok(()) };
        let _turn = self.stall_turn.lock().await;
        let stall = self.condition(node, &BTreeSet::new()).drive.stall;
        Ok(disks.request(Order::Stall(node.clone(), stall)).await.map(drop)?)
    }

    /// Applies the condition to the target. The journal contains what the target has to restore, from before the
    /// change until after the restoration.
    async fn apply_target(
        &self,
        node: &NodeId,
        applied: &mut Applied,
        desired: &Condition,
    ) -> Result<(), ApplyError> {
        let mut desired = desired.clone();
        if let Some(distances) = self.distances.lock().get(node) {
            desired.links.add_distances(&distances.links);
        }

        let restores = self.target.restores(node, &desired).await;
        let new: Vec<Restore> =
            restores.iter().filter(|new| !applied.restores.contains_key(new)).cloned().collect();
        let entries: Vec<Undo> = new.iter().cloned().map(Undo::from).collect();
        // Without a journal, there are no IDs.
        let mut ids = self.record(entries).await?.into_iter();
        for restore in new {
            applied.restores.insert(restore, ids.next());
        }

        if let Err(error) = self.target.apply(node, &desired).await {
            if self.excuse(node).await.is_none() {
                return Err(error.into());
            }
            if matches!(error, TargetError::SiteGone(_)) {
                return Ok(()); // nothing was restored
            }
        }

        // The target has restored everything that the new condition does not need.
        let (open, restored): (BTreeMap<_, _>, BTreeMap<_, _>) =
            std::mem::take(&mut applied.restores)
                .into_iter()
                .partition(|(restore, _)| restores.contains(restore));
        applied.restores = open;
        for id in restored.into_values().flatten() {
            self.done(id)?;
        }
        Ok(())
    }

    /// Returns the IDs of the changes in the journal, if there is one.
    async fn record(&self, changes: Vec<Undo>) -> Result<Vec<u32>, JournalError> {
        let Some(journal) = &self.journal else { return Ok(vec![]) };
        journal.record(changes).await
    }

    fn done(&self, id: u32) -> Result<(), JournalError> {
        self.journal.as_ref().map_or(Ok(()), |journal| journal.done(id))
    }

    /// `lapses`: the lapses of earlier measurements. New ones are appended.
    async fn prove(
        &self,
        nodes: &[NodeId],
        lapses: &mut Vec<String>,
    ) -> (Vec<Evidence>, Option<String>) {
        let proofs = join_all(nodes.iter().map(|node| self.prove_one(node))).await;
        let mut evidence = vec![];
        let mut unproven = vec![];
        for (node, Proof { measured, unproven: why, lapses: new_lapses }) in
            nodes.iter().zip(proofs)
        {
            lapses.extend(new_lapses.into_iter().map(|lapse| format!("{node}: {lapse}")));
            let of_node = |measured| Evidence { node: node.clone(), measured };
            evidence.extend(measured.into_iter().map(of_node));
            unproven.extend(why.map(|why| format!("{node}: {why}")));
        }
        (evidence, (!unproven.is_empty()).then(|| unproven.join("; ")))
    }

    async fn prove_target(&self, node: &NodeId) -> Proof {
        let timed_out = || Proof {
            measured: vec![],
            lapses: vec![],
            unproven: Some(format!("the measurement did not end within {PROOF_LIMIT:?}")),
        };
        let proof = timeout(PROOF_LIMIT, self.target.prove(node)).await;
        let proof = proof.unwrap_or_else(|_| timed_out());
        let is_doubtful = proof.unproven.is_some() || !proof.lapses.is_empty();
        match OptionFuture::from(is_doubtful.then(|| self.excuse(node))).await.flatten() {
            Some(failure) => Proof { measured: vec![failure], unproven: None, lapses: vec![] },
            None => proof,
        }
    }

    /// Measures a node through the target, and runs the `prove` commands of its healed and active custom faults.
    async fn prove_one(&self, node: &NodeId) -> Proof {
        let mut proof = self.prove_target(node).await;
        let Some(state) = self.nodes.get(node) else { return proof };
        let PendingProofs { active, healed, ended_early, has_other_faults } =
            state.lock().await.take_pending_proofs();

        // A service that the command had stopped may need time to accept connections again.
        let until = Instant::now() + RESTART_LIMIT;
        while !healed.is_empty() && proof.unproven.is_some() && Instant::now() < until {
            sleep(PROOF_INTERVAL).await;
            proof = self.prove_target(node).await;
        }
        proof.measured.extend(ended_early);
        for custom in healed {
            self.prove_custom_heal(state, custom, until, &mut proof).await;
        }

        // The custom fault may be the reason why the node does not respond. Only its `prove` command decides.
        if !active.is_empty()
            && !has_other_faults
            && let Some(reason) = proof.unproven.take()
            && !proof.measured.iter().any(|text| reason.contains(text))
        {
            proof.measured.push(reason);
        }
        for ActiveCommand { custom, is_new } in active {
            let deadline = if is_new { until } else { Instant::now() };
            self.prove_custom_fault(state, custom, deadline, &mut proof).await;
        }
        proof
    }

    /// Adds to `proof` whether a healed custom fault has ended by `until`.
    async fn prove_custom_heal(
        &self,
        state: &tokio::sync::Mutex<Applied>,
        custom: UserCommand,
        until: Instant,
        proof: &mut Proof,
    ) {
        let line = command::quote(&custom.prove);
        let is_active = self.await_proof(&custom, false, until).await.is_ok();
        if !is_active {
            proof.measured.insert(0, format!("`{line}` reports that the fault has ended"));
        } else if self.awaits_failback(&custom) {
            let text = format!("`{line}` still reports the fault before the failback");
            proof.measured.insert(0, text);
            state.lock().await.postponed.push(custom);
            proof.unproven = None;
        } else {
            // A lapse, because a repeated measurement does not run the command again.
            proof.lapses.push(format!("`{line}` reports that the fault is still active"));
        }
    }

    /// Adds to `proof` whether an active custom fault is in effect by `until`.
    async fn prove_custom_fault(
        &self,
        state: &tokio::sync::Mutex<Applied>,
        custom: UserCommand,
        until: Instant,
        proof: &mut Proof,
    ) {
        if custom.is_event() {
            // If it had failed, the change would have no proof.
            proof.measured.insert(0, format!("`{}` has ended", command::quote(&custom.inject)));
            return;
        }
        if let Err(error) = self.await_proof(&custom, true, until).await {
            proof.unproven.get_or_insert_with(|| error.to_string());
            return;
        }
        let line = command::quote(&custom.prove);
        proof.measured.insert(0, format!("`{line}` reports that the fault is active"));
        state.lock().await.proven.insert(custom);
    }
}

#[cfg(test)]
mod tests;
