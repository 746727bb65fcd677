//! A target's access to the drives of its nodes, for power losses, stalls and damaged files.

use futures::future::BoxFuture;

use crate::TargetError;
use firedrill_agent::disks::protocol::{Done, Order, Processes};
use firedrill_core::condition::{Condition, Life};
use firedrill_record::inventory::NodeId;

/// The drives of the nodes, which a disk agent owns.
pub trait Disks: Send + Sync {
    /// Sends an order to the agent.
    fn request(&self, order: Order) -> BoxFuture<'_, Result<Done, TargetError>>;

    /// Whether the agent has ended, and has taken the nodes' data with it.
    fn is_lost(&self) -> bool;

    /// How the agent finds the processes of a node.
    fn processes(&self, node: &NodeId) -> Result<Processes, TargetError>;
}

/// Returns why no target can apply the faults of a drive together with the rest of a condition.
pub fn conflict(condition: &Condition) -> Option<String> {
    (condition.life == Life::Paused && condition.is_stalled()).then(|| {
        "a process that waits for its disk cannot be paused; let `pause` and `disk-stall` follow \
         each other"
            .into()
    })
}
