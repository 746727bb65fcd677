//! Applies and measures the faults of a node's processors, memory, disks, syncs and clocks, with its resource agents.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::agents::agent_container::{self, AgentSpec};
use crate::error::NodeError;
use crate::nodes::member::{Context, Member, NodeState};

use crate::agents::resource_agents::{Access, ResourceAgents, process_faults};
use firedrill_agent::control::judge::Measurement;
use firedrill_agent::control::{ProcessAgent as Agent, ProcessFaults};
use firedrill_agent::node_process::Limits;
use firedrill_agent::node_process::protocol::{Done, Order};
use firedrill_core::condition::{Condition, Disk, Resources};
use firedrill_platform::TargetError;

/// Returns the access of each resource agent that a condition needs.
fn required_access(context: &Context, condition: &Condition) -> Vec<Access> {
    let mut required = vec![];
    if !condition.load.is_healthy() {
        required.push(Access::Cgroups);
    }
    let faults = process_faults(&context.options, condition);
    let faults_without_load = ProcessFaults { load: Resources::default(), ..faults };
    if condition.is_out_of_memory || !faults_without_load.is_healthy() {
        required.push(Access::Memory);
    }
    required
}

impl Member {
    /// Sends an order to a resource agent. `extract` returns `None` for an unexpected answer.
    async fn request<T>(
        &self,
        agent: &Agent,
        order: Order,
        extract: impl FnOnce(&Done) -> Option<T>,
    ) -> Result<T, TargetError> {
        let response = agent.request(order).await.map_err(|e| self.error(e))?;
        let unexpected =
            || self.error(NodeError::UnexpectedAnswer { answer: format!("{response:?}") });
        extract(&response).ok_or_else(unexpected)
    }

    /// Returns the node's original limits.
    pub(crate) async fn original_limits(
        &self,
        context: &Context,
        state: &mut NodeState,
    ) -> Result<Limits, TargetError> {
        if let Some(original) = &state.resource_agents.original_limits {
            return Ok(original.clone());
        }
        let agent = self.resource_agent(context, state, Access::Cgroups).await?;
        let limits = |response: &Done| {
            if let Done::Limits(original) = response { Some(original.clone()) } else { None }
        };
        let original = self.request(&agent, Order::Limits, limits).await?;
        state.resource_agents.original_limits = Some(original.clone());
        Ok(original)
    }

    /// Returns the node's original limits, and the limits that this load sets.
    pub(crate) async fn limits_with(
        &self,
        context: &Context,
        state: &mut NodeState,
        load: &Resources,
    ) -> Result<(Limits, Limits), TargetError> {
        let original = self.original_limits(context, state).await?;
        let agent = self.resource_agent(context, state, Access::Cgroups).await?;
        let order = Order::Foresee { load: load.clone(), own: original };
        let foreseen = |response: &Done| match response {
            Done::Foreseen { own: original, set } => Some((original.clone(), set.clone())),
            _ => None,
        };
        let (original, set) = self.request(&agent, order, foreseen).await?;
        state.resource_agents.original_limits = Some(original.clone());
        Ok((original, set))
    }

    /// Fails if a disk fault would fill a file system that is not only the node's.
    async fn check_file_systems(&self, agent: &Agent, disk: &Disk) -> Result<(), TargetError> {
        let folders: BTreeSet<String> = disk.full.keys().cloned().collect();
        if folders.is_empty() {
            return Ok(());
        }
        let grounds = |response: &Done| {
            if let Done::Grounds(shared) = response { Some(shared.clone()) } else { None }
        };
        let shared = self.request(agent, Order::Grounds(folders), grounds).await?;
        match shared.first_key_value() {
            Some((folder, reason)) => Err(self.error(NodeError::SharedFileSystem {
                folder: folder.clone(),
                reason: reason.clone(),
            })),
            None => Ok(()),
        }
    }

    /// Returns the resource agent with this access. Starts one if there is none.
    pub(crate) async fn resource_agent(
        &self,
        context: &Context,
        state: &mut NodeState,
        access: Access,
    ) -> Result<Arc<Agent>, TargetError> {
        if let Some(agent) = state.resource_agents.slot(access).alive() {
            return Ok(agent.clone());
        }
        let mut host = access.host_config(&state.observed.container);
        if access == Access::Memory {
            host = agent_container::with_profile(host, state.observed.apparmor_profile.as_deref());
        }
        let spec =
            AgentSpec { command: vec!["agent-within".into()], host, ..self.agent_spec(context) };
        let agent: Agent =
            agent_container::start(&context.api, &spec).await.map_err(|e| self.error(e))?;
        let agent = context.agents.adopt(&self.id, agent);
        let slot = state.resource_agents.slot(access);
        // The first caller that notices the loss reports it.
        if slot.is_lost() {
            let message = "lost contact with the agent in the container: its faults had no effect \
                       until a new agent applied them";
            state.agents.note(message.into());
            slot.faults.resend_all();
        }
        slot.agent = Some(agent.clone());
        Ok(agent)
    }

