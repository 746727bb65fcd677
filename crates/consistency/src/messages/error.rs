//! Errors in the histories of logs.

use thiserror::Error;

use crate::foreign::LineError;

/// Why a history of logs cannot be read.
#[derive(Debug, Error)]
pub(super) enum ReadError {
    #[error(transparent)]
    Io(#[from] std::io::Error),

    // Jepsen's events.
    #[error("no operation: expected a map with :type and :process")]
    MissingProcess,
    #[error("a :process that is not a number of 0 or more")]
    InvalidProcess,
    #[error("expected a map with :type :invoke, :ok, :fail or :info")]
    InvalidEventType,
    #[error("process {process} invokes before its operation of line {line} has ended")]
    InvocationOverlaps { process: u32, line: usize },
    #[error("process {process} ends an operation that it never invoked")]
    CompletionWithoutInvocation { process: u32 },
    #[error(
        "unknown :f :{f}; known: send, poll, txn, assign, subscribe, crash, \
         debug-topic-partitions"
    )]
    UnknownFunction { f: String },
    #[error("expected [:send log message] or [:poll]")]
    InvalidStep,
    #[error("expected a vector of what was polled of a log")]
    InvalidPollAnswer,
    #[error("expected a pair of an offset and a message")]
    InvalidPair,
    #[error("an offset below 0")]
    NegativeOffset,
    #[error("an offset that is not a number")]
    InvalidOffset,
    #[error("a log or message that is no plain value")]
    InvalidName,

    // JSON lines.
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error("`s` is {status:?}: expected ok, fail or info")]
    UnknownStatus { status: String },
    #[error("unknown `f` {f:?}; known: append, read, poll")]
    UnknownLineFunction { f: String },
    #[error("it ends (`t1`) before it begins (`t0`)")]
    ReturnBeforeCall,
    #[error("an append without its value `v`")]
    AppendWithoutValue,
    #[error("a read without its first offset `from`")]
    ReadWithoutOffset,
    #[error("a read of pairs: expected values in `vs`")]
    ReadWithPairs,
    #[error("a poll without offsets: expected pairs in `vs`")]
    PollWithoutOffsets,
}

impl ReadError {
    /// Adds the line to the error.
    pub(super) fn at_line(self, line: usize) -> LineError {
        LineError { line, why: self.to_string() }
    }
}

/// An operation that the check for linearizability cannot judge.
#[derive(Debug, Error)]
#[error(
    "line {line}: expected `append` or `read`: a poll may return only some of the messages, so \
     the check cannot tell whether it is linearizable"
)]
pub(super) struct UnsupportedPoll {
    pub line: u32,
}
