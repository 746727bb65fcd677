//! Selects the packets of a link: by the peer's IP addresses, and on an Ethernet segment by its hardware addresses.
//!
//! Invariant: a packet matches at most one selector of a link, so random loss applies to it once.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::expression::{End, Expressions, Transport, Version};
use crate::network::protocol::{Direction, EPHEMERAL, LinkFault, Mac, Scope};
use firedrill_core::condition::Gateway;

/// IP traffic without neighbour discovery, in parts that one rule each can match.
const KINDS: [Kind; 3] = [Kind::V4, Kind::V6, Kind::IcmpV6];

const ANY_ADDRESS: [IpAddr; 2] =
    [IpAddr::V4(Ipv4Addr::UNSPECIFIED), IpAddr::V6(Ipv6Addr::UNSPECIFIED)];

#[derive(Debug, Clone, Copy)]
enum Kind {
    V4,
    V6,
    IcmpV6,
}

#[derive(Debug, Clone, Copy)]
enum By {
    Address(IpAddr),
    /// The packets from an address to a port.
    Port(IpAddr, u16),
    /// The packets of all addresses that the link does not list, in the IP version of this one.
    Others(IpAddr),
    Gateway(Gateway),
    Hardware(Mac, Kind),
    Multicast(Kind),
}

/// A part of the packets of a link.
#[derive(Debug, Clone, Copy)]
pub(super) struct Selector<'a> {
    /// The index of the link.
    pub number: usize,
    pub fault: &'a LinkFault,
    by: By,
    /// The port and where the packet has it, if the fault is one of single ports.
    port: Option<(Transport, End, u16)>,
}

/// The comment of a link's rule, before the index of the link.
pub(super) const COMMENT_PREFIX: &str = "firedrill link ";

pub(super) fn comment(link: usize) -> String {
    format!("{COMMENT_PREFIX}{link}")
}

/// Iterates over the selectors of the links of this direction.
pub(super) fn selectors(
    links: &[LinkFault],
    direction: Direction,
) -> impl Iterator<Item = Selector<'_>> {
    let links = links.iter().enumerate().filter(move |(_, fault)| fault.way == direction);
    links.flat_map(move |(number, fault)| {
        let peers = fault.peers.iter().map(IpAddr::to_canonical);
        let addresses: Vec<By> = match &fault.scope {
            Scope::Others => ANY_ADDRESS.map(By::Others).into(),
            Scope::Gateway(gateway) => vec![By::Gateway(*gateway)],
            Scope::Shared(ports) if direction == Direction::In => {
                peers.flat_map(|peer| ports.iter().map(move |port| By::Port(peer, *port))).collect()
            }
            Scope::Shared(_) | Scope::Peer => peers.map(By::Address).collect(),
        };
        let hardware = fault.segment.hardware.iter();
        let hardware = hardware.flat_map(|mac| KINDS.map(|kind| By::Hardware(*mac, kind)));
        let multicast =
            if fault.segment.multicast { Vec::from(KINDS.map(By::Multicast)) } else { vec![] };
        addresses.into_iter().chain(hardware).chain(multicast).flat_map(move |by| {
            port_matches(fault).into_iter().map(move |port| Selector { number, fault, by, port })
        })
    })
}

/// Each way in which a packet can have a port of the fault. `None` matches all packets.
fn port_matches(fault: &LinkFault) -> Vec<Option<(Transport, End, u16)>> {
    if fault.ports.is_empty() {
        return vec![None];
    }
    let mut matches = vec![];
    for port in &fault.ports {
        for transport in [Transport::Tcp, Transport::Udp] {
            matches
                .extend([End::Source, End::Destination].map(|end| Some((transport, end, *port))));
        }
    }
    matches
}

impl Selector<'_> {
    /// An IP address in the peer's version. `None`: the selector needs the Ethernet header.
    pub fn address(&self) -> Option<IpAddr> {
        match self.by {
            By::Address(address) | By::Port(address, _) | By::Others(address) => Some(address),
            By::Gateway(gateway) => Some(gateway.first),
            By::Hardware(..) | By::Multicast(_) => None,
        }
    }

    /// Matches the packets that travel in this direction. `in_frame`: the rule is in the table of devices.
    pub fn write(&self, e: &mut Expressions, direction: Direction, in_frame: bool) {
        self.write_peer(e, direction, in_frame);
        if let Some((transport, end, port)) = self.port {
            e.port(transport, end, port);
            // Both ends may have the port, as in gossip protocols.
            if matches!(end, End::Source) {
                e.destination_port(port, false);
            }
        }
    }

    fn write_peer(&self, e: &mut Expressions, direction: Direction, in_frame: bool) {
        let (end, local) = match direction {
            Direction::In => (End::Source, End::Destination),
            Direction::Out => (End::Destination, End::Source),
        };
        let kind = match self.by {
            By::Address(address) => {
                e.address(end, address, in_frame);
                if let Scope::Shared(ports) = &self.fault.scope {
                    ports.iter().for_each(|port| e.destination_port(*port, false));
                }
                return;
            }
            By::Port(address, port) => {
                e.address(end, address, in_frame);
                return e.destination_port(port, true);
            }
            By::Others(any) => {
                e.version(Version::from(any), in_frame);
                return self.exclude_peers(e, end, Version::from(any));
            }
            By::Gateway(Gateway { first, last, port }) => {
                e.address_range(end, [first, last], in_frame);
                port.into_iter().for_each(|port| e.port_range(end, [port, port]));
                if self.fault.spares_servers() {
                    e.port_range(local, [EPHEMERAL, u16::MAX]);
                }
                return;
            }
            By::Hardware(mac, kind) => {
                e.hardware(end, mac);
                kind
            }
            By::Multicast(kind) => {
                e.group_frame();
                kind
            }
        };
        let version = if matches!(kind, Kind::V4) { Version::V4 } else { Version::V6 };
        e.version(version, in_frame);
        if version == Version::V6 {
            e.icmpv6_data(matches!(kind, Kind::IcmpV6));
        }
        self.exclude_peers(e, end, version);
    }

    fn exclude_peers(&self, e: &mut Expressions, end: End, version: Version) {
        let peers = self.fault.peers.iter().map(IpAddr::to_canonical);
        peers
            .filter(|peer| Version::from(*peer) == version)
            .for_each(|peer| e.other_address(end, peer));
    }
}
