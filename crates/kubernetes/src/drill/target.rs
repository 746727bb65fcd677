//! Implements [`Target`] for Kubernetes: starts the watches and the agents, and removes them after the drill.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt, join_all, try_join_all};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::agents::capabilities;
use crate::api::{cluster, kubeconfig};
use crate::clients::forward;
use crate::discovery::discover;
use crate::discovery::discover::ZoneNeed;
use crate::discovery::runner_pod;
use crate::drill::detection_times;
use crate::drill::event_objects;
use crate::drill::events;
use crate::drill::logs;
use crate::drill::placements;
use crate::drill::pod_watch;
use crate::drill::running_target::RunningTarget;
use crate::drill::spared::UsedPods;
use crate::error::{NodeError, PodsNotWatched, SetupError};
use crate::nodes::context::Context;
use crate::nodes::execute::execute;
use crate::nodes::member::{Member, NodeState};
use crate::objects::labels;
use crate::objects::selection::renames_pods;
use crate::{
    Options, closes_zone, needs_network_agent, needs_process_agent, prefers_agent, terminates_pod,
};
use firedrill_agent::control::{Agent, cannot_shape, missing_feature};
use firedrill_agent::disks::protocol::TracedCalls;
use firedrill_core::address_book::AddressBook;
use firedrill_core::condition::{Condition, Life};
use firedrill_core::event::Event;
use firedrill_host::command::Output;
use firedrill_platform::agents::Agents;
use firedrill_platform::handle::Handle;
use firedrill_platform::versions::{RolloutError, RunningVersion};
use firedrill_platform::{ClientNotice, NodeCommand, Notice, Proof, Target, TargetError, managed};
use firedrill_platform::{Containers, Network, Orchestrator, Versions, ZoneLoss};
use firedrill_record::history::cluster::ClusterFact;
use firedrill_record::history::image::Image;
use firedrill_record::history::mildness::Mildness;
use firedrill_record::history::scaling::GroupSize;
use firedrill_record::history::spared::Spared;
use firedrill_record::history::traffic::Reading;
use firedrill_record::inventory::{Inventory, NodeId};
use firedrill_scenario::plan::neighbours::Placements;

/// How long the cluster may take to report that agents have exited, in addition to the lease of an agent that the
/// runner never connected to. A shorter time would cause false warnings about leftover agents when a kubelet is busy.
const AGENT_EXIT_TIMEOUT: Duration = Duration::from_secs(15);

/// The Kubernetes target.
#[derive(Debug)]
pub struct Kubernetes {
    options: Options,
    handle: Handle<RunningTarget>,
}

impl Kubernetes {
    /// Creates a target. Does not connect to the cluster yet.
    pub fn new(options: Options) -> Kubernetes {
        Kubernetes { options, handle: Handle::new() }
    }

