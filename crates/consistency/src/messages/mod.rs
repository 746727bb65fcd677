//! Checks recorded message logs, such as Kafka's: each acknowledged message is read once, in the same order by all
//! clients. The anomalies are those of Jepsen's workload `jepsen.tests.kafka`, except for cycles of transactions.
//! Its source has the definitions; the reports on Redpanda and Kafka at jepsen.io describe its findings.
//!
//! Offsets need not be dense. The *places* of a log are the offsets that appear in a read or in a send that took
//! effect. A send took effect if it was acknowledged, or if its outcome is unknown and any message of the same
//! operation was read.
//!
//! - `lost-write`: a message was sent but never read, although a message at the same or a later place was read.
//! - `aborted-read`: a message was read although its send failed.
//! - `phantom`: a message was read but never sent to this log.
//! - `precommitted-read`: an operation read a message that it sent itself.
//! - `inconsistent-offsets`: several messages are at one place.
//! - `duplicate`: one message is at several places.
//! - `realtime-reorder`: a message precedes another process's message in the log, although its send began after the
//!   other one was acknowledged.
//! - `nonmonotonic-send`: the first message that an operation sends to a log does not follow the last one from the
//!   previous operation of the same process. `int-nonmonotonic-send`: the same for two consecutive messages of one
//!   operation.
//! - `poll-skip`: there is a place between the last message that a process polled from a log in one operation, and
//!   the first one in its next operation. `int-poll-skip`: the same for two consecutive messages of one operation.
//! - `nonmonotonic-poll`, `int-nonmonotonic-poll`: the second of these messages does not follow the first one.
//! - `unseen`: a message was acknowledged but never read, and neither was any message at the same or a later place.
//!   This is reported, but does not count as a violation.
//!
//! A process that assigns logs to itself continues at its position in the logs that it already had. In other logs,
//! it may start anywhere; after a crash or with a restart from the beginning, in all logs. The same applies to a log
//! that was reassigned during an operation. A process that subscribes may lose a log and get it back. Therefore,
//! `poll-skip` and `nonmonotonic-poll` between its operations are reported, but do not count as violations, as in
//! Jepsen. The order of a process's sends is checked regardless of the logs that it polls (Jepsen forgets this order
//! for logs that the process stops polling). If the offset of a send is unknown, the offset at which the message was
//! read is used. A client that requests an offset reads from there, regardless of its earlier reads.
//!
//! The messages to a log must be unique, otherwise the history is undecided. It is also undecided if no message was
//! read.
//!
//! Time: O(n log n) for `n` messages sent and read. Memory: about 150 bytes for each message, in addition to the
//! history.

mod cases;
mod error;
mod finding;
mod history;
mod linearizable;
mod order;
mod places;
mod polls;
pub mod read;
mod text;

#[cfg(test)]
pub(super) mod tests;

use super::Code;
use cases::Case;
pub use finding::finding;

pub use history::{Act, ActKind, Messages, Name, Operation, OperationKind, Outcome, Turn};

/// The anomalies of a log, as defined in the module documentation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[expect(missing_docs, reason = "the module says what each is")]
pub enum Anomaly {
    LostWrite,
    AbortedRead,
    Phantom,
    PrecommittedRead,
    InconsistentOffsets,
    Duplicate,
    RealtimeReorder,
    NonmonotonicSend,
    IntNonmonotonicSend,
    NonmonotonicPoll,
    IntNonmonotonicPoll,
    PollSkip,
    IntPollSkip,
    Unseen,
}

impl Anomaly {
    /// All anomalies, the worst first.
    pub const ALL: [Anomaly; 14] = [
        Anomaly::LostWrite,
        Anomaly::AbortedRead,
        Anomaly::Phantom,
        Anomaly::PrecommittedRead,
        Anomaly::InconsistentOffsets,
        Anomaly::Duplicate,
        Anomaly::RealtimeReorder,
        Anomaly::NonmonotonicSend,
        Anomaly::IntNonmonotonicSend,
        Anomaly::NonmonotonicPoll,
        Anomaly::IntNonmonotonicPoll,
        Anomaly::PollSkip,
        Anomaly::IntPollSkip,
        Anomaly::Unseen,
    ];

    /// The name for reports.
    pub fn name(self) -> &'static str {
        match self {
            Anomaly::LostWrite => "lost-write",
            Anomaly::AbortedRead => "aborted-read",
            Anomaly::Phantom => "phantom",
            Anomaly::PrecommittedRead => "precommitted-read",
            Anomaly::InconsistentOffsets => "inconsistent-offsets",
            Anomaly::Duplicate => "duplicate",
            Anomaly::RealtimeReorder => "realtime-reorder",
            Anomaly::NonmonotonicSend => "nonmonotonic-send",
            Anomaly::IntNonmonotonicSend => "int-nonmonotonic-send",
            Anomaly::NonmonotonicPoll => "nonmonotonic-poll",
            Anomaly::IntNonmonotonicPoll => "int-nonmonotonic-poll",
            Anomaly::PollSkip => "poll-skip",
            Anomaly::IntPollSkip => "int-poll-skip",
            Anomaly::Unseen => "unseen",
        }
    }

    /// The code of a finding about this anomaly, which has the same name.
    fn code(self) -> Code {
        Code::of(self.name()).unwrap_or_default()
    }
}

/// The verdict on a history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// There are no violations.
    Valid,
    /// There is at least one violation.
    Violated,
    /// The history could not be judged, for this reason.
    Undecided(Undecided),
}

/// The reason why a history cannot be judged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Undecided {
    /// No message was read.
    NothingRead,
    /// A message was sent more than once, so reads of it reveal nothing.
    SentTwice {
        /// The log, by number.
        key: u32,
        /// The message, by number.
        value: i64,
        /// The lines of the first two operations that sent it.
        lines: [u32; 2],
    },
}

/// All cases of one anomaly.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Found {
    /// The anomaly.
    pub anomaly: Anomaly,
    /// Whether the cases do not count as violations.
    pub excused: bool,
    /// The number of cases.
    pub count: usize,
    /// The first few cases.
    cases: Vec<Case>,
    /// The lines of the operations in these cases, ascending.
    pub lines: Vec<u32>,
}

/// The result of checking a history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    /// The verdict.
    pub verdict: Verdict,
    /// The anomalies, the worst first; excused ones come last.
    pub found: Vec<Found>,
    /// The number of acknowledged messages.
    pub acknowledged: usize,
    /// The number of different messages that were read.
    pub read: usize,
}

/// The maximum number of cases kept for each anomaly.
const EXAMPLES_MAX: usize = 8;

/// Judges a history of logs. Never panics.
pub fn check(history: &Messages) -> Report {
    judge(history).1
}

/// Judges a history. Also returns the code of the finding.
fn judge(history: &Messages) -> (Code, Report) {
    let places = match places::Places::new(history) {
        Ok(places) => places,
        Err(why) => {
            let verdict = Verdict::Undecided(why);
            let report = Report { verdict, found: vec![], acknowledged: 0, read: 0 };
            return (Code::Undecided, report);
        }
    };
    let found = cases::find_all(history, &places);
    let (acknowledged, read) = places.counts(history);
    let (code, verdict) = match found.iter().find(|found| !found.excused) {
        Some(worst) => (worst.anomaly.code(), Verdict::Violated),
        None if read == 0 => (Code::NoReads, Verdict::Undecided(Undecided::NothingRead)),
        None => (Code::Ok, Verdict::Valid),
    };
    (code, Report { verdict, found, acknowledged, read })
}
