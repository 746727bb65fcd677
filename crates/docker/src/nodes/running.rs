//! The state of the target while its nodes run. It sends each node's faults, and the current addresses of the other
//! nodes, to the node's agents.
//!
//! Invariant: no task holds one member's lock while it waits for another member's.
//!
//! Only the sender delays packets, or delays would add up. Clients have no agent, so a node's agent delays the answers
//! to them, and limits their bandwidth where their packets arrive.
//!
//! Clients look up a node's address in the address book for each connection, and this module updates it when a node
//! moves. A node that is down keeps its address until another node has it.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use tokio::time::timeout;

use crate::agents::resource_agents::process_faults;
use crate::api::host::DESKTOP_NAME;
use crate::cleanup::restore::What;
use crate::clients::ports::{self, Ports};
use crate::error::NodeError;
use crate::nodes::bypass::{Bypasses, Exposure};
use crate::nodes::crash_loop;
use crate::nodes::member::{Context, Member, NodeState};
use firedrill_agent::control::Wiring;
use firedrill_agent::network::protocol::{Done, Order};
use firedrill_core::address_book::{AddressBook, Location};
use firedrill_core::condition::{Condition, Life, Version};
use firedrill_platform::{self as target, TargetError};
use firedrill_record::inventory::{Inventory, Node, NodeId};

/// Empty, because conditions contain port numbers here: a port name may mean a different number on each node.
pub(crate) static PORT_NAMES: BTreeMap<String, u16> = BTreeMap::new();

/// How long a node may take to resolve the name of the engine's host.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(500);

/// The state of the target while its nodes run.
#[derive(Debug)]
pub(crate) struct RunningTarget {
    pub(crate) context: Context,
    pub(crate) members: BTreeMap<NodeId, Member>,
    /// The ports of each node, by name.
    pub(crate) ports: BTreeMap<NodeId, Ports>,
    pub(crate) bypasses: Bypasses,
    pub(crate) added: parking_lot::Mutex<crate::nodes::added::Added>,
    /// For each service, the last version for which its hooks `pre_start` have succeeded.
    pub(crate) prepared_versions: tokio::sync::Mutex<BTreeMap<String, Version>>,
    /// The address book from which clients read the nodes' current addresses.
    pub(crate) book: AddressBook,
    /// Whether all agents have started. If not, the engine may still be creating some.
    pub(crate) agents_started: AtomicBool,
    /// When the drill began, by the engine's clock, in seconds since 1970.
    pub(crate) started_at: i32,
}

impl RunningTarget {
    /// Waits until all nodes are ready, and starts a network agent for each.
    pub(crate) async fn start_agents(&self) -> Result<(), TargetError> {
        let nodes = self.context.agents.addresses.listed();
        let ready = self.members.values().map(|member| async {
            let mut state = member.state.lock().await;
            let is_down = !state.observed.running && !state.observed.restarting;
            if is_down && self.context.options.may_be_stopped(&member.id) {
                state.ready = false;
                state.is_found_stopped = true;
                member.exit_reported.store(true, Ordering::Release);
                return Ok(());
            }
            if let Err(error) = member.await_ready(&self.context, &mut state, true, true).await {
                // The drill removes its own containers, so `docker logs` would come too late.
                let is_own = self.context.options.compose.is_some();
                if !is_own
                    || state.observed.running
                    || state.observed.restarting
                    || state.observed.exit_code == 0
                {
                    return Err(error);
                }
                drop(state);
                let failure = self.failure(member).await;
                return Err(failure.map_or(error, |why| member.error(NodeError::StartFailed(why))));
            }
            if state.has_completed {
                tracing::warn!("{} has exited with code 0 and is not a node", member.id);
                member.exit_reported.store(true, Ordering::Release);
                return Ok(());
            }
            if state.observed.host_network {
                return Ok(()); // it gets no agent
            }
            let agent = member.agent(&self.context, &mut state).await?;
            self.context.route.detect_path(&agent, &mut state.observed).await;
            self.context
                .route
                .find_source(&agent, &mut state.observed, &member.ports, &nodes)
                .await;
            self.record_exposure(member, &state);
            Ok::<_, TargetError>(())
        });
        if let Err(error) = try_join_all(ready).await {
            let Context { api, options, .. } = &self.context;
            let error = self.explain_by_death(error).await;
            return Err(crash_loop::explain(api, options, error).await);
        }
        self.ensure_client().await;
        self.find_hidden_host().await;
        join_all(self.members.values().map(|member| async {
            self.find_bypasses(member, &mut *member.state.lock().await).await;
        }))
        .await;
        Ok(())
    }

