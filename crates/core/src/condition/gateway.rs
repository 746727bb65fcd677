//! Faults of the connections that a node opens to hosts without an agent of its target, such as another site's.
//!
//! The caller applies both directions, because NAT hides it from the server.

use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};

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
