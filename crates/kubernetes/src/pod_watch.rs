//! Watches the nodes' pods: reports the end of processes, and starts agents in replacement pods, which inject the
//! requested faults again.
//!
//! One watch observes all pods, without polling. A pod with a node's name, or a pod of the same Deployment while a node
//! has none, becomes that node. It gets its agent as soon as it is scheduled, possibly before its own containers run.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures::StreamExt;
use kube::runtime::{WatchStreamExt, watcher};
use tokio::time::{Instant, sleep};

use super::Options;
use super::cluster::WatchBackoff;
use super::context::Context;
use super::detection_times;
use super::error::describe_watch_error;
use super::member::Member;
use super::objects::Pod;
use super::pod::{PodState, read_state};
use super::pod_identity::deployment;
use super::retries::Retries;
use super::running_drills::has_stop_request;
use super::running_target::RunningTarget;
use super::selection::workload;
use super::surge_pods::{StartupTimes, SurgePod};
use firedrill_core::runtime;
use firedrill_record::history::NodeEventKind;
use firedrill_record::inventory::NodeId;
use firedrill_target::agents::Losses;
use firedrill_target::{Exit, Notice, TargetError};

/// Watches until the end of the drill. `agents` receives each new agent, to replace it when it is gone.
pub(super) fn watch(target: Arc<RunningTarget>, agents: Losses) {
    runtime::spawn(async move {
        let on_agent_lost = |id: &NodeId| {
            if let Some(member) = target.context.members.get(id) {
                spawn_reinjection(&target, member, "its agent was gone");
            } else if let Some(added_pod) = target.context.added_pods.named(id) {
                target.added.spawn_zone_faults(added_pod);
            }
        };
        tokio::select! {
            () = target.context.watch_token.cancelled() => {}
            () = watch_pods(target.clone()) => {}
            () = agents.watch(on_agent_lost) => {}
        }
    });
}

async fn watch_pods(target: Arc<RunningTarget>) {
    let config = watcher::Config::default().labels(&target.context.label_selector);
    let events =
        watcher::watcher(target.context.pods.clone(), config).backoff(WatchBackoff::default());
    let (mut events, mut warned) = (std::pin::pin!(events), false);
    let mut pod_watch =
        PodWatch { target, listed: BTreeSet::new(), surge_pods: BTreeMap::new(), vacant: false };
    while let Some(event) = events.next().await {
        let is_interrupted = match &event {
            // After an interruption, the watch lists all pods.
            Ok(watcher::Event::Init | watcher::Event::InitApply(_)) => {
                *pod_watch.target.context.watch_interrupted.borrow()
            }
            Ok(_) => false,
            Err(_) => true,
        };
        let target = pod_watch.target.clone();
        match event {
            Ok(event) => {
                warned &= !matches!(event, watcher::Event::InitDone);
                pod_watch.handle(event);
            }
            // Log only the first failure of a series.
            Err(error) if !warned => {
                warned = true;
                tracing::warn!(
                    "the cluster's pods are not watched: {}; trying again",
                    describe_watch_error(&error)
                );
            }
            Err(_) => {}
        }
        target
            .context
            .watch_interrupted
            .send_if_modified(|old| std::mem::replace(old, is_interrupted) != is_interrupted);
    }
}

/// The state of the watch.
struct PodWatch {
    target: Arc<RunningTarget>,
    /// Pods of a list that is not complete yet.
    listed: BTreeSet<String>,
    /// Pods that could still become a node: during a rollout, a Deployment creates a new pod before it deletes the
    /// old one.
    surge_pods: BTreeMap<String, SurgePod>,
    /// Whether a node has lost its pod since the surge pods were last checked. There may be thousands of them, so
    /// they are checked only then.
    vacant: bool,
}