    /// Starts the resource agents that a planned condition needs. Fails if the kernel cannot apply its limits.
    pub(crate) async fn prepare(
        &self,
        context: &Context,
        state: &mut NodeState,
        condition: &Condition,
    ) -> Result<(), TargetError> {
        if condition.is_out_of_memory && state.observed.running {
            self.memory_limit(state)?;
        }
        state.resource_agents.planned = required_access(context, condition);
        self.start_planned_agents(context, state).await;
        if !condition.clock.is_none()
            && let Some(agent) = state.resource_agents.disk_and_clock.alive()
            && let Some(obstacle) = &agent.hello.clock_obstacle
        {
            return Err(TargetError::of_node(&self.id, obstacle));
        }
        if condition.load.has_limits()
            && state.resource_agents.load.alive().is_some()
            && !state.observed.paused
        {
            self.limits_with(context, state, &condition.load).await?;
        }
        Ok(())
    }

    /// Starts the planned resource agents that are not running.
    pub(crate) async fn start_planned_agents(&self, context: &Context, state: &mut NodeState) {
        for access in [Access::Cgroups, Access::Memory] {
            if state.resource_agents.planned.contains(&access)
                && let Err(message) = self.resource_agent(context, state, access).await
            {
                tracing::warn!("{message}");
            }
        }
        if state.resource_agents.planned.contains(&Access::Cgroups)
            && let Err(message) = self.original_limits(context, state).await
        {
            tracing::warn!("{message}");
        }
    }

    /// Applies the requested resource faults. Idempotent. Does nothing for a stopped node.
    pub(crate) async fn apply_resource_faults(
        &self,
        context: &Context,
        state: &mut NodeState,
    ) -> Result<(), TargetError> {
        if !state.observed.running {
            state.resource_agents.forget();
            return Ok(());
        }
        let ProcessFaults { load, disk, clock, stalls } = state.agents.requested.clone();
        let load = ProcessFaults { load, ..ProcessFaults::default() };
        if state.resource_agents.is_due(Access::Cgroups, &load) {
            if load.load.has_limits() && state.resource_agents.original_limits.is_none() {
                return Err(self.error(NodeError::LimitsNotRecorded));
            }
            let original = self.original_limits(context, state).await?;
            self.inject(context, state, Access::Cgroups, &load, original).await?;
        }
        let mut disk_and_clock = ProcessFaults { disk, clock, stalls, load: Resources::default() };
        if !state.resource_agents.is_due(Access::Memory, &disk_and_clock) {
            return Ok(());
        }
        let agent = self.resource_agent(context, state, Access::Memory).await?;
        let sent = &state.resource_agents.disk_and_clock.faults.sent.disk;
        let checked = if *sent == disk_and_clock.disk {
            Ok(())
        } else {
            self.check_file_systems(&agent, &disk_and_clock.disk).await
        };
        if checked.is_err() {
            disk_and_clock.disk = sent.clone(); // nothing was written
        }
        let injected =
            self.inject(context, state, Access::Memory, &disk_and_clock, Limits::new()).await;
        checked.and(injected)
    }

    async fn inject(
        &self,
        context: &Context,
        state: &mut NodeState,
        access: Access,
        requested: &ProcessFaults,
        original: Limits,
    ) -> Result<(), TargetError> {
        let agent = self.resource_agent(context, state, access).await?;
        let faults = &mut state.resource_agents.slot(access).faults;
        let injected = faults.inject(&agent, requested, original, &mut state.agents.lapses).await;
        injected.map_err(|e| self.error(e))
    }

    /// Frees the node's threads for the tracer of a power loss, because a thread can have only one.
    pub(crate) async fn suspend_tracing(&self) {
        let agent = self.state.lock().await.resource_agents.disk_and_clock.alive().cloned();
        if let Some(agent) = agent {
            // The power loss reports a thread that is still traced.
            let _ = agent.request(Order::SuspendTracing).await;
        }
    }

    /// Measures the requested resource faults, and earlier ones that should be gone.
    pub(crate) async fn prove_resource_faults(&self, state: &NodeState) -> Vec<Measurement> {
        if !state.observed.running {
            return vec![];
        }
        let ResourceAgents { load, disk_and_clock, original_limits: original, .. } =
            &state.resource_agents;
        let original = original.clone().unwrap_or_default();
        let mut found = vec![];
        for (slot, original) in [(load, Some(&original)), (disk_and_clock, None)] {
            if let Some(agent) = &slot.agent
                && !slot.faults.is_idle()
            {
                found.extend(slot.faults.prove(agent, original).await);
            }
        }
        found
    }
}
