//! The errors of this crate. Messages contain their cause, so the fields are named `cause` and are not a
//! [`source`](std::error::Error::source).

mod command;
mod tree;

use std::io;
use std::path::PathBuf;
use std::time::Duration;

pub use command::CommandError;
pub use tree::TreeError;

/// An operation on the processes of a node that failed.
#[derive(Debug, thiserror::Error)]
pub enum ProcessError {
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
