//! Proposes writes to the consensus. Waiting writes share a log entry, and therefore one disk synchronization.
//!
//! Invariant: `NotLeader` and `Overloaded` mean that nothing was proposed. If a command may already be in some node's
//! log, any error is `Unknown`, because the command may still be committed.

use std::sync::Arc;
use std::time::Duration;

use openraft::errors::{ClientWriteError, ForwardReason, RaftError};
use tokio::sync::Semaphore;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::backlog::{Backlog, BacklogError, Reply};
use super::command::{Answer, Batch, Command};
use super::consensus::{Raft, is_leading};
use super::error::UnknownOutcome;
use super::raft::TypeConfig;

/// How long a node waits for a commit before it answers that the outcome is unknown.
pub(crate) const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum number of commands in a log entry.
const MAX_BATCH: usize = 64;
/// The maximum number of entries that wait for their commit. Meanwhile, new commands are collected for the next
/// entry.
const MAX_IN_FLIGHT: usize = 2;
/// The pause before a leader without a majority tries again to propose an entry.
const RETRY_INTERVAL: Duration = Duration::from_millis(10);

/// The reason why a command has no answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ProposeError {
    /// The command was not proposed, because this node is not the leader.
    NotLeader,
    /// The command was not proposed, because it waited too long in the queue.
    Overloaded,
    /// The command may have been proposed.
    Unknown(UnknownOutcome),
}

type Queue = Backlog<Command, Result<Answer, ProposeError>>;

/// Proposes commands until it is dropped.
#[derive(Debug)]
pub(crate) struct Proposer {
    queue: Queue,
    _stop: DropGuard,
}

impl Proposer {
    /// Starts the queue. `delay` is added to each command.
    pub(crate) fn start(raft: Raft, delay: Duration) -> Proposer {
        let queue = Backlog::new(delay);
        let stop = CancellationToken::new();
        tokio::spawn(stop.clone().run_until_cancelled_owned(run(raft, queue.clone())));
        Proposer { queue, _stop: stop.drop_guard() }
    }

    /// Proposes a command and waits until it is applied. A command that has waited in the queue for half of
    /// `timeout` is not proposed.
    pub(crate) async fn propose(
        &self,
        command: Command,
        timeout: Duration,
    ) -> Result<Answer, ProposeError> {
        match self.queue.submit(command, timeout).await {
            Ok(answer) => answer,
            Err(BacklogError::Refused) => Err(ProposeError::Overloaded),
            Err(BacklogError::Stopped) => Err(ProposeError::Unknown(UnknownOutcome::Stopping)),
        }
    }
}

async fn run(raft: Raft, queue: Queue) {
    let slots = Arc::new(Semaphore::new(MAX_IN_FLIGHT));
    while let Ok(slot) = slots.clone().acquire_owned().await {
        let (commands, replies): (Vec<_>, Vec<_>) =
            queue.take(MAX_BATCH).await.into_iter().map(|pending| pending.split()).unzip();
        let raft = raft.clone();
        tokio::spawn(async move {
            match write(&raft, Batch(commands)).await {
                Ok(answers) => {
                    replies.into_iter().zip(answers).for_each(|(reply, answer)| {
                        let _ = reply.send(Ok(Ok(answer))); // the client may be gone
                    })
                }
                Err(error) => reply_all(replies, &error),
            }
            drop(slot);
        });
    }
}

/// Proposes an entry, and waits until it is applied. A leader that has lost its majority waits for it to return.
async fn write(raft: &Raft, batch: Batch) -> Result<Vec<Answer>, ProposeError> {
    while is_leading(raft) {
        match raft.client_write(batch.clone()).await {
            Ok(written) => return Ok(written.data.0),
            Err(RaftError::APIError(error)) if lacks_majority(&error) => {}
            Err(error) => return Err(leadership_lost(&error)),
        }
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
    Err(ProposeError::NotLeader)
}

/// Whether the library has refused an entry, because no majority has answered for an election timeout.
pub(crate) fn lacks_majority(error: &ClientWriteError<TypeConfig>) -> bool {
    let ClientWriteError::ForwardToLeader(forward) = error else { return false };
    forward.reason == ForwardReason::LeaseExpired
}

fn reply_all(replies: Vec<Reply<Result<Answer, ProposeError>>>, error: &ProposeError) {
    for reply in replies {
        let _ = reply.send(Ok(Err(error.clone())));
    }
}

/// The entry may already be in the log, so the outcome is unknown.
pub(crate) fn leadership_lost(error: &impl std::fmt::Display) -> ProposeError {
    ProposeError::Unknown(UnknownOutcome::LeadershipLost(error.to_string()))
}
