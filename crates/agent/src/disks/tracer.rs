//! Follows the system calls of nodes just before their power loss, with ptrace(2). It sees which files they write,
//! holds back their syncs as a slow disk would, and then stops them at one instant.
//!
//! A node that syncs a moment after its acknowledgement would survive nearly each cut. While its syncs wait, it keeps
//! acknowledging, and a correct node does not. A sync that ends late shows a node that also acknowledges the writes
//! that arrived meanwhile.
//!
//! Invariant: it only delays threads, so a node does nothing that it could not do on a busy machine. If this thread
//! ends, the kernel lets the nodes continue.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, TryRecvError};
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime};

use nix::errno::Errno;
use nix::libc;
use nix::sys::ptrace::{self, Options};
use nix::sys::signal::Signal;
use nix::unistd::Pid as Thread;
use rustix::io::ReadWriteFlags;
use rustix::process::{Pid, WaitOptions, wait};
use rustix::thread::set_current_timer_slack;

use super::protocol::{Hold, Processes};
use super::usage::{created_at, device_of, is_regular};
use crate::error::DriveError;
use crate::plaintext::log_files::flags_of;
use firedrill_host::process::{Member, Roster, pids, stat, thread_states};
use firedrill_record::inventory::NodeId;

/// How long to wait for threads that are in the kernel. They cannot return to their program.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause while no thread has stopped. Each system call of a node waits for it twice.
const POLL_INTERVAL: Duration = Duration::from_micros(30);
/// How many written files it keeps open.
const FILES_MAX: usize = 200;
/// How much the times of files may lag.
const CLOCK_TICK: Duration = Duration::from_millis(20);
/// Newer architectures have only `openat`.
#[cfg(target_arch = "x86_64")]
const SYS_OPEN: libc::c_long = libc::SYS_open;
#[cfg(not(target_arch = "x86_64"))]
const SYS_OPEN: libc::c_long = libc::c_long::MAX;
/// The flags with which `pwritev2` syncs.
const SYNC_FLAGS: u32 = ReadWriteFlags::DSYNC.union(ReadWriteFlags::SYNC).bits();
/// The signal number with which a thread stops at a system call.
const AT_CALL: i32 = libc::SIGTRAP | 0x80;

/// Finds the processes of a node.
pub(super) fn members(node: &NodeId, processes: &Processes) -> Vec<Member> {
    match processes {
        Processes::OfRun(run) => Roster::new(run, std::slice::from_ref(node)).members_of(node),
        Processes::InContainer(id) => {
            let member = |pid: Pid| {
                let groups = fs::read_to_string(format!("/proc/{pid}/cgroup")).ok()?;
                // Podman's monitor has the ID in the name of its group, too.
                let is_inside = id.len() >= 12 && groups.contains(id) && !groups.contains("conmon");
                let found = is_inside.then(|| stat(pid).ok())???;
                Some(Member { pid, started: found.started, node: node.clone() })
            };
            pids().into_iter().flatten().filter_map(member).collect()
        }
    }
}

/// The files outside of the disks that nodes have written, by node and path.
pub(super) type Written = BTreeMap<(NodeId, PathBuf), File>;

/// How the nodes treat their disks.
#[derive(Debug, Clone, Default)]
pub(super) struct Habits {
    /// The nodes that have called `syncfs`.
    pub syncfs_callers: BTreeSet<NodeId>,
    /// Whether a thread has truncated a file, and then synced one that it had not just created.
    pub rewrites_files: bool,
}

type Step = Box<dyn FnOnce(&mut State) + Send>;

/// Traced nodes. They continue when this is dropped.
pub(super) struct Tracer(mpsc::Sender<Step>);

impl Tracer {
    /// `devices`: those of the nodes' disks.
    pub fn start(nodes: Vec<(NodeId, Processes)>, devices: Vec<u64>) -> Result<Tracer, DriveError> {
        let (sender, steps) = mpsc::channel();
        let state = State { nodes, devices, ..State::default() };
        std::thread::Builder::new().name("tracer".into()).spawn(move || state.run(&steps))?;
        let tracer = Tracer(sender);
        tracer.call(State::attach)??;
        Ok(tracer)
    }

