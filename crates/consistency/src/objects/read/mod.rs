//! Reads histories of objects such as stacks, sets and locks, in the formats of several tools.
//!
//! Formats with lines allow at most [`LINE_MAX`] bytes per line. Texts that are read as a whole have at most
//! [`TEXT_MAX`] bytes. Never panics.
//!
//! The readers produce operations of a model. They do not know the checks, and the checks do not know the formats.

mod calls;
mod intervals;
mod jepsen;
mod pairs;
mod store;

use std::fmt::Display;
use std::io::{BufRead, Read};

use crate::foreign::names::Names;
use crate::foreign::{self, LineError};
use crate::objects::error::ReadError;
use crate::objects::models::{Found, Priority};
use crate::objects::recorded::{History, Kind, Recorded};

/// Maximum length of a line in bytes.
const LINE_MAX: u64 = 1 << 20;

/// Maximum length of a text that is read as a whole, in bytes.
const TEXT_MAX: u64 = 1 << 31;

/// The format of a history.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// A line for each call and each return: `[2] call push(7)`, `[2] return`.
    Calls,
    /// A line for each operation, with its arguments and its interval, after a line that names the object: `#
    /// stack`.
    Intervals,
    /// Texts by key, one event per line: `{:process 0, :type :invoke, :f :append, :key "k", :value "v"}`.
    Store,
    /// Jepsen's EDN, or JSON with the same structure.
    Jepsen,
}

/// Reads a history and separates its objects. If `format` is `None`, it is detected. `kind` is the kind of object,
/// in case the operations are ambiguous.
pub fn read(
    mut text: impl BufRead,
    format: Option<Format>,
    kind: Option<Kind>,
) -> Result<Vec<Recorded>, LineError> {
    let format = match format {
        Some(format) => format,
        None => {
            let begin = text.fill_buf().map_err(|error| at_line(1, error))?;
            let why = "neither calls and returns, nor intervals, nor EDN or JSON";
            guess(begin).ok_or_else(|| foreign::unknown_format(begin, why))?
        }
    };
    // The beginning of a key-value store's history may contain no key, but only events of other processes.
    let format = match (format, kind) {
        (Format::Jepsen, Some(Kind::Store)) => Format::Store,
        _ => format,
    };
    match format {
        Format::Calls => calls::read(text).map(|one| vec![one]),
        Format::Intervals => intervals::read(text).map(|one| vec![one]),
        Format::Store => store::read(&whole(text)?),
        Format::Jepsen => jepsen::read(&whole(text)?, kind),
    }
}

/// Whether the beginning of a history has the format [`Format::Intervals`].
pub fn is_intervals(begin: &[u8]) -> bool {
    guess(begin) == Some(Format::Intervals)
}

/// Detects the format from the first significant characters. Events with a key belong to a key-value store.
fn guess(begin: &[u8]) -> Option<Format> {
    let text = String::from_utf8_lossy(begin);
    let first = text.lines().map(str::trim).find(|line| {
        !line.is_empty() && (!line.starts_with('#') || intervals::object(line).is_some())
    });
    let is_call = text.lines().map(str::trim).any(|line| {
        line.starts_with("# @object") || line.strip_prefix('[').is_some_and(calls::starts_call)
    });
    let is_store = text.contains(":key") || text.contains("\"key\"");
    if !is_call && foreign::is_event(begin) {
        return Some(if is_store { Format::Store } else { Format::Jepsen });
    }
    match first?.as_bytes() {
        _ if is_call => Some(Format::Calls),
        [b'#', ..] => Some(Format::Intervals),
        [b'{' | b'[' | b'(', ..] if is_store => Some(Format::Store),
        [b'{' | b'[' | b'(' | b';', ..] => Some(Format::Jepsen),
        _ => None,
    }
}

/// Adds the line to an error.
fn at_line(line: usize, error: impl Display) -> LineError {
    LineError { line, why: error.to_string() }
}

fn whole(text: impl BufRead) -> Result<String, LineError> {
    let whole = foreign::read_text(text.take(TEXT_MAX + 1))?;
    if whole.len() as u64 > TEXT_MAX {
        Err(at_line(1, ReadError::TextTooLong { limit: TEXT_MAX }))
    } else {
        Ok(whole)
    }
}

/// Calls `take` with each line that is not blank, including comments, and its number.
fn lines(
    mut text: impl BufRead,
    mut take: impl FnMut(usize, &str) -> Result<(), ReadError>,
) -> Result<(), LineError> {
    let mut line = Vec::with_capacity(128);
    let mut number = 0;
    loop {
        line.clear();
        number += 1;
        let locate = |error: ReadError| at_line(number, error);
        let mut part = text.by_ref().take(LINE_MAX + 1);
        let read = part.read_until(b'\n', &mut line).map_err(|e| locate(e.into()))?;
        if read == 0 {
            return Ok(());
        }
        if read as u64 > LINE_MAX {
            return Err(locate(ReadError::LineTooLong { limit: LINE_MAX }));
        }
        let content = std::str::from_utf8(&line).map_err(|_| locate(ReadError::NotUtf8))?;
        if !content.trim().is_empty() {
            take(number, content.trim()).map_err(locate)?;
        }
    }
}

#[cfg(test)]
mod tests;
