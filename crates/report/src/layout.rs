//! Formats text for 80 columns: wrapping with a hanging indent, numbers with units, optional colours.

use anstyle::{AnsiColor, Style};

use firedrill_record::history::LoadClock;

/// Line width. It is fixed, so that a report in a file or log does not depend on the current window.
pub(super) const COLUMNS: usize = 80;

/// Whether to use terminal colours. The text is the same without them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Colour {
    /// Use colours.
    Yes,
    /// Use no colours.
    No,
}

/// Extra indentation of wrapped evidence lines.
const CONTINUATION_INDENT: usize = 4;

pub(super) const GOOD: Style = AnsiColor::Green.on_default();
pub(super) const BAD: Style = AnsiColor::Red.on_default().bold();
pub(super) const WARNING: Style = AnsiColor::Yellow.on_default().bold();
pub(super) const DIM: Style = Style::new().dimmed();
pub(super) const BOLD: Style = Style::new().bold();

impl Colour {
    /// The text in this style, if colours are enabled.
    pub(super) fn paint(self, style: Style, text: &str) -> String {
        match self {
            Colour::Yes => format!("{style}{text}{style:#}"),
            Colour::No => text.to_string(),
        }
    }
}

/// Wraps `text` after the prefix `first` to 80 columns, with further lines indented by the width of `first`. A word
/// that exceeds the line is not split, so that a path can still be copied.
pub fn wrap(first: &str, text: &str) -> Vec<String> {
    wrap_to(COLUMNS, first, text)
}

/// Like [`wrap`], for another width.
pub(crate) fn wrap_to(columns: usize, first: &str, text: &str) -> Vec<String> {
    let indent = first.chars().count();
    let options = textwrap::Options::new(columns.saturating_sub(indent).max(20))
        .word_splitter(textwrap::WordSplitter::NoHyphenation)
        .break_words(false);
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let lines = textwrap::wrap(&text, options);
    let prefix = |i: usize| if i == 0 { first.to_string() } else { " ".repeat(indent) };
    lines.iter().enumerate().map(|(i, l)| format!("{}{l}", prefix(i)).trim_end().into()).collect()
}

/// Wraps a line of evidence. Its own indentation is kept, because evidence contains tables and histories.
/// Continuation lines are indented further, so that the start of each line remains visible.
pub(super) fn evidence(indent: &str, line: &str) -> Vec<String> {
    let leading_spaces = line.len() - line.trim_start_matches(' ').len();
    let first = format!("{indent}{}", &line[..leading_spaces]);
    if first.chars().count() + line[leading_spaces..].chars().count() <= COLUMNS {
        vec![format!("{first}{}", &line[leading_spaces..]).trim_end().to_string()]
    } else {
        let rest = format!("{first}{}", " ".repeat(CONTINUATION_INDENT));
        let mut lines = wrap(&rest, line);
        if let Some(line) = lines.first_mut() {
            *line = format!("{first}{}", line.trim_start());
        }
        lines
    }
}

/// Seconds with milliseconds: `12.345 s`.
pub(super) fn seconds(s: f64) -> String {
    format!("{s:.3} s")
}

/// Milliseconds rounded for reading: `0.42 ms`, `35 ms`, `41.2 s`.
pub(super) fn millis(ms: f64) -> String {
    match ms {
        ms if ms < 10.0 => format!("{} ms", number((ms * 1e2).round() / 1e2)),
        ms if ms < 1_000.0 => format!("{ms:.0} ms"),
        ms => format!("{} s", number((ms / 10.0).round() / 1e2)),
    }
}

/// A count with thousands separators: `12,000`.
pub(super) fn count(n: u64) -> String {
    let digits = n.to_string();
    let groups: Vec<&str> = digits
        .as_bytes()
        .rchunks(3)
        .rev()
        .map(|group| std::str::from_utf8(group).unwrap_or_default())
        .collect();
    groups.join(",")
}

/// A number with at most three decimals and no trailing zeros: `41200`, `99.873`.
pub(super) fn number(x: f64) -> String {
    let rounded = format!("{x:.3}");
    rounded.trim_end_matches('0').trim_end_matches('.').to_string()
}

/// A duration in seconds, rounded for people: `12.35 s`.
pub(crate) fn length(seconds: f64) -> String {
    format!("{} s", number((seconds * 100.0).round() / 100.0 + 0.0))
}

/// A time of the record in the same way, on the clock of texts.
pub(crate) fn instant(clock: LoadClock, seconds: f64) -> String {
    length(clock.seconds(seconds))
}

/// Aligns rows in columns, without trailing spaces.
pub fn table(rows: &[Vec<String>]) -> String {
    let mut widths = vec![0; rows.iter().map(Vec::len).max().unwrap_or(0)];
    for row in rows {
        widths.iter_mut().zip(row).for_each(|(max, cell)| *max = cell.chars().count().max(*max));
    }
    let line = |row: &Vec<String>| {
        let cells = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}  "));
        cells.collect::<String>().trim_end().to_string() + "\n"
    };
    rows.iter().map(line).collect()
}

/// An RFC 3339 time to the second: `2026-11-23 12:00:00`.
pub(super) fn date(time: &str) -> String {
    super::plain::one_line(time).replacen('T', " ", 1).chars().take(19).collect()
}

/// `1 node`, `2 nodes`.
pub fn plural(n: usize, noun: &str) -> String {
    format!("{} {noun}{}", count(n as u64), if n == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrapped_text_has_a_hanging_indent() {
        let lines = wrap("  ok  ", &"word ".repeat(30));
        assert!(lines.len() > 1);
        assert!(lines.iter().all(|l| l.chars().count() <= COLUMNS), "{lines:#?}");
        assert!(lines[1].starts_with("      word"), "{lines:#?}");
    }

    #[test]
    fn long_words_are_not_split() {
        let path = "p".repeat(120);
        assert_eq!(wrap("at ", &format!("a {path} b")), ["at a", &format!("   {path}"), "   b"]);
    }

    #[test]
    fn evidence_keeps_its_own_indentation() {
        assert_eq!(evidence("    ", "  w 1  -> ok"), ["      w 1  -> ok"]);
    }

    #[test]
    fn wrapped_evidence_is_indented_further() {
        let lines = evidence("  ", &"word ".repeat(30));
        assert!(
            lines.len() > 1 && lines.iter().all(|l| l.chars().count() <= COLUMNS),
            "{lines:#?}"
        );
        assert!(lines[0].starts_with("  word") && lines[1].starts_with("      word"), "{lines:#?}");
    }

    #[test]
    fn numbers_are_rounded_for_reading() {
        assert_eq!((millis(0.421).as_str(), millis(41_200.0).as_str()), ("0.42 ms", "41.2 s"));
        assert_eq!((count(1_234_567).as_str(), count(12).as_str()), ("1,234,567", "12"));
        assert_eq!((number(41_200.0).as_str(), number(99.8734).as_str()), ("41200", "99.873"));
    }
}