    /// Only the thread that has attached to a process can control it.
    fn call<T: Send + 'static>(
        &self,
        step: impl FnOnce(&mut State) -> T + Send + 'static,
    ) -> io::Result<T> {
        let (sender, result) = mpsc::channel();
        let _ = self.0.send(Box::new(move |state| _ = sender.send(step(state))));
        result.recv().map_err(io::Error::other)
    }

    /// Lets the syncs continue that wait, and each further one wait at this place. Returns whether any was waiting.
    pub fn hold_syncs(&self, hold: Hold) -> io::Result<bool> {
        self.call(move |state| {
            state.hold = Some(hold);
            let held = std::mem::take(&mut state.held);
            held.iter().for_each(|thread| _ = ptrace::syscall(*thread, None));
            !held.is_empty()
        })
    }

    pub fn habits(&self) -> io::Result<Habits> {
        self.call(|state| state.habits.clone())
    }

    /// Stops all threads, and returns when it has begun with that. `waiting`: the number of threads that a stall keeps
    /// in the kernel.
    pub fn stop(
        &self,
        waiting: impl Fn() -> usize + Send + 'static,
    ) -> Result<Instant, DriveError> {
        self.call(move |state| state.stop(waiting))?
    }

    /// Lets the threads continue that do not wait for a sync.
    pub fn resume(&self) -> io::Result<()> {
        self.call(|state| {
            for (thread, signal) in state.stopped.take().into_iter().flatten() {
                let _ = ptrace::syscall(thread, signal); // it may have been killed
            }
        })
    }

    /// Leaves the threads stopped until they are killed.
    pub fn keep(self) -> io::Result<Written> {
        self.call(|state| {
            state.is_kept = true;
            std::mem::take(&mut state.written)
        })
    }
}

#[derive(Default)]
struct State {
    nodes: Vec<(NodeId, Processes)>,
    devices: Vec<u64>,
    threads: BTreeMap<Thread, NodeId>,
    processes: BTreeSet<i32>,
    hold: Option<Hold>,
    /// The threads whose next stop is the end of a sync.
    syncing: BTreeSet<Thread>,
    /// The threads that wait at a sync.
    held: Vec<Thread>,
    /// The threads that have truncated a file since their last sync, each with the time of that.
    truncated: BTreeMap<Thread, SystemTime>,
    habits: Habits,
    /// While the nodes are stopped: their threads, each with the signal that it was about to get.
    stopped: Option<Vec<(Thread, Option<Signal>)>>,
    is_kept: bool,
    written: Written,
}

/// The system call at which a thread has stopped.
struct SystemCall {
    /// -1: it is unknown.
    number: libc::c_long,
    /// The lower 32 bits of each argument, or 0 if it is unknown.
    arguments: [u32; 6],
}

impl SystemCall {
    /// Reads the call of a thread. The kernel prints its number in decimal, and its arguments as `0x...`.
    fn read(thread: Thread) -> SystemCall {
        let line = fs::read_to_string(format!("/proc/{thread}/syscall")).unwrap_or_default();
        let mut fields = line.split(' ');
        let number = fields.next().and_then(|text| text.parse::<libc::c_long>().ok()).unwrap_or(-1);
        let mut arguments = [0; 6];
        for (argument, text) in arguments.iter_mut().zip(fields) {
            let value = text.get(2..).and_then(|digits| u64::from_str_radix(digits, 16).ok());
            *argument = value.unwrap_or(0) as u32;
        }
        SystemCall { number, arguments }
    }

    /// Whether it empties a file.
    fn truncates(&self) -> bool {
        let has_truncate_flag = |flags: u32| flags.cast_signed() & libc::O_TRUNC != 0;
        match (self.number, self.arguments) {
            (libc::SYS_ftruncate, [_file, length, ..]) => length == 0,
            (libc::SYS_openat, [_folder, _path, flags, ..]) => has_truncate_flag(flags),
            (SYS_OPEN, [_path, flags, ..]) => has_truncate_flag(flags),
            _ => false,
        }
    }
}

