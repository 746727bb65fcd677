//! A running drill's target: its parts, and the order in which they apply a node's condition.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures::future::{join_all, try_join_all};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::clients::backends::Backends;
use crate::clients::routing::Routing;
use crate::discovery::runner_pod::RunnerPod;
use crate::drill::events::EventQueue;
use crate::error::NodeError;
use crate::faults::added_pods::AddedPodFaults;
use crate::faults::cluster::ClusterFaults;
use crate::faults::fences::Fences;
use crate::faults::lifecycle::CONNECT_TIMEOUT;
use crate::faults::network::PodNetwork;
use crate::nodes::context::Context;
use crate::nodes::member::{Member, NodeState};
use crate::nodes::pod_counts::PodCounts;
use crate::relays::RelayKeeper;
use firedrill_core::address_book::AddressBook;
use firedrill_core::condition::{Condition, Life, Power};
use firedrill_core::wait;
use firedrill_platform::{ClientNotice, TargetError};
use firedrill_record::history::cluster::ClusterFact;
use firedrill_record::inventory::NodeId;

/// The state of a target while its nodes are up.
#[derive(Debug)]
pub(crate) struct RunningTarget {
    pub context: Arc<Context>,
    pub network: Arc<PodNetwork>,
    pub added: AddedPodFaults,
    pub cluster_faults: Arc<ClusterFaults>,
    fences: Fences,
    pub backends: Arc<Backends>,
    pub relays: Arc<RelayKeeper>,
    /// All selected pods, including those that are not nodes.
    pub pod_counts: PodCounts,
    /// Writes Events on the pods. `None` after the drill.
    pub event_queue: Mutex<Option<Arc<EventQueue>>>,
    /// When the drill began.
    pub started_at: Instant,
    /// Whether `firedrill heal` has asked this drill to stop.
    pub stop_requested: AtomicBool,
}

impl RunningTarget {
    /// Connects the parts. It starts no task.
    pub fn new(context: Context, runner: RunnerPod, book: AddressBook) -> RunningTarget {
        let shared = Arc::new(context);
        let routes = Arc::new(Routing::default());
        let context = || shared.clone();
        let routing = || routes.clone();
        let (needs_agents, forwards) = Default::default();
        let network = Arc::new(PodNetwork { context: context(), routing: routing(), needs_agents });
        let backends =
            Arc::new(Backends { context: context(), routing: routing(), book, forwards });
        RunningTarget {
            context: context(),
            added: AddedPodFaults { context: context(), network: network.clone() },
            cluster_faults: Arc::new(ClusterFaults::new(context(), runner)),
            relays: Arc::new(RelayKeeper {
                context: context(),
                routing: routing(),
                backends: backends.clone(),
                network: network.clone(),
            }),
            network,
            backends,
            fences: Fences::default(),
            pod_counts: PodCounts::default(),
            event_queue: Mutex::default(),
            started_at: Instant::now(),
            stop_requested: AtomicBool::new(false),
        }
    }

    /// Waits until all nodes are ready.
    pub(crate) async fn wait_until_ready(&self) -> Result<(), TargetError> {
        let ready = self.context.members.values().map(|member| async {
            let mut state = member.state.lock().await;
            member.refresh(&mut state);
            member.await_ready(&self.context, &mut state, true, Instant::now()).await
        });
        try_join_all(ready).await?;
        wait::announce("the ports of the pods".into(), self.await_ports()).await
    }

    /// Waits until the ready port accepts connections, because a pod without a readiness probe is ready before that.
    /// A selector may also match pods of another workload, which do not have the port. They have another container.
    async fn await_ports(&self) -> Result<(), TargetError> {
        let ports = &self.context.options.ports;
        let timeout = self.context.options.ready_timeout;
        let deadline = Instant::now() + timeout;
        let mut closed: Vec<&Member> =
            self.context.members.values().filter(|m| ports.ready.contains_key(&m.id)).collect();
        // The names of the containers that have the port open in some pod.
        let mut serving = BTreeSet::new();
        loop {
            let attempts = closed.drain(..).map(|member| async move {
                let current = member.current.borrow().clone();
                (member, member.accepts(&self.context, &current).await)
            });
            for (member, accepts) in join_all(attempts.collect::<Vec<_>>()).await {
                if accepts {
                    serving.insert(container_name(member));
                } else {
                    closed.push(member);
                }
            }

            // Until some pod has opened the port, any container may be the one that has it.
            let is_awaited = |member: &&Member| {
                let is_in_group = !ports.groups_of(&member.id).is_empty();
                is_in_group || serving.is_empty() || serving.contains(&container_name(member))
            };
            let Some(awaited) = closed.iter().copied().find(is_awaited) else { break };
            let pod = awaited.current.borrow().pod.clone();
            let port = ports.ready[&awaited.id];
            wait::report(format_args!("port {port} of {pod} does not accept connections"));
            if Instant::now() >= deadline {
                return Err(awaited.failed(NodeError::PortClosed { pod, port, timeout }));
            }
            sleep(CONNECT_TIMEOUT).await;
        }
        for member in closed {
            let port = ports.ready[&member.id];
            tracing::warn!("{}: port {port} accepts no connection", member.id);
        }
        Ok(())
    }

