//! The addresses and names at which containers and clients reach the ports that an engine publishes.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, ToSocketAddrs};

use bollard::Docker as Api;
use bollard::errors::Error;
use bollard::query_parameters::ListNetworksOptions;

use crate::api::engine;
use crate::api::mentions::Mention;
use crate::api::subnet::contains;
use firedrill_agent::network;

/// The name of the host in the containers of Docker Desktop.
pub(crate) const DESKTOP_NAME: &str = "host.docker.internal";
/// Its names with other engines.
const OTHER_NAMES: [&str; 3] =
    ["gateway.docker.internal", "host.containers.internal", "host.lima.internal"];

/// The machine that an engine runs on.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) struct Host {
    /// Its addresses, without loopback.
    pub addresses: BTreeSet<IpAddr>,
    /// Its names, in addition to those that engines define.
    pub names: BTreeSet<String>,
}

impl Host {
    /// Finds the host of the engine at the address `engine`.
    pub async fn discover(api: &Api, engine: Option<&str>) -> Result<Host, Error> {
        let networks = api.list_networks(None::<ListNetworksOptions>).await?.into_iter();
        let bridges = networks.filter(|network| network.driver.as_deref() == Some("bridge"));
        let subnets: Vec<_> = bridges.filter_map(|bridge| bridge.ipam?.config).flatten().collect();
        // An engine does not always report a default gateway.
        let gateways = subnets.iter().filter_map(|config| {
            let gateway = config.gateway.as_deref().and_then(|gateway| gateway.parse().ok());
            gateway.or_else(|| first_address(config.subnet.as_deref()?))
        });
        let (name, candidates) = if engine::is_local(engine) {
            let name = rustix::system::uname().nodename().to_string_lossy().into_owned();
            (name, network::addresses().unwrap_or_default().into_iter().collect())
        } else {
            let name = engine::machine(engine).0;
            let addresses = resolve(&name);
            (name, addresses)
        };
        // In a container, the runner has an address in a network of the engine.
        let is_host_address = |ip: &IpAddr| {
            let mut subnets = subnets.iter().filter_map(|config| config.subnet.as_deref());
            !is_loopback(*ip) && !subnets.any(|subnet| contains(subnet, *ip))
        };
        let addresses = gateways.chain(candidates.into_iter().filter(is_host_address)).collect();
        Ok(Host {
            addresses,
            names: Some(name).filter(|name| name != "localhost").into_iter().collect(),
        })
    }

    /// Like [`Host::matches_name`]. A plain word before a number, as in `sleep 80`, is not worth a DNS query.
    pub fn matches_mention(&self, mention: &Mention, loopback: bool) -> bool {
        let Mention { host, suffix, .. } = mention;
        let is_name = suffix.is_some() || *host == "localhost" || host.contains(['.', ':']);
        self.matches_name(host, loopback && is_name)
    }

    /// Whether a name or address means this host. `loopback`: for a program in the host's own network namespace.
    pub fn matches_name(&self, name: &str, loopback: bool) -> bool {
        if name == DESKTOP_NAME || OTHER_NAMES.contains(&name) || self.names.contains(name) {
            return true;
        }
        // In a container, a name without dots is that of a service.
        let addresses = if loopback || name.contains(['.', ':']) { resolve(name) } else { vec![] };
        addresses.iter().any(|ip| self.addresses.contains(ip) || loopback && is_loopback(*ip))
    }
}

/// Whether a connection to this address stays in the network namespace.
pub(crate) fn is_loopback(address: IpAddr) -> bool {
    address.is_loopback() || address.is_unspecified()
}

/// Parses an IP address, which may be in brackets.
pub(crate) fn address(text: &str) -> Option<IpAddr> {
    text.trim_matches(['[', ']']).parse().ok()
}

fn resolve(name: &str) -> Vec<IpAddr> {
    if let Some(address) = address(name) {
        return vec![address];
    }
    // HTTP clients know these names without a resolver.
    if name == "localhost" || name.ends_with(".localhost") {
        return vec![Ipv4Addr::LOCALHOST.into()];
    }
    // A resolver would take a plain number for an address.
    let is_name = name.starts_with(|c: char| c != '-') && name.contains(char::is_alphabetic);
    let found = is_name.then(|| (name, 0).to_socket_addrs().ok()).flatten();
    found.into_iter().flatten().map(|address| address.ip()).collect()
}

fn first_address(subnet: &str) -> Option<IpAddr> {
    Some(match subnet.split_once('/')?.0.parse().ok()? {
        IpAddr::V4(v4) => Ipv4Addr::from_bits(v4.to_bits() | 1).into(),
        IpAddr::V6(v6) => Ipv6Addr::from_bits(v6.to_bits() | 1).into(),
    })
}
