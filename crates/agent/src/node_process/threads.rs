//! The processes and threads of the agent's PID namespace, as `/proc` lists them.

use std::fs;
use std::path::PathBuf;

/// ID of the node's first process.
pub(crate) const FIRST_PID: i32 = 1;

/// Returns all processes.
pub(super) fn processes() -> Vec<i32> {
    numbers("/proc")
}

/// Returns the processes that are neither the agent nor descendants of it.
pub(super) fn foreign_processes(agent: i32) -> Vec<i32> {
    processes().into_iter().filter(|process| is_foreign(*process, agent)).collect()
}

/// Returns true if a process is neither the agent nor a descendant of it.
pub(super) fn is_foreign(process: i32, agent: i32) -> bool {
    let mut ancestor = process;
    while ancestor > FIRST_PID {
        if ancestor == agent {
            return false;
        }
        ancestor = parent(ancestor);
    }
    agent != FIRST_PID
}

/// Returns the threads of a process.
pub(super) fn of(process: i32) -> Vec<i32> {
    numbers(&format!("/proc/{process}/task"))
}

/// Returns a thread that stands for a process: its first one, unless that has ended before the others. Such a thread is
/// a zombie, which cannot be traced, and has no memory, root folder or control group.
pub(super) fn living_thread(process: i32) -> i32 {
    if state(process).is_some() {
        return process;
    }
    of(process).into_iter().find(|thread| state(*thread).is_some()).unwrap_or(process)
}

/// Returns the path of a file in `/proc` that describes the node's first process.
pub(super) fn first_process_file(name: &str) -> PathBuf {
    format!("/proc/{}/{name}", living_thread(FIRST_PID)).into()
}

/// Returns the name of a process.
pub(super) fn name(process: i32) -> String {
    let name = fs::read(format!("/proc/{process}/comm")).unwrap_or_default();
    String::from_utf8_lossy(&name).trim_end().into()
}

/// Returns the parent of a process, or 0 if that is outside the namespace.
pub(super) fn parent(process: i32) -> i32 {
    status(process).map_or(0, |(_, parent)| parent)
}

/// Whether the process of a thread has a handler for this signal.
pub(super) fn has_handler(thread: i32, signal: i32) -> bool {
    let status = fs::read(format!("/proc/{thread}/status")).unwrap_or_default();
    let status = String::from_utf8_lossy(&status);
    let mask = status.lines().find_map(|line| line.strip_prefix("SigCgt:")).unwrap_or_default();
    u64::from_str_radix(mask.trim(), 16).is_ok_and(|mask| mask & (1 << (signal - 1)) != 0)
}

/// Returns the state of a thread (proc(5)); `None` if it has ended.
pub(super) fn state(thread: i32) -> Option<char> {
    status(thread).map(|(state, _)| state).filter(|state| !matches!(state, 'Z' | 'X'))
}

/// Returns the state of a thread and its parent process; `None` if it no longer exists.
fn status(thread: i32) -> Option<(char, i32)> {
    let stat = fs::read(format!("/proc/{thread}/stat")).ok()?;
    let stat = String::from_utf8_lossy(&stat);
    // The name before this may contain any characters.
    let mut rest = stat.rsplit_once(')')?.1.split_whitespace();
    Some((rest.next()?.chars().next()?, rest.next()?.parse().ok()?))
}

fn numbers(folder: &str) -> Vec<i32> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect()
}
