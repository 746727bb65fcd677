//! The expressions of a rule, as defined in `linux/netfilter/nf_tables.h`. Each loads a value into a register,
//! compares a register, or acts on the packet.

mod rewrite;
mod sets;

use std::net::IpAddr;

use crate::network::netlink::Messages;
use crate::network::protocol::Mac;
pub(super) use crate::network::protocol::Transport;

/// The register that all expressions use.
const REGISTER: u32 = 1;
/// The verdict register.
const VERDICT: u32 = 0;
/// Resolution of packet shares: one in a million.
const SHARES: u32 = 1_000_000;

/// Index of the loopback device, which is the first of each network namespace.
const LOOPBACK: u32 = 1;
/// An index that no device has.
const NO_DEVICE: u32 = i32::MAX as u32;

const ICMP: u8 = 1;
const IGMP: u8 = 2;
const TCP: u8 = 6;
const UDP: u8 = 17;
const ICMPV6: u8 = 58;
/// The first ICMPv6 type that manages groups and neighbours.
const ICMPV6_MANAGEMENT: u8 = 130;
/// The EtherType of ARP, and the offsets of the sender's and the target's IP address in its frames.
const ARP: u16 = 0x0806;
const ARP_SENDER: u32 = 28;
const ARP_TARGET: u32 = 38;
/// Offset of the flags in a TCP header.
const TCP_FLAGS: u32 = 13;
/// The RST bit in the TCP flags.
pub(super) const RST: u8 = 0x04;

/// Packet metadata that `meta` can load.
#[derive(Debug, Clone, Copy)]
enum Meta {
    /// The EtherType.
    Protocol = 1,
    Mark = 3,
    /// Index of the device that the packet arrived by.
    InputDevice = 4,
    /// Index of the device that the packet leaves by.
    OutputDevice = 5,
    /// IPv4 or IPv6, in a table that sees both.
    Family = 15,
    /// The transport protocol, such as TCP or UDP.
    Transport = 16,
    /// The kernel's packet type: for this host, another host, all hosts.
    Receiver = 19,
}

#[derive(Debug, Clone, Copy)]
enum Compare {
    Equal = 0,
    NotEqual = 1,
    Less = 2,
    AtMost = 3,
    AtLeast = 5,
}

#[derive(Debug, Clone, Copy)]
enum Header {
    Ethernet = 0,
    Network = 1,
    Transport = 2,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Version {
    V4,
    V6,
}

impl From<IpAddr> for Version {
    fn from(address: IpAddr) -> Version {
        if address.is_ipv4() { Version::V4 } else { Version::V6 }
    }
}

/// Source or destination of a packet.
#[derive(Debug, Clone, Copy)]
pub(super) enum End {
    Source,
    Destination,
}

impl Transport {
    pub(super) fn number(self) -> u8 {
        match self {
            Transport::Tcp => TCP,
            Transport::Udp => UDP,
        }
    }
    /// Offset of the checksum in the header.
    fn checksum(self) -> u32 {
        match self {
            Transport::Tcp => 16,
            Transport::Udp => 6,
        }
    }
}

/// How a packet is rejected.
#[derive(Debug, Clone, Copy)]
pub(super) enum Refusal {
    /// With a TCP reset.
    Reset,
    /// With an ICMP "port unreachable" message.
    Unreachable,
}

/// Writes the expressions of one rule.
pub(super) struct Expressions<'a>(pub(super) &'a mut Messages);

