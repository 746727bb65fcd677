//! Applies and measures a node's requested changes of Kubernetes nodes and of its controller.
//!
//! Invariant: a fault on a node's Kubernetes node stays on the Kubernetes node that the pod ran on when the fault
//! started, even if the pod moves.
//!
//! The loss of a zone taints all its Kubernetes nodes before it deletes any pod. Otherwise a pod could return on a
//! spare one. The taint evicts nothing. Rejected: a cordon, which makes the operators of databases move the primaries
//! of all namespaces away. `lost_zones.rs` keeps the zone lost.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::future::join_all;
use tokio::time::{Duration, Instant, sleep};

use crate::api::cluster::{self, Which};
use crate::changes::controller;
use crate::changes::machines::MachineFaults;
use crate::changes::machines::MachineRequest;
use crate::changes::ownership;
use crate::changes::shared_change::Turn;
use crate::cleanup::restore::{Restore, What};
use crate::discovery::runner_pod::RunnerPod;
use crate::error::{ChangeError, NodeError, describe_error};
use crate::faults::lost_zones::LostZones;
use crate::faults::versions::{Controllers, Deploys, Rollouts};
use crate::nodes::context::Context;
use crate::nodes::member::{Member, NodeState};
use crate::objects::namespace::ControllerId;
use firedrill_agent::control::judge::{Measurement, confirmed, refuted};
use firedrill_core::condition::{Closed, Condition, Controller, Life, Machine, Power};
use firedrill_platform::{self as target, TargetError};

/// How long an evicting taint may take to remove a pod before the proof reports that the pod stays.
const TAINT_EVICTION_TIMEOUT: Duration = Duration::from_secs(10);
/// Pause between checks for deleted pods.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Pause between checks whether the Kubernetes nodes and the controller still have their faults.
const CHECK_PERIOD: Duration = Duration::from_secs(1);

/// The requested changes of Kubernetes nodes and of controllers.
#[derive(Debug)]
pub(crate) struct ClusterFaults {
    context: Arc<Context>,
    /// The settings with which another process finds the same cluster.
    pinned: Which,
    /// The pod that firedrill runs in.
    runner: RunnerPod,
    machine_faults: MachineFaults,
    controller_changes: Controllers,
    deploys: Deploys,
}

impl ClusterFaults {
    pub fn new(context: Arc<Context>, runner: RunnerPod) -> ClusterFaults {
        let options = &context.options;
        let members = context.members.values();
        let controllers = members.filter_map(|member| member.origin.controller.clone());
        ClusterFaults {
            pinned: cluster::pinned(&options.cluster),
            runner,
            machine_faults: MachineFaults::new(options.guard.clone(), options.ready_timeout),
            controller_changes: controllers.map(|key| (key, Default::default())).collect(),
            deploys: Deploys::default(),
            context,
        }
    }

