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

use super::frame::{addresses, flip, receiver, sender};
use super::random::{Jitter, RandomFaults};
use crate::network::protocol::{Direction, LinkFault, Scope};
use firedrill_core::condition::Link;

/// How far a rate-limited link may fall behind, as in the queues of routers.
const BACKLOG: Duration = Duration::from_millis(250);
/// Minimum backlog in bits, so that a slow link can queue a few full-length frames.
const BACKLOG_BITS: u64 = 16 * 1514 * 8;
/// Maximum number of queued bytes over all links, to bound the container's memory use.
const BYTES_MAX: usize = 64 << 20;

/// An interface with its hardware address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct InterfaceId {
    pub(super) interface: u32,
    pub(super) hardware: [u8; 6],
}

/// The next action.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Next {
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
    waiting: BinaryHeap<Reverse<QueuedFrame>>,
    bytes: usize,
    /// Number of frames so far. Breaks ties between frames that are due at the same time.
    sequence: u64,
    links: Vec<ShapedLink>,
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
            sequence: 0,
            links: vec![],
            by_address: HashMap::new(),
            numbers: 0,
            random: ChaCha8Rng::from_rng(&mut rand::rng()),
        }
    }
}

/// A queued frame, ordered by its due time.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct QueuedFrame {
    due: Instant,
    sequence: u64,
    link: u64,
    device: u32,
    frame: Vec<u8>,
}

#[derive(Debug)]
struct ShapedLink {
    number: u64,
    fault: LinkFault,
    random_faults: RandomFaults,
    jitter_state: Jitter,
    /// When the last frame has passed the bandwidth limit.
    busy_until: Option<Instant>,
    /// When the last frame that does not overtake is due.
    last: Option<Instant>,
}

impl Queue {
    /// Replaces the shaped links with exactly these. A link with the same addresses keeps its state; the queued
    /// frames of removed links become due.
    pub(super) fn set(&mut self, links: Vec<LinkFault>, now: Instant) {
        let mut before = std::mem::take(&mut self.links);
        for fault in links {
            let same = before.iter().position(|shaped| shaped.fault.has_same_peers(&fault));
            let shaped = match same.map(|at| before.swap_remove(at)) {
                Some(shaped) => ShapedLink { fault, ..shaped },
                None => {
                    self.numbers += 1;
                    let random_faults = RandomFaults::default();
                    let jitter_state = Jitter::default();
                    ShapedLink {
                        number: self.numbers,
                        fault,
                        random_faults,
                        jitter_state,
                        busy_until: None,
                        last: None,
                    }
                }
            };
            self.links.push(shaped);
        }
        let links = self.links.iter().enumerate();
        self.by_address = links
            .filter(|(_, shaped)| matches!(shaped.fault.scope, Scope::Peer | Scope::Shared(_)))
            .filter(|(_, shaped)| shaped.fault.ports.is_empty())
            .flat_map(|(at, ShapedLink { fault, .. })| {
                fault.peers.iter().map(move |peer| ((fault.way, peer.to_canonical()), at))
            })
            .collect();
        let gone: HashSet<u64> = before.iter().map(|shaped| shaped.number).collect();
        if !gone.is_empty() {
            let waiting = std::mem::take(&mut self.waiting).into_iter();
            self.waiting = waiting
                .map(|Reverse(w)| {
                    if gone.contains(&w.link) {
                        Reverse(QueuedFrame { due: now.min(w.due), ..w })
                    } else {
                        Reverse(w)
                    }
                })
                .collect();
        }
    }