impl Expressions<'_> {
    fn expression(&mut self, name: &str, fill: impl FnOnce(&mut Messages)) {
        self.0.nest(1, |m| {
            m.text(1, name);
            m.nest(2, fill);
        });
    }

    fn meta(&mut self, key: Meta) {
        self.expression("meta", |m| {
            m.number(1, REGISTER);
            m.number(2, key as u32);
        });
    }

    fn compare(&mut self, operator: Compare, value: &[u8]) {
        self.expression("cmp", |m| {
            m.number(1, REGISTER);
            m.number(2, operator as u32);
            m.nest(3, |m| m.attribute(1, value));
        });
    }

    fn payload(&mut self, header: Header, offset: u32, length: u32) {
        self.payload_into(REGISTER, header, offset, length);
    }

    fn payload_into(&mut self, register: u32, header: Header, offset: u32, length: u32) {
        self.expression("payload", |m| {
            m.number(1, register);
            m.number(2, header as u32);
            m.number(3, offset);
            m.number(4, length);
        });
    }

    /// Matches packets with this source or destination address. `in_frame` is true if the rule sees Ethernet frames.
    pub(super) fn address(&mut self, end: End, address: IpAddr, in_frame: bool) {
        self.version(Version::from(address), in_frame);
        self.compare_address(end, Compare::Equal, address);
    }

    /// Like [`Expressions::address`], for the addresses from the first to the last.
    pub(super) fn address_range(&mut self, end: End, [first, last]: [IpAddr; 2], in_frame: bool) {
        self.version(Version::from(first), in_frame);
        self.compare_address(end, Compare::AtLeast, first);
        self.compare_address(end, Compare::AtMost, last);
    }

    /// Matches packets of any protocol whose source or destination port is from the first to the last.
    pub(super) fn port_range(&mut self, end: End, [first, last]: [u16; 2]) {
        self.payload(Header::Transport, port_offset(end), 2);
        self.compare(Compare::AtLeast, &first.to_be_bytes());
        self.compare(Compare::AtMost, &last.to_be_bytes());
    }

    /// Matches packets with another source or destination address. Their IP version must be that of the address.
    pub(super) fn other_address(&mut self, end: End, address: IpAddr) {
        self.compare_address(end, Compare::NotEqual, address);
    }

    /// Matches packets of this IP version whose TTL or hop limit is at most the default of any operating system.
    pub(super) fn usual_hop_limit(&mut self, version: Version) {
        self.payload(Header::Network, if matches!(version, Version::V4) { 8 } else { 7 }, 1);
        self.compare(Compare::AtMost, &[128]);
    }

    /// Matches packets of this IP version.
    pub(super) fn version(&mut self, version: Version, in_frame: bool) {
        let (protocol, family) = match version {
            Version::V4 => (0x0800_u16, 2),
            Version::V6 => (0x86dd, 10),
        };
        if in_frame {
            self.meta(Meta::Protocol);
            self.compare(Compare::Equal, &protocol.to_be_bytes());
        } else {
            self.meta(Meta::Family);
            self.compare(Compare::Equal, &[family]);
        }
    }

    fn compare_address(&mut self, end: End, operator: Compare, address: IpAddr) {
        let (offset, bytes) = address_field(end, address);
        self.payload(Header::Network, offset, bytes.len() as u32);
        self.compare(operator, &bytes);
    }

    /// Matches frames to this hardware address.
    pub(super) fn received_by(&mut self, hardware: Mac) {
        self.hardware(End::Destination, hardware);
    }

    /// Matches frames with this source or destination hardware address.
    pub(super) fn hardware(&mut self, end: End, hardware: Mac) {
        let offset = match end {
            End::Destination => 0,
            End::Source => 6,
        };
        self.payload(Header::Ethernet, offset, 6);
        self.compare(Compare::Equal, &hardware);
    }

    /// Matches multicast and broadcast frames.
    pub(super) fn group_frame(&mut self) {
        self.payload(Header::Ethernet, 0, 1);
        self.has_bits(1);
    }

    /// Matches multicast packets, except for those that manage groups and neighbours.
    pub(super) fn multicast(&mut self, version: Version) {
        let (offset, first_byte, management) = match version {
            Version::V4 => (16, 224, IGMP),
            Version::V6 => (24, 0xff, ICMPV6),
        };
        self.version(version, false);
        self.payload(Header::Network, offset, 1);
        self.compare(Compare::AtLeast, &[first_byte]);
        self.meta(Meta::Transport);
        self.compare(Compare::NotEqual, &[management]);
    }

    /// Matches either the ICMPv6 errors and echoes, or everything except ICMPv6.
    pub(super) fn icmpv6_data(&mut self, matches: bool) {
        self.meta(Meta::Transport);
        self.compare(if matches { Compare::Equal } else { Compare::NotEqual }, &[ICMPV6]);
        if matches {
            self.payload(Header::Transport, 0, 1);
            self.compare(Compare::Less, &[ICMPV6_MANAGEMENT]);
        }
    }

    /// Matches ARP or neighbour discovery from a floating address: one that is neither `assigned` nor link-local.
    /// `to`: only the frames for this neighbour.
    pub(super) fn announcement(
        &mut self,
        version: Version,
        assigned: &[IpAddr],
        to: Option<IpAddr>,
    ) {
        let assigned =
            assigned.iter().copied().filter(|address| Version::from(*address) == version);
        if version == Version::V6 {
            self.version(version, true);
            self.neighbour_discovery();
            assigned.for_each(|address| self.other_address(End::Source, address));
            self.payload(Header::Network, 8, 2);
            self.compare(Compare::NotEqual, &[0xfe, 0x80]);
            to.into_iter()
                .for_each(|to| self.compare_address(End::Destination, Compare::Equal, to));
            return;
        }
        // Read the frame itself: a raw socket may declare another protocol than it sends.
        self.payload(Header::Ethernet, 12, 2);
        self.compare(Compare::Equal, &ARP.to_be_bytes());
        let senders = assigned.map(|address| (ARP_SENDER, Compare::NotEqual, address));
        for (offset, operator, address) in
            senders.chain(to.map(|to| (ARP_TARGET, Compare::Equal, to)))
        {
            self.payload(Header::Ethernet, offset, 4);
            self.compare(operator, &address_field(End::Source, address).1);
        }
    }

    /// Marks a frame as addressed to this host, so that the kernel accepts it on any device.
    pub(super) fn receive(&mut self) {
        self.load(&[0]); // PACKET_HOST
        self.expression("meta", |m| {
            m.number(2, Meta::Receiver as u32);
            m.number(3, REGISTER);
        });
    }

    /// Matches packets of this protocol with this source or destination port.
    pub(super) fn port(&mut self, transport: Transport, end: End, port: u16) {
        self.transport(transport.number());
        self.payload(Header::Transport, port_offset(end), 2);
        self.compare(Compare::Equal, &port.to_be_bytes());
    }

    /// Matches packets of any protocol with this destination port, or with any other one.
    pub(super) fn destination_port(&mut self, port: u16, matches: bool) {
        self.payload(Header::Transport, port_offset(End::Destination), 2);
        self.compare(if matches { Compare::Equal } else { Compare::NotEqual }, &port.to_be_bytes());
    }

    /// Matches IPv6 neighbour discovery.
    pub(super) fn neighbour_discovery(&mut self) {
        self.transport(ICMPV6);
        self.payload(Header::Transport, 0, 1);
        self.compare(Compare::AtLeast, &[133]);
        self.compare(Compare::AtMost, &[137]);
    }

    /// Matches ICMP "destination unreachable" messages.
    pub(super) fn unreachable(&mut self, version: Version) {
        let (protocol, kind) = match version {
            Version::V4 => (ICMP, 3),
            Version::V6 => (ICMPV6, 1),
        };
        self.transport(protocol);
        self.payload(Header::Transport, 0, 1);
        self.compare(Compare::Equal, &[kind]);
    }

    pub(super) fn reset(&mut self) {
        self.transport(TCP);
        self.payload(Header::Transport, TCP_FLAGS, 1);
        self.has_bits(RST);
    }

    /// Matches if the loaded byte has one of these bits.
    fn has_bits(&mut self, bits: u8) {
        self.keep_bits(bits);
        self.compare(Compare::NotEqual, &[0]);
    }

    fn keep_bits(&mut self, bits: u8) {
        self.expression("bitwise", |m| {
            m.number(1, REGISTER);
            m.number(2, REGISTER);
            m.number(3, 1);
            m.nest(4, |m| m.attribute(1, &[bits]));
            m.nest(5, |m| m.attribute(1, &[0]));
        });
    }

    /// Matches only TCP, or everything except TCP.
    pub(super) fn tcp(&mut self, matches: bool) {
        self.meta(Meta::Transport);
        self.compare(if matches { Compare::Equal } else { Compare::NotEqual }, &[TCP]);
    }

    /// Matches packets that stay in this network namespace.
    pub(super) fn on_loopback(&mut self) {
        self.meta(Meta::OutputDevice);
        self.compare(Compare::Equal, &LOOPBACK.to_ne_bytes());
    }

    /// Matches packets that come from this network namespace.
    pub(super) fn arrived_on_loopback(&mut self) {
        self.meta(Meta::InputDevice);
        self.compare(Compare::Equal, &LOOPBACK.to_ne_bytes());
    }

    pub(super) fn transport(&mut self, protocol: u8) {
        self.meta(Meta::Transport);
        self.compare(Compare::Equal, &[protocol]);
    }

    pub(super) fn marked(&mut self, mark: u32) {
        self.meta(Meta::Mark);
        self.compare(Compare::Equal, &mark.to_ne_bytes());
    }

    /// Matches this share of packets, each at random and independently.
    pub(super) fn share(&mut self, fraction: f64) {
        if fraction >= 1.0 {
            return;
        }
        self.expression("numgen", |m| {
            m.number(1, REGISTER);
            m.number(2, SHARES);
            m.number(3, 1);
            m.number(4, 0);
        });
        // The kernel compares bytes in order, so the number must be big-endian.
        self.expression("byteorder", |m| {
            m.number(1, REGISTER);
            m.number(2, REGISTER);
            m.number(3, 1);
            m.number(4, 4);
            m.number(5, 4);
        });
        let bound = (fraction * f64::from(SHARES)).round() as u32;
        self.compare(Compare::Less, &bound.to_be_bytes());
    }

    /// Counts the packets that reach this expression.
    pub(super) fn count(&mut self) {
        self.expression("counter", |_| {});
    }

    pub(super) fn drop(&mut self) {
        self.verdict(0, None);
    }
    /// Drops an outgoing frame, and lets its sender believe that it has left. A plain drop is an error for the sender:
    /// TCP takes it for local congestion, gives up after 8 s, and does not count the keepalives that it has lost.
    pub(super) fn discard(&mut self) {
        self.forward(NO_DEVICE);
    }
    /// Accepts the packet and skips the remaining rules of this hook.
    pub(super) fn accept(&mut self) {
        self.verdict(1, None);
    }
    /// Runs the rules of another chain, then continues here.
    pub(super) fn jump(&mut self, chain: &str) {
        self.verdict(-3, Some(chain));
    }

    fn verdict(&mut self, code: i32, chain: Option<&str>) {
        self.expression("immediate", |m| {
            m.number(1, VERDICT);
            m.nest(2, |m| {
                m.nest(2, |m| {
                    m.attribute(1, &code.to_be_bytes());
                    if let Some(chain) = chain {
                        m.text(2, chain);
                    }
                });
            });
        });
    }

    /// Rejects the packet and notifies the sender.
    pub(super) fn refuse(&mut self, refusal: Refusal) {
        let (kind, code) = match refusal {
            Refusal::Reset => (1, 0),
            Refusal::Unreachable => (2, 1),
        };
        self.expression("reject", |m| {
            m.number(1, kind);
            m.attribute(2, &[code]);
        });
    }

    pub(super) fn mark(&mut self, mark: u32) {
        self.load(&mark.to_ne_bytes());
        self.expression("meta", |m| {
            m.number(2, Meta::Mark as u32);
            m.number(3, REGISTER);
        });
    }

    /// Sends the frame out of this device instead.
    pub(super) fn forward(&mut self, device: u32) {
        self.load(&device.to_ne_bytes());
        self.expression("fwd", |m| m.number(1, REGISTER));
    }

    fn load(&mut self, value: &[u8]) {
        self.load_into(REGISTER, value);
    }

    pub(super) fn load_into(&mut self, register: u32, value: &[u8]) {
        self.expression("immediate", |m| {
            m.number(1, register);
            m.nest(2, |m| m.attribute(1, value));
        });
    }
}

/// Returns the offset of an address in its header, and its bytes.
fn address_field(end: End, address: IpAddr) -> (u32, Vec<u8>) {
    let ([source, destination], bytes) = match address {
        IpAddr::V4(v4) => ([12, 16], v4.octets().to_vec()),
        IpAddr::V6(v6) => ([8, 24], v6.octets().to_vec()),
    };
    match end {
        End::Source => (source, bytes),
        End::Destination => (destination, bytes),
    }
}

/// Returns the offset of a port, which is the same for TCP and UDP.
fn port_offset(end: End) -> u32 {
    match end {
        End::Source => 0,
        End::Destination => 2,
    }
}
