//! Measures whether a node's condition is in effect. The engine and the ready port show its life, the network agents
//! of the node and its peers show its network, and the resource agents show its resources.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use futures::future::{BoxFuture, FutureExt};
use tokio::time::sleep;

use crate::nodes::member::{Context, Member, NodeState, POLL_INTERVAL};
use crate::nodes::ready::{PortState, accepted};
use crate::nodes::running::{PORT_NAMES, RunningTarget};
use firedrill_agent::control::check_oom_kill;
use firedrill_agent::control::judge::{Measurement, confirmed, ms, refuted};
use firedrill_agent::control::{Agent, NetworkNode, Topology};
use firedrill_agent::network::probe::Prober;
use firedrill_core::condition::{Life, Peer};
use firedrill_platform::Proof;
use firedrill_record::inventory::NodeId;

/// How long a running node may take to accept connections before its heal counts as unproven.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(10);

impl Topology for RunningTarget {
    fn nodes(&self) -> Vec<NodeId> {
        self.members.keys().cloned().collect()
    }

    fn network_node<'a>(&'a self, id: &'a NodeId) -> BoxFuture<'a, Option<NetworkNode>> {
        async move {
            // Lock one member at a time. Holding one lock while waiting for another could cause a deadlock.
            let state = self.members.get(id)?.state.lock().await;
            Some(state.agents.network.node(state.place()))
        }
        .boxed()
    }

    fn ports(&self) -> &BTreeMap<String, u16> {
        &PORT_NAMES
    }

    fn prober(&self) -> Option<&Prober> {
        self.context.route.is_direct().then_some(&self.context.agents.prober)
    }

    fn client_agent(&self) -> Option<Arc<Agent>> {
        self.context.route.client()
    }
}

impl RunningTarget {
    /// Measures whether the requested condition of a node is in effect.
    pub(crate) async fn prove(&self, member: &Member) -> Proof {
        // Use a copy, so that a measurement does not delay the next change.
        let mut state = member.state.lock().await.clone();
        let life = self.prove_life(member, &mut state).await;
        // The engine may have restarted since.
        self.ensure_client().await;
        let (network, proven) = state.agents.network.prove(self, &member.id, &state.place()).await;
        let mut findings: Vec<Measurement> = life.into_iter().chain(network).collect();
        if state.agents.network.links.involves(&Peer::Clients)
            && let Some(reason) = self.context.route.unmeasurable()
        {
            findings
                .push(refuted(format!("clients -> {}: cannot be measured: {reason}", member.id)));
        }
        findings.extend(self.prove_version(&state).await);
        findings.extend(member.prove_resource_faults(&state).await);
        // The limit may kill the container in the middle of the measurements.
        let pid = state.observed.pid;
        if state.agents.requested.load.memory_limit.is_some()
            && findings.iter().any(|finding| !finding.is_confirmed)
            && member.has_ended(&self.context, &mut state, pid).await
            && state.is_killed_by_limit()
        {
            findings = self.prove_life(member, &mut state).await;
        }
        let mut current = member.state.lock().await;
        self.find_bypasses(member, &mut current).await;
        let proof = current.agents.conclude(findings, proven);
        if proof.unproven.is_none() && state.observed.running {
            current.resource_agents.settle(&state.resource_agents);
        }
        proof
    }

    async fn prove_life(&self, member: &Member, state: &mut NodeState) -> Vec<Measurement> {
        let context = &self.context;
        if let Err(e) = member.refresh(context, state).await {
            return vec![refuted(e.to_string())];
        }
        let observed = &state.observed;
        let finding = |holds: bool, confirmation: String, refutation: String| {
            if holds { confirmed(confirmation) } else { refuted(refutation) }
        };
        let name = &observed.name;
        match state.life {
            Life::Running if state.has_completed => {
                vec![confirmed(format!("container {name} ended before the drill began"))]
            }
            Life::Running if state.is_killed_by_limit() => {
                vec![confirmed(format!("the memory limit has killed container {name}"))]
            }
            Life::Running if !observed.running => {
                let down = format!("container {name} is down (exit code {})", observed.exit_code);
                let requested = &state.agents.requested;
                let disk_findings =
                    state.resource_agents.disk_and_clock.faults.last_disk_findings(&requested.disk);
                // The death itself is reported as an event of the node. A fault that may have caused it is proven if
                // it was measured before the death.
                let is_otherwise_healthy = state.agents.network.is_healthy()
                    && requested.load.is_healthy()
                    && requested.clock.is_none();
                let is_disk_confirmed = !disk_findings.is_empty()
                    && disk_findings.iter().all(|finding| finding.is_confirmed);
                let proven = is_otherwise_healthy && is_disk_confirmed;
                vec![finding(proven, down.clone(), down)].into_iter().chain(disk_findings).collect()
            }
            Life::Running => {
                let runs = format!("container {name} is running (process {})", observed.pid);
                let runs = finding(!observed.paused, runs, format!("container {name} is paused"));
                let can_start = state.can_start();
                vec![runs]
                    .into_iter()
                    .chain(self.ready(context, member, state, can_start).await)
                    .collect()
            }
            Life::Crashed => {
                if let Some(kill) = &state.outlived {
                    return vec![check_oom_kill(kill)];
                }
                let old = state.crashed.unwrap_or_default();
                let gone = !observed.running || observed.pid != old;
                let successor = if observed.running {
                    format!("process {old} is gone; process {} replaced it", observed.pid)
                } else {
                    format!("process {old} is gone (exit code {})", observed.exit_code)
                };
                let mut findings =
                    vec![finding(gone, successor, format!("process {old} is still running"))];
                if state.is_out_of_memory {
                    findings.insert(0, member.prove_oom_kill(state).await);
                }
                findings
            }
            Life::Paused => vec![finding(
                observed.paused,
                format!("container {name} is frozen"),
                format!("container {name} is not frozen"),
            )],
            Life::Evicted | Life::Stopped | Life::Killed => {
                let down = format!("container {name} is down (exit code {})", observed.exit_code);
                vec![finding(!observed.running, down, format!("container {name} is still running"))]
            }
        }
    }

    /// Checks whether the ready port accepts connections again. Retries for several seconds, because a node that was
    /// paused may first have to work off its accept queue.
    async fn ready(
        &self,
        context: &Context,
        member: &Member,
        state: &NodeState,
        can_start: bool,
    ) -> Option<Measurement> {
        let port = member.ready_port(context)?;
        let started_at = Instant::now();
        loop {
            // The node may have a new agent since the last attempt.
            let agent = member.state.lock().await.agents.network.alive().cloned();
            let accepted = match &agent {
                Some(agent) => accepted(Some(agent), &state.observed, port).await,
                None if state.observed.host_network => accepted(None, &state.observed, port).await,
                None => PortState::Closed(state.observed.endpoint(port)?),
            };
            let elapsed = ms(started_at.elapsed());
            return Some(match accepted {
                PortState::Open(address) => {
                    confirmed(format!("connection to {address} accepted after {elapsed}"))
                }
                PortState::Closed(address) if !can_start => {
                    confirmed(format!("{address}: not ready, because it has other faults"))
                }
                PortState::Closed(_)
                    if !state.agents.has_command
                        && !member.exit_reported.load(Ordering::Acquire)
                        && started_at.elapsed() < ACCEPT_TIMEOUT =>
                {
                    sleep(POLL_INTERVAL * 10).await;
                    continue;
                }
                PortState::Closed(address) => {
                    refuted(format!("connection to {address} not accepted within {elapsed}"))
                }
            });
        }
    }
}
