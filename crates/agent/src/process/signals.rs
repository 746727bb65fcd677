//! Kills, stops, pauses and resumes all processes of a node, and waits until the operation is complete.
//!
//! Each operation is idempotent, and checks again after each round, because a process may fork between the check and
//! the signal.

use std::fs;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process_group};

use super::roster::{Member, Roster, Stat};
use crate::{AgentError, StuckState};
use firedrill_record::inventory::NodeId;

/// Timeout for signals that a process cannot block. Only a process stuck in the kernel takes longer.
const SIGNAL_TIMEOUT: Duration = Duration::from_secs(5);

/// Kills all processes of a node (SIGKILL). Returns when none is left.
pub async fn kill(roster: &Roster, node: &NodeId, root: Option<Pid>) -> Result<(), AgentError> {
    if let Some(root) = root {
        // Kill the whole process group at once; the check below finds processes that left it.
        let _ = kill_process_group(root, Signal::KILL);
    }
    let settle = |m: &Member| {
        m.signal(Signal::KILL);
        false
    };
    poll_until_settled(roster, node, SIGNAL_TIMEOUT, StuckState::Alive, settle).await
}

/// Sends SIGTERM to all processes of a node, and kills the remaining ones after `grace_period`.
pub async fn stop(
    roster: &Roster,
    node: &NodeId,
    root: Option<Pid>,
    grace_period: Duration,
) -> Result<(), AgentError> {
    for member in roster.members_of(node) {
        member.signal(Signal::TERM);
        member.signal(Signal::CONT); // a stopped process handles SIGTERM only after SIGCONT
    }
    match poll_until_settled(roster, node, grace_period, StuckState::Alive, |_| false).await {
        Ok(()) => Ok(()),
        Err(_) => kill(roster, node, root).await,
    }
}

/// Stops all threads of a node's processes (SIGSTOP). Returns when all are stopped.
pub async fn pause(roster: &Roster, node: &NodeId) -> Result<(), AgentError> {
    let settle = |m: &Member| {
        let (stopped, all) = stopped_threads(m.pid);
        if stopped < all {
            m.signal(Signal::STOP);
        }
        stopped == all
    };
    poll_until_settled(roster, node, SIGNAL_TIMEOUT, StuckState::Running, settle).await
}

/// Resumes a node's processes (SIGCONT). Returns when none is stopped.
pub async fn resume(roster: &Roster, node: &NodeId) -> Result<(), AgentError> {
    let settle = |m: &Member| {
        let (stopped, _) = stopped_threads(m.pid);
        if stopped > 0 {
            m.signal(Signal::CONT);
        }
        stopped == 0
    };
    poll_until_settled(roster, node, SIGNAL_TIMEOUT, StuckState::Stopped, settle).await
}

/// Returns how many threads of a process are stopped by a signal, and how many there are.
pub fn stopped_threads(pid: Pid) -> (usize, usize) {
    let states = thread_states(pid);
    (states.iter().filter(|state| **state == 'T').count(), states.len())
}

/// Returns the states of a process's live threads, as in [`Stat`].
pub fn thread_states(pid: Pid) -> Vec<char> {
    let tasks = fs::read_dir(format!("/proc/{}/task", pid.as_raw_nonzero()));
    let all = tasks.into_iter().flatten().flatten().filter_map(|task| {
        let text = fs::read_to_string(task.path().join("stat")).ok()?;
        Stat::parse(&text)
    });
    all.filter(|stat| !stat.is_dead()).map(|stat| stat.state).collect()
}

/// Calls `settled` for each process of the node until it returns true for all, or the time limit is reached.
async fn poll_until_settled(
    roster: &Roster,
    node: &NodeId,
    timeout: Duration,
    state: StuckState,
    settled: impl Fn(&Member) -> bool,
) -> Result<(), AgentError> {
    let deadline = Instant::now() + timeout;
    let mut wait = Duration::from_micros(500);
    loop {
        let unsettled: Vec<Member> =
            roster.members_of(node).into_iter().filter(|m| !settled(m)).collect();
        if unsettled.is_empty() {
            return Ok(());
        }
        if Instant::now() >= deadline {
            let pids = unsettled.iter().map(|m| m.pid.as_raw_nonzero().get()).collect();
            return Err(AgentError::Signal { state, after: timeout, pids });
        }
        tokio::time::sleep(wait).await;
        wait = (wait * 2).min(Duration::from_millis(10));
    }
}
