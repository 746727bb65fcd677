//! The errors of the `exec` client.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use firedrill_core::wait::advice;
use firedrill_record::inventory::NodeId;

/// An error that only the `exec` client has.
#[derive(Debug, Clone, thiserror::Error)]
pub enum ExecError {
    #[error("the command is empty: give a program and its arguments")]
    EmptyCommand,
    #[error("a child process can only be started in the async runtime")]
    NoRuntime,
    #[error("cannot start `{program}`: {error}{}", start_remedy(.error))]
    Start { program: String, error: Arc<io::Error> },
    #[error("`{program}` has no standard input, output or error")]
    NoPipes { program: String },
    #[error("an earlier request timed out")]
    EarlierTimeout,
    #[error("no answer within {}", humantime::format_duration(*.0))]
    Timeout(Duration),
    #[error("the client did not read the request within {}", humantime::format_duration(*.0))]
    NotRead(Duration),
    #[error("the client did not answer a ping within {}", humantime::format_duration(*.0))]
    Hung(Duration),
    #[error("response to request {0}, which was not sent or was already answered")]
    UnexpectedId(u64),
    #[error("`{command}` chose version {version} of the protocol; expected 1 or 2")]
    UnknownVersion { command: String, version: u32 },
    #[error("the model `messages` needs version 2 of the protocol, which `{0}` did not choose")]
    NeedsVersion2(String),
    #[error("cannot read the response: {0}")]
    Read(String),
    #[error("the client exited with code {0}")]
    Exited(i32),
    #[error("the client was killed by signal {0}")]
    Killed(i32),
    #[error("the client ended")]
    Ended,
    #[error("the client closed its standard output")]
    ClosedOutput,
    #[error("invalid response: {message}: `{line}`")]
    InvalidResponse { message: String, line: String },
    #[error("response to request {found}, expected {expected}")]
    WrongId { found: u64, expected: u64 },
    #[error(
        "expected exactly one of ok, fail, unknown, leader, standings, texts, unsupported: `{line}`"
    )]
    NotOneResult { line: String },
    #[error("the response does not match the request: `{line}`")]
    Mismatch { line: String },
    #[error("`{command}` names `{member}` in `members`; expected names of `endpoints`")]
    UnknownMember { command: String, member: NodeId },
    #[error("unexpected response of `{command}` to `prepare`: {response}")]
    UnexpectedPrepareResponse { command: String, response: String },
    #[error("`{command}` failed to prepare: {reason}")]
    NotPrepared { command: String, reason: String },
    /// `output`: the line of its standard error that is most likely the cause.
    #[error(
        "`{command}` failed to prepare: {error} (see its log){}{}",
        .output.as_ref().map(|line| format!("; it wrote `{line}`")).unwrap_or_default(),
        if let ExecError::Timeout(limit) = &**.error { advice(limit) } else { String::new() }
    )]
    Prepare { command: String, error: Box<ExecError>, output: Option<String> },
}

fn start_remedy(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::NotFound => "; is it installed, and in PATH or given with its path?",
        io::ErrorKind::PermissionDenied => "; is it executable?",
        _ => "",
    }
}
