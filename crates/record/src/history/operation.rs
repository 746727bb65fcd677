//! The operations of clients, with their times and results. The terms are Jepsen's: an operation is invoked, then
//! returns ok, fail (it did not happen) or unknown (it may have happened, or may still happen).

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Time;
use crate::inventory::NodeId;

/// An object of the system: a register, a counter, a log, an account.
pub type Key = u32;

/// A client that invokes one operation at a time. After an unknown outcome it is retired, and its number is never
/// reused.
pub type Process = u32;

/// A message of a log, identified by its sender and a sequence number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Message {
    /// The process that sent it.
    pub sender: Process,
    /// The position among the messages that this process sent to this log, from 0. Failed messages count, too.
    pub sequence: u32,
}

/// The call of an operation. `key` is the object that it uses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "f", rename_all = "kebab-case", deny_unknown_fields)]
#[expect(missing_docs, reason = "each variant says what its fields are")]
pub enum Call {
    /// Register: read the value. Reply: [`Reply::Value`].
    Read { key: Key },
    /// Register: set the value. Reply: [`Reply::Done`].
    Write { key: Key, value: i64 },
    /// Register: set the value to `to` if it is `from`. Reply: [`Reply::Swapped`].
    Cas { key: Key, from: i64, to: i64 },
    /// Counter: add `delta`, which may be negative. Reply: [`Reply::Done`].
    Add { key: Key, delta: i64 },
    /// Counter: read the total. A counter starts at 0. Reply: [`Reply::Value`].
    Total { key: Key },
    /// Set: insert an element. Elements are unique in a drill. Reply: [`Reply::Done`].
    Insert { key: Key, element: i64 },
    /// Set: read all elements. Reply: [`Reply::Values`].
    Elements { key: Key },
    /// Queue: add an element at the tail. Elements are unique in a drill. Reply: [`Reply::Done`].
    Enqueue { key: Key, element: i64 },
    /// Queue: remove an element from the head. Reply: [`Reply::Value`], with `None` if the queue is empty.
    Dequeue { key: Key },
    /// Log: append a message. Reply: [`Reply::Offset`], its position in the log. The model `messages`
    /// publishes with this call, and its reply is [`Reply::Done`].
    Append { key: Key, message: Message },
    /// Log: read all messages from an offset to the end. Reply: [`Reply::Messages`].
    ReadLog { key: Key, from: u64 },
    /// Bank: transfer money between accounts. Reply: [`Reply::Done`], or [`Reply::Swapped`] with `false` if the account
    /// has too little. That is a right answer, but earlier releases and other tools record it as a failure.
    Transfer { from: Key, to: Key, amount: i64 },
    /// Bank: read the balances of all accounts at one instant. Reply: [`Reply::Balances`].
    Balances,
    /// List-append: run several steps as one transaction. Reply: [`Reply::Txn`]. The slice is boxed to keep the calls
    /// of other models small, because they make up most of a long history.
    Txn { steps: Box<[Step]> },
}

/// A step of a list-append transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "f", rename_all = "kebab-case", deny_unknown_fields)]
#[expect(missing_docs, reason = "each variant says what its fields are")]
pub enum Step {
    /// Append a value to a list. Values are unique for each key in a drill.
    Append { key: Key, value: i64 },
    /// Read a list.
    Read { key: Key },
}

/// The recorded key of a request is its key plus this number for each request before it in the mix. No drill has more
/// keys.
const KEYS_PER_REQUEST: Key = 1_000_000;

impl Call {
    /// Returns the call to record if a client sends the request with this index in its mix, from 0.
    #[must_use]
    pub fn for_request(&self, index: u32) -> Call {
        match self {
            Call::Read { key } => {
                Call::Read { key: key.saturating_add(index.saturating_mul(KEYS_PER_REQUEST)) }
            }
            other => other.clone(),
        }
    }

    /// Returns the kind of a call of a drill. For the model `requests`, this is the index of the request in the mix.
    /// For other models, it is 0 for reads and dequeues, and 1 for writes.
    pub fn kind(&self) -> u32 {
        match self {
            Call::Read { key } => key / KEYS_PER_REQUEST,
            Call::Dequeue { .. } => 0,
            other => u32::from(!other.is_read()),
        }
    }