    /// Adds to the error of one node's start that another node has crashed, which may be the reason.
    async fn explain_by_death(&self, error: TargetError) -> TargetError {
        let TargetError::Node { node, .. } = &error else { return error };
        for member in self.members.values().filter(|member| member.id != *node) {
            let mut state = member.state.lock().await;
            let has_crashed = member.refresh(&self.context, &mut state).await.is_ok()
                && !state.is_found_stopped
                && state.observed.exit_code != 0
                && !state.observed.running
                && !state.observed.restarting;
            if !has_crashed {
                continue;
            }
            state.ready = false;
            drop(state);
            if let Some(failure) = self.failure(member).await {
                let text = firedrill_core::wait::after_death(&member.id, &failure, &error);
                return TargetError::platform(std::io::Error::other(text));
            }
        }
        error
    }

    /// Adds the addresses of an engine's host that only agents can see, as in the virtual machine of Docker Desktop.
    async fn find_hidden_host(&self) {
        let Some(client) = self.context.route.client() else { return };
        self.bypasses.add_host(client.hello.addresses.iter().copied());
        let Some(member) = self.members.values().next() else { return };
        let Some(agent) = member.state.lock().await.agents.network.alive().cloned() else { return };
        let lookup =
            timeout(LOOKUP_TIMEOUT, agent.request(Order::Addresses { host: DESKTOP_NAME.into() }));
        if let Ok(Ok(Done::Addresses(addresses))) = lookup.await {
            self.bypasses.add_host(addresses);
        }
    }

    fn record_exposure(&self, member: &Member, state: &NodeState) {
        let wiring = self.wiring(member, state);
        let bindings = state.observed.bindings.clone();
        let gateways = state.observed.gateways.clone();
        let spares_multicast = wiring.spares_multicast();
        let exposure = Exposure { bindings, gateways, links: wiring.links, spares_multicast };
        self.bypasses.record(&member.id, exposure);
    }

    /// Adds a lapse for each path on which a node's traffic has bypassed the faults of its links since the last call.
    pub(crate) async fn find_bypasses(&self, member: &Member, state: &mut NodeState) {
        let Some(agent) = state.agents.network.alive().cloned() else { return };
        let lapses = self.bypasses.check(&member.id, &agent, &mut state.counters).await;
        state.agents.lapses.extend(lapses);
    }

    /// Starts the agent that measures the clients' links, if this machine cannot.
    pub(crate) async fn ensure_client(&self) {
        let mut to = None;
        if !self.context.route.is_direct() {
            for member in self.members.values() {
                let state = member.state.lock().await;
                if state.observed.running
                    && let Some(address) = state.observed.addresses.first()
                    && let Some(agent) = state.agents.network.alive()
                {
                    to = to.or(Some(SocketAddr::new(*address, agent.hello.connect_port)));
                }
            }
        }
        self.context.route.ensure_client(&self.context, to).await;
    }

