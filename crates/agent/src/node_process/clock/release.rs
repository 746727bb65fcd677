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
use super::{ClockError, ClockSkewer, unread};
use firedrill_core::condition::ClockSkew;

/// Default time limit of a release.
pub(super) const PATIENCE: Duration = Duration::from_secs(2);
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
struct Leaving {
    pid: u32,
    folder: PathBuf,
    memory: Memory,
    /// Value of the turn byte after the functions were restored.
    turn: u8,
    /// Threads that may be in the stub: they existed when the functions were restored, and have not been seen
    /// elsewhere since.
    inside: Vec<u32>,
}

impl ClockSkewer {
    /// Restores the correct time in all processes immediately, and then the original vDSO, within `patience`.
    /// Idempotent. Also cleans up after an earlier holder. If another holder starts a new skew meanwhile, that skew
    /// remains.
    pub fn release(&self, patience: Duration) -> Result<Released, ClockError> {
        let end = Instant::now() + patience;
        let mut released = Released::default();
        for _ in 0..ROUNDS {
            let (mut leaving, failed) = self.restore()?;
            released.failed = failed;
            released.inert.clear();
            if leaving.is_empty() {
                break;
            }
            let mut taken = false;
            loop {
                leaving.iter_mut().for_each(|process| process.look_again(&self.vdso));
                // Two processes may share memory (vfork), so processes with the same vDSO address wait for each
                // other.
                let inside = leaving.iter().filter(|process| !process.inside.is_empty());
                let held: Vec<u64> = inside.map(|process| process.memory.base()).collect();
                leaving.retain(|process| {
                    let waits = held.contains(&process.memory.base());
                    let wiped = if waits { Some(false) } else { self.wipe(process) };
                    released.exact += usize::from(wiped == Some(true));
                    taken |= wiped.is_none();
                    waits
                });
                if leaving.is_empty() || Instant::now() >= end {
                    break;
                }
                std::thread::sleep(Duration::from_millis(2));
            }
            released.inert.extend(leaving.iter().map(|process| process.pid));
            if taken || Instant::now() >= end {
                break;
            }
        }
        Ok(released)
    }

    /// Restores the functions of every process that contains the stub. Repeats until no process has a diverted
    /// function, because a child may be forked between the check and the write.
    fn restore(&self) -> Result<(Vec<Leaving>, Vec<u32>), ClockError> {
        let (mut leaving, mut failed) = (BTreeMap::new(), BTreeSet::new());
        for _ in 0..ROUNDS {
            let mut led = false;
            for (pid, folder) in self.wanted()? {
                let _turn = process::turn().map_err(|e| unread("/proc/self/ns/pid", e))?;
                let Ok(Some((memory, state))) = self.look(&folder) else { continue };
                let (turn, leads) = match state {
                    State::Ours { turn, diverted, .. } => (turn, diverted > 0),
                    State::Unfinished => (0, false),
                    State::Pristine | State::Foreign => continue,
                };
                if !leads && leaving.contains_key(&pid) {
                    continue;
                }
                match self.restore_one(&memory, turn) {
                    Ok(()) => {
                        led |= leads;
                        let one = Leaving::of(pid, folder, memory, turn.wrapping_add(1));
                        leaving.extend(one.map(|one| (pid, one)));
                    }
                    Err(_) if process::lives(&folder) => {
                        failed.insert(pid);
                    }
                    Err(_) => {}
                }
            }
            if !led {
                break;
            }
        }
        Ok((leaving.into_values().collect(), failed.into_iter().collect()))
    }

    fn restore_one(&self, memory: &Memory, turn: u8) -> io::Result<()> {
        for (at, bytes) in self.stub.words(turn, ClockSkew::NONE, 0) {
            memory.write(at, &bytes)?;
        }
        self.stub.switches.iter().try_for_each(|s| memory.write(s.at, &s.original))
    }

    /// Erases the stub, starting with the bytes that mark it as complete. Returns `None` if another holder has
    /// written to the process since, because threads may be in the stub again.
    fn wipe(&self, process: &Leaving) -> Option<bool> {
        let _turn = process::turn().ok()?;
        match process.memory.read(self.vdso.bytes.len()) {
            // Already erased through another process with the same memory.
            Ok(image) if image == self.vdso.bytes => return Some(true),
            Ok(image) if !self.stub.is_as_left(&image, process.turn) => return None,
            _ => {}
        }
        let place = self.stub.place();
        let magic = place.start..place.start + self.stub.magic().1.len();
        let kernels = |part: Range<usize>| self.vdso.bytes.get(part).unwrap_or_default();
        let writings =
            [magic.clone(), place].map(|part| process.memory.write(part.start, kernels(part)));
        let image = process.memory.read(self.vdso.bytes.len());
        let restored = image.is_ok_and(|image| image == self.vdso.bytes);
        Some(writings.iter().all(Result::is_ok) && restored)
    }
}

impl Leaving {
    /// Returns `None` if the process no longer exists.
    fn of(pid: u32, folder: PathBuf, memory: Memory, turn: u8) -> Option<Leaving> {
        let inside = process::numbered(&folder.join("task")).ok()?;
        Some(Leaving { pid, folder, memory, turn, inside })
    }

    /// Checks the threads that may still be in the stub.
    fn look_again(&mut self, vdso: &Vdso) {
        let Leaving { folder, memory, inside, .. } = self;
        inside.retain(|thread| {
            let thread = folder.join(format!("task/{thread}"));
            thread.exists() && !process::is_elsewhere(&thread, memory, vdso.bytes.len())
        });
    }
}
