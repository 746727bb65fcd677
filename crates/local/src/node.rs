//! One node: its process across restarts.
//!
//! Invariant: `life` is the last state that firedrill established. A node that died by itself keeps it, and is
//! started again only after firedrill has stopped it: the death is a finding, and firedrill does not repair it.

use std::fs;
use std::io::{Read, Seek, SeekFrom};
use std::net::SocketAddr;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::{Mutex, mpsc};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::error::{IN_BACKGROUND, NodeError, NotReady};
use firedrill_agent::proxy::{Listeners, Meter, Phase};
use firedrill_core::condition::{Life, Version};
use firedrill_core::runtime;
use firedrill_core::wait;
use firedrill_host::ProcessError;
use firedrill_host::process::{self, Launch, Member, Process, Roster, Spawner};
use firedrill_platform::{Exit, Notice, TargetError};
use firedrill_record::history::NodeEventKind;
use firedrill_record::inventory::NodeId;

/// The number of lines from the end of a log that an error shows.
const LOG_LINES: usize = 8;
/// How long it may take to reap a process that has ended.
const REAP_LIMIT: Duration = Duration::from_secs(5);
/// The timeout for a node with a fault on its links or its disk, which may prevent it from becoming ready.
const READY_WITH_FAULTS: Duration = Duration::from_secs(1);
/// How long a node without a port must run until it is ready, so that a wrong command is reported with its log.
const READY_WITHOUT_PORT: Duration = Duration::from_millis(250);

/// One node of the run.
#[derive(Debug)]
pub(super) struct LocalNode {
    /// How its original version starts.
    pub launch: Launch,
    /// The name and the address of the port that accepts connections when the node is ready. `None`: it has no port.
    pub ready: Option<(String, SocketAddr)>,
    pub ready_timeout: Duration,
    pub stop_timeout: Duration,
    pub spawner: Spawner,
    pub roster: Arc<Roster>,
    pub meter: Arc<Meter>,
    pub listeners: Arc<Listeners>,
    pub notices: mpsc::UnboundedSender<Notice>,
    /// Cancelled when the run ends. After that, no process is started or waited for.
    pub ending: CancellationToken,
    pub state: Mutex<State>,
}

/// The state in which firedrill has put a node.
#[derive(Debug, Default, Clone)]
pub(super) struct State {
    /// The last established life. `None` before the first start.
    pub life: Option<Life>,
    pub process: Option<Process>,
    /// The version of its last process.
    pub version: Version,
    /// How that starts. `None`: the node was never replaced.
    pub deployed: Option<Launch>,
    /// Whether the process has been ready.
    ready: bool,
    /// Whether firedrill is ending the process on purpose.
    is_exit_expected: Arc<AtomicBool>,
    /// The length of the log when the process started.
    log_from: u64,
    /// The processes that firedrill ended last.
    ended: Vec<Member>,
}

impl State {
    pub fn root(&self) -> Option<rustix::process::Pid> {
        self.process.as_ref().filter(|p| p.ended().is_none()).map(|p| p.pid)
    }
}

impl LocalNode {
    /// Changes the node's life, for example from running to paused. Idempotent. `can_start`: its links and its
    /// disk are healthy, so it can become ready.
    pub async fn set_life(&self, life: Life, can_start: bool) -> Result<(), TargetError> {
        let mut state = self.state.lock().await;
        // If a node could not become ready while it was cut off, wait for it after its links have healed.
        let waits = life == Life::Running && can_start && !state.ready;
        if state.life == Some(life) && !waits {
            return Ok(());
        }
        match life {
            Life::Running | Life::Paused => {
                self.start_or_resume(&mut state, life, can_start).await?
            }
            Life::Crashed | Life::Evicted | Life::Stopped | Life::Killed => {
                self.terminate(&mut state, life).await?;
            }
        }
        state.life = Some(life);
        Ok(())
    }

    /// Ends the process if it has another version. The next one starts with `launch`.
    pub async fn replace(&self, version: &Version, launch: Launch) -> Result<(), TargetError> {
        let mut state = self.state.lock().await;
        if state.version == *version {
            return Ok(());
        }
        // A start that failed leaves the earlier life, and perhaps a process.
        if state.life.is_some_and(Life::has_process) || state.root().is_some() {
            self.terminate(&mut state, Life::Stopped).await?;
            state.life = Some(Life::Stopped);
        }
        state.version = version.clone();
        state.deployed = Some(launch);
        Ok(())
    }

    /// How its last process was started.
    pub fn launch_of<'a>(&'a self, state: &'a State) -> &'a Launch {
        state.deployed.as_ref().unwrap_or(&self.launch)
    }

