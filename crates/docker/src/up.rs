//! The state of the target while its nodes run. It sends each node's faults, and the current addresses of the other
//! nodes, to the node's agents.
//!
//! Invariant: no task holds one member's lock while it waits for another member's.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::bypass::{Bypasses, Exposure};
use super::host::DESKTOP_NAME;
use super::member::{Context, Member, NodeState};
use super::ports::{self, Ports};
use super::restore::What;
use firedrill_agent::control::{NodeAddresses, ProcessFaults, Wiring};
use firedrill_agent::network::probe::Prober;
use firedrill_agent::network::protocol::{Done, Order};
use firedrill_check::inventory::{AddressBook, Inventory, Location, Node, NodeId};
use firedrill_core::condition::{Condition, Life, Links};
use firedrill_target::{self as target, TargetError};

/// Empty, because conditions contain port numbers here: a port name may mean a different number on each node.
pub(super) static NAMES: BTreeMap<String, u16> = BTreeMap::new();

/// How long a node may take to resolve the name of the engine's host.
const RESOLVED: Duration = Duration::from_millis(500);

/// The state of the target while its nodes run.
#[derive(Debug)]
pub(super) struct RunningTarget {
    pub(super) with: Context,
    pub(super) members: BTreeMap<NodeId, Member>,
    /// The ports of each node, by name.
    pub(super) ports: BTreeMap<NodeId, Ports>,
    pub(super) addresses: NodeAddresses,
    pub(super) bypasses: Bypasses,
    /// The address book from which clients read the nodes' current addresses.
    pub(super) book: AddressBook,
    /// Whether all agents have started. If not, the engine may still be creating some.
    pub(super) begun: AtomicBool,
    /// When the drill began, by the engine's clock, in seconds since 1970.
    pub(super) since: i32,
    pub(super) ending: CancellationToken,
    /// Measures the clients' links from this machine, where the clients run.
    pub(super) prober: Prober,
}

impl RunningTarget {
    /// Waits until all nodes are ready, and starts a network agent for each.
    pub(super) async fn begin(&self) -> Result<(), TargetError> {
        let nodes = self.addresses.listed();
        let ready = self.members.values().map(|member| async {
            let mut known = member.state.lock().await;
            member.await_ready(&self.with, &mut known, true, true).await?;
            if known.is_done {
                tracing::warn!("{} has exited with code 0 and is not a node", member.id);
                member.told_dead.store(true, Ordering::Release);
                return Ok::<_, TargetError>(());
            }
            let agent = member.agent(&self.with, &mut known).await?;
            self.with.route.test(&agent, &mut known.now).await;
            self.with.route.find_source(&agent, &mut known.now, &member.ports, &nodes).await;
            self.record_exposure(member, &known);
            Ok(())
        });
        try_join_all(ready).await.map(drop)?;
        self.ensure_client().await;
        self.find_hidden_host().await;
        join_all(self.members.values().map(|member| async {
            self.find_bypasses(member, &mut *member.state.lock().await).await;
        }))
        .await;
        Ok(())
    }

    /// Adds the addresses of an engine's host that only agents can see, as in the virtual machine of Docker Desktop.
    async fn find_hidden_host(&self) {
        let Some(client) = self.with.route.client() else { return };
        self.bypasses.add_host(client.hello.addresses.iter().copied());
        let Some(member) = self.members.values().next() else { return };
        let Some(agent) = member.state.lock().await.node_network.alive().cloned() else { return };
        let lookup =
            timeout(RESOLVED, agent.request(Order::Addresses { host: DESKTOP_NAME.into() }));
        if let Ok(Ok(Done::Addresses(addresses))) = lookup.await {
            self.bypasses.add_host(addresses);
        }
    }

    fn record_exposure(&self, member: &Member, known: &NodeState) {
        let wiring = self.wiring(known);
        let (bindings, gateways) = (known.now.bindings.clone(), known.now.gateways.clone());
        let spares_multicast = wiring.spares_multicast();
        let exposure = Exposure { bindings, gateways, links: wiring.links, spares_multicast };
        self.bypasses.record(&member.id, exposure);
    }

    /// Adds a lapse for each path on which a node's traffic has bypassed the faults of its links since the last call.
    pub(super) async fn find_bypasses(&self, member: &Member, known: &mut NodeState) {
        let Some(agent) = known.node_network.alive().cloned() else { return };
        let lapses = self.bypasses.check(&member.id, &agent, &mut known.counters).await;
        known.lapses.extend(lapses);
    }

    /// Starts the agent that measures the clients' links, if this machine cannot.
    pub(super) async fn ensure_client(&self) {
        let mut to = None;
        for member in self.members.values().filter(|_| !self.with.route.is_direct()) {
            let known = member.state.lock().await;
            let port = known.node_network.alive().map(|agent| agent.hello.connect_port);
            let address = known.now.addresses.first().filter(|_| known.now.running);
            to = to.or(address.zip(port).map(|(address, port)| SocketAddr::new(*address, port)));
        }
        self.with.route.ensure_client(&self.with, to).await;
    }

    /// Fails if the plan has a fault for a container that ended before the drill began.
    pub(super) async fn refuse_done(
        &self,
        upcoming: &BTreeMap<NodeId, Condition>,
    ) -> Result<(), TargetError> {
        for (id, condition) in upcoming {
            let Some(member) = self.members.get(id) else { continue };
            // A link fault is in the conditions of both ends, so the other end may be the target.
            let struck = Condition { links: Links::default(), ..condition.clone() };
            if member.state.lock().await.is_done && !struck.is_healthy() {
                return Err(member.failed(
                    "it has exited with code 0, so it cannot have faults; name the services that \
                     are nodes in `services`",
                ));
            }
        }
        Ok(())
    }

