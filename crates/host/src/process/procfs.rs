//! Reads the state of processes in `/proc` (proc(5)).
//!
//! Invariant: a lack of files or memory is an error. It never means that a process has ended.

use std::path::Path;
use std::{fs, io};

use rustix::process::Pid;

use crate::open_files::{is_exhausted, with_reserve};

/// Fields of `/proc/PID/stat` for a process or thread.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stat {
    /// State: `R` running, `S` sleeping, `T` stopped by a signal, `Z` zombie, and so on.
    pub state: char,
    /// Process ID of the parent.
    pub parent: i32,
    /// Process ID of the session leader.
    pub session: i32,
    /// Number of threads, including a dead leader of living threads.
    pub threads: u32,
    /// Start time in clock ticks since boot. Together with the process ID it identifies a process uniquely.
    pub started: u64,
    /// Whether it is a further thread of a process.
    pub is_thread: bool,
}

impl Stat {
    fn parse(text: &str) -> Option<Stat> {
        // The command name is in parentheses and may contain parentheses itself, so search for the last one.
        let (_, rest) = text.rsplit_once(") ")?;
        let fields: Vec<&str> = rest.split_ascii_whitespace().collect();
        Some(Stat {
            state: fields.first()?.chars().next()?,
            parent: fields.get(1)?.parse().ok()?,
            session: fields.get(3)?.parse().ok()?,
            threads: fields.get(17)?.parse().ok()?,
            started: fields.get(19)?.parse().ok()?,
            is_thread: fields.get(35) == Some(&"-1"), // its end sends no signal
        })
    }
    /// Returns true if all threads are dead, reaped or not. Sockets stay open until the last thread ends.
    pub fn is_dead(&self) -> bool {
        matches!(self.state, 'Z' | 'X' | 'x') && self.threads <= 1
    }
}

/// `None`: the process has ended, or is hidden from this user.
fn unless_absent<T>(open: impl FnMut() -> io::Result<T>) -> io::Result<Option<T>> {
    match with_reserve(open) {
        Err(error) if is_exhausted(&error) || error.kind() == io::ErrorKind::OutOfMemory => {
            Err(error)
        }
        result => Ok(result.ok()),
    }
}

/// Reads a file of a process. It is empty if the process has ended, or is hidden from this user.
pub(super) fn read(pid: Pid, name: &str) -> io::Result<String> {
    let bytes = unless_absent(|| fs::read(format!("/proc/{pid}/{name}")))?;
    // The kernel shortens the name of a program, also in the middle of a character.
    Ok(String::from_utf8_lossy(&bytes.unwrap_or_default()).into())
}

/// The numbers in a folder of `/proc`.
pub(super) fn list(folder: impl AsRef<Path>) -> io::Result<Vec<Pid>> {
    let entries = unless_absent(|| fs::read_dir(&folder))?.into_iter().flatten().flatten();
    Ok(entries.filter_map(|e| Pid::from_raw(e.file_name().to_str()?.parse().ok()?)).collect())
}

/// Reads `/proc/PID/stat`; `None` if the process no longer exists.
pub fn stat(pid: Pid) -> io::Result<Option<Stat>> {
    Ok(Stat::parse(&read(pid, "stat")?))
}

/// Lists all processes of this machine.
pub fn pids() -> io::Result<Vec<Pid>> {
    list("/proc")
}

/// The ID that the kernel has given to the newest process or thread, if it reports that.
pub(super) fn newest_id() -> Option<i32> {
    with_reserve(|| fs::read_to_string("/proc/sys/kernel/ns_last_pid")).ok()?.trim().parse().ok()
}

/// Returns the states of a process's live threads, as in [`Stat`].
pub fn thread_states(pid: Pid) -> io::Result<Vec<char>> {
    let mut states = vec![];
    for thread in list(format!("/proc/{pid}/task"))? {
        let stat = Stat::parse(&read(pid, &format!("task/{thread}/stat"))?);
        // A first thread that has ended before the others stays a zombie until they end.
        states
            .extend(stat.map(|stat| stat.state).filter(|state| !matches!(state, 'Z' | 'X' | 'x')));
    }
    Ok(states)
}

/// Returns how many threads of a process are stopped by a signal, and how many there are.
pub fn stopped_threads(pid: Pid) -> io::Result<(usize, usize)> {
    let states = thread_states(pid)?;
    Ok((states.iter().filter(|state| **state == 'T').count(), states.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_name_may_contain_parentheses() {
        let text = "7 (a) b (c)) T 3 7 5 0 -1 4194560 1 0 0 0 0 0 0 0 20 0 1 0 4711 1 1";
        let stat = Stat::parse(text).unwrap();
        assert_eq!(
            stat,
            Stat { state: 'T', parent: 3, session: 5, threads: 1, started: 4711, is_thread: false }
        );
        assert_eq!(Stat::parse("7 (cut"), None);
    }

    #[test]
    fn dead_leader_with_live_threads_is_not_dead() {
        let stat =
            Stat { state: 'Z', parent: 1, session: 1, threads: 2, started: 1, is_thread: false };
        assert!(!stat.is_dead());
        assert!(Stat { threads: 1, ..stat }.is_dead());
    }
}