impl PodWatch {
    fn handle(&mut self, event: watcher::Event<Pod>) {
        match event {
            watcher::Event::Init => self.listed.clear(),
            watcher::Event::InitApply(pod) => {
                self.listed.extend(pod.metadata.uid.clone());
                self.update_pod(pod);
            }
            watcher::Event::InitDone => {
                // Forget pods that were deleted while the watch was interrupted.
                self.surge_pods.retain(|uid, _| self.listed.contains(uid));
                let target = self.target.clone();
                target.backends.remove_backends(|uid| !self.listed.contains(uid));
                target.pod_counts.remove(|uid| !self.listed.contains(uid));
                target.pod_counts.is_listed.cancel();
                let is_gone = |added_pod: &Arc<Member>| {
                    !self.listed.contains(&added_pod.current.borrow().uid)
                };
                for added_pod in target.context.added_pods.all().into_iter().filter(is_gone) {
                    let uid = added_pod.current.borrow().uid.clone();
                    target.added.remove_added_pod(&uid);
                }
                for member in target.context.members.values() {
                    let uid = member.current.borrow().uid.clone();
                    if !uid.is_empty() && !self.listed.contains(&uid) {
                        self.update_member(member, PodState::default());
                    }
                }
            }
            watcher::Event::Apply(pod) => self.update_pod(pod),
            watcher::Event::Delete(pod) => {
                let uid = pod.metadata.uid.unwrap_or_default();
                self.surge_pods.remove(&uid);
                self.target.added.remove_added_pod(&uid);
                self.target.backends.remove_backends(|other| other == uid);
                self.target.pod_counts.remove(|other| other == uid);
                let (target, has_uid) =
                    (self.target.clone(), |member: &&Member| member.current.borrow().uid == uid);
                if let Some(member) = target.context.members.values().find(has_uid) {
                    self.update_member(member, PodState::default());
                }
            }
        }
        if std::mem::take(&mut self.vacant) {
            let surge_pods: Vec<Pod> =
                self.surge_pods.values().map(|surge| surge.pod.clone()).collect();
            surge_pods.into_iter().for_each(|pod| self.update_pod(pod));
        }
    }

    fn update_member(&mut self, member: &Member, current: PodState) {
        self.vacant |= current.uid.is_empty() || current.terminating;
        let startup = self.surge_pods.remove(&current.uid).map(|surge| surge.startup);
        // Without a fault of the controller, the pod may have started long before, for another reason.
        let startup = startup.filter(|_| member.may_move());
        update_member(&self.target, member, current, startup.unwrap_or_default());
    }

    /// Replaces a node's pod that begins to end by a ready one of the same Deployment, as in a rollout. The node is
    /// never without a ready pod then. Returns whether there was such a pod.
    fn hand_over(&mut self, member: &Member, old: &Pod) -> bool {
        let is_next = |surge: &&SurgePod| {
            surge.startup.ready_at.is_some() && deployment(&surge.pod) == deployment(old)
        };
        let is_expected = member.may_move() && !member.origin.is_by_name;
        let Some(next) = self.surge_pods.values().find(is_next).filter(|_| is_expected) else {
            return false;
        };
        member.current.send_modify(|current| current.terminating = true);
        self.update_pod(next.pod.clone());
        Some(&member.current.borrow().uid) != old.metadata.uid.as_ref()
    }

    /// Handles the new state of a pod: that of a node, of a node's replacement, or another one.
    fn update_pod(&mut self, pod: Pod) {
        let target = self.target.clone();
        let Options { pods, ports, .. } = &target.context.options;
        let (mut current, is_member) = (pods.state(&pod), pods.is_member(&pod));
        if has_stop_request(&pod, &target.context.options.run) {
            target.stop_requested.store(true, Ordering::Release);
        }
        current.removal = target.pod_counts.update(pods, &pod, &current);
        let has_uid = |member: &&Member| member.current.borrow().uid == current.uid;
        let member = target
            .context
            .members
            .values()
            .find(has_uid)
            .or_else(|| replaced_member(&target, &pod, &current));
        if member.is_none() {
            target.added.record_added_pod(&pod, current.clone());
        }
        // A node stays in its groups, even if its pod loses the labels by which they select it.
        let origin = member.map(|member| &member.origin);
        if let Some(origin) = origin.filter(|origin| origin.groups != pods.groups_of(&pod)) {
            current = read_state(&pod, Some(&origin.container));
        }
        let backend = match member {
            Some(Member { id, .. }) => ports.of_backend(&ports.groups_of(id), Some(id)),
            None => ports.of_backend(&pods.groups_of(&pod), None).filter(|_| is_member),
        };
        let backend = backend.map(|ports| (current.clone(), ports));
        match member {
            Some(member) if current.terminating && self.hand_over(member, &pod) => {}
            Some(member) => {
                target.context.added_pods.update(&current);
                // A zone from the scenario's `zones` map does not depend on where the pod runs.
                if !target.context.options.pods.zones.contains_key(member.id.as_str())
                    && let Some(zone) = target.context.zone_of(&pod, &current.machine)
                {
                    member.set_pod_zone(zone);
                }
                self.update_member(member, current);
            }
            None if current.terminating
                || deployment(&pod).is_none()
                || pods.is_union() && !is_member =>
            {
                self.surge_pods.remove(&current.uid);
            }
            None => {
                let before = self.surge_pods.get(&current.uid).map(|surge| surge.startup);
                let startup = before.unwrap_or_default().updated(&current);
                self.surge_pods.insert(current.uid, SurgePod { pod, startup });
            }
        }
        if let Some((state, ports)) = backend {
            target.backends.update_backend(state, ports);
        }
    }
}

