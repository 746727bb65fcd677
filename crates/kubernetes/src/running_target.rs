//! A running drill's target: applies each node's condition, and updates the addresses that the nodes' agents know.
//!
//! Invariant: no task holds the lock of one member's state while it waits for the lock of another.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures::future::{join_all, try_join_all};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::cluster::{Cluster, Which};
use super::confinement::{self, without_covered_cut};
use super::controller::{ControllerChanges, Kind};
use super::error::NodeError;
use super::events::EventQueue;
use super::forward::Forwards;
use super::lifecycle::{CONNECT_TIMEOUT, Context};
use super::machines::MachineFaults;
use super::member::{Member, NodeState};
use super::objects::Pod;
use super::pod::PodState;
use super::pod_identity::label;
use super::ports::PortNumbers;
use super::routing::{Route, Routing};
use super::runner_pod::RunnerPod;
use super::selection::Origin;
use super::shared_change::SharedChange;
use super::zones::MachineZones;
use firedrill_agent::control::{NodeAddresses, ProcessFaults, Wiring};
use firedrill_agent::network::probe::Prober;
use firedrill_core::condition::{Condition, Controller, Life, Power};
use firedrill_core::wait;
use firedrill_record::inventory::{AddressBook, Endpoints, Inventory, Location, Node, NodeId};
use firedrill_target::{self as target, TargetError};

/// The state of a target while its nodes are up.
#[derive(Debug)]
pub(super) struct RunningTarget {
    pub context: Context,
    /// When the drill began.
    pub started_at: Instant,
    pub traffic: firedrill_agent::control::TrafficMeter,
    pub calls: firedrill_agent::control::CallCollector,
    /// Writes Events on the pods. `None` after the drill.
    pub event_queue: Mutex<Option<Arc<EventQueue>>>,
    pub members: BTreeMap<NodeId, Member>,
    /// How the scenario selects each node.
    pub origins: BTreeMap<NodeId, Origin>,
    pub addresses: NodeAddresses,
    /// The local ports at which clients reach the nodes through the API server.
    pub forwards: Mutex<BTreeMap<NodeId, Forwards>>,
    /// The nodes that clients use.
    pub routing: Routing,
    /// All selected pods, including those that are not nodes.
    pub pod_counts: super::pod_counts::PodCounts,
    /// The addresses that clients use.
    pub book: AddressBook,
    /// The cluster, and the settings with which another process finds the same one.
    pub cluster: Cluster,
    pub pinned: Which,
    /// The zones of Kubernetes nodes.
    pub machine_zones: MachineZones,
    /// The requested changes of Kubernetes nodes.
    pub machine_faults: MachineFaults,
    /// The requested changes of each controller that the scenario names.
    pub controller_changes: BTreeMap<(Kind, String), SharedChange<Controller, ControllerChanges>>,
    /// A label selector that matches the nodes' pods and their replacements.
    pub label_selector: String,
    /// Whether every pod needs a network agent.
    pub network_agents_needed: AtomicBool,
    /// Cancelled at the start of the shutdown: no new agents after that.
    pub shutdown: CancellationToken,
    /// Cancelled at the end of the shutdown: no more watches of the cluster.
    pub watch_token: CancellationToken,
    /// Whether the watch of the pods is interrupted, so that their known state may be outdated.
    pub watch_interrupted: watch::Sender<bool>,
    /// The pod that firedrill runs in.
    pub runner: RunnerPod,
    /// Whether `firedrill heal` has asked this drill to stop.
    pub stop_requested: AtomicBool,
    /// Measures the links of the clients, from the runner's network.
    pub prober: Prober,
}

impl RunningTarget {
    /// The zone of a pod, if it is known.
    pub(super) fn zone_of(&self, pod: &Pod, machine: &str) -> Option<String> {
        let labelled = label(pod, &self.context.options.pods.zone_label);
        labelled.or_else(|| self.machine_zones.get(machine).cloned())
    }

