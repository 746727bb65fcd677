//! Clock skew: processes see a wall clock with an offset, which reverts automatically.
//!
//! Programs usually read the time through code that the kernel maps into each process (the vDSO), not through a
//! system call. Its pages become private to the process when they are written to. A process that may trace the target
//! (CAP_SYS_PTRACE, or the same user) can write to them through `/proc/PID/mem`. firedrill puts a jump near the entry
//! of each time function, which leads to a stub in the unused space after the image. `entry` explains why no thread
//! needs to be stopped; `stub` is the code. No signal is sent and no system call is interrupted, so this also works
//! for the first process of a namespace. If the kernel requires it, the writer is attached with ptrace for each write.
//!
//! A forked child inherits the modified pages with its own copy of the offset and deadline; exec removes them.
//! [`ClockSkewer::hold`] must therefore be called repeatedly, at intervals shorter than the lease. Each call finds new
//! processes, skews them, and extends the deadline of all. Without these calls, processes see the correct time again
//! when the lease expires.
//!
//! This works for all callers of the vDSO, including static and Go programs. Limits:
//! - A program that makes the system call itself, or reads the time-stamp counter, sees the correct time.
//! - The kernel compares deadlines with the correct time, so the agent's tracer corrects them (`syscalls::waits`).
//!   Timestamps from the kernel (files, sockets) are correct.
//! - A new process sees the correct time until the next call of `hold`.
//! - 32-bit programs, and those in a time namespace of their own, are rejected with their name.
//! - Clocks do not go back beyond 1970; they stop there.
//! - If the holder is killed, the jump remains until the process ends or another `release` removes it. The time is
//!   correct, but each read takes some tens of nanoseconds longer.
//!
//! Invariants: firedrill writes only to an image that matches the machine's own vDSO byte for byte, or that this same
//! program has modified. Only one writer is active at a time (`process::write_lock`), across all agents. Otherwise one
//! could write a jump while another removes the stub it leads to, and the process would crash.
//!
//! Rejected alternatives:
//! - ptrace does not see calls of the vDSO, and slows each system call down.
//! - SIGSTOP does not revert by itself, and a namespace's first process ignores it from within.
//! - `LD_PRELOAD` must be present from the start, and does not work in static programs.
//! - Time namespaces shift only monotonic clocks.

mod atomic_write;
mod entry;
mod process;
mod release;
mod stub;
mod vdso;
mod witness;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

use self::process::Memory;
use self::stub::{State, Stub};
use self::vdso::Vdso;
use crate::error::PatchError;
use firedrill_core::condition::ClockSkew;

pub(super) use self::process::{KERNEL_RULE, needs_tracer_to_write};
pub use self::release::Released;
pub use self::witness::{Measured, Witness, run_witness};
pub use crate::error::{ClockError, VdsoError};

/// A process whose clock could not be skewed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// Process ID.
    pub pid: u32,
    /// Process name.
    pub name: String,
    /// The reason, and what to do.
    pub why: String,
}

/// The result of one [`ClockSkewer::hold`].
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Held {
    /// Number of processes that are skewed now.
    pub skewed: usize,
    /// Number of these that were not skewed before this call.
    pub fresh: usize,
    /// Processes that are not skewed. Excludes kernel threads and zombies, which read no clock.
    pub refused: Vec<Refusal>,
}

/// The clock state of a process, read back from its memory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reading {
    /// Process ID.
    pub pid: u32,
    /// Process name.
    pub name: String,
    /// Whether all its time functions lead to the stub.
    pub patched: bool,
    /// Current offset of its clock.
    pub offset: ClockSkew,
}

/// Skews the clocks of processes.
pub struct ClockSkewer {
    proc: PathBuf,
    is_selected: Box<dyn Fn(u32) -> bool + Send + Sync>,
    vdso: Vdso,
    stub: Stub,
}

/// Attempts per process.
const TRIES: usize = 3;

