//! The current addresses of the nodes. The target updates them, and each client reads them when it connects.
//!
//! Invariants: a node is never removed. An address belongs to one node, the last one that received it. A node that is
//! down keeps its address, as in an application's own list, until another node receives it or the target withdraws
//! the node. Clients are not notified of changes: like applications, they keep a connection until it breaks.

mod site;
mod snapshot;
mod view;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;

use parking_lot::RwLock;
use serde::{Deserialize, Serialize};

use firedrill_record::inventory::{Endpoints, Inventory, NodeId, Region};
pub use snapshot::Snapshot;
use view::View;

/// All addresses of a container or pod. Servers may announce any of them to clients.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Location {
    /// Its own IP addresses.
    pub hosts: BTreeSet<IpAddr>,
    /// Its own ports, by name.
    pub ports: BTreeMap<String, u16>,
    /// The addresses at which its ports are published, as `host:port` by its own port.
    pub published: BTreeMap<u16, String>,
}

impl Location {
    /// Creates a location.
    pub fn new(
        hosts: BTreeSet<IpAddr>,
        ports: BTreeMap<String, u16>,
        published: BTreeMap<u16, String>,
    ) -> Location {
        Location { hosts, ports, published }
    }

    /// Whether an address leads to the port of this name.
    fn has(&self, port: &str, address: &str) -> bool {
        let Some(port) = self.ports.get(port) else { return false };
        let is_direct = |at: SocketAddr| at.port() == *port && self.hosts.contains(&at.ip());
        address.parse().is_ok_and(is_direct)
            || self.published.get(port).is_some_and(|at| at == address)
    }
}

/// A server that the platform's load balancer sends new connections to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Backend {
    /// Its name on the platform, such as that of a pod.
    pub name: String,
    /// The node that it is. `None`: it is not a node, such as a pod that was added during the drill.
    pub node: Option<NodeId>,
    /// Its addresses.
    pub endpoints: Endpoints,
}

impl Backend {
    /// Creates a backend.
    pub fn new(name: String, node: Option<NodeId>, endpoints: Endpoints) -> Backend {
        Backend { name, node, endpoints }
    }
}

/// The addresses of all nodes. Clones share the same data.
#[derive(Debug, Clone, Default)]
pub struct AddressBook(Arc<RwLock<Entries>>, Option<Arc<View>>, Access, Arc<[Region]>);

// Part of the released API. A lock of parking_lot does not implement these traits, unlike that of std.
impl UnwindSafe for AddressBook {}
impl RefUnwindSafe for AddressBook {}

/// Whether a client depends on the platform's routing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Access {
    #[default]
    Routed,
    Direct,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Entries {
    edition: u64,
    nodes: BTreeMap<NodeId, Endpoints>,
    /// The nodes' internal addresses, by port name and address, where these differ from the addresses for clients.
    inner: BTreeMap<String, BTreeMap<String, NodeId>>,
    /// The nodes whose addresses are hidden from clients.
    withdrawn: BTreeSet<NodeId>,
    /// See [`AddressBook::write_direct`].
    direct: BTreeMap<NodeId, Endpoints>,
    locations: BTreeMap<NodeId, Location>,
    #[serde(skip)]
    backends: Option<Arc<[Backend]>>,
    /// See [`AddressBook::route_indirectly`].
    #[serde(skip)]
    indirect: BTreeSet<NodeId>,
    /// See [`AddressBook::add_standby`].
    #[serde(default)]
    standbys: BTreeSet<NodeId>,
    /// See [`AddressBook::of_site`].
    #[serde(skip)]
    whole: Option<site::Whole>,
    /// The names that the nodes of sites have there.
    #[serde(default)]
    short_names: BTreeMap<NodeId, NodeId>,
}

impl AddressBook {
    /// Returns a book for a client that sees only these `nodes` (`None`: all), and their `port` under the name
    /// `client`. It does not see other ports with a `/` in their names, which belong to the clients of groups.
    #[must_use]
    pub fn view(&self, nodes: Option<&[NodeId]>, port: &str) -> AddressBook {
        let view = View { nodes: nodes.map(<[NodeId]>::to_vec), port: port.into() };
        AddressBook(self.0.clone(), Some(Arc::new(view)), self.2, Arc::default())
    }

    /// Returns a book for a client that reaches a node also while the platform's load balancer does not use it.
    #[must_use]
    pub fn direct(&self) -> AddressBook {
        AddressBook(self.0.clone(), self.1.clone(), Access::Direct, Arc::default())
    }

    /// Returns a book for a client that sees only one node of this one.
    #[must_use]
    pub fn only(&self, node: &NodeId) -> AddressBook {
        self.view(
            Some(std::slice::from_ref(node)),
            self.1.as_ref().map_or("client", |view| &view.port),
        )
    }

