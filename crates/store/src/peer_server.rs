//! Answers calls of other nodes.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::{SinkExt, StreamExt};
use openraft::raft::AppendEntriesResponse;
use tokio::net::{TcpListener, TcpStream};
use tokio_util::codec::Framed;
use tokio_util::sync::CancellationToken;

use crate::accept;
use crate::election_timer::ElectionTimer;
use crate::raft::Raft;

use crate::peer::wire::{self, Answer, Request};

/// A connection without a call for this long is closed, because its other end may have disappeared without closing
/// it.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// Answers calls until `stop` is cancelled.
pub(crate) async fn serve(
    listener: TcpListener,
    raft: Raft,
    timer: Arc<ElectionTimer>,
    stop: CancellationToken,
) {
    accept::serve(listener, "peer", stop, |stream| {
        let raft = raft.clone();
        let timer = timer.clone();
        async move { handle_connection(stream, &raft, &timer).await }
    })
    .await;
}

async fn handle_connection(
    stream: TcpStream,
    raft: &Raft,
    timer: &ElectionTimer,
) -> std::io::Result<()> {
    stream.set_nodelay(true)?;
    let mut connection = Framed::new(stream, wire::codec());
    while let Ok(Some(frame)) = tokio::time::timeout(IDLE_TIMEOUT, connection.next()).await {
        let request = wire::decode(&frame?)?;
        // While entries of the current leader wait for this node's disk, they still show that the leader is alive.
        let is_from_leader =
            matches!(&request, Request::Append(call) if call.vote >= raft.metrics().borrow().vote);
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

async fn answer(request: Request, raft: &Raft, timer: &ElectionTimer) -> Answer {
    match request {
        Request::Append(call) => {
            let answer = raft.append_entries(call).await;
            match &answer {
                Err(_) | Ok(AppendEntriesResponse::HigherVote(_)) => {}
                Ok(_) => timer.record_contact(),
            }
            Answer::Append(answer)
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
