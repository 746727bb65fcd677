//! Collects the facts about calls from the nodes' agents.
//!
//! Invariant: a time in which a node's calls may have passed unseen becomes a gap. An agent is kept until it has given
//! its last facts, because it often outlives its node.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::join_all;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::prove::Topology;
use super::receivers::Receivers;
use crate::calls::{Batch, Report};
use crate::control::network::Agent;
use crate::network::protocol::{Done, Order};
use firedrill_record::history::Time;
use firedrill_record::history::calls::CallFact;
use firedrill_record::inventory::NodeId;

/// The agents that have had rules for calls.
#[derive(Debug, Default)]
pub struct CallCollector {
    state: Mutex<State>,
    pub(super) receivers: Receivers,
}

#[derive(Debug, Default)]
struct State {
    sources: Vec<Source>,
    /// Until when the calls of each node are known, by its agents that have ended.
    known_until: BTreeMap<NodeId, Instant>,
}

#[derive(Debug)]
struct Source {
    node: NodeId,
    agent: Arc<Agent>,
    /// The start of its clock. Each answer gives an upper bound, and the fastest one the best.
    origin: Option<Instant>,
    /// The time of its latest facts.
    read_at: Instant,
}

impl CallCollector {
    pub(super) fn follow(&self, node: &NodeId, agent: &Arc<Agent>) {
        let sources = &mut self.state.lock().sources;
        if !sources.iter().any(|source| Arc::ptr_eq(&source.agent, agent)) {
            sources.push(Source {
                node: node.clone(),
                agent: agent.clone(),
                origin: None,
                read_at: Instant::now(),
            });
        }
    }

    /// Until when the agents before this one have seen a node's calls. `None`: it is the first one.
    pub(super) fn known_before(&self, node: &NodeId, agent: &Arc<Agent>) -> Option<Instant> {
        let state = self.state.lock();
        let earlier =
            state.sources.iter().find(|one| one.node == *node && !Arc::ptr_eq(&one.agent, agent));
        earlier.map(|source| source.read_at).or(state.known_until.get(node).copied())
    }

    /// Lets the agents exit.
    pub fn clear(&self) {
        self.state.lock().sources.clear();
    }

    /// Returns the facts since the previous call. `is_last`: also those of the calls that have not ended.
    pub async fn take(&self, topology: &impl Topology, is_last: bool) -> Vec<Report> {
        let has_no_node = |source: &Source| Arc::strong_count(&source.agent) == 1;
        let all: Vec<_> = self
            .state
            .lock()
            .sources
            .iter()
            .map(|source| (has_no_node(source), source.agent.clone()))
            .collect();
        let read = |(is_left, agent): (bool, Arc<Agent>)| async move {
            let batch = match agent.request(Order::TakeCalls { is_last: is_last || is_left }).await
            {
                Ok(Done::Calls(batch)) => Some(batch),
                _ => None,
            };
            self.state.lock().add(&agent, batch, is_left)
        };
        let mut reports: Vec<_> =
            join_all(all.into_iter().map(read)).await.into_iter().flatten().collect();
        reports.extend(self.receivers.take(topology, is_last).await);
        let mut ended =
            if is_last { self.state.lock().known_until.clone() } else { BTreeMap::new() };
        ended
            .retain(|node, _| !self.state.lock().sources.iter().any(|source| source.node == *node));
        for (node, since) in ended {
            let is_running =
                topology.network_node(&node).await.is_none_or(|node| node.place.running);
            reports.extend(is_running.then(|| gap(node, since, Instant::now())));
        }
        reports
    }
}

impl State {
    /// `batch`: the agent's answer, if it gave one. `is_left`: its node no longer uses it.
    fn add(&mut self, agent: &Arc<Agent>, batch: Option<Batch>, is_left: bool) -> Vec<Report> {
        let Some(at) = self.sources.iter().position(|source| Arc::ptr_eq(&source.agent, agent))
        else {
            return vec![];
        };
        let source = &mut self.sources[at];
        let now = Instant::now();
        let node = source.node.clone();
        let since = source.read_at;
        let mut reports: Vec<_> =
            batch.is_none().then(|| gap(node.clone(), since, now)).into_iter().collect();
        if let Some(mut report) = batch.map(|batch| Report::new(node.clone(), batch)) {
            report.origin = *source
                .origin
                .insert(source.origin.map_or(report.origin, |known| known.min(report.origin)));
            // If a new agent has missed calls, the gap starts at the end of the previous agent.
            let is_late = report
                .facts
                .iter()
                .any(|fact| matches!(fact, CallFact::Gap { from: Time::ZERO, .. }));
            if is_late && let Some(gap_start) = self.known_until.get(&node) {
                reports.push(gap(node.clone(), *gap_start, report.origin));
            }
            reports.push(report);
        }
        source.read_at = now;
        if is_left || agent.gone.is_cancelled() {
            self.sources.remove(at);
            self.known_until.insert(node, since);
        }
        reports
    }
}

fn gap(node: NodeId, from: Instant, until: Instant) -> Report {
    let until = Time::after_start(until.saturating_duration_since(from));
    Report { node, origin: from, facts: vec![CallFact::Gap { from: Time::ZERO, until }] }
}
