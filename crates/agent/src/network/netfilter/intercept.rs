//! Rules that redirect new connections to dependencies to the agent's proxy.
//!
//! Unlike those for DNS, they use connection tracking, because the proxy needs the original address, which can be any.
//! The chain stays after the heal: without it, the kernel would stop translating the connections that are still open.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use super::batch::{Batch, Hook, Table};
use super::expression::{End, Refusal, Transport};
use super::traffic::{ACK, OWN_MARKS, SYN};
use crate::calls::Route;

const CHAIN: &str = "intercepting";
const RESET_CHAIN: &str = "resetting";
const RECEPTION_CHAIN: &str = "receiving";
/// Counts the connections to dependencies that a link fault refuses before they could reach the proxy.
pub(super) const REFUSED_CHAIN: &str = "refused calls";
/// The comment of such a counter, before the index of its route.
pub(super) const REFUSED_PREFIX: &str = "firedrill refused ";

/// Marks the packets of a proxy for other hosts, which see no mark of a socket. Linux starts others with 64.
pub const PROXY_HOP_LIMIT: u32 = 255;

/// `listeners`: the proxy's address for each IP version.
pub(super) fn write(batch: &mut Batch, routes: &[Route], listeners: &[SocketAddr]) {
    let table = Table::Internet;
    batch.empty_chain(table, REFUSED_CHAIN, None);
    for (index, route) in routes.iter().enumerate() {
        for address in &route.addresses {
            batch.rule(table, REFUSED_CHAIN, &format!("{REFUSED_PREFIX}{index}"), |e| {
                e.address(End::Destination, address.ip(), false);
                e.port(Transport::Tcp, End::Destination, address.port());
                e.tcp_flags(SYN | ACK, SYN);
                e.count();
            });
        }
    }

    batch.empty_chain(table, CHAIN, Some(Hook::Translate));
    for mark in OWN_MARKS {
        batch.rule(table, CHAIN, "", |e| {
            e.marked(mark);
            e.accept();
        });
    }
    batch.rule(table, CHAIN, "", |e| {
        e.on_loopback();
        e.accept();
    });
    for (route, listener) in
        routes.iter().flat_map(|route| listeners.iter().map(move |at| (route, at)))
    {
        let known =
            route.addresses.iter().filter(|address| address.is_ipv4() == listener.is_ipv4());
        let any = route.host.as_ref().map(|(_, port)| (None, *port));
        for (address, port) in known.map(|address| (Some(address.ip()), address.port())).chain(any)
        {
            batch.rule(table, CHAIN, "", |e| {
                match address {
                    Some(address) => e.address(End::Destination, address, false),
                    None => e.version(listener.ip().into(), false),
                }
                e.port(Transport::Tcp, End::Destination, port);
                // Tracking also takes up connections in their middle.
                e.tcp_flags(SYN | ACK, SYN);
                e.redirect(listener.port());
            });
        }
    }
}

/// Redirects the connections of these callers to the node's own ports in `routes`.
pub(super) fn write_reception(
    batch: &mut Batch,
    routes: &[Route],
    callers: &BTreeSet<IpAddr>,
    listeners: &[SocketAddr],
) {
    batch.empty_chain(Table::Internet, RECEPTION_CHAIN, Some(Hook::TranslateInput));
    for &caller in callers {
        let Some(listener) = listeners.iter().find(|at| at.is_ipv4() == caller.is_ipv4()) else {
            continue;
        };
        for port in routes.iter().flat_map(Route::ports) {
            batch.rule(Table::Internet, RECEPTION_CHAIN, "", |e| {
                e.address(End::Source, caller, false);
                e.usual_hop_limit(caller.into());
                e.port(Transport::Tcp, End::Destination, port);
                e.tcp_flags(SYN | ACK, SYN);
                e.redirect(listener.port());
            });
        }
    }
}

/// Resets connections at their next packet. Each has its local port and its remote address.
pub(super) fn write_resets(batch: &mut Batch, connections: &BTreeSet<(u16, SocketAddr)>) {
    let table = Table::Internet;
    batch.empty_chain(table, RESET_CHAIN, Some(Hook::Output));
    // The proxy may get one of these ports later.
    for mark in OWN_MARKS {
        batch.rule(table, RESET_CHAIN, "", |e| {
            e.marked(mark);
            e.accept();
        });
    }
    for (port, remote) in connections {
        batch.rule(table, RESET_CHAIN, "", |e| {
            e.address(End::Destination, remote.ip(), false);
            e.port(Transport::Tcp, End::Destination, remote.port());
            e.port(Transport::Tcp, End::Source, *port);
            e.tcp_flags(SYN | ACK, ACK);
            e.refuse(Refusal::Reset);
        });
    }
}
