//! Reads the intact beginning of a damaged history, for example of a copy that was cut off.

use std::io::BufRead;
use std::path::Path;

use super::Record;
use super::file::{self, HistoryError};
use super::packed::open;

/// Reads the lines before the place at which reading failed with `error`. `None`: not even the header is intact.
pub(super) fn read(path: &Path, error: &HistoryError) -> Option<Record> {
    let intact = match error {
        HistoryError::Format { line, .. } => line.saturating_sub(1),
        _ => usize::MAX,
    };
    let mut input = open(path).ok()?;
    let mut text = vec![];
    for _ in 0..intact {
        if !matches!(input.read_until(b'\n', &mut text), Ok(1..)) {
            break;
        }
    }
    file::parse(path, &text[..]).ok()
}
