//! Joins the lines of a log into *entries*: a line, or a stack trace with all its lines.

use super::Line;

/// The first line of a stack trace of Python, whose last line names the exception.
const TRACEBACK: &[u8] = b"Traceback (most recent call last)";
/// How lines begin that continue an entry although they are not indented.
const CONTINUATIONS: [&[u8]; 4] = [b"Caused by:", b"goroutine ", b"stack backtrace:", b"}"];

/// One or more consecutive lines.
#[derive(Debug, Clone, Copy)]
pub(super) struct Entry<'a> {
    pub lines: &'a [Line<'a>],
    /// The line that says what happened.
    pub title: &'a [u8],
}

fn is_indented(line: &Line) -> bool {
    line.text.first().is_none_or(u8::is_ascii_whitespace)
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
            is_indented(line)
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
