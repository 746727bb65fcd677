//! The agents in a node's pod: one for its network, and one among its processes.
//!
//! Invariant: the runner is connected to at most one agent of each kind.
//!
//! A pod keeps one network agent for the whole drill, because ephemeral containers cannot be removed. That agent names
//! no target container, or it would die with the node's process. It creates `/dev/net/tun`, which a pod does not have,
//! with MKNOD.
//!
//! Crashes and pauses use ptrace(2), because the first process of a namespace ignores SIGKILL and SIGSTOP from within,
//! and a pod offers no other access. A process seized with EXITKILL dies with the tracing thread, and an interrupted
//! one continues when that thread ends.
//!
//! Rejected: exec (needs tools in the node's image), and a privileged pod on each Kubernetes node.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::timeout;

use crate::agents::agent::{self, AgentSpec, NETWORK_CAPABILITIES};
use crate::agents::blockers::{network_agent_blocker, process_agent_blocker};
use crate::agents::capabilities::PROCESS_CAPABILITIES;
use crate::error::{AgentError, NodeError};
use crate::nodes::context::Context;
use crate::nodes::member::{Member, NodeState};
use crate::objects::pod::PodState;
use firedrill_agent::control::{Agent, ProcessAgent};
use firedrill_agent::node_process::protocol::Order;
use firedrill_core::condition::Life;
use firedrill_platform::TargetError;

/// How long to wait for an API server that does not answer at the end of a drill.
const API_OUTAGE_TIMEOUT: Duration = Duration::from_secs(60);
/// How many times the watch may be interrupted, and come back, during that time.
const MAX_INTERRUPTIONS: usize = 10;

impl Member {
    /// Returns the agent among the node's processes. Starts one if there is none.
    pub async fn process_agent(
        &self,
        context: &Context,
        state: &mut NodeState,
    ) -> Result<Arc<ProcessAgent>, NodeError> {
        self.refresh(state);
        if !state.current.container.running {
            return Err(NodeError::ContainerNotRunning(state.current.container.reason.clone()));
        }
        if let Some(error) = process_agent_blocker(&state.current) {
            return Err(error);
        }
        if let Some(process_agent) = state.process.alive() {
            return Ok(process_agent.clone());
        }
        self.check_accepts_agents(state)?;
        let target_container = Some(state.current.container.name.clone());
        let spec =
            self.agent_spec(context, state, "agent-within", state.capabilities, target_container);
        let process_agent =
            agent::start(&context.cluster_of(self), self.current.subscribe(), &spec).await;
        let process_agent = context.agents.adopt(&self.id, process_agent?);
        self.refresh(state); // the processes that the old agent joined may be gone, too
        // Pauses the processes again if the old agent had paused them. The first caller to notice the gap records it.
        if let Some(effect) = state.lost_process_faults() {
            state
                .agents
                .lapses
                .push(format!("its agent was gone: {effect} until a new agent came"));
            if state.life == Life::Paused {
                process_agent
                    .request(Order::Halt(true))
                    .await
                    .map_err(|e| AgentError::Request(e.into()))?;
            }
        }
        state.process.faults.forget(); // the new agent has not injected anything else yet
        state.process.agent = Some(process_agent.clone());
        Ok(process_agent)
    }

    /// Starts an agent in each of the pod's other containers that has none, because each has its own processes.
    pub async fn join_sidecars(
        &self,
        context: &Context,
        state: &mut NodeState,
    ) -> Result<(), NodeError> {
        self.check_accepts_agents(state)?;
        state.sidecar_agents.retain(|_, agent| !agent.gone.is_cancelled());
        let sidecars = state.current.sidecars.iter();
        let without_agent =
            sidecars.filter(|sidecar| !state.sidecar_agents.contains_key(&sidecar.id));
        let started = without_agent.cloned().map(|sidecar| {
            let target_container = Some(sidecar.name.clone());
            let spec = self.agent_spec(
                context,
                state,
                "agent-within",
                PROCESS_CAPABILITIES,
                target_container,
            );
            async move {
                let current = self.current.subscribe();
                (sidecar, agent::start(&context.cluster_of(self), current, &spec).await)
            }
        });
        let started: Vec<_> = started.collect();
        let mut failures = vec![];
        for (sidecar, agent) in join_all(started).await {
            match agent {
                Ok(agent) => drop(state.sidecar_agents.insert(sidecar.id, Arc::new(agent))),
                Err(cause) => failures.push(NodeError::Sidecar { container: sidecar.name, cause }),
            }
        }
        if failures.is_empty() { Ok(()) } else { Err(NodeError::Several(failures)) }
    }

    /// Fails if the pod has ended, or its machine is lost. The agent could not start, but would stay in the pod's
    /// specification.
    fn check_accepts_agents(&self, state: &NodeState) -> Result<(), NodeError> {
        if state.current.terminating {
            return Err(NodeError::PodTerminating);
        }
        if state.is_unreachable {
            return Err(NodeError::MachineLost);
        }
        Ok(())
    }

