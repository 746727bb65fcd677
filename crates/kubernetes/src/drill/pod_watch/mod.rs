//! Watches the nodes' pods: reports the end of processes, and starts agents in replacement pods, which inject the
//! requested faults again.
//!
//! One watch for each namespace observes its pods, without polling. A pod with the name of a node's last pod becomes
//! that node, and so does a pod of the same owner while a node has none. It gets its agent as soon as it is scheduled,
//! possibly before its own containers run.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures::StreamExt;
use futures::stream::select_all;
use kube::runtime::{WatchStreamExt, watcher};
use tokio::time::{Instant, sleep};

use crate::Options;
use crate::agents::retries::Retries;
use crate::api::cluster::WatchBackoff;
use crate::cleanup::running_drills::has_stop_request;
use crate::drill::detection_times;
use crate::drill::running_target::RunningTarget;
use crate::error::describe_watch_error;
use crate::nodes::context::Context;
use crate::nodes::member::Member;
use crate::nodes::surge_pods::{StartupTimes, SurgePod};
use crate::objects::Pod;
use crate::objects::namespace::NamespaceId;
use crate::objects::pod::{PodState, read_state};
use crate::objects::selection::{may_be_renamed, workload};
use firedrill_core::runtime;
use firedrill_platform::agents::Losses;
use firedrill_platform::{Exit, Notice, TargetError};
use firedrill_record::history::NodeEventKind;
use firedrill_record::inventory::NodeId;

/// Watches until the end of the drill. `agents` receives each new agent, to replace it when it is gone.
pub(crate) fn watch(target: Arc<RunningTarget>, agents: Losses) {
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
    let context = &target.context;
    let config = watcher::Config::default().labels(&context.label_selector);
    let namespaces = context.options.pods.namespaces();
    let mut watches: Vec<_> =
        namespaces.iter().map(|namespace| PodWatch::new(target.clone(), namespace)).collect();
    let mut events = select_all(namespaces.iter().enumerate().map(|(at, namespace)| {
        let events = watcher::watcher(context.pods_at(namespace), config.clone());
        events.backoff(WatchBackoff::default()).map(move |event| (at, event)).boxed()
    }));
    let mut interrupted = BTreeSet::new();
    let mut unlisted: BTreeSet<_> = (0..namespaces.len()).collect();
    while let Some((at, event)) = events.next().await {
        match event {
            Ok(event) => {
                // After an interruption, the watch lists all pods.
                if !matches!(event, watcher::Event::Init | watcher::Event::InitApply(_)) {
                    interrupted.remove(&at);
                    unlisted.remove(&at);
                }
                watches[at].handle(event);
            }
            // Log only the first failure of a series.
            Err(error) if interrupted.is_empty() => {
                interrupted.insert(at);
                let error = describe_watch_error(&error);
                tracing::warn!("the cluster's pods are not watched: {error}; trying again");
            }
            Err(_) => drop(interrupted.insert(at)),
        }
        if unlisted.is_empty() {
            target.pod_counts.is_listed.cancel();
        }
        let is_interrupted = !interrupted.is_empty();
        context
            .watch_interrupted
            .send_if_modified(|old| std::mem::replace(old, is_interrupted) != is_interrupted);
    }
}

/// The state of the watch of one namespace.
struct PodWatch {
    target: Arc<RunningTarget>,
    /// The uids of the pods that exist, as far as it knows.
    known: BTreeSet<String>,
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
    fn new(target: Arc<RunningTarget>, namespace: &NamespaceId) -> PodWatch {
        let members =
            target.context.members.values().filter(|member| member.origin.namespace == *namespace);
        let known = members.map(|member| member.current.borrow().uid.clone()).collect();
        PodWatch {
            target,
            known,
            listed: BTreeSet::new(),
            surge_pods: BTreeMap::new(),
            vacant: false,
        }
    }

    fn remove_pod(&mut self, uid: &str) {
        let target = self.target.clone();
        self.known.remove(uid);
        self.surge_pods.remove(uid);
        target.added.remove_added_pod(uid);
        target.backends.remove_backends(|other| other == uid);
        target.pod_counts.remove(|other| other == uid);
        let has_uid = |member: &&Member| member.current.borrow().uid == uid;
        if let Some(member) = target.context.members.values().find(has_uid) {
            self.update_member(member, PodState::default());
        }
    }

