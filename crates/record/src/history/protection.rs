//! What a drill observed about the protection of data: backups, restores, erasures, and clear text.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Call, Key, Outcome, Reply, Time};
use crate::inventory::NodeId;

/// An observation. `from` and `to` are its start and its end, and `fault` is a fault's position in the plan, from 0.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
#[non_exhaustive]
#[expect(missing_docs, reason = "each variant says what its fields are")]
pub enum Observation {
    /// The command of `backup` ran, and changed these `files` of the backup folder, each with its size.
    Backup { from: Time, to: Time, error: Option<String>, files: Vec<(String, u64)> },
    /// A disaster or the end of the load interrupted the command of `backup`.
    BackupInterrupted { from: Time, to: Time },
    /// A disaster destroyed data. `has_writes`: the drill's own values were found in it. `archived_at`: the last change
    /// of the backup folder. `keeps`: it spared some volumes.
    Destroyed { fault: u32, has_writes: bool, archived_at: Option<Time>, keeps: bool },
    /// The destroyed data had none of the drill's values, and the restore gave the nodes no data.
    NothingLoaded { fault: u32 },
    /// The steps of `restore-copy` have ended. `archived_at`: the last change of the backup folder.
    Copied { fault: u32, archived_at: Time },
    /// A step of a restore ran.
    RestoreStep { fault: u32, name: String, from: Time, to: Time, error: Option<String> },
    /// A client removed an element from a set, or tried to.
    Removal { key: Key, element: i64, from: Time, to: Time, outcome: Outcome },
    /// A successful read next to the load.
    Read { source: Source, from: Time, to: Time, call: Call, reply: Reply },
    /// A read of a set next to the load, which `found` these of the elements that were ever removed from it.
    ErasureRead { source: Source, from: Time, key: Key, found: Vec<i64> },
    /// A search for the drill's own values in so many `bytes`. It `found` them in these files or links, and could not
    /// read those in `skipped`.
    Scan { place: Place, bytes: u64, found: Vec<String>, skipped: Vec<String> },
    /// A search for the elements of sets, in the data at the time `from`, or in a backup that began then. It found
    /// these `removed` ones, each in a file, and counts the `others`. It could not read the files in `skipped`.
    Remains {
        place: Place,
        from: Time,
        removed: Vec<(Key, i64, String)>,
        others: u64,
        skipped: Vec<String>,
    },
    /// A probe `tls` has tested a node only in part.
    TlsLimit { probe: String, node: NodeId, limit: TlsLimit },
}

/// The part of a node's encryption that a probe has tested.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum TlsLimit {
    /// It refuses this user without TLS.
    User(String),
    /// Its port redirects to HTTPS.
    Redirect,
}

/// What answered a read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Source {
    /// The system, on its normal path.
    System,
    /// The replica of one node.
    Replica(NodeId),
    /// The copy that this fault restored.
    Copy(u32),
}

/// A place in which data may be in clear text.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "kebab-case")]
#[schemars(rename = "PlaintextPlace")]
#[non_exhaustive]
pub enum Place {
    /// The traffic between nodes.
    Links,
    /// The nodes' data folders or volumes.
    Data,
    /// The backup folder.
    Backups,
    /// The nodes' logs.
    Logs,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str(match self {
            Place::Links => "links",
            Place::Data => "data",
            Place::Backups => "backups",
            Place::Logs => "logs",
        })
    }
}

/// A call of the model `access`. The history has it as a call of a register, whose key is the number of a credential.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum AccessCall {
    /// Create the credential. Recorded as a write of 1.
    Grant(Key),
    /// Revoke it. Recorded as a write of 0.
    Revoke(Key),
    /// Send a request with it. Recorded as a read, which returns 1 if it is accepted, and 0 if it is refused.
    Use(Key),
}

impl AccessCall {
    /// The number that stands for no credential.
    pub const ANONYMOUS: Key = 0;

    /// Interprets a recorded call.
    pub fn of(call: &Call) -> Option<AccessCall> {
        match *call {
            Call::Write { key, value: 0 } => Some(AccessCall::Revoke(key)),
            Call::Write { key, .. } => Some(AccessCall::Grant(key)),
            Call::Read { key } => Some(AccessCall::Use(key)),
            _ => None,
        }
    }

    /// Its name in scenarios.
    pub fn name(self) -> &'static str {
        match self {
            AccessCall::Grant(_) => "grant",
            AccessCall::Revoke(_) => "revoke",
            AccessCall::Use(_) => "use",
        }
    }

    /// The number of its credential.
    pub fn credential(self) -> Key {
        let (AccessCall::Grant(key) | AccessCall::Revoke(key) | AccessCall::Use(key)) = self;
        key
    }

    /// The outcome of a use that the system has answered.
    pub fn answer(is_accepted: bool) -> Outcome {
        Outcome::Ok(Reply::Value(Some(is_accepted.into())))
    }
}

impl From<AccessCall> for Call {
    fn from(call: AccessCall) -> Call {
        match call {
            AccessCall::Grant(key) => Call::Write { key, value: 1 },
            AccessCall::Revoke(key) => Call::Write { key, value: 0 },
            AccessCall::Use(key) => Call::Read { key },
        }
    }
}
