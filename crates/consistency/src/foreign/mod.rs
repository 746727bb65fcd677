//! Reads histories that other tools recorded, as a list of operations.
//!
//! Does no I/O except for reading the file. The result contains neither the other facts of a drill nor any verdict.
//!
//! Readers do not know checks, and checks do not know formats. The readers here return the operations of a drill or
//! transactions; those of `objects` and `messages` return their own calls. All read EDN and JSON with one tokenizer.

mod calls;
#[doc(hidden)]
pub mod clients;
mod cursor;
#[doc(hidden)]
pub mod edn;
mod error;
mod jepsen;
mod jepsen_log;
mod jsonl;
mod line;
#[doc(hidden)]
pub mod names;
#[doc(hidden)]
pub mod order;
pub mod transactions;

use std::fmt;
use std::io::{BufRead, Read};
use std::path::Path;

#[doc(hidden)]
pub use edn::is_event;
use error::Malformed;
pub use error::{ForeignError, LineError, Unused};
#[doc(hidden)]
pub use error::{check_times, unknown_format};
use firedrill_record::history::encoding::Text;
use firedrill_record::history::message;
use firedrill_record::history::packed::open;
use firedrill_record::history::{Call, Operation, Outcome, Process, Stage, Time};
use transactions::Transactions;

/// The format of a history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// Jepsen's EDN, or JSON of the same structure: a vector, or one event per line. Also the output of a running
    /// test.
    Jepsen,
    /// JSON lines, each an operation on a register or queue: `{"c","k","f","v","v2","t0","t1","s"}`.
    JsonLines,
    /// Queue operations, with a line for each call and each return: `[2] call enq(7)`, `[2] return`.
    Calls,
}

/// An imported history.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Foreign {
    /// The operations in file order, which is normally the order of invocation.
    pub operations: Vec<Operation>,
    /// The names of the keys, by number; empty if keys are numbers in the file.
    pub keys: Vec<String>,
    /// The names of values that are not numbers. They are numbered from `i64::MIN` upwards.
    pub values: Vec<String>,
    /// The initial value of registers, if the history has a value for an empty register.
    pub initial: Option<i64>,
    /// The first field of JSON lines that was ignored.
    pub unused: Option<Unused>,
}

/// Creates an operation that has not returned yet.
fn pending_operation(
    id: usize,
    process: Process,
    now: Time,
    call: Call,
    outcome: Outcome,
) -> Operation {
    Operation {
        id: id as u64,
        process,
        node: None,
        intended: now,
        invoked: now,
        returned: None,
        stage: Stage::Load,
        call,
        outcome,
    }
}

/// Reads operations from a file. `format`: `None` detects the format.
pub fn read(path: &Path, format: Option<Format>) -> Result<Foreign, ForeignError> {
    Source::open(path)?.operations(format)
}

/// The file of a history, compressed or not.
pub struct Source<'a> {
    path: &'a Path,
    text: Text,
}

impl fmt::Debug for Source<'_> {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.debug_struct("Source").field("path", &self.path).finish_non_exhaustive()
    }
}

