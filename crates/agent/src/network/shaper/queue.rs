//! Queues frames until they are due. Pure except for random numbers: the caller passes the time.
//!
//! The frames of a link leave in order of arrival, even with jitter, as on a wire; only randomly selected frames
//! overtake. Frames above the bandwidth wait up to [`BACKLOG`]; after that they are dropped.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap, HashSet};
use std::net::IpAddr;
use std::time::{Duration, Instant};

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use super::fate::{Chances, Sway};
use super::frame::{ends, flip, receiver, sender};
use crate::network::protocol::{Direction, LinkFault};
use firedrill_core::condition::Link;

/// How far a rate-limited link may fall behind, as in the queues of routers.
const BACKLOG: Duration = Duration::from_millis(250);
/// Minimum backlog in bits, so that a slow link can queue a few full-length frames.
const BACKLOG_BITS: u64 = 16 * 1514 * 8;
/// Maximum number of queued bytes over all links, to bound the container's memory use.
const BYTES_MAX: usize = 64 << 20;

/// An interface with its hardware address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Line {
    pub(super) interface: u32,
    pub(super) hardware: [u8; 6],
}

/// The next action.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Leaving {
    /// Send this frame.
    Now {
        /// Index of the interface.
        device: u32,
        /// Contents of the frame.
        frame: Vec<u8>,
    },
    /// No frame is due.
    Later,
}

#[derive(Debug)]
pub(super) struct Queue {
    waiting: BinaryHeap<Reverse<Waiting>>,
    bytes: usize,
    /// Number of frames so far. Breaks ties between frames that are due at the same time.
    came: u64,
    links: Vec<Shaped>,
    by_address: HashMap<(Direction, IpAddr), usize>,
    /// Number of links so far. The numbers of removed links are not reused.
    numbers: u64,
    random: ChaCha8Rng,
}

impl Default for Queue {
    fn default() -> Queue {
        Queue {
            waiting: BinaryHeap::new(),
            bytes: 0,
            came: 0,
            links: vec![],
            by_address: HashMap::new(),
            numbers: 0,
            random: ChaCha8Rng::from_rng(&mut rand::rng()),
        }
    }
}

/// A queued frame, ordered by its due time.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Waiting {
    due: Instant,
    came: u64,
    link: u64,
    device: u32,
    frame: Vec<u8>,
}

#[derive(Debug)]
struct Shaped {
    number: u64,
    held: LinkFault,
    chances: Chances,
    sway: Sway,
    /// When the last frame has passed the bandwidth limit.
    free: Option<Instant>,
    /// When the last frame that does not overtake is due.
    last: Option<Instant>,
}

impl Queue {
    /// Replaces the shaped links with exactly these. A link with the same addresses keeps its state; the queued
    /// frames of removed links become due.
    pub(super) fn set(&mut self, links: Vec<LinkFault>, now: Instant) {
        let mut before = std::mem::take(&mut self.links);
        for held in links {
            let same = before
                .iter()
                .position(|shaped| shaped.held.peers == held.peers && shaped.held.way == held.way);
            let shaped = match same.map(|at| before.swap_remove(at)) {
                Some(shaped) => Shaped { held, ..shaped },
                None => {
                    self.numbers += 1;
                    let (chances, sway) = (Chances::default(), Sway::default());
                    Shaped { number: self.numbers, held, chances, sway, free: None, last: None }
                }
            };
            self.links.push(shaped);
        }
        let links = self.links.iter().enumerate();
        self.by_address = links
            .flat_map(|(at, Shaped { held, .. })| {
                held.peers.iter().map(move |peer| ((held.way, peer.to_canonical()), at))
            })
            .collect();
        let gone: HashSet<u64> = before.iter().map(|shaped| shaped.number).collect();
        if !gone.is_empty() {
            let waiting = std::mem::take(&mut self.waiting).into_iter();
            self.waiting = waiting
                .map(|Reverse(w)| match gone.contains(&w.link) {
                    true => Reverse(Waiting { due: now.min(w.due), ..w }),
                    false => Reverse(w),
                })
                .collect();
        }
    }

