//! Finds the processes of a run in `/proc` (proc(5)).
//!
//! A process belongs to a node if its environment or its limits ([`super::mark`]) say so, or if its parent or its
//! session leader belongs to the node. Only the limits are reliable: a server that daemonizes starts a new session,
//! gets a new parent, and often overwrites its environment with its title.

use std::collections::HashMap;
use std::fs;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustix::process::{Pid, Signal, kill_process};

use super::mark::Mark;
use super::{NODE, RUN};
use firedrill_record::inventory::NodeId;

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
}

impl Stat {
    pub(super) fn parse(text: &str) -> Option<Stat> {
        // The command name is in parentheses and may contain parentheses itself, so search for the last one.
        let (_, rest) = text.rsplit_once(") ")?;
        let fields: Vec<&str> = rest.split_ascii_whitespace().collect();
        Some(Stat {
            state: fields.first()?.chars().next()?,
            parent: fields.get(1)?.parse().ok()?,
            session: fields.get(3)?.parse().ok()?,
            threads: fields.get(17)?.parse().ok()?,
            started: fields.get(19)?.parse().ok()?,
        })
    }
    /// Returns true if all threads are dead, reaped or not. Sockets stay open until the last thread ends.
    pub fn is_dead(&self) -> bool {
        matches!(self.state, 'Z' | 'X' | 'x') && self.threads <= 1
    }
}

/// Reads `/proc/PID/stat`; `None` if the process no longer exists.
pub fn stat(pid: Pid) -> Option<Stat> {
    let raw = pid.as_raw_nonzero();
    Stat::parse(&fs::read_to_string(format!("/proc/{raw}/stat")).ok()?)
}

/// A live process of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Member {
    /// Process ID.
    pub pid: Pid,
    /// Start time, as in [`Stat`].
    pub started: u64,
    /// The node it belongs to.
    pub node: NodeId,
}

impl Member {
    /// Sends a signal, unless another process has reused the process ID.
    pub fn signal(&self, signal: Signal) {
        if stat(self.pid).is_some_and(|s| s.started == self.started) {
            // The process may have ended since the check.
            let _ = kill_process(self.pid, signal);
        }
    }
}

/// Finds the processes of a run's nodes.
#[derive(Debug)]
pub struct Roster {
    run: String,
    /// The nodes whose marks are recognized. A process can connect to a peer before [`Roster::add`] registers it.
    nodes: Vec<NodeId>,
    /// Processes that firedrill started itself. They are found even if they overwrote their environment.
    roots: Mutex<HashMap<Pid, (u64, NodeId)>>,
}

impl Roster {
    /// Creates a roster for these nodes of a run.
    pub fn new(run: impl Into<String>, nodes: &[NodeId]) -> Roster {
        Roster { run: run.into(), nodes: nodes.to_vec(), roots: Mutex::default() }
    }
    /// Registers a process that was started for a node.
    pub fn add(&self, pid: Pid, started: u64, node: &NodeId) {
        let mut roots = self.roots.lock();
        roots.retain(|_, (_, owner)| owner != node);
        roots.insert(pid, (started, node.clone()));
    }
    /// Returns the live processes of all nodes.
    pub fn members(&self) -> Vec<Member> {
        let roots = self.roots.lock().clone();
        find_members(&self.run, &self.nodes, &roots)
    }
    /// Returns the live processes of one node.
    pub fn members_of(&self, node: &NodeId) -> Vec<Member> {
        let mut members = self.members();
        members.retain(|m| m.node == *node);
        members
    }
}

/// Returns all processes on this machine that belong to the run, except the caller.
pub fn marked(run: &str) -> Vec<Pid> {
    find_members(run, &[], &HashMap::new()).into_iter().map(|m| m.pid).collect()
}

/// Kills all processes of the run, except the caller, until none is left or the time limit is reached. Returns the
/// remaining ones. Blocks.
pub fn reap(run: &str, timeout: Duration) -> Vec<Pid> {
    let end = Instant::now() + timeout;
    loop {
        let members = find_members(run, &[], &HashMap::new());
        if members.is_empty() || Instant::now() >= end {
            return members.into_iter().map(|m| m.pid).collect();
        }
        members.iter().for_each(|m| m.signal(Signal::KILL));
        std::thread::sleep(Duration::from_millis(2));
    }
}

