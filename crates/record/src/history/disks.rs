//! What a drill observed about power losses, stalled disks and damaged files.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::inventory::NodeId;

/// A fact about one node of a fault.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct DiskObservation {
    /// The fault's position in the plan, from 0.
    pub fault: u32,
    /// The node.
    pub node: NodeId,
    /// The fact.
    pub fact: DiskFact,
}

impl DiskObservation {
    /// Creates an observation.
    pub fn new(fault: u32, node: NodeId, fact: DiskFact) -> DiskObservation {
        DiskObservation { fault, node, fact }
    }
}

/// The kinds of facts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
#[non_exhaustive]
#[expect(missing_docs, reason = "each variant says what its fields are")]
pub enum DiskFact {
    /// Whether the node `has_written` data to its disk under load, and the files with data that it writes `elsewhere`.
    Usage { has_written: bool, elsewhere: Vec<String> },
    /// The bytes that each of the `files` lost in a power loss. `follows_write`: the syncs of a write were held back.
    Lost { files: Vec<(String, u64)>, follows_write: bool },
    /// Before a power loss, data kept reaching the disks although the nodes' syncs were held back.
    OtherSyncs,
    /// A stall affected this `count` of the node's syncs. `failed`: they ended with an error.
    Syncs { count: u64, failed: bool },
    /// The drill damaged a `file` of this `length` at this `offset`.
    Damaged { file: String, length: u64, offset: u64, how: DamageKind },
    /// The node ended, or did not become ready. `log` has the cause, and the end of its log.
    Down { log: String },
    /// It ended by itself while its syncs failed, and the heal started it again.
    Restarted,
    /// The agent has followed its system calls, for a stall or a clock skew. That has delayed its threads by about this
    /// `cost` in all. `has_async_io`: it has used io_uring or AIO during a stall.
    Traced { cost: Duration, has_async_io: bool },
}

/// How a file is damaged.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum DamageKind {
    /// Flip one bit of a byte that is not zero.
    #[default]
    Flip,
    /// Cut the file off before such a byte.
    Truncate,
    /// Fill the block of 4 KiB around such a byte with zeros.
    Zero,
}
