//! The agent's own shaper. It delays, rate-limits and corrupts frames in user space on kernels without netem, and
//! shapes incoming traffic on all kernels.
//!
//! The path of an outgoing frame: the packet filter forwards it from the interface's egress hook to a TAP device. The
//! shaper reads it, queues it until it is due, and writes it back to the TAP device. There the packet filter marks it
//! and forwards it to the interface, whose rules let marked frames pass. Incoming frames are forwarded to the TAP
//! device at the interface's ingress hook, and the namespace receives them from there. The namespace's routes and
//! root qdiscs stay unchanged, and everything disappears with the process.
//!
//! Invariant: when the shaping of a link ends, its queued frames leave immediately and in order.
//!
//! This needs no AF_PACKET socket. Checksums are complete, because a TAP device without offloads makes the kernel
//! finish and segment packets first. Clients have no agent, so their bandwidth limit is such a limit of incoming
//! traffic.
//!
//! The frames of a link keep their order; only `reorder` changes it. Jitter is therefore a delay that changes slowly
//! ([`Jitter`]).
//!
//! Rejected alternative: nfqueue cannot duplicate packets, and small kernels lack its modules.

mod frame;
mod queue;
mod random;
mod tap;

use std::io;
use std::num::NonZeroU64;
use std::os::fd::{AsFd, OwnedFd};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use rustix::event::{EventfdFlags, PollFd, PollFlags, Timespec, eventfd, poll};
use rustix::thread::set_current_timer_slack;

use self::queue::{Next, Queue};
pub(super) use self::random::Jitter;
use self::tap::Tap;
pub(super) use self::tap::TestTap;
use super::interfaces::Interface;
use super::netfilter::Attachment;
use super::protocol::{LinkFault, Shaping};

/// Maximum number of frames read from a device before due frames are sent.
const READ_BATCH: usize = 32;
/// Maximum frame length in bytes; the MTU of a device must be smaller.
const FRAME_MAX: usize = 66 << 10;

/// Checks that a TAP device can be created. `no_netem` is the reason why it is needed.
pub(super) fn check_support(no_netem: String) -> Shaping {
    match TestTap::open() {
        Ok(_) => Shaping::Tap(no_netem),
        Err(cause) => Shaping::Nothing(format!(
            "{no_netem}, and the agent cannot create a TAP device ({cause}): the container needs \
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
        let for_thread = shared.clone();
        std::thread::Builder::new().name("shaper".into()).spawn(move || for_thread.work())?;
        Ok(Shaper { shared })
    }

    /// Creates a TAP device for each Ethernet interface that has none, and removes those of missing interfaces.
    pub(super) fn attach_taps(&self, interfaces: Vec<Interface>) -> io::Result<Vec<Attachment>> {
        let mut state = self.shared.state();
        let present = |tap: &Arc<Tap>| interfaces.iter().any(|i| tap.is_attached_to(i));
        state.taps.retain(present);
        let mut attachments = vec![];
        for interface in interfaces {
            let Some(hardware) = interface.ethernet else {
                attachments.push(Attachment::bare(interface));
                continue;
            };
            let existing = state.taps.iter().find(|tap| tap.is_attached_to(&interface)).cloned();
            let tap = match existing {
                Some(tap) => tap,
                None => Arc::new(Tap::attach(&interface, hardware)?),
            };
            let device = Some(tap.device());
            if !state.taps.iter().any(|other| Arc::ptr_eq(other, &tap)) {
                state.taps.push(tap);
            }
            attachments.push(Attachment { interface, shaper: device });
        }
        drop(state);
        self.shared.wake();
        Ok(attachments)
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
                while let Next::Now { device, frame } = state.queue.next(now) {
                    write(&taps, device, &frame);
                }
                state.queue.due()
            };
            for tap in self.wait(&taps, due) {
                for _ in 0..READ_BATCH {
                    let Ok(count) = rustix::io::read(tap, &mut buffer) else { break };
                    let frame = buffer.get(..count).unwrap_or_default();
                    self.state().queue.enqueue(tap.interface_id(), frame, Instant::now());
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
    if let Some(tap) = taps.iter().find(|tap| tap.interface_id().interface == device) {
        let _ = rustix::io::write(tap.as_fd(), frame);
    }
}