    async fn start_target(&self) -> Result<Inventory, TargetError> {
        let options = &self.options;
        let cluster = cluster::connect(&options.cluster).await?;
        // Planning has refused unknown zones if the scenario uses them.
        let zone_need = if options.upcoming.iter().any(closes_zone) {
            ZoneNeed::OfMachines
        } else {
            ZoneNeed::None
        };
        let found = discover::find(&cluster, &options.pods, zone_need);
        let discover::Discovered { nodes: found, machines, label_selector, .. } = found.await?;
        managed::as_planned(&options.nodes, found.iter().map(|f| (&f.node, &f.zone)))?;
        let runner = runner_pod::RunnerPod::find(&cluster).await?;
        let (agents, losses) = Agents::new().map_err(SetupError::ProbeSocket)?;
        for found in &found {
            agents.addresses.record(&found.node, &found.state.addresses);
        }
        if options.forwarded {
            tracing::warn!("{}", forward::FORWARDED_NOTE)
        } else {
            tracing::info!("{}", forward::DIRECT_NOTE)
        }
        let member = |found: discover::FoundNode| {
            let mut member = Member::new(found.node, found.zone, found.state).with_clients(options);
            member.origin = found.origin;
            (member.id.clone(), member)
        };
        let event_queue = events::EventQueue::start(cluster.clone(), options.run.clone());
        let context = Context {
            cluster,
            options: options.clone(),
            members: found.into_iter().map(member).collect(),
            added_pods: Default::default(),
            agents,
            notices: self.handle.notices.clone(),
            machine_zones: machines.unwrap_or_default().into(),
            label_selector,
            watch_token: CancellationToken::new(),
            watch_interrupted: Default::default(),
            silence: Default::default(),
        };
        let target = Arc::new(RunningTarget::new(context, runner, self.handle.book()));
        *target.event_queue.lock() = Some(Arc::new(event_queue));
        self.handle.begin(target.clone());
        pod_watch::watch(target.clone(), losses);
        let context = &target.context;
        let cluster = &target.context.cluster;
        context.spawn_watch(detection_times::watch_endpoints(target.clone()));
        context.spawn_watch(target.cluster_faults.clone().check_settings());
        if zone_need == ZoneNeed::OfMachines {
            let faults = target.cluster_faults.clone();
            context.spawn_watch(async move { faults.lost_zones().follow_machines().await });
        }
        if !context.machine_zones().is_empty() {
            context
                .spawn_watch(detection_times::watch_machines(target.clone(), cluster.machines()));
        }
        target.backends.follow_service().await?;
        target.wait_until_ready().await?;
        target.relays.start_relays().await;
        target.backends.inventory().await
    }

    /// Starts an agent in every pod if any condition affects any node's network: a link is measured from both ends.
    async fn prepare_agents(
        &self,
        upcoming: BTreeMap<NodeId, Condition>,
    ) -> Result<(), TargetError> {
        let target = self.handle.up()?;
        for (node, condition) in &upcoming {
            check_condition(&target.context, target.member(node)?, condition).await?;
        }
        target.cluster_faults.rollouts().check_versions(&upcoming).await?;

        let needs = AgentNeeds::of(&self.options, &upcoming);
        target.network.needs_agents.fetch_or(needs.is_network_affected, Ordering::Release);
        let agents = target.context.members.values().map(|member| async {
            let condition = upcoming.get(&member.id).cloned().unwrap_or_default();
            self.prepare_node(&target, member, &condition, &needs).await
        });
        try_join_all(agents).await?;

        // The loss of a zone only uses the traffic to say what it spares, so it does not risk an image that fails.
        let helps_zone_loss = self.options.loses_zones && has_process_agent(&target.context).await;
        let helps_drain =
            upcoming.values().any(Condition::is_drain) && !self.options.agent_image.is_empty();
        let uses_traffic = self.options.needs_traffic || helps_zone_loss || helps_drain;
        if uses_traffic && !needs.is_network_affected {
            let is_counted = count_calls(&target.context).await;
            // The check also needs the traffic of replacements.
            let is_needed = is_counted && self.options.needs_traffic;
            target.network.needs_agents.fetch_or(is_needed, Ordering::Release);
        }
        if upcoming.values().any(crate::needs_services) {
            target.network.services().find_service_traffic().await;
        }
        Ok(())
    }

    /// Starts the agents of one node. Fails if they cannot inject its upcoming condition.
    async fn prepare_node(
        &self,
        target: &RunningTarget,
        member: &Member,
        condition: &Condition,
        needs: &AgentNeeds,
    ) -> Result<(), TargetError> {
        let mut state = member.state.lock().await;
        member.refresh(&mut state);
        if state.is_unreachable || state.held.is_some() {
            return Ok(()); // it gets its agents after its heal
        }
        if needs.is_network_affected {
            prepare_network_agent(target, member, &mut state, condition).await?;
        }
        if needs.capabilities.len() > state.capabilities.len() {
            state.capabilities = needs.capabilities;
        }
        // A fence kills a node that is cut off.
        let is_fenced = self.options.fenced.contains(&member.id);
        if prefers_agent(condition) || is_fenced && condition.links.has_faults() {
            member.prepare_kill(&target.context, &mut state).await;
        }
        // In a joined condition, a kill hides a pause. So a node that will be killed may have to be paused, too.
        if needs_process_agent(condition) || needs.uses_ptrace && condition.life > Life::Running {
            prepare_process_agent(&target.context, member, &mut state, condition).await?;
        }
        Ok(())
    }

