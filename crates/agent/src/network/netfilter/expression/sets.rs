//! The expressions that build the key of a set in consecutive registers, and use it.

use super::{Compare, End, Expressions, Header, TCP, TCP_FLAGS, UDP, Version, port_offset};

impl Expressions<'_> {
    /// Loads the source or destination address.
    pub(in super::super) fn load_address(&mut self, end: End, version: Version, register: u32) {
        let (offset, bytes) = super::address_field(
            end,
            match version {
                Version::V4 => [0; 4].into(),
                Version::V6 => [0_u8; 16].into(),
            },
        );
        self.payload_into(register, Header::Network, offset, bytes.len() as u32);
    }

    /// Loads the source or destination port.
    pub(in super::super) fn load_port(&mut self, end: End, register: u32) {
        self.payload_into(register, Header::Transport, port_offset(end), 2);
    }

    pub(in super::super) fn load_tcp_flags(&mut self, register: u32) {
        self.payload_into(register, Header::Transport, TCP_FLAGS, 1);
    }

    /// Matches TCP packets that have exactly `flags` of those in `mask`.
    pub(in super::super) fn tcp_flags(&mut self, mask: u8, flags: u8) {
        self.transport(TCP);
        self.payload(Header::Transport, TCP_FLAGS, 1);
        self.keep_bits(mask);
        self.compare(Compare::Equal, &[flags]);
    }

    /// Matches datagrams with a lower source or destination port.
    pub(in super::super) fn udp_port_below(&mut self, end: End, port: u16) {
        self.transport(UDP);
        self.payload(Header::Transport, port_offset(end), 2);
        self.compare(Compare::Less, &port.to_be_bytes());
    }

    /// Matches if the set has the key that starts in this register.
    pub(in super::super) fn in_set(&mut self, set: &str, register: u32) {
        self.expression("lookup", |m| {
            m.text(1, set);
            m.number(2, register);
        });
    }

    /// Adds the key that starts in this register to the set. `counts`: also counts the packet for that key.
    pub(in super::super) fn add_to_set(&mut self, set: &str, register: u32, counts: bool) {
        self.expression("dynset", |m| {
            m.text(1, set);
            m.number(3, 0);
            m.number(4, register);
            if counts {
                m.nest(7, |m| {
                    m.text(1, "counter");
                    m.nest(2, |_| {});
                });
            }
        });
    }
}
