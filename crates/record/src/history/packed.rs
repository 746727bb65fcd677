//! Opens the text of a history and decompresses Zstandard (RFC 8878) and gzip (RFC 1952).
//!
//! Compressed text is limited to [`MAX_RATIO`] times the file size, or to [`ALWAYS_ALLOWED_BYTES`] if that is more,
//! because a few kilobytes could expand to any size. Uncompressed text has no limit.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::Path;

use super::encoding::{Text, to_utf8};
use super::error::DecodeError;

/// The maximum compression ratio. Typical histories compress to a twentieth; with long lists as replies, to a few
/// hundredths at the least.
const MAX_RATIO: u64 = 200;

/// The number of decompressed bytes that are always allowed.
const ALWAYS_ALLOWED_BYTES: u64 = 256 << 20;

/// The maximum buffer size. Small files use a buffer slightly larger than the file, so that one read finds the end.
const MAX_BUFFER: usize = 1 << 18;

/// Opens the text of a file.
pub fn open(path: &Path) -> io::Result<Text> {
    let file = File::open(path)?;
    let length = file.metadata()?.len();
    let remaining = length.saturating_mul(MAX_RATIO).max(ALWAYS_ALLOWED_BYTES);
    let buffer = usize::try_from(length).map_or(MAX_BUFFER, |length| MAX_BUFFER.min(length + 4096));
    let mut file = BufReader::with_capacity(buffer, file);
    let magic = file.fill_buf()?;
    match magic {
        [0x28, 0xb5, 0x2f, 0xfd, ..] => to_utf8(limited(zstd(file)?, remaining)),
        [0x1f, 0x8b, ..] => to_utf8(limited(flate2::bufread::MultiGzDecoder::new(file), remaining)),
        _ => to_utf8(file),
    }
}

#[cfg(feature = "zstd")]
fn zstd(file: BufReader<File>) -> io::Result<impl Read + Send> {
    zstd::Decoder::with_buffer(file)
}

#[cfg(not(feature = "zstd"))]
fn zstd(_: BufReader<File>) -> io::Result<io::Empty> {
    Err(io::Error::other(DecodeError::ZstdUnsupported))
}

fn limited<R: Read + Send>(text: R, remaining: u64) -> BufReader<LimitedReader<R>> {
    BufReader::with_capacity(MAX_BUFFER, LimitedReader { text, remaining })
}

/// A reader that fails if the text exceeds its limit.
struct LimitedReader<R> {
    text: R,
    remaining: u64,
}

impl<R: Read> Read for LimitedReader<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let read = self.text.read(into)?;
        match self.remaining.checked_sub(read as u64) {
            Some(remaining) => {
                self.remaining = remaining;
                Ok(read)
            }
            None => Err(io::Error::other(DecodeError::CompressionRatio { max: MAX_RATIO })),
        }
    }
}
