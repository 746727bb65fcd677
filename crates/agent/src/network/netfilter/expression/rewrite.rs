//! The expressions that change the headers of packets.

use std::net::IpAddr;

use super::{
    End, Expressions, Header, LOOPBACK, REGISTER, TCP_FLAGS, Transport, address_field, port_offset,
};

/// Offset of the checksum in an IPv4 header.
const IPV4_CHECKSUM: u32 = 10;

impl Expressions<'_> {
    /// Rewrites the source or destination address of a packet; the family must match.
    pub(in super::super) fn set_address(&mut self, end: End, address: IpAddr) {
        let (offset, bytes) = address_field(end, address);
        // The IPv6 header has no checksum, but the transport checksum covers its addresses.
        let checksum = address.is_ipv4().then_some(IPV4_CHECKSUM);
        self.set_payload(Header::Network, offset, &bytes, checksum);
    }

    /// Rewrites the source or destination port of a packet of this protocol.
    pub(in super::super) fn set_port(&mut self, transport: Transport, end: End, port: u16) {
        let checksum = Some(transport.checksum());
        self.set_payload(Header::Transport, port_offset(end), &port.to_be_bytes(), checksum);
    }

    /// Replaces the flags of a TCP segment that this node sends. The kernel computes its checksum later.
    pub(in super::super) fn set_tcp_flags(&mut self, flags: u8) {
        self.set_payload(Header::Transport, TCP_FLAGS, &[flags], None);
    }

    /// Replaces the sequence number of a TCP segment that this node sends.
    pub(in super::super) fn set_tcp_sequence(&mut self, sequence: u32) {
        const OFFSET: u32 = 4;
        self.set_payload(Header::Transport, OFFSET, &sequence.to_be_bytes(), None);
    }

    /// Lets the node itself receive an outgoing frame, at its loopback device.
    pub(in super::super) fn turn_back(&mut self) {
        self.set_payload(Header::Ethernet, 0, &[0; 6], None);
        self.forward(LOOPBACK);
    }

    fn set_payload(&mut self, header: Header, offset: u32, value: &[u8], checksum: Option<u32>) {
        self.load(value);
        self.expression("payload", |m| {
            m.number(5, REGISTER);
            m.number(2, header as u32);
            m.number(3, offset);
            m.number(4, value.len() as u32);
            m.number(6, u32::from(checksum.is_some()));
            m.number(7, checksum.unwrap_or(0));
            // Update the transport checksum too: its pseudo-header contains the addresses.
            m.number(8, u32::from(matches!(header, Header::Network)));
        });
    }

    /// Disables connection tracking for the packet, and therefore address translation.
    pub(in super::super) fn untracked(&mut self) {
        self.expression("notrack", |_| {});
    }

    /// Sends the whole connection to this port of the loopback address.
    pub(in super::super) fn redirect(&mut self, port: u16) {
        self.load(&port.to_be_bytes());
        self.expression("redir", |m| m.number(1, REGISTER));
    }
}
