//! Lets the dependencies that are nodes record the calls that their callers make before they have an agent.
//!
//! It works only for the addresses that callers have had before. Without it, such a time is a gap.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Weak};

use futures::FutureExt;
use futures::future::join_all;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::prove::{NetworkNode, Topology};
use crate::calls::{Report, Route, Rules};
use crate::control::network::Agent;
use crate::network::protocol::{Done, Order};
use firedrill_core::condition::{Calls, Server, Watch};
use firedrill_record::inventory::NodeId;

#[derive(Debug, Default)]
pub(super) struct Receivers(Mutex<BTreeMap<NodeId, Receiver>>);

#[derive(Debug, Default)]
struct Receiver {
    watches: BTreeSet<Watch>,
    /// The latest addresses of each caller.
    callers: BTreeMap<NodeId, BTreeSet<IpAddr>>,
    agent: Weak<Agent>,
    /// Since when that agent has recorded the calls from each address.
    since: BTreeMap<IpAddr, Instant>,
    /// Whether it has refused the order, as next to a mesh.
    has_refused: bool,
}

impl Receivers {
    /// Notes the watches and the current addresses of a caller.
    pub fn add(&self, caller: &NodeId, addresses: &BTreeSet<IpAddr>, calls: &Calls) {
        let mut all = self.0.lock();
        for watch in &calls.watches {
            let Server::Nodes(nodes) = &watch.to.server else { continue };
            for node in nodes {
                let receiver = all.entry(node.clone()).or_default();
                receiver.watches.insert(watch.clone());
                receiver.callers.insert(caller.clone(), addresses.clone());
            }
        }
    }

    /// Whether these nodes have recorded all calls from these addresses since that time.
    pub fn have_seen(
        &self,
        nodes: &BTreeSet<NodeId>,
        addresses: &BTreeSet<IpAddr>,
        from: Instant,
    ) -> bool {
        let has_seen = |receiver: &Receiver| {
            receiver.agent.upgrade().is_some_and(|agent| !agent.gone.is_cancelled())
                && addresses.iter().all(|one| receiver.since.get(one).is_some_and(|at| *at <= from))
        };
        nodes.iter().all(|node| self.0.lock().get(node).is_some_and(has_seen))
    }

    /// Updates the agents, and returns their facts since the previous call.
    pub async fn take(&self, topology: &impl Topology, is_last: bool) -> Vec<Report> {
        let nodes: Vec<_> = self.0.lock().keys().cloned().collect();
        let reports = nodes.iter().map(|id| async move {
            // A node that is being changed must not delay the facts of the others.
            let node = topology.network_node(id);
            let node = if is_last { node.await } else { node.now_or_never()? };
            self.read(id, node?, is_last).await
        });
        join_all(reports).await.into_iter().flatten().collect()
    }

    async fn read(&self, id: &NodeId, node: NetworkNode, is_last: bool) -> Option<Report> {
        let agent = node.agent?;
        let (rules, callers) =
            self.0.lock().get_mut(id)?.order_for(&agent, &node.place.addresses)?;
        let answer =
            agent.request(Order::Receive { rules, callers: callers.clone(), is_last }).await;
        let mut all = self.0.lock();
        let receiver = all.get_mut(id)?;
        let before = std::mem::take(&mut receiver.since);
        let Ok(Done::Calls(batch)) = answer else {
            receiver.has_refused = before.is_empty();
            return None;
        };
        let since = |address| (address, before.get(&address).copied().unwrap_or_else(Instant::now));
        receiver.since = callers.into_iter().map(since).collect();
        Some(Report::new(id.clone(), batch))
    }
}

impl Receiver {
    /// The rules and the callers for its current agent, unless that has refused them.
    fn order_for(
        &mut self,
        agent: &Arc<Agent>,
        addresses: &BTreeSet<IpAddr>,
    ) -> Option<(Rules, BTreeSet<IpAddr>)> {
        if !self.agent.ptr_eq(&Arc::downgrade(agent)) {
            self.agent = Arc::downgrade(agent);
            self.since = BTreeMap::new();
            self.has_refused = false;
        }
        let route = |Watch { to, .. }: &Watch| {
            let port = to.port_number()?;
            let addresses = addresses.iter().map(|ip| SocketAddr::new(*ip, port)).collect();
            Some(Route { name: to.name.clone(), host: None, addresses, is_received: false })
        };
        let calls = Calls { watches: self.watches.clone(), ..Calls::default() };
        let rules = Rules::new(calls, self.watches.iter().filter_map(route).collect());
        (!self.has_refused).then(|| (rules, self.callers.values().flatten().copied().collect()))
    }
}