    fn handle(&mut self, event: watcher::Event<Pod>) {
        match event {
            watcher::Event::Init => self.listed.clear(),
            watcher::Event::InitApply(pod) => {
                self.listed.extend(pod.metadata.uid.clone());
                self.update_pod(pod);
            }
            // Forget pods that were deleted while the watch was interrupted.
            watcher::Event::InitDone => {
                (&self.known - &self.listed).iter().for_each(|uid| self.remove_pod(uid))
            }
            watcher::Event::Apply(pod) => self.update_pod(pod),
            watcher::Event::Delete(pod) => self.remove_pod(&pod.metadata.uid.unwrap_or_default()),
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
        let startup = if member.may_move() { startup } else { None };
        update_member(&self.target, member, current, startup.unwrap_or_default());
    }

    /// Replaces a node's pod that begins to end by a ready one of the same owner, as in a rollout. The node is
    /// never without a ready pod then. Returns whether there was such a pod.
    fn hand_over(&mut self, member: &Member, old: &Pod) -> bool {
        if !member.may_move() || member.origin.is_by_name {
            return false;
        }
        let is_next = |surge: &&SurgePod| {
            surge.startup.ready_at.is_some() && workload(&surge.pod) == workload(old)
        };
        let Some(next) = self.surge_pods.values().find(is_next) else { return false };
        member.current.send_modify(|current| current.terminating = true);
        self.update_pod(next.pod.clone());
        Some(&member.current.borrow().uid) != old.metadata.uid.as_ref()
    }

    /// Handles the new state of a pod: that of a node, of a node's replacement, or another one.
    fn update_pod(&mut self, pod: Pod) {
        let target = self.target.clone();
        let pods = &target.context.options.pods;
        let mut current = pods.state(&pod);
        self.known.insert(current.uid.clone());
        if has_stop_request(&pod, &target.context.options.run) {
            target.stop_requested.store(true, Ordering::Release);
        }
        current.removal = target.pod_counts.update(pods, &pod, &current);
        let member = target
            .context
            .members
            .values()
            .find(|member| member.current.borrow().uid == current.uid)
            .or_else(|| replaced_member(&target, &pod, &current));
        match member {
            Some(member) => self.update_pod_of_node(member, &pod, current),
            None => self.update_other_pod(pod, current),
        }
    }

    /// Handles the new state of a pod that is a node, or becomes one now.
    fn update_pod_of_node(&mut self, member: &Member, pod: &Pod, mut current: PodState) {
        let target = self.target.clone();
        let Options { pods, ports, .. } = &target.context.options;
        // A node stays in its groups, even if its pod loses the labels by which they select it.
        if member.origin.groups != pods.groups_of(pod) {
            current = read_state(pod, Some(&member.origin.container));
        }
        let is_handed_over = current.terminating && self.hand_over(member, pod);
        if !is_handed_over {
            target.context.added_pods.update(&current);
            if !member.origin.has_fixed_zone
                && let Some(zone) = target.context.zone_of(pod, &current.machine)
            {
                member.set_pod_zone(zone);
            }
            self.update_member(member, current.clone());
        }
        if let Some(numbers) = ports.of_backend(&ports.groups_of(&member.id), Some(&member.id)) {
            target.backends.update_backend(current, numbers);
        }
    }

    /// Handles the new state of a pod that is not a node. It may serve clients, and may become a node later.
    fn update_other_pod(&mut self, pod: Pod, current: PodState) {
        let target = self.target.clone();
        let Options { pods, ports, .. } = &target.context.options;
        target.added.record_added_pod(&pod, current.clone());
        let is_member = pods.is_member(&pod);
        let backend_ports =
            if is_member { ports.of_backend(&pods.groups_of(&pod), None) } else { None };

        // With several selections, the watch also reports pods of other workloads.
        let is_foreign = pods.is_union() && !is_member;
        if current.terminating || !may_be_renamed(&pod) || is_foreign {
            self.surge_pods.remove(&current.uid);
        } else {
            let before = self.surge_pods.get(&current.uid).map(|surge| surge.startup);
            let startup = before.unwrap_or_default().updated(&current);
            self.surge_pods.insert(current.uid.clone(), SurgePod { pod, startup });
        }
        if let Some(numbers) = backend_ports {
            target.backends.update_backend(current, numbers);
        }
    }
}

/// The node that a new pod replaces: the one whose last pod had its name, else a node of the same owner without a pod.
fn replaced_member<'a>(
    target: &'a RunningTarget,
    pod: &Pod,
    current: &PodState,
) -> Option<&'a Member> {
    if current.terminating {
        return None;
    }
    let Options { pods, ports, .. } = &target.context.options;
    let members = target
        .context
        .members
        .values()
        .filter(|member| member.origin.namespace == current.namespace);
    let owner = workload(pod);
    // With several selections, the watch also reports pods of other workloads, whose names may be those of nodes.
    let has_name = |member: &&Member| {
        let is_same_name = member.last_pod.lock().0 == current.pod;
        is_same_name && (!pods.is_union() || member.origin.workload == owner)
    };
    if let Some(member) = members.clone().find(has_name) {
        return Some(member);
    }

    if !may_be_renamed(pod) {
        return None;
    }
    if pods.is_union() && !pods.is_member(pod) {
        return None;
    }
    if current.machine.is_empty() {
        return None; // its zone decides which node it replaces, and is not known yet
    }
    let is_vacant = |member: &&Member| {
        let last = member.current.borrow();
        member.origin.workload == owner
            && !member.origin.is_by_name
            && (last.uid.is_empty() || last.terminating)
    };
    let zone = target.context.zone_of(pod, &current.machine);
    let groups = pods.groups_of(pod);
    // Prefer a node of the same groups, then one of the same zone, then one that ran on the same Kubernetes node.
    members.filter(is_vacant).min_by_key(|member| {
        let has_other_machine = member.last_pod.lock().1 != current.machine;
        let has_other_groups = ports.groups_of(&member.id) != groups;
        let has_other_zone = Some(member.zone()) != zone;
        (has_other_groups, has_other_zone, has_other_machine)
    })
}