/// The node that a new pod replaces: the one with the pod's name, else a node of the same Deployment without a pod.
fn replaced_member<'a>(
    target: &'a RunningTarget,
    pod: &Pod,
    current: &PodState,
) -> Option<&'a Member> {
    if current.terminating {
        return None;
    }
    // With several selections, the watch also reports pods of other workloads, whose names may be those of nodes.
    let pods = &target.context.options.pods;
    let is_of_workload =
        |member: &&Member| !pods.is_union() || member.origin.workload == workload(pod);
    if let Some(member) = target.context.members.get(current.pod.as_str()).filter(is_of_workload) {
        return Some(member);
    }
    if pods.is_union() && !pods.is_member(pod) {
        return None;
    }
    if current.machine.is_empty() {
        return None; // its zone decides which node it replaces, and is not known yet
    }
    let prefix = format!("{}-", deployment(pod)?);
    let vacant = |member: &&Member| {
        let current = member.current.borrow();
        let number = member.id.as_str().strip_prefix(&prefix);
        let is_of_deployment =
            number.is_some_and(|number| number.bytes().all(|b| b.is_ascii_digit()));
        is_of_deployment && (current.uid.is_empty() || current.terminating)
    };
    let zone = target.context.zone_of(pod, &current.machine);
    let mut vacant: Vec<_> =
        target.context.members.values().filter(vacant).filter(is_of_workload).collect();
    let (groups, ports) = (pods.groups_of(pod), &target.context.options.ports);
    vacant.sort_by_key(|m| (ports.groups_of(&m.id) != groups, Some(m.zone()) != zone));
    vacant.first().copied()
}

/// Updates a node's pod. Never waits for the node's lock, which is held during a change of the node.
fn update_member(
    target: &Arc<RunningTarget>,
    member: &Member,
    current: PodState,
    startup: StartupTimes,
) {
    let before = member.current.send_replace(current.clone());
    target.backends.publish(member);
    let noticed = detection_times::changes_between(&before, &current).into_iter();
    let mut events: Vec<NodeEventKind> = noticed.map(NodeEventKind::Noticed).collect();
    let (before_container, container, same_pod) =
        (&before.container, &current.container, before.uid == current.uid);
    let is_new_process = !same_pod || container.id != before_container.id;
    if before_container.running && (is_new_process || !container.running) {
        let is_deleted = !same_pod || current.terminating;
        let is_expected =
            member.expects_termination.load(Ordering::Acquire) || is_deleted && member.may_move();
        let kind = match member.causes().classify(&before, &current, Instant::now()) {
            NodeEventKind::Died(cause) if is_expected => NodeEventKind::Ended(cause),
            kind => kind,
        };
        events.push(kind);
    }
    let is_scheduled =
        !current.machine.is_empty() && (!same_pod || before.machine != current.machine);
    let started = is_new_process && !container.id.is_empty();
    if started {
        events.push(NodeEventKind::Started);
        if !container.running {
            // The process ended before the cluster reported it as running.
            events.push(NodeEventKind::Died(container.reason.exit_cause()));
        }
    }
    // An end before `Started` is that of the previous process.
    let mut exit = match same_pod {
        _ if before.is_draining || same_pod && current.is_draining => Some(Exit::Drained),
        true => container.reason.exit(),
        false => Some(Exit::Deleted),
    };
    let notices = startup.timed(events).into_iter().map(|(at, kind)| {
        if kind == NodeEventKind::Started {
            exit = container.reason.exit();
        }
        let exit = exit.filter(|_| matches!(kind, NodeEventKind::Died(_)));
        Notice { at, node: member.id.clone(), kind, exit }
    });
    super::group_sizes::notify(
        &target.context,
        notices.collect(),
        if same_pod { current.removal.clone() } else { before.removal.clone() },
    );
    if started {
        spawn_reinjection(target, member, "it was started");
    } else if is_scheduled {
        spawn_reinjection(target, member, "it is another pod");
    }
}