    /// Waits for a running node that could not become ready earlier. Its links must be healthy now.
    pub async fn await_pending_start(&self) -> Result<(), TargetError> {
        let mut state = self.state.lock().await;
        if state.life == Some(Life::Running) && !state.ready {
            self.await_ready(&mut state, true).await
        } else {
            Ok(())
        }
    }

    /// Describes how the node has ended by itself, or that it is not ready.
    pub async fn failure(&self) -> Option<String> {
        let state = self.state.lock().await;
        let exit = state.process.as_ref()?.ended();
        if state.is_exit_expected.load(Ordering::Acquire) || state.ready && exit.is_none() {
            return None;
        }
        let log = self.launch.log.clone();
        let log_end = log_end(&self.launch.log, state.log_from);
        Some(NodeError::Down { exit, log, log_end }.to_string())
    }

    /// Starts the process if it is down, and pauses or resumes it.
    async fn start_or_resume(
        &self,
        state: &mut State,
        life: Life,
        can_start: bool,
    ) -> Result<(), TargetError> {
        let was_down = !state.life.is_some_and(Life::has_process);
        // The process may already run after an interrupted start.
        if was_down && state.root().is_none() {
            self.start(state).await?;
        }
        let node = &self.launch.node;
        if life == Life::Paused {
            if was_down {
                self.await_ready(state, can_start).await?;
            }
            return process::pause(&self.roster, node).await.map_err(|e| self.failed(e));
        }
        process::resume(&self.roster, node).await.map_err(|e| self.failed(e))?;
        // Do not wait for a node that was ready before and died by itself.
        if state.ready { Ok(()) } else { self.await_ready(state, can_start).await }
    }

    async fn start(&self, state: &mut State) -> Result<(), TargetError> {
        self.check_not_ending()?;
        await_reaped(&state.ended).await;
        state.is_exit_expected = Arc::new(AtomicBool::new(false));
        state.ready = false;
        state.log_from = fs::metadata(&self.launch.log).map_or(0, |m| m.len());
        let process =
            self.spawner.launch(self.launch_of(state).clone()).await.map_err(|e| self.failed(e))?;
        self.roster.add(process.pid, &self.launch.node);
        self.listeners.set_phase(&self.launch.node, Phase::Starting);
        self.notice(NodeEventKind::Started);
        self.watch(process.clone(), state.is_exit_expected.clone());
        state.process = Some(process);
        Ok(())
    }

    /// Reports the end of the process when it happens.
    fn watch(&self, mut process: Process, is_exit_expected: Arc<AtomicBool>) {
        let notices = self.notices.clone();
        let node = self.launch.node.clone();
        let roster = self.roster.clone();
        let listeners = self.listeners.clone();
        runtime::spawn(async move {
            let exit = process.wait().await;
            listeners.update(&node);
            let cause = exit.to_string();
            let (kind, exit) = if is_exit_expected.load(Ordering::Acquire) {
                (NodeEventKind::Ended(cause), None)
            } else if is_in_background(&roster, &node, &exit).await {
                (NodeEventKind::Died(format!("{cause}: {IN_BACKGROUND}")), None)
            } else {
                (NodeEventKind::Died(cause), code_or_signal(&exit))
            };
            // The receiver may be gone.
            let _ = notices.send(Notice { at: Instant::now(), node, kind, exit });
        });
    }

    async fn await_ready(&self, state: &mut State, can_start: bool) -> Result<(), TargetError> {
        let node = &self.launch.node;
        let subject = match &self.ready {
            Some((port, address)) => format!("port `{port}` of node {node} at {address}"),
            None => format!("node {node}"),
        };
        wait::announce(subject, self.poll_ready(state, can_start)).await
    }

    async fn poll_ready(&self, state: &mut State, can_start: bool) -> Result<(), TargetError> {
        let started_at = Instant::now();
        let limit =
            if can_start { self.ready_timeout } else { self.ready_timeout.min(READY_WITH_FAULTS) };
        let mut pause = Duration::from_millis(1);
        loop {
            self.check_not_ending()?;
            if let Some(exit) = state.process.as_ref().and_then(Process::ended) {
                return Err(if is_in_background(&self.roster, &self.launch.node, &exit).await {
                    self.not_ready(state, NotReady::InBackground(exit))
                } else {
                    self.not_ready(state, NotReady::Exited(exit))
                });
            }
            let left = limit.saturating_sub(started_at.elapsed());
            let is_ready = match &self.ready {
                Some((_, address)) => {
                    let attempt = timeout(left, self.meter.probe(*address)).await;
                    attempt.is_ok_and(|result| result.map_err(wait::report).is_ok())
                }
                None => started_at.elapsed() >= READY_WITHOUT_PORT.min(limit),
            };
            if is_ready {
                state.ready = true;
                self.listeners.set_phase(&self.launch.node, Phase::Running);
                self.notice(NodeEventKind::Ready);
                return Ok(());
            }
            if left.is_zero() && !can_start {
                return Ok(()); // the proof measures whether the node is ready
            }
            if left.is_zero()
                && let Some((port, address)) = self.ready.clone()
            {
                return Err(
                    self.not_ready(state, NotReady::Timeout { port, address, timeout: limit })
                );
            }
            sleep(pause.min(left)).await;
            pause = (pause * 2).min(Duration::from_millis(20));
        }
    }