/// Updates a node's pod. Never waits for the node's lock, which is held during a change of the node.
fn update_member(
    target: &Arc<RunningTarget>,
    member: &Member,
    current: PodState,
    startup: StartupTimes,
) {
    let before = member.current.send_replace(current.clone());
    if !current.uid.is_empty() {
        *member.last_pod.lock() = (current.pod.clone(), current.machine.clone());
    }
    target.backends.publish(member);
    if target.context.agents.addresses.record(&member.id, &current.addresses).is_some() {
        spawn_update_of_peers(target, member);
    }
    let noticed = detection_times::changes_between(&before, &current).into_iter();
    let mut events: Vec<NodeEventKind> = noticed.map(NodeEventKind::Noticed).collect();
    let before_container = &before.container;
    let container = &current.container;
    let same_pod = before.uid == current.uid;
    let is_new_process = !same_pod || container.id != before_container.id;
    // The processes of a silent pod count as ended since its fault began.
    let was_silent = target.context.is_silent(&before.uid);
    if before_container.running && (is_new_process || !container.running) && !was_silent {
        let is_deleted = !same_pod || current.terminating;
        let is_expected =
            member.expects_termination.load(Ordering::Acquire) || is_deleted && member.may_move();
        let cause = member.causes().classify(&before, &current, Instant::now());
        let is_crash = matches!(cause, NodeEventKind::Died(_)) && !is_deleted;
        let kind = match cause {
            NodeEventKind::Died(cause) if is_expected => NodeEventKind::Ended(cause),
            kind => kind,
        };
        if is_crash {
            member.crashes.lock().record_crash();
        } else if matches!(kind, NodeEventKind::Ended(_)) {
            member.crashes.lock().record_end_by_fault();
        }
        events.push(kind);
    }
    let is_scheduled =
        !current.machine.is_empty() && (!same_pod || before.machine != current.machine);
    let started = is_new_process && !container.id.is_empty() && !(same_pod && was_silent);
    if started {
        member.crashes.lock().record_start(Instant::now());
        events.push(NodeEventKind::Started);
        if !container.running {
            // The process ended before the cluster reported it as running.
            member.crashes.lock().record_crash();
            events.push(NodeEventKind::Died(container.reason.exit_cause()));
        }
    }
    // An end before `Started` is that of the previous process.
    let is_drained = before.is_draining || same_pod && current.is_draining;
    let mut exit = if is_drained {
        Some(Exit::Drained)
    } else if same_pod {
        container.reason.exit()
    } else {
        Some(Exit::Deleted)
    };
    let notices = startup.timed(events).into_iter().map(|(at, kind)| {
        if kind == NodeEventKind::Started {
            exit = container.reason.exit();
        }
        let exit = if matches!(kind, NodeEventKind::Died(_)) { exit } else { None };
        Notice { at, node: member.id.clone(), kind, exit }
    });
    crate::nodes::group_sizes::notify(
        &target.context,
        &member.origin.namespace,
        notices.collect(),
        if same_pod { current.removal.clone() } else { before.removal.clone() },
    );
    if started {
        spawn_reinjection(target, member, "it was started");
    } else if is_scheduled {
        spawn_reinjection(target, member, "it is another pod");
    }
}