/// Waits for the threads that this one traces, and not for the agent's children.
fn wait_options() -> WaitOptions {
    WaitOptions::from_bits_retain((libc::__WALL | libc::__WNOTHREAD).cast_unsigned())
}

/// Whether a thread has ended, or this agent traces it already.
fn needs_no_tracer(thread: Thread) -> bool {
    let status = fs::read_to_string(format!("/proc/{thread}/status")).unwrap_or_default();
    let field = |name| status.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
    field("State:").is_none_or(|state| state.starts_with(['Z', 'X']))
        || field("TracerPid:").is_some_and(|id| Path::new("/proc/self/task").join(id).exists())
}

impl State {
    fn run(mut self, steps: &mpsc::Receiver<Step>) {
        let _ = set_current_timer_slack(NonZeroU64::new(1)); // the default is longer than the pause
        loop {
            match steps.try_recv() {
                Ok(step) => step(&mut self),
                Err(TryRecvError::Disconnected) => break,
                Err(TryRecvError::Empty) if self.handle_event() => {}
                Err(TryRecvError::Empty) => sleep(POLL_INTERVAL),
            }
        }
        // A parent learns of the end of its child only after the tracer.
        while self.is_kept && !matches!(wait(wait_options()), Err(rustix::io::Errno::CHILD)) {}
    }

    /// Attaches to the threads that it does not know. The kernel adds those that they create.
    fn attach(&mut self) -> Result<(), DriveError> {
        let options = Options::PTRACE_O_TRACESYSGOOD
            | Options::PTRACE_O_TRACECLONE
            | Options::PTRACE_O_TRACEFORK
            | Options::PTRACE_O_TRACEVFORK;
        let mut has_new = true;
        while std::mem::take(&mut has_new) {
            for member in self.nodes.iter().flat_map(|(node, processes)| members(node, processes)) {
                self.processes.insert(member.pid.as_raw_nonzero().get());
                let tasks =
                    fs::read_dir(format!("/proc/{}/task", member.pid)).into_iter().flatten();
                let ids = tasks.filter_map(|task| task.ok()?.file_name().to_str()?.parse().ok());
                for thread in ids.map(Thread::from_raw) {
                    if self.threads.insert(thread, member.node.clone()).is_some() {
                        continue;
                    }
                    match ptrace::seize(thread, options).and_then(|()| ptrace::interrupt(thread)) {
                        Ok(()) => has_new = true,
                        Err(_) if needs_no_tracer(thread) => {}
                        Err(cause) => {
                            return Err(DriveError::Trace { thread: thread.as_raw(), cause });
                        }
                    }
                }
            }
        }
        Ok(())
    }

    fn stop(&mut self, waiting: impl Fn() -> usize) -> Result<Instant, DriveError> {
        self.stopped.get_or_insert_default();
        self.threads.keys().for_each(|thread| _ = ptrace::interrupt(*thread));
        let since = Instant::now();
        self.attach()?;
        loop {
            while self.handle_event() {}
            let processes = self.processes.iter().filter_map(|pid| Pid::from_raw(*pid));
            let running =
                processes.flat_map(thread_states).flatten().filter(|state| *state != 't').count();
            // Further threads may wait for those.
            let limit = if waiting() > 0 { STOP_TIMEOUT / 20 } else { STOP_TIMEOUT };
            if running <= waiting() || since.elapsed() >= limit {
                return Ok(since);
            }
            sleep(POLL_INTERVAL);
        }
    }