impl ClockSkewer {
    /// Creates a skewer for the selected processes under `proc` (a procfs, such as `/proc`). It never skews the
    /// calling process, which needs the correct time. Reads this process's own vDSO, which must be unmodified, and
    /// tests for about 20 ms whether this machine writes words atomically.
    pub fn new(
        proc: impl Into<PathBuf>,
        is_selected: impl Fn(u32) -> bool + Send + Sync + 'static,
    ) -> Result<ClockSkewer, ClockError> {
        if !cfg!(target_arch = "x86_64") {
            return Err(ClockError::Architecture(std::env::consts::ARCH));
        }
        let vdso = read_agent_vdso()?;
        let stub = Stub::new(&vdso).map_err(kernel_error)?;
        let is_atomic =
            atomic_write::are_word_writes_atomic().map_err(|e| proc_error("/proc/self/mem", e))?;
        if !is_atomic {
            return Err(kernel_error(VdsoError::TornWrites));
        }
        Ok(ClockSkewer { proc: proc.into(), is_selected: Box::new(is_selected), vdso, stub })
    }

    /// Sets the wall clock offset of each process to `skew`, for `lease` from now unless this is called again.
    /// Idempotent; a zero skew is a [`ClockSkewer::release`]. Blocks for about 0.1 ms per process.
    pub fn hold(&self, skew: ClockSkew, lease: Duration) -> Result<Held, ClockError> {
        if skew.is_none() {
            self.release(release::RELEASE_TIMEOUT)?;
            return Ok(Held::default());
        }
        let mut held = Held::default();
        for (pid, folder) in self.selected()? {
            match self.skew_with_retries(&folder, skew, lease) {
                Ok(None) => {}
                Ok(Some(fresh)) => {
                    held.skewed += 1;
                    held.fresh += usize::from(fresh);
                }
                Err(why) => {
                    held.refused.push(Refusal {
                        pid,
                        name: process::name(&folder),
                        why: why.to_string(),
                    });
                }
            }
        }
        Ok(held)
    }

    /// Reads the clock state of all accessible processes from their memory.
    pub fn measure(&self) -> Result<Vec<Reading>, ClockError> {
        let mut readings = vec![];
        let now = monotonic();
        for (pid, folder) in self.selected()? {
            let Ok(Some((_, state))) = self.inspect(&folder) else { continue };
            let all = self.stub.patches.len();
            let (patched, offset) = match state {
                State::Patched { diverted, offset, deadline, .. } => {
                    let holds = diverted > 0 && now < deadline;
                    (diverted == all, if holds { offset } else { ClockSkew::NONE })
                }
                _ => (false, ClockSkew::NONE),
            };
            readings.push(Reading { pid, name: process::name(&folder), patched, offset });
        }
        Ok(readings)
    }

    /// Returns the IDs and `/proc` folders of the selected processes.
    fn selected(&self) -> Result<Vec<(u32, PathBuf)>, ClockError> {
        let list_error =
            |source| ClockError::Proc { path: self.proc.display().to_string(), source };
        let mut pids = process::numeric_entries(&self.proc).map_err(list_error)?;
        // The procfs of another namespace has no `self` link for this process, but does not list this process either.
        let self_pid = fs::read_link(self.proc.join("self")).ok();
        let self_pid = self_pid.and_then(|self_pid| self_pid.to_str()?.parse::<u32>().ok());
        pids.retain(|pid| Some(*pid) != self_pid && (self.is_selected)(*pid));
        Ok(pids.into_iter().map(|pid| (pid, process::folder_of(&self.proc, pid))).collect())
    }

    /// Skews one process. Returns true if it was not skewed before, and `None` if it has no vDSO or no longer exists.
    /// Retries after an error, because the process may have executed another program meanwhile.
    fn skew_with_retries(
        &self,
        folder: &Path,
        skew: ClockSkew,
        lease: Duration,
    ) -> Result<Option<bool>, PatchError> {
        let mut attempts = 0;
        loop {
            attempts += 1;
            let _lock = process::write_lock()?;
            let result = match self.inspect(folder) {
                Ok(None) => return Ok(None),
                Ok(Some((memory, state))) => self.skew(folder, &memory, &state, skew, lease),
                Err(why) => Err(why),
            };
            match result {
                Ok(fresh) => return Ok(Some(fresh)),
                Err(_) if !process::is_alive(folder) => return Ok(None),
                Err(error) if attempts == TRIES => return Err(error),
                Err(_) => {}
            }
        }
    }

