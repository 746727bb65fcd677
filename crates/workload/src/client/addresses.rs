//! Finds the nodes behind the addresses that servers report.
//!
//! Invariant: [`resolve_announced`] returns only addresses of nodes. Any other address may be that of another system,
//! such as the user's own project on a published port.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};

use tokio::net::lookup_host;

use firedrill_core::address_book::AddressBook;
use firedrill_record::inventory::NodeId;

/// The name of the port for clients.
const CLIENT: &str = "client";

/// The server of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Destination {
    /// The node.
    pub node: NodeId,
    /// Where clients reach the server. `None`: the node has no address for clients now.
    pub address: Option<String>,
}

/// Returns the server that another one announces as `host:port`. The host is a node's name, also with a domain, or an
/// address of the node or of its published port, or a name that resolves to one. `None`: it belongs to no node.
pub async fn resolve_announced(book: &AddressBook, host: &str, port: u16) -> Option<Destination> {
    let client_port = |node| Destination { address: book.endpoint(&node, CLIENT), node };
    let owner = |address: String| book.owner(CLIENT, &address);
    if let Some(node) = node_by_name(book, host).or_else(|| owner(format!("{host}:{port}"))) {
        return Some(client_port(node));
    }
    let host = host.trim_start_matches('[').trim_end_matches(']');
    let mut addresses: Vec<SocketAddr> = lookup_host((host, port)).await.ok()?.collect();
    // Clients reach a port on loopback if it is open on all addresses of this machine.
    if addresses.iter().any(|address| is_local(address.ip())) {
        addresses.push((Ipv4Addr::LOCALHOST, port).into());
    }
    if let Some(node) = addresses.iter().find_map(|address| owner(address.to_string())) {
        return Some(client_port(node));
    }
    // A container may run several servers, and the engine's host may be known by a name.
    let suffix = format!(":{port}");
    for (node, location) in book.locations() {
        if let Some(internal) =
            addresses.iter().find(|socket| location.hosts.contains(&socket.ip()))
        {
            let published = location.published.get(&port).cloned();
            return Some(Destination { node, address: published.or(Some(internal.to_string())) });
        }
        for published in location.published.into_values().filter(|socket| socket.ends_with(&suffix))
        {
            let resolved: Vec<_> = lookup_host(&published).await.into_iter().flatten().collect();
            if resolved.iter().any(|socket| addresses.contains(socket)) {
                return Some(Destination { node, address: Some(published) });
            }
        }
    }
    None
}

/// Whether a container or pod at `from` refers a client to a port of this machine that belongs to no node. A server
/// that does not know its published port names its own, where the user's project may listen.
pub fn leaves_nodes(book: &AddressBook, from: SocketAddr, to: SocketAddr) -> bool {
    let locations = book.locations();
    let (_, endpoints) = book.read();
    let is_node = |address: SocketAddr| {
        let published = locations.values().flat_map(|location| location.published.values());
        let all = published.chain(endpoints.values().flat_map(|ports| ports.values()));
        let mut all = all.filter_map(|text| text.parse::<SocketAddr>().ok());
        locations.values().any(|location| location.hosts.contains(&address.ip()))
            || all.any(|known| {
                known.port() == address.port() && is_local(known.ip()) && is_local(address.ip())
            })
    };
    !locations.is_empty() && is_local(to.ip()) && is_node(from) && !is_node(to)
}

/// Returns the nodes whose address for clients has a host name of their own. That of a container names its engine.
pub(crate) fn named_hosts(book: &AddressBook) -> Vec<NodeId> {
    let locations = book.locations();
    let mut nodes = book.nodes();
    nodes.retain(|node| {
        let address = book.endpoint(node, CLIENT);
        let is_named = address.is_some_and(|address| address.parse::<SocketAddr>().is_err());
        is_named && !locations.contains_key(node)
    });
    nodes
}

/// Whether an address is one of this machine. Sends nothing.
fn is_local(host: IpAddr) -> bool {
    UdpSocket::bind((host, 0)).is_ok()
}

/// Returns the node that has this name, also with a domain.
fn node_by_name(book: &AddressBook, host: &str) -> Option<NodeId> {
    let is_named = |node: &NodeId| {
        let rest = host.strip_prefix(book.short_name(node).as_str());
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    };
    let mut named = book.nodes().into_iter().filter(is_named);
    let last = named.next_back()?;
    // Several sites may have a node of this name.
    named.all(|other| book.short_name(&other) != book.short_name(&last)).then_some(last)
}

