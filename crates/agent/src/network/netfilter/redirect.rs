//! Rules that redirect DNS queries to the agent. Packets to port 53 of a resolver go to the agent's loopback port;
//! answers from that port get the resolver's address and port 53 as their source.
//!
//! Invariant: each packet is rewritten on its own, without connection tracking. A tracked translation would outlive
//! the agent and affect later connections that reuse the same ports.

use std::net::{IpAddr, SocketAddr};

use super::batch::{Batch, Hook, Table};
use super::expression::{End, Transport};

/// Mark of the agent's own queries, which go to the real resolver.
pub(in crate::network) const AGENT_QUERY_MARK: u32 = 0x6669_7264;

const CHAIN: &str = "resolving";
const DNS: u16 = 53;

/// A resolver that the agent replaces.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::network) struct Redirection {
    pub(in crate::network) resolver: IpAddr,
    /// The loopback address where the agent listens for this resolver, in the same address family.
    pub(in crate::network) agent: SocketAddr,
    /// True if queries are redirected to the agent. Otherwise only its remaining answers are rewritten.
    pub(in crate::network) is_active: bool,
}

pub(super) fn write(batch: &mut Batch, redirections: &[Redirection]) {
    let table = Table::Internet;
    batch.empty_chain(table, CHAIN, Some(Hook::Reroute));
    if redirections.is_empty() {
        return;
    }
    batch.rule(table, CHAIN, "", |e| {
        e.marked(AGENT_QUERY_MARK);
        e.accept();
    });
    for Redirection { resolver, agent, is_active } in redirections {
        for transport in [Transport::Udp, Transport::Tcp] {
            let mut rewrite = |end, from: SocketAddr, to: SocketAddr| {
                batch.rule(table, CHAIN, "", |e| {
                    e.address(end, from.ip(), false);
                    e.port(transport, end, from.port());
                    e.set_address(end, to.ip());
                    e.set_port(transport, end, to.port());
                    e.untracked();
                    e.accept();
                });
            };
            let resolver = SocketAddr::new(*resolver, DNS);
            if *is_active {
                rewrite(End::Destination, resolver, *agent);
            }
            rewrite(End::Source, *agent, resolver);
        }
    }
}
