//! A node that no longer serves its clients after the last heal.

use serde::{Deserialize, Serialize};

use super::Time;
use crate::inventory::NodeId;

/// A node that served before the first fault, and at the end only fails while others take its clients.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FailingNode {
    /// The node.
    pub node: NodeId,
    /// Its first failure since it last served a client.
    pub since: Time,
    /// When the drill stopped waiting for it.
    pub until: Time,
}

impl FailingNode {
    /// Creates a fact; see the fields.
    pub fn new(node: NodeId, since: Time, until: Time) -> FailingNode {
        FailingNode { node, since, until }
    }
}