    /// Decides on the next thread that has stopped. Returns whether there was one.
    fn handle_event(&mut self) -> bool {
        let Ok(Some((pid, status))) = wait(wait_options() | WaitOptions::NOHANG) else {
            return false;
        };
        let thread = Thread::from_raw(pid.as_raw_nonzero().get());
        let Some(number) = status.stopping_signal() else {
            self.threads.remove(&thread);
            return true;
        };
        let signal = match status.as_raw() >> 16 {
            0 if number == AT_CALL && self.holds(thread) => return true,
            0 if number == AT_CALL => None,
            // nix cannot pass on a real-time signal, so that thread waits for the cut.
            0 => match Signal::try_from(number) {
                Ok(signal) => Some(signal),
                Err(_) => return true,
            },
            // Another fault has paused it.
            libc::PTRACE_EVENT_STOP if number != libc::SIGTRAP => return true,
            libc::PTRACE_EVENT_STOP => None,
            _ => {
                let child =
                    ptrace::getevent(thread).and_then(|id| id.try_into().or(Err(Errno::EINVAL)));
                let node = self.threads.get(&thread).cloned();
                self.threads.extend(child.ok().map(Thread::from_raw).zip(node));
                None
            }
        };
        match &mut self.stopped {
            Some(stopped) => stopped.push((thread, signal)),
            None => _ = ptrace::syscall(thread, signal), // it may have been killed
        }
        true
    }

    /// Whether a thread has to wait at the start or the end of its system call.
    fn holds(&mut self, thread: Thread) -> bool {
        let place = if self.syncing.remove(&thread) {
            Hold::AtEnd
        } else if self.inspect_call(thread) && self.syncing.insert(thread) {
            Hold::AtStart
        } else {
            return false;
        };
        let is_held = self.hold == Some(place);
        self.held.extend(is_held.then_some(thread));
        is_held
    }

    /// Returns whether the call of a thread syncs a disk. Notes the node's [`Habits`], and a write to another file
    /// system.
    fn inspect_call(&mut self, thread: Thread) -> bool {
        let call = SystemCall::read(thread);
        if call.truncates() {
            self.truncated.insert(thread, SystemTime::now());
            return false;
        }
        // Only `pwritev2` has flags in its last argument.
        let [file, .., write_flags] = call.arguments;
        let link = PathBuf::from(format!("/proc/{thread}/fd/{file}"));
        match call.number {
            libc::SYS_sync | libc::SYS_msync => true,
            libc::SYS_fsync | libc::SYS_fdatasync if self.is_on_disk(&link) => {
                self.note_sync(thread, &link);
                true
            }
            libc::SYS_syncfs if self.is_on_disk(&link) => {
                self.habits.syncfs_callers.extend(self.threads.get(&thread).cloned());
                true
            }
            libc::SYS_pwritev2 if write_flags & SYNC_FLAGS != 0 && self.is_on_disk(&link) => true,
            libc::SYS_write
            | libc::SYS_writev
            | libc::SYS_pwrite64
            | libc::SYS_pwritev
            | libc::SYS_pwritev2 => {
                if self.is_on_disk(&link) {
                    let open_flags = flags_of(thread.as_raw(), file).bits().cast_signed();
                    return open_flags & libc::O_DSYNC != 0;
                }
                let is_standard_stream = file <= 2;
                if !is_standard_stream {
                    self.note_write_elsewhere(thread, &link);
                }
                false
            }
            _ => false,
        }
    }

    fn is_on_disk(&self, link: &Path) -> bool {
        device_of(link).is_some_and(|device| self.devices.contains(&device))
    }

    /// Notes whether a thread syncs a file that existed before the thread's last truncation.
    fn note_sync(&mut self, thread: Thread, link: &Path) {
        let truncated_at = self.truncated.remove(&thread);
        if let (Some(truncated_at), Some(created_at)) = (truncated_at, created_at(link))
            && created_at + CLOCK_TICK < truncated_at
        {
            self.habits.rewrites_files = true;
        }
    }

    /// Keeps a regular file open that a thread writes outside of the disks.
    fn note_write_elsewhere(&mut self, thread: Thread, link: &Path) {
        if self.written.len() >= FILES_MAX || !is_regular(link) {
            return;
        }
        let node = self.threads.get(&thread).cloned();
        if let (Some(node), Ok(path), Ok(file)) = (node, fs::read_link(link), File::open(link)) {
            self.written.insert((node, path), file);
        }
    }
}