    pub(crate) fn member(&self, id: &NodeId) -> Result<&Member, TargetError> {
        self.context.member(id)
    }

    /// Brings a node into a condition. If the node is to run in that condition, waits until it is ready.
    pub(crate) async fn apply(
        &self,
        id: &NodeId,
        condition: &Condition,
    ) -> Result<(), TargetError> {
        let member = self.member(id)?;
        let expects_termination = condition.machine.evicts()
            || condition.is_fenced
            || condition.machine.power != Power::On
            || !condition.controller.is_healthy();
        if expects_termination {
            member.expects_termination.store(true, Ordering::Release);
        }
        {
            let current = member.current.borrow().clone();
            *member.pod_at_injection.lock() = current;
        }
        member.request_links(&condition.links);
        self.backends.avoid_lost_machine(member, condition.machine.power);
        let was_machine_lost = self.track_lost_machine(member, condition.machine.power);

        // A failure does not stop the other steps, so that a heal reverts as much as possible.
        let cluster_result = self.cluster_faults.apply_cluster_faults(member, condition).await;
        let mut state = member.state.lock().await;
        state.agents.request(condition);
        state.agents.requested = crate::process_faults(condition);
        state.is_out_of_memory = condition.is_out_of_memory;
        member.refresh(&mut state);
        let was_refused = state.eviction_refusal.is_some() && !state.expect_refusal;
        state.expect_refusal = condition.expect_refusal;
        let was_running = state.life == Life::Running;
        let silence_result =
            member.set_silent(&self.context, &mut state, condition.is_silent).await;
        let was_fenced = state.is_fenced;
        let fence_result = self.fences.apply(&self.context, member, &mut state, condition).await;
        let cluster_result = cluster_result.and(fence_result);

        let mut life_result = if cluster_result.is_err() && condition.life >= Life::Evicted {
            Ok(()) // its next pod could start on a Kubernetes node that the fault excludes
        } else {
            self.apply_life(member, &mut state, condition).await
        };
        // Only the injection retries an eviction, not the heal of another fault.
        if state.eviction_refusal.is_some() && !condition.expect_refusal && !was_refused {
            drop(state);
            life_result = self.retry_eviction(member, condition).await;
            state = member.state.lock().await;
        }
        let life_result = silence_result.and(life_result);

        let agents_result = self.apply_agent_faults(member, &mut state).await;
        let can_start = !state.agents.network.links.has_faults() && !condition.is_stalled();
        drop(state);
        let added_pods_result = self.added.update_added_pods(&member.zone()).await;
        member.join_errors([cluster_result, life_result, agents_result, added_pods_result])?;

        // Wait only for a node that must have a running pod.
        let may_be_absent = expects_termination || member.is_replaced.load(Ordering::Acquire);
        if condition.life != Life::Running || may_be_absent || !condition.machine.is_healthy() {
            return Ok(());
        }
        if !was_fenced && member.is_scaled_away(&self.context).await {
            return Ok(());
        }
        let mut state = member.state.lock().await;
        member.refresh(&mut state);
        if was_running && state.agents.has_command && !state.current.container.running {
            return Ok(()); // the command stopped it
        }
        member.await_ready(&self.context, &mut state, can_start, Instant::now()).await?;
        member.expects_termination.store(false, Ordering::Release);
        // The old agent is gone with its lease, also if the pod has survived.
        if was_machine_lost && self.network.needs_network_agents() {
            member.network_agent(&self.context, &mut state).await?;
        }
        Ok(())
    }

    /// Retries a refused eviction, and records a drain that stays blocked. The node's state must not be locked.
    async fn retry_eviction(
        &self,
        member: &Member,
        condition: &Condition,
    ) -> Result<(), TargetError> {
        let refusal = member.retry_eviction(&self.context).await?;
        if let Some(reason) = refusal
            && condition.is_drain()
        {
            member.record_fact(ClusterFact::DrainBlocked(reason));
        }
        Ok(())
    }

