//! Lets one pod go through what it would if its machine had died, without touching the machine or its other pods.
//!
//! | from | the pod | by |
//! |---|---|---|
//! | the injection | is silent and halted, but ready | its agent drops all traffic, and answers the kubelet's probes |
//! | the grace period | is not ready, and its processes are dead | invalid images (`changes::images`), and SIGKILL |
//! | its toleration | is replaced, if its owner would do that | a forced deletion |
//! | the heal | starts again | its own images |
//!
//! A pod that must not be replaced starts in the second row, and skips the third.
//!
//! The kubelet answers an invalid image with the container's `preStop` hook. So a container whose hook is a sleep gets
//! its image that much earlier. When the kubelet wakes up, all containers are dead, and it runs no further hook.
//!
//! Invariant: the processes of a silent pod are dead, and their sockets are gone, before its silence ends.

use std::sync::Arc;
use std::time::Duration;

use futures::future::{OptionFuture, join_all};
use tokio::time::{Instant, sleep_until, timeout};

use crate::changes::images::{self, Extent};
use crate::error::{ChangeError, NodeError};
use crate::faults::confinement::machine_addresses;
use crate::faults::termination::kill_init_process;
use crate::nodes::context::Context;
use crate::nodes::held_pod::{HeldPod, Phase};
use crate::nodes::member::{Member, NodeState, SETTLE_TIMEOUT};
use crate::objects::pod::PodState;
use crate::objects::pod_loss::replaces_evicted_pod;
use firedrill_agent::control::ProcessAgent;
use firedrill_agent::network::protocol::{KubeletProbes, Order as NetworkOrder};
use firedrill_agent::node_process::protocol::Order;
use firedrill_core::condition::{Condition, Life};
use firedrill_platform::TargetError;
use firedrill_record::history::NodeEventKind;
use firedrill_record::history::cluster::{ClusterFact, LostPod};
use firedrill_text::quantity::Span;

/// How long the kubelet may take to start a container, before its back-off counts as the reason.
const START_TIME: Duration = Duration::from_secs(3);
/// The longest back-off of a kubelet, and a margin.
const BACK_OFF_MAX: Duration = Duration::from_secs(310);
/// How long after the kill of a pod's processes its `preStop` sleep ends. They must not see the SIGTERM that follows.
const SLEEP_MARGIN: Duration = Duration::from_millis(250);

fn process_agents(state: &NodeState) -> impl Iterator<Item = &Arc<ProcessAgent>> {
    state.process.alive().into_iter().chain(state.sidecar_agents.values())
}

impl Member {
    /// Keeps the current pod down for a condition. If it is only silent and the loss of its machine cannot be
    /// imitated, the pod is killed and deleted. Idempotent.
    pub async fn hold(
        &self,
        context: &Arc<Context>,
        state: &mut NodeState,
        condition: &Condition,
    ) -> Result<(), TargetError> {
        let is_new = state.life != Life::Killed || condition.stays_down && !state.stays_down;
        state.stays_down = condition.stays_down;
        if state.held.is_none() && is_new {
            let has_pod = !state.current.uid.is_empty() && !state.current.terminating;
            let is_silent = state.agents.network.silent_agent().is_some();
            if !has_pod || !is_silent && !condition.stays_down {
                return self.set_life(context, state, Life::Killed).await;
            }
            state.lost_pod = Some(state.current.clone());
            if !condition.stays_down
                && let Err(reason) = self.check_imitation(context, state).await
            {
                self.record_deletion(&reason);
                return self.set_life(context, state, Life::Killed).await;
            }
            self.begin_hold(context, state);
            self.halt_silent_pod(context, state).await;
        }
        self.advance(context, state).await
    }

    /// Fails if the pod cannot be kept down, and started again.
    pub async fn check_hold(&self, context: &Context, state: &NodeState) -> Result<(), NodeError> {
        let PodState { pod, uid, loss, .. } = &state.current;
        if !loss.restarts_containers {
            return Err(NodeError::NoRestart);
        }
        let pods = context.cluster_of(self).pods();
        let dry_run = images::invalidate(&pods, (pod, uid), &context.options.run, Extent::DryRun);
        dry_run.await.map_err(NodeError::ImageFixed)
    }

