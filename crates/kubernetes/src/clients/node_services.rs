//! What link faults must know about the Services that lead to nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use firedrill_record::inventory::NodeId;

/// A Service with an address, and with nodes among its endpoints.
#[derive(Debug, Default)]
pub(crate) struct NodeService {
    pub nodes: BTreeSet<NodeId>,
    /// Whether it also has endpoints that are not nodes.
    pub has_other_endpoints: bool,
    pub target_ports: BTreeSet<u16>,
    /// The target ports with the names of their ports, and the numbers of these, if the account may read them.
    pub names: BTreeSet<(String, u16)>,
    pub ports: BTreeMap<String, u16>,
    pub addresses: BTreeSet<IpAddr>,
    /// Its address with a TCP port, if the account may read it.
    pub entrance: Option<SocketAddr>,
    /// The address that its endpoints see in place of a caller's.
    pub masquerade: Option<IpAddr>,
}

/// The Services of the nodes.
#[derive(Debug, Default)]
pub(crate) struct ServiceTraffic {
    pub by_name: BTreeMap<String, NodeService>,
    pub target_ports: BTreeSet<u16>,
}
