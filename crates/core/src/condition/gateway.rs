//! Faults of the connections that a node opens to hosts without an agent of its target, such as another site's.
//!
//! The caller applies both directions, because NAT hides it from the server.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};

use super::Link;

/// The faults of a node's connections to each gateway: those of the packets to it, and those of the packets from it.
pub type GatewayLinks = BTreeMap<Gateway, [Link; 2]>;

/// A range of addresses of servers, with a port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Gateway {
    /// The first address.
    pub first: IpAddr,
    /// The last address, in the same IP version.
    pub last: IpAddr,
    /// The port. `None`: all.
    pub port: Option<u16>,
}

impl Gateway {
    /// Whether it has this address.
    pub fn contains(&self, address: SocketAddr) -> bool {
        (self.first..=self.last).contains(&address.ip().to_canonical())
            && self.port.is_none_or(|port| port == address.port())
    }

    /// Whether it has all addresses of another one.
    pub fn includes(&self, other: &Gateway) -> bool {
        self.first <= other.first
            && other.last <= self.last
            && (self.port.is_none() || self.port == other.port)
    }
}

pub(super) fn join(mut all: GatewayLinks, others: GatewayLinks) -> GatewayLinks {
    for (gateway, [to, from]) in others {
        let own = all.entry(gateway).or_default();
        *own = [own[0].join(to), own[1].join(from)];
    }
    all
}

pub(super) fn meet(a: &GatewayLinks, b: &GatewayLinks) -> GatewayLinks {
    let common = a.iter().filter_map(|(gateway, [to, from])| {
        b.get(gateway).map(|other| (*gateway, [to.meet(other[0]), from.meet(other[1])]))
    });
    common.filter(|(_, links)| !links.iter().all(Link::is_healthy)).collect()
}
