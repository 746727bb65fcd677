//! DNS queries over TCP: a length precedes each message (RFC 1035, section 4.2.2).
//!
//! Each client connection has its own connection to the resolver, opened for the first forwarded query. Forwarded
//! messages therefore keep their order, with any number of pipelined queries or answers.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::{SinkExt, StreamExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_util::bytes::{Bytes, BytesMut};
use tokio_util::codec::{Framed, LengthDelimitedCodec};

use super::query::{Action, decide};
use super::udp::MESSAGE_MAX;
use super::{ProxyContext, upstream};
use firedrill_core::condition::Dns;

/// Maximum number of client connections per resolver; each takes two file descriptors.
const CONNECTIONS_MAX: usize = 64;
/// Timeout for the peer to accept a connection or a message.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Idle timeout of a connection.
const IDLE: Duration = Duration::from_secs(60);
/// After a heal, how long queries sent before it may still arrive.
const GRACE: Duration = Duration::from_millis(50);
/// Delay before the next `accept` after an error.
const ERROR_BACKOFF: Duration = Duration::from_millis(100);

type Messages = Framed<TcpStream, LengthDelimitedCodec>;

/// Accepts connections until the future is dropped. At the connection limit it closes new ones.
pub(super) async fn serve(listener: TcpListener, context: ProxyContext) {
    let mut connections = JoinSet::new();
    loop {
        while connections.try_join_next().is_some() {}
        let Ok((stream, _)) = listener.accept().await else {
            sleep(ERROR_BACKOFF).await;
            continue;
        };
        if connections.len() >= CONNECTIONS_MAX {
            continue;
        }
        let connection = Connection {
            client: messages(stream),
            resolver: context.resolver,
            forwarded: None,
            unanswered: 0,
            faults: context.faults.clone(),
        };
        connections.spawn(context.in_flight.track_future(async move {
            // `serve` returns only `None`.
            let _ = connection.serve().await;
        }));
    }
}

/// Wraps a TCP connection as a stream of DNS messages.
pub(super) fn messages(stream: TcpStream) -> Messages {
    let _ = stream.set_nodelay(true);
    let codec = LengthDelimitedCodec::builder()
        .length_field_length(2)
        .max_frame_length(MESSAGE_MAX)
        .new_codec();
    Framed::new(stream, codec)
}

struct Connection {
    client: Messages,
    resolver: SocketAddr,
    forwarded: Option<Messages>,
    /// Number of forwarded queries without an answer yet.
    unanswered: usize,
    faults: watch::Receiver<Arc<Dns>>,
}

impl Connection {
    /// Runs until either side closes, the connection is idle for too long, or the fault heals. The close after a heal
    /// makes a client retry if it still waits for an answer that the fault suppressed.
    async fn serve(mut self) -> Option<()> {
        loop {
            if self.unanswered == 0 && self.faults.borrow().is_healthy() {
                match timeout(GRACE, self.client.next()).await {
                    Ok(query) => self.handle_query(query?.ok()?).await?,
                    Err(_) => return None,
                }
                continue;
            }
            tokio::select! {
                query = self.client.next() => self.handle_query(query?.ok()?).await?,
                answer = next(&mut self.forwarded) => {
                    self.unanswered = self.unanswered.saturating_sub(1);
                    send(&mut self.client, answer?.freeze()).await?;
                }
                changed = self.faults.changed() => changed.ok()?,
                () = sleep(IDLE) => return None,
            }
        }
    }

    async fn handle_query(&mut self, query: BytesMut) -> Option<()> {
        let fault = self.faults.borrow().clone();
        match decide(&query, &fault) {
            Action::Silence => Some(()),
            Action::Answer(answer) => send(&mut self.client, answer.into()).await,
            Action::Forward => {
                let to = match &mut self.forwarded {
                    Some(to) => to,
                    none => {
                        let stream = timeout(TIMEOUT, upstream::stream(self.resolver)).await;
                        none.insert(messages(stream.ok()?.ok()?))
                    }
                };
                self.unanswered += 1;
                send(to, query.freeze()).await
            }
        }
    }
}

/// Returns the resolver's next message. Waits forever if nothing was forwarded; `None` if the resolver closed the
/// connection.
async fn next(from: &mut Option<Messages>) -> Option<BytesMut> {
    match from {
        Some(from) => from.next().await?.ok(),
        None => std::future::pending().await,
    }
}

async fn send(to: &mut Messages, message: Bytes) -> Option<()> {
    timeout(TIMEOUT, to.send(message)).await.ok()?.ok()
}
