//! The watchdog: a process that outlives the runner and reverts the runner's changes if it dies.
//!
//! The runner holds a pipe to the watchdog and writes a heartbeat several times per lease. If the pipe closes, the
//! runner has died. If there is no heartbeat for a whole lease, the runner hangs. In both cases, the watchdog replays
//! the journal and closes the pipe. If the runner resumes later, it finds the pipe closed and must abort. A lease
//! is a timer, not an open connection, because a runner that hangs keeps its connections.
//!
//! The pipe also carries notes, with which the watchdog reports in place of the runner. They may contain secrets, and
//! stay in memory.
//!
//! To heal, the watchdog needs little memory. It has its own process group, so that neither Ctrl-C nor closing the
//! terminal affects it.

use parking_lot::Mutex;
use std::fs::{File, TryLockError};
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use serde::Serialize;
use serde::de::DeserializeOwned;

use firedrill_core::secret::files;

const LOG_FILE: &str = "watchdog.log";

/// The lines on the pipe. All others are notes, in JSON.
const HEARTBEAT: &str = "beat";
const DISMISSED: &str = "dismissed";
const TAKE_OVER: &str = "take over";
const REPORTED: &str = "reported";

/// When a job ends, GitHub Actions, Azure Pipelines and Jenkins kill all processes that have these variables.
const JOB_VARIABLES: [&str; 4] = [
    "RUNNER_TRACKING_ID",
    "VSTS_PROCESS_LOOKUP_ID",
    "JENKINS_NODE_COOKIE",
    "JENKINS_SERVER_COOKIE",
];

/// Whether the watchdog of the run in this folder has not ended yet.
pub fn is_running(folder: &Path) -> bool {
    let log = File::open(folder.join(LOG_FILE));
    log.is_ok_and(|log| matches!(log.try_lock_shared(), Err(TryLockError::WouldBlock)))
}

/// The runner's handle of the watchdog.
#[derive(Debug)]
pub struct Watchdog(Arc<Process>);

/// Passes notes to the watchdog, also after the drill has ended.
#[derive(Debug, Clone)]
pub struct Notes(Arc<Process>);

#[derive(Debug)]
struct Process {
    /// `None`: the watchdog continues after the runner's exit.
    child: Mutex<Option<Child>>,
    pipe: Mutex<ChildStdin>,
    lost: AtomicBool,
    ended: AtomicBool,
}

impl Process {
    fn write(&self, line: &str) {
        let mut pipe = self.pipe.lock();
        let written = pipe.write_all(format!("{line}\n").as_bytes());
        self.lost.fetch_or(written.is_err(), Ordering::Relaxed);
    }

    /// Writes a line after which the watchdog expects no heartbeat.
    fn end(&self, line: &str) {
        self.write(line);
        self.ended.store(true, Ordering::Relaxed);
    }

    fn take_child(&self) -> Option<Child> {
        self.child.lock().take()
    }
}

impl Watchdog {
    /// Starts the watchdog for the run in this folder. `binary` is firedrill itself.
    pub fn start(binary: &Path, folder: &Path, lease: Duration) -> std::io::Result<Watchdog> {
        let log = files::create(&folder.join(LOG_FILE))?;
        // The watchdog inherits the lock. On a file system without locks, `is_running` is always false.
        let _ = log.try_lock();
        let mut command = Command::new(binary);
        firedrill_host::open_files::pass_on(&mut command);
        command.arg("watchdog").arg(folder).arg("--lease-ms").arg(lease.as_millis().to_string());
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(log).process_group(0);
        JOB_VARIABLES.iter().for_each(|name| _ = command.env_remove(name));
        let mut child = command.spawn()?;
        let Some(stdin) = child.stdin.take() else {
            return Err(std::io::Error::other("cannot open a pipe to the watchdog"));
        };
        let process = Arc::new(Process {
            child: Mutex::new(Some(child)),
            pipe: Mutex::new(stdin),
            lost: AtomicBool::new(false),
            ended: AtomicBool::new(false),
        });
        let watchdog = Watchdog(process.clone());
        let beat = move || {
            while !process.ended.load(Ordering::Relaxed) && !process.lost.load(Ordering::Relaxed) {
                process.write(HEARTBEAT);
                std::thread::park_timeout(lease / 5);
            }
        };
        // A separate thread, because the heartbeat must continue when the async runtime is busy.
        std::thread::Builder::new().name("watchdog-beat".into()).spawn(beat)?;
        Ok(watchdog)
    }

