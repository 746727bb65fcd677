//! Errors in the histories of objects. The readers add the line.

use thiserror::Error;

use super::recorded::Kind;

/// Why a history of objects cannot be read.
#[derive(Debug, Error)]
pub(super) enum ReadError {
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error("longer than {limit} bytes")]
    TextTooLong { limit: u64 },
    #[error("a line of more than {limit} bytes")]
    LineTooLong { limit: u64 },
    #[error("it is not UTF-8")]
    NotUtf8,

    // Calls and returns.
    #[error("expected `[NUMBER] call NAME` or `[NUMBER] return`")]
    NotCallOrReturn,
    #[error("{process} calls before its last call has returned")]
    CallOverlaps { process: u64 },
    #[error("{process} returns from what it never called")]
    ReturnWithoutCall { process: u64 },
    #[error("it returns something else than its call says")]
    ReturnContradictsCall,
    #[error(
        "`{name}` is none of the objects that are known here: atomic-stack, \
         atomic-priority-queue"
    )]
    UnknownObject { name: String },
    #[error("`{name}` without what it puts")]
    PutWithoutValue { name: String },
    #[error(
        "unknown call `{name}`; known: push, insert, add, put; pop, poll, remove, take; \
         peek, top"
    )]
    UnknownCall { name: String },

    // Intervals.
    #[error("the object is named a second time")]
    ObjectNamedTwice,
    #[error("expected `# OBJECT` first: stack, queue, priorityqueue, set, semaphore, rmw")]
    OperationBeforeObject,
    #[error("no object is named")]
    NoObject,
    #[error("an object that is not written so")]
    ObjectWithoutIntervals,
    #[error("expected a client, when it called and returned, and a call")]
    IncompleteClientInterval,
    #[error("expected a call, its value, and when it was called and returned")]
    IncompleteInterval,
    #[error("it returns at {returned}, before its call at {invoked}")]
    ReturnBeforeCall { invoked: u64, returned: u64 },
    #[error("`{field}` is not a whole number")]
    NotInteger { field: String },
    #[error("`{field}` is not a number of 0 or more")]
    NotUnsigned { field: String },
    #[error("-1 cannot be put in: it stands for nothing")]
    PutOfReservedValue,
    #[error(
        "unknown call `{name}`, or not its values; known: {put} VALUE, {take} VALUE, peek VALUE"
    )]
    UnknownContainerCall { name: String, put: &'static str, take: &'static str },
    #[error("unknown call `{name}`, or not its values; known: {known}")]
    UnknownIntervalCall { name: String, known: &'static str },

    // Events in EDN or JSON.
    #[error("expected a map with :type :invoke, :ok, :fail or :info")]
    InvalidEventType,
    #[error("an event without :process")]
    MissingProcess,
    #[error("process {process} invokes before its operation of line {line} has ended")]
    InvocationOverlaps { process: u64, line: usize },
    #[error("process {process} ends an operation that it never invoked")]
    CompletionWithoutInvocation { process: u64 },
    #[error("process {process} ends `{completed}`, but invoked `{invoked}`")]
    CompletionMismatch { process: u64, invoked: String, completed: String },
    #[error(
        "no lock (:acquire, :release), no set or counter (:add), no stack (:push), no priority \
         queue (:insert), and not several registers (:txn, or :read of a map)"
    )]
    UndetectedKind,
    #[error(
        "a {} is not read from EDN or JSON, but from lines under its name: `# OBJECT`",
        kind.name()
    )]
    KindWithoutEvents { kind: Kind },
    #[error("unknown :f `{f}`; known: {known}")]
    UnknownFunction { f: String, known: &'static str },
    #[error("an operation without :key")]
    MissingKey,
    #[error("`{f}` without :value")]
    MissingValue { f: String },
    #[error("`{f}` without a whole number in :value")]
    MissingAmount { f: String },
    #[error("a `contains` that answers neither true nor false")]
    InvalidContainsAnswer,
    #[error("a `read` that answers no elements")]
    InvalidSetAnswer,
    #[error("an `add-and-get` that answers no whole number")]
    InvalidSumAnswer,
    #[error("a `read` that answers no whole number")]
    InvalidCounterAnswer,
    #[error("a `get` that answers neither a text nor a number")]
    InvalidTextAnswer,
    #[error("expected accesses: [:r key value], [:w key value]")]
    InvalidAccess,
}

/// Why the `regular` checks cannot judge a history.
#[derive(Debug, Error)]
pub(super) enum RegularError {
    #[error("`regular` does not support a {}", kind.name())]
    UnsupportedObject { kind: Kind },
    #[error("line {line}: `regular` does not support this operation")]
    UnsupportedOperation { line: usize },
}
