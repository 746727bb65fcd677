//! Builds values from the tokens of EDN, the format of Jepsen's histories, or of JSON. Values borrow from the text.
//!
//! Limits: nesting up to `MAX_DEPTH`; memory is a small multiple of the text. Never panics.

use std::fmt;

use super::cursor::{Cursor, MAX_DEPTH, Token};
use super::error::{LineError, Malformed};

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
    cursor: Cursor<'a>,
    /// The closing bracket of the sequence that was entered.
    entered: Option<u8>,
}

impl<'a> Reader<'a> {
    /// Starts at the beginning of a text. If that is a sequence, its values are read one by one.
    pub fn new(text: &'a str) -> Result<Reader<'a>, LineError> {
        let mut cursor = Cursor::new(text.as_bytes());
        let entered = cursor.enter()?;
        Ok(Reader { cursor, entered })
    }

    /// Returns the line number of the next value, from 1.
    pub fn line(&mut self) -> usize {
        self.cursor.skip();
        self.cursor.line()
    }

    /// Reads the next value. Returns `None` at the end of the text. Nothing may follow a sequence that was entered.
    pub fn value(&mut self) -> Result<Option<Edn<'a>>, LineError> {
        match (self.cursor.token()?, self.entered) {
            (Token::End, None) => Ok(None),
            (Token::End, Some(end)) => self.cursor.error(Malformed::MissingBracket(end)),
            (Token::Close(_), None) => self.cursor.error(Malformed::UnopenedBracket),
            (Token::Close(found), Some(end)) => self.cursor.expect_end(found, end).map(|()| None),
            (token, _) => read(&mut self.cursor, token, 0).map(Some),
        }
    }
}

/// Reads the rest of the value that starts with this token.
fn read<'a>(cursor: &mut Cursor<'a>, token: Token<'a>, depth: usize) -> Result<Edn<'a>, LineError> {
    if depth > MAX_DEPTH {
        return cursor.error(Malformed::TooDeep { max: MAX_DEPTH });
    }
    Ok(match token {
        Token::Nil => Edn::Nil,
        Token::Int(number) => Edn::Int(number),
        Token::Keyword(name) => Edn::Keyword(name),
        Token::Text(text) => Edn::Text(text),
        Token::Other(word) => word.parse().map_or(Edn::Other(word), Edn::Bool),
        Token::Open => {
            let end = cursor.closing_bracket();
            let mut all = vec![];
            while let Some(token) = token_before(cursor, end)? {
                all.push(read(cursor, token, depth + 1)?);
            }
            Edn::Seq(all)
        }
        Token::Map => {
            let mut all = vec![];
            while let Some(token) = token_before(cursor, b'}')? {
                let key = read(cursor, token, depth + 1)?;
                if matches!(key, Edn::Text(_)) {
                    cursor.colon();
                }
                let token = cursor.token()?;
                all.push((key, read(cursor, token, depth + 1)?));
            }
            Edn::Map(all)
        }
        Token::Close(_) | Token::End => return cursor.error(Malformed::KeyWithoutValue),
    })
}

/// Reads the next token of a collection. Returns `None` for its closing bracket, `end`.
fn token_before<'a>(cursor: &mut Cursor<'a>, end: u8) -> Result<Option<Token<'a>>, LineError> {
    match cursor.token()? {
        Token::Close(found) if found == end => Ok(None),
        Token::Close(found) => cursor.error(Malformed::MismatchedBracket { expected: end, found }),
        Token::End => cursor.error(Malformed::MissingBracket(end)),
        token => Ok(Some(token)),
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
    let Ok(Some(event)) = Reader::new(text).and_then(|mut reader| reader.value()) else {
        return false;
    };
    // A line of another format may also have a `type`, but it has a start time of its own.
    event.get("type").is_some() && event.get("t0").is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Option<Edn<'_>>, String> {
        let mut reader = Reader { cursor: Cursor::new(text.as_bytes()), entered: None };
        reader.value().map_err(|error| error.to_string())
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
            let Ok(mut reader) = Reader::new(&text) else { continue };
            for _ in 0..20 {
                if !matches!(reader.value(), Ok(Some(_))) {
                    break;
                }
            }
        }
    }
}