    /// Fails if the plan has a fault for a container that ended before the drill began.
    pub(crate) async fn refuse_completed(
        &self,
        upcoming: &BTreeMap<NodeId, Condition>,
    ) -> Result<(), TargetError> {
        for (id, condition) in upcoming {
            let Some(member) = self.members.get(id) else { continue };
            // A link fault is in the conditions of both ends, so the other end may be the target. A fault of
            // calls is in those of all possible callers.
            let (links, calls) = Default::default();
            let node_faults = Condition { links, calls, ..condition.clone() };
            let state = member.state.lock().await;
            let options = &self.context.options;
            // The heal would start a container that the drill has found stopped.
            if node_faults.is_healthy() {
                continue;
            }
            if state.is_found_stopped && !options.is_standby(id) {
                return Err(member.error(NodeError::FoundStopped));
            }
            if state.has_completed {
                return Err(member.error(NodeError::Completed));
            }
        }
        Ok(())
    }

    pub(crate) async fn inventory(&self) -> Inventory {
        let mut nodes = vec![];
        for member in self.members.values() {
            let state = member.state.lock().await;
            member.update_relays(&self.context, &state);
            let endpoints = member.endpoints(&state);
            self.book.write(&member.id, endpoints.clone());
            if state.is_found_stopped {
                self.book.add_standby(&member.id, member.ports.keys());
            }
            self.locate(member, &state);
            let id = member.id.clone();
            let zone = member.zone.clone();
            nodes.push(Node { id, zone, endpoints });
        }
        Inventory::new(nodes)
    }

    pub(crate) fn member(&self, id: &NodeId) -> Result<&Member, TargetError> {
        target::node(&self.members, id)
    }

    pub(crate) async fn apply(
        &self,
        id: &NodeId,
        condition: &Condition,
    ) -> Result<(), TargetError> {
        let member = self.member(id)?;
        let mut condition = condition.clone();
        ports::replace_names(&mut condition.links, id, &self.ports);
        let condition = &condition;
        let mut state = member.state.lock().await;
        if state.agents.requested.load.memory_limit.is_some()
            && condition.load.memory_limit.is_none()
        {
            member.refresh(&self.context, &mut state).await?;
            if state.is_killed_by_limit() && !state.observed.restarting {
                state.life = Life::Killed; // so that the heal starts it
            }
        }
        state.agents.request(condition);
        state.agents.requested = process_faults(&self.context.options, condition);
        if state.agents.network.agent_exited() {
            // The agent may have ended together with the node. A stopped node cannot have an agent.
            member.refresh(&self.context, &mut state).await?;
        }
        state.is_stalled = condition.is_stalled();
        state.is_out_of_memory = condition.is_out_of_memory;
        state.is_fenced = condition.is_fenced;
        let before = state.life;
        let silenced =
            member.set_silent(&self.context, &mut state, condition.ends_silently()).await;
        let NodeState { replacement, observed, .. } = &mut *state;
        if condition.recreate && member.can_move(&self.context) {
            replacement.request(observed);
        }
        if replacement.is_due(condition, observed) {
            Box::pin(self.replace(member, &mut state, &condition.version)).await?;
        }
        member.set_life(&self.context, &mut state, condition.life).await?;
        silenced?;
        // Continue after an error: a fault that cannot be injected must not prevent another fault from healing.
        let pid = state.observed.pid;
        let moved = self.record_addresses(member, &state).is_some();
        let network_applied = self.apply_network_faults(member, &mut state).await;
        let resources_applied = member.apply_resource_faults(&self.context, &mut state).await;
        let mut result = network_applied.and(resources_applied);
        if result.is_err() && member.has_ended(&self.context, &mut state, pid).await {
            // The faults ended with the process. If the node starts again, they are applied then.
            state.forget_agents();
            result = Ok(());
        }
        let can_start = state.can_start();
        drop(state);
        let peers_updated = if moved { self.update_peers(id).await } else { Ok(()) };
        result.and(peers_updated)?;
        if condition.life == Life::Running {
            let mut state = member.state.lock().await;
            let ready = member.await_ready(&self.context, &mut state, can_start, false).await;
            let is_stopped =
                before == Life::Running && state.agents.has_command && !state.observed.running;
            if !is_stopped && !state.is_killed_by_limit() {
                ready?;
            }
        }
        Ok(())
    }