    async fn stop_target(&self) -> Vec<String> {
        let Some(target) = self.handle.end() else { return vec![] };
        target.context.agents.close();
        let (unready_machines, ()) = tokio::join!(
            target.cluster_faults.revert_cluster_faults(),
            target.relays.delete_relays()
        );
        let leftovers = target.context.members.values().map(|member| async {
            let mut state = member.state.lock().await;
            member.refresh(&mut state);
            let resumed = target.apply_life(member, &mut state, &Condition::default()).await;
            state.agents.network.remove_agent();
            state.process.agent = None;
            state.sidecar_agents.clear();
            if let Err(e) = resumed {
                tracing::warn!("{e}"); // the agent has exited, and its faults ended with it
            }
            let late_waits = state.process.faults.tracing.leftovers().into_iter();
            let late_waits = late_waits.map(|text| format!("{}: {text}", member.id));
            let limit = target.context.options.lease + AGENT_EXIT_TIMEOUT;
            let agents = member.wait_for_agents_to_exit(&target.context, limit).await;
            late_waits.chain(agents).collect::<Vec<_>>()
        });
        let added_pods = target.context.added_pods.all();
        let added_leftovers = added_pods.iter().map(|added_pod| async {
            added_pod.state.lock().await.agents.network.remove_agent();
            added_pod
                .wait_for_agents_to_exit(
                    &target.context,
                    target.context.options.lease + AGENT_EXIT_TIMEOUT,
                )
                .await
        });
        let (leftovers, added_leftovers) =
            tokio::join!(join_all(leftovers), join_all(added_leftovers));
        let leftovers = leftovers
            .into_iter()
            .flatten()
            .chain(added_leftovers.into_iter().flatten())
            .chain(unready_machines)
            .chain(target.cluster_faults.rollouts().remaining_versions())
            .collect();
        logs::save(&target).await;
        let event_queue = target.event_queue.lock().take();
        if let Some(event_queue) = event_queue {
            events::EventQueue::flush(event_queue).await;
        }
        target.context.watch_token.cancel();
        leftovers
    }
}

/// What the upcoming conditions require of the agents of all nodes.
struct AgentNeeds {
    /// Whether each node needs an agent in its network.
    is_network_affected: bool,
    /// The largest set of capabilities that an agent among a node's processes needs.
    capabilities: &'static [&'static str],
    /// Whether any fault crashes or pauses a process.
    uses_ptrace: bool,
}

impl AgentNeeds {
    fn of(options: &Options, upcoming: &BTreeMap<NodeId, Condition>) -> AgentNeeds {
        let capabilities = options
            .upcoming
            .iter()
            .chain(upcoming.values())
            .filter(|condition| needs_process_agent(condition))
            .map(capabilities::needed_for)
            .max_by_key(|all| all.len())
            .unwrap_or(&[]);
        let uses_ptrace = options
            .upcoming
            .iter()
            .any(|condition| matches!(condition.life, Life::Crashed | Life::Paused));
        let is_network_affected = upcoming.values().any(needs_network_agent);
        AgentNeeds { is_network_affected, capabilities, uses_ptrace }
    }
}

/// Fails if a node's pod cannot be deleted, kept down or limited as a condition requires.
async fn check_condition(
    context: &Context,
    member: &Member,
    condition: &Condition,
) -> Result<(), TargetError> {
    let state = member.state.lock().await;
    if terminates_pod(condition)
        && let Some(error) = crate::agents::blockers::deletion_blocker(&state.current)
    {
        return Err(member.failed(error));
    }
    if condition.stays_down && !state.current.uid.is_empty() {
        member.check_hold(context, &state).await.map_err(|e| member.failed(e))?;
    }
    if let Some(cpus) = condition.load.cpu_limit {
        let checked = member.check_cpu_limit(context, &state.current, cpus).await;
        checked.map_err(|e| member.failed(e))?;
    }
    Ok(())
}

