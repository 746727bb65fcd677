//! Counts the node's TCP and UDP packets in the kernel, without affecting them.
//!
//! One set has a counter for each peer, server port, direction and combination of TCP flags. The key has no port of a
//! caller, so the set stays small however many connections there are. A second set learns from the first packets of
//! connections at which ports the node is the server.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv6Addr};

use super::batch::{Batch, Hook, Table};
use super::expression::{End, Expressions, Transport, Version};
use super::redirect::AGENT_QUERY_MARK;
use crate::network::netlink::{Attributes, Reply};
use crate::network::protocol::EPHEMERAL;

/// Mark of the connections and queries with which the agent proves a fault.
pub(in crate::network) const PROBE_MARK: u32 = AGENT_QUERY_MARK + 1;
/// Mark of the connections that the proxy for dependencies opens for the node.
pub(in crate::network) const PROXY_MARK: u32 = AGENT_QUERY_MARK + 2;
pub(super) const OWN_MARKS: [u32; 3] = [AGENT_QUERY_MARK, PROBE_MARK, PROXY_MARK];
/// The maximum number of counters.
pub(in crate::network) const COUNTERS_MAX: u32 = 16_384;
/// TCP flags. A datagram counts as a packet with [`PSH`].
pub(in crate::network) const SYN: u8 = 0x02;
pub(in crate::network) const PSH: u8 = 0x08;
pub(in crate::network) const ACK: u8 = 0x10;

pub(super) const COUNTERS: &str = "traffic";
const SERVER_PORTS: &str = "server ports";

/// The address, then four bytes each for the port, the role and direction, and the flags.
const KEY_LENGTH: u32 = 28;
const KEY_TYPES: [u32; 4] = [8, 13, 19, 19];
/// The registers of 32 bits that hold the parts of a key.
const KEY: u32 = 8;
const IPV4: u32 = KEY + 3;
const PORT: u32 = KEY + 4;
const ROLE: u32 = KEY + 5;
const FLAGS: u32 = KEY + 6;

/// The packets that share a counter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(in crate::network) struct Key {
    pub peer: IpAddr,
    /// The port of the server.
    pub port: u16,
    /// Whether the node is the server.
    pub is_server: bool,
    pub is_incoming: bool,
    pub flags: u8,
}

/// Starts to count. `listeners`: the TCP ports that may have connections already. `probes`: the agent's own ports.
pub(super) fn write(batch: &mut Batch, listeners: &BTreeSet<u16>, probes: [(Transport, u16); 2]) {
    let table = Table::Internet;
    batch.set(table, COUNTERS, &KEY_TYPES, KEY_LENGTH, COUNTERS_MAX);
    batch.set(table, SERVER_PORTS, &KEY_TYPES[1..2], 2, u16::MAX.into());
    for (is_incoming, chain, hook, local) in [
        (true, "counting in", Hook::FirstInput, End::Destination),
        (false, "counting out", Hook::FirstOutput, End::Source),
    ] {
        let [calling, serving] =
            [false, true].map(|is_server| write_counters(batch, chain, is_server, is_incoming));
        batch.empty_chain(table, chain, Some(hook));
        let mut rule = |next: Option<&str>, matches: &dyn Fn(&mut Expressions)| {
            batch.rule(table, chain, "", |e| {
                matches(e);
                match next {
                    Some(next) => e.jump(next),
                    None => e.accept(),
                }
            });
        };
        rule(None, &|e| if is_incoming { e.arrived_on_loopback() } else { e.on_loopback() });
        for mark in OWN_MARKS {
            rule(None, &|e| e.marked(mark));
        }
        for (transport, port) in probes {
            rule(None, &|e| e.port(transport, local, port));
        }
        if is_incoming {
            rule(Some(&serving), &|e| {
                e.tcp_flags(SYN | ACK, SYN);
                e.load_port(local, KEY);
                e.add_to_set(SERVER_PORTS, KEY, false);
            });
        }
        rule(Some(&serving), &|e| {
            e.tcp(true);
            e.load_port(local, KEY);
            e.in_set(SERVER_PORTS, KEY);
        });
        for port in listeners {
            rule(Some(&serving), &|e| e.port(Transport::Tcp, local, *port));
        }
        // A lower UDP port is taken for that of a server.
        rule(Some(&serving), &|e| e.udp_port_below(local, EPHEMERAL));
        rule(Some(&calling), &|_| {});
    }
}

/// Writes the chain that counts the packets of one role and direction, and returns its name.
fn write_counters(batch: &mut Batch, parent: &str, is_server: bool, is_incoming: bool) -> String {
    let chain = format!("{parent} as {}", if is_server { "server" } else { "caller" });
    let end = |is_source| if is_source { End::Source } else { End::Destination };
    batch.empty_chain(Table::Internet, &chain, None);
    for version in [Version::V4, Version::V6] {
        for transport in [Transport::Tcp, Transport::Udp] {
            batch.rule(Table::Internet, &chain, "", |e| {
                e.version(version, false);
                e.transport(transport.number());
                if version == Version::V4 {
                    e.load_into(KEY, &std::net::Ipv4Addr::UNSPECIFIED.to_ipv6_mapped().octets());
                }
                let register = if version == Version::V4 { IPV4 } else { KEY };
                e.load_address(end(is_incoming), version, register);
                e.load_port(end(is_incoming != is_server), PORT);
                e.load_into(ROLE, &[is_server.into(), is_incoming.into(), 0, 0]);
                match transport {
                    Transport::Tcp => e.load_tcp_flags(FLAGS),
                    Transport::Udp => e.load_into(FLAGS, &[PSH, 0, 0, 0]),
                }
                e.add_to_set(COUNTERS, KEY, true);
                e.accept();
            });
        }
    }
    batch.rule(Table::Internet, &chain, "", |e| e.accept());
    chain
}

/// Returns the counters in a part of the set's listing, each with its packets and its bytes.
pub(super) fn counters<'a>(reply: &Reply<'a>) -> impl Iterator<Item = (Key, [u64; 2])> + 'a {
    let elements = reply.attributes(4).nested(3).into_iter().flatten();
    elements.filter_map(|(_, element)| {
        let element = Attributes(element);
        let key: [u8; KEY_LENGTH as usize] = element.nested(1)?.get(1)?.try_into().ok()?;
        let counter = element.nested(7)?.nested(2)?;
        let number = |kind| Some(u64::from_be_bytes(counter.get(kind)?.try_into().ok()?));
        let key = Key {
            peer: Ipv6Addr::from(*key.first_chunk::<16>()?).to_canonical(),
            port: u16::from_be_bytes([key[16], key[17]]),
            is_server: key[20] != 0,
            is_incoming: key[21] != 0,
            flags: key[24],
        };
        Some((key, [number(2)?, number(1)?]))
    })
}
