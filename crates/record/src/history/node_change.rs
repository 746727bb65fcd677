//! What a fault did to a node.

use serde::{Deserialize, Serialize};

use crate::inventory::NodeId;

/// What a fault changed on one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NodeChange {
    /// The fault's position in the plan, from 0.
    pub fault: u32,
    /// The node.
    pub node: NodeId,
    /// Its state during the fault. `None`: only its links to the fault's victims changed.
    pub state: Option<NodeState>,
    /// Describes the change.
    pub what: String,
    /// Whether it was killed with `how: dark` or `silent: true`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_silent: bool,
}

impl NodeChange {
    /// Creates a change.
    pub fn new(fault: u32, node: NodeId, state: Option<NodeState>, what: String) -> NodeChange {
        NodeChange { fault, node, state, what, is_silent: false }
    }
}

/// The state into which a fault puts a node, from the mildest to the most severe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum NodeState {
    /// Another fault affects it, such as latency, a limit or a command.
    Degraded,
    /// Some or all of its links are cut.
    CutOff,
    /// Its process does not run, but exists.
    Paused,
    /// It has no process.
    Down,
}