    async fn terminate(&self, state: &mut State, life: Life) -> Result<(), TargetError> {
        state.is_exit_expected.store(true, Ordering::Release);
        let roster = &self.roster;
        let node = &self.launch.node;
        let root = state.root();
        state.ended = roster.with_members_of(node, |all| all).await;
        match life {
            Life::Evicted | Life::Stopped => {
                self.listeners.set_phase(node, Phase::Stopping);
                process::stop(roster, node, root, self.stop_timeout).await
            }
            _ => {
                self.listeners.set_phase(node, Phase::Killing);
                process::kill(roster, node, root).await
            }
        }
        .map_err(|e| self.failed(e))?;
        self.listeners.set_phase(node, Phase::Down);
        // Also wait until the process is reaped. Only then is its exit status known and its PID free.
        match state.process.as_mut() {
            Some(process) => timeout(REAP_LIMIT, process.wait())
                .await
                .map(drop)
                .map_err(|_| TargetError::of_node(node, NodeError::NoExitStatus)),
            None => Ok(()),
        }
    }

    fn check_not_ending(&self) -> Result<(), TargetError> {
        if self.ending.is_cancelled() {
            Err(TargetError::of_node(&self.launch.node, NodeError::RunEnding))
        } else {
            Ok(())
        }
    }

    fn notice(&self, kind: NodeEventKind) {
        let node = self.launch.node.clone();
        let _ = self.notices.send(Notice { at: Instant::now(), node, kind, exit: None });
    }

    fn failed(&self, error: ProcessError) -> TargetError {
        TargetError::of_node(&self.launch.node, error)
    }

    fn not_ready(&self, state: &State, cause: NotReady) -> TargetError {
        let command = self.launch_of(state).argv.join(" ");
        let log = self.launch.log.clone();
        let log_end = log_end(&log, state.log_from);
        TargetError::of_node(
            &self.launch.node,
            NodeError::NotReady { command, cause, log, log_end },
        )
    }
}

fn code_or_signal(exit: &process::ProcessExit) -> Option<Exit> {
    let process::ProcessExit::Status(status) = exit else { return None };
    status.code().map(Exit::Code).or(status.signal().map(Exit::Signal))
}

/// Whether a process that ended left children behind, as a daemon does.
async fn is_in_background(
    roster: &Arc<Roster>,
    node: &NodeId,
    exit: &process::ProcessExit,
) -> bool {
    exit.is_success() && roster.with_members_of(node, |all| !all.is_empty()).await
}

/// Waits until the parents of these processes have reaped them. Until then their PIDs are in use, and a server that
/// finds its old PID in a lock file (PostgreSQL's postmaster.pid) assumes that it is already running.
async fn await_reaped(ended: &[Member]) {
    let until = Instant::now() + REAP_LIMIT;
    while ended.iter().any(Member::exists) && Instant::now() < until {
        sleep(Duration::from_millis(10)).await;
    }
}

/// Returns the last lines that were written to a log after offset `from`, indented.
fn log_end(log: &Path, from: u64) -> String {
    const BYTES_MAX: u64 = 4096;
    let mut bytes = Vec::new();
    if let Ok(mut file) = firedrill_host::open_files::with_reserve(|| fs::File::open(log)) {
        let length = file.metadata().map_or(0, |m| m.len());
        let start = from.max(length.saturating_sub(BYTES_MAX));
        // A log that cannot be read is shown as empty.
        let _ = file
            .seek(SeekFrom::Start(start))
            .and_then(|_| file.take(BYTES_MAX).read_to_end(&mut bytes));
    }
    let text = String::from_utf8_lossy(&bytes);
    let lines: Vec<String> = text.lines().map(|line| format!("  {line}")).collect();
    lines.get(lines.len().saturating_sub(LOG_LINES)..).unwrap_or_default().join("\n")
}
