//! Combines what the nodes' agents have counted into the traffic of the system. It starts no agent.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use tokio::time::timeout;

use super::{Agent, NetworkNode, NodeAddresses, Topology};
use crate::network::protocol::{Done, NodeFlow, NodeTraffic, Order};
use firedrill_record::history::traffic::{Party, Reading, Route, Volume};
use firedrill_record::inventory::NodeId;

/// How long to wait for the state of a node that is being changed. After that, its earlier state counts.
const STATE_TIMEOUT: Duration = Duration::from_millis(50);
/// How long an agent may take to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(800);
/// How many outside hosts have a name of their own. A public server has a caller for each of its users.
const HOSTS_MAX: usize = 100;
const OTHER_HOSTS: &str = "other hosts";

/// Reads the traffic of nodes that have agents.
#[derive(Debug, Default)]
pub struct TrafficMeter(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    nodes: BTreeMap<NodeId, KnownNode>,
    /// The last known owner of each address.
    parties: BTreeMap<IpAddr, Party>,
    /// The addresses of each node at the previous reading.
    addresses: BTreeMap<NodeId, BTreeSet<IpAddr>>,
    hosts: BTreeSet<IpAddr>,
    /// The routes on which a server has seen data. Others have had only tests of its port.
    used: BTreeSet<Route>,
}

#[derive(Debug, Clone, Default)]
struct KnownNode {
    is_running: bool,
    /// Weak, because an agent exits when its target drops it.
    agent: Weak<Agent>,
}

impl TrafficMeter {
    /// Returns the traffic since the previous call. The first one starts to count.
    pub async fn read(&self, topology: &impl Topology, addresses: &NodeAddresses) -> Reading {
        let read_node = |id: NodeId| async move {
            let current = timeout(STATE_TIMEOUT, topology.network_node(&id)).await.ok().flatten();
            let node = self.0.lock().update(&id, current);
            let agent = node.agent.upgrade();
            let traffic = match agent.filter(|agent| !agent.gone.is_cancelled()) {
                Some(agent) => match timeout(ANSWER_TIMEOUT, agent.request(Order::Traffic)).await {
                    Ok(Ok(Done::Traffic(traffic))) => traffic,
                    _ => NodeTraffic::default(),
                },
                None => NodeTraffic { is_complete: !node.is_running, ..NodeTraffic::default() },
            };
            (id, traffic)
        };
        let all = join_all(topology.nodes().into_iter().map(read_node)).await;
        let mut state = self.0.lock();
        all.iter().for_each(|(id, _)| state.note_addresses(id, addresses.of(id)));
        state.combine(all)
    }
}

impl State {
    /// Notes the current state of a node, if it is known, and returns the latest one.
    fn update(&mut self, id: &NodeId, current: Option<NetworkNode>) -> KnownNode {
        if let Some(node) = current {
            let clients = node.place.clients.iter().map(|address| (*address, Party::Clients));
            let own = node.place.addresses.iter().map(|at| (*at, Party::Node(id.clone())));
            let named = node.outside.iter().map(|(at, host)| (*at, Party::Outside(host.clone())));
            self.parties.extend(clients.chain(named).chain(own));
            let agent = node.agent.as_ref().map(Arc::downgrade).unwrap_or_default();
            self.nodes.insert(id.clone(), KnownNode { is_running: node.place.running, agent });
        }
        self.nodes.get(id).cloned().unwrap_or_default()
    }

    /// Notes new addresses of a node, which it uses long before its change is complete. Its old ones may belong to
    /// another node by now.
    fn note_addresses(&mut self, id: &NodeId, now: BTreeSet<IpAddr>) {
        let before = self.addresses.insert(id.clone(), now.clone()).unwrap_or_default();
        self.parties.extend(now.difference(&before).map(|at| (*at, Party::Node(id.clone()))));
    }

    fn route(&mut self, node: &NodeId, flow: &NodeFlow) -> Route {
        let peer = match self.parties.get(&flow.peer) {
            // The clients have the address of their machine, whose servers are no clients.
            Some(party) if flow.is_server || *party != Party::Clients => party.clone(),
            _ if self.hosts.len() < HOSTS_MAX || self.hosts.contains(&flow.peer) => {
                self.hosts.insert(flow.peer);
                Party::Outside(flow.peer.to_string())
            }
            _ => Party::Outside(OTHER_HOSTS.into()),
        };
        if flow.is_server {
            Route::new(peer, Party::Node(node.clone()), flow.port)
        } else {
            Route::new(Party::Node(node.clone()), peer, flow.port)
        }
    }

    fn combine(&mut self, all: Vec<(NodeId, NodeTraffic)>) -> Reading {
        let mut reading = Reading::default();
        let stopped = self.nodes.iter().filter(|(_, node)| !node.is_running);
        reading.stopped = stopped.map(|(id, _)| id.clone()).collect();
        // Both ends count a connection between two nodes.
        let mut views = BTreeMap::<Route, [Volume; 2]>::new();
        for (node, traffic) in all {
            for flow in &traffic.flows {
                let route = self.route(&node, flow);
                self.used.extend((flow.volume.messages > 0).then(|| route.clone()));
                // The answers to the agent's own probes arrive without a request that counts.
                let is_request = flow.volume.sent > 0 && !flow.is_server;
                if is_request || flow.is_server && self.used.contains(&route) {
                    views.entry(route).or_default()[usize::from(flow.is_server)] += flow.volume;
                }
            }
            for (server, quiet) in traffic.quiet {
                let flow = NodeFlow {
                    peer: server.ip(),
                    port: server.port(),
                    is_server: false,
                    volume: Volume::default(),
                };
                reading.quiet.push((self.route(&node, &flow), quiet));
            }
            reading.unmeasured.extend((!traffic.is_complete).then(|| node.clone()));
            let queries = Some((node, traffic.failed_queries)).filter(|(_, count)| *count > 0);
            reading.failed_queries.extend(queries);
        }
        let flows = views.into_iter().map(|(route, [a, b])| (route, a.zip(b, u64::max)));
        reading.flows = flows.collect();
        reading
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_belongs_to_the_node_that_got_it_last() {
        let mut state = State::default();
        let address = IpAddr::from([10, 0, 0, 2]);
        for id in ["stopped", "new", "stopped"] {
            state.note_addresses(&id.into(), [address].into());
        }
        assert_eq!(state.parties[&address], Party::Node("new".into()));
    }

    #[test]
    fn link_counts_once_and_tests_of_ports_do_not_count() {
        let mut state = State::default();
        let [api, db] = ["api", "db"].map(NodeId::new);
        let address = |host: u8| IpAddr::from([10, 0, 0, host]);
        for (id, host) in [(&api, 2), (&db, 3)] {
            let mut node = NetworkNode::default();
            node.place.addresses = [address(host)].into();
            node.place.clients = [address(1)].into();
            state.update(id, Some(node));
        }
        let flow = |host, is_server, messages, sent| NodeFlow {
            peer: address(host),
            port: 5432,
            is_server,
            volume: Volume::new(1, messages, sent, 40),
        };
        let traffic = |flows| NodeTraffic { flows, is_complete: true, ..NodeTraffic::default() };
        let reading = state.combine(vec![
            (api.clone(), traffic(vec![flow(3, false, 4, 900), flow(9, false, 0, 0)])),
            (db.clone(), traffic(vec![flow(2, true, 2, 500), flow(1, true, 0, 60)])),
        ]);
        let route = Route::new(Party::Node(api), Party::Node(db), 5432);
        assert_eq!(reading.flows, [(route, Volume::new(1, 4, 900, 40))]);
    }
}