    /// Whether the call never changes state. A read of unknown outcome can therefore be ignored.
    pub fn is_read(&self) -> bool {
        match self {
            Call::Read { .. } | Call::Total { .. } | Call::Elements { .. } => true,
            Call::ReadLog { .. } | Call::Balances => true,
            Call::Txn { steps } => steps.iter().all(|s| matches!(s, Step::Read { .. })),
            _ => false,
        }
    }
}

/// The initial balance of each account of a bank. Checks derive the expected total from it.
pub const OPENING_BALANCE: i64 = 100;

/// The reply of an operation that took effect. Variants larger than a `Vec` are boxed, because most replies in a long
/// history are small.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reply {
    /// The operation is done.
    Done,
    /// The value of a register, counter or queue; `None` if the register was never written or the queue is empty.
    Value(Option<i64>),
    /// The elements of a set, or a list.
    Values(Vec<i64>),
    /// Whether a compare-and-set found the expected value and replaced it. Also see [`Call::Transfer`].
    Swapped(bool),
    /// The position of the message in the log, from 0.
    Offset(u64),
    /// Consecutive messages of a log. The first one is at the requested offset.
    Messages(Box<[Message]>),
    /// The balance of each account.
    Balances(Box<BTreeMap<Key, i64>>),
    /// The result of each step: the list for a read, `None` for an append.
    Txn(Box<[Option<Vec<i64>>]>),
}

/// The outcome of an operation. Reasons are lower-case fragments for reports.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// The operation took effect between its invocation and its return.
    Ok(Reply),
    /// The operation did not take effect and never will.
    Fail(Arc<str>),
    /// The operation may have taken effect, or may still do so (a timeout, a lost connection).
    Unknown(Arc<str>),
}

impl Outcome {
    /// Whether the operation certainly took effect.
    pub fn is_ok(&self) -> bool {
        matches!(self, Outcome::Ok(_))
    }

    /// Whether two reads of the same object returned the same data. The elements of a set have no order.
    pub fn has_same_data(&self, other: &Outcome) -> bool {
        match (self, other) {
            (Outcome::Ok(Reply::Values(a)), Outcome::Ok(Reply::Values(b))) => {
                let (mut a, mut b) = (a.clone(), b.clone());
                a.sort_unstable();
                b.sort_unstable();
                a == b
            }
            _ => self == other,
        }
    }
}

/// The purpose of an operation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Stage {
    /// Load during the drill. Only this stage counts for recovery, availability and latency.
    #[default]
    Load,
    /// A final read through the system's normal, consistent read path, after all faults are healed.
    Final,
    /// A final read of the replica of one node, to which the read was sent. Not part of a linearizable history.
    Replica,
}

/// An operation, with its times and its outcome.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Operation {
    /// The position in the order of invocation, from 0.
    pub id: u64,
    /// The process that invoked it.
    pub process: Process,
    /// The node that received it first, if the client knows it.
    pub node: Option<NodeId>,
    /// The scheduled start; never after `invoked`. Latency is measured from this time.
    pub intended: Time,
    /// The actual start.
    pub invoked: Time,
    /// When the outcome was known. `None`: the record ended before, so the outcome is unknown.
    pub returned: Option<Time>,
    /// The purpose.
    pub stage: Stage,
    /// The call.
    pub call: Call,
    /// The outcome.
    pub outcome: Outcome,
}

impl Operation {
    /// Creates an operation of a client, for tests that record their own histories. If the outcome is unknown,
    /// `returned` does not limit when the operation took effect.
    pub fn new(
        process: Process,
        call: Call,
        invoked: Time,
        returned: Option<Time>,
        outcome: Outcome,
    ) -> Operation {
        Operation {
            id: 0,
            process,
            node: None,
            intended: invoked,
            invoked,
            returned,
            stage: Stage::Load,
            call,
            outcome,
        }
    }
}

// Operations make up most of a long history: 8 bytes more take 5 MB for a drill of ten minutes at 1,000 operations
// per second.
const _: () = assert!(size_of::<Operation>() <= 104, "an operation has grown");
