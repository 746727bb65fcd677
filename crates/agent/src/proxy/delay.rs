//! Data in flight in one direction of a connection. Each chunk has its arrival time, so that a change of the link
//! also affects data already in flight.
//!
//! Pure: the caller passes the time. Invariant: bytes leave in order of arrival, even with jitter.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use firedrill_core::condition::{Delivery, Link};
use firedrill_text::quantity::Bandwidth;

/// Maximum number of buffered bytes per direction.
const BYTES_MAX: usize = 1 << 20;
/// Maximum number of buffered chunks, which bounds the overhead of small ones.
const CHUNKS_MAX: usize = 16_384;
/// Capacity of the token bucket, as time at full bandwidth.
const BURST: Duration = Duration::from_millis(20);
/// Minimum amount to send at once under a bandwidth limit, as time at full bandwidth. Limits the number of timers.
const QUANTUM: Duration = Duration::from_millis(2);

#[derive(Debug)]
struct Chunk {
    bytes: Vec<u8>,
    /// Number of bytes already sent.
    sent: usize,
    received_at: Instant,
    /// Position in the jitter range, from -1 to 1.
    jitter: f64,
}

/// What the connection can do next.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Next {
    /// Wait: no data is in flight, or the link holds all of it.
    Nothing,
    /// Wait until this time.
    At(Instant),
    /// Send this many bytes from the head.
    Bytes(usize),
    /// Forward the end of the stream: all data has been sent.
    End,
}

/// Data in flight in one direction.
#[derive(Debug)]
pub(super) struct DelayLine {
    chunks: VecDeque<Chunk>,
    bytes: usize,
    /// When the end of the stream arrived.
    end: Option<Instant>,
    link: Link,
    /// When the link last started to pass data again. Data that was held until then is subject to the full latency
    /// again.
    passed: Instant,
    bucket: Arc<Mutex<Bucket>>,
}

impl DelayLine {
    /// Creates an empty delay line. All connections of a link share its bucket.
    pub(super) fn new(link: Link, bucket: Arc<Mutex<Bucket>>, now: Instant) -> DelayLine {
        DelayLine { chunks: VecDeque::new(), bytes: 0, end: None, link, passed: now, bucket }
    }

    /// Applies a change of the link.
    pub(super) fn set(&mut self, link: Link, now: Instant) {
        if self.link.delivery != Delivery::Pass && link.delivery == Delivery::Pass {
            self.passed = now;
        }
        self.link = link;
    }

    /// Returns true if new data can be forwarded without a delay.
    pub(super) fn is_clear(&self) -> bool {
        self.chunks.is_empty() && self.end.is_none() && self.link == Link::default()
    }

    /// Returns true if the line accepts more data.
    pub(super) fn has_room(&self) -> bool {
        self.end.is_none() && self.bytes < BYTES_MAX && self.chunks.len() < CHUNKS_MAX
    }

    /// Adds data. `jitter` must be drawn uniformly from -1 to 1.
    pub(super) fn push(&mut self, bytes: &[u8], received_at: Instant, jitter: f64) {
        if !bytes.is_empty() {
            self.bytes += bytes.len();
            self.chunks.push_back(Chunk { bytes: bytes.to_vec(), sent: 0, received_at, jitter });
        }
    }

    /// Adds the end of the stream.
    pub(super) fn push_end(&mut self, received_at: Instant) {
        self.end = Some(received_at);
    }

    /// Returns the bytes at the head. [`DelayLine::next`] says how many of them can be sent.
    pub(super) fn head(&self) -> &[u8] {
        self.chunks.front().map_or(&[], |c| c.bytes.get(c.sent..).unwrap_or_default())
    }

    /// Removes bytes that were sent.
    pub(super) fn pop(&mut self, count: usize) {
        self.bytes -= count;
        if self.link.bandwidth.is_some() {
            self.bucket.lock().tokens -= count as f64;
        }
        if let Some(chunk) = self.chunks.front_mut() {
            chunk.sent += count;
            if chunk.sent >= chunk.bytes.len() {
                self.chunks.pop_front();
            }
        }
    }

    /// Discards all data in flight, because the receiver is gone.
    pub(super) fn discard(&mut self) {
        self.chunks.clear();
        self.bytes = 0;
    }

    /// Returns the next possible action at `now`.
    pub(super) fn next(&mut self, now: Instant) -> Next {
        if self.link.delivery != Delivery::Pass {
            return Next::Nothing;
        }
        let due = match (self.chunks.front(), self.end) {
            (Some(head), _) => self.due(head.received_at, head.jitter),
            (None, Some(end)) => self.due(end, 0.0),
            (None, None) => return Next::Nothing,
        };
        match self.chunks.front() {
            _ if due > now => Next::At(due),
            None => Next::End,
            Some(head) => {
                let pending = head.bytes.len() - head.sent;
                let Some(bandwidth) = self.link.bandwidth else { return Next::Bytes(pending) };
                let mut bucket = self.bucket.lock();
                bucket.allow(pending, bandwidth, now)
            }
        }
    }

