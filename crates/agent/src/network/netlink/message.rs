//! Writes netlink messages: a header, a body, and attributes, which can be nested.

use super::{ACK, DUMP};

/// Flag of an attribute that contains other attributes.
const NESTED: u16 = 0x8000;
const HEADER: usize = 16;
/// Offset of the flags in the header.
const FLAGS: usize = 6;

/// One or more messages with consecutive sequence numbers.
#[derive(Debug)]
pub(in crate::network) struct Messages {
    bytes: Vec<u8>,
    sequence: u32,
    /// Sequence number of the last message that the kernel answers.
    last_answered: u32,
    /// Offset of the message under construction.
    message: Option<usize>,
}

impl Messages {
    pub(super) fn after(sequence: u32) -> Messages {
        Messages { bytes: vec![], sequence, last_answered: sequence, message: None }
    }

    /// Begins a message; `body` is the fixed part between the header and the attributes.
    pub(in crate::network) fn message(&mut self, kind: u16, flags: u16, body: &[u8]) {
        self.close();
        self.message = Some(self.bytes.len());
        self.sequence = self.sequence.wrapping_add(1);
        if flags & (ACK | DUMP) != 0 {
            self.last_answered = self.sequence;
        }
        self.bytes.extend(0u32.to_ne_bytes());
        self.bytes.extend(kind.to_ne_bytes());
        self.bytes.extend(flags.to_ne_bytes());
        self.bytes.extend(self.sequence.to_ne_bytes());
        self.bytes.extend(0u32.to_ne_bytes());
        self.bytes.extend(body);
        self.pad();
    }

    /// Adds the flag [`ACK`] to the message under construction.
    pub(in crate::network) fn request_acknowledgement(&mut self) {
        let Some(at) = self.message.map(|at| at + FLAGS) else { return };
        let flags = self.bytes.get(at..).and_then(|rest| rest.first_chunk().copied());
        self.put(at, &(flags.map_or(0, u16::from_ne_bytes) | ACK).to_ne_bytes());
        self.last_answered = self.sequence;
    }

    pub(in crate::network) fn attribute(&mut self, kind: u16, value: &[u8]) {
        let at = self.begin(kind);
        self.bytes.extend(value);
        self.end(at);
    }

    /// Appends a null-terminated text attribute.
    pub(in crate::network) fn text(&mut self, kind: u16, value: &str) {
        let at = self.begin(kind);
        self.bytes.extend(value.as_bytes());
        self.bytes.push(0);
        self.end(at);
    }

    /// Appends raw bytes: the fixed part of an attribute that also contains nested ones.
    pub(in crate::network) fn raw(&mut self, value: &[u8]) {
        self.bytes.extend(value);
        self.pad();
    }

    /// Appends a big-endian number, as nf_tables expects.
    pub(in crate::network) fn number(&mut self, kind: u16, value: u32) {
        self.attribute(kind, &value.to_be_bytes());
    }

    /// Appends an attribute with nested attributes.
    pub(in crate::network) fn nest(&mut self, kind: u16, fill: impl FnOnce(&mut Messages)) {
        let at = self.begin(kind | NESTED);
        fill(self);
        self.end(at);
    }

    /// Returns the bytes, the last sequence number, and the last one that the kernel answers.
    pub(super) fn finish(mut self) -> (Vec<u8>, u32, u32) {
        self.close();
        (self.bytes, self.sequence, self.last_answered)
    }

    fn begin(&mut self, kind: u16) -> usize {
        let at = self.bytes.len();
        self.bytes.extend(0u16.to_ne_bytes());
        self.bytes.extend(kind.to_ne_bytes());
        at
    }

    /// Writes the attribute's length, which excludes the padding.
    fn end(&mut self, at: usize) {
        let length = (self.bytes.len() - at) as u16;
        self.put(at, &length.to_ne_bytes());
        self.pad();
    }

    fn close(&mut self) {
        if let Some(at) = self.message.take() {
            let length = (self.bytes.len() - at).max(HEADER) as u32;
            self.put(at, &length.to_ne_bytes());
        }
    }

    fn put(&mut self, at: usize, value: &[u8]) {
        if let Some(place) = self.bytes.get_mut(at..at + value.len()) {
            place.copy_from_slice(value);
        }
    }

    fn pad(&mut self) {
        self.bytes.resize(self.bytes.len().next_multiple_of(4), 0);
    }
}
