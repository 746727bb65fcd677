//! What the client of a group has observed.

use serde::{Deserialize, Serialize};

use super::{Call, NodeEvent, Outcome, Time};
use crate::inventory::NodeId;

/// A group of nodes, and what its own client has observed. The history has only what the workload's client has.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct GroupRecord {
    /// Its name.
    pub name: String,
    /// Its members.
    pub nodes: Vec<NodeId>,
    /// The name of its own client, if it has one.
    pub client: Option<String>,
    /// The states of its members.
    #[serde(skip)]
    pub events: Vec<NodeEvent>,
    /// Its last write, and the reads of its replicas after that.
    #[serde(skip)]
    pub operations: Vec<GroupOperation>,
}

impl GroupRecord {
    /// Creates a group without observations.
    pub fn new(name: String, nodes: Vec<NodeId>, client: Option<String>) -> GroupRecord {
        GroupRecord { name, nodes, client, events: vec![], operations: vec![] }
    }
}

/// An operation of a group's client, for `convergence`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct GroupOperation {
    /// The node whose replica was read. `None`: the call went through the system.
    pub node: Option<NodeId>,
    /// When it returned.
    pub at: Time,
    /// Its call.
    pub call: Call,
    /// Its outcome.
    pub outcome: Outcome,
}

impl GroupOperation {
    /// Creates an operation.
    pub fn new(node: Option<NodeId>, at: Time, call: Call, outcome: Outcome) -> GroupOperation {
        GroupOperation { node, at, call, outcome }
    }
}
