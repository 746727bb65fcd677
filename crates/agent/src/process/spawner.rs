//! Starts the processes of all nodes from one thread, which lives as long as the spawner. Their death signal arrives
//! when this thread ends, so dropping the last spawner also ends every node.

use std::collections::BTreeMap;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::{Child, ExitStatus, Stdio};
use std::sync::mpsc;
use std::thread;

use rustix::process::{Pid, Signal, kill_process};
use tokio::sync::{oneshot, watch};

use super::{NODE, RUN, guard::guarded, stat};
use crate::AgentError;
use firedrill_check::inventory::NodeId;
use firedrill_core::secret::files;

/// A process to start.
#[derive(Debug, Clone)]
pub struct Launch {
    /// The firedrill executable, which runs as `firedrill guard -- argv...`.
    pub guard: PathBuf,
    /// Run ID, for the mark.
    pub run: String,
    /// Node name, for the mark.
    pub node: NodeId,
    /// Program and arguments.
    pub argv: Vec<String>,
    /// Variables to add to the runner's environment.
    pub env: BTreeMap<String, String>,
    /// File to which standard output and error are appended. Its folder must exist.
    pub log: PathBuf,
}

/// A started process. It is always reaped when it ends.
#[derive(Debug, Clone)]
pub struct Process {
    /// Process ID, which is also the ID of its session and process group.
    pub pid: Pid,
    /// Start time, as in [`super::Stat`].
    pub started: u64,
    exit: watch::Receiver<Option<String>>,
}

impl Process {
    /// Returns how the process ended (`exit code 1`, `signal 9`); `None` while it runs.
    pub fn ended(&self) -> Option<String> {
        self.exit.borrow().clone()
    }
    /// Waits until the process ends, and returns how. Cancel-safe.
    pub async fn wait(&mut self) -> String {
        match self.exit.wait_for(Option::is_some).await {
            Ok(how) => how.clone().unwrap_or_default(),
            Err(_) => "unknown exit status".to_string(),
        }
    }
}

type Request = (Launch, oneshot::Sender<Result<Process, AgentError>>);

/// The thread that starts processes.
#[derive(Debug, Clone)]
pub struct Spawner {
    requests: mpsc::Sender<Request>,
}

impl Spawner {
    /// Starts the thread. When the last clone of the spawner is dropped, the thread ends, and with it every process
    /// that it started.
    pub fn start() -> io::Result<Spawner> {
        let (requests, inbox) = mpsc::channel::<Request>();
        let serve = move || {
            for (launch, reply) in inbox {
                // If the caller has given up, before or during the start, no one else would end the process.
                if reply.is_closed() {
                    continue;
                }
                if let Err(Ok(unwanted)) = reply.send(spawn(&launch)) {
                    let _ = kill_process(unwanted.pid, Signal::KILL);
                }
            }
        };
        thread::Builder::new().name("spawner".into()).spawn(serve)?;
        Ok(Spawner { requests })
    }

    /// Starts a process; returns when its guard runs.
    pub async fn launch(&self, launch: Launch) -> Result<Process, AgentError> {
        let gone = || AgentError::Launch {
            command: "firedrill guard".into(),
            why: "the thread that starts processes has ended".into(),
        };
        let (reply, answer) = oneshot::channel();
        self.requests.send((launch, reply)).map_err(|_| gone())?;
        answer.await.map_err(|_| gone())?
    }
}

fn spawn(launch: &Launch) -> Result<Process, AgentError> {
    let program = launch.argv.first().map(String::as_str).unwrap_or_default();
    let failed = |why: String| AgentError::Launch { command: program.to_string(), why };
    let mut command = guarded(&launch.guard, &launch.argv).map_err(failed)?;
    let log = files::options().create(true).append(true).open(&launch.log);
    let log = log.map_err(|e| failed(format!("its log {}: {e}", launch.log.display())))?;
    let both = log.try_clone().map_err(|e| failed(format!("its log: {e}")))?;
    let child = command
        .envs(&launch.env)
        .env(RUN, &launch.run)
        .env(NODE, launch.node.as_str())
        .stdin(Stdio::null())
        .stdout(log)
        .stderr(both)
        .spawn()
        .map_err(|e| failed(format!("its guard {}: {e}", launch.guard.display())))?;
    watch_over(child, &launch.node)
        .map_err(|e| failed(format!("cannot start the thread that waits for it: {e}")))
}

/// Starts a thread that waits for the process. The process is thus reaped as soon as it ends, without polling and on
/// any runtime.
fn watch_over(mut child: Child, node: &NodeId) -> io::Result<Process> {
    let pid = i32::try_from(child.id()).ok().and_then(Pid::from_raw);
    let pid = pid.ok_or_else(|| io::Error::other("its process ID is out of range"))?;
    let started = stat(pid).map_or(0, |s| s.started);
    let (told, exit) = watch::channel(None);
    let wait = move || {
        let how = child.wait().map_or_else(|e| format!("unknown exit status: {e}"), in_words);
        told.send_replace(Some(how));
    };
    thread::Builder::new().name(format!("wait {node}")).stack_size(128 << 10).spawn(wait)?;
    Ok(Process { pid, started, exit })
}

fn in_words(status: ExitStatus) -> String {
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("exit code {code}"),
        (_, Some(signal)) => format!("signal {signal}"),
        _ => status.to_string(),
    }
}