    pub fn lost_zones(&self) -> LostZones<'_> {
        LostZones { context: &self.context, machine_faults: &self.machine_faults }
    }

    pub fn rollouts(&self) -> Rollouts<'_> {
        let context = &*self.context;
        let lapses = &self.machine_faults.lapses;
        Rollouts {
            context,
            controller_changes: &self.controller_changes,
            deploys: &self.deploys,
            lapses,
        }
    }

    /// The changes of Kubernetes nodes, controllers and pods that a crashed runner would leave, for the journal.
    pub async fn restores(&self, member: &Member, requested: &Condition) -> Vec<target::Restore> {
        let restore = |what| {
            let cluster = match what {
                What::Machine(_) | What::LostZones => self.pinned.clone(),
                _ => self.pinned.with_namespace(&member.origin.namespace.name),
            };
            let run = self.context.options.run.clone();
            let runner = std::process::id();
            target::Restore::from(Restore { cluster, run, runner, what })
        };
        let mut all = vec![];
        // `place` reports this error when it applies the condition.
        for (machine, request) in
            self.machine_requests(member, &requested.machine).await.unwrap_or_default()
        {
            all.extend(request.command.map(|pair| target::Restore::Command(pair.heal)));
            all.push(restore(What::Machine(machine)));
        }
        if requested.machine.closed == Closed::Zone {
            all.push(restore(What::LostZones));
        }
        if let (Some(_), Some(ControllerId { kind, name, .. })) =
            (requested.controller.replicas, member.origin.controller.as_ref().cloned())
        {
            all.push(restore(What::Replicas { kind, name }));
        }
        if requested.keeps_pod_down() {
            let pod = member.current.borrow().pod.clone();
            all.extend((!pod.is_empty()).then(|| restore(What::Pod(pod))));
        }
        if requested.load.cpu_limit.is_some() {
            let pod = member.current.borrow().pod.clone();
            all.extend((!pod.is_empty()).then(|| restore(What::CpuLimit(pod))));
        }
        all.extend(self.rollouts().version_change(member, &requested.version).await.map(restore));
        all
    }

    /// The requests of a node, by Kubernetes node.
    async fn machine_requests(
        &self,
        member: &Member,
        requested: &Machine,
    ) -> Result<BTreeMap<String, MachineRequest>, TargetError> {
        if requested.is_healthy() {
            return Ok(BTreeMap::new());
        }
        let faulted_machine = {
            let mut state = member.state.lock().await;
            member.refresh(&mut state);
            state.pin_machine().ok_or_else(|| member.failed(NodeError::NotScheduled))?
        };
        let command = self.context.options.commands.pair(requested.power);
        let command = command.map(|pair| pair.for_machine(&faulted_machine, &member.zone()));
        if let Some(error) =
            self.runner.fault_blocker(&faulted_machine, requested, command.is_some())
        {
            return Err(member.failed(error));
        }
        let request = MachineRequest::new(requested, true, command);
        let mut requests = BTreeMap::from([(faulted_machine, request)]);
        if requested.closed != Closed::Zone {
            return Ok(requests);
        }

        // The node's replacement may run in another zone by now.
        let earlier = BTreeMap::from_iter(self.machine_faults.requests_of(&member.id));
        let lost_zone = earlier.values().find_map(|request| request.lost_zone.clone());
        let lost_zone = lost_zone.unwrap_or_else(|| member.zone());
        for name in self.context.machines_in(&lost_zone) {
            requests.entry(name).or_insert_with(|| MachineRequest::new(requested, false, None));
        }
        for (name, request) in &mut requests {
            request.lost_zone = Some(lost_zone.clone());
            request.has_joined = earlier.get(name).is_some_and(|earlier| earlier.has_joined);
        }
        Ok(requests)
    }

    /// Applies the combined requests of all nodes to the Kubernetes nodes and the controller. The next change retries a
    /// failed step.
    pub async fn apply_cluster_faults(
        &self,
        member: &Member,
        requested: &Condition,
    ) -> Result<(), TargetError> {
        let requests = self.machine_requests(member, &requested.machine).await?;
        let before = self.machine_faults.requests_of(&member.id).into_iter().map(|(name, _)| name);
        let released: Vec<String> = before.filter(|name| !requests.contains_key(name)).collect();
        let api = self.context.cluster.machines();
        let run = &self.context.options.run;
        let machines_changed = self.machine_faults.request(&api, run, &member.id, requests).await;
        let previous = {
            let mut state = member.state.lock().await;
            state.machine = requested.machine.clone();
            if state.machine.power != Power::On {
                state.ready = false; // the cluster reports the effect later
            }
            state.released.extend(released);
            if requested.machine.is_healthy() {
                state.faulted_machine = None;
            }
            std::mem::replace(&mut state.controller, requested.controller.clone())
        };
        let version_changed = self.rollouts().request_version(member, &requested.version).await;
        let controller_changed =
            self.change_controller(member, &previous, &requested.controller).await;
        let limit_changed = member.apply_cpu_limit(&self.context, requested).await;
        member.state.lock().await.agents.lapses.extend(self.machine_faults.lapses.take());
        member.join_errors(
            [machines_changed, version_changed, controller_changed, limit_changed]
                .map(|result| result.map_err(|error| member.failed(error))),
        )
    }

    /// Looks for faults of Kubernetes nodes and of the controller that end early. Never returns.
    pub async fn check_settings(self: Arc<Self>) {
        let mut reported = BTreeSet::new();
        loop {
            sleep(CHECK_PERIOD).await;
            self.machine_faults.check(&self.context.cluster.machines()).await;
            for (id @ ControllerId { namespace, kind, name }, shared) in &self.controller_changes {
                let mut members = self.context.members.values();
                if let Some(member) = members.find(|one| one.origin.controller.as_ref() == Some(id))
                {
                    self.rollouts().reversion(member).await;
                }
                if !shared.changes().await.is_scaled() {
                    continue;
                }
                let read_at = Instant::now();
                let cluster = self.context.cluster.at(namespace);
                if let Ok(current) = controller::read_status(&cluster, *kind, name).await {
                    shared.changes().await.observe(read_at, name, &current);
                }
            }
            self.lost_zones().close_new_machines().await;
            self.lost_zones().report_pods(&mut reported);
        }
    }

    /// Scales or restarts the controller.
    async fn change_controller(
        &self,
        member: &Member,
        previous: &Controller,
        requested: &Controller,
    ) -> Result<(), ChangeError> {
        let found = member.origin.controller.as_ref();
        let found = found.and_then(|key| self.controller_changes.get_key_value(key));
        let Some((&ControllerId { kind, ref name, .. }, shared)) = found else { return Ok(()) };
        if requested.is_healthy() && shared.request_of(&member.id).is_none() {
            return Ok(());
        }
        match shared.turn(shared.request(&member.id, requested.clone())).await {
            Turn::Done(outcome) => outcome?,
            Turn::Acquired(mut guard) => {
                let (requests, changes) = guard.requests();
                let all = requests.into_iter().fold(Controller::default(), Controller::join);
                let cluster = &self.context.cluster_of(member);
                let run = &self.context.options.run;
                let outcome = changes
                    .apply(cluster, kind, name, run, &all, &self.machine_faults.lapses)
                    .await;
                guard.finish(outcome)?;
            }
        }
        if previous.replicas != requested.replicas
            && let Some(to) = requested.replicas
        {
            self.wait_for_scale_down(member, name, to).await?;
        }
        if previous.rollout && !requested.rollout {
            let nodes = u32::try_from(self.context.siblings(member).count()).unwrap_or(u32::MAX);
            let time_limit = (self.context.options.ready_timeout
                + self.context.pod_termination_timeout())
            .saturating_mul(nodes);
            controller::wait_for_rollout(&self.context.cluster_of(member), kind, name, time_limit)
                .await?;
        }
        Ok(())
    }

    /// Waits until at most `replicas` nodes of this member's controller have a pod.
    async fn wait_for_scale_down(
        &self,
        member: &Member,
        name: &str,
        replicas: u32,
    ) -> Result<(), ChangeError> {
        let pod_count =
            || self.context.siblings(member).filter(|m| !m.current.borrow().uid.is_empty()).count();
        let replicas = usize::try_from(replicas).unwrap_or(usize::MAX);
        let excess = u32::try_from(pod_count().saturating_sub(replicas)).unwrap_or(u32::MAX);
        let deadline =
            Instant::now() + self.context.pod_termination_timeout().saturating_mul(excess);
        while pod_count() > replicas {
            if Instant::now() >= deadline {
                return Err(ChangeError::ScaleDownTimeout {
                    name: name.into(),
                    replicas,
                    pods: pod_count(),
                });
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Reverts all changes of Kubernetes nodes and the controller. Returns only messages about Kubernetes nodes that
    /// are not ready. For other failures there are journal entries, which are retried and reported later.
    pub async fn revert_cluster_faults(&self) -> Vec<String> {
        let healthy = Condition::default();
        let reverts =
            self.context.members.values().map(|member| self.apply_cluster_faults(member, &healthy));
        for e in join_all(reverts).await.into_iter().filter_map(Result::err) {
            tracing::warn!("{e}");
        }
        self.machine_faults.unready_machines().await
    }

    /// Measures the requested changes of a node's Kubernetes nodes and controller.
    pub async fn prove_cluster_faults(
        &self,
        member: &Member,
        state: &NodeState,
    ) -> Vec<Measurement> {
        let mut requests = self.machine_faults.requests_of(&member.id);
        requests.retain(|(_, request)| *request != MachineRequest::default()); // not reverted yet
        let faulted_machines: Vec<String> = requests.iter().map(|(name, _)| name.clone()).collect();
        let mut findings = vec![];
        for (name, request) in requests {
            findings.push(self.prove_machine_settings(&name, &request, state.life).await);
            if request.command.is_some() {
                findings.push(self.prove_machine_loss(&name).await);
            }
        }
        for name in &state.released {
            if self.machine_faults.is_requested(name) {
                continue; // another node requests it
            }
            findings.push(self.prove_machine_release(name).await);
        }
        let is_replaced =
            state.current.container.running && state.current.uid != state.affected_pod.uid;
        if state.machine.closed != Closed::Open && state.life >= Life::Evicted && is_replaced {
            findings.push(self.prove_placement(member, state, &faulted_machines));
        }
        if state.machine.evicts() {
            findings.push(prove_taint_eviction(member, state).await);
        }
        findings.extend(self.rollouts().prove_version(member).await);
        findings.extend(member.prove_cpu_limit(state).await);
        // Report the controller only once, for its first node.
        if self.context.siblings(member).next().is_some_and(|first| first.id == member.id) {
            findings.extend(self.prove_controller(member, &state.controller).await);
        }
        findings
    }

    /// Checks that a Kubernetes node has the requested settings, and that they change something.
    async fn prove_machine_settings(
        &self,
        name: &str,
        request: &MachineRequest,
        life: Life,
    ) -> Measurement {
        let settings = &request.settings;
        let node = match self.context.cluster.machines().get(name).await {
            Ok(node) => node,
            Err(e) => return refuted(format!("Kubernetes node {name}: {}", describe_error(&e))),
        };
        if let Some(difference) = ownership::difference(&node, settings) {
            return refuted(format!("Kubernetes node {name} {difference}"));
        }
        // A fault that also ends the pod has an effect on every Kubernetes node.
        let run = &self.context.options.run;
        if life == Life::Running
            && let Some(preexisting) = ownership::preexisting_setting(&node, run, settings)
        {
            return refuted(format!("Kubernetes node {name} {preexisting}"));
        }
        confirmed(format!("Kubernetes node {name} is {}", settings.describe()))
    }

    /// Waits until the cluster reports that a Kubernetes node is not ready.
    async fn prove_machine_loss(&self, name: &str) -> Measurement {
        let api = self.context.cluster.machines();
        match self.machine_faults.await_loss(&api, name).await {
            Ok(after) => {
                confirmed(format!("Kubernetes node {name} is not ready, seen after {after:.1?}"))
            }
            Err(e) => refuted(e.to_string()),
        }
    }

    /// Checks that a released Kubernetes node has no change of firedrill left.
    async fn prove_machine_release(&self, name: &str) -> Measurement {
        let api = self.context.cluster.machines();
        match api.get(name).await {
            Ok(node) if ownership::is_marked(&node) => {
                refuted(format!("Kubernetes node {name} still holds what firedrill changed"))
            }
            Ok(_) => confirmed(format!("Kubernetes node {name} is as it was")),
            Err(e) if cluster::is_missing(&e) => {
                confirmed(format!("Kubernetes node {name} is gone"))
            }
            Err(e) => refuted(format!("Kubernetes node {name}: {}", describe_error(&e))),
        }
    }

    /// Checks that a node's new pod runs outside the Kubernetes nodes that the fault has closed.
    fn prove_placement(
        &self,
        member: &Member,
        state: &NodeState,
        faulted_machines: &[String],
    ) -> Measurement {
        let pod = &state.current.pod;
        let machine = &state.current.machine;
        let zone = self.context.zone_of_machine(machine);
        if faulted_machines.contains(machine) {
            return refuted(format!("pod {pod} runs on {machine} all the same"));
        }
        let is_any_zone_allowed = state.machine.closed == Closed::Machine;
        if zone.is_none() && !is_any_zone_allowed {
            return refuted(format!(
                "pod {pod} runs on {machine}, of which nobody knows whether it is of zone \
                 {}: label the Kubernetes nodes ({})",
                member.zone(),
                self.context.options.pods.zone_label
            ));
        }
        confirmed(format!("pod {pod} took its place elsewhere, on {machine}"))
    }

    async fn prove_controller(
        &self,
        member: &Member,
        requested: &Controller,
    ) -> Option<Measurement> {
        if requested.is_healthy() {
            return None;
        }
        let ControllerId { kind, name, .. } = member.origin.controller.clone()?;
        let current =
            match controller::read_status(&self.context.cluster_of(member), kind, &name).await {
                Ok(current) => current,
                Err(e) => return Some(refuted(format!("{name}: {}", describe_error(&e)))),
            };
        let replicas = current.replicas;
        let updated = current.updated;
        let ready = current.ready;
        let requested_replicas = requested.replicas.map(|to| i32::try_from(to).unwrap_or(i32::MAX));
        Some(match requested_replicas {
            Some(to) if replicas != to => {
                refuted(format!("{name} keeps {replicas} pods, not {to}"))
            }
            Some(to) => confirmed(format!("{name} keeps {to} pods, {ready} are ready")),
            None if !current.is_observed => {
                confirmed(format!("{name} is told to make its pods anew"))
            }
            None => {
                confirmed(format!("{name} makes its pods anew: {updated} of {replicas} are new"))
            }
        })
    }
}

/// Checks whether the node's pod was evicted by a taint.
async fn prove_taint_eviction(member: &Member, state: &NodeState) -> Measurement {
    let pod = &state.current.pod;
    let uid = &state.current.uid;
    let mut current = member.current.subscribe();
    let evicted = current.wait_for(|current| current.uid != *uid || current.terminating);
    let is_evicted =
        uid.is_empty() || tokio::time::timeout(TAINT_EVICTION_TIMEOUT, evicted).await.is_ok();
    confirmed(if is_evicted {
        "its pod is driven out".into()
    } else {
        format!("pod {pod} stays, as if it tolerated the taint")
    })
}
