//! Which node is in which site, and what a node's condition means there. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use super::error::Unsupported;
use firedrill_core::condition::{
    Calls, Condition, Delivery, Dependency, Gateway, Link, Links, Peer, Port, Server,
};
use firedrill_record::inventory::NodeId;
use firedrill_scenario::{Address, Target, TargetKind};

/// Stands for all gateways until a drill has resolved them.
const UNRESOLVED: Gateway = Gateway {
    first: std::net::IpAddr::V4(Ipv4Addr::UNSPECIFIED),
    last: std::net::IpAddr::V4(Ipv4Addr::UNSPECIFIED),
    port: None,
};

/// The sites of a target.
#[derive(Debug, Default)]
pub(super) struct Layout {
    pub sites: Vec<Site>,
    pub destinations: Vec<Destination>,
}

#[derive(Debug)]
pub(super) struct Site {
    pub name: String,
    pub zone: String,
    pub is_external: bool,
    /// Its nodes, by their qualified names.
    pub nodes: Vec<NodeId>,
}

/// The smallest part of a site that other sites can tell apart: the whole site, or one external node.
#[derive(Debug)]
pub(super) struct Destination {
    /// The position of its site.
    pub site: usize,
    pub nodes: Vec<NodeId>,
    pub addresses: Vec<Address>,
}

/// The faults of the packets to each destination and from it, by its position.
pub(super) type RemoteLinks = BTreeMap<usize, [Link; 2]>;

/// A node's condition in two parts.
#[derive(Debug, Clone, Default)]
pub(super) struct Split {
    /// The part for the target of its site.
    pub local: Condition,
    pub remote: RemoteLinks,
}

impl Split {
    /// The condition for which the target of the site has to prepare.
    pub fn unresolved(mut self) -> Condition {
        let all = self.remote.into_values().reduce(|a, b| [a[0].join(b[0]), a[1].join(b[1])]);
        if let Some(links) = all {
            self.local.links.gateways.insert(UNRESOLVED, links);
        }
        self.local
    }
}

/// Whether nothing passes between a node and the clients.
pub(super) fn cuts_clients(links: &Links) -> bool {
    [&links.from, &links.to]
        .iter()
        .all(|all| all.get(&Peer::Clients).is_some_and(|link| link.delivery == Delivery::Drop))
}

impl Layout {
    /// `nodes`: those of each site, by their own names.
    pub fn new(target: &Target, nodes: impl Iterator<Item = Vec<NodeId>>) -> Layout {
        let mut layout = Layout::default();
        let Target::Sites(specs) = target else { return layout };
        for (site, ((name, spec), nodes)) in specs.iter().zip(nodes).enumerate() {
            let nodes: Vec<_> = nodes.iter().map(|node| node.qualified(name)).collect();
            if let Some(external) = &spec.external {
                for (node, address) in external.nodes.iter() {
                    layout.destinations.push(Destination {
                        site,
                        nodes: vec![NodeId::new(node).qualified(name)],
                        addresses: vec![address.value.clone()],
                    });
                }
            } else {
                let addresses = spec.gateways.iter().map(|address| address.value.clone()).collect();
                layout.destinations.push(Destination { site, nodes: nodes.clone(), addresses });
            }
            let zone = spec.zone.as_deref().unwrap_or(name).clone();
            let is_external = spec.target().is_some_and(|own| own.kind() == TargetKind::External);
            layout.sites.push(Site { name: name.clone(), zone, is_external, nodes });
        }
        layout
    }

    /// The position of a node's site, and its name there.
    pub fn find(&self, node: &NodeId) -> Option<(usize, NodeId)> {
        self.sites.iter().enumerate().find_map(|(at, site)| Some((at, node.within(&site.name)?)))
    }

    /// The addresses of all destinations of a site.
    pub fn addresses_of(&self, site: usize) -> impl Iterator<Item = &Address> {
        self.destinations.iter().filter(move |one| one.site == site).flat_map(|one| &one.addresses)
    }

    /// Splits the condition of a node of this site.
    pub fn split(
        &self,
        site: usize,
        node: &NodeId,
        condition: &Condition,
    ) -> Result<Split, Unsupported> {
        let own = &self.sites[site];
        let links = &condition.links;
        if own.is_external {
            // Its callers apply the faults of its links. Only a fault that is meant for the node itself remains.
            let mut links =
                Links { from: links.from.clone(), to: links.to.clone(), ..Links::default() };
            links.from.retain(|peer, _| matches!(peer, Peer::Outside(_)));
            links.to.retain(|peer, _| matches!(peer, Peer::Outside(_)));
            return Ok(Split {
                local: Condition { links, ..condition.clone() },
                remote: [].into(),
            });
        }

        let remote = self.remote_links(site, node, links)?;
        // A fault of single ports works only within a site.
        let of_ports = Links { from: [].into(), to: [].into(), ..links.clone() };
        let is_remote =
            |peer: &&Peer| matches!(peer, Peer::Node(id) if id.within(&own.name).is_none());
        if of_ports.peers().iter().any(is_remote) {
            return Err(Unsupported::Ports);
        }
        // Other hosts include those of other sites, whose callers apply a delay or a loss, too.
        let has_faults = remote.values().flatten().any(Link::has_faults);
        let others = |link: Link| if has_faults { link.delivery_only() } else { link };
        let links = Links {
            from_others: others(links.from_others),
            to_others: others(links.to_others),
            ..links_within(&own.name, links)
        };
        let calls = self.calls(site, node, &condition.calls)?;
        Ok(Split { local: Condition { links, calls, ..condition.clone() }, remote })
    }