    /// Returns a book for clients in these regions. Its views have none.
    #[must_use]
    pub fn with_regions(self, regions: Vec<Region>) -> AddressBook {
        AddressBook(self.0, self.1, self.2, regions.into())
    }

    /// The regions of the clients. Empty if all are in one place.
    pub fn regions(&self) -> &[Region] {
        &self.3
    }

    /// Sets the addresses of a node for [`AddressBook::direct`], where they replace those of [`AddressBook::write`].
    pub fn write_direct(&self, node: &NodeId, endpoints: Endpoints) {
        let mut entries = self.edit();
        if entries.direct.get(node) != Some(&endpoints) {
            entries.direct.insert(node.clone(), endpoints);
            entries.edition += 1;
        }
    }

    fn direct_entry<'a>(&self, entries: &'a Entries, node: &NodeId) -> Option<&'a Endpoints> {
        if self.2 == Access::Direct { entries.direct.get(node) } else { None }
    }

    fn shows(&self, node: &NodeId) -> bool {
        self.1.as_ref().is_none_or(|view| view.shows(node))
    }

    fn visible_ports<T: Clone>(&self, ports: &BTreeMap<String, T>) -> BTreeMap<String, T> {
        self.1.as_ref().map_or_else(|| ports.clone(), |view| view.ports(ports))
    }

    /// Sets the addresses of a node and takes them from all other nodes. Returns whether anything changed.
    pub fn write(&self, node: &NodeId, endpoints: Endpoints) -> bool {
        let mut entries = self.edit();
        entries.withdrawn.remove(node);
        if entries.nodes.get(node) == Some(&endpoints) {
            return false;
        }
        for (_, others) in entries.nodes.iter_mut().filter(|(other, _)| *other != node) {
            others.retain(|_, address| !endpoints.values().any(|taken| taken == address));
        }
        entries.nodes.insert(node.clone(), endpoints);
        entries.edition += 1;
        true
    }

    /// Hides the addresses of a node from clients until the next [`AddressBook::write`]. [`AddressBook::read`] and
    /// [`AddressBook::owner`] still return them.
    pub fn withdraw(&self, node: &NodeId) {
        let mut entries = self.edit();
        entries.withdrawn.insert(node.clone());
    }

    /// Sets the servers that the platform's load balancer sends new connections to.
    pub fn route(&self, backends: Vec<Backend>) {
        self.edit().backends = Some(backends.into());
    }

    /// Sets the nodes to which the backends pass connections on.
    pub fn route_indirectly(&self, nodes: BTreeSet<NodeId>) {
        self.edit().indirect = nodes;
    }

    /// Whether new connections can reach this node. Without a load balancer of the platform, they reach each.
    pub fn is_routed(&self, node: &NodeId) -> bool {
        let is_node = |backend: &Backend| backend.node.as_ref() == Some(node);
        self.backends().is_none_or(|all| all.iter().any(is_node))
            || self.0.read().indirect.contains(node)
    }

    /// Returns the servers of the last [`AddressBook::route`]. `None`: the platform has no load balancer.
    pub fn backends(&self) -> Option<Arc<[Backend]>> {
        let backends = self.0.read().backends.clone()?;
        self.1.as_ref().map_or(Some(backends.clone()), |view| view.backends(backends))
    }

    /// Notes that a node starts only during the drill. Until then, each of these ports that has no address gets one
    /// that refuses connections, because clients choose their servers at their start.
    pub fn add_standby<'a>(&self, node: &NodeId, ports: impl IntoIterator<Item = &'a String>) {
        let entries = &mut *self.edit();
        entries.standbys.insert(node.clone());
        let number = entries.standbys.len();
        let endpoints = entries.nodes.entry(node.clone()).or_default();
        for port in ports {
            endpoints.entry(port.clone()).or_insert(format!(
                "127.1.{}.{}:0",
                number / 256,
                number % 256
            ));
        }
    }

    /// Whether a node need not answer before the load.
    pub fn is_standby(&self, node: &NodeId) -> bool {
        self.0.read().standbys.contains(node)
    }

    /// Adds the nodes of the inventory that are missing.
    pub fn complete(&self, inventory: &Inventory) {
        let missing = |id: &NodeId| !self.0.read().nodes.contains_key(id);
        for node in inventory.nodes().iter().filter(|node| missing(&node.id)) {
            self.write(&node.id, node.endpoints.clone());
        }
    }

    /// Adds an internal address of a node, which other nodes use and may return to clients.
    pub fn write_inner(&self, node: &NodeId, port: &str, address: String) {
        let mut entries = self.edit();
        entries.inner.entry(port.into()).or_default().insert(address, node.clone());
    }

    /// Replaces the location of a node. Its IP addresses no longer belong to other nodes, unless they had exactly the
    /// same ones before, as containers that share a network namespace do. Ignores a location without any address,
    /// because a node that is down keeps its addresses.
    pub fn write_location(&self, node: &NodeId, location: Location) {
        if location.hosts.is_empty() && location.published.is_empty() {
            return;
        }
        let mut entries = self.edit();
        let before = entries.locations.remove(node).map(|before| before.hosts);
        if let Some(before) = before.filter(|before| *before != location.hosts) {
            for other in entries.locations.values_mut().filter(|other| other.hosts != before) {
                other.hosts.retain(|host| !location.hosts.contains(host));
            }
        }
        entries.locations.insert(node.clone(), location);
    }

    /// Returns the locations of the nodes that are containers or pods.
    pub fn locations(&self) -> BTreeMap<NodeId, Location> {
        let entries = self.0.read();
        let locations = entries.locations.iter().filter(|(node, _)| self.shows(node));
        let visible =
            |at: &Location| Location { ports: self.visible_ports(&at.ports), ..at.clone() };
        locations.map(|(node, at)| (node.clone(), visible(at))).collect()
    }

    /// Returns the nodes, sorted by name.
    pub fn nodes(&self) -> Vec<NodeId> {
        self.0.read().nodes.keys().filter(|node| self.shows(node)).cloned().collect()
    }

    /// Returns the nodes that have a port of this name, or all nodes if none has.
    pub fn serving(&self, port: &str) -> Vec<NodeId> {
        let (_, nodes) = self.read();
        let serving = nodes.iter().filter(|(_, addresses)| addresses.contains_key(port));
        let serving: Vec<NodeId> = serving.map(|(node, _)| node.clone()).collect();
        if serving.is_empty() { nodes.into_keys().collect() } else { serving }
    }

    /// Returns the addresses of a node for clients; empty if the node is withdrawn.
    pub fn endpoints(&self, node: &NodeId) -> Endpoints {
        if !self.shows(node) {
            return Endpoints::default();
        }
        let entries = self.0.read();
        let visible = if entries.withdrawn.contains(node) { None } else { entries.nodes.get(node) };
        let visible = self.direct_entry(&entries, node).or(visible);
        visible.map(|all| self.visible_ports(all)).unwrap_or_default()
    }

    /// Returns the address of a node's port. `None`: the node has no such port, another node now has its address, or
    /// the node is withdrawn.
    pub fn endpoint(&self, node: &NodeId, port: &str) -> Option<String> {
        self.endpoints(node).remove(port)
    }

    /// Returns the node whose port has this address, for clients or internally.
    pub fn owner(&self, port: &str, address: &str) -> Option<NodeId> {
        let entries = self.0.read();
        let port = self.1.as_ref().map_or(port, |view| view.stored_name(port));
        let for_clients = entries
            .nodes
            .iter()
            .find(|(_, addresses)| addresses.get(port).is_some_and(|known| known == address))
            .map(|(node, _)| node);
        if let Some(node) = for_clients.or_else(|| entries.inner.get(port)?.get(address)) {
            return if self.shows(node) { Some(node.clone()) } else { None };
        }
        // A server may announce any address of its container or pod.
        let (node, _) = entries
            .locations
            .iter()
            .find(|(node, location)| self.shows(node) && location.has(port, address))?;
        Some(node.clone())
    }

    /// Returns all addresses and their edition, which changes when an address changes.
    pub fn read(&self) -> (u64, BTreeMap<NodeId, Endpoints>) {
        let entries = self.0.read();
        let nodes = entries.nodes.iter().filter(|(node, _)| self.shows(node));
        // A node that is down keeps its ports.
        let direct = |node| self.direct_entry(&entries, node).filter(|all| !all.is_empty());
        let nodes = nodes.map(|(node, all)| (node, direct(node).unwrap_or(all)));
        (
            entries.edition,
            nodes.map(|(node, all)| (node.clone(), self.visible_ports(all))).collect(),
        )
    }

    /// Returns the number of the current edition.
    pub fn edition(&self) -> u64 {
        self.0.read().edition
    }
}