/// Starts the agent in a node's network. Fails if it cannot inject the condition.
async fn prepare_network_agent(
    target: &RunningTarget,
    member: &Member,
    state: &mut NodeState,
    condition: &Condition,
) -> Result<(), TargetError> {
    let agent = member.network_agent(&target.context, state).await?;
    // The agent reports this when it starts, which is before the first fault.
    let refusal = cannot_shape(condition, &agent.hello.shaping)
        .or_else(|| missing_feature(condition, agent.hello.features));
    if let Some(error) = refusal {
        return Err(member.failed(error));
    }
    if condition.is_silent {
        member.keep_ready(state).await?;
    }
    Ok(())
}

/// Starts the agent among a node's processes. Fails if it cannot inject the condition.
async fn prepare_process_agent(
    context: &Context,
    member: &Member,
    state: &mut NodeState,
    condition: &Condition,
) -> Result<(), TargetError> {
    let agent = member.process_agent(context, state).await.map_err(|e| member.failed(e))?;
    if !condition.clock.is_none()
        && let Some(obstacle) = &agent.hello.clock_obstacle
    {
        return Err(member.failed(obstacle.clone()));
    }
    if !agent.hello.traces_calls && (condition.is_stalled() || condition.is_out_of_memory) {
        return Err(member.failed("`disk-stall` and `oom: true` need an x86_64 machine"));
    }
    Ok(())
}

async fn has_process_agent(context: &Context) -> bool {
    let has_agent = async |member: &Member| member.state.lock().await.process.agent.is_some();
    join_all(context.members.values().map(has_agent)).await.contains(&true)
}

/// Starts the agents that count the nodes' traffic. The drill also runs without them. Returns whether all run.
async fn count_calls(context: &Context) -> bool {
    let started = context.members.values().map(async |member| {
        let agent = member.network_agent(context, &mut *member.state.lock().await).await;
        agent.inspect_err(|e| tracing::info!("its calls are not counted: {e}")).is_ok()
    });
    !join_all(started).await.contains(&false)
}

impl Target for Kubernetes {
    fn inventory(&self) -> Inventory {
        managed::inventory(&self.options.nodes)
    }

    fn keep_addresses(&self, book: AddressBook) {
        self.handle.keep_addresses(book);
    }

