//! Decodes text files in the encodings that editors and shells write: UTF-8 with or without a byte-order mark, and
//! UTF-16. Without a mark, UTF-16 is detected by its first character, which is from ASCII in all formats that firedrill
//! reads. Other encodings are not detected.

use std::io::{self, BufRead, Cursor, Read};
use std::path::Path;

use super::error::Malformed;
use super::message;

/// Decompressed text in UTF-8.
pub(super) type Text = Box<dyn BufRead + Send>;

/// Converts text to UTF-8 without a byte-order mark. Loads UTF-16 completely into memory.
pub(super) fn to_utf8(mut text: impl BufRead + Send + 'static) -> io::Result<Text> {
    Ok(match text.fill_buf()? {
        [0xef, 0xbb, 0xbf, ..] => {
            text.consume(3);
            Box::new(text)
        }
        [0xff, 0xfe, ..] | [1..=0x7f, 0, ..] => {
            Box::new(Cursor::new(from_utf16(text, u16::from_le_bytes)?))
        }
        [0xfe, 0xff, ..] | [0, 1..=0x7f, ..] => {
            Box::new(Cursor::new(from_utf16(text, u16::from_be_bytes)?))
        }
        _ => Box::new(text),
    })
}

/// Converts UTF-16 and skips its byte-order mark.
fn from_utf16(mut text: impl Read, unit: fn([u8; 2]) -> u16) -> io::Result<String> {
    let mut bytes = vec![];
    text.read_to_end(&mut bytes)?;
    let (pairs, rest) = bytes.as_chunks::<2>();
    let units = pairs.iter().map(|pair| unit(*pair));
    let units: Vec<u16> = units.skip_while(|unit| *unit == 0xfeff).collect();
    match String::from_utf16(&units) {
        Ok(text) if rest.is_empty() => Ok(text),
        _ => Err(io::Error::other(Malformed::InvalidUtf16)),
    }
}

/// Reads the text of a file.
///
/// # Errors
///
/// Returns an error if the file cannot be read, or with the line number if its encoding is not supported.
pub fn read(path: &Path) -> io::Result<String> {
    let mut bytes = vec![];
    to_utf8(Cursor::new(std::fs::read(path)?))?.read_to_end(&mut bytes)?;
    String::from_utf8(bytes).map_err(|e| {
        let before = e.as_bytes().get(..e.utf8_error().valid_up_to()).unwrap_or_default();
        let line = 1 + message::count_line_breaks(before);
        io::Error::other(Malformed::UnsupportedEncoding { line })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_bytes(bytes: &[u8]) -> Result<String, String> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("text");
        std::fs::write(&path, bytes).unwrap();
        read(&path).map_err(|e| e.to_string())
    }

    #[test]
    fn text_is_the_same_in_every_supported_encoding() {
        let text = "name: é\n";
        let utf16 = |unit: fn(u16) -> [u8; 2]| -> Vec<u8> {
            "\u{feff}".encode_utf16().chain(text.encode_utf16()).flat_map(unit).collect()
        };
        let marked = ["\u{feff}", text].concat().into_bytes();
        let little = utf16(u16::to_le_bytes);
        let big = utf16(u16::to_be_bytes);
        for bytes in [text.as_bytes(), &marked, &little, &big, &little[2..], &big[2..]] {
            assert_eq!(read_bytes(bytes).unwrap(), text, "{bytes:?}");
        }
    }

    #[test]
    fn unsupported_encoding_is_rejected_with_its_line() {
        let why = read_bytes(b"name: x\ndescription: caf\xe9\n").unwrap_err();
        assert_eq!(why, "line 2 is not in UTF-8: save the file as UTF-8");
        assert!(read_bytes(&[0xff, 0xfe, b'a']).unwrap_err().contains("save it as UTF-8"));
    }
}
