//! Parses netlink messages. Parsing always terminates and never reads past the input, whatever the bytes are.

use std::io;

const HEADER: usize = 16;
const KIND: u16 = 0x3fff;

#[derive(Debug, Clone, Copy)]
pub(in crate::network) struct Reply<'a> {
    pub(in crate::network) kind: u16,
    /// Sequence number of the request.
    pub(super) sequence: u32,
    /// Everything after the header.
    pub(in crate::network) body: &'a [u8],
}

impl<'a> Reply<'a> {
    /// Returns the error in an error message; `None` is an acknowledgement.
    pub(super) fn error(&self) -> Option<io::Error> {
        match number(self.body, 0).map(u32::cast_signed) {
            Some(0) => None,
            Some(code) => Some(io::Error::from_raw_os_error(code.saturating_neg())),
            None => Some(io::ErrorKind::InvalidData.into()),
        }
    }

    /// Returns the attributes after a fixed part of this length.
    pub(in crate::network) fn attributes(&self, fixed: usize) -> Attributes<'a> {
        Attributes(self.body.get(fixed..).unwrap_or_default())
    }
}

#[derive(Debug, Clone, Copy)]
pub(in crate::network) struct Attributes<'a>(pub(in crate::network) &'a [u8]);

impl<'a> Attributes<'a> {
    /// Returns the first attribute of this type.
    pub(in crate::network) fn get(self, kind: u16) -> Option<&'a [u8]> {
        self.into_iter().find(|(k, _)| *k == kind).map(|(_, value)| value)
    }
    /// Returns the first attribute of this type as text, without the null terminator.
    pub(in crate::network) fn text(self, kind: u16) -> Option<&'a str> {
        let bytes = self.get(kind)?;
        std::str::from_utf8(bytes.strip_suffix(b"\0").unwrap_or(bytes)).ok()
    }
    /// Returns the attributes nested in the first attribute of this type.
    pub(in crate::network) fn nested(self, kind: u16) -> Option<Attributes<'a>> {
        self.get(kind).map(Attributes)
    }
}

impl<'a> IntoIterator for Attributes<'a> {
    type Item = (u16, &'a [u8]);
    type IntoIter = AttributeIter<'a>;
    fn into_iter(self) -> AttributeIter<'a> {
        AttributeIter(self.0)
    }
}

#[derive(Debug)]
pub(in crate::network) struct AttributeIter<'a>(&'a [u8]);

impl<'a> Iterator for AttributeIter<'a> {
    type Item = (u16, &'a [u8]);
    fn next(&mut self) -> Option<(u16, &'a [u8])> {
        let length = usize::from(read_u16(self.0, 0)?);
        let kind = read_u16(self.0, 2)? & KIND;
        let value = self.0.get(4..length)?;
        self.0 = self.0.get(length.next_multiple_of(4)..).unwrap_or_default();
        Some((kind, value))
    }
}

/// Iterates over the messages in a received buffer.
pub(super) fn replies(mut bytes: &[u8]) -> impl Iterator<Item = Reply<'_>> {
    std::iter::from_fn(move || {
        let length = number(bytes, 0)? as usize;
        let kind = read_u16(bytes, 4)?;
        let sequence = number(bytes, 8)?;
        let body = bytes.get(HEADER..length)?;
        bytes = bytes.get(length.next_multiple_of(4)..).unwrap_or_default();
        Some(Reply { kind, sequence, body })
    })
}

/// Reads a native-endian number.
pub(in crate::network) fn number(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_ne_bytes(bytes.get(at..at + 4)?.try_into().ok()?))
}

fn read_u16(bytes: &[u8], at: usize) -> Option<u16> {
    Some(u16::from_ne_bytes(bytes.get(at..at + 2)?.try_into().ok()?))
}