    fn start(&self) -> BoxFuture<'_, Result<Inventory, TargetError>> {
        async move {
            let result = self.start_target().await;
            if result.is_err() {
                self.stop_target().await;
            }
            result
        }
        .boxed()
    }

    fn prepare(
        &self,
        upcoming: BTreeMap<NodeId, Condition>,
    ) -> BoxFuture<'_, Result<(), TargetError>> {
        self.prepare_agents(upcoming).boxed()
    }

    fn notices(&self) -> mpsc::UnboundedReceiver<Notice> {
        self.handle.notices()
    }

    fn restores<'a>(
        &'a self,
        node: &'a NodeId,
        condition: &'a Condition,
    ) -> BoxFuture<'a, Vec<firedrill_platform::Restore>> {
        async move {
            // `apply` reports this error.
            let Ok(target) = self.handle.up() else { return vec![] };
            match target.member(node) {
                Ok(member) => target.cluster_faults.restores(member, condition).await,
                Err(_) => vec![],
            }
        }
        .boxed()
    }

    fn apply<'a>(
        &'a self,
        node: &'a NodeId,
        condition: &'a Condition,
    ) -> BoxFuture<'a, Result<(), TargetError>> {
        async move { self.handle.up()?.apply(node, condition).await }.boxed()
    }

    fn prove<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Proof> {
        let proof = async {
            let target = self.handle.up()?;
            Ok::<_, TargetError>(crate::drill::prove::prove(&target, target.member(node)?).await)
        };
        proof.map(|proof| proof.unwrap_or_else(Proof::from)).boxed()
    }

    fn mildness<'a>(
        &'a self,
        node: &'a NodeId,
        condition: &'a Condition,
    ) -> BoxFuture<'a, Vec<Mildness>> {
        Box::pin(async {
            let mut all = vec![];
            if condition.stalls().values().any(|stall| stall.delays()) {
                all.push(Mildness::WritesPassStall);
            }
            if condition.load.cpu_workers > 0 || condition.load.memory.is_some() {
                all.push(Mildness::StressOutsideLimits);
            }
            if condition.life == Life::Killed
                && let Ok(target) = self.handle.up()
                && let Ok(member) = target.member(node)
                && matches!(member.state.lock().await.kill_result, Some(Err(_)))
            {
                all.push(Mildness::SigtermFirst);
                // The pods of StatefulSets and of operators have roles. A pod that stays down has had its whole grace
                // period.
                let owner = member.origin.workload.as_ref();
                let has_role = owner.is_some_and(|(kind, _)| !renames_pods(kind))
                    || member.pod_at_injection.lock().loss.has_persistent_volume;
                if (has_role || condition.stays_down) && !condition.is_silent {
                    all.push(Mildness::HandedOver);
                }
            }
            all
        })
    }

    fn failure<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Option<String>> {
        Box::pin(async {
            let target = self.handle.up().ok()?;
            let pod = Some(target.member(node).ok()?.current.borrow().clone()).filter(|pod| {
                (!pod.ready || pod.restarted.is_some()) && !pod.terminating && !pod.uid.is_empty()
            })?;
            Some(
                target
                    .cluster_faults
                    .rollouts()
                    .describe_failure(&pod, &pod.container.reason.to_string())
                    .await,
            )
        })
    }

    fn stop(&self) -> BoxFuture<'_, Vec<String>> {
        self.stop_target().boxed()
    }

    fn network(&self) -> Option<&dyn Network> {
        Some(self)
    }

    fn versions(&self) -> Option<&dyn Versions> {
        Some(self)
    }

    fn containers(&self) -> Option<&dyn Containers> {
        Some(self)
    }

    fn orchestrator(&self) -> Option<&dyn Orchestrator> {
        Some(self)
    }
}

impl Network for Kubernetes {
    fn set_silent<'a>(
        &'a self,
        node: &'a NodeId,
        is_silent: bool,
    ) -> BoxFuture<'a, Result<bool, TargetError>> {
        Box::pin(async move {
            let target = self.handle.up()?;
            let member = target.member(node)?;
            let mut state = member.state.lock().await;
            member.set_silent(&target.context, &mut state, is_silent).await
        })
    }

    fn agent<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Option<Arc<Agent>>> {
        Box::pin(async { Agents::running(&*self.handle.up().ok()?.context, node).await })
    }

    fn traffic(&self) -> BoxFuture<'_, Option<Reading>> {
        async {
            let target = self.handle.up().ok()?;
            Some(target.context.agents.traffic(&*target.context).await)
        }
        .boxed()
    }

    fn calls(&self, is_last: bool) -> BoxFuture<'_, Vec<firedrill_agent::calls::Report>> {
        Box::pin(async move {
            let Ok(target) = self.handle.up() else { return vec![] };
            target.context.agents.calls(&*target.context, is_last).await
        })
    }
}

impl Versions for Kubernetes {
    fn version<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Option<RunningVersion>> {
        Box::pin(async {
            let target = self.handle.up().ok()?;
            target.cluster_faults.rollouts().version(target.member(node).ok()?).await
        })
    }
}

