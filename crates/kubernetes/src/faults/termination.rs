//! Ends a node's pod or process: kill, crash, stop, eviction.
//!
//! Invariant: only the pod or container of the last refresh is ended, never its replacement.
//!
//! For `kill`, an agent in each container kills its first process before the pod is deleted, because the kubelet sends
//! SIGTERM even with grace period 0, and waits 2 s. These agents start before the load, and again in each replacement
//! pod. A killed node does not stay down until the heal, because its controller is part of the system under test.
//! `lost_machine.rs` has the exceptions.

use std::net::SocketAddr;
use std::sync::Arc;

use futures::future::join_all;
use kube::api::{DeleteParams, EvictParams, Preconditions};
use tokio::net::TcpStream;
use tokio::time::{Duration, Instant, sleep, timeout};

use crate::agents::capabilities::PROCESS_CAPABILITIES;
use crate::api::cluster::{is_missing_or_conflict, is_throttled};
use crate::error::{AgentError, NodeError, UnsupportedFault, describe_error};
use crate::faults::lifecycle::{CONNECT_TIMEOUT, POLL_INTERVAL};
use crate::nodes::context::Context;
use crate::nodes::member::{KillResult, Member, NodeState, SETTLE_TIMEOUT};
use crate::objects::pod::PodState;
use firedrill_agent::control::ProcessAgent;
use firedrill_agent::network::protocol as network;
use firedrill_agent::node_process::protocol::Order;
use firedrill_core::condition::Life;
use firedrill_host::mysql;
use firedrill_platform::TargetError;

/// What happens to a process that no agent can kill.
pub(crate) const SIGTERM_FIRST: &str = "asked to end first (SIGTERM, and SIGKILL up to 2 s later)";
/// Pause between attempts of a refused eviction. `kubectl drain` waits as long.
const EVICTION_RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Asks an agent to kill the first of the node's processes.
pub(crate) async fn kill_init_process(agent: &ProcessAgent) -> Result<(), NodeError> {
    agent.end_node(Order::Crash).await.map_err(|error| AgentError::Request(error.into()).into())
}

impl Member {
    /// Retries a refused eviction until the ready timeout, because the disruption budget may be waiting for another
    /// pod. Returns the reason if the cluster still refuses then.
    pub(crate) async fn retry_eviction(
        &self,
        context: &Context,
    ) -> Result<Option<String>, TargetError> {
        let deadline = Instant::now() + context.options.ready_timeout;
        loop {
            let mut state = self.state.lock().await;
            let Some((reason, _)) = &state.eviction_refusal else { return Ok(None) };
            if Instant::now() + EVICTION_RETRY_INTERVAL > deadline {
                return Ok(Some(reason.clone()));
            }
            drop(state); // other nodes may need its address in the meantime
            tokio::select! {
                () = context.agents.shutdown.cancelled() => return Ok(None),
                () = sleep(EVICTION_RETRY_INTERVAL) => {}
            }
            state = self.state.lock().await;
            self.evict(context, &mut state).await?;
        }
    }

    /// Asks the cluster to evict the current pod. A refusal is recorded, and is not an error.
    pub async fn evict(&self, context: &Context, state: &mut NodeState) -> Result<(), TargetError> {
        self.refresh(state);
        if state.current.uid.is_empty() {
            state.eviction_refusal = None;
            return Ok(()); // it has no pod
        }
        let refusals = state.eviction_refusal.take().map_or(0, |(_, count)| count);
        self.causes().expect_termination(&state.current.uid);
        state.affected_pod = state.current.clone();
        let same_pod =
            Preconditions { uid: Some(state.current.uid.clone()), resource_version: None };
        let delete_options = Some(DeleteParams::default().preconditions(same_pod));
        let params = EvictParams { delete_options, ..EvictParams::default() };
        match context.cluster_of(self).evictions().evict(&state.current.pod, &params).await {
            Ok(_) => {}
            Err(e) if is_throttled(&e) => {
                self.causes().cancel_termination();
                if refusals == 0 {
                    tracing::warn!("{}: its eviction is refused: {}", self.id, describe_error(&e));
                }
                state.eviction_refusal = Some((describe_error(&e), refusals + 1));
                return Ok(());
            }
            Err(e) if is_missing_or_conflict(&e) => {}
            Err(e) => return Err(self.termination_error(&e)),
        }
        state.termination_requested_at = Some(Instant::now());
        let uid = state.current.uid.clone();
        self.wait_until_gone(state, state.current.grace + SETTLE_TIMEOUT, &uid).await
    }

