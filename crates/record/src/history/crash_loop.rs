//! A node that keeps dying after the last heal.

use serde::{Deserialize, Serialize};

use super::Time;
use crate::inventory::NodeId;

/// A node that has died again and again, and for which the drill has waited in vain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CrashLoop {
    /// The node.
    pub node: NodeId,
    /// When the drill stopped waiting for it.
    pub until: Time,
}

impl CrashLoop {
    /// Creates a fact; see the fields.
    pub fn new(node: NodeId, until: Time) -> CrashLoop {
        CrashLoop { node, until }
    }
}
