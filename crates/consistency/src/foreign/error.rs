//! The errors of the readers of histories, and the fields that a reader ignores.

use std::path::Path;
use std::{fmt, io};

use firedrill_record::history::{Process, message};

/// A field that was ignored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unused {
    /// The line, from 1.
    pub line: usize,
    /// The name of the field.
    pub field: String,
}

impl fmt::Display for Unused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: the field `{}` is not used", self.line, message::sanitize(&self.field))
    }
}

/// An error in the text of a history, with its line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LineError {
    /// The line, from 1.
    pub line: usize,
    /// The reason.
    pub why: String,
}

impl fmt::Display for LineError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.line, self.why)
    }
}

/// A history that cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum ForeignError {
    /// The text is not a valid history.
    #[error("{file}:{line}: {why}")]
    Text {
        /// The file.
        file: String,
        /// The line, from 1.
        line: usize,
        /// The reason.
        why: String,
    },
    /// An I/O error.
    #[error("{file}: {why}")]
    File {
        /// The file.
        file: String,
        /// The cause.
        why: io::Error,
    },
}

impl ForeignError {
    pub(super) fn text(path: &Path, LineError { line, why }: LineError) -> ForeignError {
        ForeignError::Text { file: path.display().to_string(), line, why: message::sanitize(&why) }
    }

    pub(super) fn file(path: &Path, why: io::Error) -> ForeignError {
        ForeignError::File { file: path.display().to_string(), why }
    }
}

/// Why the text of a history is invalid. Callers of the library receive the sentence, in a [`LineError`] or an
/// [`io::Error`].
#[derive(Debug, thiserror::Error)]
#[doc(hidden)]
pub enum Malformed {
    // Files.
    #[error(transparent)]
    Io(io::Error),
    #[error("it is empty")]
    Empty,
    #[error("it is not UTF-8")]
    NotUtf8,
    #[error("neither JSON lines, nor EDN, nor calls and returns: say which with --format")]
    UnknownOperationFormat,
    #[error("neither JSON lines, nor Jepsen's EDN or JSON, nor sessions, nor calls")]
    UnknownTransactionFormat,

    // Syntax of EDN and JSON.
    #[error("{}", message::from_json(.0))]
    Json(serde_json::Error),
    #[error("nested more than {max} deep")]
    TooDeep { max: usize },
    #[error("expected `{}`, found `{}`", char::from(*.expected), char::from(*.found))]
    MismatchedBracket { expected: u8, found: u8 },
    #[error("it ends before `{}`", char::from(*.0))]
    MissingBracket(u8),
    #[error("a bracket that opens nowhere")]
    UnopenedBracket,
    #[error("something behind the end of the history")]
    TrailingText,
    #[error("a map with a key that has no value")]
    KeyWithoutValue,
    #[error("a text without its end")]
    UnterminatedString,
    #[error("a character that begins nothing")]
    UnexpectedCharacter,
    #[error("a text that is not UTF-8")]
    StringNotUtf8,
    #[error("a word that is not UTF-8")]
    AtomNotUtf8,
    #[error("`#_` before a tag")]
    DiscardedTag,
    #[error("a value is missing before a bracket that closes")]
    MissingValue,
    #[error("it ends before a value")]
    EndBeforeValue,
    #[error("it ends within brackets")]
    EndInBrackets,
    #[error("expected the name of a field")]
    ExpectedFieldName,

    // Times, outcomes and processes.
    #[error("it returns at {returned}, before its call at {invoked}")]
    ReturnBeforeCall { invoked: i128, returned: i128 },
    #[error("unknown `s`: `{0}`; known: ok, fail, info")]
    UnknownStatus(String),
    #[error("a :process that is not a number of 0 or more")]
    InvalidProcess,
    #[error("index {index} after {previous}: the events are not in their order")]
    UnsortedEvents { index: i64, previous: i64 },

    // Calls and returns.
    #[error("a history of `{object}`, which is not a queue")]
    NotAQueue { object: String },
    #[error("expected `[NUMBER] call NAME` or `[NUMBER] return`")]
    ExpectedCallOrReturn,
    #[error("{process} calls before its last call has returned")]
    OverlappingCall { process: Process },
    #[error("{process} returns from what it never called")]
    ReturnWithoutCall { process: Process },

