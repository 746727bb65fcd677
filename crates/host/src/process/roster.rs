//! Finds the processes of a run in `/proc` (proc(5)).
//!
//! A process belongs to a node if its environment or its limits ([`super::mark`]) say so, or if its parent or its
//! session leader belongs to the node. Only the limits are reliable: a server that daemonizes starts a new session,
//! gets a new parent, and often overwrites its environment with its title.
//!
//! Only the first search reads all processes. The kernel assigns IDs in ascending order, and a process inherits its
//! node, so later searches read only the members and the new IDs.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustix::process::{Pid, Signal, getpid, kill_process, test_kill_process};

use super::mark::Mark;
use super::procfs::{self, Stat, stat};
use super::{NODE, RUN};
use firedrill_record::inventory::NodeId;

/// How long a new process may take to appear in `/proc` after it got its ID, on a busy machine.
const FORK_TIME: Duration = Duration::from_millis(500);
/// After this time, the IDs of processes may have come full circle: 32,768 of them at 3,000 a second.
const WRAP_TIME: Duration = Duration::from_secs(10);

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
    /// Whether it still has its ID, even if it has ended.
    pub fn exists(&self) -> bool {
        match stat(self.pid) {
            Ok(found) => found.is_some_and(|stat| stat.started == self.started),
            Err(_) => test_kill_process(self.pid).is_ok(),
        }
    }

    /// Sends a signal, unless another process has reused the process ID.
    pub fn signal(&self, signal: Signal) {
        if self.exists() {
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
    known: Mutex<Known>,
}

#[derive(Debug, Default)]
struct Known {
    members: Vec<Member>,
    /// The IDs that the next search must read, each with the time at which it was new.
    undecided: HashMap<Pid, Instant>,
    /// The newest ID at the last search, and the time of that search.
    newest: Option<(i32, Instant)>,
}

impl Known {
    fn add_new_ids(&mut self) -> io::Result<()> {
        let newest = procfs::newest_id();
        let now = Instant::now();
        let ids = match self.newest.zip(newest) {
            Some(((last, at), newest)) if last <= newest && now - at < WRAP_TIME => {
                (last + 1..=newest).filter_map(Pid::from_raw).collect()
            }
            _ => procfs::pids()?,
        };
        self.undecided.extend(ids.into_iter().map(|pid| (pid, now)));
        self.newest = newest.zip(Some(now));
        Ok(())
    }

    /// Adds the processes whose parent or session leader is a member.
    fn adopt(&mut self, mut others: Vec<(Pid, Stat)>) {
        loop {
            let before = others.len();
            others.retain(|&(pid, Stat { parent, session, started, .. })| {
                let find = |id| self.members.iter().find(|member| member.pid.as_raw_pid() == id);
                let Some(owner) = find(parent).or_else(|| find(session)) else { return true };
                self.members.push(Member { pid, started, node: owner.node.clone() });
                false
            });
            if others.len() == before {
                return;
            }
        }
    }
}

impl Roster {
    /// Creates a roster for these nodes of a run.
    pub fn new(run: impl Into<String>, nodes: &[NodeId]) -> Roster {
        Roster { run: run.into(), nodes: nodes.to_vec(), known: Mutex::default() }
    }

    /// Registers a process that was started for a node. It is found even without a mark.
    pub fn add(&self, pid: Pid, node: &NodeId) {
        if let Ok(Some(Stat { started, .. })) = stat(pid) {
            let members = &mut self.known.lock().members;
            members.retain(|member| member.pid != pid);
            members.push(Member { pid, started, node: node.clone() });
        }
    }

    /// Returns the live processes of all nodes. If `/proc` cannot be read, they are those that were known. Blocks.
    pub fn members(&self) -> Vec<Member> {
        let known = &mut *self.known.lock();
        known.members.retain(|member| match stat(member.pid) {
            Ok(found) => found.is_some_and(|s| s.started == member.started && !s.is_dead()),
            Err(_) => member.exists(),
        });
        if let Err(error) = self.find_new(known) {
            tracing::warn!("cannot search for the processes of the run: {error}");
        }
        known.members.clone()
    }

    /// Returns the live processes of one node. Blocks.
    pub fn members_of(&self, node: &NodeId) -> Vec<Member> {
        let mut members = self.members();
        members.retain(|m| m.node == *node);
        members
    }

    /// Calls `work` with the live processes of one node, on a thread that may block.
    pub async fn with_members_of<T: Send + 'static>(
        self: &Arc<Self>,
        node: &NodeId,
        work: impl FnOnce(Vec<Member>) -> T + Send + 'static,
    ) -> T {
        let roster = self.clone();
        let node = node.clone();
        let result = tokio::task::spawn_blocking(move || work(roster.members_of(&node))).await;
        match result.map_err(tokio::task::JoinError::try_into_panic) {
            Ok(result) => result,
            Err(Ok(panic)) => std::panic::resume_unwind(panic),
            Err(Err(_)) => std::future::pending().await, // the runtime is ending
        }
    }

    fn find_new(&self, known: &mut Known) -> io::Result<()> {
        known.add_new_ids()?;
        let runner = getpid();
        let mut undecided = HashMap::new();
        let mut others = vec![];
        for pid in known.members.iter().map(|member| &member.pid).chain([&runner]) {
            known.undecided.remove(pid);
        }
        for (&pid, &since) in &known.undecided {
            let is_young = since.elapsed() < FORK_TIME;
            let is_undecided = match stat(pid)? {
                None => is_young,
                Some(stat) if stat.is_thread || stat.is_dead() => false,
                Some(stat) => {
                    match self.node_of(pid)? {
                        Some(node) => {
                            known.members.push(Member { pid, started: stat.started, node })
                        }
                        None => others.push((pid, stat)),
                    }
                    // A child of the runner gets its mark only when it starts its program.
                    stat.parent == runner.as_raw_pid()
                }
            };
            undecided.extend(is_undecided.then_some((pid, since)));
        }
        known.undecided = undecided;
        known.adopt(others);
        known.members.sort_by_key(|member| (member.started, member.pid.as_raw_pid()));
        Ok(())
    }

    /// The node that the environment or the limits of a process name.
    fn node_of(&self, pid: Pid) -> io::Result<Option<NodeId>> {
        if let Some(node) = parse_environment(&procfs::read(pid, "environ")?, &self.run) {
            return Ok(Some(node));
        }
        let mark = Mark::parse(&procfs::read(pid, "limits")?);
        Ok(mark.filter(|mark| mark.matches_run(&self.run)).map(|mark| {
            let node = self.nodes.iter().find(|node| mark.matches(&self.run, node.as_str()));
            node.cloned().unwrap_or_else(|| NodeId::new(""))
        }))
    }
}

