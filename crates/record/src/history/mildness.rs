//! The ways in which a target makes a fault milder than the real event.

use serde::{Deserialize, Serialize};

use crate::inventory::NodeId;

/// How a fault is milder at a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Mildness {
    /// A stall holds back the node's syncs, but none of its writes.
    WritesPassStall,
    /// A limit of the disk's throughput spares the writes that go through the page cache.
    BufferedWritesPass,
    /// The stress runs next to the node's container, and not within its limits.
    StressOutsideLimits,
    /// A kill starts with SIGTERM.
    SigtermFirst,
    /// After that signal, the node may have handed its role over, or have left its files in order.
    HandedOver,
    /// A node that was to be recreated is only restarted.
    SameAddress,
}

/// A fault that was milder at a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MildFault {
    /// The fault's position in the plan, from 0.
    pub fault: u32,
    /// The node.
    pub node: NodeId,
    /// How it was milder.
    pub how: Mildness,
}

impl MildFault {
    /// Creates a fact; see the fields.
    pub fn new(fault: u32, node: NodeId, how: Mildness) -> MildFault {
        MildFault { fault, node, how }
    }
}