    /// Returns why the silent pod cannot follow the cluster's timeline, if it cannot.
    async fn check_imitation(
        &self,
        context: &Context,
        state: &mut NodeState,
    ) -> Result<(), String> {
        if state.kill_readiness.is_none() {
            self.prepare_kill(context, state).await;
        }
        if let Some(Err(error)) = &state.kill_readiness {
            return Err(format!("no agent can kill its processes: {error}"));
        }
        self.check_hold(context, state).await.map_err(|error| error.to_string())
    }

    fn record_deletion(&self, reason: &str) {
        let text = format!("was deleted by force, because {reason}");
        tracing::warn!("{} {text}", self.id);
        self.record_fact(ClusterFact::NotImitated(text));
    }

    /// Lets the kubelet's probes succeed during the pod's next silence, if it has an agent.
    pub async fn keep_ready(&self, state: &mut NodeState) -> Result<(), TargetError> {
        if state.agents.network.alive().is_none() {
            return Ok(());
        }
        let sources = machine_addresses(state);
        let loss = &state.current.loss;
        // Clients on the pod's own Kubernetes node would reach its processes through an open port.
        let has_local_clients = !sources.is_disjoint(&state.location().clients);
        let open_ports = if has_local_clients { [].into() } else { loss.other_probe_ports.clone() };
        let probes =
            KubeletProbes { sources, answered_ports: loss.plain_probe_ports.clone(), open_ports };
        state.agents.network.keep_ready(probes).await.map_err(|error| self.failed(error))
    }

    /// Silences a held pod again, after the loss of its agent.
    pub async fn silence_again(
        &self,
        context: &Context,
        state: &mut NodeState,
    ) -> Result<(), TargetError> {
        let agent = self.network_agent(context, state).await?;
        self.keep_ready(state).await?;
        state.agents.network.set_silent(true).await.map_err(|error| self.failed(error))?;
        if let Some(held) = &mut state.held {
            held.silent_agent = Some(agent);
        }
        Ok(())
    }

    /// How the cluster treats this pod of the node on a lost machine.
    pub fn lost_pod(&self, context: &Context, pod: &PodState) -> LostPod {
        let (kind, name) = self.origin.workload.clone().unwrap_or(("pod".into(), pod.pod.clone()));
        let replicas = context.members.values().filter(|other| {
            other.origin.workload == self.origin.workload
                && other.origin.namespace == self.origin.namespace
        });
        let is_replaced = replaces_evicted_pod(&kind, pod.grace);
        let toleration = if is_replaced { pod.loss.toleration } else { None };
        let grace_period = Span(context.options.grace_period);
        LostPod::new(format!("{kind} {name}"), replicas.count(), grace_period, toleration.map(Span))
    }

    fn begin_hold(&self, context: &Arc<Context>, state: &mut NodeState) {
        let since = Instant::now();
        let pod = state.current.clone();
        let silent_agent = state.agents.network.silent_agent();
        self.record_fact(ClusterFact::KeptDown);
        if silent_agent.is_some() {
            // For all callers, it ends now. The watch does not report the later end of its processes.
            context.silence.send_modify(|silence| _ = silence.pods.insert(pod.uid.clone()));
            self.crashes.lock().record_end_by_fault();
            self.notice(context, NodeEventKind::Ended("a lost machine".into()));
        }
        if !state.stays_down {
            self.record_fact(ClusterFact::MachineLost(self.lost_pod(context, &pod)));
        }
        let noticed_at = since + context.options.grace_period;
        let sleep_at = pod.loss.pre_stop_sleep.as_ref().map(|sleep| {
            since + (context.options.grace_period + SLEEP_MARGIN).saturating_sub(sleep.length)
        });
        state.held = Some(HeldPod {
            name: pod.pod.clone(),
            uid: pod.uid.clone(),
            phase: Phase::Unnoticed,
            since,
            noticed_at,
            sleep_at,
            toleration: pod.loss.toleration,
            is_ready: pod.ready,
            silent_agent,
            halting_agents: vec![],
        });
        state.life = Life::Killed;
        state.kill_result = None;
        state.affected_pod = pod;

        let shared = context.clone();
        let id = self.id.clone();
        context.spawn_watch(async move {
            if let Ok(member) = shared.member(&id) {
                member.follow_timeline(&shared, since).await;
            }
        });
    }

