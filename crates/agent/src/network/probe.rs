//! Network probes: datagrams that contain their send time, which the receiving prober echoes. Each agent has a
//! prober, and so has the runner, outside the nodes.
//!
//! Times come from the monotonic clock, so one-way times are valid only between processes on the same kernel.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use rustix::net::sockopt::{set_ipv6_v6only, set_socket_recv_buffer_size};
use rustix::net::{AddressFamily, SocketFlags, SocketType, bind, socket_with};
use rustix::time::{ClockId, clock_gettime};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::protocol::Probe;

/// Maximum number of recorded arrivals over all probes. The oldest probe's arrivals are removed first.
const ARRIVALS_MAX: usize = 4096;
/// Interval at which the listening thread checks whether it is still needed.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
const RECEIVE_BUFFER: usize = 1 << 20;

/// Returns the monotonic clock in nanoseconds.
fn now() -> u64 {
    let time = clock_gettime(ClockId::Monotonic);
    time.tv_sec.cast_unsigned() * 1_000_000_000 + time.tv_nsec.cast_unsigned()
}

/// A probe datagram.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Datagram {
    /// True on the way back.
    pub echo: bool,
    /// ID of the probe.
    pub probe: u64,
    /// Sequence number in the probe, from 0.
    pub sequence: u32,
    /// Send time, from the sender's [`now`].
    pub sent: u64,
    /// Padding of the echo in bytes. The two directions can thus carry different volumes.
    pub answer: u16,
}

/// First bytes of every datagram.
const MAGIC: [u8; 4] = *b"fdp1";

impl Datagram {
    /// Length without padding, in bytes.
    pub const LENGTH: usize = 28;

    /// Maximum padding in bytes: the datagram still fits into one packet on any network.
    pub const PADDING_MAX: u16 = 1200;

    /// Encodes the datagram in big-endian order: magic, echo padding, echo flag, sequence number, probe ID, send
    /// time.
    pub fn encode(&self) -> Vec<u8> {
        let echo = (u32::from(self.answer) << 16 | u32::from(self.echo)).to_be_bytes();
        let numbers = [self.probe.to_be_bytes(), self.sent.to_be_bytes()];
        [&MAGIC[..], &echo, &self.sequence.to_be_bytes(), &numbers.concat()].concat()
    }

    fn padded(&self, padding: u16) -> Vec<u8> {
        let mut bytes = self.encode();
        bytes.resize(Datagram::LENGTH + usize::from(padding.min(Datagram::PADDING_MAX)), 0);
        bytes
    }

    /// Decodes a datagram and ignores padding; `None` if the bytes are not a datagram.
    pub fn decode(bytes: &[u8]) -> Option<Datagram> {
        if bytes.len() < Datagram::LENGTH || !bytes.starts_with(&MAGIC) {
            return None;
        }
        let read_u32 =
            |at: usize| Some(u32::from_be_bytes(bytes.get(at..at + 4)?.try_into().ok()?));
        let read_u64 =
            |at: usize| Some(u64::from_be_bytes(bytes.get(at..at + 8)?.try_into().ok()?));
        let answer = (read_u32(4)? >> 16) as u16;
        let echo = read_u32(4)? & 0xffff;
        let echo = match echo {
            0 => false,
            1 => true,
            _ => return None,
        };
        Some(Datagram {
            echo,
            sequence: read_u32(8)?,
            probe: read_u64(12)?,
            sent: read_u64(20)?,
            answer,
        })
    }
}

/// Sends probes, echoes those of other probers, and records their arrival. Clones share the same socket and state.
#[derive(Debug, Clone)]
pub struct Prober {
    shared: Arc<Shared>,
    port: u16,
}

#[derive(Debug)]
struct Shared {
    socket: UdpSocket,
    received: Mutex<Received>,
    echo_arrived: Notify,
    /// Whether to echo the probes of others.
    echoes: bool,
}

#[derive(Debug, Default)]
struct Received {
    arrivals: Arrivals,
    /// The echoes of this prober's running probes.
    echoes: HashMap<u64, Echoes>,
}

#[derive(Debug, Default)]
struct Echoes {
    sequences: BTreeSet<u32>,
    times: Times,
}

/// Travel times of datagrams, and the time between the first and the last arrival, in nanoseconds.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Times {
    /// Travel times in order of arrival.
    pub each: Vec<u64>,
    /// Arrival time of the first datagram, then of the last.
    first: u64,
    last: u64,
}