    /// Prepares the node for a kill by SIGKILL.
    pub async fn prepare_kill(&self, context: &Context, state: &mut NodeState) {
        let capabilities = state.capabilities;
        state.capabilities =
            if capabilities.is_empty() { PROCESS_CAPABILITIES } else { capabilities };
        let kill_readiness = if context.options.agent_image.is_empty() {
            Err(NodeError::NoAgentImage)
        } else {
            self.process_agent(context, state).await.map(drop)
        };
        if let Err(error) = &kill_readiness {
            tracing::warn!("{}: kill: its process will be {SIGTERM_FIRST}: {error}", self.id);
            state.capabilities = capabilities;
        }
        state.kill_readiness = Some(kill_readiness.map_err(Arc::new));
        self.prepare_sidecar_kill(context, state).await;
    }

    async fn prepare_sidecar_kill(&self, context: &Context, state: &mut NodeState) {
        if matches!(state.kill_readiness, Some(Ok(())))
            && let Err(e) = self.join_sidecars(context, state).await
        {
            // The next kill tries again, and reports the failure.
            tracing::info!("{}", self.failed(e));
        }
    }

    /// Prepares the replacement pod as well, because an agent takes a second to start.
    pub async fn prepare_next_kill(&self, context: &Context) {
        let mut state = self.state.lock().await;
        if matches!(state.kill_readiness, Some(Ok(())))
            && let Err(e) = self.process_agent(context, &mut state).await
        {
            // The next kill tries again, and reports the failure.
            tracing::info!("{}", self.failed(e));
        }
        self.prepare_sidecar_kill(context, &mut state).await;
    }

    /// See [`firedrill_platform::Network::set_silent`]. The replacement of a killed pod does not fall silent.
    pub async fn set_silent(
        &self,
        context: &Context,
        state: &mut NodeState,
        is_silent: bool,
    ) -> Result<bool, TargetError> {
        self.refresh(state);
        if state.held.is_some() {
            return Ok(state.is_held_silent()); // only its boot ends the silence
        }
        let has_network = !state.is_unreachable
            && !state.current.addresses.is_empty()
            && !state.current.terminating;
        let is_silent = is_silent && has_network && state.life != Life::Killed;
        if is_silent {
            self.network_agent(context, state).await?;
            self.keep_ready(state).await?;
        }
        state.agents.network.set_silent(is_silent).await.map_err(|error| self.failed(error))?;
        Ok(is_silent)
    }

    /// Kills all containers of the node's pod by SIGKILL, and deletes the pod. The kubelet alone would run their
    /// preStop hooks, send SIGTERM and wait 2 s, even with a grace period of 0.
    pub async fn kill(&self, context: &Context, state: &mut NodeState) -> Result<(), TargetError> {
        self.refresh(state);
        self.causes().expect_termination(&state.current.uid);
        let is_silent = state.agents.network.silent_agent().is_some();
        state.kill_result = self.kill_containers(context, state).await;
        self.delete(context, state, Some(0)).await?;
        if !is_silent {
            self.wait_until_ports_close(context, state).await;
        }
        Ok(())
    }

    /// Kills all containers at once. Returns `None` without a running container or if the Kubernetes node is lost, and
    /// an error if one of them had no agent that could do it.
    pub async fn kill_containers(
        &self,
        context: &Context,
        state: &mut NodeState,
    ) -> Option<KillResult> {
        let is_running = state.current.container.running;
        if !is_running && state.current.sidecars.is_empty()
            || state.current.terminating
            || state.is_unreachable
        {
            return None;
        }
        if let Some(Err(error)) = &state.kill_readiness {
            return Some(Err(error.clone()));
        }
        let mut agents = vec![];
        if is_running {
            match self.process_agent(context, state).await {
                Ok(process_agent) => agents.push(process_agent),
                Err(e) => return Some(Err(Arc::new(e))),
            }
        }
        let joined = self.join_sidecars(context, state).await;
        agents.extend(std::mem::take(&mut state.sidecar_agents).into_values());
        state.process.agent = None;
        state.process.faults.forget();
        state.killed_containers = state.current.running_containers();
        let killed = join_all(agents.iter().map(|agent| kill_init_process(agent))).await;
        Some(killed.into_iter().chain([joined]).try_for_each(|result| result.map_err(Arc::new)))
    }