    pub(super) async fn inventory(&self) -> Inventory {
        let mut nodes = vec![];
        for member in self.members.values() {
            let known = member.state.lock().await;
            let endpoints = member.endpoints(&known);
            self.book.write(&member.id, endpoints.clone());
            self.locate(member, &known);
            let (id, zone) = (member.id.clone(), member.zone.clone());
            nodes.push(Node { id, zone, endpoints });
        }
        Inventory::new(nodes)
    }

    pub(super) fn member(&self, id: &NodeId) -> Result<&Member, TargetError> {
        target::node(&self.members, id)
    }

    pub(super) async fn apply(
        &self,
        id: &NodeId,
        condition: &Condition,
    ) -> Result<(), TargetError> {
        let member = self.member(id)?;
        let mut condition = condition.clone();
        ports::number(&mut condition.links, id, &self.ports);
        let condition = &condition;
        let mut known = member.state.lock().await;
        known.node_network.set_requested(condition);
        known.asked = ProcessFaults::from(condition);
        if known.node_network.agent_exited() {
            // The agent may have ended together with the node. A stopped node cannot have an agent.
            member.look(&self.with, &mut known).await?;
        }
        known.commanded = !condition.commands.is_empty();
        let before = known.life;
        member.live(&self.with, &mut known, condition.life).await?;
        // Continue after an error: a fault that cannot be injected must not prevent another fault from healing.
        let process = known.now.pid;
        let moved = self.moved(member, &known).is_some();
        let wired = self.wire(member, &mut known).await;
        let suffered = member.suffer(&self.with, &mut known).await;
        let mut told = wired.and(suffered);
        if told.is_err() && member.has_ended(&self.with, &mut known, process).await {
            // The faults ended with the process. If the node starts again, they are applied then.
            known.alone();
            told = Ok(());
        }
        let linked = known.node_network.links.is_healthy();
        drop(known);
        let rewired = if moved { self.rewire(id).await } else { Ok(()) };
        told.and(rewired)?;
        if condition.life == Life::Running {
            let mut known = member.state.lock().await;
            let ready = member.await_ready(&self.with, &mut known, linked, false).await;
            let is_stopped = before == Life::Running && known.commanded && !known.now.running;
            if !is_stopped {
                ready?;
            }
        }
        Ok(())
    }

    /// Returns the limits to restore if the runner dies after it has changed them. Returns `None` if the current
    /// limits cannot be read. `apply` then fails without changing them.
    pub(super) async fn limits_to_give_back(
        &self,
        member: &Member,
        known: &mut NodeState,
        condition: &Condition,
    ) -> Option<What> {
        if !condition.life.has_process() || !condition.load.has_limits() {
            return None;
        }
        let (own, set) = match member.limits_with(&self.with, known, &condition.load).await {
            Ok((own, set)) => (own, Some(set)),
            Err(_) => (member.own_limits(&self.with, known).await.ok()?, None),
        };
        let (container, name) = (known.now.container.clone(), known.now.name.clone());
        Some(What::Limits { container, name, own, set })
    }

    /// Records the addresses by which servers may announce a node to clients.
    fn locate(&self, member: &Member, known: &NodeState) {
        let (hosts, published) = (known.now.addresses.clone(), known.now.published.clone());
        if known.now.running {
            let location = Location::new(hosts, member.ports.clone(), published);
            self.book.write_location(&member.id, location);
        }
    }

    /// Records a node's current addresses, for its peers and for clients. Returns the addresses that are new, or
    /// `None` if nothing changed.
    pub(super) fn moved(&self, member: &Member, known: &NodeState) -> Option<Vec<IpAddr>> {
        self.locate(member, known);
        let now = &known.now.addresses;
        if !now.is_empty() && self.book.write(&member.id, member.endpoints(known)) {
            tracing::info!("the address of {} changed", member.id);
        }
        let has_new_hardware = self.addresses.record_hardware(&member.id, &known.now.hardware);
        self.addresses.record(&member.id, now).or(has_new_hardware.then(Vec::new))
    }

    /// Sends a node's new addresses to the agents of all other nodes.
    pub(super) async fn rewire(&self, moved: &NodeId) -> Result<(), TargetError> {
        let mut all = Ok(());
        for member in self.members.values().filter(|member| member.id != *moved) {
            let mut known = member.state.lock().await;
            if known.node_network.has_link_faults(&self.wiring(&known)) {
                all = all.and(self.wire(member, &mut known).await);
            }
        }
        all
    }

    fn wiring(&self, known: &NodeState) -> Wiring<'_> {
        let (links, place) = (known.node_network.links.clone(), known.place());
        Wiring { links, place, addresses: &self.addresses, ports: &NAMES }
    }

    /// Applies all requested network faults of a node. Starts a network agent if there is none. Does nothing for a
    /// stopped node.
    pub(super) async fn wire(
        &self,
        member: &Member,
        known: &mut NodeState,
    ) -> Result<(), TargetError> {
        known.node_network.forget_outside();
        self.record_exposure(member, known);
        if !known.now.running {
            return Ok(());
        }
        let agent = member.agent(&self.with, known).await?;
        let wired = known.node_network.wire(&agent, &self.wiring(known)).await;
        wired.map_err(|why| member.failed(why.to_string()))
    }
}