impl Containers for Kubernetes {
    fn image<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Option<Image>> {
        Box::pin(async {
            let target = self.handle.up().ok()?;
            let version = target.member(node).ok()?.current.borrow().version.clone();
            let digest = version.digest.rsplit(['@', '/']).next().unwrap_or_default().into();
            Some(Image { name: version.image, digest })
        })
    }

    fn traced_calls<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, TracedCalls> {
        Box::pin(async move {
            let Ok(target) = self.handle.up() else { return TracedCalls::default() };
            let Ok(member) = target.member(node) else { return TracedCalls::default() };
            member.state.lock().await.process.faults.tracing.calls()
        })
    }

    fn spared<'a>(&'a self, loss: ZoneLoss<'a>) -> BoxFuture<'a, Vec<Spared>> {
        Box::pin(async move {
            let Ok(target) = self.handle.up() else { return vec![] };
            let Context { cluster, options, members, .. } = &*target.context;
            let machine_zones = &target.context.machine_zones();
            let machine = |node: &NodeId| Some(members.get(node)?.current.borrow().machine.clone());
            let used =
                UsedPods::read(cluster, &options.pods, machine_zones, loss.called, true).await;
            used.spared(loss, options.commands.off.is_some(), machine)
        })
    }

    fn execute<'a>(
        &'a self,
        node: &'a NodeId,
        command: NodeCommand,
    ) -> BoxFuture<'a, Result<Output, TargetError>> {
        let execution = async move {
            let target = self.handle.up()?;
            let member = target.member(node)?;
            let pod = member.current.borrow().clone();
            if target.context.is_silent(&pod.uid) {
                return Err(member.failed(NodeError::MachineLost));
            }
            execute(&target.context.cluster_of(member).pods(), &pod, command).await.map_err(
                |error| match &error {
                    crate::error::NodeError::CommandFailed { code: Some(code), output, .. } => {
                        TargetError::Exited {
                            node: node.clone(),
                            why: error.to_string(),
                            code: *code,
                            output: output.clone(),
                        }
                    }
                    _ => member.failed(error),
                },
            )
        };
        execution.boxed()
    }

    fn group_sizes<'a>(
        &'a self,
        groups: &'a [String],
    ) -> BoxFuture<'a, Result<Vec<GroupSize>, TargetError>> {
        Box::pin(async move {
            let target = self.handle.up()?;
            crate::nodes::group_sizes::group_sizes(&target.context, &target.pod_counts, groups)
                .await
        })
    }
}

impl Orchestrator for Kubernetes {
    fn client_notices(&self) -> Option<mpsc::UnboundedReceiver<ClientNotice>> {
        self.handle.up().ok()?.backends.routing.notices.take_receiver()
    }

    fn await_rollout<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Result<(), RolloutError>> {
        Box::pin(async {
            let target = self.handle.up().map_err(RolloutError::Other)?;
            target
                .cluster_faults
                .rollouts()
                .await_rollout(target.member(node).map_err(RolloutError::Other)?)
                .await
        })
    }

    fn zones(&self) -> BTreeMap<NodeId, String> {
        let Ok(target) = self.handle.up() else { return BTreeMap::new() };
        target
            .context
            .members
            .values()
            .map(|member| (member.id.clone(), member.sync_zone()))
            .collect()
    }

