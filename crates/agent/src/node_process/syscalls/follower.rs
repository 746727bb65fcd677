//! A thread of the tracer. It follows one thread of the node, and all threads and processes which that one creates.
//!
//! There is one for each thread that the tracer finds, so that the node's threads do not wait for each other.
//!
//! Invariant: a signal is never lost. The follower only peeks at a stop (WNOWAIT), so the kernel still delivers its
//! signal if the follower ends. It does end at a real-time signal, which nix cannot pass on; the tracer then finds its
//! threads again.

use std::collections::BTreeMap;
use std::io;
use std::num::NonZeroU64;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::libc;
use nix::sys::ptrace::{self, Options};
use nix::sys::signal::Signal;
use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid};
use nix::unistd::Pid;
use parking_lot::Mutex;
use rustix::thread::set_current_timer_slack;

use super::call::{self, Call};
use super::faults::Faults;
use super::syncs::{self, Synced};
use super::waits::{self, CorrectedWait};
use crate::node_process::threads;

/// The shortest and the longest pause between two looks at the threads while a sync waits. `waitid` has no timeout.
const PAUSE_MIN: Duration = Duration::from_micros(20);
const PAUSE_MAX: Duration = Duration::from_millis(1);
/// A node can have thousands of threads.
const STACK_SIZE: usize = 256 * 1024;
/// Selects all threads that the calling thread traces.
const OWN_THREADS: WaitPidFlag = WaitPidFlag::__WALL.union(WaitPidFlag::__WNOTHREAD);

/// Starts to follow a thread of this process.
pub(super) fn follow(process: Pid, thread: Pid, faults: Arc<Mutex<Faults>>) -> io::Result<()> {
    let options = Options::PTRACE_O_TRACESYSGOOD
        | Options::PTRACE_O_TRACECLONE
        | Options::PTRACE_O_TRACEFORK
        | Options::PTRACE_O_TRACEVFORK;
    let (sender, attached) = mpsc::channel();
    std::thread::Builder::new().name("follower".into()).stack_size(STACK_SIZE).spawn(
        move || {
            let result = ptrace::seize(thread, options).and_then(|()| ptrace::interrupt(thread));
            if sender.send(result).is_ok() && result.is_ok() {
                Follower::new(process, faults).run();
            }
        },
    )?;
    Ok(attached.recv().map_err(io::Error::other)??)
}

struct Follower {
    /// The process of its first thread.
    process: Pid,
    faults: Arc<Mutex<Faults>>,
    /// When it began, or when one of its threads last started another program.
    known_since: Instant,
    /// The syncs that wait at their start, each with the time of that.
    held: BTreeMap<Pid, (Synced, Instant)>,
    /// What to do at the end of the calls that run.
    running: BTreeMap<Pid, AtEnd>,
}

enum AtEnd {
    Fail,
    Restore(CorrectedWait),
}

impl Follower {
    fn new(process: Pid, faults: Arc<Mutex<Faults>>) -> Follower {
        let known_since = Instant::now();
        Follower { process, faults, known_since, held: BTreeMap::new(), running: BTreeMap::new() }
    }

    fn run(mut self) {
        let _ = set_current_timer_slack(NonZeroU64::new(1)); // the default is longer than the pause
        let mut pause = Duration::ZERO;
        loop {
            self.release_syncs();
            let mut flags =
                OWN_THREADS | WaitPidFlag::WEXITED | WaitPidFlag::WSTOPPED | WaitPidFlag::WNOWAIT;
            flags.set(WaitPidFlag::WNOHANG, !self.held.is_empty());
            match waitid(Id::All, flags) {
                Ok(WaitStatus::StillAlive) | Err(Errno::EINTR) => {
                    self.faults.lock().work.empty_polls += 1;
                    pause = (pause * 2).clamp(PAUSE_MIN, PAUSE_MAX);
                    std::thread::sleep(pause);
                }
                Ok(status) => {
                    self.handle(status);
                    let work = &mut self.faults.lock().work;
                    work.stops += 1;
                    work.poll_delay += std::mem::take(&mut pause);
                }
                Err(_) => return, // it has no threads left, or one has a real-time signal
            }
        }
    }