fn spawn_reinjection(target: &Arc<RunningTarget>, member: &Member, cause: &'static str) {
    let (target, id): (Arc<RunningTarget>, NodeId) = (target.clone(), member.id.clone());
    runtime::spawn(async move {
        let Some(member) = target.context.members.get(&id) else { return };
        let mut retries = Retries::default();
        loop {
            let failed = match reinject(&target, member, cause).await {
                Ok(None) => return,
                Ok(Some(observed)) => {
                    match wait_for_replacement(&target.context, member, &observed).await {
                        Ok(()) if target.context.agents.shutdown.is_cancelled() => return,
                        Ok(()) => return member.prepare_next_kill(&target.context).await,
                        Err(e) => Some((e, false)),
                    }
                }
                Err(e) => Some((e, true)),
            };
            let Some((e, is_without_agent)) = failed else { return };
            tracing::warn!("{e}");
            {
                let (mut state, message) = (member.state.lock().await, e.to_string());
                if member.refresh(&mut state) || state.current.terminating {
                    return; // the replacement has its own task
                }
                state.agents.note(message);
            }
            if !is_without_agent || !retries.wait_for_next(&target.context).await {
                return;
            }
        }
    });
}

/// Injects the requested faults again in the node's current pod. Returns the state of the pod, or `None` if there is
/// none.
async fn reinject(
    target: &RunningTarget,
    member: &Member,
    cause: &str,
) -> Result<Option<PodState>, TargetError> {
    let context = &target.context;
    let mut state = member.state.lock().await;
    if target.context.agents.shutdown.is_cancelled() {
        return Ok(None);
    }
    let (uid, faults) = (state.current.uid.clone(), state.agents.network.describe_faults());
    member.refresh(&mut state);
    // A pod that is not scheduled yet is handled once it is.
    if state.current.uid.is_empty() || state.current.terminating || state.current.machine.is_empty()
    {
        return Ok(None);
    }
    let (same_pod, agent_exited) = (state.current.uid == uid, state.agents.network.agent_exited());
    if agent_exited {
        state.agents.network.remove_agent();
    }
    let observed = state.current.clone();
    let moved =
        target.context.agents.addresses.record(&member.id, &state.current.addresses).is_some();
    if target.network.needs_network_agents() {
        member.network_agent(context, &mut state).await?;
    }
    target.network.apply_network_faults(member, &mut state).await?;
    if state.lost_process_faults().is_some() {
        member.wait_for_restart_report(&mut state).await;
    }
    if state.current.container.running && state.lost_process_faults().is_some() {
        member.process_agent(context, &mut state).await.map_err(|e| member.failed(e))?;
    }
    member.inject_process_faults(context, &mut state).await?;
    // A new pod without faults is not a lapse, because its peers' agents still held the links. A lost agent is one.
    if agent_exited && same_pod {
        state.agents.note_gap(cause, faults);
    }
    drop(state);
    if moved {
        target.network.update_peers(&member.id).await?;
    }
    Ok(Some(observed))
}

/// Waits until the node is ready. Stops waiting when it has another pod or process.
async fn wait_for_replacement(
    context: &Context,
    member: &Member,
    observed: &PodState,
) -> Result<(), TargetError> {
    let started_at = Instant::now();
    let same = |current: &PodState| {
        current.uid == observed.uid && current.container.id == observed.container.id
    };
    let mut current = member.current.subscribe();
    // Do not lock the node yet, so that changes can go first.
    tokio::select! {
        () = context.agents.shutdown.cancelled() => return Ok(()),
        _ = current.wait_for(|pod| !same(pod) || pod.ready && !pod.terminating) => {}
        () = sleep(context.options.ready_timeout) => {}
    }
    let mut state = member.state.lock().await;
    member.refresh(&mut state);
    if !same(&state.current) {
        return Ok(()); // the replacement has its own task
    }
    let links_healthy = state.agents.network.links.is_healthy();
    tokio::select! {
        () = context.agents.shutdown.cancelled() => Ok(()),
        ready = member.await_ready(context, &mut state, links_healthy, started_at) => ready,
    }
}

#[cfg(test)]
mod tests;
