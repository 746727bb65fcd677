//! The queueing disciplines of a lane, in the format of rtnetlink(7) and `linux/pkt_sched.h`: a token bucket at the
//! root, with netem inside.
//!
//! Every message contains all settings, including those without effect: the kernel keeps the old value of an omitted
//! one.

use std::io;
use std::time::Duration;

use super::probability::{Bursts, Probability};
use crate::network::netfilter::filter_applies_loss;
use crate::network::netlink::{ACK, CREATE, Family, Messages, Netlink, REPLACE, REQUEST};
use firedrill_core::condition::Link;

const NEW_QDISC: u16 = 36;
const KIND: u16 = 1;
const OPTIONS: u16 = 2;
/// Parent and handle of the token bucket, then of netem.
const ROOT: (u32, u32) = (0xffff_ffff, 0x1_0000);
const INSIDE: (u32, u32) = (0x1_0001, 0x2_0000);
const ETHERNET: u8 = 1;

/// A rate that delays no frame, in bytes per second.
const UNLIMITED: u64 = 1_000_000_000_000_000;
/// How far a rate-limited link may fall behind.
const BACKLOG: Duration = Duration::from_millis(250);
/// Minimum and maximum queue length in frames.
const FRAMES: (u64, u64) = (64, 40_000);
/// Size of a full-length frame in bits.
const FRAME_BITS: u64 = 1514 * 8;
/// Bytes that the Ethernet header and one VLAN tag add to the MTU.
const HEADERS: u32 = 18;
/// The bucket of a rate limit holds this much time's worth of bytes, to compensate for late timers.
const BUCKET: Duration = Duration::from_millis(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Settings {
    pub(super) mtu: u32,
    latency: Duration,
    jitter: Duration,
    /// Bytes per second.
    rate: Option<u64>,
    /// The same rate, enforced by the token bucket. Set if frames may be reordered, because netem's own rate does not
    /// apply to frames that overtake.
    bucket_rate: Option<u64>,
    /// Maximum number of queued frames.
    limit: u32,
    loss: Probability,
    bursts: Option<Bursts>,
    duplicate: Probability,
    corrupt: Probability,
    reorder: Probability,
}

impl Settings {
    pub(super) fn new(link: &Link, mtu: u32) -> Settings {
        let latency = link.latency.0;
        let jitter = link.jitter.0;
        let probability = |share| Probability::new(share, link.correlation);
        let bits = link.bandwidth.map(|limit| limit.bits_per_second());
        let rate = bits.map(|bits| (bits / 8).max(1));
        let frames = bits.map_or(FRAMES.1, |bits| {
            let max_backlog = (latency + jitter + BACKLOG).as_secs_f64();
            (bits as f64 * max_backlog / FRAME_BITS as f64) as u64
        });
        let reorder = probability(link.reorder);
        // If the packet filter drops the packets, netem must not; see `filter_applies_loss`.
        let loss = if filter_applies_loss(link) { Default::default() } else { link.loss };
        let bursts = Bursts::new(loss, link.correlation);
        Settings {
            mtu,
            latency,
            jitter,
            rate,
            bucket_rate: if reorder.threshold > 0 { rate } else { None },
            limit: frames.clamp(FRAMES.0, FRAMES.1) as u32,
            loss: if bursts.is_some() {
                Probability::default()
            } else {
                Probability::new(loss, Default::default())
            },
            bursts,
            duplicate: probability(link.duplicate),
            corrupt: probability(link.corrupt),
            reorder,
        }
    }

    /// Returns the maximum time a frame can wait.
    pub(super) fn max_delay(&self) -> Duration {
        let rate = self.rate.unwrap_or(UNLIMITED) as f64;
        let queue = Duration::from_secs_f64(f64::from(self.limit) * (FRAME_BITS / 8) as f64 / rate);
        self.latency + self.jitter + queue
    }
}

/// Configures the token bucket. It splits oversized frames, and limits the rate if netem's own limit is not enough.
pub(super) fn set_token_bucket(device: u32, settings: &Settings) -> io::Result<()> {
    let rate = settings.bucket_rate.unwrap_or(UNLIMITED);
    let frame = settings.mtu.saturating_add(HEADERS);
    let bucket = settings.bucket_rate.map_or(0, |rate| (rate as f64 * BUCKET.as_secs_f64()) as u32);
    set_qdisc(device, ROOT, "tbf", |m| {
        let [low, none] = [rate.min(u32::MAX.into()) as u32, 0].map(u32::to_ne_bytes);
        let rates = [[0, ETHERNET, 0, 0], none, low, none, none, none];
        // The bucket has no queue of its own, and its size is given in bytes.
        m.attribute(1, &[rates.concat(), [none; 3].concat()].concat());
        m.attribute(4, &rate.to_ne_bytes());
        m.attribute(6, &frame.max(bucket).to_ne_bytes());
    })
}

/// Configures netem. `delay` applies to frames that arrive after this call.
pub(super) fn set_netem(device: u32, settings: &Settings, delay: Duration) -> io::Result<()> {
    let Settings { loss, bursts, duplicate, corrupt, reorder, .. } = settings;
    let numbers = |all: &[u32]| all.iter().flat_map(|n| n.to_ne_bytes()).collect::<Vec<u8>>();
    set_qdisc(device, INSIDE, "netem", |m| {
        // With a gap of 1, every packet can be reordered.
        let gap = u32::from(reorder.threshold > 0);
        m.raw(&numbers(&[0, settings.limit, loss.threshold, gap, duplicate.threshold, 0]));
        m.attribute(1, &numbers(&[0, loss.correlation, duplicate.correlation]));
        m.attribute(3, &numbers(&[reorder.threshold, reorder.correlation]));
        m.attribute(4, &numbers(&[corrupt.threshold, corrupt.correlation]));
        if let Some(Bursts { begin, end }) = bursts {
            m.nest(5, |m| m.attribute(2, &numbers(&[*begin, *end, 0, 0])));
        }
        // With a rate, even an unlimited one, netem keeps frames in order when the delay decreases.
        let rate = settings.rate.unwrap_or(UNLIMITED);
        m.attribute(6, &numbers(&[rate.min(u32::MAX.into()) as u32, 0, 0, 0]));
        if rate > u64::from(u32::MAX) {
            m.attribute(8, &rate.to_ne_bytes());
        }
        m.attribute(10, &nanoseconds(delay));
        m.attribute(11, &nanoseconds(Duration::ZERO));
    })
}

fn nanoseconds(span: Duration) -> [u8; 8] {
    i64::try_from(span.as_nanos()).unwrap_or(i64::MAX).to_ne_bytes()
}

fn set_qdisc(
    device: u32,
    (parent, handle): (u32, u32),
    kind: &str,
    options: impl FnOnce(&mut Messages),
) -> io::Result<()> {
    let mut socket = Netlink::open(Family::Route)?;
    let mut request = socket.messages();
    let header = [0, device, handle, parent, 0].map(u32::to_ne_bytes).concat();
    request.message(NEW_QDISC, REQUEST | ACK | CREATE | REPLACE, &header);
    request.text(KIND, kind);
    request.nest(OPTIONS, options);
    socket.execute(request)
}
