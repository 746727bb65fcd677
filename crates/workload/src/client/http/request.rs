//! The requests of a scenario: what to send, what to expect, and which request is next.

use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicU64, Ordering};

use reqwest::Method;

use super::frames::Condition;
use super::template::{Placeholders, Template};
use firedrill_core::secret::Secret;
use firedrill_record::inventory::NodeId;
use std::sync::Arc;

/// The statuses that send a client to another URL.
pub(super) const REDIRECTS: [u16; 5] = [301, 302, 303, 307, 308];

/// The statuses from 400 to 499 with which a server gives up waiting, while its handler may go on.
pub const TIMEOUTS: [u16; 2] = [408, 499];

/// What a request is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// Only its success counts. It follows all redirects, and any unexpected answer is a failure.
    Page,
    /// It reads data, and follows redirects within its server, so that its headers reach no other.
    Read,
    /// It changes data, whatever its method. It follows no redirects, which might send it twice.
    Write,
}

/// The service of one request.
#[derive(Debug, Clone)]
pub enum Route {
    /// The server at this URL.
    Url(Secret),
    /// The members of a group, for which firedrill is the load balancer.
    Group(Arc<Group>),
}

/// The members of a group.
#[derive(Debug)]
pub struct Group {
    /// Its name.
    pub name: String,
    /// Its members.
    pub nodes: Vec<NodeId>,
    /// The name of their port.
    pub port: String,
}

/// A request, and the answer to expect.
#[derive(Debug, Clone)]
pub struct Request {
    /// How errors name it: `GET /timeline`. `None`: errors need no name, because there is only one request.
    pub name: Option<String>,
    /// Its field in the scenario, for the transcript: `operations.insert`. `None`: it is firedrill's own.
    pub place: Option<String>,
    /// Whether its answer has credentials.
    pub returns_secret: bool,
    /// Where it goes. `None`: to the service of the client.
    pub route: Option<Route>,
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
    /// The status codes that are a result, too: there is no value, or another one than expected.
    pub negative: Vec<RangeInclusive<u16>>,
    /// The status codes after which the request has certainly not changed anything.
    pub fail: Vec<RangeInclusive<u16>>,
    /// What it is for.
    pub purpose: Purpose,
    /// A text that the answer must contain.
    pub contains: Option<Template>,
    /// The answers that refuse it, whatever their status.
    pub refused: Option<Condition>,
    /// Its share of all requests, in relation to the other weights.
    pub weight: u32,
}

impl Request {
    /// A GET that expects a status from 200 to 299.
    pub fn get(path: &str) -> Request {
        Request {
            name: None,
            place: None,
            returns_secret: false,
            route: None,
            method: Method::GET,
            path: path.into(),
            headers: vec![],
            body: None,
            status: vec![200..=299],
            negative: vec![],
            fail: vec![0..=u16::MAX],
            purpose: Purpose::Page,
            contains: None,
            refused: None,
            weight: 1,
        }
    }

    pub(super) fn accepts(&self, status: u16) -> bool {
        self.status.iter().any(|range| range.contains(&status))
    }

    pub(super) fn is_negative(&self, status: u16) -> bool {
        self.negative.iter().any(|range| range.contains(&status))
    }

    pub(super) fn has_failed(&self, status: u16) -> bool {
        self.fail.iter().any(|range| range.contains(&status))
    }

    /// Whether the path and the body have all their values.
    pub(super) fn is_complete(&self, placeholders: Placeholders) -> bool {
        self.body.iter().chain([&self.path]).all(|text| text.is_complete(placeholders))
    }

    pub(super) fn may_change(&self) -> bool {
        self.purpose == Purpose::Write || self.purpose == Purpose::Page && !self.is_safe()
    }

    /// Whether a redirect is a successful answer, and therefore not followed.
    pub(super) fn accepts_redirects(&self) -> bool {
        REDIRECTS.into_iter().any(|status| self.accepts(status))
    }

    /// Whether the request changes nothing (RFC 9110, section 9.2.1).
    pub(super) fn is_safe(&self) -> bool {
        self.method.is_safe() && self.purpose != Purpose::Write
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

    pub(super) fn next_id(&self) -> u64 {
        self.next_id.fetch_add(1, Ordering::Relaxed)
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
}
