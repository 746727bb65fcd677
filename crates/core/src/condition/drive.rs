//! Faults of the drive that has a node's data.

use serde::{Deserialize, Serialize};

use super::is_false;
use firedrill_text::quantity::Span;

/// Faults of a node's drive. The default is none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Drive {
    /// The node has lost power, so its end must not reach the network.
    #[serde(skip_serializing_if = "is_false")]
    pub is_off: bool,
    /// The drill changes one of its files.
    #[serde(skip_serializing_if = "is_false")]
    pub is_damaged: bool,
    /// What happens to its syncs.
    #[serde(skip_serializing_if = "Stall::is_healthy")]
    pub stall: Stall,
}

/// What happens to each sync of a node. The default is nothing.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Stall {
    /// It waits this long.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latency: Option<Span>,
    /// It waits until the heal.
    #[serde(skip_serializing_if = "is_false")]
    pub blocks: bool,
    /// It fails after the wait.
    #[serde(skip_serializing_if = "is_false")]
    pub fails: bool,
}

impl Stall {
    /// Returns true if a sync has to wait.
    pub fn delays(&self) -> bool {
        self.blocks || self.latency.is_some()
    }
    /// Returns true if no fault is set.
    pub fn is_healthy(&self) -> bool {
        *self == Stall::default()
    }

    /// Combines the faults of both sides.
    #[must_use]
    pub fn join(self, other: Stall) -> Stall {
        Stall {
            latency: self.latency.max(other.latency),
            blocks: self.blocks || other.blocks,
            fails: self.fails || other.fails,
        }
    }
}

impl Drive {
    /// Returns true if no fault is set.
    pub fn is_healthy(&self) -> bool {
        *self == Drive::default()
    }

    /// Whether the data must be on a file system of firedrill.
    pub fn needs_mount(&self) -> bool {
        self.is_off || !self.stall.is_healthy()
    }

    /// Whether a drive that is prepared for these faults can also have the `other` ones.
    pub fn covers(&self, other: &Drive) -> bool {
        self.is_off >= other.is_off
            && self.is_damaged >= other.is_damaged
            && self.stall.is_healthy() <= other.stall.is_healthy()
    }

    /// Combines the faults of both sides.
    #[must_use]
    pub fn join(self, other: Drive) -> Drive {
        Drive {
            is_off: self.is_off || other.is_off,
            is_damaged: self.is_damaged || other.is_damaged,
            stall: self.stall.join(other.stall),
        }
    }
}
