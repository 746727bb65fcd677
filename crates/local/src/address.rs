//! Allocates the addresses of a run: three /24 networks of the loopback range, chosen at random, tested and reserved.
//!
//! A node has the same last byte in all three networks, and each of its ports has the same number there. The first
//! network has the node's own address, where it listens. The second has the proxy address for its peers, the third
//! the proxy address for clients. Two runs on one machine never share addresses, because the proxies stay bound for
//! the whole run.

use std::collections::{BTreeMap, HashMap};
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, TcpListener};

use super::{Group, Options};
use crate::error::Error;
use firedrill_agent::proxy::{Front, Fronts, Listener};
use firedrill_core::condition;
use firedrill_record::history::traffic::Party;
use firedrill_record::inventory::NodeId;

/// The maximum number of nodes.
pub(super) const NODES_MAX: usize = 250;
/// The maximum number of ports of a node.
pub(super) const PORTS_MAX: usize = 16;
const ATTEMPTS_MAX: usize = 50;

/// The addresses of one port of one node.
#[derive(Debug, Clone, Copy)]
pub(super) struct Port {
    /// The address on which the node listens.
    pub listen: SocketAddr,
    /// The proxy address at which the other nodes reach it.
    pub peer: SocketAddr,
    /// The proxy address at which clients reach it.
    pub client: SocketAddr,
}

/// The ports of each node by name.
pub(super) type Addresses = BTreeMap<NodeId, BTreeMap<String, Port>>;

/// The server and the port behind each proxy. `hosts` has the proxies of the dependencies, by their names.
pub(super) fn servers_of_proxies(
    options: &Options,
    addresses: &Addresses,
    hosts: &BTreeMap<String, SocketAddr>,
) -> HashMap<SocketAddr, (Party, u16)> {
    let mut servers = HashMap::new();
    for (node, ports) in addresses {
        for port in ports.values() {
            let server = (Party::Node(node.clone()), port.listen.port());
            servers.extend([port.peer, port.client].map(|proxy| (proxy, server.clone())));
        }
    }
    for (name, (host, port)) in &options.hosts {
        servers.insert(hosts[name], (Party::Outside(host.clone()), *port));
    }
    servers
}

/// Allocates addresses for all nodes, and starts their proxies.
pub(super) fn allocate(options: &Options, fronts: &Fronts) -> Result<Addresses, Error> {
    let mut attempts = 0;
    loop {
        attempts += 1;
        let addresses = draw(options);
        match bind_all(&addresses, fronts) {
            Ok(listening) => {
                listening.into_iter().for_each(|l| fronts.serve(l));
                return Ok(addresses);
            }
            Err(_) if attempts < ATTEMPTS_MAX => {}
            Err(last) => return Err(Error::NoAddresses { attempts, last: Box::new(last) }),
        }
    }
}

fn draw(options: &Options) -> Addresses {
    // Three consecutive networks outside 127.0, which other programs use. The ports are below the kernel's ephemeral
    // range.
    let x = rand::random_range(1..=254u8);
    let y = rand::random_range(0..=251u8);
    let base = rand::random_range(10_000..30_000u16);
    let address = |network: u8, node: usize, port: usize| {
        let host = u8::try_from(node + 1).unwrap_or(u8::MAX);
        let port = base.saturating_add(u16::try_from(port).unwrap_or(u16::MAX));
        SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::new(127, x, y + network, host), port))
    };
    let ports_of = |node: usize, group: &Group| {
        let ports = group.ports.iter().enumerate().map(|(p, name)| {
            let [listen, peer, client] = [0, 1, 2].map(|network| address(network, node, p));
            (name.clone(), Port { listen, peer, client })
        });
        ports.collect()
    };
    let nodes = options.nodes().enumerate();
    nodes.map(|(i, (id, _, group))| (id.clone(), ports_of(i, group))).collect()
}

/// Binds every proxy address, and tests whether every node address is free.
fn bind_all(addresses: &Addresses, fronts: &Fronts) -> Result<Vec<Listener>, Error> {
    let mut listening = Vec::new();
    for (node, ports) in addresses {
        for (name, port) in ports {
            TcpListener::bind(port.listen)
                .map_err(|source| Error::Occupied { address: port.listen, source })?;
            for (address, for_clients) in [(port.peer, false), (port.client, true)] {
                let front = Front {
                    address,
                    node: node.clone(),
                    port: condition::Port::Name(name.clone()),
                    backend: port.listen,
                    for_clients,
                };
                listening.push(fronts.listen(&front).map_err(Error::Proxy)?);
            }
        }
    }
    Ok(listening)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use super::*;
    use firedrill_agent::proxy::Switchboard;
    use firedrill_host::process::Roster;

    fn options() -> Options {
        Options {
            drives: Default::default(),
            standbys: Default::default(),
            hosts: Default::default(),
            calls: Default::default(),
            decryption: None,
            run: "none".into(),
            folder: "/nowhere".into(),
            data: "/nowhere".into(),
            groups: vec![Group {
                name: String::new(),
                nodes: ["n1", "n2"].map(|n| (n.into(), "dc1".into())).into(),
                command: Vec::new(),
                env: BTreeMap::new(),
                ports: vec!["client".into(), "peer".into()],
                peers: "".parse().unwrap(),
                ready_port: "peer".into(),
                ready_timeout: Duration::ZERO,
                stop_timeout: Duration::ZERO,
            }],
            binary: "/nowhere".into(),
        }
    }

    #[tokio::test]
    async fn occupied_address_is_refused_and_the_others_are_released() {
        let board = Arc::new(Switchboard::new(&["n1".into(), "n2".into()]));
        let fronts = Fronts::new(board, Arc::new(Roster::new("none", &[]))).unwrap();
        let addresses = draw(&options());
        let Port { listen, peer, client } = addresses["n2"]["peer"];
        for taken in [listen, peer, client] {
            let occupant = TcpListener::bind(taken).unwrap();
            let why = bind_all(&addresses, &fronts).unwrap_err().to_string();
            assert!(why.contains(&taken.to_string()), "{why}");
            drop(occupant);
        }
        assert_eq!(bind_all(&addresses, &fronts).unwrap().len(), 8);
    }
}
