//! The protocol between clients and a node: JSON lines, with one request at a time per connection.
//!
//! Requests:
//!
//! - `{"client": 7, "seq": 1, "call": {"f": "write", "key": 1, "value": 5}}`: an operation. With `"local": true`, the
//!   node answers a read from its own replica without asking other nodes.
//! - `{"client": 7, "seq": 1, "open": {"accounts": 5, "balance": 100}}`: opens bank accounts. Existing accounts do
//!   not change.
//! - `{"client": 7, "seq": 1, "remove": true}`: removes all objects of the client's drill.
//! - `{"client": 7, "seq": 1, "publish": {"f": "append", ...}}`: publishes a message to the channel that is this log.
//! - `{"client": 7, "subscribe": {"key": 1, "from": 12}}`: subscribes to a channel. The node then only sends lines of
//!   [`Feed`] on this connection.
//! - `{"status": true}`: returns a [`Status`].
//!
//! `client` is never reused, and its upper 32 bits identify the drill. Each drill has its own objects. `seq` counts
//! upwards. A retry has the same `client` and `seq`, and takes effect only once.
//!
//! An operation may contain `"timeout_ms": 333`, the time that the client still waits. The node does not start a
//! request that it cannot answer in time, nor one whose client has disconnected.
//!
//! Responses to an operation:
//!
//! - `{"ok": REPLY}`: it took effect.
//! - `{"fail": "why"}`: it did not happen and never will.
//! - `{"unknown": "why"}`: it may have happened, or may still happen. Retry with the same `client` and `seq`.
//! - `{"overloaded": "why"}`: nothing was done, because too many requests are waiting. Only sent if the request
//!   contained `timeout_ms`.
//! - `{"not-leader": {"leader": "n2", "address": "HOST:PORT"}}`: nothing was done. The fields are `null` or missing
//!   if unknown.
//!
//! Calls and replies have the same format as in a history. A line may have up to 1 MiB.
//!
//! The same port also answers the HTTP request `GET /metrics`.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use firedrill_record::history::{Call, Key, Message, Reply};

use crate::error::{Refusal, UnknownOutcome};

/// The maximum length of a line, in bytes.
pub const LINE: usize = 1 << 20;

/// A request of a client.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Request {
    /// An operation.
    Operation {
        /// The client's ID, which is never reused.
        client: u64,
        /// The sequence number of the request.
        seq: u64,
        /// The call.
        call: Call,
        /// Whether to read from this node's own replica.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        local: bool,
        /// The time that the client still waits, in milliseconds.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        timeout_ms: Option<u64>,
    },
    /// Publishes a message.
    Publish {
        /// The client's ID, which is never reused.
        client: u64,
        /// The sequence number of the request.
        seq: u64,
        /// The call that appends the message to its channel.
        publish: Call,
        /// The time that the client still waits, in milliseconds.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        timeout_ms: Option<u64>,
    },
    /// Subscribes to a channel.
    Subscribe {
        /// The client's ID, which names the drill.
        client: u64,
        /// The channel and the position.
        subscribe: Subscription,
    },
    /// Opens bank accounts. Idempotent.
    Open {
        /// The client's ID, which is never reused.
        client: u64,
        /// The sequence number of the request.
        seq: u64,
        /// The accounts.
        open: Accounts,
        /// The time that the client still waits, in milliseconds.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        timeout_ms: Option<u64>,
    },
    /// Removes all objects of the client's drill. Idempotent.
    Remove {
        /// The client's ID, which is never reused.
        client: u64,
        /// The sequence number of the request.
        seq: u64,
        /// Always `true`.
        remove: bool,
    },
    /// Requests the status of the node.
    Status {
        /// Always `true`.
        status: bool,
    },
}

impl Request {
    /// Returns how long the client still waits, if the request contains it.
    pub fn timeout(&self) -> Option<Duration> {
        match self {
            Request::Operation { timeout_ms, .. }
            | Request::Publish { timeout_ms, .. }
            | Request::Open { timeout_ms, .. } => timeout_ms.map(Duration::from_millis),
            Request::Subscribe { .. } | Request::Remove { .. } | Request::Status { .. } => None,
        }
    }

    /// Sets how long the client still waits.
    pub fn set_timeout(&mut self, left: Duration) {
        if let Request::Operation { timeout_ms, .. }
        | Request::Publish { timeout_ms, .. }
        | Request::Open { timeout_ms, .. } = self
        {
            *timeout_ms = Some(u64::try_from(left.as_millis()).unwrap_or(u64::MAX));
        }
    }
}

/// Returns the drill to which a client belongs.
pub fn drill(client: u64) -> u32 {
    (client >> 32) as u32
}

/// What a subscriber asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subscription {
    /// The channel.
    pub key: Key,
    /// The offset of the first message. `None`: the next one that is published.
    pub from: Option<u64>,
}

/// A line to a subscriber.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Feed {
    /// The next messages. A line without any confirms the subscription, or is a heartbeat.
    Messages {
        /// The messages, in order.
        messages: Vec<Message>,
        /// The offset after them, at which to resume.
        next: u64,
    },
    /// The subscription ends, for this reason.
    Fail(String),
}

/// The accounts `0..accounts`, each with the same balance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Accounts {
    /// The number of accounts.
    pub accounts: u32,
    /// The balance of each account.
    pub balance: i64,
}

/// The response to an operation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Response {
    /// It took effect.
    Ok(Reply),
    /// It did not happen and never will.
    Fail(String),
    /// It may have happened, or may still happen.
    Unknown(String),
    /// Nothing was done, because too many requests are waiting.
    Overloaded(String),
    /// Nothing was done, because this node is not the leader.
    NotLeader(Redirect),
}

impl From<Refusal> for Response {
    fn from(refusal: Refusal) -> Response {
        match refusal {
            Refusal::Overloaded => Response::Overloaded(refusal.to_string()),
            _ => Response::Fail(refusal.to_string()),
        }
    }
}

impl From<UnknownOutcome> for Response {
    fn from(cause: UnknownOutcome) -> Response {
        Response::Unknown(cause.to_string())
    }
}

/// The current leader.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Redirect {
    /// The name of the leader, if known.
    pub leader: Option<String>,
    /// The address of the leader for clients, if known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
}

/// The status of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// The name of the node.
    pub name: String,
    /// `leader`, `follower`, `candidate` or `learner`.
    pub role: String,
    /// The leader, as far as this node knows.
    pub leader: Option<String>,
    /// The current term.
    pub term: u64,
    /// The index of the last applied log entry.
    pub applied: Option<u64>,
    /// The index of the last log entry.
    pub last_log: Option<u64>,
}