/// Extends the faults of the other nodes to a node's new address. That must not wait for the node's own agent or lock,
/// because its new pod already calls them.
fn spawn_update_of_peers(target: &Arc<RunningTarget>, member: &Member) {
    let target: Arc<RunningTarget> = target.clone();
    let id: NodeId = member.id.clone();
    runtime::spawn(async move {
        let context = &target.context;
        let updated = target.network.update_peers(&id);
        if let Some(Err(e)) = context.agents.shutdown.run_until_cancelled(updated).await
            && let Some(member) = context.members.get(&id)
        {
            tracing::warn!("{e}");
            member.state.lock().await.agents.note(e.to_string());
        }
    });
}

fn spawn_reinjection(target: &Arc<RunningTarget>, member: &Member, cause: &'static str) {
    let target: Arc<RunningTarget> = target.clone();
    let id: NodeId = member.id.clone();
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
                let mut state = member.state.lock().await;
                let message = e.to_string();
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

/// Injects the requested faults again in the node's current pod. Returns the state of the pod. `None`: there is no pod
/// to wait for, because it is missing, out of reach or held silent, or the drill is ending.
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
    let uid_before = state.current.uid.clone();
    let faults_before = state.agents.network.describe_faults();
    member.refresh(&mut state);
    // A pod that is not scheduled yet is handled once it is.
    let is_placed = !state.current.machine.is_empty() && !state.is_unreachable;
    if state.current.uid.is_empty() || state.current.terminating || !is_placed {
        return Ok(None);
    }
    let same_pod = state.current.uid == uid_before;
    let agent_exited = state.agents.network.agent_exited();
    if agent_exited {
        state.agents.network.remove_agent();
    }
    let observed = state.current.clone();
    if target.network.needs_network_agents() {
        member.network_agent(context, &mut state).await?;
    }
    if state.is_held_silent() && state.agents.network.silent_agent().is_none() {
        state.agents.note("it was not silent until a new agent came".into());
        member.silence_again(context, &mut state).await?;
        return Ok(None); // it is not ready before its heal
    }
    target.network.apply_network_faults(member, &mut state).await?;
    if state.lost_process_faults().is_some() {
        member.wait_for_restart_report(&mut state).await;
    }
    // The wait may have found a restarted or stopped container.
    if state.current.container.running && state.lost_process_faults().is_some() {
        member.process_agent(context, &mut state).await.map_err(|e| member.failed(e))?;
    }
    member.inject_process_faults(context, &mut state).await?;
    // A new pod without faults is not a lapse, because its peers' agents still held the links. A lost agent is one.
    if agent_exited && same_pod {
        state.agents.note_gap(cause, faults_before);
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
    if !same(&state.current) || state.held.is_some() || state.is_unreachable {
        return Ok(()); // the replacement has its own task, and so has the heal
    }
    let links_healthy = !state.agents.network.links.has_faults();
    tokio::select! {
        () = context.agents.shutdown.cancelled() => Ok(()),
        ready = member.await_ready(context, &mut state, links_healthy, started_at) => ready,
    }
}

#[cfg(test)]
mod tests;
