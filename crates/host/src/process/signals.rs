//! Kills, stops, pauses and resumes all processes of a node, and waits until the operation is complete.
//!
//! Each operation is idempotent, and checks again after each round, because a process may fork between the check and
//! the signal.

use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process_group};

use super::procfs::stopped_threads;
use super::roster::{Member, Roster};
use crate::{ProcessError, StuckState};
use firedrill_record::inventory::NodeId;

/// Timeout for signals that a process cannot block. Only a process stuck in the kernel takes longer.
const SIGNAL_TIMEOUT: Duration = Duration::from_secs(5);

/// Kills all processes of a node (SIGKILL). Returns when none is left.
pub async fn kill(
    roster: &Arc<Roster>,
    node: &NodeId,
    root: Option<Pid>,
) -> Result<(), ProcessError> {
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
    roster: &Arc<Roster>,
    node: &NodeId,
    root: Option<Pid>,
    grace_period: Duration,
) -> Result<(), ProcessError> {
    let terminate = |member: &Member| {
        member.signal(Signal::TERM);
        member.signal(Signal::CONT); // a stopped process handles SIGTERM only after SIGCONT
    };
    roster.with_members_of(node, move |all| all.iter().for_each(terminate)).await;
    match poll_until_settled(roster, node, grace_period, StuckState::Alive, |_| false).await {
        Ok(()) => Ok(()),
        Err(_) => kill(roster, node, root).await,
    }
}

/// Stops all threads of a node's processes (SIGSTOP). Returns when all are stopped.
pub async fn pause(roster: &Arc<Roster>, node: &NodeId) -> Result<(), ProcessError> {
    let settle = |m: &Member| {
        let is_stopped = stopped_threads(m.pid).is_ok_and(|(stopped, all)| stopped == all);
        if !is_stopped {
            m.signal(Signal::STOP);
        }
        is_stopped
    };
    poll_until_settled(roster, node, SIGNAL_TIMEOUT, StuckState::Running, settle).await
}

/// Resumes a node's processes (SIGCONT). Returns when none is stopped.
pub async fn resume(roster: &Arc<Roster>, node: &NodeId) -> Result<(), ProcessError> {
    let settle = |m: &Member| {
        let is_running = stopped_threads(m.pid).is_ok_and(|(stopped, _)| stopped == 0);
        if !is_running {
            m.signal(Signal::CONT);
        }
        is_running
    };
    poll_until_settled(roster, node, SIGNAL_TIMEOUT, StuckState::Stopped, settle).await
}

/// Calls `settled` for each process of the node until it returns true for all, or the time limit is reached.
async fn poll_until_settled(
    roster: &Arc<Roster>,
    node: &NodeId,
    timeout: Duration,
    state: StuckState,
    settled: fn(&Member) -> bool,
) -> Result<(), ProcessError> {
    let deadline = Instant::now() + timeout;
    let mut wait = Duration::from_micros(500);
    loop {
        let settle = move |all: Vec<_>| all.into_iter().filter(|m| !settled(m)).collect::<Vec<_>>();
        let unsettled = roster.with_members_of(node, settle).await;
        if unsettled.is_empty() {
            return Ok(());
        }
        if Instant::now() >= deadline {
            let pids = unsettled.iter().map(|m| m.pid.as_raw_nonzero().get()).collect();
            return Err(ProcessError::Signal { state, after: timeout, pids });
        }
        tokio::time::sleep(wait).await;
        wait = (wait * 2).min(Duration::from_millis(10));
    }
}
