//! A running drill's target: applies each node's condition, and updates the addresses that the nodes' agents know.
//!
//! Invariant: no task holds the lock of one member's state while it waits for the lock of another.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use futures::future::{join_all, try_join_all};
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::cluster::{Cluster, Which};
use super::confinement::{self, without_covered};
use super::controller::Steered;
use super::discover::label;
use super::forward::Forwards;
use super::life::{Context, TRY, closed_port};
use super::machines::Held;
use super::member::{Member, NodeState};
use super::news::Board;
use super::objects::Pod;
use super::pod::State;
use super::reach::{Reach, Way};
use super::runner_pod::RunnerPod;
use super::shared_change::Joint;
use super::zones::Machines;
use firedrill_agent::control::{NodeAddresses, ProcessFaults, Wiring};
use firedrill_agent::network::probe::Prober;
use firedrill_check::inventory::{AddressBook, Endpoints, Inventory, Location, Node, NodeId};
use firedrill_core::condition::{Condition, Controller, Life, Power};
use firedrill_target::{self as target, TargetError};

/// The state of a target while its nodes are up.
#[derive(Debug)]
pub(super) struct RunningTarget {
    pub with: Context,
    /// When the drill began.
    pub began: Instant,
    /// Writes Events on the pods. `None` after the drill.
    pub board: Mutex<Option<Arc<Board>>>,
    pub members: BTreeMap<NodeId, Member>,
    pub addresses: NodeAddresses,
    /// The local ports at which clients reach the nodes through the API server.
    pub forwards: Mutex<BTreeMap<NodeId, Forwards>>,
    /// The nodes that clients use.
    pub reach: Reach,
    /// The addresses that clients use.
    pub book: AddressBook,
    /// The cluster, and the settings with which another process finds the same one.
    pub cluster: Cluster,
    pub pinned: Which,
    /// The zones of machines.
    pub machines: Machines,
    /// The requested changes of machines.
    pub held: Held,
    /// The requested changes of the nodes' controller.
    pub steered: Joint<Controller, Steered>,
    /// A label selector that matches the nodes' pods and their replacements.
    pub selector: String,
    /// Whether every pod needs a network agent.
    pub wired: AtomicBool,
    /// Cancelled at the start of the shutdown: no new agents after that.
    pub ending: CancellationToken,
    /// Cancelled at the end of the shutdown: no more watches of the cluster.
    pub watching: CancellationToken,
    /// Whether the watch of the pods is interrupted, so that their known state may be outdated.
    pub blind: watch::Sender<bool>,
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
        let labelled = label(pod, &self.with.options.pods.zone_label);
        labelled.or_else(|| self.machines.get(machine).cloned())
    }

    /// Waits until all nodes are ready.
    pub(super) async fn begin(&self) -> Result<(), TargetError> {
        let ready = self.members.values().map(|member| async {
            let mut known = member.state.lock().await;
            member.look(&mut known);
            member.await_ready(&self.with, &mut known, true, Instant::now()).await
        });
        try_join_all(ready).await?;
        self.await_ports().await
    }

    /// Waits until the ready port accepts connections, because a pod without a readiness probe is ready before that.
    /// A selector may also match pods of another workload, which do not have the port. They have another container.
    async fn await_ports(&self) -> Result<(), TargetError> {
        let Some(port) = self.with.options.ready_port else { return Ok(()) };
        let timeout = self.with.options.ready_timeout;
        let deadline = Instant::now() + timeout;
        let (mut closed, mut serving) = (Vec::from_iter(self.members.values()), BTreeSet::new());
        let container = |member: &Member| member.now.borrow().container.name.clone();
        loop {
            let tried = closed.drain(..).map(|member| async move {
                let now = member.now.borrow().clone();
                (member, member.accepts(&self.with, &now).await)
            });
            for (member, accepts) in join_all(tried.collect::<Vec<_>>()).await {
                match accepts {
                    true => drop(serving.insert(container(member))),
                    false => closed.push(member),
                }
            }
            let is_awaited = |m: &&Member| serving.is_empty() || serving.contains(&container(m));
            let Some(awaited) = closed.iter().copied().find(is_awaited) else { break };
            if Instant::now() >= deadline {
                return Err(awaited.failed(closed_port(&awaited.now.borrow().pod, port, timeout)));
            }
            sleep(TRY).await;
        }
        for member in closed {
            tracing::warn!("{}: port {port} accepts no connection", member.id);
        }
        Ok(())
    }

    pub(super) async fn inventory(&self) -> Result<Inventory, TargetError> {
        let mut nodes = vec![];
        for member in self.members.values().filter(|_| self.with.options.forwarded) {
            let open = Forwards::open(&self.with.pods, &self.with.options.ports, &member.now);
            let open = open.map_err(|e| member.failed(format!("no port for it here: {e}")))?;
            let mut forwards = self.forwards.lock().unwrap_or_else(PoisonError::into_inner);
            forwards.insert(member.id.clone(), open);
        }
        for member in self.members.values() {
            let known = member.state.lock().await;
            let endpoints = self.endpoints(&member.id, &known.now);
            self.book.write(&member.id, endpoints.clone());
            self.locate(&member.id, &known.now);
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
        let loose = condition.machine.evicts()
            || condition.machine.power != Power::On
            || !condition.controller.is_healthy();
        if loose {
            member.loose.store(true, Ordering::Release);
        }
        {
            let now = member.now.borrow().clone();
            *member.struck.lock().unwrap_or_else(PoisonError::into_inner) = now;
        }
        member.ask(&condition.links);
        // A failure does not stop the other steps, so that a heal reverts as much as possible.
        let placed = self.place(member, condition).await;
        let mut known = member.state.lock().await;
        known.node_network.set_requested(condition);
        known.asked = ProcessFaults::from(condition);
        member.look(&mut known);
        // Only the injection retries an eviction, not the heal of another fault.
        let was_refused = known.refused.is_some() && !known.expect_refusal;
        known.expect_refusal = condition.expect_refusal;
        known.commanded = !condition.commands.is_empty();
        let before = known.life;
        let mut lives = match placed.is_err() && condition.life >= Life::Evicted {
            true => Ok(()), // its next pod could start on a machine that the fault excludes
            false => member.live(&self.with, &mut known, condition.life).await,
        };
        if known.refused.is_some() && !condition.expect_refusal && !was_refused {
            drop(known); // other nodes may need its address in the meantime
            lives = self.evict_again(member).await;
            known = member.state.lock().await;
        }
        let moved = self.addresses.record(id, &known.now.addresses).is_some();
        let uid = known.now.uid.clone();
        let mut wired = self.wire(member, &mut known).await;
        wired = wired.and(member.suffer(&self.with, &mut known).await);
        if wired.is_err() {
            member.look(&mut known);
            if known.now.uid != uid || known.now.leaving {
                // The faults ended with the pod. Its replacement gets them from the watch.
                wired = Ok(());
            }
        }
        let linked = known.node_network.links.is_healthy();
        drop(known);
        let rewired = if moved { self.rewire(id).await } else { Ok(()) };
        let guests = self.receive_all(&member.zone()).await;
        member.together([placed, lives, wired, rewired, guests])?;
        if condition.life == Life::Running && !loose && condition.machine.is_healthy() {
            let mut known = member.state.lock().await;
            member.look(&mut known);
            if before == Life::Running && known.commanded && !known.now.container.running {
                return Ok(()); // the command stopped it
            }
            member.await_ready(&self.with, &mut known, linked, Instant::now()).await?;
            member.loose.store(false, Ordering::Release);
        }
        Ok(())
    }

    /// Updates this node's addresses in all other agents.
    pub(super) async fn rewire(&self, moved: &NodeId) -> Result<(), TargetError> {
        let mut all = Ok(());
        let guests = self.with.guests.all();
        let members = self.members.values().chain(guests.iter().map(Arc::as_ref));
        for member in members.filter(|member| member.id != *moved) {
            let mut known = member.state.lock().await;
            if known.node_network.has_link_faults(&self.wiring(&known)) {
                all = all.and(self.wire(member, &mut known).await);
            }
        }
        all
    }

    pub(super) fn is_wired(&self) -> bool {
        self.wired.load(Ordering::Acquire)
    }

    fn wiring(&self, known: &NodeState) -> Wiring<'_> {
        let asked = &known.node_network.links;
        let links = without_covered(asked.clone().join(self.toward_guests(asked)), known);
        let (place, ports) = (known.place(), &self.with.options.ports);
        Wiring { links, place, addresses: &self.addresses, ports }
    }

    /// Makes the node's agent inject all requested network faults. Starts an agent if a fault needs one and there is
    /// none. Does nothing for a node without a pod.
    pub(super) async fn wire(
        &self,
        member: &Member,
        known: &mut NodeState,
    ) -> Result<(), TargetError> {
        known.node_network.forget_outside();
        let is_there = !known.now.machine.is_empty() && !known.now.leaving;
        if !is_there || !known.node_network.needs_agent(&self.wiring(known)) {
            return Ok(());
        }
        let agent = member.agent(&self.with, known).await?;
        let (zone, guests) = (member.zone(), self.with.guests.all());
        let pods = self.members.values().chain(guests.iter().map(Arc::as_ref));
        let allowed = confinement::allowed(known, pods.filter(|pod| pod.zone() == zone));
        let confined = known.node_network.confine(&agent, allowed).await;
        let wired = known.node_network.wire(&agent, &self.wiring(known)).await;
        confined.and(wired).map_err(|why| member.failed(why.to_string()))
    }

    /// Updates the node's addresses for clients, or withdraws them.
    pub(super) fn publish(&self, member: &Member) {
        let now = member.now.borrow().clone();
        self.locate(&member.id, &now);
        match self.reach.way(&member.id, &now) {
            Way::There => drop(self.book.write(&member.id, self.endpoints(&member.id, &now))),
            Way::AsBefore => {}
            Way::Nowhere => self.book.withdraw(&member.id),
        }
    }

    /// Records the addresses by which servers may announce a node to clients.
    fn locate(&self, node: &NodeId, now: &State) {
        let (hosts, ports) = (now.addresses.clone(), self.with.options.ports.clone());
        self.book.write_location(node, Location::new(hosts, ports, BTreeMap::new()));
    }

    /// The addresses at which clients reach a node with this pod.
    pub(super) fn endpoints(&self, node: &NodeId, now: &State) -> Endpoints {
        let forwards = self.forwards.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(forwards) = forwards.get(node) {
            return forwards.endpoints();
        }
        self.pod_endpoints(now)
    }

    /// The addresses of a pod's ports.
    pub(super) fn pod_endpoints(&self, now: &State) -> Endpoints {
        let at =
            |(name, port): (&String, &u16)| Some((name.clone(), Member::endpoint(now, *port)?));
        self.with.options.ports.iter().filter_map(at).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::fake;
    use super::super::pod::State;
    use super::*;
    use firedrill_core::condition::{Closed, Link, Peer};

    #[tokio::test]
    async fn links_heal_even_if_uncordon_fails() {
        let server = fake::Server::new();
        let (pod, uid, machine) = ("a".into(), "u".into(), "n1".into());
        let up = fake::up(&server, &[("a", State { pod, uid, machine, ..State::default() })]);
        let member = up.member(&"a".into()).unwrap();
        let mut suffers = Condition::default();
        suffers.machine.closed = Closed::Machine;
        suffers.links.from.insert(Peer::Clients, Link::CUT);
        up.place(member, &suffers).await.unwrap();
        member.state.lock().await.node_network.set_requested(&suffers);
        server.refuses.store(true, Ordering::Relaxed);
        let why = up.apply(&member.id, &Condition::default()).await.unwrap_err().to_string();
        assert!(why.contains("machine n1: not now"), "{why}");
        assert!(member.state.lock().await.node_network.is_healthy());
    }

    #[tokio::test]
    async fn ready_pod_with_a_closed_port_is_not_ready() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let pod = |container: &str, host: u8| {
            let addresses = [[127, 0, 0, host].into()].into();
            let mut pod = State { pod: "p".into(), ready: true, addresses, ..State::default() };
            (pod.container.name, pod.container.running) = (container.into(), true);
            pod
        };
        let begin = async |nodes: &[(&str, State)]| {
            let mut up = fake::up(&fake::Server::new(), nodes);
            Arc::get_mut(&mut up).unwrap().with.options.ready_port = Some(port);
            up.begin().await.map_err(|e| e.to_string())
        };
        let closed = format!("node b: pod p: port {port} accepts no connection");
        assert!(begin(&[("b", pod("web", 2))]).await.unwrap_err().starts_with(&closed));
        let one = begin(&[("a", pod("web", 1)), ("b", pod("web", 2))]).await;
        assert!(one.unwrap_err().starts_with(&closed));
        assert_eq!(begin(&[("a", pod("web", 1)), ("b", pod("db", 2))]).await, Ok(()));
    }
}
