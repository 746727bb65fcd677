//! The orders of the disk agent, and their results.

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::plaintext::Marks;
use firedrill_core::condition::{Drive, Stall};
use firedrill_record::history::disks::{DamageKind, DiskFact};
use firedrill_record::inventory::NodeId;

/// The agent's lease. Its end takes the data from running nodes, so a runner that only stalls must not cause it.
pub const LEASE: Duration = Duration::from_secs(3_600);

/// A data folder or a volume of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Folder {
    /// The node.
    pub node: NodeId,
    /// Its path in the node's container, or nothing for a local node.
    pub name: String,
    /// Its path for the agent.
    pub path: PathBuf,
    /// The faults for which it is prepared.
    pub faults: Drive,
}

/// Identifies the processes of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Processes {
    /// They have the marks of this run.
    OfRun(String),
    /// They are in the container with this ID.
    InContainer(String),
}

/// Which file to damage, and how.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DamageOrder {
    /// A pattern of names. `None`: the files that have the marks, or else all.
    pub files: Option<String>,
    /// The marks of the drill's values.
    pub marks: Marks,
    /// The kind of damage.
    pub how: DamageKind,
    /// Chooses the place.
    pub seed: u64,
}

/// Where a sync waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Hold {
    /// After its work.
    AtEnd,
    /// Before its work.
    AtStart,
}

/// An order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Order {
    /// Renews the lease.
    Beat,
    /// Puts the folders on file systems of the agent, with their content. Their nodes must not run.
    Attach(Vec<Folder>),
    /// Syncs all folders. Later changes count as writes under load.
    Sync,
    /// Sets what happens to the syncs of a node.
    Stall(NodeId, Stall),
    /// Returns [`Done::Syncs`].
    CountSyncs(NodeId),
    /// Returns [`Done::Writes`].
    CountWrites(Vec<NodeId>),
    /// Returns [`DiskFact::Usage`]. Has the marks of the drill's values, if the client can write them.
    Survey(NodeId, Processes, Option<Marks>),
    /// Begins a power loss: follows the system calls of the nodes.
    Trace(Vec<(NodeId, Processes)>),
    /// Lets the waiting syncs of these nodes continue, and further ones wait. Returns [`Done::Released`].
    HoldSyncs(Vec<NodeId>, Hold),
    /// Stops them, and copies their disks. With a count of [`Done::Writes`], it does so only if that is still right.
    Cut(Vec<NodeId>, Option<u64>),
    /// Lets them continue, unless they were cut.
    Release(Vec<NodeId>),
    /// Replaces the disks of a node that was cut and has ended by their copies. Returns [`Done::Replaced`].
    Replace(NodeId),
    /// Damages a file of a node that does not run. Returns [`DiskFact::Damaged`].
    Damage(NodeId, DamageOrder),
}

/// The result of an order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "each variant says what its fields are")]
pub enum Done {
    /// The order has no result.
    Nothing,
    /// How many syncs the stalls have `affected` so far, and how many of them are still `waiting`.
    Syncs { affected: u64, waiting: u64 },
    /// How many writes have reached the disks so far.
    Writes(u64),
    /// Whether any sync was waiting.
    Released(bool),
    /// The processes were stopped this long `after` the order.
    Cut { after: Duration },
    /// Something was written to a disk since the count or during the copy, so the processes continue.
    Disturbed,
    /// The bytes that `files` have lost, and the `proofs` of the loss.
    Replaced { files: Vec<(String, u64)>, proofs: Vec<String> },
    /// A fact for the record.
    Fact(DiskFact),
}

/// What a machine lacks, as sentences with a remedy.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Missing {
    /// For a power loss.
    pub power: Option<String>,
    /// For a stall.
    pub stall: Option<String>,
}

impl Missing {
    /// Returns what the machine lacks for the faults of this drive.
    pub fn of(&self, drive: &Drive) -> Option<String> {
        if drive.is_off && self.power.is_some() {
            self.power.clone()
        } else if !drive.stall.is_healthy() {
            self.stall.clone()
        } else {
            None
        }
    }
}

/// The counts of the time in which an agent followed a running node's system calls.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TracedCalls {
    /// Number of syncs that a stall has affected.
    pub syncs: u64,
    /// An estimate of the time that the node's threads have lost to the tracer, without the stalls themselves.
    pub cost: Duration,
    /// Whether the node has used io_uring or AIO during a stall.
    pub has_async_io: bool,
}

impl TracedCalls {
    /// Adds the counts of a later time.
    pub fn add(&mut self, later: TracedCalls) {
        self.syncs += later.syncs;
        self.cost += later.cost;
        self.has_async_io |= later.has_async_io;
    }
}
