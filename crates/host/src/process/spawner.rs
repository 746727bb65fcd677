//! Starts the processes of all nodes from one thread, which lives as long as the spawner. Their death signal arrives
//! when this thread ends, so dropping the last spawner also ends every node.

use std::collections::BTreeMap;
use std::fmt;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::{Child, ExitStatus, Stdio};
use std::sync::{Arc, mpsc};
use std::thread;

use rustix::process::{Pid, Signal, kill_process};
use tokio::sync::{oneshot, watch};

use super::{NODE, RUN, guard::guarded};
use crate::open_files::with_reserve;
use crate::{LaunchError, ProcessError};
use firedrill_core::secret::files;
use firedrill_record::inventory::NodeId;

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
    exit: watch::Receiver<Option<ProcessExit>>,
}

impl Process {
    /// Returns how the process ended; `None` while it runs.
    pub fn ended(&self) -> Option<ProcessExit> {
        self.exit.borrow().clone()
    }
    /// Waits until the process ends, and returns how. Cancel-safe.
    pub async fn wait(&mut self) -> ProcessExit {
        let exit = self.exit.wait_for(Option::is_some).await;
        exit.ok().and_then(|exit| exit.clone()).unwrap_or(ProcessExit::Unknown(None))
    }
}

/// How a process ended. Displays as `exit code 1` or `signal 9`.
#[derive(Debug, Clone)]
pub enum ProcessExit {
    /// The kernel reported this status.
    Status(ExitStatus),
    /// The wait for the process failed, or its thread ended without a result.
    Unknown(Option<Arc<io::Error>>),
}

impl ProcessExit {
    /// Returns true if the exit code is 0.
    pub fn is_success(&self) -> bool {
        matches!(self, ProcessExit::Status(status) if status.success())
    }
}

impl fmt::Display for ProcessExit {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        match self {
            ProcessExit::Status(status) => match (status.code(), status.signal()) {
                (Some(code), _) => write!(f, "exit code {code}"),
                (_, Some(signal)) => write!(f, "signal {signal}"),
                _ => status.fmt(f),
            },
            ProcessExit::Unknown(Some(cause)) => write!(f, "unknown exit status: {cause}"),
            ProcessExit::Unknown(None) => f.write_str("unknown exit status"),
        }
    }
}

type Request = (Launch, oneshot::Sender<Result<Process, ProcessError>>);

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
    pub async fn launch(&self, launch: Launch) -> Result<Process, ProcessError> {
        let gone = || ProcessError::Launch {
            command: "firedrill guard".into(),
            cause: LaunchError::SpawnerEnded,
        };
        let (reply, answer) = oneshot::channel();
        self.requests.send((launch, reply)).map_err(|_| gone())?;
        answer.await.map_err(|_| gone())?
    }
}

fn spawn(launch: &Launch) -> Result<Process, ProcessError> {
    let program = launch.argv.first().map(String::as_str).unwrap_or_default();
    let failed = |cause| ProcessError::Launch { command: program.to_string(), cause };
    let mut command = guarded(&launch.guard, &launch.argv).map_err(failed)?;
    let log = with_reserve(|| files::options().create(true).append(true).open(&launch.log));
    let log =
        log.map_err(|cause| failed(LaunchError::OpenLog { path: launch.log.clone(), cause }))?;
    let error_log =
        with_reserve(|| log.try_clone()).map_err(|e| failed(LaunchError::DuplicateLog(e)))?;
    command
        .envs(&launch.env)
        .env(RUN, &launch.run)
        .env(NODE, launch.node.as_str())
        .stdin(Stdio::null())
        .stdout(log)
        .stderr(error_log);
    let child = with_reserve(|| command.spawn())
        .map_err(|cause| failed(LaunchError::Guard { path: launch.guard.clone(), cause }))?;
    reap_in_background(child, &launch.node).map_err(|e| failed(LaunchError::WaitThread(e)))
}

/// Starts a thread that waits for the process. The process is thus reaped as soon as it ends, without polling and on
/// any runtime.
fn reap_in_background(mut child: Child, node: &NodeId) -> io::Result<Process> {
    let pid = i32::try_from(child.id()).ok().and_then(Pid::from_raw);
    let pid = pid.ok_or_else(|| io::Error::other("its process ID is out of range"))?;
    let (sender, exit) = watch::channel(None);
    let wait = move || {
        let unknown = |e| ProcessExit::Unknown(Some(Arc::new(e)));
        sender.send_replace(Some(child.wait().map_or_else(unknown, ProcessExit::Status)));
    };
    thread::Builder::new().name(format!("wait {node}")).stack_size(128 << 10).spawn(wait)?;
    Ok(Process { pid, exit })
}