    /// Returns the limits to restore if the runner dies after it has changed them. Returns `None` if the current
    /// limits cannot be read. `apply` then fails without changing them.
    pub(crate) async fn limits_to_restore(
        &self,
        member: &Member,
        state: &mut NodeState,
        condition: &Condition,
    ) -> Option<What> {
        if !condition.life.has_process() || !condition.load.has_limits() {
            return None;
        }
        let (original, set) = match member.limits_with(&self.context, state, &condition.load).await
        {
            Ok((original, set)) => (original, Some(set)),
            Err(_) => (member.original_limits(&self.context, state).await.ok()?, None),
        };
        let container = state.observed.container.clone();
        let name = state.observed.name.clone();
        Some(What::Limits { container, name, own: original, set })
    }

    /// Records the addresses by which servers may announce a node to clients.
    fn locate(&self, member: &Member, state: &NodeState) {
        let hosts = state.observed.addresses.clone();
        let published = state.observed.published.clone();
        if state.observed.running {
            let location = Location::new(hosts, member.ports.clone(), published);
            self.book.write_location(&member.id, location);
        }
    }

    /// Records a node's current addresses, for its peers and for clients. Returns the addresses that are new, or
    /// `None` if nothing changed.
    pub(crate) fn record_addresses(
        &self,
        member: &Member,
        state: &NodeState,
    ) -> Option<Vec<IpAddr>> {
        self.locate(member, state);
        member.update_relays(&self.context, state);
        let addresses = &state.observed.addresses;
        if !addresses.is_empty() && self.book.write(&member.id, member.endpoints(state)) {
            tracing::info!("the address of {} changed", member.id);
        }
        let has_new_hardware =
            self.context.agents.addresses.record_hardware(&member.id, &state.observed.hardware);
        self.context
            .agents
            .addresses
            .record(&member.id, addresses)
            .or(has_new_hardware.then(Vec::new))
    }

    /// Sends a node's new addresses to the agents of all other nodes.
    pub(crate) async fn update_peers(&self, moved: &NodeId) -> Result<(), TargetError> {
        let mut result = Ok(());
        for member in self.members.values().filter(|member| member.id != *moved) {
            let mut state = member.state.lock().await;
            if state.agents.network.has_link_faults(&self.wiring(member, &state)) {
                result = result.and(self.apply_network_faults(member, &mut state).await);
            }
        }
        result
    }

    fn wiring<'a>(&'a self, member: &'a Member, state: &NodeState) -> Wiring<'a> {
        let links = state.agents.network.links.clone();
        self.context.agents.wiring(&member.id, links, state.place(), &PORT_NAMES)
    }

    /// Applies all requested network faults of a node. Starts a network agent if there is none. Does nothing for a
    /// node that is stopped, or that ends meanwhile: it gets its faults when it starts again.
    pub(crate) async fn apply_network_faults(
        &self,
        member: &Member,
        state: &mut NodeState,
    ) -> Result<(), TargetError> {
        state.agents.network.forget_outside();
        self.record_exposure(member, state);
        if !state.observed.running
            || state.observed.host_network && state.agents.network.is_healthy()
        {
            return Ok(());
        }
        let pid = state.observed.pid;
        let result = self.wire(member, state).await;
        if result.is_err() && member.has_ended(&self.context, state, pid).await {
            state.forget_agents();
            return Ok(());
        }
        result
    }

    async fn wire(&self, member: &Member, state: &mut NodeState) -> Result<(), TargetError> {
        let agent = member.agent(&self.context, state).await?;
        let network_applied = state.agents.network.wire(&agent, &self.wiring(member, state)).await;
        network_applied.map_err(|e| member.error(e))
    }
}
