//! The errors of the store: why a node ends, and why a request fails.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use firedrill_record::history::Key;

/// The reason why a node could not start or continue.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// Invalid options.
    #[error(transparent)]
    Options(#[from] OptionsError),
    /// A port could not be opened.
    #[error("cannot listen on {address} for {callers}: {source}")]
    Listen {
        /// The address.
        address: String,
        /// `clients` or `peers`.
        callers: &'static str,
        /// The cause.
        source: io::Error,
    },
    /// The data folder cannot be used.
    #[error("data folder: {0}")]
    Data(#[from] DiskError),
    /// The consensus library or one of its tasks failed, usually because of a disk error.
    #[error("the node stopped: {0}")]
    Stopped(Box<dyn std::error::Error + Send + Sync>),
    /// The consensus library stopped without an error.
    #[error("the node stopped: the consensus ended")]
    ConsensusEnded,
}

impl StoreError {
    pub(crate) fn stopped(cause: impl std::error::Error + Send + Sync + 'static) -> StoreError {
        StoreError::Stopped(Box::new(cause))
    }
}

/// Options that are invalid or contradict each other. `members` lists the names of all members.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the message of each variant describes it")]
pub enum OptionsError {
    #[error("`{0}` is not NAME=HOST:PORT")]
    InvalidAddress(String),
    #[error("a member is named twice among {}", .members.join(", "))]
    DuplicateName { members: Vec<String> },
    #[error("two members share an address among {}", .members.join(", "))]
    DuplicateAddress { members: Vec<String> },
    #[error("--client-member names `{name}`; the members are {}", .members.join(", "))]
    UnknownClientMember { name: String, members: Vec<String> },
    #[error("--election-timeout is {}, at least 50ms", humantime::format_duration(*.0))]
    ElectionTimeoutTooShort(Duration),
    #[error("--name `{name}` is not a member; they are {}", .members.join(", "))]
    NotAMember { name: String, members: Vec<String> },
    #[error(transparent)]
    Consensus(Box<openraft::ConfigError>),
}

/// The data folder cannot be used.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the message of each variant describes it")]
pub enum DiskError {
    #[error("{path}: {source}", path = path.display())]
    Io { path: PathBuf, source: io::Error },
    #[error(
        "{path}: corrupt record at byte {offset}: {cause}; \
         restore the folder, or start this node with an empty one",
        path = path.display()
    )]
    Corrupt { path: PathBuf, offset: u64, cause: Corruption },
    #[error(
        "{path}: in use by another process; give each node a folder of its own",
        path = path.display()
    )]
    Locked { path: PathBuf },
}

/// Why a complete record in the data folder is invalid.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the message of each variant describes it")]
pub enum Corruption {
    #[error("no checksum")]
    NoChecksum,
    #[error("checksum {stored}, the bytes have {computed:08x}")]
    ChecksumMismatch { stored: String, computed: u32 },
    #[error(transparent)]
    InvalidRecord(serde_json::Error),
    #[error("entry {index} where entry {expected} belongs")]
    UnexpectedIndex { index: u64, expected: usize },
    #[error("not a vote: {0}")]
    InvalidVote(serde_json::Error),
}

/// Why a request did not take effect and never will.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("the line is longer than {max} bytes")]
    LineTooLong { max: usize },
    #[error(
        "not a request: expected {{\"client\", \"seq\", \"call\"}}, \
         {{\"client\", \"seq\", \"open\"}} or {{\"status\": true}}"
    )]
    NotARequest,
    #[error("expected `\"remove\": true`")]
    RemoveIsFalse,
    #[error("a status is not an operation")]
    NotAnOperation,
    #[error("not a read")]
    NotARead,
    #[error("this node has lost contact with the leader")]
    NoContact,
    #[error("the node is overloaded: the request waited too long for its turn")]
    Overloaded,
    #[error("counter {key} is {total}: adding {delta} overflows")]
    CounterOverflow { key: Key, total: i64, delta: i64 },
    #[error("there is no account {0}")]
    NoSuchAccount(Key),
    #[error("an amount is positive, not {0}")]
    AmountNotPositive(i64),
    #[error("account {account} has {balance}, less than {amount}")]
    InsufficientFunds { account: Key, balance: i64, amount: i64 },
}

/// Why a request may or may not have taken effect. Texts are errors of the consensus library.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum UnknownOutcome {
    #[error("the node is stopping")]
    Stopping,
    #[error("{0}")]
    ConsensusStopped(String),
    #[error("the leader lost its leadership before the commit: {0}")]
    LeadershipLost(String),
    #[error("not committed within {} s", .0.as_secs())]
    CommitTimeout(Duration),
    #[error("the leader changed in the middle")]
    LeaderChangedBetweenParts,
    #[error("the node was overloaded in the middle")]
    OverloadedBetweenParts,
    #[error("a later request of this client was applied before")]
    Superseded,
}

/// The errors that the store's storage and network return to the consensus library.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BackendError {
    #[error("the disk thread has stopped")]
    WriterStopped,
    #[error("this log is never purged (asked up to {0})")]
    PurgeUnsupported(u64),
    #[error("this store takes no snapshots")]
    SnapshotsUnsupported,
    #[error("no majority answers this leader")]
    NoQuorum,
    #[error("the answer to another question")]
    MismatchedResponse,
}
