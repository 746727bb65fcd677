//! A node that no longer does its work after the last heal.

use serde::{Deserialize, Serialize};

use super::Time;
use crate::inventory::NodeId;

/// A node that worked before the first fault, and not at the end: a server that only fails while others take its
/// clients, or a replica that is behind.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FailingNode {
    /// The node.
    pub node: NodeId,
    /// Its first failure since it last served a client. For a replica, the last heal.
    pub since: Time,
    /// When the drill stopped waiting for it.
    pub until: Time,
    /// Why a replica is behind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<String>,
}

impl FailingNode {
    /// Creates a fact; see the fields.
    pub fn new(node: NodeId, since: Time, until: Time) -> FailingNode {
        FailingNode { node, since, until, status: None }
    }

    /// Returns the same fact for a replica that is behind for this reason.
    #[must_use]
    pub fn behind(self, status: String) -> FailingNode {
        FailingNode { status: Some(status), ..self }
    }
}
