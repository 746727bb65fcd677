//! Finds the fronts at which local nodes call their dependencies.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use crate::{Options, RunningTarget};
use firedrill_agent::calls::{Route, Rules};
use firedrill_core::condition::{Calls, Dependency, Port, Server};
use firedrill_record::inventory::NodeId;

impl RunningTarget {
    pub(super) fn set_calls(&self, node: &NodeId, calls: &Calls, options: &Options) {
        let route = |to: &Dependency| Route {
            is_received: false,
            name: to.name.clone(),
            host: None,
            addresses: self.fronts_of(to, options),
        };
        let routes = calls.dependencies().into_iter().map(route).collect();
        self.switchboard.callers.set(node, Rules::new(calls.clone(), routes));
    }

    /// The ports of local nodes have no fixed numbers, so a number stands for the first port.
    fn fronts_of(&self, dependency: &Dependency, options: &Options) -> BTreeSet<SocketAddr> {
        let Server::Nodes(nodes) = &dependency.server else {
            return self.hosts.get(&dependency.name).copied().into_iter().collect();
        };
        let members = options.nodes().filter(|(node, ..)| nodes.contains(*node));
        let fronts = members.filter_map(|(node, _, group)| {
            let port = match &dependency.port {
                Some(Port::Name(name)) => name,
                _ => group.ports.first()?,
            };
            Some(self.addresses.get(node)?.get(port)?.peer)
        });
        fronts.collect()
    }
}