impl<'a> Source<'a> {
    /// Opens a file.
    pub fn open(path: &'a Path) -> Result<Source<'a>, ForeignError> {
        let text = open(path).and_then(jepsen_log::to_edn);
        let text = text.map_err(|why| ForeignError::file(path, why))?;
        Ok(Source { path, text })
    }

    /// Whether the file is the record of a drill, not an imported history.
    pub fn is_drill(&mut self) -> bool {
        self.peek().trim_ascii_start().starts_with(b"{\"firedrill\":")
    }

    /// Returns the first part of the text.
    pub fn peek(&mut self) -> &[u8] {
        self.text.fill_buf().unwrap_or_default()
    }

    /// Reads operations. `format`: `None` detects the format.
    pub fn operations(mut self, format: Option<Format>) -> Result<Foreign, ForeignError> {
        let format = match format {
            Some(format) => Some(format),
            None => {
                let start = self.text.fill_buf();
                detect_format(start.map_err(|why| ForeignError::file(self.path, why))?)
            }
        };
        self.read_by(|mut text| match format {
            Some(Format::JsonLines) => jsonl::read(text),
            Some(Format::Calls) => calls::read(text),
            Some(Format::Jepsen) => read_text(text).and_then(|text| jepsen::read(&text)),
            None => {
                let start = text.fill_buf().unwrap_or_default();
                Err(unknown_format(start, Malformed::UnknownOperationFormat))
            }
        })
    }

    /// Reads transactions. `format`: `None` detects the format.
    pub fn transactions(
        self,
        format: Option<transactions::Format>,
    ) -> Result<Transactions, ForeignError> {
        let path = self.path;
        let mut text = vec![];
        let read = { self.text }.read_to_end(&mut text);
        read.map_err(|why| ForeignError::file(path, why))?;
        Transactions::read(&text, format).map_err(|error| ForeignError::text(path, error))
    }

    /// Reads the text with a custom parser.
    pub fn read_by<T>(
        self,
        reader: impl FnOnce(Text) -> Result<T, LineError>,
    ) -> Result<T, ForeignError> {
        reader(self.text).map_err(|error| ForeignError::text(self.path, error))
    }
}

/// Reads a whole text.
#[doc(hidden)]
pub fn read_text(mut text: impl Read) -> Result<String, LineError> {
    let mut bytes = vec![];
    let line = |bytes: &[u8]| 1 + message::count_line_breaks(bytes);
    if let Err(e) = text.read_to_end(&mut bytes) {
        return Err(Malformed::Io(e).at(line(&bytes)));
    }
    String::from_utf8(bytes).map_err(|e| {
        let before = e.as_bytes().get(..e.utf8_error().valid_up_to());
        Malformed::NotUtf8.at(line(before.unwrap_or_default()))
    })
}

/// Whether a text starts with `[2] call ...`.
fn is_call(text: &[u8]) -> bool {
    let number = text.strip_prefix(b"[").map(|rest| rest.trim_ascii_start());
    let rest = number.map(|rest| {
        rest.iter().position(|byte| !byte.is_ascii_digit()).map(|at| rest.split_at(at))
    });
    rest.flatten().is_some_and(|(digits, rest)| !digits.is_empty() && rest.starts_with(b"] call"))
}

/// Detects the format from the first characters.
fn detect_format(start: &[u8]) -> Option<Format> {
    let text = start.trim_ascii_start();
    if is_event(text) {
        return Some(Format::Jepsen);
    }
    if text.starts_with(b"# @object") || is_call(text) {
        return Some(Format::Calls);
    }
    let inside = text.strip_prefix(b"[").or_else(|| text.strip_prefix(b"(")).unwrap_or(text);
    let inside = inside.trim_ascii_start();
    match inside {
        [b'{', rest @ ..] => match rest.trim_ascii_start().first()? {
            // A single JSON value with all events, rather than one value per line, is Jepsen's format.
            b'"' if inside.len() == text.len() => Some(Format::JsonLines),
            b'"' => Some(Format::Jepsen),
            b':' => Some(Format::Jepsen),
            _ => None,
        },
        [b'#' | b';', ..] => Some(Format::Jepsen),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LINE: &[u8] = br#"{"c":4,"k":2,"f":"r","v":null,"t0":1,"t1":2,"s":"ok"}"#;

    #[test]
    fn format_is_detected_or_asked_for() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("history");
        std::fs::write(&path, LINE).unwrap();
        assert_eq!(read(&path, None).unwrap().operations.len(), 1);
        let path = folder.path().join("other");
        std::fs::write(&path, "\n once upon a time").unwrap();
        let message = read(&path, None).unwrap_err().to_string();
        assert!(message.ends_with(
            "other:1: neither JSON lines, nor EDN, nor calls and returns: say which with --format"
        ));
        assert!(
            read(&path, Some(Format::Jepsen))
                .unwrap_err()
                .to_string()
                .contains("other:2: no operation")
        );
        assert!(
            read(&folder.path().join("none"), None)
                .unwrap_err()
                .to_string()
                .contains("none: No such")
        );
    }

    #[test]
    fn format_is_detected_from_the_first_characters() {
        assert_eq!(detect_format(b"\n[{:type :ok}"), Some(Format::Jepsen));
        assert_eq!(detect_format(b"{:type :ok}"), Some(Format::Jepsen));
        assert_eq!(detect_format(b"#jepsen.history.Op{:index 0}"), Some(Format::Jepsen));
        assert_eq!(detect_format(b" { \"c\":1}"), Some(Format::JsonLines));
        assert_eq!(detect_format(b"{\"f\":\"read\",\n\t\"type\": \"ok\"}"), Some(Format::Jepsen));
        assert_eq!(detect_format(b"{\"t0\":1,\"type\":\"ok\"}"), Some(Format::JsonLines));
        assert_eq!(detect_format(b"[ {\"type\":1}"), Some(Format::Jepsen));
        assert_eq!(detect_format(b"[2] call enq(7)\n"), Some(Format::Calls));
        assert_eq!(detect_format(b""), None);
    }
}