    /// Waits until all nodes are ready.
    pub(super) async fn wait_until_ready(&self) -> Result<(), TargetError> {
        let ready = self.members.values().map(|member| async {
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
        let with_port = self.members.values().filter(|m| ports.ready.contains_key(&m.id));
        let (mut closed, mut serving) = (Vec::from_iter(with_port), BTreeSet::new());
        let container = |member: &Member| member.current.borrow().container.name.clone();
        loop {
            let attempts = closed.drain(..).map(|member| async move {
                let current = member.current.borrow().clone();
                (member, member.accepts(&self.context, &current).await)
            });
            for (member, accepts) in join_all(attempts.collect::<Vec<_>>()).await {
                match accepts {
                    true => drop(serving.insert(container(member))),
                    false => closed.push(member),
                }
            }
            let is_awaited = |m: &&Member| {
                let is_in_group = !ports.groups_of(&m.id).is_empty();
                is_in_group || serving.is_empty() || serving.contains(&container(m))
            };
            let Some(awaited) = closed.iter().copied().find(is_awaited) else { break };
            let (pod, port) = (awaited.current.borrow().pod.clone(), ports.ready[&awaited.id]);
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

    pub(super) async fn inventory(&self) -> Result<Inventory, TargetError> {
        let mut nodes = vec![];
        for member in self.members.values().filter(|_| self.context.options.forwarded) {
            let ports = self.context.options.ports.of_node(&member.id);
            let open = Forwards::open(&self.context.pods, &ports, &member.current);
            let open = open.map_err(|e| member.failed(NodeError::LocalPort(e)))?;
            let mut forwards = self.forwards.lock();
            forwards.insert(member.id.clone(), open);
        }
        for member in self.members.values() {
            let state = member.state.lock().await;
            let endpoints = self.endpoints(&member.id, &state.current);
            self.book.write(&member.id, endpoints.clone());
            self.locate(&member.id, &state.current);
            let (id, zone) = (member.id.clone(), member.zone());
            nodes.push(Node { id, zone, endpoints });
        }
        self.publish_backends();
        Ok(Inventory::new(nodes))
    }

    pub(super) fn member(&self, id: &NodeId) -> Result<&Member, TargetError> {
        target::node(&self.members, id)
    }

    pub(super) async fn apply(
        self: &Arc<Self>,
        id: &NodeId,
        condition: &Condition,
    ) -> Result<(), TargetError> {
        let member = self.member(id)?;
        let expects_termination = condition.machine.evicts()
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
        self.avoid_lost_machine(member, condition.machine.power);
        // A failure does not stop the other steps, so that a heal reverts as much as possible.
        let cluster_result = self.apply_cluster_faults(member, condition).await;
        let mut state = member.state.lock().await;
        state.node_network.set_requested(condition);
        state.requested_faults = ProcessFaults::from(condition);
        member.refresh(&mut state);
        // Only the injection retries an eviction, not the heal of another fault.
        let was_refused = state.eviction_refusal.is_some() && !state.expect_refusal;
        state.expect_refusal = condition.expect_refusal;
        state.has_active_command = !condition.commands.is_empty();
        let before = state.life;
        let mut life_result = match cluster_result.is_err() && condition.life >= Life::Evicted {
            true => Ok(()), // its next pod could start on a Kubernetes node that the fault excludes
            false => member.set_life(&self.context, &mut state, condition.life).await,
        };
        if state.eviction_refusal.is_some() && !condition.expect_refusal && !was_refused {
            drop(state); // other nodes may need its address in the meantime
            life_result = self.retry_eviction(member).await;
            state = member.state.lock().await;
        }
        let moved = self.addresses.record(id, &state.current.addresses).is_some();
        let uid = state.current.uid.clone();
        let mut agents_result = self.apply_network_faults(member, &mut state).await;
        agents_result =
            agents_result.and(member.inject_process_faults(&self.context, &mut state).await);
        if agents_result.is_err() {
            member.refresh(&mut state);
            if state.current.uid != uid || state.current.terminating {
                // The faults ended with the pod. Its replacement gets them from the watch.
                agents_result = Ok(());
            }
        }
        let links_healthy = state.node_network.links.is_healthy();
        drop(state);
        let peers_result = if moved { self.update_peers(id).await } else { Ok(()) };
        let added_pods_result = self.update_added_pods(&member.zone()).await;
        member.join_errors([
            cluster_result,
            life_result,
            agents_result,
            peers_result,
            added_pods_result,
        ])?;
        let may_be_absent = expects_termination || member.is_replaced.load(Ordering::Acquire);
        if condition.life == Life::Running && !may_be_absent && condition.machine.is_healthy() {
            let mut state = member.state.lock().await;
            member.refresh(&mut state);
            if before == Life::Running
                && state.has_active_command
                && !state.current.container.running
            {
                return Ok(()); // the command stopped it
            }
            member.await_ready(&self.context, &mut state, links_healthy, Instant::now()).await?;
            member.expects_termination.store(false, Ordering::Release);
        }
        Ok(())
    }

    /// Updates this node's addresses in all other agents.
    pub(super) async fn update_peers(&self, moved: &NodeId) -> Result<(), TargetError> {
        let mut result = Ok(());
        let added_pods = self.context.added_pods.all();
        let members = self.members.values().chain(added_pods.iter().map(Arc::as_ref));
        for member in members.filter(|member| member.id != *moved) {
            let mut state = member.state.lock().await;
            if state.node_network.has_link_faults(&self.wiring(member, &state)) {
                result = result.and(self.apply_network_faults(member, &mut state).await);
            }
        }
        result
    }

    pub(super) fn needs_network_agents(&self) -> bool {
        self.network_agents_needed.load(Ordering::Acquire)
    }

    fn wiring<'a>(&'a self, member: &'a Member, state: &NodeState) -> Wiring<'a> {
        let (node, collector) = (&member.id, &self.calls);
        let requested = &state.node_network.links;
        let links =
            without_covered_cut(requested.clone().join(self.links_to_added_pods(requested)), state);
        let (place, ports) = (state.location(), &self.context.options.ports.unambiguous);
        let cluster = Some(self.cluster_paths(state));
        Wiring { node, collector, links, place, addresses: &self.addresses, ports, cluster }
    }

    /// Makes the node's agent inject all requested network faults. Starts an agent if a fault needs one and there is
    /// none. Does nothing for a node without a pod.
    pub(super) async fn apply_network_faults(
        &self,
        member: &Member,
        state: &mut NodeState,
    ) -> Result<(), TargetError> {
        state.node_network.forget_outside();
        state.other_clients = self.routing.relays.addresses();
        state.other_clients.extend(&self.context.options.other_clients);
        let is_scheduled = !state.current.machine.is_empty() && !state.current.terminating;
        if !is_scheduled || !state.node_network.needs_agent(&self.wiring(member, state)) {
            return Ok(());
        }
        let agent = member.network_agent(&self.context, state).await?;
        let (zone, added_pods) = (member.zone(), self.context.added_pods.all());
        let pods = self.members.values().chain(added_pods.iter().map(Arc::as_ref));
        let allowed = confinement::allowed(state, pods.filter(|pod| pod.zone() == zone));
        let confined = state.node_network.confine(&agent, allowed).await;
        let applied = state.node_network.wire(&agent, &self.wiring(member, state)).await;
        confined.and(applied).map_err(|error| member.failed(error))
    }

    /// Updates the node's addresses for clients, or withdraws them.
    pub(super) fn publish(&self, member: &Member) {
        let current = member.current.borrow().clone();
        self.locate(&member.id, &current);
        match self.routing.route(&member.id, &current) {
            Route::Current => {
                self.book.write(&member.id, self.endpoints(&member.id, &current));
            }
            Route::Previous => {}
            Route::Withdrawn => self.book.withdraw(&member.id),
        }
    }

    /// Records the addresses by which servers may announce a node to clients, and those for the clients of groups.
    fn locate(&self, node: &NodeId, current: &PodState) {
        if !self.context.options.ports.groups.is_empty() {
            self.book.write_direct(node, self.endpoints(node, current));
        }
        let (hosts, ports) = (current.addresses.clone(), self.context.options.ports.of_node(node));
        self.book.write_location(node, Location::new(hosts, ports, BTreeMap::new()));
    }

    /// The addresses at which clients reach a node with this pod.
    pub(super) fn endpoints(&self, node: &NodeId, current: &PodState) -> Endpoints {
        let forwards = self.forwards.lock();
        if let Some(forwards) = forwards.get(node) {
            return forwards.endpoints();
        }
        pod_endpoints(current, &self.context.options.ports.of_node(node))
    }
}

/// The addresses of a pod's ports.
pub(super) fn pod_endpoints(current: &PodState, ports: &PortNumbers) -> Endpoints {
    let endpoint =
        |(name, port): (&String, &u16)| Some((name.clone(), Member::endpoint(current, *port)?));
    ports.iter().filter_map(endpoint).collect()
}

#[cfg(test)]
mod tests {
    use super::super::fake;
    use super::super::pod::PodState;
    use super::*;
    use firedrill_core::condition::{Closed, Link, Peer};

    #[tokio::test]
    async fn links_heal_even_if_uncordon_fails() {
        let server = fake::Server::new();
        let (pod, uid, machine) = ("a".into(), "u".into(), "n1".into());
        let target = fake::running_target(
            &server,
            &[("a", PodState { pod, uid, machine, ..PodState::default() })],
        );
        let member = target.member(&"a".into()).unwrap();
        let mut condition = Condition::default();
        condition.machine.closed = Closed::Machine;
        condition.links.from.insert(Peer::Clients, Link::CUT);
        target.apply_cluster_faults(member, &condition).await.unwrap();
        member.state.lock().await.node_network.set_requested(&condition);
        server.rejects_changes.store(true, Ordering::Relaxed);
        let error = target.apply(&member.id, &Condition::default()).await.unwrap_err().to_string();
        assert!(error.contains("Kubernetes node n1: not now"), "{error}");
        assert!(member.state.lock().await.node_network.is_healthy());
    }

    #[tokio::test]
    async fn ready_pod_with_a_closed_port_is_not_ready() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let pod = |container: &str, host: u8| {
            let addresses = [[127, 0, 0, host].into()].into();
            let mut pod =
                PodState { pod: "p".into(), ready: true, addresses, ..PodState::default() };
            (pod.container.name, pod.container.running) = (container.into(), true);
            pod
        };
        let wait_until_ready = async |nodes: &[(&str, PodState)]| {
            let mut target = fake::running_target(&fake::Server::new(), nodes);
            let ready = nodes.iter().map(|(node, _)| ((*node).into(), port)).collect();
            Arc::get_mut(&mut target).unwrap().context.options.ports.ready = ready;
            target.wait_until_ready().await.map_err(|e| e.to_string())
        };
        let closed = format!("node b: pod p: port {port} accepts no connection");
        assert!(wait_until_ready(&[("b", pod("web", 2))]).await.unwrap_err().starts_with(&closed));
        let one = wait_until_ready(&[("a", pod("web", 1)), ("b", pod("web", 2))]).await;
        assert!(one.unwrap_err().starts_with(&closed));
        assert_eq!(wait_until_ready(&[("a", pod("web", 1)), ("b", pod("db", 2))]).await, Ok(()));
    }
}