    // Jepsen's operations.
    #[error("process {process} invokes before its operation of line {line} has ended")]
    OverlappingInvocation { process: Process, line: usize },
    #[error("process {process} ends an operation that it never invoked")]
    CompletionWithoutInvocation { process: Process },
    #[error("no operation: expected a map with :type :invoke, :ok, :fail or :info")]
    NotAnOperation,
    #[error("an operation without :process")]
    OperationWithoutProcess,
    #[error(
        "unknown :f :{0}; known: read, write, cas, acquire, release, \
         enqueue, dequeue, drain, transfer"
    )]
    UnknownJepsenFunction(String),
    #[error("a :drain that answers no elements")]
    DrainWithoutElements,
    #[error("a :drain of unknown outcome: it may have taken anything")]
    DrainOfUnknownOutcome,
    #[error("expected a pair of a key and a value")]
    ExpectedKeyAndValue,
    #[error("expected [from to] as the value of a :cas")]
    InvalidCas,
    #[error("expected {{:from :to :amount}} as the value of a :transfer")]
    InvalidTransfer,
    #[error("a balance that is not a whole number")]
    InvalidBalance,

    // Operations as JSON lines.
    #[error("unknown `f`: `{0}`; known: r, w, cas, enq, deq")]
    UnknownFunction(String),
    #[error("`{function}` without `{field}`")]
    MissingArgument { function: String, field: &'static str },
    #[error("`{status}` without an end (`t1`)")]
    OperationWithoutEnd { status: String },

    // Jepsen's transactions.
    #[error("expected an event: a map with :type, :process and :value")]
    ExpectedEvent,
    #[error("it ends within an event")]
    EndInEvent,
    #[error("unknown :type :{0}")]
    UnknownEventType(String),
    #[error("no event: expected a map with :type :invoke, :ok, :fail or :info")]
    EventWithoutType,
    #[error("an event without :process")]
    EventWithoutProcess,
    #[error("an event with :process, after one without")]
    UnexpectedProcess,
    #[error("an event without micro-operations as its :value")]
    EventWithoutMicroOperations,
    #[error("process {process} has {max} transactions open")]
    TooManyOpenTransactions { process: Process, max: usize },
    #[error("process {process} ends a transaction in line {line} that it never invoked")]
    TransactionNotInvoked { process: Process, line: usize },

    // Transactions as JSON lines.
    #[error("expected a transaction: {{\"p\", \"t0\", \"t1\", \"s\", \"txn\"}}")]
    ExpectedTransaction,
    #[error("it ends within a transaction")]
    EndInTransaction,
    #[error("a `{0}` that is none")]
    InvalidField(String),
    #[error("a transaction without `p`, `t0` or `s`, each from 0 on")]
    IncompleteTransaction,
    #[error("a transaction without `txn`")]
    TransactionWithoutSteps,
    #[error("it has ended, but without an end (`t1`)")]
    TransactionWithoutEnd,

    // Micro-operations.
    #[error("a `}}` closes micro-operations")]
    BraceAfterMicroOperations,
    #[error("it ends within micro-operations")]
    EndInMicroOperations,
    #[error("expected a micro-operation: [f key value]")]
    ExpectedMicroOperation,
    #[error("more micro-operations than a history may have")]
    TooManyMicroOperations,
    #[error("expected the name of a micro-operation: append, w or r")]
    ExpectedMicroOperationName,
    #[error("unknown micro-operation `{0}`; known: append, w, r")]
    UnknownMicroOperation(String),
    #[error("expected a key that is a number, a keyword or a text")]
    InvalidKey,
    #[error("it ends within a micro-operation")]
    EndInMicroOperation,
    #[error("`{function}` without a value that is an atom")]
    ValueNotAtom { function: String },
    #[error("a micro-operation has three parts: [f key value]")]
    MicroOperationTooLong,
    #[error("it ends within a list")]
    EndInList,
    #[error("a list holds atoms only")]
    ElementNotAtom,
    #[error("a list of {len} elements is longer than one may be")]
    ListTooLong { len: usize },

    // Transactions as sessions or calls.
    #[error("expected `w KEY VALUE`, `r KEY VALUE`, or a line of `-` or `=`")]
    ExpectedSessionLine,
    #[error("expected `w(KEY,VALUE,SESSION,TRANSACTION)` or the same with `r`")]
    ExpectedTransactionCall,
    #[error("expected `w` or `r`")]
    ExpectedWriteOrRead,
    #[error("transaction {id} of session {session} goes on after another")]
    InterleavedTransaction { id: i64, session: i64 },
    #[error("session {0} is not a number of 0 or more")]
    InvalidSession(i64),
}

impl Malformed {
    /// Adds the line, from 1.
    #[doc(hidden)]
    pub fn at(self, line: usize) -> LineError {
        LineError { line, why: self.to_string() }
    }
}

/// Creates the error for an unknown format. `problem` applies unless the text, which begins with `start`, is empty.
#[doc(hidden)]
pub fn unknown_format(start: &[u8], problem: impl fmt::Display) -> LineError {
    if start.trim_ascii().is_empty() {
        Malformed::Empty.at(1)
    } else {
        LineError { line: 1, why: problem.to_string() }
    }
}

/// Checks that an operation does not end before it starts, if both times are known. A time of -1 is unknown.
#[doc(hidden)]
pub fn check_times(start: Option<i64>, end: Option<i64>) -> Result<(), Malformed> {
    match start.zip(end) {
        Some((start, end)) if (0..start).contains(&end) => {
            Err(Malformed::ReturnBeforeCall { invoked: start.into(), returned: end.into() })
        }
        _ => Ok(()),
    }
}
