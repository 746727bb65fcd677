//! Reads histories of logs: those of Jepsen's workload `jepsen.tests.kafka`, and JSON lines.

mod jepsen;
mod jsonl;

use std::io::BufRead;

use super::error::ReadError;
use super::history::Messages;
use crate::foreign::{LineError, is_event};

/// The format of a history of logs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// Jepsen's operations in EDN, or in JSON with the same structure: one vector, or a sequence of operations.
    Jepsen,
    /// One operation per line:
    /// - `{"c":client,"k":log,"f":"append","v":value,"off":offset|null,"t0":ns,"t1":ns|null,"s":"ok"|"fail"|"info"}`
    /// - `{..,"f":"read","from":offset,"vs":[values],..}` for messages with consecutive offsets
    /// - `{..,"f":"poll","vs":[[offset,value],..],..}` for messages from the client's current position
    JsonLines,
}

/// Reads a history. If `format` is `None`, it is detected.
pub fn read(mut text: impl BufRead, format: Option<Format>) -> Result<Messages, LineError> {
    let unreadable = |error| ReadError::Io(error).at_line(1);
    let format = match format {
        Some(format) => format,
        None => guess(text.fill_buf().map_err(unreadable)?),
    };
    match format {
        Format::JsonLines => jsonl::read(text),
        Format::Jepsen => {
            let mut whole = String::new();
            text.read_to_string(&mut whole).map_err(unreadable)?;
            jepsen::read(&whole)
        }
    }
}

/// A first line that starts with a string key is a JSON line, unless it has the fields of a Jepsen operation.
fn guess(begin: &[u8]) -> Format {
    let text = begin.trim_ascii_start();
    let line = text.split(|byte| *byte == b'\n').next().unwrap_or_default();
    let inside = text.strip_prefix(b"{").map(<[u8]>::trim_ascii_start);
    let has = |name: &[u8]| line.windows(name.len()).any(|window| window == name);
    match inside {
        _ if is_event(begin) => Format::Jepsen,
        Some([b'"', ..]) if has(b"\"t0\"") || !has(b"\"type\"") => Format::JsonLines,
        _ => Format::Jepsen,
    }
}