    /// Queues a frame that was read from a TAP device.
    pub(super) fn enqueue(&mut self, interface_id: InterfaceId, frame: &[u8], now: Instant) {
        let arrives = receiver(frame) == Some(interface_id.hardware);
        let link = addresses(frame).map(|[from, to]| {
            if arrives {
                (Direction::In, from, to.port())
            } else {
                (Direction::Out, to, from.port())
            }
        });
        let by_address =
            link.and_then(|(way, peer, _)| self.by_address.get(&(way, peer.ip())).copied());
        let first_covering = |has_ports: bool| {
            let (way, peer, port) = link?;
            self.links.iter().position(|ShapedLink { fault, .. }| {
                fault.way == way && fault.ports.is_empty() != has_ports && fault.covers(peer, port)
            })
        };
        let found = first_covering(true).or(by_address).or_else(|| first_covering(false));
        let Some(at) = found.or_else(|| self.by_hardware(interface_id, frame)) else {
            // Its link has healed meanwhile. Drop frames that the TAP device itself sent.
            if arrives || sender(frame) == Some(interface_id.hardware) {
                self.push(now, 0, interface_id, frame.to_vec());
            }
            return;
        };
        let Queue { links, random, .. } = self;
        let Some(shaped) = links.get_mut(at) else { return };
        let link = shaped.fault.link;
        let action = shaped.random_faults.draw(&link, random);
        if !action.is_delivered {
            return;
        }
        for _ in 0..if action.is_duplicated { 2 } else { 1 } {
            let Queue { links, random, .. } = self;
            let Some(shaped) = links.get_mut(at) else { return };
            let Some(passed) = shaped.pass_limit(&link, frame.len(), now) else { return };
            let due = if action.overtakes {
                passed
            } else {
                let delay = shaped.jitter_state.delay(&link, passed, random);
                shaped.keep_order(passed + delay)
            };
            let number = shaped.number;
            let mut frame = frame.to_vec();
            if let Some(at) = action.flipped {
                flip(&mut frame, at);
            }
            self.push(due, number, interface_id, frame);
        }
    }

    /// Finds the link of an outgoing frame by its destination hardware address.
    fn by_hardware(&self, interface_id: InterfaceId, frame: &[u8]) -> Option<usize> {
        let receiver = receiver(frame)?;
        let is_multicast = receiver[0] & 1 == 1 && sender(frame) == Some(interface_id.hardware);
        let ports = addresses(frame).map_or([0; 2], |ends| ends.map(|end| end.port()));
        self.links.iter().position(|ShapedLink { fault, .. }| {
            let segment = &fault.segment;
            fault.way == Direction::Out
                && fault.covers_ports(ports)
                && (segment.hardware.contains(&receiver) || is_multicast && segment.multicast)
        })
    }

    fn push(&mut self, due: Instant, link: u64, interface_id: InterfaceId, frame: Vec<u8>) {
        if self.bytes + frame.len() > BYTES_MAX {
            return;
        }
        self.bytes += frame.len();
        self.sequence += 1;
        let sequence = self.sequence;
        let device = interface_id.interface;
        self.waiting.push(Reverse(QueuedFrame { due, sequence, link, device, frame }));
    }

    pub(super) fn due(&self) -> Option<Instant> {
        self.waiting.peek().map(|Reverse(waiting)| waiting.due)
    }

    /// Returns the next frame that is due at `now`.
    pub(super) fn next(&mut self, now: Instant) -> Next {
        if self.due().is_none_or(|due| due > now) {
            return Next::Later;
        }
        match self.waiting.pop() {
            Some(Reverse(QueuedFrame { device, frame, .. })) => {
                self.bytes -= frame.len();
                Next::Now { device, frame }
            }
            None => Next::Later,
        }
    }
}

impl ShapedLink {
    /// Returns when a frame has passed the bandwidth limit; `None` if the backlog is full.
    fn pass_limit(&mut self, link: &Link, bytes: usize, now: Instant) -> Option<Instant> {
        let Some(bandwidth) = link.bandwidth else { return Some(now) };
        let duration_of =
            |bits: u64| Duration::from_secs_f64(bits as f64 / bandwidth.bits_per_second() as f64);
        let busy_until = self.busy_until.map_or(now, |busy_until| busy_until.max(now));
        if busy_until - now > BACKLOG.max(duration_of(BACKLOG_BITS)) {
            return None;
        }
        let passed = busy_until + duration_of(bytes as u64 * 8);
        self.busy_until = Some(passed);
        Some(passed)
    }

    /// Returns the due time, moved back if needed so that the frame does not overtake the previous one.
    fn keep_order(&mut self, due: Instant) -> Instant {
        let due = self.last.map_or(due, |last| last.max(due));
        self.last = Some(due);
        due
    }
}