impl Times {
    fn record(&mut self, elapsed: u64, arrived: u64) {
        if self.each.is_empty() {
            self.first = arrived;
        }
        self.last = arrived;
        self.each.push(elapsed);
    }

    /// Returns the time from the first arrival to the last.
    pub fn over(&self) -> u64 {
        self.last.saturating_sub(self.first)
    }
}

/// Arrivals by probe, limited to [`ARRIVALS_MAX`].
#[derive(Debug, Default)]
struct Arrivals {
    probes: VecDeque<(u64, Times)>,
    count: usize,
}

impl Arrivals {
    fn record(&mut self, probe: u64, one_way: u64, arrived: u64) {
        while self.count >= ARRIVALS_MAX {
            match self.probes.front() {
                // If a single probe fills the limit, its first arrivals are kept.
                Some((id, _)) if *id == probe => return,
                Some((_, times)) => self.count -= times.each.len(),
                None => return,
            }
            self.probes.pop_front();
        }
        match self.probes.iter_mut().rev().find(|(id, _)| *id == probe) {
            Some((_, times)) => times.record(one_way, arrived),
            None => {
                let mut times = Times::default();
                times.record(one_way, arrived);
                self.probes.push_back((probe, times));
            }
        }
        self.count += 1;
    }
}

impl Prober {
    /// Listens on a free port of all addresses, IPv4 and, if available, IPv6.
    pub fn bind() -> io::Result<Prober> {
        Prober::open(true)
    }

    /// Like `bind`, but does not answer the probes of others.
    pub fn sender() -> io::Result<Prober> {
        Prober::open(false)
    }

    fn open(echoes: bool) -> io::Result<Prober> {
        let socket = dual_stack().or_else(|_| UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)))?;
        set_socket_recv_buffer_size(&socket, RECEIVE_BUFFER)?;
        socket.set_read_timeout(Some(POLL_INTERVAL))?;
        let port = socket.local_addr()?.port();
        let shared = Arc::new(Shared {
            socket,
            received: Mutex::default(),
            echo_arrived: Notify::new(),
            echoes,
        });
        let listening = Arc::downgrade(&shared);
        let thread = std::thread::Builder::new().name("prober".into());
        thread.spawn(move || while listen(&listening) {})?;
        Ok(Prober { shared, port })
    }

    /// Returns the port it listens on.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Returns the one-way times of a probe's datagrams that arrived here.
    pub fn arrivals(&self, probe: u64) -> Times {
        let received = self.shared.received();
        let mut probes = received.arrivals.probes.iter();
        probes.find(|(id, _)| *id == probe).map_or_else(Times::default, |(_, times)| times.clone())
    }

    /// Sends a probe. Returns the number of datagrams sent, and the round-trip times of the echoes that arrived in
    /// time. A datagram that the kernel refuses to send counts as sent but not answered: a refusal is also a cut.
    pub async fn probe(&self, probe: &Probe) -> (u32, Times) {
        self.shared.received().echoes.insert(probe.probe, Echoes::default());
        let begin = Instant::now();
        let to = self.reachable(probe.to);
        for sequence in 0..probe.count {
            sleep_until(begin + probe.every * sequence).await;
            let id = probe.probe;
            let answer = probe.answer;
            let datagram = Datagram { echo: false, probe: id, sequence, sent: now(), answer };
            let bytes = datagram.padded(probe.padding);
            let _ = self.shared.socket.send_to(&bytes, to);
        }
        let deadline = Instant::now() + probe.wait;
        let complete = |received: &Received| {
            let echoes = received.echoes.get(&probe.probe);
            echoes.is_none_or(|echoes| echoes.sequences.len() >= probe.count as usize)
        };
        loop {
            // Subscribe before the check, so that no notification is missed in between.
            let echo_arrived = self.shared.echo_arrived.notified();
            if complete(&self.shared.received())
                || timeout_at(deadline, echo_arrived).await.is_err()
            {
                break;
            }
        }
        let echoes = self.shared.received().echoes.remove(&probe.probe).unwrap_or_default();
        (probe.count, echoes.times)
    }

    /// Maps an IPv4 address to IPv6 if the socket is dual-stack.
    fn reachable(&self, to: SocketAddr) -> SocketAddr {
        match (to.ip(), self.shared.socket.local_addr().map(|local| local.is_ipv6())) {
            (IpAddr::V4(v4), Ok(true)) => (v4.to_ipv6_mapped(), to.port()).into(),
            (ip, _) => (ip.to_canonical(), to.port()).into(),
        }
    }
}