    /// Keeps the processes from saving their data or running their timers, unless a probe needs them.
    async fn halt_silent_pod(&self, context: &Context, state: &mut NodeState) {
        if state.stays_down {
            return;
        }
        if state.current.loss.has_probe_of_application {
            self.note_running(state, "only it can answer its probe with a command, TLS or gRPC");
            return self.record_fact(ClusterFact::KeptRunning);
        }
        let joined = self.join_containers(context, state).await;
        let halted = self.halt_containers(state, true).await;
        if let Err(reason) = joined.map_err(|error| error.to_string()).and(halted) {
            self.note_running(state, &reason);
            self.record_fact(ClusterFact::NotHalted(reason));
        }
        let agents = process_agents(state).cloned().collect();
        if let Some(held) = &mut state.held {
            held.halting_agents = agents;
        }
    }

    /// Starts an agent in each running container that has none.
    async fn join_containers(
        &self,
        context: &Context,
        state: &mut NodeState,
    ) -> Result<(), NodeError> {
        if state.current.container.running {
            self.process_agent(context, state).await?;
        }
        self.join_sidecars(context, state).await
    }

    fn note_running(&self, state: &mut NodeState, reason: &str) {
        state.notes.push(format!(
            "{} was silent, but not halted, so it could still save its data: {reason}",
            self.id
        ));
    }

    /// Advances the hold that began at `since`, until it ends.
    async fn follow_timeline(&self, context: &Context, since: Instant) {
        let mut pod = self.current.subscribe();
        loop {
            let mut state = self.state.lock().await;
            if state.held.as_ref().is_none_or(|held| held.since != since) {
                return;
            }
            if let Err(error) = self.advance(context, &mut state).await {
                tracing::warn!("{error}");
                return state.agents.note(error.to_string());
            }
            let next_step_at = match &state.held {
                Some(held) if !state.stays_down => held.next_step_at(),
                _ => None,
            };
            drop(state);
            tokio::select! {
                Some(()) = OptionFuture::from(next_step_at.map(sleep_until)) => {}
                _ = pod.changed() => {}
            }
        }
    }

