//! Parses EDN, the format of Jepsen's histories (specification: edn-format), and JSON, which is almost a subset.
//! Values borrow from the text.
//!
//! Limits: nesting up to [`MAX_DEPTH`]; memory is a small multiple of the text. Never panics.

use std::fmt;

use crate::foreign::error::LineError;
use crate::foreign::error::Malformed;
use firedrill_record::history::message;

/// The maximum nesting depth, to prevent a stack overflow. No history needs more.
const MAX_DEPTH: usize = 64;

/// An EDN value.
#[derive(Debug, Clone, PartialEq)]
pub enum Edn<'a> {
    /// `nil`.
    Nil,
    /// `true` or `false`.
    Bool(bool),
    /// `7`, `-7`, `7N`.
    Int(i64),
    /// Any other atom, unparsed: `1.5`, a symbol, a character.
    Other(&'a str),
    /// `:read`, without the colon.
    Keyword(&'a str),
    /// A string without its quotes. Escape sequences are not decoded.
    Text(&'a str),
    /// A vector, a list or a set.
    Seq(Vec<Edn<'a>>),
    /// The entries of a map, in order.
    Map(Vec<(Edn<'a>, Edn<'a>)>),
}

impl<'a> Edn<'a> {
    /// Returns the value of a key in a map. The key may be a keyword or a string.
    pub fn get(&self, keyword: &str) -> Option<&Edn<'a>> {
        let Edn::Map(entries) = self else { return None };
        let entry = entries.iter().find(|(key, _)| key.word() == Some(keyword));
        entry.map(|(_, value)| value)
    }
    /// Returns the name of a keyword, or the contents of a string.
    pub fn word(&self) -> Option<&'a str> {
        match self {
            Edn::Keyword(word) | Edn::Text(word) => Some(word),
            _ => None,
        }
    }
    /// Returns an integer.
    pub fn int(&self) -> Option<i64> {
        match self {
            Edn::Int(n) => Some(*n),
            _ => None,
        }
    }
    /// Returns the elements of a vector, a list or a set.
    pub fn seq(&self) -> Option<&[Edn<'a>]> {
        match self {
            Edn::Seq(all) => Some(all),
            _ => None,
        }
    }
}

/// Formats the value as EDN.
impl fmt::Display for Edn<'_> {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let write_all = |f: &mut fmt::Formatter, all: &[Edn]| {
            all.iter()
                .enumerate()
                .try_for_each(|(at, value)| write!(f, "{}{value}", if at == 0 { "" } else { " " }))
        };
        match self {
            Edn::Nil => write!(f, "nil"),
            Edn::Bool(value) => write!(f, "{value}"),
            Edn::Int(number) => write!(f, "{number}"),
            Edn::Other(text) => write!(f, "{text}"),
            Edn::Keyword(name) => write!(f, ":{name}"),
            Edn::Text(text) => write!(f, "\"{text}\""),
            Edn::Seq(all) => {
                write!(f, "[")?;
                write_all(f, all)?;
                write!(f, "]")
            }
            Edn::Map(all) => {
                write!(f, "{{")?;
                for (at, (key, value)) in all.iter().enumerate() {
                    write!(f, "{}{key} {value}", if at == 0 { "" } else { ", " })?;
                }
                write!(f, "}}")
            }
        }
    }
}

/// Reads values one after another.
#[derive(Debug)]
pub struct Reader<'a> {
    text: &'a str,
    at: usize,
    /// A position and its line number. Later line numbers are counted from there.
    line_anchor: (usize, usize),
    /// The closing bracket of the sequence that was entered.
    entered: Option<u8>,
}