    /// The faults of the links from a node of this site to the other sites.
    fn remote_links(
        &self,
        site: usize,
        node: &NodeId,
        links: &Links,
    ) -> Result<RemoteLinks, Unsupported> {
        let own = &self.sites[site];
        let mut remote = RemoteLinks::new();
        for (at, destination) in self.destinations.iter().enumerate() {
            if destination.site == site {
                continue;
            }
            let other = &self.sites[destination.site];
            // All nodes of a destination share its addresses, so they must have the same faults.
            let mut all = destination.nodes.iter().cloned().map(Peer::Node).map(|peer| {
                [&links.to, &links.from].map(|all| all.get(&peer).copied().unwrap_or_default())
            });
            let first = all.next().unwrap_or_default();
            if all.any(|next| next != first) {
                return Err(Unsupported::PartOfSite {
                    node: node.clone(),
                    site: other.name.clone(),
                    zone: other.zone.clone(),
                });
            }
            if first.iter().all(Link::is_healthy) {
                continue;
            }
            if destination.addresses.is_empty() && self.addresses_of(site).next().is_none() {
                return Err(Unsupported::NoGateways(own.name.clone(), other.name.clone()));
            }
            remote.insert(at, first);
        }
        Ok(remote)
    }

    /// The rules for the calls of a node, with the servers that its site knows.
    pub fn calls(&self, site: usize, node: &NodeId, calls: &Calls) -> Result<Calls, Unsupported> {
        let known = |to: &Dependency| self.dependency_at(site, node, to);
        let mut local = Calls { decryption: calls.decryption.clone(), ..Calls::default() };
        for mut fault in calls.faults.iter().cloned() {
            fault.to = known(&fault.to)?;
            local.faults.insert(fault);
        }
        for mut watch in calls.watches.iter().cloned() {
            watch.to = known(&watch.to)?;
            local.watches.insert(watch);
        }
        local.proxied.extend(calls.proxied.iter().flat_map(known));
        Ok(local)
    }

    /// A dependency as a node of this site reaches it: an external node by its address, and others by their names.
    fn dependency_at(
        &self,
        site: usize,
        node: &NodeId,
        to: &Dependency,
    ) -> Result<Dependency, Unsupported> {
        let Server::Nodes(servers) = &to.server else { return Ok(to.clone()) };
        let external = self
            .destinations
            .iter()
            .find(|one| self.sites[one.site].is_external && servers.iter().eq(&one.nodes));
        if let Some(Address { host, port }) = external.and_then(|one| one.addresses.first()) {
            let port = match to.port {
                Some(Port::Number(number)) => Some(number),
                _ => port.and_then(std::num::NonZeroU16::new),
            };
            return Ok(Dependency {
                server: Server::Host(host.to_string()),
                port: port.map(Port::Number),
                name: to.name.clone(),
            });
        }
        let site = &self.sites[site].name;
        let here: BTreeSet<_> = servers.iter().filter_map(|server| server.within(site)).collect();
        if here.is_empty() {
            return Err(Unsupported::DependencyElsewhere(to.name.clone(), node.clone()));
        }
        Ok(Dependency { server: Server::Nodes(here), ..to.clone() })
    }
}

/// The entries of the peers that are no nodes of another site.
fn within<T: Clone>(site: &str, all: &BTreeMap<Peer, T>) -> BTreeMap<Peer, T> {
    let local = |peer: &Peer| match peer {
        Peer::Node(node) => node.within(site).map(Peer::Node),
        other => Some(other.clone()),
    };
    all.iter().filter_map(|(peer, value)| Some((local(peer)?, value.clone()))).collect()
}

/// Keeps the links to the nodes of a site, under their names there.
fn links_within(site: &str, links: &Links) -> Links {
    let by_port = links.by_port.iter();
    Links {
        from: within(site, &links.from),
        to: within(site, &links.to),
        ports_from: within(site, &links.ports_from),
        ports_to: within(site, &links.ports_to),
        by_port: by_port.map(|(port, links)| (port.clone(), links_within(site, links))).collect(),
        ..links.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_scenario::Scenario;

    /// Splits a cut of `east-api` from these nodes.
    fn split(peers: &[&str]) -> Result<Split, Unsupported> {
        let text = "name: drill
target:
  sites:
    east: {docker: {project: a}, gateways: ['192.0.2.1']}
    users: {external: {nodes: {db: 'db.example:5432', cache: 'cache.example:6379'}}}
    west: {docker: {project: b}, gateways: ['192.0.2.2']}
workload: {client: store, model: set, rate: 1/s}
checks: [lost-writes]
faults: [{at: 1s, for: 1s, inject: {kill: {nodes: one}}}]";
        let scenario = Scenario::parse("drill.yaml", text, &[]).unwrap();
        let nodes =
            [["api", "db"], ["cache", "db"], ["api", "db"]].map(|all| all.map(NodeId::from).into());
        let cut: BTreeMap<_, _> =
            peers.iter().map(|name| (Peer::Node((*name).into()), Link::CUT)).collect();
        let links = Links { from: cut.clone(), to: cut, ..Links::default() };
        Layout::new(&scenario.target, nodes.into_iter()).split(
            0,
            &"east-api".into(),
            &Condition { links, ..Condition::default() },
        )
    }

    #[test]
    fn site_gets_its_own_names_and_the_rest_becomes_destinations() {
        let Split { local, remote } =
            split(&["east-db", "users-db", "west-api", "west-db"]).unwrap();
        assert_eq!(local.links.to.into_keys().collect::<Vec<_>>(), [Peer::Node("db".into())]);
        assert_eq!(remote, [2, 3].map(|at| (at, [Link::CUT; 2])).into());
    }

    #[test]
    fn part_of_a_site_behind_a_gateway_is_refused() {
        assert!(
            matches!(split(&["west-db"]), Err(Unsupported::PartOfSite { site, .. }) if site == "west")
        );
    }
}
