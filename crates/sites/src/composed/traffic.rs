//! Joins the traffic of the sites. A caller sees only a gateway, and its server only the address of a NAT, so the two
//! views of such traffic become one route between two nodes. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use firedrill_core::address_book::Location;
use firedrill_record::history::traffic::{Party, Reading, Route, Volume};
use firedrill_record::inventory::NodeId;

/// Adds the reading of a site to that of the whole target.
pub(super) fn add(whole: &mut Reading, site: &str, own: Reading) {
    let qualify = |party: Party| match party {
        Party::Node(node) => Party::Node(node.qualified(site)),
        other => other,
    };
    let in_site = |mut route: Route| {
        route.caller = qualify(route.caller);
        route.server = qualify(route.server);
        route
    };
    whole.flows.extend(own.flows.into_iter().map(|(route, volume)| (in_site(route), volume)));
    whole.quiet.extend(own.quiet.into_iter().map(|(route, quiet)| (in_site(route), quiet)));
    whole.unmeasured.extend(own.unmeasured.iter().map(|node| node.qualified(site)));
    whole.stopped.extend(own.stopped.iter().map(|node| node.qualified(site)));
    whole
        .failed_queries
        .extend(own.failed_queries.iter().map(|(node, count)| (node.qualified(site), *count)));
}

/// The caller of a route and the address that it calls, if that is not a node of its site.
pub(super) fn outside_call(route: &Route) -> Option<(&NodeId, SocketAddr)> {
    let Party::Outside(host) = &route.server else { return None };
    Some((route.caller.node()?, SocketAddr::new(host.parse().ok()?, route.port)))
}

/// Finds the servers behind the gateways.
#[derive(Debug, Default)]
pub(super) struct Servers {
    /// The ports at which the nodes have served callers from outside their sites.
    pub served: BTreeSet<(NodeId, u16)>,
    /// The server that each address led to last.
    latest: BTreeMap<SocketAddr, (NodeId, u16)>,
}

impl Servers {
    /// `behind`: the nodes to which an address leads from a node, if it is a gateway.
    pub fn join<'a>(
        &mut self,
        reading: &mut Reading,
        locations: &BTreeMap<NodeId, Location>,
        mut behind: impl FnMut(&NodeId, SocketAddr, Volume) -> Option<&'a [NodeId]>,
    ) {
        let mut arrived = BTreeMap::<_, Volume>::new();
        let mut called = BTreeMap::<_, Volume>::new();
        for (route, volume) in &reading.flows {
            if let (None, Some(server)) = (route.caller.node(), route.server.node()) {
                *arrived.entry((server.clone(), route.port)).or_default() += *volume;
            }
        }
        self.served.extend(arrived.keys().cloned());
        for (route, volume) in &mut reading.flows {
            let Some((caller, to)) = outside_call(route) else { continue };
            let nodes = behind(caller, to, *volume).unwrap_or_default();
            let Some(server) = self.choose(nodes, to, *volume, locations, &arrived) else {
                continue;
            };
            *called.entry(server.clone()).or_default() += *volume;
            route.server = Party::Node(server.0);
            route.port = server.1;
        }
        let mut flows = BTreeMap::<Route, Volume>::new();
        for (route, volume) in reading.flows.drain(..) {
            let own = route.server.node().and_then(|node| called.get(&(node.clone(), route.port)));
            // The sites are read at slightly different times.
            let is_counted = own.is_some_and(|own| volume.messages <= own.messages * 3 / 2 + 4);
            if !(is_counted && matches!(route.caller, Party::Outside(_))) {
                *flows.entry(route).or_default() += volume;
            }
        }
        reading.flows = flows.into_iter().collect();
    }

    /// Chooses the server behind `to` among `nodes` by the port, and among several servers by the amount of their
    /// traffic. `arrived`: the traffic from outside its site at each server. `None`: there are no nodes.
    fn choose(
        &mut self,
        nodes: &[NodeId],
        to: SocketAddr,
        volume: Volume,
        locations: &BTreeMap<NodeId, Location>,
        arrived: &BTreeMap<(NodeId, u16), Volume>,
    ) -> Option<(NodeId, u16)> {
        let candidates = self.candidates(nodes, to.port(), locations);
        // Traffic without an answer may have reached no server, so its amount says nothing.
        let nearest =
            if volume.received > 0 { nearest_by_bytes(&candidates, volume, arrived) } else { None };
        let latest = self.latest.get(&to).filter(|known| candidates.contains(known));
        let server = nearest.or(latest).or(candidates.first())?.clone();
        self.latest.insert(to, server.clone());
        Some(server)
    }

    /// The servers among `nodes` to which a port of a gateway may lead, by the best evidence that there is.
    fn candidates(
        &self,
        nodes: &[NodeId],
        gateway_port: u16,
        locations: &BTreeMap<NodeId, Location>,
    ) -> Vec<(NodeId, u16)> {
        let suffix = format!(":{gateway_port}");
        let mut published = vec![];
        let mut declared = vec![];
        for (node, location) in locations.iter().filter(|(node, _)| nodes.contains(node)) {
            for (port, address) in &location.published {
                if address.ends_with(&suffix) {
                    published.push((node.clone(), *port));
                }
            }
            for port in location.ports.values().filter(|port| **port == gateway_port) {
                declared.push((node.clone(), *port));
            }
        }
        let served: Vec<_> =
            self.served.iter().filter(|(node, _)| nodes.contains(node)).cloned().collect();
        let served_at_port =
            served.iter().filter(|(_, port)| *port == gateway_port).cloned().collect();
        let any = nodes.iter().map(|node| (node.clone(), gateway_port)).collect();
        [published, served_at_port, declared, served, any]
            .into_iter()
            .find(|all| !all.is_empty())
            .unwrap_or_default()
    }
}

/// The first of the servers at which the number of bytes that arrived is closest to that of `volume`.
fn nearest_by_bytes<'a>(
    servers: &'a [(NodeId, u16)],
    volume: Volume,
    arrived: &BTreeMap<(NodeId, u16), Volume>,
) -> Option<&'a (NodeId, u16)> {
    servers
        .iter()
        .filter_map(|server| Some((server, arrived.get(server)?.bytes())))
        .min_by_key(|(_, bytes)| bytes.abs_diff(volume.bytes()))
        .map(|(server, _)| server)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_views_of_a_connection_become_one_route() {
        let node = |name: &str| Party::Node(name.into());
        let outside = |host: &str| Party::Outside(host.into());
        let flow = |caller, server, port, n| {
            (Route::new(caller, server, port), Volume::new(0, n, 100 * n, 100 * n))
        };
        let mut reading = Reading::default();
        reading.flows = vec![
            flow(node("west-db"), outside("192.0.2.1"), 15432, 20),
            flow(outside("192.0.2.2"), node("east-db"), 5432, 21),
            flow(outside("192.0.2.9"), node("east-api"), 80, 90),
            flow(node("west-api"), outside("192.0.2.7"), 443, 5),
        ];
        let east = ["east-api", "east-db"].map(NodeId::from);
        Servers::default()
            .join(&mut reading, &[].into(), |_, to, _| (to.port() == 15432).then_some(&east[..]));
        let routes: Vec<_> = reading
            .flows
            .iter()
            .map(|(r, _)| format!("{} {}:{}", r.caller, r.server, r.port))
            .collect();
        assert_eq!(
            routes,
            ["west-api 192.0.2.7:443", "west-db east-db:5432", "192.0.2.9 east-api:80"]
        );
    }
}
