//! Joins the lines of a log into *entries*: a line, or a stack trace with all its lines.

use std::time::Duration;

use super::Line;

/// The first line of a stack trace of Python, whose last line names the exception.
const TRACEBACK: &[u8] = b"Traceback (most recent call last)";
/// How lines begin that continue an entry although they are not indented.
const CONTINUATIONS: [&[u8]; 4] = [b"Caused by:", b"goroutine ", b"stack backtrace:", b"}"];
/// The levels that a logger may pad to the same width.
const LEVELS: [&str; 9] =
    ["TRACE", "DEBUG", "INFO", "NOTICE", "WARN", "WARNING", "ERROR", "FATAL", "CRITICAL"];
/// A stack trace is written at once, so a line that comes this much later is not part of it.
const ENTRY_TIME_MAX: Duration = Duration::from_secs(1);
/// How many bytes of a line are searched for its level.
const LEVEL_READ: usize = 80;

/// One or more consecutive lines.
#[derive(Debug, Clone, Copy)]
pub(super) struct Entry<'a> {
    pub lines: &'a [Line<'a>],
    /// The line that says what happened.
    pub title: &'a [u8],
}

fn is_indented(line: &Line) -> bool {
    line.text.first().is_none_or(u8::is_ascii_whitespace) && !is_padded(line.text)
}

/// Whether the spaces at the start of a line only pad its level, or a time before that.
fn is_padded(line: &[u8]) -> bool {
    if !line.starts_with(b" ") {
        return false;
    }
    let start = String::from_utf8_lossy(&line[..line.len().min(LEVEL_READ)]);
    let is_time = |word: &&str| word.starts_with(|c: char| c.is_ascii_digit());
    let Some(word) = start.split_whitespace().find(|word| !is_time(word)) else { return false };
    // Node.js indents the fields of an error, such as `  error:`, by two spaces.
    let may_be_field = line.starts_with(b"  ") && word.ends_with(':');
    let word = word.trim_matches(['[', ']', ':']);
    LEVELS.iter().any(|level| word == *level || !may_be_field && word.eq_ignore_ascii_case(level))
}

/// Returns the entries in order.
pub(super) fn split<'a>(mut lines: &'a [Line<'a>]) -> impl Iterator<Item = Entry<'a>> {
    std::iter::from_fn(move || {
        let first = lines.first()?.text;
        let continues = |at: &usize| {
            let line = &lines[*at];
            // Go prints each function, and then its file after a tab.
            let is_function = || {
                let has_file = lines.get(at + 1).is_some_and(|next| next.text.starts_with(b"\t/"));
                has_file && *at > 1
            };
            let is_in_time = line.at <= lines[0].at + ENTRY_TIME_MAX;
            is_in_time && is_indented(line)
                || CONTINUATIONS.iter().any(|start| line.text.starts_with(start))
                || is_function()
        };
        let mut length = 1 + (1..lines.len()).take_while(continues).count();
        let mut title = first;
        if first.starts_with(TRACEBACK)
            && let Some(last) = lines.get(length)
        {
            title = last.text;
            length += 1;
        }
        let (own, rest) = lines.split_at(length);
        lines = rest;
        Some(Entry { lines: own, title })
    })
}
