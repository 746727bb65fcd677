//! The life of agents on Docker and Kubernetes. An *agent* is a copy of firedrill that shares a namespace with a node,
//! and holds its faults. A target only knows how to start one.
//!
//! 1. **Start.** [`Agents::adopt`] takes the connection to a new agent, which holds no faults.
//! 2. **Loss.** The faults end with their agent, and [`Losses::watch`] names its node.
//! 3. **Applying again.** The requested faults outlive the agent ([`NodeAgents`], [`ProcessSlot`]), so the next one
//!    gets them. The time without them is a *lapse*.
//! 4. **Proof.** [`NodeAgents::conclude`] reports the measurements, and each lapse once.
//!
//! `firedrill_agent::control` has the orders and the measurements themselves.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::Proof;
use firedrill_agent::calls::Report;
use firedrill_agent::control::{
    Agent, AgentConnection, CallCollector, InjectedFaults, NetworkLocation, NodeAddresses,
    NodeNetwork, ProcessAgent, ProcessFaults, Protocol, ProvenRevisions, Topology, TrafficMeter,
    Wiring,
};
use firedrill_agent::network::probe::Prober;
use firedrill_core::condition::measurement::Measurement;
use firedrill_core::condition::{Condition, Links};
use firedrill_record::history::traffic::Reading;
use firedrill_record::inventory::NodeId;

/// What the agents of all nodes of a drill share.
#[derive(Debug)]
pub struct Agents {
    /// The current addresses of the nodes, by which agents know their peers.
    pub addresses: NodeAddresses,
    /// Measures the clients' links from this machine, where the clients run.
    pub prober: Prober,
    /// Cancelled when the drill ends. No agent starts after that.
    pub shutdown: CancellationToken,
    traffic: TrafficMeter,
    calls: CallCollector,
    started: mpsc::UnboundedSender<(NodeId, CancellationToken)>,
}

/// The ends of the agents that [`Agents::adopt`] has taken.
#[derive(Debug)]
pub struct Losses(mpsc::UnboundedReceiver<(NodeId, CancellationToken)>);

impl Agents {
    /// Fails if the socket of the prober cannot be opened.
    pub fn new() -> std::io::Result<(Agents, Losses)> {
        let (started, losses) = mpsc::unbounded_channel();
        let agents = Agents {
            addresses: NodeAddresses::default(),
            prober: Prober::bind()?,
            shutdown: CancellationToken::new(),
            traffic: TrafficMeter::default(),
            calls: CallCollector::default(),
            started,
        };
        Ok((agents, Losses(losses)))
    }

    /// Takes a new agent of a node, and reports its loss later.
    pub fn adopt<P: Protocol>(
        &self,
        node: &NodeId,
        agent: impl Into<Arc<AgentConnection<P>>>,
    ) -> Arc<AgentConnection<P>> {
        let agent = agent.into();
        let _ = self.started.send((node.clone(), agent.gone.clone())); // closed after the drill
        agent
    }

    /// What a node's network agent needs to apply these link faults.
    pub fn wiring<'a>(
        &'a self,
        node: &'a NodeId,
        links: Links,
        place: NetworkLocation,
        ports: &'a BTreeMap<String, u16>,
    ) -> Wiring<'a> {
        let collector = &self.calls;
        let addresses = &self.addresses;
        Wiring { node, collector, links, place, addresses, ports, cluster: None }
    }

    /// See [`crate::Network::traffic`].
    pub async fn traffic(&self, nodes: &impl Topology) -> Reading {
        self.traffic.read(nodes, &self.addresses).await
    }

    /// See [`crate::Network::calls`].
    pub async fn calls(&self, nodes: &impl Topology, is_last: bool) -> Vec<Report> {
        self.calls.take(nodes, is_last).await
    }

    /// See [`crate::Network::agent`].
    pub async fn running(nodes: &impl Topology, id: &NodeId) -> Option<Arc<Agent>> {
        let node = nodes.network_node(id).await?;
        if !node.place.running {
            return None;
        }
        node.agent.filter(|agent| !agent.gone.is_cancelled())
    }

    /// Prevents new agents, and stops reading from the present ones.
    pub fn close(&self) {
        self.shutdown.cancel();
        self.calls.clear();
    }
}