    fn agent_spec(
        &self,
        context: &Context,
        state: &NodeState,
        command: &'static str,
        capabilities: &'static [&'static str],
        target_container: Option<String>,
    ) -> AgentSpec {
        let options = &context.options;
        AgentSpec {
            run: options.run.clone(),
            image: options.agent_image.clone(),
            pull_policy: options.pull_policy.clone(),
            lease: options.lease,
            pod: state.current.pod.clone(),
            uid: state.current.uid.clone(),
            command,
            capabilities,
            apparmor_profile: target_container
                .as_ref()
                .and_then(|name| state.current.apparmor_profiles.get(name).cloned()),
            target_container,
        }
    }

    /// Returns the agent of the node's network. Starts one if there is none.
    pub async fn network_agent(
        &self,
        context: &Context,
        state: &mut NodeState,
    ) -> Result<Arc<Agent>, TargetError> {
        if let Some(agent) = state.agents.network.alive() {
            return Ok(agent.clone());
        }
        if let Some(node_network) = context.added_pods.promote(&state.current.uid, &self.id).await {
            state.agents.network.take_over(node_network);
            if let Some(agent) = state.agents.network.alive() {
                return Ok(context.agents.adopt(&self.id, agent.clone()));
            }
        }
        if let Some(error) = network_agent_blocker(&state.current) {
            return Err(self.failed(error));
        }
        self.check_accepts_agents(state).map_err(|e| self.failed(e))?;
        let spec = self.agent_spec(context, state, "agent", NETWORK_CAPABILITIES, None);
        let agent = agent::start(&context.cluster_of(self), self.current.subscribe(), &spec).await;
        let agent = context.agents.adopt(&self.id, agent.map_err(|error| self.failed(error))?);
        state.agents.network.set_agent(agent.clone());
        Ok(agent)
    }

    /// Waits until no agent of this drill runs in the pod. Returns a message if one still runs after `time_limit`.
    /// While the watch of the pods is interrupted, the time does not count, up to [`API_OUTAGE_TIMEOUT`].
    pub async fn wait_for_agents_to_exit(
        &self,
        context: &Context,
        time_limit: Duration,
    ) -> Option<String> {
        let mut current = self.current.subscribe();
        let mut watch_interrupted = context.watch_interrupted.subscribe();
        let run = &context.options.run;
        let has_agent = |current: &PodState| {
            current.agents.iter().any(|(_, agent)| agent.running && agent.run == *run)
        };
        let timed_out = async {
            for _ in 0..MAX_INTERRUPTIONS {
                let limit = if *watch_interrupted.borrow_and_update() {
                    API_OUTAGE_TIMEOUT
                } else {
                    time_limit
                };
                if !matches!(timeout(limit, watch_interrupted.changed()).await, Ok(Ok(()))) {
                    break;
                }
            }
        };
        tokio::select! {
            biased;
            _ = current.wait_for(|current| !has_agent(current)) => return None,
            () = timed_out => {}
        }
        let pod = &self.current.borrow().pod;
        Some(format!(
            "an agent still runs in pod {pod}, and ends with its lease; if not, \
             `kubectl delete pod {pod}` ends it"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::drill::fake;
    use crate::objects::pod::AgentContainer;

    /// How long `wait_for_agents_to_exit` waits for an agent that ends after `exit_after` s, and whether it finds one
    /// left. The watch is interrupted for the first `outage` s.
    async fn wait_outcome(exit_after: u64, outage: u64) -> (u64, bool) {
        let agent =
            AgentContainer { running: true, run: "drill-1".into(), ..AgentContainer::default() };
        let busy = PodState { agents: vec![("agent".into(), agent)], ..PodState::default() };
        let target = fake::running_target(&fake::Server::new(), &[("web-1", busy)]);
        target.context.watch_interrupted.send_replace(outage > 0);
        let started_at = tokio::time::Instant::now();
        let member = target.member(&"web-1".into()).unwrap();
        let events = async {
            tokio::time::sleep(Duration::from_secs(outage)).await;
            target.context.watch_interrupted.send_if_modified(std::mem::take);
            tokio::time::sleep(Duration::from_secs(exit_after.saturating_sub(outage))).await;
            member.current.send_replace(PodState::default());
            std::future::pending::<()>().await;
        };
        let leftover = tokio::select! {
            leftover = member.wait_for_agents_to_exit(&target.context, Duration::from_secs(17)) => leftover,
            () = events => None,
        };
        (started_at.elapsed().as_secs(), leftover.is_some())
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_for_agents_outlasts_an_outage_of_the_api_server() {
        assert_eq!(wait_outcome(5, 0).await, (5, false));
        assert_eq!(wait_outcome(20, 0).await, (17, true));
        assert_eq!(wait_outcome(30, 25).await, (30, false));
        assert_eq!(wait_outcome(50, 25).await, (42, true));
        assert_eq!(wait_outcome(900, 900).await, (60, true));
    }
}