/// Returns all processes on this machine that belong to the run, except the caller.
pub fn marked(run: &str) -> Vec<Pid> {
    Roster::new(run, &[]).members().into_iter().map(|m| m.pid).collect()
}

/// Kills all processes of the run, except the caller, until none is left or the time limit is reached. Returns the
/// remaining ones. Blocks.
pub fn reap(run: &str, timeout: Duration) -> Vec<Pid> {
    let end = Instant::now() + timeout;
    loop {
        let members = Roster::new(run, &[]).members();
        if members.is_empty() || Instant::now() >= end {
            return members.into_iter().map(|m| m.pid).collect();
        }
        members.iter().for_each(|m| m.signal(Signal::KILL));
        std::thread::sleep(Duration::from_millis(2));
    }
}

/// Returns the node in an environment, if that also names this run.
fn parse_environment(environment: &str, run: &str) -> Option<NodeId> {
    let value = |name: &str| {
        environment.split('\0').find_map(|entry| entry.strip_prefix(name)?.strip_prefix('='))
    };
    (value(RUN)? == run).then(|| NodeId::new(value(NODE).unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_of_other_runs_are_ignored() {
        let node = |env: &str| parse_environment(&env.replace(' ', "\0"), "r1");
        assert_eq!(node("A=1 FIREDRILL_RUN=r1 FIREDRILL_NODE=n2"), Some(NodeId::new("n2")));
        assert_eq!(node("FIREDRILL_RUN=r12 FIREDRILL_NODE=n2"), None);
        assert_eq!(node("XFIREDRILL_RUN=r1 FIREDRILL_NODE=n2"), None);
        assert_eq!(node(""), None);
    }

    #[test]
    fn later_search_finds_a_daemon_and_skips_old_processes() {
        let run = format!("roster-{}", getpid());
        let roster = Roster::new(&run, &[]);
        assert_eq!(roster.members(), []);
        let mut shell = std::process::Command::new("sh");
        shell.args(["-c", "setsid sh -c 'echo; exec >&- 2>&-; kill -STOP $$' &"]);
        shell.env(RUN, &run).env(NODE, "n1").output().unwrap();
        let is_incremental = {
            let mut known = roster.known.lock();
            let before = known.newest.map(|(id, _)| (id, Instant::now()));
            known.newest = before;
            known.add_new_ids().unwrap();
            let ascends = before.zip(known.newest).is_some_and(|(old, new)| old.0 <= new.0);
            !ascends || !known.undecided.contains_key(&Pid::INIT)
        };
        let found = roster.members_of(&"n1".into());
        assert_eq!(reap(&run, Duration::from_secs(60)), []);
        assert!(is_incremental && found.len() == 1, "{found:?}");
        assert_eq!(roster.members(), []);
    }

    #[test]
    fn caller_has_stat_but_no_mark() {
        let self_pid = rustix::process::getpid();
        assert!(!stat(self_pid).unwrap().unwrap().is_dead());
        assert!(!marked("no such run").contains(&self_pid));
    }
}
