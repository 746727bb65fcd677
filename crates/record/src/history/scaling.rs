//! The size of a group over time, including the pods and containers that appear during a drill.

use serde::{Deserialize, Serialize};

use super::Time;

/// The name that stands for all nodes, where a group is expected.
pub const ALL_NODES: &str = "all";

/// How many nodes of a group exist, by their states. Each count includes those below it, except for `terminating`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct GroupSize {
    /// The number that its controllers are set to. `None`: they are unknown, or there are none.
    pub desired: Option<u32>,
    /// The nodes that exist, and are not being removed.
    pub created: u32,
    /// Those that have a machine.
    pub scheduled: u32,
    /// Those that are ready.
    pub ready: u32,
    /// The nodes that are being removed.
    pub terminating: u32,
    /// What the platform reports as limiting the size, each with the platform's own message.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub obstacles: Vec<(Obstacle, String)>,
}

impl GroupSize {
    /// The number of nodes that the autoscaler has decided on, as far as it is visible.
    pub fn decided(&self) -> u32 {
        self.desired.unwrap_or(self.created)
    }
}

/// Why a group does not grow, or does not shrink. Sorted from the most to the least specific.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Obstacle {
    /// The autoscaler is at its maximum.
    MaxReplicas,
    /// A quota forbids further nodes.
    Quota,
    /// The same, while the drill runs in the cluster, so that its own pods may count towards the quota.
    SharedQuota,
    /// No machine has room for a node.
    NoRoom,
    /// A node cannot be created or started.
    NotStarting,
    /// The autoscaler has no metrics.
    MissingMetrics,
    /// The autoscaler is at its minimum.
    MinReplicas,
    /// A stabilization window or a policy of the autoscaler delays it.
    Policy,
    /// No autoscaler of the platform's own kind has the group as its target.
    NoAutoscaler,
    /// An obstacle that a later version knows.
    #[serde(other)]
    Other,
}

/// The size of a group at a time. A record has each change, and repeats an unchanged size now and then.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SizeSample {
    /// The group, or [`ALL_NODES`].
    pub group: String,
    /// The last time at which the size of the previous sample was seen.
    pub previous_at: Time,
    /// When this size was seen.
    pub at: Time,
    /// The size.
    pub size: GroupSize,
}

impl SizeSample {
    /// Creates a sample.
    pub fn new(group: String, previous_at: Time, at: Time, size: GroupSize) -> SizeSample {
        SizeSample { group, previous_at, at, size }
    }
}
