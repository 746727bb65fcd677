//! Reads and writes the frames of HTTP/2 (RFC 9113, section 6). It checks only what it needs to forward them.
//!
//! Compressed headers depend on earlier ones, which a fault may hold back or drop. So it writes them uncompressed.

use std::io;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use loona_hpack::Decoder;
use loona_hpack::encoder::encode_integer;

/// The types of frames.
pub const DATA: u8 = 0;
pub const HEADERS: u8 = 1;
pub const RST_STREAM: u8 = 3;
pub const SETTINGS: u8 = 4;
pub const PUSH_PROMISE: u8 = 5;
pub const PING: u8 = 6;
pub const GOAWAY: u8 = 7;
pub const WINDOW_UPDATE: u8 = 8;
const CONTINUATION: u8 = 9;

/// Their flags.
pub const END_STREAM: u8 = 1;
pub const ACK: u8 = 1;
const END_HEADERS: u8 = 4;
const PADDED: u8 = 8;
const PRIORITY: u8 = 0x20;

/// The codes of `RST_STREAM`.
pub const NO_ERROR: u32 = 0;
pub const INTERNAL_ERROR: u32 = 2;
pub const REFUSED_STREAM: u32 = 7;
pub const CANCEL: u32 = 8;

/// The window of a connection or a stream at its start.
pub const INITIAL_WINDOW: usize = 65_535;
/// The size of a payload that each peer accepts.
pub const PAYLOAD_MAX: usize = 16_384;
/// The length of a frame without its payload.
const HEAD: usize = 9;
/// The limit for the headers of a message. It is that of gRPC for Go, the highest usual one.
const HEADERS_MAX: usize = 16 << 20;
/// Sets the receiver's table of headers to size 0, which meets each limit that it may announce (RFC 7541, section 6.3).
const NO_TABLE: u8 = 0x20;

/// A frame, with its continuations.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Frame {
    pub kind: u8,
    pub flags: u8,
    pub stream: u32,
    /// Without headers and padding.
    pub payload: Bytes,
    pub headers: Vec<(Vec<u8>, Vec<u8>)>,
    /// The bytes of padding that it had.
    pub padding: usize,
}

impl Frame {
    /// A frame whose payload is one number.
    pub fn with_number(kind: u8, stream: u32, number: u32) -> Frame {
        let payload = Bytes::copy_from_slice(&number.to_be_bytes());
        Frame { kind, stream, payload, ..Frame::default() }
    }

    /// The number at the start of its payload.
    pub fn number(&self) -> u32 {
        self.payload.first_chunk().map_or(0, |bytes| u32::from_be_bytes(*bytes) & u32::MAX >> 1)
    }

    pub fn header(&self, name: &str) -> Option<&[u8]> {
        self.headers.iter().find(|(own, _)| own == name.as_bytes()).map(|(_, value)| &value[..])
    }

    pub fn text(&self, name: &str) -> Option<String> {
        Some(String::from_utf8_lossy(self.header(name)?).into())
    }

    pub fn ends_message(&self) -> bool {
        matches!(self.kind, DATA | HEADERS) && self.flags & END_STREAM != 0
    }

    /// How much of a window it takes.
    pub fn cost(&self) -> usize {
        if self.kind == DATA { self.payload.len() } else { 0 }
    }

    /// Removes the first bytes of its data, and returns them as a frame.
    pub fn split_to(&mut self, length: usize) -> Frame {
        Frame { stream: self.stream, payload: self.payload.split_to(length), ..Frame::default() }
    }
}

/// Reads the frames of one sender.
#[derive(Default)]
pub struct FrameReader {
    decoder: Decoder<'static>,
    /// A frame whose headers continue, with those so far.
    partial: Option<(Frame, Vec<u8>)>,
}

