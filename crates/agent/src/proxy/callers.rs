//! The proxies for the calls of local nodes to their dependencies, one for each node.

use std::collections::BTreeMap;
use std::io;
use std::net::{self, Ipv4Addr, SocketAddr};

use parking_lot::Mutex;
use tokio::net::TcpStream;

use crate::calls::{Interceptor, Report, Rules};
use firedrill_core::condition::Peer;
use firedrill_record::inventory::NodeId;

/// The name of the callers that have closed their sockets before they could be identified.
const UNKNOWN: &str = "a node";

/// The proxies of all nodes.
#[derive(Debug)]
pub struct Callers {
    nodes: BTreeMap<NodeId, Interceptor>,
    /// It has the rules of all nodes.
    unknown: Interceptor,
    change: Mutex<()>,
}

impl Callers {
    pub(super) fn new(nodes: &[NodeId]) -> Callers {
        let nodes = nodes.iter().map(|node| (node.clone(), Interceptor::default())).collect();
        Callers { nodes, unknown: Interceptor::default(), change: Mutex::default() }
    }

    /// Replaces the rules of a node. Idempotent.
    pub fn set(&self, node: &NodeId, rules: Rules) {
        let _change = self.change.lock();
        self.nodes.get(node).into_iter().for_each(|proxy| proxy.set(rules.clone()));
        let mut all = Rules::default();
        for Rules { calls, mut routes, .. } in self.nodes.values().map(Interceptor::rules) {
            routes.retain(|route| !all.routes.contains(route));
            all = Rules::new(all.calls.join(calls), [all.routes, routes].concat());
        }
        self.unknown.set(all);
    }

    /// See [`Interceptor::take`].
    pub fn take(&self, is_last: bool) -> Vec<Report> {
        let all = self.nodes.iter().map(|(node, proxy)| (node.clone(), proxy));
        let all = all.chain([(NodeId::new(UNKNOWN), &self.unknown)]);
        all.map(|(node, proxy)| Report::new(node, proxy.take(is_last))).collect()
    }

    /// Whether a check counts the connections to this address.
    pub(super) fn count_connections_to(&self, address: SocketAddr) -> bool {
        self.nodes.values().any(|proxy| proxy.counts_connections_to(address))
    }

    pub(super) fn of(&self, caller: &Peer) -> &Interceptor {
        match caller {
            Peer::Node(node) => self.nodes.get(node).unwrap_or(&self.unknown),
            Peer::Clients | Peer::Outside(_) => &self.unknown,
        }
    }
}

/// The two ends of a new connection within this process. The kernel opens it at once, so this does not block.
pub(super) fn connected_pair() -> io::Result<(TcpStream, TcpStream)> {
    let listener = net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let outer = net::TcpStream::connect(listener.local_addr()?)?;
    let register =
        |end: net::TcpStream| end.set_nonblocking(true).and_then(|()| TcpStream::from_std(end));
    loop {
        let (inner, from) = listener.accept()?;
        if from == outer.local_addr()? {
            return Ok((register(outer)?, register(inner)?));
        }
    }
}