/// Returns the node that has this name, also with a domain, or this IP address.
pub fn node_at(book: &AddressBook, host: &str) -> Option<NodeId> {
    let Ok(host) = host.trim_matches(['[', ']']).parse::<IpAddr>() else {
        return node_by_name(book, host);
    };
    let mut locations = book.locations().into_iter();
    locations.find(|(_, location)| location.hosts.contains(&host)).map(|(node, _)| node)
}

/// Returns the node whose server answered a connection to `node`: another one if `node` is a proxy. `listener` is the
/// address at which the server received the connection, if it reports one. `None`: the server is not a node.
pub fn server_behind(
    book: &AddressBook,
    node: &NodeId,
    listener: Option<SocketAddr>,
) -> Option<NodeId> {
    let Some(listener) = listener else { return Some(node.clone()) };
    let host = listener.ip().to_canonical();
    let hosts = book.locations().remove(node).map(|location| location.hosts);
    let hosts = hosts.filter(|hosts| !hosts.is_empty());
    if hosts.as_ref().is_some_and(|hosts| host.is_loopback() || hosts.contains(&host)) {
        return Some(node.clone());
    }
    let other = book.owner(CLIENT, &SocketAddr::new(host, listener.port()).to_string());
    let other = other.or_else(|| node_at(book, &host.to_string()));
    other.or_else(|| hosts.is_none().then(|| node.clone()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_core::address_book::Location;

    /// `db` publishes its ports 6379 and 6380, `proxy` publishes 6379, and `worker` has no port.
    fn book() -> AddressBook {
        let book = AddressBook::default();
        let nodes = [
            ("db", 1, &[(6379_u16, 7001_u16), (6380, 7003)][..]),
            ("proxy", 2, &[(6379, 7002)]),
            ("worker", 3, &[]),
        ];
        for (node, host, ports) in nodes {
            let publish = |(internal, port): &(u16, u16)| (*internal, format!("127.0.0.1:{port}"));
            let client = ports.first().map(publish);
            let endpoint = client.iter().map(|(_, socket)| (CLIENT.to_string(), socket.clone()));
            book.write(&node.into(), endpoint.collect());
            let hosts = [[198, 51, 100, host].into()].into();
            let port_names =
                client.iter().map(|(internal, _)| (CLIENT.to_string(), *internal)).collect();
            let location = Location::new(hosts, port_names, ports.iter().map(publish).collect());
            book.write_location(&node.into(), location);
        }
        book
    }

    #[tokio::test]
    async fn only_addresses_of_nodes_are_followed() {
        for (host, port, expected) in [
            ("db", 6379, Some("127.0.0.1:7001")),
            ("db.shop.svc", 6379, Some("127.0.0.1:7001")),
            ("198.51.100.1", 6379, Some("127.0.0.1:7001")),
            ("localhost", 7001, Some("127.0.0.1:7001")),
            ("127.0.0.2", 7001, Some("127.0.0.1:7001")),
            ("127.0.0.1", 7003, Some("127.0.0.1:7003")),
            ("198.51.100.1", 6381, Some("198.51.100.1:6381")),
            ("127.0.0.1", 6379, None),
            ("198.51.100.9", 6379, None),
        ] {
            let expected = expected
                .map(|socket| Destination { node: "db".into(), address: Some(socket.into()) });
            assert_eq!(resolve_announced(&book(), host, port).await, expected, "{host}:{port}");
        }
    }

    #[test]
    fn proxy_is_not_the_server_behind_it() {
        for (node, listener, expected) in [
            ("db", "198.51.100.1:6379", Some("db")),
            ("db", "[::ffff:198.51.100.1]:6379", Some("db")),
            ("db", "127.0.0.1:7002", Some("db")),
            ("db", "a Unix socket", Some("db")),
            ("proxy", "198.51.100.1:6379", Some("db")),
            ("proxy", "198.51.100.3:6379", Some("worker")),
            ("proxy", "198.51.100.9:6379", None),
            ("process", "127.0.0.1:9", Some("process")),
        ] {
            let server = server_behind(&book(), &node.into(), listener.parse().ok());
            assert_eq!(server, expected.map(NodeId::new), "{node} {listener}");
        }
    }
}