    /// Takes the steps that are due.
    async fn advance(&self, context: &Context, state: &mut NodeState) -> Result<(), TargetError> {
        self.release_deleted_pod(state).await;
        let Some(held) = &mut state.held else { return Ok(()) };
        let now = Instant::now();

        if held.phase == Phase::Unnoticed && held.is_ready && !state.current.ready {
            held.is_ready = false;
            self.record_fact(ClusterFact::NotReadyEarly {
                after: Span(Duration::from_millis((now - held.since).as_millis() as u64)),
                grace_period: Span(context.options.grace_period),
            });
        }
        if !state.stays_down && held.sleep_at.take_if(|at| *at <= now).is_some() {
            self.begin_sleep(context, &state.current).await;
        }
        let is_due = held.next_phase_at().is_some_and(|at| at <= now);
        match held.phase {
            Phase::Unnoticed if state.stays_down => {
                self.take_down(context, state).await.map_err(|error| self.failed(error))
            }
            Phase::Unnoticed if is_due => match self.take_down(context, state).await {
                Ok(()) => Ok(()),
                Err(error) => {
                    self.record_deletion(&NodeError::ImageFixed(error).to_string());
                    self.delete_held_pod(context, state).await
                }
            },
            Phase::Down if is_due && !state.stays_down => {
                held.phase = Phase::Evicted;
                let owner = self.origin.workload.as_ref();
                if owner.is_some_and(|(kind, _)| replaces_evicted_pod(kind, state.current.grace)) {
                    self.delete_held_pod(context, state).await?;
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Lets the kubelet begin the pod's `preStop` sleep.
    async fn begin_sleep(&self, context: &Context, PodState { pod, uid, loss, .. }: &PodState) {
        let Some(sleep) = &loss.pre_stop_sleep else { return };
        let pods = context.cluster_of(self).pods();
        let extent = Extent::Container(&sleep.container);
        if let Err(error) =
            images::invalidate(&pods, (pod, uid), &context.options.run, extent).await
        {
            // The next phase tries again, and reports the failure.
            tracing::info!("{}", self.failed(error));
        }
    }

    /// Ends the hold if an operator, a runbook or a person has deleted the pod.
    async fn release_deleted_pod(&self, state: &mut NodeState) {
        self.refresh(state);
        let PodState { uid, terminating, .. } = &state.current;
        let Some(held) = state.held.take_if(|held| held.uid != *uid || *terminating) else {
            return;
        };
        if let Some(agent) = held.silent_agent {
            // This fails if the pod's network is gone already.
            let _ = agent.request(NetworkOrder::Unplug).await;
            // A silent agent ignores SIGTERM, and would delay the end of the pod.
            if held.uid == state.current.uid {
                state.agents.network.remove_agent();
            }
        }
        // The end of these agents would let the processes continue. They may be gone already.
        join_all(held.halting_agents.iter().map(|agent| kill_init_process(agent))).await;
    }

    async fn delete_held_pod(
        &self,
        context: &Context,
        state: &mut NodeState,
    ) -> Result<(), TargetError> {
        let killed = self.kill_containers(context, state).await;
        state.kill_result = killed.or(state.kill_result.take());
        self.delete(context, state, Some(0)).await?;
        state.held = None;
        Ok(())
    }

    /// Kills the pod's processes so that the kubelet cannot start them again, and waits until the cluster reports it.
    async fn take_down(&self, context: &Context, state: &mut NodeState) -> Result<(), ChangeError> {
        let PodState { pod, uid, container, grace, .. } = state.current.clone();
        self.causes().expect_termination(&container.id);
        // The kubelet answers the new images with SIGTERM, which the processes must not handle. One that does not stop
        // sees it only just before its SIGKILL.
        let _ = self.halt_containers(state, true).await;
        let pods = context.cluster_of(self).pods();
        if let Err(error) =
            images::invalidate(&pods, (&pod, &uid), &context.options.run, Extent::All).await
        {
            let _ = self.halt_containers(state, false).await;
            return Err(error);
        }
        state.kill_result = self.kill_containers(context, state).await;
        if let Some(held) = &mut state.held {
            held.phase = Phase::Down;
            held.sleep_at = None;
        }
        let killed_at = Instant::now();

        // If an agent was lost, its processes have their grace period. On a timeout, the proof reports them.
        let mut current = self.current.subscribe();
        let is_down =
            |now: &PodState| now.uid != uid || !now.ready && now.running_containers().is_empty();
        let _ = timeout(grace + SETTLE_TIMEOUT, current.wait_for(is_down)).await;
        if state.current.loss.pre_stop_sleep.is_some() && killed_at.elapsed() > START_TIME {
            self.record_fact(ClusterFact::DelayedBySleep(Span::secs(
                killed_at.elapsed().as_secs(),
            )));
            state.notes.push(format!(
                "the kubelet noticed the end of {} only after {}, because of its `preStop` sleep, \
                 which a lost machine would not run; outages may include that time",
                self.id,
                Span::secs(killed_at.elapsed().as_secs())
            ));
        }
        self.refresh(state);
        Ok(())
    }

    /// Stops or continues the processes of all containers that have an agent. Returns the first failure.
    async fn halt_containers(&self, state: &NodeState, is_halted: bool) -> Result<(), String> {
        let requests = process_agents(state).map(|agent| agent.request(Order::Halt(is_halted)));
        for result in join_all(requests).await {
            result.map_err(|error| error.to_string())?;
        }
        Ok(())
    }

    /// Ends the hold, if there is one, and reports how it has differed from the loss of a machine.
    pub async fn release(
        &self,
        context: &Context,
        state: &mut NodeState,
    ) -> Result<(), TargetError> {
        let Some(lost) = state.lost_pod.take() else { return self.boot(context, state).await };
        self.review_replacement(context, state, &lost).await;
        let booted = self.boot(context, state).await;
        self.review_annotations(state, &lost);
        booted
    }

    /// Kills the processes of a pod whose loss the cluster has not noticed. Returns whether that has worked.
    async fn end_processes(&self, context: &Context, state: &mut NodeState) -> bool {
        // Invalid images would make the start wait for the `preStop` sleep.
        if state.held.as_ref().is_some_and(|held| held.sleep_at.is_some()) {
            self.causes().expect_termination(&state.current.container.id);
            state.kill_result = self.kill_containers(context, state).await;
            if matches!(state.kill_result, Some(Ok(()))) {
                return true;
            }
        }
        self.take_down(context, state).await.is_ok()
    }

    /// Ends the hold, as the boot of the pod's machine would.
    async fn boot(&self, context: &Context, state: &mut NodeState) -> Result<(), TargetError> {
        self.release_deleted_pod(state).await;
        state.stays_down = false;
        let Some(held) = state.held.clone() else { return Ok(()) };
        if held.phase != Phase::Unnoticed && state.current.container.running {
            state.agents.note(format!("the fault ended early: pod {} runs again", held.name));
        }

        let is_down = held.phase != Phase::Unnoticed || self.end_processes(context, state).await;
        if !is_down || held.phase == Phase::Evicted {
            self.delete_held_pod(context, state).await?;
            state.life = Life::Running;
            return Ok(());
        }
        if let Some(agent) = &held.silent_agent
            && let Err(error) = agent.request(NetworkOrder::DropConnections).await
        {
            tracing::info!("{}: its old connections may close after the heal: {error}", self.id);
        }
        // A failure must not keep the pod down.
        let unsilenced = state.agents.network.set_silent(false).await;
        context.silence.send_modify(|silence| _ = silence.pods.remove(&held.uid));
        let pods = context.cluster_of(self).pods();
        let restored = images::restore(&pods, &held.name, &context.options.run).await;
        restored.map_err(|error| self.failed(error))?;
        state.held = None;
        state.life = Life::Running;
        unsilenced.map_err(|error| self.failed(error))?;

        let started =
            context.agents.shutdown.run_until_cancelled(self.avoid_back_off(context, state));
        started.await.unwrap_or(Ok(()))
    }

    /// The kubelet delays the start of a container that it has restarted in the last ten minutes, but would forget that
    /// in a boot. So such a pod is replaced, unless it would lose its only storage.
    async fn avoid_back_off(
        &self,
        context: &Context,
        state: &mut NodeState,
    ) -> Result<(), TargetError> {
        let started_at = Instant::now();
        let dead = state.current.clone();
        let has_started = |pod: &PodState| {
            pod.uid != dead.uid || pod.terminating || pod.container.id != dead.container.id
        };
        let mut current = self.current.subscribe();
        let _ = timeout(START_TIME, current.wait_for(has_started)).await;
        self.refresh(state);
        if has_started(&state.current) || !state.current.container.is_backing_off() {
            return Ok(());
        }
        if dead.ephemeral_volume.is_none() || dead.loss.has_persistent_volume {
            return self.delete(context, state, Some(0)).await;
        }
        let _ = timeout(BACK_OFF_MAX, current.wait_for(has_started)).await;
        state.notes.push(format!(
            "the kubelet's back-off delayed the start of {} by {} after a heal, which a boot would \
             not; times from that heal include it",
            self.id,
            Span::secs(started_at.elapsed().as_secs())
        ));
        Ok(())
    }
}