    /// Reads the state of one process; `None` if it has no vDSO.
    fn inspect(&self, folder: &Path) -> Result<Option<(Memory, State)>, PatchError> {
        let Some(memory) = Memory::open(folder)? else { return Ok(None) };
        let image = memory.read(self.vdso.bytes.len())?;
        let state = self.stub.state(&self.vdso, &image);
        Ok(Some((memory, state)))
    }

    /// Writes the stub, the offset and the jumps. Returns true if the process was not skewed before.
    fn skew(
        &self,
        folder: &Path,
        memory: &Memory,
        state: &State,
        skew: ClockSkew,
        lease: Duration,
    ) -> Result<bool, PatchError> {
        let (generation, diverted) = match state {
            State::Foreign => {
                return Err(PatchError::ForeignVdso);
            }
            State::Pristine | State::Unfinished => (0, 0),
            State::Patched { generation, diverted, .. } => (*generation, *diverted),
        };
        if process::time_namespace(folder) != process::time_namespace(&self.proc.join("self")) {
            return Err(PatchError::TimeNamespace);
        }
        let write = || -> io::Result<()> {
            if !matches!(state, State::Patched { .. }) {
                let (at, magic) = self.stub.magic();
                let body = self.stub.bytes.get(magic.len()..).unwrap_or_default();
                memory.write(at + magic.len(), body)?;
                memory.write(at, magic)?;
            }
            let lease = u64::try_from(lease.as_nanos()).unwrap_or(u64::MAX);
            for (at, bytes) in
                self.stub.offset_writes(generation, skew, monotonic().saturating_add(lease))
            {
                memory.write(at, &bytes)?;
            }
            if diverted < self.stub.patches.len() {
                for patch in &self.stub.patches {
                    memory.write(patch.at, &patch.diverted)?;
                }
            }
            Ok(())
        };
        write()?;
        Ok(diverted == 0)
    }
}

impl std::fmt::Debug for ClockSkewer {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        f.debug_struct("Skewer").field("proc", &self.proc).finish_non_exhaustive()
    }
}

fn monotonic() -> u64 {
    let now = clock_gettime(ClockId::Monotonic);
    let seconds = u64::try_from(now.tv_sec).unwrap_or_default();
    seconds * 1_000_000_000 + u64::try_from(now.tv_nsec).unwrap_or_default()
}

fn kernel_error(cause: VdsoError) -> ClockError {
    let release = rustix::system::uname().release().to_string_lossy().into_owned();
    ClockError::Kernel { cause, release }
}

fn proc_error(path: &str, source: io::Error) -> ClockError {
    ClockError::Proc { path: path.into(), source }
}

/// Reads and parses the vDSO of this process.
fn read_agent_vdso() -> Result<Vdso, ClockError> {
    let path = "/proc/self/maps";
    let maps = fs::read_to_string(path).map_err(|source| proc_error(path, source))?;
    let length = vdso_length(&maps).ok_or_else(|| kernel_error(VdsoError::NotMapped))?;
    let bytes = read_agent_image(length).map_err(|source| proc_error("/proc/self/mem", source))?;
    Vdso::parse(bytes).map_err(kernel_error)
}

/// Returns the length of the vDSO in the text of `/proc/PID/maps`, whose lines start with `START-END` in hexadecimal.
fn vdso_length(maps: &str) -> Option<usize> {
    let line = maps.lines().find(|line| line.ends_with("[vdso]"))?;
    let (start, end) = line.split(' ').next()?.split_once('-')?;
    let start = usize::from_str_radix(start, 16).ok()?;
    let end = usize::from_str_radix(end, 16).ok()?;
    end.checked_sub(start)
}

/// Reads the first `length` bytes of the vDSO of this process.
fn read_agent_image(length: usize) -> io::Result<Vec<u8>> {
    let Some(memory) = Memory::open(Path::new("/proc/self"))? else {
        return Err(io::ErrorKind::NotFound.into());
    };
    memory.read(length)
}

#[cfg(test)]
mod tests;
