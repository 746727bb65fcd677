//! Decodes text files as editors and shells write them: UTF-8, and UTF-16 with a byte-order mark.

use std::io::{self, BufRead, BufReader};
use std::path::Path;

use encoding_rs_io::DecodeReaderBytesBuilder;

use super::error::DecodeError;
use super::message;

/// Decompressed text in UTF-8.
pub type Text = Box<dyn BufRead + Send>;

/// The size of the buffer, from which parsers detect the format.
const BUFFER: usize = 1 << 18;

/// Converts text to UTF-8 without a byte-order mark.
pub(super) fn to_utf8(mut text: impl BufRead + Send + 'static) -> io::Result<Text> {
    // The decoder would return the first three bytes alone, which is too little to detect a format.
    if encoding_rs::Encoding::for_bom(text.fill_buf()?).is_none() {
        return Ok(Box::new(text));
    }
    let decoded = DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(text);
    Ok(Box::new(BufReader::with_capacity(BUFFER, decoded)))
}

/// Reads the text of a file.
///
/// # Errors
///
/// Returns an error if the file cannot be read, or with the line number if its encoding is not supported.
pub fn read(path: &Path) -> io::Result<String> {
    let bytes = std::fs::read(path)?;
    // A byte-order mark selects UTF-16. Without its mark, UTF-16 is valid UTF-8 with zeros.
    let (text, _, has_errors) = encoding_rs::UTF_8.decode(&bytes);
    match text.find(|c| c == '\0' || has_errors && c == char::REPLACEMENT_CHARACTER) {
        Some(at) => {
            let line = 1 + message::count_line_breaks(&text.as_bytes()[..at]);
            Err(io::Error::other(DecodeError::UnsupportedEncoding { line }))
        }
        None => Ok(text.into()),
    }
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
        for bytes in [text.as_bytes(), &marked, &little, &big] {
            assert_eq!(read_bytes(bytes).unwrap(), text, "{bytes:?}");
        }
    }

    #[test]
    fn unsupported_encoding_is_rejected_with_its_line() {
        let why = read_bytes(b"name: x\ndescription: caf\xe9\n").unwrap_err();
        assert_eq!(why, "line 2 is not in UTF-8: save the file as UTF-8");
        assert!(read_bytes(b"a\0:\0").unwrap_err().contains("save the file as UTF-8"));
    }
}
