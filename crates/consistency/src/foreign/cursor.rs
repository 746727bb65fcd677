//! Tokenizes EDN (specification: edn-format) and JSON, which is almost a subset.
//!
//! Uses constant memory, except for nesting, which is limited to [`MAX_DEPTH`]. Never panics.

use super::LineError;
use crate::foreign::error::Malformed;
use firedrill_record::history::message;

/// The maximum nesting depth, to prevent a stack overflow. No history needs more.
pub const MAX_DEPTH: usize = 64;

/// An atom, or the start or end of a collection.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Token<'a> {
    /// `nil` or `null`.
    Nil,
    /// An integer that fits into 64 bits.
    Int(i64),
    /// `:read`, without the colon.
    Keyword(&'a str),
    /// A string without its quotes. Escape sequences are not decoded.
    Text(&'a str),
    /// Any other atom, unparsed.
    Other(&'a str),
    /// `[`, `(` or `#{`.
    Open,
    /// `{`.
    Map,
    /// `]`, `)` or `}`.
    Close(u8),
    /// The end of the text.
    End,
}

/// A position in a text.
#[derive(Debug, Clone)]
pub struct Cursor<'a> {
    text: &'a [u8],
    at: usize,
    counted_until: usize,
    lines: usize,
    /// The number of nested discarded values.
    discarded: usize,
}

impl<'a> Cursor<'a> {
    pub fn new(text: &'a [u8]) -> Cursor<'a> {
        Cursor { text, at: 0, counted_until: 0, lines: 1, discarded: 0 }
    }

    /// Returns the current line number, from 1. Continues counting from the previous call.
    pub fn line(&mut self) -> usize {
        let part = self.text.get(self.counted_until..self.at).unwrap_or_default();
        self.lines += message::count_line_breaks(part);
        self.counted_until = self.counted_until.max(self.at);
        self.lines
    }

    pub fn error<T>(&mut self, problem: Malformed) -> Result<T, LineError> {
        Err(problem.at(self.line()))
    }

    /// Enters the next sequence, if there is one, and returns its closing bracket.
    pub fn enter(&mut self) -> Result<Option<u8>, LineError> {
        let mut ahead = self.clone();
        if ahead.token()? != Token::Open {
            return Ok(None);
        }
        *self = ahead;
        Ok(Some(self.closing_bracket()))
    }

    /// Returns the bracket that closes the sequence whose [`Token::Open`] was the last token.
    pub fn closing_bracket(&self) -> u8 {
        match self.text[..self.at].last() {
            Some(b'[') => b']',
            Some(b'(') => b')',
            _ => b'}',
        }
    }

    /// Checks that `found` closes the sequence that was entered, and that nothing follows.
    pub fn expect_end(&mut self, found: u8, end: u8) -> Result<(), LineError> {
        if found != end {
            return self.error(Malformed::MismatchedBracket { expected: end, found });
        }
        match self.token()? {
            Token::End => Ok(()),
            _ => self.error(Malformed::TrailingText),
        }
    }

    #[inline]
    pub fn peek(&self) -> Option<u8> {
        self.text.get(self.at).copied()
    }

    /// Skips whitespace, commas and comments.
    #[inline]
    pub fn skip(&mut self) {
        while let Some(byte) = self.peek() {
            match byte {
                b' ' | b'\t' | b'\r' | b'\n' | b',' => self.at += 1,
                b';' => {
                    let rest = self.text.get(self.at..).unwrap_or_default();
                    let end = rest.iter().position(|byte| matches!(byte, b'\n' | b'\r'));
                    self.at += end.unwrap_or(rest.len());
                }
                _ => break,
            }
        }
    }

    /// Reads the next token. Skips tags and values discarded by `#_`.
    #[inline]
    pub fn token(&mut self) -> Result<Token<'a>, LineError> {
        self.skip();
        let Some(byte) = self.peek() else { return Ok(Token::End) };
        match byte {
            b'0'..=b'9' | b'-' => self.number(),
            b'[' | b'(' => {
                self.at += 1;
                Ok(Token::Open)
            }
            b'{' => {
                self.at += 1;
                Ok(Token::Map)
            }
            b']' | b')' | b'}' => {
                self.at += 1;
                Ok(Token::Close(byte))
            }
            b'"' => self.quoted(),
            b'#' => self.tagged(),
            _ => self.atom(),
        }
    }

    fn number(&mut self) -> Result<Token<'a>, LineError> {
        let mut number = 0_u64;
        let mut at = self.at;
        let is_negative = self.peek() == Some(b'-');
        at += usize::from(is_negative);
        let from = at;
        while let Some(digit) = self.text.get(at).filter(|byte| byte.is_ascii_digit()) {
            number = number.wrapping_mul(10).wrapping_add(u64::from(digit - b'0'));
            at += 1;
        }
        let ends = self.text.get(at).is_none_or(|byte| {
            matches!(byte, b' ' | b',' | b']' | b'}' | b')' | b'\n' | b'\r' | b'\t' | b':')
        });
        // A number of up to 18 digits always fits.
        if ends && (1..=18).contains(&(at - from)) {
            self.at = at;
            let number = number as i64;
            return Ok(Token::Int(if is_negative { -number } else { number }));
        }
        self.atom()
    }

    fn quoted(&mut self) -> Result<Token<'a>, LineError> {
        let from = self.at + 1;
        let mut at = from;
        loop {
            match self.text.get(at) {
                Some(b'\\') => at += 2,
                Some(b'"') => break,
                Some(_) => at += 1,
                None => return self.error(Malformed::UnterminatedString),
            }
        }
        self.at = at + 1;
        let bytes = self.text.get(from..at).unwrap_or_default();
        match std::str::from_utf8(bytes) {
            Ok(text) => Ok(Token::Text(text)),
            Err(_) => self.error(Malformed::StringNotUtf8),
        }
    }

    /// Reads up to the next delimiter.
    fn until_delimiter(&mut self) -> Result<&'a str, LineError> {
        let rest = self.text.get(self.at..).unwrap_or_default();
        let ends = |byte: &u8| {
            byte.is_ascii_whitespace()
                || matches!(byte, b',' | b';' | b'"' | b'[' | b']' | b'(' | b')' | b'{' | b'}')
        };
        let end = rest.iter().position(ends).unwrap_or(rest.len());
        self.at += end;
        match std::str::from_utf8(rest.get(..end).unwrap_or_default()) {
            Ok(word) => Ok(word),
            Err(_) => self.error(Malformed::AtomNotUtf8),
        }
    }

    fn atom(&mut self) -> Result<Token<'a>, LineError> {
        let word = self.until_delimiter()?;
        if word.is_empty() {
            return self.error(Malformed::UnexpectedCharacter);
        }
        if let Some(name) = word.strip_prefix(':') {
            return Ok(Token::Keyword(name));
        }
        Ok(match word {
            "nil" | "null" => Token::Nil,
            _ => match word.trim_end_matches('N').parse() {
                Ok(n) => Token::Int(n),
                Err(_) => Token::Other(word),
            },
        })
    }

    fn tagged(&mut self) -> Result<Token<'a>, LineError> {
        // A loop instead of recursion, because any number of tags may follow each other.
        loop {
            self.at += 1;
            match self.peek() {
                Some(b'{') => {
                    self.at += 1;
                    return Ok(Token::Open);
                }
                Some(b'_') => {
                    self.at += 1;
                    self.skip();
                    if self.peek() == Some(b'#') {
                        return self.error(Malformed::DiscardedTag);
                    }
                    self.discarded += 1;
                    if self.discarded > MAX_DEPTH {
                        return self.error(Malformed::TooDeep { max: MAX_DEPTH });
                    }
                    let token = self.token()?;
                    self.skip_value(token)?;
                    self.discarded -= 1;
                }
                _ => {
                    self.until_delimiter()?;
                }
            }
            self.skip();
            if self.peek() != Some(b'#') {
                return self.token();
            }
        }
    }

    /// Skips the colon after a key of a JSON object.
    #[inline]
    pub fn colon(&mut self) {
        self.skip();
        self.at +=
            usize::from(self.peek() == Some(b':') && self.text.get(self.at + 1) != Some(&b':'));
    }

    /// Skips the rest of the value that starts with this token.
    pub fn skip_value(&mut self, token: Token<'a>) -> Result<(), LineError> {
        let mut depth = match token {
            Token::Open | Token::Map => 1,
            Token::Close(_) => {
                return self.error(Malformed::MissingValue);
            }
            Token::End => return self.error(Malformed::EndBeforeValue),
            _ => return Ok(()),
        };
        while depth > 0 {
            self.skip();
            if self.peek() == Some(b':') {
                // A JSON colon or a keyword. Both are irrelevant here.
                self.at += 1;
                continue;
            }
            match self.token()? {
                Token::Open | Token::Map => depth += 1,
                Token::Close(_) => depth -= 1,
                Token::End => return self.error(Malformed::EndInBrackets),
                _ => {}
            }
            if depth > MAX_DEPTH {
                return self.error(Malformed::TooDeep { max: MAX_DEPTH });
            }
        }
        Ok(())
    }
}