    /// Returns a handle for notes. The watchdog runs until [`Notes::close`], or until all handles are dropped.
    pub fn notes(&self) -> Notes {
        Notes(self.0.clone())
    }

    /// The watchdog's PID.
    pub fn pid(&self) -> Option<u32> {
        self.0.child.lock().as_ref().map(Child::id)
    }

    /// Whether the watchdog is gone. Either it died, or it mistook this runner for dead and reverted everything.
    pub fn is_lost(&self) -> bool {
        self.0.lost.load(Ordering::Relaxed)
    }

    /// Lets the watchdog revert the remaining changes. The runner will not wait for it.
    pub fn hand_over(self) {
        self.0.end(TAKE_OVER);
        self.0.take_child();
    }

    /// Informs the watchdog that it has nothing to revert.
    pub fn dismiss(self) {
        self.0.end(DISMISSED);
    }
}

impl Notes {
    /// Passes a note. Errors are ignored, because [`Watchdog::is_lost`] reports them.
    pub fn send(&self, note: &impl Serialize) {
        if let Ok(line) = serde_json::to_string(note) {
            self.0.write(&line);
        }
    }

    /// Informs the watchdog that the runner has reported its result, and waits for the watchdog's exit.
    pub fn close(&self) {
        self.0.end(REPORTED);
        if let Some(mut child) = self.0.take_child() {
            let _ = child.wait();
        }
    }
}

/// The runner's state, as the watchdog knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// It runs its drill.
    Drilling,
    /// Its drill has ended, and the watchdog has nothing to revert.
    Dismissed,
    /// Its drill has ended, and the watchdog has to revert the remaining changes.
    HandedOver,
    /// It has reported its result.
    Reported,
    /// It died.
    Dead,
    /// It sent no heartbeat for a whole lease.
    Silent,
}

impl State {
    /// Whether the runner cannot be expected to report its result.
    pub fn is_lost(self) -> bool {
        matches!(self, State::Dead | State::Silent)
    }
}

/// The watchdog's view of the runner, from the pipe on standard input.
pub struct Runner {
    state: State,
    notes: Vec<String>,
    /// The input that is not processed yet.
    unread: Vec<u8>,
}

impl Runner {
    /// Waits until the drill has ended or the runner is lost.
    pub fn watch(lease: Duration) -> Runner {
        let mut runner = Runner { state: State::Drilling, notes: vec![], unread: vec![] };
        let lease = Timespec::try_from(lease).ok();
        while runner.state == State::Drilling {
            runner.advance(lease.as_ref());
        }
        runner
    }

    /// Waits until the runner has reported its result or is lost, and closes the pipe.
    pub fn wait_for_report(&mut self) {
        while matches!(self.state, State::Dismissed | State::HandedOver) {
            self.advance(None);
        }
        // Otherwise the pipe closes at the exit.
        let _ = File::open("/dev/null").map(rustix::stdio::dup2_stdin);
    }

    /// The latest state.
    pub fn state(&self) -> State {
        self.state
    }

    /// The notes so far, in order.
    pub fn notes<T: DeserializeOwned>(&self) -> Vec<T> {
        self.notes.iter().filter_map(|line| serde_json::from_str(line).ok()).collect()
    }

    /// Processes one line, or waits for more input.
    fn advance(&mut self, timeout: Option<&Timespec>) {
        if let Some(end) = memchr::memchr(b'\n', &self.unread) {
            let line: Vec<u8> = self.unread.drain(..=end).collect();
            match String::from_utf8_lossy(&line).trim_end() {
                HEARTBEAT => {}
                DISMISSED => self.state = State::Dismissed,
                TAKE_OVER => self.state = State::HandedOver,
                REPORTED => self.state = State::Reported,
                note => self.notes.push(note.to_string()),
            }
            return;
        }
        let input = rustix::stdio::stdin();
        let mut buffer = [0; 4096];
        let read = match poll(&mut [PollFd::from_borrowed_fd(input, PollFlags::IN)], timeout) {
            Ok(0) => {
                self.state = State::Silent;
                return;
            }
            ready => ready.and_then(|_| rustix::io::read(input, &mut buffer)),
        };
        match read {
            Err(Errno::INTR) => {}
            Ok(0) | Err(_) => self.state = State::Dead,
            Ok(length) => self.unread.extend(&buffer[..length]),
        }
    }
}
