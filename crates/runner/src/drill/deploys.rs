//! Injects and heals the fault `deploy`: adds the version to the conditions of its nodes one after the other, and
//! removes it in the same way.
//!
//! The fault counts from the start of its first step, because users feel each one. Local nodes and containers are
//! replaced within `Target::apply`. A controller of Kubernetes gets the conditions of all nodes together, and decides
//! on the order itself, so the drill only follows its rollout.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::commands::CommandRunner;
use super::context::Context;
use super::nodes::{NodeStates, Replacement};
use super::reconcile::Reconciler;
use super::subscribers::Audience;
use super::traffic::TrafficRecorder;
use crate::error::Abort;
use firedrill_core::condition::Version;
use firedrill_core::event::EventKind;
use firedrill_platform::versions::{RolloutError, RunningVersion};
use firedrill_platform::{Orchestrator, Target};
use firedrill_record::history::deploys::{DeployFact, DeployStep};
use firedrill_record::history::run::Stage;
use firedrill_record::history::{Change, Evidence, Time};
use firedrill_record::inventory::NodeId;
use firedrill_scenario::fault::{Deploy, Effect};

/// How often the nodes are examined during a pause or a controller's rollout.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The deploys of a drill.
pub(super) struct Deploys<'a> {
    context: &'a Context,
    target: &'a dyn Target,
    reconciler: &'a Reconciler,
    nodes: &'a NodeStates,
    /// Runs the migrations.
    commands: &'a CommandRunner<'a>,
    /// Its samples must not span two steps.
    traffic: &'a TrafficRecorder<'a>,
    /// New subscribers test each replaced node.
    audience: &'a Audience<'a>,
    /// Cancelled when the plan has ended. A rollout stops then.
    pub ending: CancellationToken,
    active: Mutex<BTreeMap<u32, Rollout>>,
    /// The deploys that have started, in order. Each has its nodes until it is healed.
    started: Mutex<Vec<(u32, Vec<NodeId>)>>,
}

/// A deploy in one direction.
struct Rollout {
    id: u32,
    spec: Deploy,
    /// It has the conditions of the nodes that have the version now.
    effect: Effect,
    is_rollback: bool,
    /// Whether a step has failed, or the drill has interrupted it.
    has_stopped: bool,
    evidence: Vec<Evidence>,
    unproven: Option<String>,
}

