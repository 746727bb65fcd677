//! The errors of this crate, and their messages.
//!
//! An error that crosses an agent's protocol is text on the wire. The runner receives it as `ControlError::Remote`.
//! Messages contain their cause, so the fields are named `cause` and are not a [`source`](std::error::Error::source).

#[cfg(feature = "agents")]
mod clock;
mod command;
#[cfg(feature = "agents")]
mod control;
#[cfg(feature = "agents")]
mod disks;
#[cfg(feature = "agents")]
mod network;
#[cfg(feature = "agents")]
mod node_process;
mod tree;

use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

pub use command::CommandError;
pub use tree::TreeError;
#[cfg(feature = "agents")]
pub use {
    clock::{ClockError, VdsoError},
    control::{ControlError, UPGRADE},
    node_process::CgroupError,
};
#[cfg(feature = "agents")]
pub(crate) use {
    clock::{PatchError, SkewError},
    disks::{DriveError, MissingRequirement},
    network::{DnsError, NetemError, NetworkError},
    node_process::{DiskError, OrderError, ReadRateError, StressError, TraceError},
};

/// An operation on a node that failed.
#[derive(Debug, thiserror::Error)]
pub enum AgentError {
    /// A process could not be started.
    #[error("cannot start `{command}`: {cause}")]
    Launch {
        /// The program, as in the scenario.
        command: String,
        /// Why it did not start.
        cause: LaunchError,
    },
    /// Processes did not react to a signal.
    #[error("{state} after {after:?}: processes {}", comma_separated(pids))]
    Signal {
        /// The state in which they remain.
        state: StuckState,
        /// Time waited.
        after: Duration,
        /// The process IDs.
        pids: Vec<i32>,
    },
    /// The proxy could not listen on an address.
    #[error("cannot listen on {address}: {cause}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The error from the system.
        cause: io::Error,
    },
    /// The kernel rejects or lacks something that an agent needs.
    #[error("cannot {operation}: {cause}")]
    Kernel {
        /// What the agent tried.
        operation: KernelOperation,
        /// The error from the system.
        cause: io::Error,
    },
}

fn comma_separated(pids: &[i32]) -> String {
    pids.iter().map(i32::to_string).collect::<Vec<_>>().join(", ")
}

/// The state of a process that did not react to a signal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum StuckState {
    /// It did not end.
    #[error("still alive")]
    Alive,
    /// It did not stop.
    #[error("not stopped")]
    Running,
    /// It did not resume.
    #[error("still stopped")]
    Stopped,
}

/// What an agent needs from the kernel when it starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum KernelOperation {
    /// A handler for SIGTERM.
    #[error("hear signals")]
    HandleSignals,
    /// A socket that sends probes.
    #[error("open a socket for probes")]
    OpenProbeSocket,
    /// A socket that echoes probes.
    #[error("listen for probes")]
    ListenForProbes,
    /// A socket that accepts TCP connections.
    #[error("listen for connects")]
    ListenForConnects,
    /// The addresses of the network namespace.
    #[error("list the addresses of this network namespace")]
    ListAddresses,
    /// The removal of a killed agent's devices.
    #[error("remove the devices that an earlier agent left here")]
    RemoveDevices,
    /// Exclusive use of the agent's tables.
    #[error(
        "claim the packet filter (requires NET_ADMIN, and no other firedrill agent in this \
         network namespace)"
    )]
    ClaimPacketFilter,
    /// The packet filter itself.
    #[error("use nf_tables (requires Linux 5.12 or newer, with NF_TABLES_INET)")]
    UseNfTables,
    /// The route that loses packets.
    #[error("route packets by their mark (requires IP_MULTIPLE_TABLES)")]
    AddRoute,
}

#[cfg(feature = "agents")]
impl KernelOperation {
    /// Returns the error for a failure of this operation.
    pub(crate) fn error(self, cause: io::Error) -> AgentError {
        AgentError::Kernel { operation: self, cause }
    }
}

/// Why an agent cannot read a line of its input.
#[cfg(feature = "agents")]
#[derive(Debug, thiserror::Error)]
pub(crate) enum RequestError {
    #[error("invalid request: {0}")]
    Invalid(serde_json::Error),
    #[error("the line is longer than {0} bytes")]
    TooLong(usize),
}

/// Why a node's process or a user's command did not start.
#[derive(Debug, thiserror::Error)]
pub enum LaunchError {
    /// The argument list is empty.
    #[error("the command is empty")]
    EmptyCommand,
    /// The program's name is empty.
    #[error("the command is empty; name a program")]
    EmptyProgram,
    /// The program is a path, and no file is there.
    #[error(
        "the file does not exist; paths are relative to the folder in which firedrill was started"
    )]
    NoSuchFile,
    /// The program is a name, and no folder of `PATH` has it.
    #[error("the program is not in PATH; install it, or give its full path")]
    NotInPath,
    /// The log file could not be opened.
    #[error("its log {}: {cause}", path.display())]
    OpenLog {
        /// The log file.
        path: PathBuf,
        /// The error from the system.
        cause: io::Error,
    },
    /// The log's file descriptor could not be duplicated for standard error.
    #[error("its log: {0}")]
    DuplicateLog(io::Error),
    /// The guard could not be started.
    #[error("its guard {}: {cause}", path.display())]
    Guard {
        /// The guard's executable.
        path: PathBuf,
        /// The error from the system.
        cause: io::Error,
    },
    /// The thread that reaps the process could not be started.
    #[error("cannot start the thread that waits for it: {0}")]
    WaitThread(io::Error),
    /// The spawner's thread no longer runs.
    #[error("the thread that starts processes has ended")]
    SpawnerEnded,
    /// The task that runs a command panicked or was cancelled.
    #[error("{0}")]
    Task(tokio::task::JoinError),
    /// A system call failed.
    #[error("{0}")]
    System(io::Error),
}