    /// Queues a frame that was read from a TAP device.
    pub(super) fn take(&mut self, line: Line, frame: &[u8], now: Instant) {
        let arrives = receiver(frame) == Some(line.hardware);
        let link = ends(frame).map(|[from, to]| match arrives {
            true => (Direction::In, from.to_canonical()),
            false => (Direction::Out, to.to_canonical()),
        });
        let by_address = link.and_then(|link| self.by_address.get(&link).copied());
        let Some(at) = by_address.or_else(|| self.by_hardware(line, frame)) else {
            // Its link has healed meanwhile. Drop frames that the TAP device itself sent.
            if arrives || sender(frame) == Some(line.hardware) {
                self.push(now, 0, line, frame.to_vec());
            }
            return;
        };
        let Queue { links, random, .. } = self;
        let Some(shaped) = links.get_mut(at) else { return };
        let link = shaped.held.link;
        let fate = shaped.chances.draw(&link, random);
        if !fate.arrives {
            return;
        }
        for _ in 0..if fate.twice { 2 } else { 1 } {
            let Queue { links, random, .. } = self;
            let Some(shaped) = links.get_mut(at) else { return };
            let Some(passed) = shaped.pass(&link, frame.len(), now) else { return };
            let due = match fate.overtakes {
                true => passed,
                false => {
                    let added = shaped.sway.added(&link, passed, random);
                    shaped.in_turn(passed + added)
                }
            };
            let number = shaped.number;
            let mut frame = frame.to_vec();
            if let Some(at) = fate.flipped {
                flip(&mut frame, at);
            }
            self.push(due, number, line, frame);
        }
    }

    /// Finds the link of an outgoing frame by its destination hardware address.
    fn by_hardware(&self, line: Line, frame: &[u8]) -> Option<usize> {
        let receiver = receiver(frame)?;
        let is_multicast = receiver[0] & 1 == 1 && sender(frame) == Some(line.hardware);
        self.links.iter().position(|Shaped { held, .. }| {
            let segment = &held.segment;
            held.way == Direction::Out
                && (segment.hardware.contains(&receiver) || is_multicast && segment.multicast)
        })
    }

    fn push(&mut self, due: Instant, link: u64, line: Line, frame: Vec<u8>) {
        if self.bytes + frame.len() > BYTES_MAX {
            return;
        }
        self.bytes += frame.len();
        self.came += 1;
        let (came, device) = (self.came, line.interface);
        self.waiting.push(Reverse(Waiting { due, came, link, device, frame }));
    }

    pub(super) fn due(&self) -> Option<Instant> {
        self.waiting.peek().map(|Reverse(waiting)| waiting.due)
    }

    /// Returns the next frame that is due at `now`.
    pub(super) fn next(&mut self, now: Instant) -> Leaving {
        if self.due().is_none_or(|due| due > now) {
            return Leaving::Later;
        }
        match self.waiting.pop() {
            Some(Reverse(Waiting { device, frame, .. })) => {
                self.bytes -= frame.len();
                Leaving::Now { device, frame }
            }
            None => Leaving::Later,
        }
    }
}

impl Shaped {
    /// Returns when a frame has passed the bandwidth limit; `None` if the backlog is full.
    fn pass(&mut self, link: &Link, bytes: usize, now: Instant) -> Option<Instant> {
        let Some(bandwidth) = link.bandwidth else { return Some(now) };
        let takes =
            |bits: u64| Duration::from_secs_f64(bits as f64 / bandwidth.bits_per_second() as f64);
        let free = self.free.map_or(now, |free| free.max(now));
        if free - now > BACKLOG.max(takes(BACKLOG_BITS)) {
            return None;
        }
        let passed = free + takes(bytes as u64 * 8);
        self.free = Some(passed);
        Some(passed)
    }

    /// Returns the due time, moved back if needed so that the frame does not overtake the previous one.
    fn in_turn(&mut self, due: Instant) -> Instant {
        let due = self.last.map_or(due, |last| last.max(due));
        self.last = Some(due);
        due
    }
}
