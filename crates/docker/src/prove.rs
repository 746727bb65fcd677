//! Measures whether a node's condition is in effect. The engine and the ready port show its life, the network agents
//! of the node and its peers show its network, and the resource agents show its resources.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::{BoxFuture, FutureExt};
use tokio::time::sleep;

use super::member::{Context, LOOK, Member, NodeState};
use super::ready::accepted;
use super::up::{NAMES, RunningTarget};
use firedrill_agent::control::judge::{Finding, confirmed, ms, refuted};
use firedrill_agent::control::{Agent, NetworkNode, Topology};
use firedrill_agent::network::probe::Prober;
use firedrill_check::inventory::NodeId;
use firedrill_core::condition::{Life, Peer};
use firedrill_target::Proof;

/// How long a running node may take to accept connections before its heal counts as unproven.
const ACCEPTING: Duration = Duration::from_secs(10);

impl Topology for RunningTarget {
    fn nodes(&self) -> Vec<NodeId> {
        self.members.keys().cloned().collect()
    }

    fn network_node<'a>(&'a self, id: &'a NodeId) -> BoxFuture<'a, Option<NetworkNode>> {
        async move {
            // Lock one member at a time. Holding one lock while waiting for another could cause a deadlock.
            let known = self.members.get(id)?.state.lock().await;
            Some(NetworkNode { place: known.place(), agent: known.node_network.agent.clone() })
        }
        .boxed()
    }

    fn ports(&self) -> &BTreeMap<String, u16> {
        &NAMES
    }

    fn prober(&self) -> Option<&Prober> {
        self.with.route.is_direct().then_some(&self.prober)
    }

    fn client_agent(&self) -> Option<Arc<Agent>> {
        self.with.route.client()
    }
}

impl RunningTarget {
    /// Measures whether the requested condition of a node is in effect.
    pub(super) async fn prove(&self, member: &Member) -> Proof {
        // Use a copy, so that a measurement does not delay the next change.
        let mut known = member.state.lock().await.clone();
        let life = self.prove_life(member, &mut known).await;
        // The engine may have restarted since.
        self.ensure_client().await;
        let (network, proven) = known.node_network.prove(self, &member.id, &known.place()).await;
        let mut findings: Vec<Finding> = life.into_iter().chain(network).collect();
        if known.node_network.links.involves(&Peer::Clients)
            && let Some(why) = self.with.route.unmeasurable()
        {
            findings.push(refuted(format!("clients -> {}: cannot be measured: {why}", member.id)));
        }
        findings.extend(member.prove_within(&known).await);
        let mut now = member.state.lock().await;
        self.find_bypasses(member, &mut now).await;
        // A failed proof may be repeated, and the repetition must contain all evidence.
        if findings.iter().all(|finding| finding.is_confirmed) {
            now.node_network.settle(proven);
            if known.now.running {
                now.within.load.settle(&known.within.load);
                now.within.inner.settle(&known.within.inner);
            }
        }
        Proof::of(findings, std::mem::take(&mut now.lapses))
    }

    async fn prove_life(&self, member: &Member, known: &mut NodeState) -> Vec<Finding> {
        let with = &self.with;
        if let Err(e) = member.look(with, known).await {
            return vec![refuted(e.to_string())];
        }
        let now = &known.now;
        let says =
            |so: bool, yes: String, no: String| if so { confirmed(yes) } else { refuted(no) };
        let name = &now.name;
        match known.life {
            Life::Running if known.is_done => {
                vec![confirmed(format!("container {name} ended before the drill began"))]
            }
            Life::Running if !now.running => {
                let down = format!("container {name} is down (exit code {})", now.exit_code);
                let asked = &known.asked;
                let seen = known.within.inner.faults.last_disk_findings(&asked.disk);
                // The death itself is reported as an event of the node. A fault that may have caused it is proven if
                // it was measured before the death.
                let else_healthy = known.node_network.is_healthy()
                    && asked.load.is_healthy()
                    && asked.clock.is_none();
                let all_seen = !seen.is_empty() && seen.iter().all(|finding| finding.is_confirmed);
                let proven = else_healthy && all_seen;
                vec![says(proven, down.clone(), down)].into_iter().chain(seen).collect()
            }
            Life::Running => {
                let runs = format!("container {name} is running (process {})", now.pid);
                let runs = says(!now.paused, runs, format!("container {name} is paused"));
                let linked = known.node_network.links.is_healthy();
                vec![runs]
                    .into_iter()
                    .chain(self.ready(with, member, known, linked).await)
                    .collect()
            }
            Life::Crashed => {
                let old = known.crashed.unwrap_or_default();
                let gone = !now.running || now.pid != old;
                let since = match now.running {
                    true => format!("process {old} is gone; process {} replaced it", now.pid),
                    false => format!("process {old} is gone (exit code {})", now.exit_code),
                };
                vec![says(gone, since, format!("process {old} is still running"))]
            }
            Life::Paused => vec![says(
                now.paused,
                format!("container {name} is frozen"),
                format!("container {name} is not frozen"),
            )],
            Life::Evicted | Life::Stopped | Life::Killed => {
                let down = format!("container {name} is down (exit code {})", now.exit_code);
                vec![says(!now.running, down, format!("container {name} is still running"))]
            }
        }
    }

    /// Checks whether the ready port accepts connections again. Retries for several seconds, because a node that was
    /// paused may first have to work off its accept queue.
    async fn ready(
        &self,
        with: &Context,
        member: &Member,
        known: &NodeState,
        linked: bool,
    ) -> Option<Finding> {
        let port = member.ready_port(with)?;
        let began = Instant::now();
        loop {
            // The node may have a new agent since the last attempt.
            let agent = member.state.lock().await.node_network.alive().cloned();
            let accepted = match &agent {
                Some(agent) => accepted(agent, &known.now, port).await,
                None => Err(known.now.endpoint(port)?),
            };
            let took = ms(began.elapsed());
            return Some(match accepted {
                Ok(at) => confirmed(format!("connection to {at} accepted after {took}")),
                Err(at) if !linked => {
                    confirmed(format!("{at}: not ready, because its links have faults"))
                }
                Err(_) if !known.commanded && began.elapsed() < ACCEPTING => {
                    sleep(LOOK * 10).await;
                    continue;
                }
                Err(at) => refuted(format!("connection to {at} not accepted within {took}")),
            });
        }
    }
}
