//! Linearizable reads without a log entry: Raft's read index (Ongaro's thesis, 6.4). Waiting reads share a round that
//! asks the majority. The round starts after the last of these reads arrived.

use std::sync::Arc;
use std::time::Duration;

use openraft::ReadPolicy;
use openraft::errors::{LinearizableReadError, RaftError};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::backlog::{Backlog, BacklogError};
use super::consensus::Raft;

/// The maximum number of reads in a round.
const MAX_BATCH: usize = 1024;

/// The reason why this node cannot answer a read now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ReadError {
    /// This node is not the leader.
    NotLeader,
    /// This node considers itself the leader, but a majority did not confirm that in time.
    Unconfirmed,
    /// The read waited too long in the queue.
    Overloaded,
}

/// Admits reads after a majority has confirmed this node as leader and it has applied all earlier commits.
#[derive(Debug, Clone)]
pub(crate) struct ReadIndex {
    queue: Backlog<(), Result<(), ReadError>>,
    _stop: Arc<DropGuard>,
}

impl ReadIndex {
    /// Starts the rounds, each limited to `limit`. They end when the last clone is dropped. `delay` is added to each
    /// read.
    pub(crate) fn start(raft: Raft, limit: Duration, delay: Duration) -> ReadIndex {
        let queue = Backlog::new(delay);
        let stop = CancellationToken::new();
        let waiting = queue.clone();
        tokio::spawn(stop.clone().run_until_cancelled_owned(async move {
            loop {
                let reads = waiting.take(MAX_BATCH).await;
                let confirmed = confirm(&raft, limit).await;
                for ((), reply) in reads.into_iter().map(|pending| pending.split()) {
                    let _ = reply.send(Ok(confirmed.clone())); // the client may be gone
                }
            }
        }));
        ReadIndex { queue, _stop: Arc::new(stop.drop_guard()) }
    }

    /// Waits until this node's state includes everything that was acknowledged before the call. A read that has
    /// waited in the queue for half of `timeout` is refused.
    pub(crate) async fn wait(&self, timeout: Duration) -> Result<(), ReadError> {
        match self.queue.submit((), timeout).await {
            Ok(confirmed) => confirmed,
            Err(BacklogError::Refused) => Err(ReadError::Overloaded),
            Err(BacklogError::Stopped) => Err(ReadError::Unconfirmed),
        }
    }
}

async fn confirm(raft: &Raft, limit: Duration) -> Result<(), ReadError> {
    match tokio::time::timeout(limit, raft.ensure_linearizable(ReadPolicy::ReadIndex)).await {
        Ok(Ok(_)) => Ok(()),
        Ok(Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(_)))) => {
            Err(ReadError::NotLeader)
        }
        Ok(Err(_)) | Err(_) => Err(ReadError::Unconfirmed),
    }
}
