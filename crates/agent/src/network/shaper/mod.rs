//! The agent's own shaper. It delays, rate-limits and corrupts frames in user space on kernels without netem, and
//! limits incoming traffic on all kernels.
//!
//! The path of an outgoing frame: the packet filter forwards it from the interface's egress hook to a TAP device. The
//! shaper reads it, queues it until it is due, and writes it back to the TAP device. There the packet filter marks it
//! and forwards it to the interface, whose rules let marked frames pass. Incoming frames are forwarded to the TAP
//! device at the interface's ingress hook, and the namespace receives them from there. The namespace's routes and
//! root qdiscs stay unchanged, and everything disappears with the process.
//!
//! Invariant: when the shaping of a link ends, its queued frames leave immediately and in order.

mod fate;
mod frame;
mod queue;
mod tap;

use std::io;
use std::num::NonZeroU64;
use std::os::fd::{AsFd, OwnedFd};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use rustix::event::{EventfdFlags, PollFd, PollFlags, Timespec, eventfd, poll};
use rustix::thread::set_current_timer_slack;

pub(super) use self::fate::Sway;
use self::queue::{Leaving, Queue};
use self::tap::Tap;
pub(super) use self::tap::Trial;
use super::interfaces::Interface;
use super::netfilter::Wire;
use super::protocol::{LinkFault, Shaping};

/// Maximum number of frames read from a device before due frames are sent.
const AT_ONCE: usize = 32;
/// Maximum frame length in bytes; the MTU of a device must be smaller.
const FRAME_MAX: usize = 66 << 10;

/// Checks that a TAP device can be created. `no_netem` is the reason why it is needed.
pub(super) fn check_support(no_netem: String) -> Shaping {
    match Trial::open() {
        Ok(_) => Shaping::Tap(no_netem),
        Err(why) => Shaping::Nothing(format!(
            "{no_netem}, and the agent cannot create a TAP device ({why}): the container needs \
             /dev/net/tun and NET_ADMIN"
        )),
    }
}

/// A running shaper.
#[derive(Debug)]
pub(super) struct Shaper {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    /// An eventfd that wakes the thread after a change.
    wake: OwnedFd,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    queue: Queue,
    taps: Vec<Arc<Tap>>,
}

impl Shaper {
    /// Starts the thread. No link is shaped yet.
    pub(super) fn start() -> io::Result<Shaper> {
        let wake = eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?;
        let state = Mutex::new(State { queue: Queue::default(), taps: vec![] });
        let shared = Arc::new(Shared { wake, state });
        let own = shared.clone();
        std::thread::Builder::new().name("shaper".into()).spawn(move || own.work())?;
        Ok(Shaper { shared })
    }

    /// Creates a TAP device for each Ethernet interface that has none, and removes those of missing interfaces.
    pub(super) fn stand_before(&self, interfaces: Vec<Interface>) -> io::Result<Vec<Wire>> {
        let mut state = self.shared.state();
        let present = |tap: &Arc<Tap>| interfaces.iter().any(|i| tap.stands_before(i));
        state.taps.retain(present);
        let mut wires = vec![];
        for interface in interfaces {
            let Some(hardware) = interface.ethernet else {
                wires.push(Wire::bare(interface));
                continue;
            };
            let held = state.taps.iter().find(|tap| tap.stands_before(&interface)).cloned();
            let tap = match held {
                Some(tap) => tap,
                None => Arc::new(Tap::before(&interface, hardware)?),
            };
            let device = Some(tap.device());
            if !state.taps.iter().any(|held| Arc::ptr_eq(held, &tap)) {
                state.taps.push(tap);
            }
            wires.push(Wire { interface, shaper: device });
        }
        drop(state);
        self.shared.wake();
        Ok(wires)
    }

    /// Replaces the shaped links with exactly these.
    pub(super) fn set(&self, links: Vec<LinkFault>) {
        self.shared.state().queue.set(links, Instant::now());
        self.shared.wake();
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    fn wake(&self) {
        // The write can fail only if the counter is full, and then the thread is already awake.
        let _ = rustix::io::write(&self.wake, &1u64.to_ne_bytes());
    }

    /// The thread's main loop, which runs until the process exits.
    fn work(&self) {
        // The default timer slack is 50 µs.
        let _ = set_current_timer_slack(NonZeroU64::new(1));
        let mut buffer = vec![0; FRAME_MAX];
        let mut taps: Vec<Arc<Tap>> = vec![];
        loop {
            let due = {
                let mut state = self.state();
                taps.clone_from(&state.taps);
                let now = Instant::now();
                while let Leaving::Now { device, frame } = state.queue.next(now) {
                    write(&taps, device, &frame);
                }
                state.queue.due()
            };
            for tap in self.wait(&taps, due) {
                for _ in 0..AT_ONCE {
                    let Ok(count) = rustix::io::read(tap, &mut buffer) else { break };
                    let frame = buffer.get(..count).unwrap_or_default();
                    self.state().queue.take(tap.line(), frame, Instant::now());
                }
            }
        }
    }

    /// Waits until a frame is due, a frame arrives or the state changes. Returns the devices with frames to read.
    fn wait<'a>(&self, taps: &'a [Arc<Tap>], due: Option<Instant>) -> Vec<&'a Tap> {
        let wait = due.map(|due| due.saturating_duration_since(Instant::now()));
        let wait = wait.map(|wait| Timespec {
            tv_sec: wait.as_secs().cast_signed(),
            tv_nsec: wait.subsec_nanos().into(),
        });
        let mut fds = vec![PollFd::new(&self.wake, PollFlags::IN)];
        fds.extend(taps.iter().map(|tap| PollFd::from_borrowed_fd(tap.as_fd(), PollFlags::IN)));
        if poll(&mut fds, wait.as_ref()).is_err() {
            // Interrupted, or out of memory: sleep to avoid a busy loop.
            std::thread::sleep(Duration::from_micros(100));
            return vec![];
        }
        let mut ready = fds.iter().map(|fd| fd.revents().contains(PollFlags::IN));
        if ready.next() == Some(true) {
            let _ = rustix::io::read(&self.wake, &mut [0; 8]);
        }
        taps.iter().zip(ready).filter(|(_, ready)| *ready).map(|(tap, _)| &**tap).collect()
    }
}

/// Returns a frame to the kernel. The frame is lost if its interface was removed or the device queue is full.
fn write(taps: &[Arc<Tap>], device: u32, frame: &[u8]) {
    if let Some(tap) = taps.iter().find(|tap| tap.line().interface == device) {
        let _ = rustix::io::write(tap.as_fd(), frame);
    }
}