impl Shared {
    fn received(&self) -> MutexGuard<'_, Received> {
        self.received.lock()
    }
}

/// Waits for one datagram, up to the read timeout. Returns false after the prober was dropped.
fn listen(shared: &Weak<Shared>) -> bool {
    let Some(shared) = shared.upgrade() else { return false };
    let mut buffer = [0; Datagram::LENGTH + Datagram::PADDING_MAX as usize];
    let Ok((count, from)) = shared.socket.recv_from(&mut buffer) else { return true };
    let arrived = now();
    let bytes = buffer.get(..count).unwrap_or_default();
    let Some(datagram) = Datagram::decode(bytes) else { return true };
    let elapsed = arrived.saturating_sub(datagram.sent);
    if !datagram.echo {
        if !shared.echoes {
            return true;
        }
        // Record the arrival before sending the echo: the prober may ask for arrivals as soon as it has the echo.
        shared.received().arrivals.record(datagram.probe, elapsed, arrived);
        let echo = Datagram { echo: true, ..datagram };
        let _ = shared.socket.send_to(&echo.padded(datagram.answer), from);
        return true;
    }
    if let Some(echoes) = shared.received().echoes.get_mut(&datagram.probe) {
        echoes.sequences.insert(datagram.sequence);
        echoes.times.record(elapsed, arrived);
    }
    shared.echo_arrived.notify_waiters();
    true
}

fn dual_stack() -> io::Result<UdpSocket> {
    let datagrams = SocketType::DGRAM;
    let flags = SocketFlags::CLOEXEC;
    let socket = socket_with(AddressFamily::INET6, datagrams, flags, None)?;
    set_ipv6_v6only(&socket, false)?;
    bind(&socket, &SocketAddr::from((Ipv6Addr::UNSPECIFIED, 0)))?;
    Ok(socket.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn datagram_survives_encoding(
            echo: bool, probe: u64, sequence: u32, sent: u64, answer: u16,
        ) {
            let datagram = Datagram { echo, probe, sequence, sent, answer };
            prop_assert_eq!(datagram.encode().len(), Datagram::LENGTH);
            prop_assert_eq!(Datagram::decode(&datagram.encode()), Some(datagram));
        }

        #[test]
        fn other_bytes_are_not_decoded(bytes: Vec<u8>) {
            let decoded = Datagram::decode(&bytes);
            prop_assert!(decoded.is_none_or(|datagram| bytes.starts_with(&datagram.encode())));
        }
    }

    #[test]
    fn arrivals_are_bounded_and_oldest_probe_is_removed_first() {
        let mut arrivals = Arrivals::default();
        for probe in 0..10_u64 {
            (0..1000).for_each(|time| arrivals.record(probe, time, time));
        }
        assert!(arrivals.count <= ARRIVALS_MAX);
        assert_eq!(
            arrivals.count,
            arrivals.probes.iter().map(|(_, t)| t.each.len()).sum::<usize>()
        );
        assert!(arrivals.probes.iter().all(|(probe, _)| *probe >= 6), "{:?}", arrivals.probes);
        (0..10_000).for_each(|time| arrivals.record(99, time, time));
        assert!(arrivals.count <= ARRIVALS_MAX);
    }

    #[tokio::test]
    async fn prober_echoes_and_records_arrivals() {
        let (one, other) = (Prober::bind().unwrap(), Prober::bind().unwrap());
        let probe = |to: Ipv4Addr| Probe {
            probe: 7,
            to: (to, other.port()).into(),
            count: 5,
            padding: 900,
            answer: 100,
            every: Duration::from_millis(1),
            wait: Duration::from_secs(60),
        };
        let (sent, Times { each: round_trips, .. }) = one.probe(&probe(Ipv4Addr::LOCALHOST)).await;
        assert_eq!((sent, round_trips.len()), (5, 5));
        let one_way = other.arrivals(7).each;
        assert_eq!(one_way.len(), 5);
        assert!(one_way.iter().zip(&round_trips).all(|(there, both)| there <= both));
        assert_eq!((one.arrivals(7), other.arrivals(8)), Default::default());
    }
}