impl<'a> Reader<'a> {
    /// Starts at the beginning of a text.
    pub fn new(text: &'a str) -> Reader<'a> {
        Reader { text, at: 0, line_anchor: (0, 1), entered: None }
    }

    /// Returns the current line number, from 1.
    fn current_line(&self) -> usize {
        let (place, line) = self.line_anchor;
        line + message::count_line_breaks(
            self.text.as_bytes().get(place..self.at).unwrap_or_default(),
        )
    }

    /// Returns the line number of the next value, from 1.
    pub fn line(&mut self) -> usize {
        self.skip();
        self.line_anchor = (self.at, self.current_line());
        self.line_anchor.1
    }

    /// Enters the next sequence, if there is one. Its values are then read one by one.
    pub fn enter(&mut self) {
        self.skip();
        self.entered = match self.peek() {
            Some(b'[') => Some(b']'),
            Some(b'(') => Some(b')'),
            _ => None,
        };
        self.at += usize::from(self.entered.is_some());
    }

    /// Checks that nothing follows the last value, except the end of the sequence that was entered.
    pub fn end(&mut self) -> Result<(), LineError> {
        self.skip();
        if let Some(end) = self.entered.take() {
            self.close(end)?;
            self.skip();
        }
        match self.peek() {
            None => Ok(()),
            Some(b']' | b')' | b'}') => self.error(Malformed::UnopenedBracket),
            Some(_) => self.error(Malformed::TrailingText),
        }
    }

    /// Reads the next value. Returns `None` at the end of the text or of the sequence that was entered.
    pub fn value(&mut self) -> Result<Option<Edn<'a>>, LineError> {
        self.read(0)
    }

    fn error<T>(&self, problem: Malformed) -> Result<T, LineError> {
        Err(problem.at(self.current_line()))
    }

    fn peek(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    /// Skips whitespace, commas and comments.
    fn skip(&mut self) {
        while let Some(byte) = self.peek() {
            match byte {
                b' ' | b'\t' | b'\r' | b'\n' | b',' => self.at += 1,
                b';' => {
                    let rest = self.text.as_bytes().get(self.at..).unwrap_or_default();
                    let end = rest.iter().position(|byte| matches!(byte, b'\n' | b'\r'));
                    self.at += end.unwrap_or(rest.len());
                }
                _ => break,
            }
        }
    }

    /// Reads a value. Returns `None` if there is none before the next closing bracket or the end.
    fn read(&mut self, depth: usize) -> Result<Option<Edn<'a>>, LineError> {
        if depth > MAX_DEPTH {
            return self.error(Malformed::TooDeep { max: MAX_DEPTH });
        }
        self.skip();
        let Some(byte) = self.peek() else { return Ok(None) };
        match byte {
            b']' | b')' | b'}' => Ok(None),
            b'[' => self.seq(b']', depth),
            b'(' => self.seq(b')', depth),
            b'{' => self.map(depth),
            b'"' => self.quoted().map(Some),
            b'#' => self.tagged(depth),
            _ => self.atom().map(Some),
        }
    }

    fn seq(&mut self, end: u8, depth: usize) -> Result<Option<Edn<'a>>, LineError> {
        self.at += 1;
        let mut all = vec![];
        while let Some(value) = self.read(depth + 1)? {
            all.push(value);
        }
        self.close(end)?;
        Ok(Some(Edn::Seq(all)))
    }

    fn map(&mut self, depth: usize) -> Result<Option<Edn<'a>>, LineError> {
        self.at += 1;
        let mut all = vec![];
        while let Some(key) = self.read(depth + 1)? {
            if matches!(key, Edn::Text(_)) {
                self.skip();
                self.at += usize::from(self.peek() == Some(b':')); // JSON syntax
            }
            match self.read(depth + 1)? {
                Some(value) => all.push((key, value)),
                None => return self.error(Malformed::KeyWithoutValue),
            }
        }
        self.close(b'}')?;
        Ok(Some(Edn::Map(all)))
    }

    fn close(&mut self, end: u8) -> Result<(), LineError> {
        match self.peek() {
            Some(byte) if byte == end => {
                self.at += 1;
                Ok(())
            }
            Some(other) => self.error(Malformed::MismatchedBracket { expected: end, found: other }),
            None => self.error(Malformed::MissingBracket(end)),
        }
    }

    /// Reads a set, a discarded value, or a tagged value. The tag is ignored.
    fn tagged(&mut self, depth: usize) -> Result<Option<Edn<'a>>, LineError> {
        self.at += 1;
        match self.peek() {
            Some(b'{') => self.seq(b'}', depth),
            Some(b'_') => {
                self.at += 1;
                self.read(depth + 1)?;
                self.read(depth + 1)
            }
            _ => {
                self.until_delimiter();
                self.read(depth + 1)
            }
        }
    }

    fn quoted(&mut self) -> Result<Edn<'a>, LineError> {
        let from = self.at + 1;
        let mut at = from;
        loop {
            match self.text.as_bytes().get(at) {
                Some(b'\\') => at += 2,
                Some(b'"') => break,
                Some(_) => at += 1,
                None => return self.error(Malformed::UnterminatedString),
            }
        }
        self.at = at + 1;
        Ok(Edn::Text(self.text.get(from..at).unwrap_or_default()))
    }

    /// Reads up to the next delimiter.
    fn until_delimiter(&mut self) -> &'a str {
        let rest = self.text.get(self.at..).unwrap_or_default();
        let ends = |byte: &u8| {
            byte.is_ascii_whitespace()
                || matches!(byte, b',' | b';' | b'"' | b'[' | b']' | b'(' | b')' | b'{' | b'}')
        };
        let end = rest.as_bytes().iter().position(ends).unwrap_or(rest.len());
        self.at += end;
        rest.get(..end).unwrap_or_default()
    }

    fn atom(&mut self) -> Result<Edn<'a>, LineError> {
        let word = self.until_delimiter();
        if word.is_empty() {
            self.at += 1;
            return self.error(Malformed::UnexpectedCharacter);
        }
        if let Some(name) = word.strip_prefix(':') {
            return Ok(Edn::Keyword(name));
        }
        Ok(match word {
            "nil" | "null" => Edn::Nil,
            "true" => Edn::Bool(true),
            "false" => Edn::Bool(false),
            _ => match word.trim_end_matches('N').parse() {
                Ok(n) => Edn::Int(n),
                Err(_) => Edn::Other(word),
            },
        })
    }
}

