//! An nf_tables transaction: the kernel applies all of it or none.

use crate::network::netlink::{APPEND, CREATE, EXCLUSIVE, Messages, REQUEST};

use super::expression::Expressions;

const SUBSYSTEM: u16 = 10;
const BEGIN: u16 = 16;
const END: u16 = 17;
const NEW_TABLE: u16 = 0;
const NEW_CHAIN: u16 = 3;
const NEW_RULE: u16 = 6;
pub(super) const GET_RULE: u16 = 7;
const DELETE_RULE: u16 = 8;
const NEW_SET: u16 = 9;
pub(super) const GET_ELEMENTS: u16 = 13;
const DELETE_ELEMENTS: u16 = 14;

/// The kernel deletes the table when the socket that created it closes, and no other process can modify it
/// (`NFT_TABLE_F_OWNER`).
const OWNED: u32 = 0x2;
/// Rules can add to the set (`NFT_SET_EVAL`).
const DYNAMIC: u32 = 0x20;
const ACCEPT: u32 = 1;
/// Priority before other rules, which then see only the packets that a real network would have delivered.
const EARLY: i32 = -500;
/// Priority before connection tracking, and therefore before address translation.
const UNTRACKED: i32 = -300;
/// Priority just before the usual translations of destinations.
const TRANSLATING: i32 = -101;

/// Which packets a table sees.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Table {
    /// Frames that a device receives and sends.
    Device,
    /// IPv4 and IPv6 packets that the node itself receives and sends.
    Internet,
}

impl Table {
    pub(super) const NAME: &str = "firedrill";

    fn family(self) -> u8 {
        match self {
            Table::Device => 5,
            Table::Internet => 1,
        }
    }
}

/// Where a chain is attached.
#[derive(Debug, Clone, Copy)]
pub(super) enum Hook<'a> {
    /// Frames that a device receives.
    Ingress(&'a str),
    /// Frames that a device sends.
    Egress(&'a str),
    /// Packets that arrive, whatever their destination.
    Prerouting,
    /// Packets to the node itself.
    Input,
    /// Packets from the node itself.
    Output,
    /// Like `Input`, before those chains.
    FirstInput,
    /// Like `Output`, before those chains.
    FirstOutput,
    /// Packets from the node itself, after all `Output` chains. The kernel routes a packet again if a rule changes
    /// its destination.
    Reroute,
    /// Like `Reroute`, after those chains.
    RerouteLast,
    /// The first packet of each connection from the node itself, to translate its address.
    Translate,
    /// The same for each connection to the node.
    TranslateInput,
}

/// The fixed part of a message: the address family and the resource ID.
pub(super) fn header(table: Option<Table>) -> [u8; 4] {
    match table {
        Some(table) => [table.family(), 0, 0, 0],
        None => [0, 0, 0, SUBSYSTEM as u8],
    }
}

pub(super) fn kind(message_type: u16) -> u16 {
    SUBSYSTEM << 8 | message_type
}

/// A transaction under construction.
pub(super) struct Batch {
    messages: Messages,
}

impl Batch {
    pub(super) fn begin(mut messages: Messages) -> Batch {
        messages.message(BEGIN, REQUEST, &header(None));
        Batch { messages }
    }

    fn message(&mut self, message_type: u16, flags: u16, table: Table) -> &mut Messages {
        self.messages.message(kind(message_type), REQUEST | flags, &header(Some(table)));
        &mut self.messages
    }

    /// Creates a table. Fails if it exists.
    pub(super) fn table(&mut self, table: Table) {
        let m = self.message(NEW_TABLE, CREATE | EXCLUSIVE, table);
        m.text(1, Table::NAME);
        m.number(2, OWNED);
    }

    /// Creates a chain if it does not exist, and deletes all its rules.
    pub(super) fn empty_chain(&mut self, table: Table, name: &str, hook: Option<Hook>) {
        let m = self.message(NEW_CHAIN, CREATE, table);
        m.text(1, Table::NAME);
        m.text(3, name);
        if let Some(hook) = hook {
            let (number, device) = match hook {
                Hook::Ingress(device) => (0, Some(device)),
                Hook::Egress(device) => (1, Some(device)),
                Hook::Input | Hook::FirstInput => (1, None),
                Hook::Prerouting | Hook::TranslateInput => (0, None),
                _ => (3, None),
            };
            let (priority, kind) = match hook {
                Hook::Reroute => (UNTRACKED, "route"),
                Hook::RerouteLast => (UNTRACKED + 1, "route"),
                Hook::Translate | Hook::TranslateInput => (TRANSLATING, "nat"),
                Hook::FirstInput | Hook::FirstOutput => (EARLY - 1, "filter"),
                _ => (EARLY, "filter"),
            };
            m.nest(4, |m| {
                m.number(1, number);
                m.number(2, priority.cast_unsigned());
                if let Some(device) = device {
                    m.text(3, device);
                }
            });
            m.number(5, ACCEPT);
            m.text(7, kind);
        }
        let m = self.message(DELETE_RULE, 0, table);
        m.text(1, Table::NAME);
        m.text(2, name);
    }

    /// Creates a set to which rules add at most `size` keys. `types`: the parts of a key, as `nft` numbers them.
    pub(super) fn set(&mut self, table: Table, name: &str, types: &[u32], length: u32, size: u32) {
        let m = self.message(NEW_SET, CREATE, table);
        m.text(1, Table::NAME);
        m.text(2, name);
        m.number(3, DYNAMIC);
        m.number(4, types.iter().fold(0, |all, part| all << 6 | part));
        m.number(5, length);
        m.nest(9, |m| m.number(1, size));
        m.number(10, length); // any number that differs between the sets of a transaction
    }

    /// Deletes all keys of a set.
    pub(super) fn empty_set(&mut self, table: Table, name: &str) {
        let m = self.message(DELETE_ELEMENTS, 0, table);
        m.text(1, Table::NAME);
        m.text(2, name);
    }

    /// Appends a rule to a chain; the kernel returns `comment` when it lists the rule.
    pub(super) fn rule(
        &mut self,
        table: Table,
        chain: &str,
        comment: &str,
        fill: impl FnOnce(&mut Expressions),
    ) {
        let m = self.message(NEW_RULE, CREATE | APPEND, table);
        m.text(1, Table::NAME);
        m.text(2, chain);
        m.nest(4, |m| fill(&mut Expressions(m)));
        if !comment.is_empty() {
            m.attribute(7, &encode_comment(comment));
        }
    }

    pub(super) fn end(mut self) -> Messages {
        // The kernel reports errors in any case. Some hundred acknowledgements would overflow the socket's buffer.
        self.messages.request_acknowledgement();
        self.messages.message(END, REQUEST, &header(None));
        self.messages
    }
}

/// Encodes a rule comment in the format that `nft` reads: type, length, null-terminated text.
fn encode_comment(text: &str) -> Vec<u8> {
    let mut bytes = vec![0, text.len() as u8 + 1];
    bytes.extend(text.as_bytes());
    bytes.push(0);
    bytes
}

/// Decodes a comment written by [`encode_comment`].
pub(super) fn decode_comment(bytes: &[u8]) -> Option<&str> {
    std::str::from_utf8(bytes.get(2..)?.strip_suffix(b"\0")?).ok()
}
