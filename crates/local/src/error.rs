//! The errors of this crate.

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use firedrill_agent::AgentError;
use firedrill_host::process::ProcessExit;
use firedrill_platform::TargetError;
use firedrill_record::inventory::NodeId;

/// Why the target cannot start.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("no nodes are defined; name at least one")]
    NoNodes,
    #[error("expected at most {limit} nodes, found {found}")]
    TooManyNodes { limit: usize, found: usize },
    #[error("two nodes have the same name")]
    DuplicateNode,
    #[error("invalid name for a node, `{0}`: use letters, digits, `-`, `_` and `.`")]
    InvalidName(NodeId),
    #[error("expected at most {limit} ports, all with different names")]
    InvalidPorts { limit: usize },
    #[error("the nodes' command is empty; name a program")]
    EmptyCommand,
    #[error("the ready port `{port}` is not one of the ports: {}", ports.join(", "))]
    UnknownReadyPort { port: String, ports: Vec<String> },
    #[error("the secret {0} was not resolved")]
    UnresolvedSecret(String),
    #[error("the nodes are already started")]
    AlreadyStarted,
    #[error("cannot start a thread: {0}")]
    Thread(io::Error),
    #[error(
        "found no free loopback addresses after {attempts} attempts: {last}; check that \
         127.0.0.0/8 is available, and that the limit of open files is high enough (`ulimit -n`)"
    )]
    NoAddresses { attempts: usize, last: Box<Error> },
    #[error("{address}: {source}")]
    Occupied { address: SocketAddr, source: io::Error },
    #[error(transparent)]
    Proxy(AgentError),
    #[cfg(not(feature = "agents"))]
    #[error("this firedrill was built without its agents: build it with `cargo build --release`")]
    NoDiskAgent,
}

impl From<Error> for TargetError {
    fn from(error: Error) -> TargetError {
        TargetError::platform(error)
    }
}

/// Why a node does not start or end.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NodeError {
    #[error("cannot create its folder {}: {source}", path.display())]
    Folder { path: PathBuf, source: io::Error },
    #[error(
        "cannot find `{0}`, the program of its new version; paths are relative to the current \
         folder"
    )]
    NoProgram(String),
    #[error("the run is ending")]
    RunEnding,
    #[error("its process ended, but its exit status cannot be read")]
    NoExitStatus,
    /// `log_end`: the last lines of its log, indented.
    #[error("`{command}` {cause}; {}", describe_log(log, log_end))]
    NotReady { command: String, cause: NotReady, log: PathBuf, log_end: String },
    /// `exit` is `None` if its process runs.
    #[error(
        "{}; {}",
        exit.as_ref().map_or("it did not become ready".into(), |exit| format!("it ended ({exit})")),
        describe_log(log, log_end)
    )]
    Down { exit: Option<ProcessExit>, log: PathBuf, log_end: String },
}

/// Why a node's process is not ready, with the remedy.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NotReady {
    #[error("ended ({0}) before it was ready; check its output, and correct its command")]
    Exited(ProcessExit),
    #[error("ended ({0}) before it was ready; {IN_BACKGROUND}")]
    InBackground(ProcessExit),
    #[error(
        "is running, but did not accept a connection on its port `{port}` ({address}) within \
         {timeout:?}; configure it to listen on {{listen.{port}}}, or write `ports: []` if \
         it has none{}",
        firedrill_core::wait::advice(.timeout)
    )]
    Timeout { port: String, address: SocketAddr, timeout: Duration },
}

pub(crate) const IN_BACKGROUND: &str =
    "the server put itself into the background: run it in the foreground";

fn describe_log(log: &std::path::Path, end: &str) -> String {
    match end {
        "" => format!("its log {} is empty", log.display()),
        end => format!("the end of its log {}:\n{end}", log.display()),
    }
}
