//! Ends a skew and removes all its traces from the processes.
//!
//! The release first expires the lease and restores the original functions. No thread can then enter the stub, and
//! threads inside it return the correct time. The stub is erased once every thread has been seen sleeping or stopped
//! outside the vDSO since then. For a thread that never sleeps this cannot be observed, so the stub remains
//! (`Released::inert`); no code leads to it, and the next release tries again. CPU time does not prove that a thread
//! has left the stub: a virtual processor also counts the time during which its host has suspended it, and the thread
//! may have been in the stub throughout. One case is not detected: a signal interrupts a thread in the stub, and the
//! thread then sleeps in the signal handler.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use super::process::{self, Memory};
use super::stub::State;
use super::vdso::Vdso;
use super::{ClockError, ClockSkewer, proc_error};
use firedrill_core::condition::ClockSkew;

/// Default time limit of a release.
pub(super) const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of passes. More than one is needed if a process forks between the check and the write.
const ROUNDS: usize = 16;

/// The result of a release.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Released {
    /// Number of processes whose vDSO is the original again.
    pub exact: usize,
    /// Processes that see the correct time, but still contain the unused stub.
    pub inert: Vec<u32>,
    /// Processes that could not be written to. They see the correct time when their lease expires.
    pub failed: Vec<u32>,
}

/// A process whose threads must leave the stub.
struct Draining {
    pid: u32,
    folder: PathBuf,
    memory: Memory,
    /// Value of the generation byte after the functions were restored.
    generation: u8,
    /// Threads that may be in the stub: they existed when the functions were restored, and have not been seen
    /// elsewhere since.
    inside: Vec<u32>,
}

impl ClockSkewer {
    /// Restores the correct time in all processes immediately, and then the original vDSO, within `timeout`.
    /// Idempotent. Also cleans up after an earlier holder. If another holder starts a new skew meanwhile, that skew
    /// remains.
    pub fn release(&self, timeout: Duration) -> Result<Released, ClockError> {
        let deadline = Instant::now() + timeout;
        let mut released = Released::default();
        for _ in 0..ROUNDS {
            let (mut draining, failed) = self.restore()?;
            released.failed = failed;
            released.inert.clear();
            if draining.is_empty() {
                break;
            }
            let mut is_skewed_again = false;
            loop {
                draining.iter_mut().for_each(|process| process.recheck(&self.vdso));
                // Two processes may share memory (vfork), so processes with the same vDSO address wait for each
                // other.
                let inside = draining.iter().filter(|process| !process.inside.is_empty());
                let held: Vec<u64> = inside.map(|process| process.memory.base()).collect();
                draining.retain(|process| {
                    let waits = held.contains(&process.memory.base());
                    let erased = if waits { Some(false) } else { self.erase(process) };
                    released.exact += usize::from(erased == Some(true));
                    is_skewed_again |= erased.is_none();
                    waits
                });
                if draining.is_empty() || Instant::now() >= deadline {
                    break;
                }
                std::thread::sleep(Duration::from_millis(2));
            }
            released.inert.extend(draining.iter().map(|process| process.pid));
            if is_skewed_again || Instant::now() >= deadline {
                break;
            }
        }
        Ok(released)
    }

    /// Restores the functions of every process that contains the stub. Repeats until no process has a diverted
    /// function, because a child may be forked between the check and the write.
    fn restore(&self) -> Result<(Vec<Draining>, Vec<u32>), ClockError> {
        let mut draining = BTreeMap::new();
        let mut failed = BTreeSet::new();
        for _ in 0..ROUNDS {
            let mut was_diverted = false;
            for (pid, folder) in self.selected()? {
                let _lock =
                    process::write_lock().map_err(|e| proc_error("/proc/self/ns/pid", e))?;
                let Ok(Some((memory, state))) = self.inspect(&folder) else { continue };
                let (generation, is_diverted) = match state {
                    State::Patched { generation, diverted, .. } => (generation, diverted > 0),
                    State::Unfinished => (0, false),
                    State::Pristine | State::Foreign => continue,
                };
                if !is_diverted && draining.contains_key(&pid) {
                    continue;
                }
                match self.restore_one(&memory, generation) {
                    Ok(()) => {
                        was_diverted |= is_diverted;
                        let one = Draining::new(pid, folder, memory, generation.wrapping_add(1));
                        draining.extend(one.map(|one| (pid, one)));
                    }
                    Err(_) if process::is_alive(&folder) => {
                        failed.insert(pid);
                    }
                    Err(_) => {}
                }
            }
            if !was_diverted {
                break;
            }
        }
        Ok((draining.into_values().collect(), failed.into_iter().collect()))
    }

    fn restore_one(&self, memory: &Memory, generation: u8) -> io::Result<()> {
        for (at, bytes) in self.stub.offset_writes(generation, ClockSkew::NONE, 0) {
            memory.write(at, &bytes)?;
        }
        self.stub.patches.iter().try_for_each(|s| memory.write(s.at, &s.original))
    }

    /// Erases the stub, starting with the bytes that mark it as complete. Returns `None` if another holder has
    /// written to the process since, because threads may be in the stub again.
    fn erase(&self, process: &Draining) -> Option<bool> {
        let _lock = process::write_lock().ok()?;
        match process.memory.read(self.vdso.bytes.len()) {
            // Already erased through another process with the same memory.
            Ok(image) if image == self.vdso.bytes => return Some(true),
            Ok(image) if !self.stub.is_unchanged(&image, process.generation) => return None,
            _ => {}
        }
        let place = self.stub.place();
        let magic = place.start..place.start + self.stub.magic().1.len();
        let original = |part: Range<usize>| self.vdso.bytes.get(part).unwrap_or_default();
        let writes =
            [magic.clone(), place].map(|part| process.memory.write(part.start, original(part)));
        let image = process.memory.read(self.vdso.bytes.len());
        let restored = image.is_ok_and(|image| image == self.vdso.bytes);
        Some(writes.iter().all(Result::is_ok) && restored)
    }
}

impl Draining {
    /// Returns `None` if the process no longer exists.
    fn new(pid: u32, folder: PathBuf, memory: Memory, generation: u8) -> Option<Draining> {
        let inside = process::numeric_entries(&folder.join("task")).ok()?;
        Some(Draining { pid, folder, memory, generation, inside })
    }

    /// Checks the threads that may still be in the stub.
    fn recheck(&mut self, vdso: &Vdso) {
        let Draining { folder, memory, inside, .. } = self;
        inside.retain(|thread| {
            let thread = folder.join(format!("task/{thread}"));
            thread.exists() && !process::is_elsewhere(&thread, memory, vdso.bytes.len())
        });
    }
}
