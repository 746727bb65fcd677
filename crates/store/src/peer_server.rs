//! Answers calls of other nodes.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::{SinkExt, StreamExt};
use openraft::async_runtime::WatchReceiver;
use openraft::raft::{AppendEntriesRequest, AppendError};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::codec::Framed;
use tokio_util::sync::CancellationToken;

use crate::accept;
use crate::consensus::Raft;
use crate::election_timer::ElectionTimer;
use crate::raft::{LogId, TypeConfig};

use crate::peer::wire::{self, Answer, Appended, Request};

/// A connection without a call for this long is closed, because its other end may have disappeared without closing
/// it.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// Answers calls until `stop` is cancelled. Cancels `diverged` if a leader lacks entries that this node has applied.
pub(crate) async fn serve(
    listener: TcpListener,
    raft: Raft,
    timer: Arc<ElectionTimer>,
    diverged: CancellationToken,
    stop: CancellationToken,
) {
    accept::serve(listener, "peer", stop, |stream| {
        let raft = raft.clone();
        let timer = timer.clone();
        let diverged = diverged.clone();
        async move { handle_connection(stream, &raft, &timer, &diverged).await }
    })
    .await;
}

async fn handle_connection(
    stream: TcpStream,
    raft: &Raft,
    timer: &ElectionTimer,
    diverged: &CancellationToken,
) -> std::io::Result<()> {
    stream.set_nodelay(true)?;
    let mut connection = Framed::new(stream, wire::codec());
    while let Ok(Some(frame)) = tokio::time::timeout(IDLE_TIMEOUT, connection.next()).await {
        let request = wire::decode(&frame?)?;
        let (vote, committed) = {
            let metrics = raft.metrics();
            let metrics = metrics.borrow_watched();
            (metrics.vote, metrics.local_committed)
        };
        if let (Request::Append(call), Some(committed)) = (&request, committed)
            && replaces_committed(call, committed)
        {
            diverged.cancel();
            break;
        }
        // While entries of the current leader wait for this node's disk, they still show that the leader is alive.
        let is_from_leader = matches!(&request, Request::Append(call) if call.vote >= vote);
        let mut answer = pin!(answer(request, raft, timer));
        let answer = loop {
            match tokio::time::timeout(timer.keepalive_interval(), &mut answer).await {
                Ok(answer) => break answer,
                Err(_) => {
                    if is_from_leader {
                        timer.record_contact();
                    }
                    connection.send(wire::encode(&Answer::Working)?).await?;
                }
            }
        };
        connection.send(wire::encode(&answer)?).await?;
    }
    Ok(())
}

/// Whether the leader has an entry of a later term in the place of a committed one, because a majority has lost its
/// data. The consensus library trusts committed entries, and would keep them.
fn replaces_committed(call: &AppendEntriesRequest<TypeConfig>, committed: LogId) -> bool {
    let entries = call.entries.iter().map(|entry| entry.log_id);
    let mut ids = call.prev_log_id.into_iter().chain(entries);
    ids.any(|id| id.index <= committed.index && id > committed)
}

async fn answer(request: Request, raft: &Raft, timer: &ElectionTimer) -> Answer {
    match request {
        Request::Append(call) => {
            let answer = raft.append_entries(call).await;
            match &answer {
                Err(_) | Ok(Err(AppendError::HigherVote(_))) => {}
                Ok(_) => timer.record_contact(),
            }
            Answer::Append(answer.map(Appended::from))
        }
        Request::Vote(call) => {
            let answer = raft.vote(call).await;
            if matches!(&answer, Ok(response) if response.vote_granted) {
                timer.record_contact();
            }
            Answer::Vote(answer)
        }
        Request::Poll(poll) => Answer::Poll(timer.grants_pre_vote(raft, &poll)),
    }
}