impl<'a> Deploys<'a> {
    pub fn new(
        commands: &'a CommandRunner<'a>,
        reconciler: &'a Reconciler,
        traffic: &'a TrafficRecorder<'a>,
        audience: &'a Audience<'a>,
    ) -> Deploys<'a> {
        let context = commands.context;
        let target = commands.target;
        let nodes = &*reconciler.states;
        let (ending, active, started) = Default::default();
        Deploys {
            context,
            target,
            reconciler,
            nodes,
            commands,
            traffic,
            audience,
            ending,
            active,
            started,
        }
    }

    fn has_controller(&self) -> bool {
        self.target.orchestrator().is_some()
    }

    async fn version(&self, node: &NodeId) -> Option<RunningVersion> {
        self.target.versions()?.version(node).await
    }

    fn record(&self, rollout: &Rollout, from: Time, fact: DeployFact) {
        let times = [from, self.context.now()];
        self.context.emit(EventKind::Deploy(DeployStep::new(
            rollout.id,
            rollout.is_rollback,
            times,
            fact,
        )));
    }

    /// Whether a deploy has failed, so that it is healed at once.
    pub fn has_stopped(&self, id: u32) -> bool {
        self.active.lock().get(&id).is_some_and(|rollout| rollout.has_stopped)
    }

    pub async fn inject(&self, id: u32, spec: Deploy, mut effect: Effect) -> Change {
        let nodes = effect.victims.clone();
        let mut planned = std::mem::take(&mut effect.conditions);
        let version = Version([(self.await_turn(id, &nodes).await, spec.release())].into());
        planned.values_mut().for_each(|condition| condition.version = version.clone());
        let issued = self.context.now();
        let batches = self.batches(&spec, nodes);
        let (is_rollback, has_stopped, evidence, unproven) = Default::default();
        let mut rollout =
            Rollout { id, spec, effect, is_rollback, has_stopped, evidence, unproven };
        // The drill heals only the faults that the reconciler knows.
        self.reconciler.update(id, rollout.effect.clone(), &[], true).await;
        self.migrate(&mut rollout).await;
        for (number, batch) in (1..).zip(&batches) {
            if self.ending.is_cancelled() && !rollout.has_stopped {
                rollout.unproven = Some("the drill ended during the rollout".into());
                rollout.has_stopped = true;
            }
            if rollout.has_stopped {
                break;
            }
            rollout.effect.conditions.extend(batch.iter().filter_map(|n| planned.remove_entry(n)));
            self.replace(&mut rollout, batch).await;
            self.pause(&mut rollout, number < batches.len()).await;
        }
        let change = rollout.change([issued, issued, self.context.now()]);
        self.active.lock().insert(id, rollout);
        change
    }

    /// Returns the position of a deploy. A controller has only one earlier revision for the journal, so its deploys
    /// wait for each other.
    async fn await_turn(&self, id: u32, nodes: &[NodeId]) -> u32 {
        loop {
            {
                let mut started = self.started.lock();
                let mut busy = started.iter().flat_map(|(_, others)| others);
                let waits = self.has_controller() && busy.any(|node| nodes.contains(node));
                if !waits || self.ending.is_cancelled() {
                    started.push((id, nodes.to_vec()));
                    return started.len() as u32;
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// The nodes that are replaced together, in order.
    fn batches(&self, spec: &Deploy, nodes: Vec<NodeId>) -> Vec<Vec<NodeId>> {
        let is_together = spec.at_once || self.has_controller();
        let size = if is_together { nodes.len().max(1) } else { 1 };
        nodes.chunks(size).map(<[NodeId]>::to_vec).collect()
    }

    async fn migrate(&self, rollout: &mut Rollout) {
        let nodes = rollout.effect.victims.clone();
        let purpose = self.commands.purpose(Stage::Migration, &nodes);
        for step in rollout.spec.before.clone().into_iter().flat_map(|steps| steps.0) {
            let from = self.context.now();
            let Some(result) = self.commands.run_step(&step, purpose, &self.ending).await else {
                rollout.unproven = Some(Abort::Interrupted.to_string());
                rollout.has_stopped = true;
                return;
            };
            let error = result.err().map(|error| error.to_string());
            rollout.has_stopped = error.is_some();
            self.record(rollout, from, DeployFact::Migration { name: step.name(), error });
            if rollout.has_stopped {
                return;
            }
        }
    }

    /// Applies the rollout's conditions to these nodes, and waits until they are ready.
    async fn replace(&self, rollout: &mut Rollout, nodes: &[NodeId]) {
        self.review(Some(nodes)).await;
        self.nodes.replaced.lock().retain(|node, _| !nodes.contains(node));
        let before = join_all(nodes.iter().map(|node| self.version(node))).await;
        let mut before: BTreeMap<_, _> = nodes.iter().zip(before).collect();
        let from = self.context.now();
        let effect = rollout.effect.clone();
        let is_new = !rollout.is_rollback;
        let mut change = self.reconciler.update(rollout.id, effect.clone(), nodes, is_new).await;
        // A rollback is not proven after a change by another manager, but its controller still replaces the pods.
        let is_proven = change.unproven.is_none();
        if (is_proven || !is_new)
            && let Some(controller) = self.target.orchestrator()
        {
            self.follow_controller(controller, rollout, from, &mut before).await;
            if is_proven && !(rollout.has_stopped && is_new) {
                change = self.reconciler.update(rollout.id, effect, nodes, is_new).await;
            }
        }
        if !self.has_controller() {
            for (node, before) in before {
                let is_running = self.reconciler.is_running(node);
                let failure = self.target.failure(node).await;
                let fact = match (failure, self.version(node).await) {
                    (Some(cause), _) if change.unproven.is_some() => {
                        DeployFact::NotReady { node: node.clone(), cause }
                    }
                    _ if !is_running => DeployFact::Deferred { node: node.clone() },
                    (_, Some(after)) if change.unproven.is_none() => {
                        self.note_replaced(rollout, node, before, after)
                    }
                    _ => continue,
                };
                if matches!(fact, DeployFact::NotReady { .. }) {
                    // The step has the cause and the log.
                    change.unproven = Some(format!("{node} did not become ready"));
                }
                let step = DeployStep::new(rollout.id, !is_new, [from, change.effective], fact);
                self.context.emit(EventKind::Deploy(step));
            }
        }
        rollout.evidence.extend(change.evidence);
        rollout.has_stopped |= change.unproven.is_some();
        rollout.unproven = rollout.unproven.take().or(change.unproven);
    }

    fn note_replaced(
        &self,
        rollout: &Rollout,
        node: &NodeId,
        before: Option<RunningVersion>,
        after: RunningVersion,
    ) -> DeployFact {
        self.nodes.replaced.lock().insert(node.clone(), rollout.replacement());
        self.audience.test_restored(std::slice::from_ref(node));
        let is_same = before.as_ref().is_some_and(|old| old.fingerprint == after.fingerprint);
        let node = node.clone();
        let before = before.map(|old| old.name);
        DeployFact::Replaced { node, before, after: after.name, is_same }
    }

    /// Records each node that the controller replaces, until it is done.
    async fn follow_controller(
        &self,
        controller: &dyn Orchestrator,
        rollout: &mut Rollout,
        mut from: Time,
        waiting: &mut BTreeMap<&NodeId, Option<RunningVersion>>,
    ) {
        let (Some(first), is_new) = (waiting.keys().next().copied(), !rollout.is_rollback) else {
            return;
        };
        waiting.retain(|_, before| before.as_ref().is_none_or(|old| old.is_deployed != is_new));
        let mut end = controller.await_rollout(first);
        let result = loop {
            let result = tokio::select! {
                biased;
                result = &mut end => Some(result),
                () = self.ending.cancelled(), if is_new => {
                    rollout.unproven = Some("the drill ended during the rollout".into());
                    rollout.has_stopped = true;
                    return;
                }
                () = sleep(POLL_INTERVAL) => None,
            };
            let count = waiting.len();
            for node in waiting.keys().copied().collect::<Vec<_>>() {
                let after = self.version(node).await.filter(|v| v.is_deployed == is_new);
                let Some(after) = after else { continue };
                let fact = self.note_replaced(rollout, node, waiting.remove(node).flatten(), after);
                self.record(rollout, from, fact);
            }
            from = if waiting.len() < count { self.context.now() } else { from };
            if let Some(result) = result {
                break result;
            }
        };
        rollout.has_stopped |= result.is_err();
        match result {
            Ok(()) => self.record(rollout, from, DeployFact::Settled),
            Err(RolloutError::NotReady(node, cause)) => {
                rollout.unproven = Some(format!("{node} did not become ready"));
                self.record(rollout, from, DeployFact::NotReady { node, cause });
            }
            Err(RolloutError::Other(error)) => rollout.unproven = Some(error.to_string()),
        }
    }

    /// Waits after a replacement. A node that dies meanwhile stops the rollout. `is_mixed`: other nodes follow.
    async fn pause(&self, rollout: &mut Rollout, is_mixed: bool) {
        let from = self.context.now();
        let pause = rollout.spec.pause();
        self.traffic.end_sample().await;
        let has_died = || {
            let dead = self.nodes.dead.lock().clone();
            let own = rollout.replacement();
            self.nodes.replaced.lock().iter().any(|(node, by)| *by == own && dead.contains(node))
        };
        let is_over = || rollout.has_stopped || self.ending.is_cancelled() || has_died();
        while self.context.now() < from + pause && !is_over() {
            sleep(POLL_INTERVAL.min((from + pause).since(self.context.now()))).await;
        }
        let has_died = has_died();
        let is_complete = !is_over();
        rollout.has_stopped |= has_died;
        if is_mixed && is_complete && !pause.is_zero() {
            self.traffic.end_sample().await;
            self.record(rollout, from, DeployFact::Pause);
        }
    }

    /// Records the nodes that have failed since their replacement. Called before they are replaced again, and for all
    /// nodes (`None`) before each other fault and after the load.
    pub async fn review(&self, only: Option<&[NodeId]>) {
        let deploys: Vec<_> = self.started.lock().iter().map(|(id, _)| *id).collect();
        let is_calm = self.reconciler.active_faults().iter().all(|id| deploys.contains(id));
        let mut all = self.nodes.replaced.lock().clone();
        all.retain(|node, _| only.is_none_or(|only| only.contains(node)));
        for (node, by) in all {
            // Other cases judge a node that another fault may have ended.
            let is_excused = self.nodes.is_excused(&node);
            if by.is_disturbed && (!is_calm || is_excused || self.nodes.is_dead(&node)) {
                continue;
            }
            if let Some(cause) = self.target.failure(&node).await {
                self.nodes.replaced.lock().remove(&node);
                self.context.emit(by.event(self.context.now(), DeployFact::Died { node, cause }));
            }
        }
    }

    /// Notes that a fault starts which may disturb the replaced nodes.
    pub async fn disturb(&self) {
        self.review(None).await;
        self.nodes.replaced.lock().values_mut().for_each(|by| by.is_disturbed = true);
    }

    /// Heals a fault, if it is a deploy.
    pub async fn heal(&self, id: u32) -> Option<Change> {
        let mut rollout = self.active.lock().remove(&id)?;
        let issued = self.context.now();
        let has_failed = rollout.has_stopped;
        rollout.is_rollback = true;
        rollout.has_stopped = false;
        rollout.unproven = None;
        let mut nodes = rollout.effect.victims.clone();
        nodes.retain(|node| {
            (rollout.spec.rollback || has_failed) && rollout.effect.conditions.contains_key(node)
        });
        // Nodes that are down return first, so that others keep serving.
        nodes.rotate_right(usize::from(has_failed && !rollout.effect.conditions.is_empty()));
        nodes.sort_by_key(|node| !self.nodes.is_dead(node));
        let batches = self.batches(&rollout.spec, nodes);
        for (number, batch) in (1..).zip(&batches) {
            // After a failure, replacing further nodes would only cause an outage. After the end of the plan, a system
            // that the drill has started is removed anyway.
            if rollout.has_stopped && !has_failed
                || self.ending.is_cancelled() && !self.has_controller()
            {
                break;
            }
            rollout.effect.conditions.retain(|node, _| !batch.contains(node));
            self.replace(&mut rollout, batch).await;
            if number < batches.len() && !has_failed {
                self.pause(&mut rollout, true).await;
            }
        }
        let effective = self.context.now();
        if rollout.evidence.is_empty() && rollout.unproven.is_none() {
            let proof = self
                .reconciler
                .update(id, rollout.effect.clone(), &rollout.effect.victims, false)
                .await;
            rollout.evidence = proof.evidence;
            rollout.unproven = proof.unproven;
        }
        let change = rollout.change([issued, effective, self.context.now()]);
        self.reconciler.keep(id);
        self.started
            .lock()
            .iter_mut()
            .filter(|(other, _)| *other == id)
            .for_each(|own| own.1.clear());
        Some(change)
    }
}

impl Rollout {
    fn replacement(&self) -> Replacement {
        Replacement { fault: self.id, is_rollback: self.is_rollback, is_disturbed: false }
    }

    fn change(&mut self, [issued, effective, measured]: [Time; 3]) -> Change {
        let evidence = std::mem::take(&mut self.evidence);
        let unproven = self.unproven.clone();
        Change { issued, effective, measured, evidence, unproven }
    }
}

#[cfg(test)]
mod tests;