    /// Applies the requested network faults and process faults. Errors do not count if the pod has ended meanwhile.
    async fn apply_agent_faults(
        &self,
        member: &Member,
        state: &mut NodeState,
    ) -> Result<(), TargetError> {
        let uid = state.current.uid.clone();
        let network_result = self.network.apply_network_faults(member, state).await;
        let process_result = member.inject_process_faults(&self.context, state).await;
        let result = network_result.and(process_result);
        if result.is_err() {
            member.refresh(state);
            if state.current.uid != uid || state.current.terminating {
                // The faults ended with the pod. Its replacement gets them from the watch.
                return Ok(());
            }
        }
        result
    }

    /// Notes whether a command takes the node's Kubernetes node away. Returns whether one had done so before.
    fn track_lost_machine(&self, member: &Member, power: Power) -> bool {
        let mut lost_machine = member.lost_machine.lock();
        let was_lost = lost_machine.is_some();
        if self.context.options.commands.pair(power).is_none() {
            *lost_machine = None;
        } else if !was_lost {
            let pod = member.current.borrow().clone();
            member.record_fact(ClusterFact::MachineLost(member.lost_pod(&self.context, &pod)));
            *lost_machine = Some(pod.machine).filter(|machine| !machine.is_empty());
        }
        was_lost
    }

    /// Brings the node's processes into the state of a condition.
    pub(crate) async fn apply_life(
        &self,
        member: &Member,
        state: &mut NodeState,
        condition: &Condition,
    ) -> Result<(), TargetError> {
        let is_held = condition.keeps_pod_down() && !condition.is_fenced && !state.is_unreachable;
        let result = if is_held {
            member.hold(&self.context, state, condition).await
        } else {
            member.release(&self.context, state).await
        };
        for note in state.notes.drain(..) {
            self.backends.routing.notices.send(ClientNotice::Note(note));
        }
        if is_held || result.is_err() {
            return result;
        }
        // Once the machines of a zone are off, the cluster itself decides on their pods.
        let is_switched_off = crate::closes_zone(condition)
            && self.context.options.commands.pair(condition.machine.power).is_some();
        let life =
            if is_switched_off && !condition.is_fenced { Life::Running } else { condition.life };
        member.set_life(&self.context, state, life).await
    }
}

/// The name of the node's container in its current pod.
fn container_name(member: &Member) -> String {
    member.current.borrow().container.name.clone()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::drill::fake;
    use crate::objects::pod::PodState;
    use firedrill_core::condition::{Closed, Link, Peer};

    #[tokio::test]
    async fn links_heal_even_if_uncordon_fails() {
        let server = fake::Server::new();
        let pod = "a".into();
        let uid = "u".into();
        let machine = "n1".into();
        let target = fake::running_target(
            &server,
            &[("a", PodState { pod, uid, machine, ..PodState::default() })],
        );
        let member = target.member(&"a".into()).unwrap();
        let mut condition = Condition::default();
        condition.machine.closed = Closed::Machine;
        condition.links.from.insert(Peer::Clients, Link::CUT);
        target.cluster_faults.apply_cluster_faults(member, &condition).await.unwrap();
        member.state.lock().await.agents.network.set_requested(&condition);
        server.rejects_changes.store(true, Ordering::Relaxed);
        let error = target.apply(&member.id, &Condition::default()).await.unwrap_err().to_string();
        assert!(error.contains("Kubernetes node n1: not now"), "{error}");
        assert!(member.state.lock().await.agents.network.is_healthy());
    }

    #[tokio::test]
    async fn ready_pod_with_a_closed_port_is_not_ready() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let pod = |container: &str, host: u8| {
            let addresses = [[127, 0, 0, host].into()].into();
            let mut pod =
                PodState { pod: "p".into(), ready: true, addresses, ..PodState::default() };
            pod.container.name = container.into();
            pod.container.running = true;
            pod
        };
        let wait_until_ready = async |nodes: &[(&str, PodState)]| {
            let ready = nodes.iter().map(|(node, _)| ((*node).into(), port)).collect();
            let target = fake::changed_target(nodes, |context| context.options.ports.ready = ready);
            target.wait_until_ready().await.map_err(|e| e.to_string())
        };
        let closed = format!("node b: pod p: port {port} accepts no connection");
        assert!(wait_until_ready(&[("b", pod("web", 2))]).await.unwrap_err().starts_with(&closed));
        let one = wait_until_ready(&[("a", pod("web", 1)), ("b", pod("web", 2))]).await;
        assert!(one.unwrap_err().starts_with(&closed));
        assert_eq!(wait_until_ready(&[("a", pod("web", 1)), ("b", pod("db", 2))]).await, Ok(()));
    }
}