    fn due(&self, received_at: Instant, jitter: f64) -> Instant {
        let spread = self.link.jitter.0.mul_f64(jitter.abs());
        let latency = if jitter < 0.0 {
            self.link.latency.0.saturating_sub(spread)
        } else {
            self.link.latency.0.saturating_add(spread)
        };
        received_at.max(self.passed) + latency
    }
}

/// A token bucket that all connections of a directed link share. One token is one byte.
#[derive(Debug, Default)]
pub(super) struct Bucket {
    tokens: f64,
    /// When the bucket was last filled, and for which bandwidth.
    filled: Option<(Instant, Bandwidth)>,
}

fn bytes_in(bandwidth: Bandwidth, span: Duration) -> f64 {
    bandwidth.bits_per_second() as f64 / 8.0 * span.as_secs_f64()
}

/// Returns how many bytes can pass at once after an idle period.
pub(super) fn burst(bandwidth: Bandwidth) -> f64 {
    bytes_in(bandwidth, BURST).max(1.0)
}

impl Bucket {
    fn allow(&mut self, pending: usize, bandwidth: Bandwidth, now: Instant) -> Next {
        self.tokens = match self.filled {
            Some((filled, same)) if same == bandwidth => {
                let gained = bytes_in(bandwidth, now.saturating_duration_since(filled));
                (self.tokens + gained).min(burst(bandwidth))
            }
            _ => burst(bandwidth),
        };
        self.filled = Some((now, bandwidth));
        let least = bytes_in(bandwidth, QUANTUM).max(1.0).min(pending as f64);
        if self.tokens >= least {
            return Next::Bytes(pending.min(self.tokens as usize));
        }
        let rate = bandwidth.bits_per_second() as f64 / 8.0;
        // Round up, or the timer would fire before the token is available.
        let wait = Duration::from_secs_f64((least - self.tokens) / rate) + Duration::from_micros(1);
        Next::At(now + wait)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_text::quantity::Span;

    fn delayed(ms: u64) -> Link {
        Link { latency: Span::millis(ms), ..Link::default() }
    }
    fn delay_line(link: Link, now: Instant) -> DelayLine {
        DelayLine::new(link, Arc::default(), now)
    }
    fn ms(n: u64) -> Duration {
        Duration::from_millis(n)
    }

    #[tokio::test(start_paused = true)]
    async fn data_waits_for_latency_and_leaves_at_once_after_heal() {
        let start = Instant::now();
        let mut line = delay_line(delayed(100), start);
        line.push(b"abc", start, 0.0);
        assert_eq!(line.next(start + ms(99)), Next::At(start + ms(100)));
        assert_eq!(line.next(start + ms(100)), Next::Bytes(3));
        line.set(Link::default(), start + ms(10));
        assert_eq!(line.next(start + ms(10)), Next::Bytes(3));
    }

    #[tokio::test(start_paused = true)]
    async fn cut_holds_data_and_end_until_heal_then_latency_applies() {
        let start = Instant::now();
        let mut line = delay_line(Link::CUT, start);
        line.push(b"abc", start, 0.0);
        line.push_end(start);
        assert_eq!(line.next(start + ms(9_999)), Next::Nothing);
        line.set(delayed(50), start + ms(10_000));
        assert_eq!(line.next(start + ms(10_000)), Next::At(start + ms(10_050)));
        assert_eq!(line.next(start + ms(10_050)), Next::Bytes(3));
        line.pop(3);
        assert_eq!(line.next(start + ms(10_050)), Next::End);
    }

    #[tokio::test(start_paused = true)]
    async fn jitter_keeps_byte_order() {
        let start = Instant::now();
        let link = Link { jitter: Span::millis(80), ..delayed(100) };
        let mut line = delay_line(link, start);
        line.push(b"a", start, 1.0);
        line.push(b"b", start + ms(1), -1.0);
        assert_eq!(line.next(start + ms(30)), Next::At(start + ms(180)));
        assert_eq!((line.next(start + ms(180)), line.head()), (Next::Bytes(1), &b"a"[..]));
        line.pop(1);
        assert_eq!((line.next(start + ms(180)), line.head()), (Next::Bytes(1), &b"b"[..]));
    }

    #[tokio::test(start_paused = true)]
    async fn bandwidth_limit_is_exact() {
        let start = Instant::now();
        let slow = Link { bandwidth: Some(Bandwidth::bits(80_000)), ..Link::default() };
        let mut line = delay_line(slow, start);
        line.push(&[0; 100_000], start, 0.0);
        let mut now = start;
        let mut passed = 0;
        while now < start + ms(1_000) {
            match line.next(now) {
                Next::Bytes(n) => {
                    line.pop(n);
                    passed += n;
                }
                Next::At(at) => now = at,
                other => panic!("{other:?}"),
            }
        }
        assert!((9_900..=10_300).contains(&passed), "{passed} bytes in 1 s at 80 kbit/s");
    }

    #[tokio::test(start_paused = true)]
    async fn buffer_is_bounded_in_bytes_and_chunks() {
        let now = Instant::now();
        let mut line = delay_line(Link::CUT, now);
        line.push(&vec![0; BYTES_MAX], now, 0.0);
        assert!(!line.has_room());
        let mut line = delay_line(Link::CUT, now);
        (0..CHUNKS_MAX).for_each(|_| line.push(b"x", now, 0.0));
        assert!(!line.has_room());
    }
}