    fn placements<'a>(
        &'a self,
        called: Option<&'a BTreeSet<SocketAddr>>,
    ) -> BoxFuture<'a, Placements> {
        Box::pin(async move {
            let Ok(target) = self.handle.up() else { return Placements::new() };
            placements::read(&target.context, called).await
        })
    }

    fn take_facts(&self, node: &NodeId) -> Vec<ClusterFact> {
        let Ok(target) = self.handle.up() else { return vec![] };
        let take = |member: &Member| std::mem::take(&mut *member.facts.lock());
        target.member(node).map(take).unwrap_or_default()
    }

    fn await_crash_loop<'a>(
        &'a self,
        node: &'a NodeId,
        healed_at: Instant,
    ) -> BoxFuture<'a, Option<String>> {
        Box::pin(async move {
            let target = self.handle.up().ok()?;
            let deadline = healed_at + self.options.ready_timeout;
            let pod = target.member(node).ok()?.await_crash_loop(deadline).await?;
            let reason = pod.container.reason.to_string();
            Some(target.cluster_faults.rollouts().describe_failure(&pod, &reason).await)
        })
    }

    fn kubectl_clusters(&self) -> BTreeMap<String, BTreeSet<String>> {
        let Ok(target) = self.handle.up() else { return BTreeMap::new() };
        let members = &target.context.members;
        let mut zones: BTreeSet<_> = members.values().map(Member::zone).collect();
        zones.extend(target.context.machine_zones().into_values());
        for id in self.options.pods.sources.iter().filter_map(|source| source.controller()) {
            if members.values().all(|member| member.origin.controller.as_ref() != Some(&id)) {
                zones.insert(String::new()); // a cold standby, whose zone is unknown
            }
        }
        let names = kubeconfig::names_for_kubectl(&self.options.cluster);
        names.into_iter().map(|name| (name, zones.clone())).collect()
    }

    fn is_own_service(&self, address: IpAddr) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let Ok(target) = self.handle.up() else { return false };
            target.network.services().leads_to_pods(address).await
        })
    }

    fn pod_names(&self) -> BTreeMap<NodeId, String> {
        let Ok(target) = self.handle.up() else { return BTreeMap::new() };
        let all =
            target.context.members.values().map(|m| (m.id.clone(), m.current.borrow().pod.clone()));
        all.filter(|(_, pod)| !pod.is_empty()).collect()
    }

    fn labelled(&self, nodes: &[NodeId], selector: &str) -> Result<Vec<NodeId>, TargetError> {
        let target = self.handle.up()?;
        if *target.context.watch_interrupted.borrow() {
            return Err(TargetError::platform(PodsNotWatched));
        }
        let mut found = vec![];
        for node in nodes {
            let pod = target.member(node)?.current.borrow();
            let is_alive = pod.container.running && !pod.terminating;
            if is_alive && labels::matches(selector, &pod.labels) {
                found.push((node.clone(), pod.ready && !target.context.is_silent(&pod.uid)));
            }
        }
        // A pod on a lost Kubernetes node keeps its labels.
        let has_ready = found.iter().any(|(_, is_ready)| *is_ready);
        Ok(found
            .into_iter()
            .filter_map(|(node, is_ready)| (is_ready == has_ready).then_some(node))
            .collect())
    }

    fn lease_holder<'a>(
        &'a self,
        node: &'a NodeId,
        lease: &'a str,
    ) -> BoxFuture<'a, Result<String, TargetError>> {
        Box::pin(async move {
            let target = self.handle.up()?;
            let (namespace, name) = target.member(node)?.origin.namespace.resolve(lease);
            let found = target.context.cluster.at(&namespace).leases().get(name).await;
            let found = found
                .map_err(|e| TargetError::platform(NodeError::Lease(lease.into(), e.into())))?;
            Ok(found.data["spec"]["holderIdentity"].as_str().unwrap_or_default().into())
        })
    }

    fn absent_nodes(&self) -> Vec<NodeId> {
        let Ok(target) = self.handle.up() else { return vec![] };
        let absent =
            target.context.members.values().filter(|member| member.current.borrow().uid.is_empty());
        absent.map(|member| member.id.clone()).collect()
    }

    fn hold_forwarded(&self, is_held: bool) {
        if let Ok(target) = self.handle.up() {
            target.context.silence.send_modify(|silence| silence.is_total = is_held);
        }
    }

    fn stop_request(&self) -> Option<String> {
        let requested =
            self.handle.up().is_ok_and(|target| target.stop_requested.load(Ordering::Acquire));
        requested.then(|| "stopped by `firedrill heal --cluster-of --force`".into())
    }

    fn observe(&self, event: &Event) {
        if let Ok(target) = self.handle.up() {
            event_objects::announce(&target, event);
        }
    }
}