impl Losses {
    /// Calls `lost` with the node of each agent that is gone, so that a new one can start.
    pub async fn watch(mut self, lost: impl Fn(&NodeId)) {
        let mut running = FuturesUnordered::new();
        loop {
            tokio::select! {
                Some((id, gone)) = self.0.recv() => running.push(async move {
                    gone.cancelled().await;
                    id
                }),
                Some(id) = running.next() => lost(&id),
                else => return,
            }
        }
    }
}

/// The faults that one node's agents have to hold.
#[derive(Debug, Default, Clone)]
pub struct NodeAgents {
    /// Its network faults, and its network agent.
    pub network: NodeNetwork,
    /// The requested faults of its resources and clocks.
    pub requested: ProcessFaults,
    /// Whether a command of the user is in effect, which may stop the node or close its port.
    pub has_command: bool,
    /// The periods since the last proof in which a requested fault was not in effect, as text.
    pub lapses: Vec<String>,
}

impl NodeAgents {
    /// Stores the faults of a condition, without sending them to an agent.
    pub fn request(&mut self, condition: &Condition) {
        self.network.set_requested(condition);
        self.requested = ProcessFaults::from(condition);
        self.has_command = !condition.commands.is_empty();
    }

    /// Adds a lapse, unless the same one is there already: while a platform is away, attempts fail repeatedly.
    pub fn note(&mut self, lapse: String) {
        if !self.lapses.contains(&lapse) {
            self.lapses.push(lapse);
        }
    }

    /// Adds a lapse for each fault that a lost network agent held. `why`: how it was lost.
    pub fn note_gap(&mut self, why: &str, held: Vec<String>) {
        for what in held {
            self.lapses.push(format!(
                "{why}: {what} were unaffected until a new agent applied the faults"
            ));
        }
    }

    /// Completes a proof that was measured on a copy of this state. If it holds, the healed network faults that it
    /// covers are not measured again. Otherwise it may be repeated, and the repetition must contain all evidence.
    pub fn conclude(&mut self, measurements: Vec<Measurement>, proven: ProvenRevisions) -> Proof {
        let proof = Proof::of(measurements, std::mem::take(&mut self.lapses));
        if proof.unproven.is_none() {
            self.network.settle(proven);
        }
        proof
    }
}

/// The place of one agent among a node's processes, and the faults that it holds.
#[derive(Debug, Default, Clone)]
pub struct ProcessSlot {
    /// The agent, which may be gone.
    pub agent: Option<Arc<ProcessAgent>>,
    /// Its faults.
    pub faults: InjectedFaults,
}

impl ProcessSlot {
    /// The agent, unless it is gone.
    pub fn alive(&self) -> Option<&Arc<ProcessAgent>> {
        self.agent.as_ref().filter(|agent| !agent.gone.is_cancelled())
    }

    /// Whether it had an agent, which is gone.
    pub fn has_exited(&self) -> bool {
        self.agent.is_some() && self.alive().is_none()
    }

    /// Whether the agent ended while a fault was active.
    pub fn is_lost(&self) -> bool {
        self.has_exited() && !self.faults.sent.is_healthy()
    }

    /// Forgets an agent that has ended with the node's process. The next one must prove that its faults are gone.
    pub fn forget(&mut self) {
        self.agent = None;
        self.faults.forget();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_core::condition::measurement::confirmed;

    #[test]
    fn each_lapse_is_reported_once() {
        let mut node = NodeAgents::default();
        node.note("the engine is away".into());
        node.note("the engine is away".into());
        node.note_gap("it was killed", vec!["its calls".into()]);
        let mut prove = || node.conclude(vec![confirmed("cut".into())], ProvenRevisions::default());
        assert_eq!([prove().lapses.len(), prove().lapses.len()], [2, 0]);
    }
}
