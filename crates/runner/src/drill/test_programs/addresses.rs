//! The addresses that the programs of `tests` get. A program reads them once, so they must outlast all faults.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio_util::task::AbortOnDropHandle;

use super::forward::Upstream;
use crate::drill::groups::Systems;
use crate::drill::nodes::NodeStates;
use firedrill_core::address_book::AddressBook;
use firedrill_core::condition::Condition;
use firedrill_platform::provider::Prepared;
use firedrill_record::inventory::{Endpoints, NodeId};
use firedrill_scenario::fault::Leaders;
use firedrill_scenario::{NodeReference, Part, ReferencedNode};
use firedrill_text::shorten;

/// The nodes that may get another address while a program on this machine runs: all pods, and the containers that may
/// start again. `is_served`: the program is that of `serve`, which may inject any fault.
pub(super) fn moving_nodes(prepared: &Prepared, is_served: bool) -> BTreeSet<NodeId> {
    let Prepared { scenario, plan, .. } = prepared;
    if !is_served && scenario.tests.iter().all(|test| test.nodes.is_some()) {
        return BTreeSet::new();
    }
    let upcoming = plan.upcoming();
    let may_restart_any = is_served
        || scenario.has_runbook()
        || !scenario.on_demand.is_empty()
        || scenario.has_check("node-deaths")
        || upcoming.values().any(|condition| !condition.commands.is_empty());
    let restarts = |condition: &Condition| {
        !condition.life.has_process() || condition.version != Default::default()
    };
    let may_move = |node: &&NodeId| {
        let platform = plan.layout().abilities_at(*node);
        let may_restart = may_restart_any || upcoming.get(*node).is_some_and(restarts);
        platform.has_orchestrator || platform.has_containers && may_restart
    };
    plan.inventory.ids().filter(may_move).cloned().collect()
}

/// Tells the reader of a plan which addresses are forwarded.
pub(crate) fn note(prepared: &Prepared) -> Option<String> {
    let nodes = moving_nodes(prepared, false);
    nodes.first()?;
    Some(format!(
        "the address of {} may change, so for each of its ports, the tests get a forwarded one of \
         this machine, which refuses connections while the node is down",
        shorten::list(nodes.iter().map(NodeId::as_str).collect::<Vec<_>>(), 5)
    ))
}

/// The addresses of all nodes.
#[derive(Default)]
pub(super) struct Addresses {
    nodes: BTreeMap<NodeId, Endpoints>,
    _forwards: Vec<AbortOnDropHandle<()>>,
    /// For the forwarded port of each node that clients use, whether it refuses connections.
    closed: Vec<Arc<AtomicBool>>,
}

impl Addresses {
    /// Takes the current addresses, and forwards a port for each of the `moving` nodes' own.
    pub fn open(
        book: &AddressBook,
        states: &Arc<NodeStates>,
        moving: &BTreeSet<NodeId>,
    ) -> std::io::Result<Addresses> {
        let (_, mut nodes) = book.read();
        let mut forwards = vec![];
        let mut closed = vec![];
        for (node, endpoints) in nodes.iter_mut().filter(|(node, _)| moving.contains(*node)) {
            for (port, address) in endpoints {
                let upstream = Upstream {
                    book: book.direct(),
                    states: states.clone(),
                    node: node.clone(),
                    port: port.clone(),
                    is_closed: Arc::default(),
                };
                // A node need not listen on its other ports.
                if port == "client" || port.contains('/') {
                    closed.push(upstream.is_closed.clone());
                }
                let (local, task) = upstream.forward()?;
                *address = local.to_string();
                forwards.push(task);
            }
        }
        Ok(Addresses { nodes, _forwards: forwards, closed })
    }

    /// Whether the forwarded ports for clients accept connections. They open a moment after their nodes.
    pub fn are_open(&self) -> bool {
        self.closed.iter().all(|is_closed| !is_closed.load(Ordering::Relaxed))
    }

    pub fn find(&self, node: &NodeId, port: &str) -> Option<String> {
        self.nodes.get(node)?.get(port).cloned()
    }

    /// `FIREDRILL_NODE_PORT` for each placeholder `{nodes.NODE.PORT}`, and the same with `_HOST` and `_PORT`.
    pub fn variables(&self, systems: &Systems) -> Vec<(String, String)> {
        let mut variables = vec![];
        for (node, endpoints) in &self.nodes {
            for port in endpoints.keys() {
                // A name with a slash is that of a group's port.
                let port = if port.contains('/') { "client" } else { port };
                let name = format!("FIREDRILL_{node}_{port}").to_uppercase();
                let name = name.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
                for (part, suffix) in Part::ALL.into_iter().zip(["", "_HOST", "_PORT"]) {
                    let reference = NodeReference {
                        node: ReferencedNode::Named(node.clone()),
                        address: Some((port.into(), part)),
                    };
                    let find = |node: &NodeId, port: &str| self.find(node, port);
                    let value = systems.placeholders.value(reference, &Leaders::new(), find);
                    variables.extend(value.map(|value| (format!("{name}{suffix}"), value)));
                }
            }
        }
        variables
    }
}