/// The part of a text in which [`is_event`] searches, in bytes. Almost any event fits into it.
const DETECTION_BYTES: usize = 1 << 20;

/// Whether a text begins with an event of Jepsen, in EDN or JSON, however it is indented.
#[doc(hidden)]
pub fn is_event(text: &[u8]) -> bool {
    let start = text.get(..DETECTION_BYTES).unwrap_or(text);
    // The last character may be incomplete.
    let text = start.utf8_chunks().next().map_or("", |chunk| chunk.valid());
    let mut reader = Reader::new(text);
    reader.enter();
    let Ok(Some(event)) = reader.value() else { return false };
    // A line of another format may also have a `type`, but it has a start time of its own.
    event.get("type").is_some() && event.get("t0").is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Option<Edn<'_>>, String> {
        Reader::new(text).value().map_err(|error| error.to_string())
    }

    #[test]
    fn values_are_parsed() {
        let text = "#jepsen.history.Op{:f :read, ; said\n :value [1 -2N nil \"a\\\"b\"] #_ skipped :ok true}";
        let op = read(text).unwrap().unwrap();
        assert_eq!(op.get("f").and_then(Edn::word), Some("read"));
        let value = [Edn::Int(1), Edn::Int(-2), Edn::Nil, Edn::Text("a\\\"b")];
        assert_eq!(op.get("value").and_then(Edn::seq), Some(&value[..]));
        assert_eq!(op.get("ok"), Some(&Edn::Bool(true)));
        assert_eq!(
            read("#{1 (2)}").unwrap(),
            Some(Edn::Seq(vec![Edn::Int(1), Edn::Seq(vec![Edn::Int(2)])]))
        );
        assert_eq!(read("1.5").unwrap(), Some(Edn::Other("1.5")));
        assert_eq!(read(" ; nothing\n,").unwrap(), None);
    }

    #[test]
    fn malformed_text_is_reported_with_its_line() {
        let error_of = |text| read(text).unwrap_err();
        assert_eq!(error_of("[1\n2"), "2: it ends before `]`");
        assert_eq!(error_of("{:a\n}"), "2: a map with a key that has no value");
        assert_eq!(error_of("[1}"), "1: expected `]`, found `}`");
        assert_eq!(error_of("\n\"open"), "2: a text without its end");
        assert_eq!(error_of(&"[".repeat(100_000)), "1: nested more than 64 deep");
    }

    #[test]
    fn arbitrary_text_does_not_panic() {
        let pieces = [
            "[", "]", "{", "}", "(", ")", "#", "#_", "\"", "\\", ":", "a", "1", " ", "\n", "é", ";",
        ];
        let mut state = 7_u64;
        for _ in 0..20_000 {
            let mut text = String::new();
            for _ in 0..12 {
                state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                text += pieces[(state >> 33) as usize % pieces.len()];
            }
            let mut reader = Reader::new(&text);
            for _ in 0..20 {
                if !matches!(reader.value(), Ok(Some(_))) {
                    break;
                }
            }
        }
    }
}
