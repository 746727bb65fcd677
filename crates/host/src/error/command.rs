//! Errors of the user's commands.

use std::process::ExitStatus;
use std::time::Duration;

use super::LaunchError;

/// Why a command did not succeed.
#[derive(Debug, thiserror::Error)]
pub enum CommandError {
    /// The command did not start.
    #[error("`{command}` could not be started: {cause}")]
    Start {
        /// The command line.
        command: String,
        /// Why it did not start.
        cause: LaunchError,
    },
    /// The command ended with a non-zero exit code or a signal.
    #[error("`{command}` {}", self.reason())]
    Failed {
        /// The command line.
        command: String,
        /// Exit code or signal.
        status: ExitStatus,
        /// The end of the command's output.
        tail: String,
    },
    /// The command exceeded its timeout and was killed.
    #[error("`{command}` was killed: it {}", self.reason())]
    TimedOut {
        /// The command line.
        command: String,
        /// The timeout.
        limit: Duration,
        /// The end of the command's output.
        tail: String,
    },
    /// The command wrote too much, and was killed.
    #[error("`{command}` wrote more than {} MiB, the limit for its output", limit >> 20)]
    TooMuchOutput {
        /// The command line.
        command: String,
        /// The limit in bytes.
        limit: u64,
    },
    /// The caller gave up, and the command was killed.
    #[error("stopped waiting for `{command}`")]
    Cancelled {
        /// The command line.
        command: String,
    },
}

impl CommandError {
    /// The message without the command line.
    pub fn reason(&self) -> String {
        let quoted =
            |tail: &str| if tail.is_empty() { String::new() } else { format!(":\n{tail}") };
        match self {
            CommandError::Start { cause, .. } => format!("could not be started: {cause}"),
            CommandError::Failed { status, tail, .. } => match status.code() {
                Some(code) => format!("ended with exit code {code}{}", quoted(tail)),
                None => format!("ended with {status}{}", quoted(tail)),
            },
            CommandError::TimedOut { limit, tail, .. } => {
                format!("took longer than {limit:?}{}", quoted(tail))
            }
            CommandError::TooMuchOutput { .. } => "wrote too much".into(),
            CommandError::Cancelled { .. } => "was not waited for".into(),
        }
    }
}
