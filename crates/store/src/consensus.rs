//! The running consensus of a node, and what it knows about the leader.

use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::{Instant, RaftMetrics, ServerState};

use super::raft::TypeConfig;
use super::replica::Replica;

pub(crate) type Raft = openraft::Raft<TypeConfig, Replica>;

/// Whether this node considers itself the leader.
pub(crate) fn is_leading(raft: &Raft) -> bool {
    raft.metrics().borrow_watched().state == ServerState::Leader
}

/// Returns the time since a majority has last answered this leader.
pub(crate) fn since_quorum_ack(metrics: &RaftMetrics<TypeConfig>) -> Option<Duration> {
    metrics.last_quorum_acked.map(|at| at.elapsed())
}
