//! The times of a drill: its faults, its load, its steady state and its end.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{FaultKind, Time};
use crate::inventory::NodeId;
use firedrill_text::quantity::Ratio;

/// A fault of the plan, and how its injection and heal went.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct FaultSpan {
    /// The position in the plan, from 0. Unique in a drill.
    pub id: u32,
    /// The name of the fault in the catalogue (`datacenter-loss`).
    pub fault: String,
    /// A description with the affected nodes (`kill n1, n2`), as resolved when the fault was injected.
    pub what: String,
    /// The line of the scenario that requests it, from 1.
    pub line: u32,
    /// The affected nodes.
    pub nodes: Vec<NodeId>,
    /// The planned start, relative to the start of the load.
    pub planned_at: Duration,
    /// The planned duration.
    pub planned_for: Duration,
    /// The result of the injection. `None`: the fault was never injected.
    pub injected: Option<Change>,
    /// The result of the heal. `None`: the fault was never healed.
    pub healed: Option<Change>,
}

impl FaultSpan {
    /// Returns its kind.
    pub fn kind(&self) -> FaultKind {
        FaultKind::of(&self.fault)
    }

    /// Returns the position in the plan, from 1, for display.
    pub fn number(&self) -> u64 {
        u64::from(self.id) + 1
    }

    /// Returns its line in the scenario. `None`: a person or a program has asked for it during the drill.
    pub fn planned_line(&self) -> Option<u32> {
        (self.line > 0).then_some(self.line)
    }

    /// Whether it is a fault of the scenario's plan.
    pub fn is_planned(&self) -> bool {
        self.planned_line().is_some()
    }

    /// Returns when a change of this fault was complete, if it takes effect with its first node, as a deploy does.
    pub fn late_completion(&self, change: &Change) -> Option<Time> {
        matches!(self.kind(), FaultKind::Deploy | FaultKind::Switchover).then_some(change.measured)
    }
}

/// A measured injection or heal.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Change {
    /// When the change started. Nothing had changed before this time.
    pub issued: Time,
    /// When the change was complete on all nodes. If it is proven, the duration of the fault starts here.
    pub effective: Time,
    /// When the measurements were complete.
    pub measured: Time,
    /// The measurements at each node.
    pub evidence: Vec<Evidence>,
    /// Why the change is not proven. `None`: it is.
    pub unproven: Option<String>,
}

/// A measurement at a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evidence {
    /// The node.
    pub node: NodeId,
    /// The result with figures (`connect refused after 0.2 ms`).
    pub measured: String,
}

/// The duration of the load. All operations of [`super::Stage::Load`] start within it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadSpan {
    /// Time zero of the plan. Earlier operations belong to the preparation of the system.
    pub began: Time,
    /// When the last operation was allowed to start. `None`: the record ended before.
    pub ended: Option<Time>,
}

/// The steady state before the first fault.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Steady {
    /// The start of the measured window.
    pub from: Time,
    /// The end of the window.
    pub to: Time,
    /// The share of scheduled operations that succeeded in the window. Dropped operations are included.
    pub success: Ratio,
    /// The number of operations that returned per second.
    pub rate: f64,
    /// Whether the steady state met the requirements.
    pub held: bool,
}

/// The end of a drill.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct End {
    /// When the drill ended.
    pub at: Time,
    /// Why the drill ended early. `None`: the plan was completed.
    pub aborted: Option<String>,
    /// Changes that could not be reverted, each with the command that reverts it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_behind: Vec<String>,
}
