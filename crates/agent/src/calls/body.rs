//! Finds the end of a body of HTTP/1 (RFC 9112, section 6).

use std::io;

/// What remains of a body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Body {
    /// This many bytes.
    Length(u64),
    /// All bytes until the connection ends.
    UntilClose,
    /// The line with the size of a chunk: the size so far, and whether its digits have ended.
    ChunkSize(u64, bool),
    /// This many bytes of a chunk.
    Chunk(u64),
    /// The line break after a chunk.
    ChunkEnd,
    /// The trailers: whether the current line is empty so far.
    Trailers(bool),
}

impl Body {
    pub const NONE: Body = Body::Length(0);

    /// The body that headers announce. `None`: they announce none. `header` takes a name in lower case.
    pub fn announced<'a>(header: impl Fn(&str) -> Option<&'a [u8]>) -> Option<Body> {
        if let Some(codings) = header("transfer-encoding") {
            let is_chunked = codings.trim_ascii().to_ascii_lowercase().ends_with(b"chunked");
            return Some(if is_chunked { Body::ChunkSize(0, false) } else { Body::UntilClose });
        }
        let length = std::str::from_utf8(header("content-length")?).ok();
        let length = length.and_then(|text| text.split(',').next()?.trim().parse().ok());
        Some(length.map_or(Body::UntilClose, Body::Length))
    }

    /// Reads the next bytes, and passes the content to `on_data`. Returns how many belong to the body.
    pub fn advance(&mut self, bytes: &[u8], mut on_data: impl FnMut(&[u8])) -> io::Result<usize> {
        let mut at = 0;
        while let (Some(byte), false) = (bytes.get(at), *self == Body::NONE) {
            let mut take = |limit: u64| {
                let length = limit.min((bytes.len() - at) as u64);
                on_data(&bytes[at..][..length as usize]);
                (length as usize, limit - length)
            };
            let (length, next) = match (*self, byte, char::from(*byte).to_digit(16)) {
                (Body::Length(limit), ..) => {
                    let (length, left) = take(limit);
                    (length, Body::Length(left))
                }
                (Body::UntilClose, ..) => (take(u64::MAX).0, Body::UntilClose),
                (Body::Chunk(limit), ..) => {
                    let (length, left) = take(limit);
                    (length, if left == 0 { Body::ChunkEnd } else { Body::Chunk(left) })
                }
                (Body::ChunkSize(0, _), b'\n', _) => (1, Body::Trailers(true)),
                (Body::ChunkSize(size, _), b'\n', _) => (1, Body::Chunk(size)),
                (Body::ChunkSize(size, false), _, Some(digit)) => {
                    let size = size.checked_mul(16).ok_or(io::ErrorKind::InvalidData)?;
                    (1, Body::ChunkSize(size + u64::from(digit), false))
                }
                (Body::ChunkSize(size, _), ..) => (1, Body::ChunkSize(size, true)),
                (Body::ChunkEnd, b'\n', _) => (1, Body::ChunkSize(0, false)),
                (Body::Trailers(true), b'\n', _) => (1, Body::NONE),
                (Body::ChunkEnd, ..) | (Body::Trailers(_), b'\r', _) => (1, *self),
                (Body::Trailers(_), byte, _) => (1, Body::Trailers(*byte == b'\n')),
            };
            at += length;
            *self = next;
        }
        Ok(at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chunked_body_ends_at_the_same_byte_in_parts_of_any_size() {
        let body = b"2;a=f\r\nab\r\nA\r\n0\r\n\r\n56789\r\n0\r\nSum: 1\r\n\r\n";
        let bytes = [&body[..], b"GET /"].concat();
        for size in 1..bytes.len() {
            let mut state = Body::ChunkSize(0, false);
            let mut content = vec![];
            let read = |part| state.advance(part, |data| content.extend_from_slice(data)).unwrap();
            assert_eq!(bytes.chunks(size).map(read).sum::<usize>(), body.len());
            assert_eq!((state, &content[..]), (Body::NONE, &b"ab0\r\n\r\n56789"[..]));
        }
    }
}