impl From<&Inventory> for AddressBook {
    fn from(inventory: &Inventory) -> AddressBook {
        let nodes = inventory.nodes().iter().map(|n| (n.id.clone(), n.endpoints.clone()));
        let entries = Entries { nodes: nodes.collect(), ..Entries::default() };
        AddressBook(Arc::new(RwLock::new(entries)), None, Access::Routed, Arc::default())
    }
}

/// Creates nodes that have a single port, `client`.
impl FromIterator<(NodeId, String)> for AddressBook {
    fn from_iter<I: IntoIterator<Item = (NodeId, String)>>(all: I) -> AddressBook {
        let client = |(node, address)| (node, Endpoints::from([("client".to_string(), address)]));
        let nodes = all.into_iter().map(client).collect();
        let entries = Entries { nodes, ..Entries::default() };
        AddressBook(Arc::new(RwLock::new(entries)), None, Access::Routed, Arc::default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(address: &str) -> Endpoints {
        [("client".to_string(), address.to_string())].into()
    }

    fn book() -> AddressBook {
        [("n1", "a:1"), ("n2", "b:1")].map(|(n, a)| (n.into(), a.to_string())).into_iter().collect()
    }

    #[test]
    fn clones_see_the_new_address_of_a_node() {
        let book = book();
        let n1 = NodeId::new("n1");
        let reader = book.clone();
        assert!(book.write(&n1, at("c:1")));
        assert_eq!(reader.endpoint(&n1, "client").as_deref(), Some("c:1"));
        assert_eq!(reader.owner("client", "a:1"), None);
        assert_eq!(reader.owner("client", "c:1"), Some(n1.clone()));
        assert_eq!(reader.edition(), 1);
        assert!(!book.write(&n1, at("c:1")), "that is no news");
        assert_eq!(reader.edition(), 1);
    }

    #[test]
    fn withdrawn_node_has_no_address_until_it_is_written_again() {
        let book = book();
        let n1 = NodeId::new("n1");
        book.withdraw(&n1);
        assert_eq!((book.endpoint(&n1, "client"), book.endpoints(&n1)), (None, Endpoints::new()));
        assert_eq!(book.owner("client", "a:1"), Some(n1.clone()));
        book.write(&n1, at("a:1"));
        assert_eq!(book.endpoint(&n1, "client").as_deref(), Some("a:1"));
    }

    #[test]
    fn direct_client_reaches_a_node_without_a_route() {
        let book = book();
        let n1 = NodeId::new("n1");
        let direct = book.direct().view(None, "client");
        book.withdraw(&n1);
        assert_eq!(direct.endpoint(&n1, "client"), None, "the target has no other address");
        book.write_direct(&n1, at("c:1"));
        assert_eq!((direct.endpoints(&n1), book.endpoints(&n1)), (at("c:1"), Endpoints::new()));
    }

    #[test]
    fn address_belongs_to_the_last_node_that_received_it() {
        let book = book();
        let n1 = NodeId::new("n1");
        let n2 = NodeId::new("n2");
        // n2 returns first and receives the former address of n1.
        book.write(&n2, at("a:1"));
        assert_eq!(book.endpoint(&n1, "client"), None);
        assert_eq!(book.owner("client", "a:1"), Some(n2));
        assert_eq!(book.nodes().len(), 2, "n1 is still one of the nodes");
        book.write(&n1, at("b:1"));
        assert_eq!(book.endpoint(&n1, "client").as_deref(), Some("b:1"));
    }

    #[test]
    fn internal_address_identifies_its_node() {
        let book = book();
        let n1 = NodeId::new("n1");
        book.write_inner(&n1, "client", "inner:1".into());
        assert_eq!(book.owner("client", "inner:1"), Some(n1.clone()));
        assert_eq!(book.endpoint(&n1, "client").as_deref(), Some("a:1"), "clients use theirs");
    }

    #[test]
    fn location_identifies_its_node_until_the_node_moves() {
        let book = book();
        let n1 = NodeId::new("n1");
        let n2 = NodeId::new("n2");
        let at = |host: u8| {
            let published = [(1, format!("host:{host}"))].into();
            Location::new(
                [[10, 0, 0, host].into()].into(),
                [("client".into(), 1)].into(),
                published,
            )
        };
        book.write_location(&n1, at(1));
        book.write_location(&n2, at(2));
        book.write_location(&n1, Location::default());
        let owners = |all: [&str; 2]| all.map(|address| book.owner("client", address));
        assert_eq!(owners(["10.0.0.1:1", "host:2"]), [Some(n1), Some(n2.clone())]);
        assert_eq!(owners(["10.0.0.1:2", "host:3"]), [None, None]);
        book.write_location(&n2, at(1));
        assert_eq!(owners(["10.0.0.1:1", "10.0.0.2:1"]), [Some(n2), None]);
    }

    #[test]
    fn address_from_the_target_takes_precedence_over_the_inventory() {
        let book = AddressBook::default();
        book.write(&"n1".into(), at("c:1"));
        let node = |name: &str, address: &str| firedrill_record::inventory::Node {
            id: name.into(),
            zone: "a".into(),
            endpoints: at(address),
        };
        book.complete(&Inventory::new(vec![node("n1", "a:1"), node("n2", "b:1")]));
        assert_eq!(book.endpoint(&"n1".into(), "client").as_deref(), Some("c:1"));
        assert_eq!(book.endpoint(&"n2".into(), "client").as_deref(), Some("b:1"));
    }
}