fn find_members(run: &str, nodes: &[NodeId], roots: &HashMap<Pid, (u64, NodeId)>) -> Vec<Member> {
    let self_pid = rustix::process::getpid();
    let mut owners: HashMap<i32, NodeId> = HashMap::new();
    let mut others: Vec<(Pid, Stat)> = Vec::new();
    let mut members = Vec::new();
    for pid in pids().filter(|pid| *pid != self_pid) {
        let Some(stat) = stat(pid).filter(|s| !s.is_dead()) else { continue };
        let root = roots.get(&pid).filter(|(started, _)| *started == stat.started);
        let node = root.map(|(_, node)| node.clone()).or_else(|| node_from_environment(pid, run));
        let node = node.or_else(|| {
            let mark = Mark::read(pid).filter(|mark| mark.matches_run(run))?;
            let node = nodes.iter().find(|node| mark.matches(run, node.as_str()));
            Some(node.cloned().unwrap_or_else(|| NodeId::new("")))
        });
        match node {
            Some(node) => {
                owners.insert(pid.as_raw_nonzero().get(), node.clone());
                members.push(Member { pid, started: stat.started, node });
            }
            None => others.push((pid, stat)),
        }
    }
    // Children and session members inherit the node. Repeat until no new process is found.
    loop {
        let before = members.len();
        others.retain(|(pid, stat)| {
            let owner = owners.get(&stat.parent).or_else(|| owners.get(&stat.session)).cloned();
            let Some(node) = owner else { return true };
            owners.insert(pid.as_raw_nonzero().get(), node.clone());
            members.push(Member { pid: *pid, started: stat.started, node });
            false
        });
        if members.len() == before {
            return members;
        }
    }
}

/// Lists all processes of this machine.
pub fn pids() -> impl Iterator<Item = Pid> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|e| Pid::from_raw(e.file_name().to_str()?.parse().ok()?))
}

/// Returns the node in a process's environment, if the environment also names this run.
fn node_from_environment(pid: Pid, run: &str) -> Option<NodeId> {
    let environment = fs::read(format!("/proc/{}/environ", pid.as_raw_nonzero())).ok()?;
    parse_environment(&environment, run)
}

fn parse_environment(environment: &[u8], run: &str) -> Option<NodeId> {
    let value = |name: &str| {
        environment.split(|b| *b == 0).find_map(|entry| {
            std::str::from_utf8(entry).ok()?.strip_prefix(name)?.strip_prefix('=')
        })
    };
    (value(RUN)? == run).then(|| NodeId::new(value(NODE).unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_name_may_contain_parentheses() {
        let text = "7 (a) b (c)) T 3 7 5 0 -1 4194560 1 0 0 0 0 0 0 0 20 0 1 0 4711 1 1";
        let stat = Stat::parse(text).unwrap();
        assert_eq!(stat, Stat { state: 'T', parent: 3, session: 5, threads: 1, started: 4711 });
        assert_eq!(Stat::parse("7 (cut"), None);
    }

    #[test]
    fn dead_leader_with_live_threads_is_not_dead() {
        let stat = Stat { state: 'Z', parent: 1, session: 1, threads: 2, started: 1 };
        assert!(!stat.is_dead());
        assert!(Stat { threads: 1, ..stat }.is_dead());
    }

    #[test]
    fn marks_of_other_runs_are_ignored() {
        let node = |env: &str| parse_environment(env.replace(' ', "\0").as_bytes(), "r1");
        assert_eq!(node("A=1 FIREDRILL_RUN=r1 FIREDRILL_NODE=n2"), Some(NodeId::new("n2")));
        assert_eq!(node("FIREDRILL_RUN=r12 FIREDRILL_NODE=n2"), None);
        assert_eq!(node("XFIREDRILL_RUN=r1 FIREDRILL_NODE=n2"), None);
        assert_eq!(node(""), None);
    }

    #[test]
    fn caller_has_stat_but_no_mark() {
        let self_pid = rustix::process::getpid();
        assert!(!stat(self_pid).unwrap().is_dead());
        assert!(!marked("no such run").contains(&self_pid));
    }
}
