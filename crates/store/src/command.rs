//! The contents of the replicated log, and the results of applying it.

use serde::{Deserialize, Serialize};

use firedrill_record::history::{Call, Key, Reply};

use crate::error::Refusal;

/// Identifies the request of a command. A retry has the same origin and receives the first answer again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Origin {
    /// The client's ID, which is never reused.
    pub client: u64,
    /// The sequence number of the request. A client counts upwards and has one request at a time.
    pub seq: u64,
    /// The part of the request, if the bug `dirty-transactions` splits it.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub part: u32,
}

fn is_zero(number: &u32) -> bool {
    *number == 0
}

/// A change that is applied completely or not at all.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Command {
    /// The drill whose objects it uses.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub drill: u32,
    /// `None`: retries are not recognized (the bug `duplicate-append`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<Origin>,
    /// The operation.
    pub op: Op,
}

/// The operation of a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Op {
    /// A client's call.
    Call(Call),
    /// Opens the accounts `0..accounts` with this balance. Existing accounts keep theirs.
    Open { accounts: u32, balance: i64 },
    /// Removes all objects of the drill.
    Remove,
    /// The first half of a transfer (only with the bug `dirty-transactions`).
    Withdraw { account: Key, amount: i64 },
    /// The second half of a transfer.
    Deposit { account: Key, amount: i64 },
}

/// Several commands that share a log entry, and therefore one disk synchronization and one round trip. Each command
/// is atomic; they are applied in order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Batch(pub Vec<Command>);

impl std::fmt::Display for Batch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} commands", self.0.len())
    }
}

/// The answers to a batch, in order. Empty for log entries without a batch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Answers(pub Vec<Answer>);

/// The result of a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Answer {
    /// It took effect.
    Ok(Reply),
    /// It did not take effect and never will, for this reason.
    Refused(String),
    /// A later request of the same client was applied first, so the client no longer waits for this answer.
    Superseded,
}

impl From<Refusal> for Answer {
    fn from(refusal: Refusal) -> Answer {
        Answer::Refused(refusal.to_string())
    }
}