    /// Deletes the current pod. Its controller creates another one.
    pub async fn delete(
        &self,
        context: &Context,
        state: &mut NodeState,
        grace: Option<u32>,
    ) -> Result<(), TargetError> {
        self.refresh(state);
        if state.current.uid.is_empty() {
            return Ok(()); // it has no pod
        }
        self.causes().expect_termination(&state.current.uid);
        state.affected_pod = state.current.clone();
        let same_pod =
            Preconditions { uid: Some(state.current.uid.clone()), resource_version: None };
        let params = DeleteParams { grace_period_seconds: grace, ..DeleteParams::default() };
        let response = context
            .cluster_of(self)
            .pods()
            .delete(&state.current.pod, &params.preconditions(same_pod))
            .await;
        match response {
            Err(e) if !is_missing_or_conflict(&e) => return Err(self.termination_error(&e)),
            _ => {}
        }
        // The kubelet ends the agent before it removes the pod's network, whose kernel would reset the callers.
        if let Some(agent) = state.agents.network.silent_agent()
            && let Err(error) = agent.request(network::Order::Unplug).await
        {
            state
                .agents
                .note(format!("its callers may have seen their connections close: {error}"));
        }
        state.termination_requested_at = Some(Instant::now());
        let uid = state.current.uid.clone();
        let pod_grace = state.current.grace;
        let time_limit =
            SETTLE_TIMEOUT + grace.map_or(pod_grace, |grace| Duration::from_secs(grace.into()));
        self.wait_until_gone(state, time_limit, &uid).await
    }

    /// Waits until the ports of the deleted pod accept no connections. The cluster reports a pod as deleted before
    /// its Kubernetes node has ended the processes. On a timeout, the proof reports the open port.
    async fn wait_until_ports_close(&self, context: &Context, state: &NodeState) {
        // With port-forwarding, the pod's addresses never respond from here.
        if context.options.forwarded {
            return;
        }
        let ports = context.options.ports.listening(&self.id).into_iter();
        let addresses: Vec<SocketAddr> = ports
            .flat_map(|port| {
                state.affected_pod.addresses.iter().map(move |a| SocketAddr::new(*a, port))
            })
            .collect();
        let deadline = Instant::now() + SETTLE_TIMEOUT;
        for address in addresses {
            // Another pod may have this address by now.
            let is_old = || !self.current.borrow().addresses.contains(&address.ip());
            let connect = || timeout(CONNECT_TIMEOUT, TcpStream::connect(address));
            while Instant::now() < deadline
                && is_old()
                && mysql::is_accepted(connect().await, address.port()).await
            {
                sleep(POLL_INTERVAL / 5).await;
            }
        }
    }

    /// Kills the node's process, or lets it run out of memory. The cluster restarts it.
    pub async fn crash(&self, context: &Context, state: &mut NodeState) -> Result<(), TargetError> {
        let process_agent = self.process_agent(context, state).await.map_err(|e| self.failed(e))?;
        let limit = state.current.limits.memory_limit.filter(|_| state.is_out_of_memory);
        if state.is_out_of_memory {
            if limit.is_none() {
                return Err(self.failed(UnsupportedFault::NoMemoryLimit));
            }
            state.process.faults.earlier_oom_kills = process_agent.count_oom_kills().await;
        }
        self.causes().expect_termination(&state.current.container.id);
        state.affected_pod = state.current.clone();
        // The agent is expected to die with the node.
        let taken_agent = state.process.agent.take();
        let result = match limit {
            Some(limit) => process_agent.fill_memory(limit).await,
            None => process_agent.end_node(Order::Crash).await.map(|()| None),
        };
        if let Ok(Some(kill)) = result {
            state.process.agent = taken_agent;
            state.outlived = Some(kill);
            return Ok(());
        }
        state.process.faults.forget();
        if let Err(error) = result {
            self.causes().cancel_termination();
            return Err(self.failed(error));
        }
        // The cluster reports this up to 2 s later. `await_crash` waits for it.
        state.current.container.running = false;
        Ok(())
    }

    /// Waits until the cluster reports that the process in `crashed` has crashed. On a timeout, the proof reports it.
    pub async fn await_crash(&self, crashed: &PodState) {
        let mut current = self.current.subscribe();
        let ended = current.wait_for(|current| crashed.has_ended(current));
        let _ = timeout(SETTLE_TIMEOUT, ended).await;
    }

    /// Turns an error of the API server into one of the node. If the server rejected the request, the pod will not
    /// end.
    fn termination_error(&self, e: &kube::Error) -> TargetError {
        if matches!(e, kube::Error::Api(_)) {
            self.causes().cancel_termination();
        }
        self.failed(describe_error(e))
    }
}