    fn handle(&mut self, status: WaitStatus) {
        match status {
            WaitStatus::PtraceSyscall(thread) => self.handle_call(thread),
            // While it is traced, the first process of a container survives its own crash, and repeats it for ever.
            WaitStatus::PtraceEvent(thread, signal, 0) if is_crash(thread, signal) => {
                let _ = ptrace::detach(thread, signal); // it may have been killed
            }
            WaitStatus::PtraceEvent(thread, signal, 0) => resume(thread, Some(signal)),
            WaitStatus::PtraceEvent(thread, Signal::SIGTRAP, libc::PTRACE_EVENT_STOP) => {
                // The tracer may have found the thread in a wait with a false deadline.
                if let Some(call) = call::read(thread)
                    && waits::deadline_address(thread, &call).is_some()
                {
                    waits::restart_from_memory(thread, &call);
                }
                resume(thread, None);
            }
            // A signal has stopped the process. It stays stopped, and the tracer finds it again when it continues.
            WaitStatus::PtraceEvent(thread, _, libc::PTRACE_EVENT_STOP) => detach(thread),
            WaitStatus::PtraceEvent(thread, ..) => resume(thread, None),
            WaitStatus::Exited(thread, _) | WaitStatus::Signaled(thread, ..) => {
                // Its parent learns of its end only after the tracer.
                consume(thread, WaitPidFlag::WEXITED);
                self.held.remove(&thread);
                self.running.remove(&thread);
            }
            _ => {}
        }
    }

    /// Handles the start or the end of a system call.
    fn handle_call(&mut self, thread: Pid) {
        let Some(call) = call::read(thread) else { return resume(thread, None) };
        let at_end = self.running.remove(&thread);
        if matches!(call.number, libc::SYS_execve | libc::SYS_execveat) {
            // The thread may have taken over the ID of another one, which was in a call.
            self.known_since = Instant::now();
            return resume(thread, None);
        }
        match at_end {
            Some(AtEnd::Fail) => call::set_result(thread, -i64::from(libc::EIO)),
            Some(AtEnd::Restore(wait)) => wait.end(thread, &call),
            None if call.is_starting() => return self.start_call(thread, &call),
            None => {}
        }
        resume(thread, None);
    }

    fn start_call(&mut self, thread: Pid, call: &Call) {
        let (is_followed, has_stalls) = {
            let faults = self.faults.lock();
            (faults.follows(self.process), faults.has_stalls())
        };
        if !is_followed {
            return detach(thread);
        }
        if has_stalls && self.hold_sync(thread, call) {
            return consume(thread, WaitPidFlag::WSTOPPED);
        }
        if let Some(address) = waits::deadline_address(thread, call) {
            let clocks = {
                let mut faults = self.faults.lock();
                faults.waiting_processes.insert(self.process);
                faults.clocks(self.known_since)
            };
            if let Some(wait) = CorrectedWait::begin(thread, address, clocks) {
                self.running.insert(thread, AtEnd::Restore(wait));
            }
        }
        resume(thread, None);
    }

    /// Returns whether the call is a sync that a stall affects.
    fn hold_sync(&mut self, thread: Pid, call: &Call) -> bool {
        if syncs::is_asynchronous(call) {
            self.faults.lock().has_async_io = true;
        }
        let Some(synced) = Synced::by(thread, call) else { return false };
        let mut faults = self.faults.lock();
        if faults.stall_of(&synced).is_healthy() {
            return false;
        }
        faults.count_sync();
        self.held.insert(thread, (synced, Instant::now()));
        true
    }

    /// Lets the syncs run that have waited long enough.
    fn release_syncs(&mut self) {
        self.held.retain(|thread, (synced, since)| {
            let faults = self.faults.lock();
            let stall = faults.stall_of(synced);
            if faults.holds(stall, *since) {
                return true;
            }
            // The sync does run. A call that is skipped would return ENOSYS if the tracer died meanwhile.
            if stall.fails {
                self.running.insert(*thread, AtEnd::Fail);
            }
            resume(*thread, None);
            false
        });
    }
}

/// Whether an instruction of the thread has failed, and its program has no handler for that.
fn is_crash(thread: Pid, signal: Signal) -> bool {
    use Signal::{SIGBUS, SIGFPE, SIGILL, SIGSEGV, SIGSYS, SIGTRAP};
    matches!(signal, SIGSEGV | SIGBUS | SIGILL | SIGFPE | SIGTRAP | SIGSYS)
        && !threads::has_handler(thread.as_raw(), signal as i32)
}

/// Lets a thread run to its next system call. This fails only if it was killed, which the next wait reports.
fn resume(thread: Pid, signal: Option<Signal>) {
    let _ = ptrace::syscall(thread, signal);
}

fn detach(thread: Pid) {
    let _ = ptrace::detach(thread, None);
}

/// Takes the state of a thread from the kernel, which otherwise reports it again.
fn consume(thread: Pid, state: WaitPidFlag) {
    let _ = waitid(Id::Pid(thread), OWN_THREADS | WaitPidFlag::WNOHANG | state);
}
