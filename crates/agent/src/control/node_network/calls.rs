//! The rules for a node's calls: finds the addresses of their dependencies, and sends them to its agent.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use super::partial_cuts::resolve_host;
use super::{NodeNetwork, Wiring};
use crate::calls::{Route, Rules};
use crate::control::judge::{Measurement, confirmed, refuted};
use crate::control::network::Agent;
use crate::error::ControlError;
use crate::network::protocol::Order;
use firedrill_core::condition::{Dependency, Server};

impl NodeNetwork {
    pub(super) async fn apply_call_rules(
        &mut self,
        agent: &Arc<Agent>,
        wiring: &Wiring<'_>,
    ) -> Result<(), ControlError> {
        let mut routes = vec![];
        for dependency in self.calls.dependencies() {
            routes.extend(self.route(dependency, agent, wiring).await);
        }
        let rules = Rules::new(self.calls.clone(), routes);
        wiring.collector.receivers.add(wiring.node, &wiring.place.addresses, &self.calls);
        if rules == self.intercepted {
            return Ok(());
        }
        wiring.collector.follow(wiring.node, agent);
        let held = agent.request(Order::Intercept(rules.clone())).await;
        // After an error, the agent may hold a part of them, which the heal must remove.
        self.intercepted = if held.is_ok() { rules } else { Rules { routes: vec![], ..rules } };
        held.map(drop).map_err(|cause| ControlError::Calls(cause.into()))
    }

    async fn route(
        &self,
        dependency: &Dependency,
        agent: &Arc<Agent>,
        wiring: &Wiring<'_>,
    ) -> Option<Route> {
        let name = dependency.name.clone();
        let port = dependency.port_number()?;
        let with_port =
            |all: BTreeSet<IpAddr>| all.into_iter().map(move |ip| SocketAddr::new(ip, port));
        let (host, addresses) = match &dependency.server {
            Server::Nodes(nodes) => {
                let direct = nodes.iter().flat_map(|node| with_port(wiring.addresses.of(node)));
                let all = wiring.cluster.iter().flat_map(|cluster| &cluster.entrances);
                let entrances = all.filter(|(node, to, _)| nodes.contains(node) && *to == port);
                (None, direct.chain(entrances.map(|(.., address)| *address)).collect())
            }
            Server::Host(host) => match (
                host.parse::<IpAddr>(),
                self.intercepted.routes.iter().find(|known| known.name == name),
            ) {
                (Ok(address), _) => (None, [(address, port).into()].into()),
                (_, Some(known)) => return Some(known.clone()),
                // Without its addresses, the proxy still knows its calls by their names.
                _ => (
                    Some((host.clone(), port)),
                    with_port(resolve_host(agent, host).await.unwrap_or_default()).collect(),
                ),
            },
        };
        Some(Route {
            name,
            host,
            addresses,
            is_received: self.is_received(dependency, agent, wiring),
        })
    }

    /// Whether a dependency has recorded all calls that this agent has missed, and no fault needs their connections. A
    /// Service may hide the caller's address from it.
    fn is_received(&self, to: &Dependency, agent: &Arc<Agent>, wiring: &Wiring<'_>) -> bool {
        let Wiring { node, collector, place, cluster: None, .. } = wiring else { return false };
        let (Server::Nodes(nodes), Some(from)) = (&to.server, collector.known_before(node, agent))
        else {
            return false;
        };
        !self.calls.proxied.contains(to)
            && self.calls.faults.iter().all(|fault| fault.to != *to)
            && collector.receivers.have_seen(nodes, &place.addresses, from)
    }

    /// Whether the agent holds the requested rules. Only the node's own calls show that the rules match.
    pub(super) fn prove_calls(&self) -> Option<Measurement> {
        let names = self
            .calls
            .dependencies()
            .into_iter()
            .map(|to| to.name.as_str())
            .collect::<Vec<_>>()
            .join(", ");
        if names.is_empty() {
            return None;
        }
        let is_intercepted = self.alive().is_some() && self.intercepted.calls == self.calls;
        Some(if is_intercepted {
            confirmed(format!("its calls to {names} pass its agent"))
        } else {
            refuted(format!("no agent intercepts its calls to {names}"))
        })
    }
}
