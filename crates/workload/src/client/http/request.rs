//! The requests of a scenario: what to send, what to expect, and which request is next.

use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicU64, Ordering};

use reqwest::Method;

/// The numbers that replace placeholders.
#[derive(Debug, Clone, Copy)]
pub(super) struct Placeholders {
    /// Unique for each operation, also among several runs.
    pub(super) id: u64,
    /// Below the number of keys.
    pub(super) key: u32,
}

/// A text with the placeholders `{id}` and `{key}`.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Template(Vec<Part>);

#[derive(Clone, PartialEq, Eq)]
enum Part {
    Text(String),
    Id,
    Key,
}

impl Template {
    /// Parses a text. `encode` applies to the parts between the placeholders.
    pub fn encoded(mut text: &str, encode: impl Fn(&str) -> String) -> Template {
        let mut parts = vec![];
        let next = |text: &str| {
            let matches = [("{id}", Part::Id), ("{key}", Part::Key)].into_iter();
            let matches = matches.filter_map(|(name, part)| Some((text.find(name)?, name, part)));
            matches.min_by_key(|(offset, ..)| *offset)
        };
        while let Some((offset, name, part)) = next(text) {
            parts.extend([Part::Text(encode(&text[..offset])), part]);
            text = &text[offset + name.len()..];
        }
        parts.push(Part::Text(encode(text)));
        Template(parts)
    }

    /// A text without placeholders, such as a secret.
    pub fn literal(text: impl Into<String>) -> Template {
        Template(vec![Part::Text(text.into())])
    }

    /// Appends another text.
    #[must_use]
    pub fn then(mut self, other: Template) -> Template {
        self.0.extend(other.0);
        self
    }

    pub(super) fn fill(&self, placeholders: Placeholders) -> String {
        let mut filled = String::new();
        for part in &self.0 {
            match part {
                Part::Text(text) => filled += text,
                Part::Id => filled += &placeholders.id.to_string(),
                Part::Key => filled += &placeholders.key.to_string(),
            }
        }
        filled
    }
}

impl From<&str> for Template {
    fn from(text: &str) -> Template {
        Template::encoded(text, str::to_string)
    }
}

/// Does not print the text, which may contain secrets.
impl std::fmt::Debug for Template {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        write!(f, "Template({} parts)", self.0.len())
    }
}

/// A request, and the answer to expect.
#[derive(Debug, Clone)]
pub struct Request {
    /// How errors name it: `GET /timeline`. `None`: errors need no name, because there is only one request.
    pub name: Option<String>,
    /// The method.
    pub method: Method,
    /// The path, which is appended to the address.
    pub path: Template,
    /// The headers.
    pub headers: Vec<(String, Template)>,
    /// The body.
    pub body: Option<Template>,
    /// The status codes that count as success.
    pub status: Vec<RangeInclusive<u16>>,
    /// A text that the answer must contain.
    pub contains: Option<Template>,
    /// Its share of all requests, in relation to the other weights.
    pub weight: u32,
}

impl Request {
    /// A GET that expects a status from 200 to 299.
    pub fn get(path: &str) -> Request {
        Request {
            name: None,
            method: Method::GET,
            path: path.into(),
            headers: vec![],
            body: None,
            status: vec![200..=299],
            contains: None,
            weight: 1,
        }
    }

    pub(super) fn accepts(&self, status: u16) -> bool {
        self.status.iter().any(|range| range.contains(&status))
    }

    /// Whether a redirect is a successful answer, and therefore not followed.
    pub(super) fn accepts_redirects(&self) -> bool {
        [301, 302, 303, 307, 308].into_iter().any(|status| self.accepts(status))
    }

    /// Whether the request changes nothing (RFC 9110, section 9.2.1).
    pub(super) fn is_safe(&self) -> bool {
        self.method.is_safe()
    }
}

/// The requests that clients send, in proportion to their weights.
#[derive(Debug)]
pub(super) struct Requests {
    all: Vec<Request>,
    turn: AtomicU64,
    next_id: AtomicU64,
}

impl Requests {
    pub(super) fn new(all: Vec<Request>) -> Requests {
        // Numbers of different runs differ, so that a service does not take a new request for an old one. They stay
        // below 2^53, the limit of JSON numbers in JavaScript.
        let first = u64::from(rand::random::<u32>()) * 1_000_000;
        Requests { all, turn: AtomicU64::new(0), next_id: AtomicU64::new(first) }
    }

    pub(super) fn all(&self) -> &[Request] {
        &self.all
    }

    pub(super) fn placeholders(&self, key: u32) -> Placeholders {
        Placeholders { id: self.next_id.fetch_add(1, Ordering::Relaxed), key }
    }

    /// Returns the index of the next request. Each is sent once at first, so that the record shows even the rarest. At
    /// any time, the number of times that a request was sent differs from its share only by a few. The multiples of the
    /// golden ratio, modulo 1, are spread that evenly.
    pub(super) fn next(&self) -> usize {
        const GOLDEN: u64 = 0x9E37_79B9_7F4A_7C15;
        let total: u64 = self.all.iter().map(|request| u64::from(request.weight)).sum();
        let turn = self.turn.fetch_add(1, Ordering::Relaxed);
        if turn < self.all.len() as u64 {
            return turn as usize;
        }
        let spread = turn.wrapping_mul(GOLDEN);
        let mut point = ((u128::from(spread) * u128::from(total)) >> 64) as u64;
        let index = self.all.iter().position(|request| {
            let weight = u64::from(request.weight);
            let is_here = point < weight;
            point = point.saturating_sub(weight);
            is_here
        });
        index.unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_sent_in_proportion_to_their_weights() {
        let weighted = |weight| Request { weight, ..Request::get("/") };
        let requests = Requests::new([8, 1, 3].map(weighted).into());
        let mut sent = [0_i64; 3];
        for turn in 1..=10_000 {
            sent[requests.next()] += 1;
            for (sent, weight) in sent.iter().zip([8, 1, 3]) {
                let share = turn * weight / 12;
                assert!((sent - share).abs() <= 4, "turn {turn}, weight {weight}: {sent}, {share}");
            }
        }
    }

    #[test]
    fn placeholders_are_replaced_outside_secrets() {
        let encode = |text: &str| text.replace('"', "\\\"");
        let text = Template::encoded("{key} \"{id}\" {other} {key}", encode);
        let text = text.then(Template::literal(" {id}"));
        assert_eq!(text.fill(Placeholders { id: 7, key: 3 }), "3 \\\"7\\\" {other} 3 {id}");
    }
}