impl FrameReader {
    /// Removes the next frame from the buffer. `None`: it is not complete.
    pub fn next(&mut self, buffer: &mut BytesMut) -> io::Result<Option<Frame>> {
        let invalid = io::ErrorKind::InvalidData;
        while let Some(mut frame) = split_frame(buffer) {
            if matches!(frame.kind, DATA | HEADERS | PUSH_PROMISE) && frame.flags & PADDED != 0 {
                let length = usize::from(frame.payload.try_get_u8().map_err(|_| invalid)?);
                frame.payload.truncate(frame.payload.len().checked_sub(length).ok_or(invalid)?);
                frame.flags &= !PADDED;
                frame.padding = length + 1;
            }
            let start = match (frame.kind, self.partial.is_some()) {
                (HEADERS, false) if frame.flags & PRIORITY != 0 => 5,
                (HEADERS, false) | (CONTINUATION, true) => 0,
                (PUSH_PROMISE, false) => 4,
                (_, false) => return Ok(Some(frame)),
                (_, true) => return Err(invalid.into()),
            };
            let part = frame.payload.split_off(start.min(frame.payload.len()));
            let is_complete = frame.flags & END_HEADERS != 0;
            let (_, block) = self.partial.get_or_insert((frame, vec![]));
            block.extend_from_slice(&part);
            if block.len() > HEADERS_MAX {
                return Err(invalid.into());
            }
            if let Some((frame, block)) = self.partial.take_if(|_| is_complete) {
                let headers = self.decoder.decode(&block).map_err(|_| invalid)?;
                return Ok(Some(Frame { headers, flags: frame.flags & !END_HEADERS, ..frame }));
            }
        }
        Ok(None)
    }
}

fn split_frame(buffer: &mut BytesMut) -> Option<Frame> {
    let mut head = buffer.get(..HEAD)?;
    let length = HEAD + head.get_uint(3) as usize;
    let kind = head.get_u8();
    let flags = head.get_u8();
    let stream = head.get_u32() & u32::MAX >> 1;
    let payload =
        (buffer.len() >= length).then(|| buffer.split_to(length).freeze().slice(HEAD..))?;
    Some(Frame { kind, flags, stream, payload, ..Frame::default() })
}

/// Writes the frames for one receiver.
#[derive(Default)]
pub struct FrameWriter {
    pub bytes: BytesMut,
    has_written_headers: bool,
}

impl FrameWriter {
    pub fn write(&mut self, frame: &Frame) {
        if !matches!(frame.kind, HEADERS | PUSH_PROMISE) {
            return self.put((frame.kind, frame.flags), frame.stream, &frame.payload);
        }
        let mut block = frame.payload.to_vec();
        block.extend((!std::mem::replace(&mut self.has_written_headers, true)).then_some(NO_TABLE));
        for (name, value) in &frame.headers {
            block.push(0); // a literal with a new name, which no table keeps
            for text in [name, value] {
                block.extend(encode_integer(text.len(), 7).iter().chain(text));
            }
        }
        let mut rest = &block[..];
        let mut head = (frame.kind, frame.flags);
        while let Some(part) = rest.split_off(..PAYLOAD_MAX) {
            self.put(std::mem::replace(&mut head, (CONTINUATION, 0)), frame.stream, part);
        }
        self.put((head.0, head.1 | END_HEADERS), frame.stream, rest);
    }

    fn put(&mut self, (kind, flags): (u8, u8), stream: u32, payload: &[u8]) {
        self.bytes.put_uint(payload.len() as u64, 3);
        self.bytes.put_slice(&[kind, flags]);
        self.bytes.put_u32(stream);
        self.bytes.put_slice(payload);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn long_headers_continue_in_further_frames() {
        let headers = vec![(b"cookie".to_vec(), vec![b'x'; 40_000])];
        let frame =
            Frame { kind: HEADERS, flags: END_STREAM, stream: 3, headers, ..Frame::default() };
        let mut writer = FrameWriter::default();
        let mut reader = FrameReader::default();
        writer.write(&frame);
        let mut buffer = writer.bytes.split_to(20_000);
        assert_eq!(reader.next(&mut buffer).unwrap(), None);
        buffer.unsplit(writer.bytes);
        assert_eq!(reader.next(&mut buffer).unwrap(), Some(frame));
    }

    proptest! {
        #[test]
        fn any_frame_is_read_or_refused(kind in 0..10_u8, flags: u8, payload: Vec<u8>) {
            let mut writer = FrameWriter::default();
            writer.put((kind, flags), 1, &payload);
            let _ = FrameReader::default().next(&mut writer.bytes);
            prop_assert!(writer.bytes.is_empty());
        }
    }
}
