//! DNS queries over UDP.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::UdpSocket;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};

use super::query::{Action, decide};
use super::{ProxyContext, upstream};

/// Maximum message length in bytes.
pub(super) const MESSAGE_MAX: usize = 65_535;
/// Maximum number of queries in flight to a resolver. Each takes a file descriptor; a process may have about 1000,
/// and other parts of the agent need some.
const IN_FLIGHT_MAX: usize = 160;
/// Timeout for the resolver's answer: longer than the timeouts of the clients.
const TIMEOUT: Duration = Duration::from_secs(15);
/// Delay before the next read after an error.
const ERROR_BACKOFF: Duration = Duration::from_millis(100);

/// Answers or forwards queries until the future is dropped. At the limit of queries in flight it drops the oldest
/// one: the client retries, and a resolver that was down does not find a backlog.
pub(super) async fn serve(socket: UdpSocket, context: ProxyContext) {
    let socket = Arc::new(socket);
    let mut in_flight = JoinSet::new();
    let mut oldest_first = VecDeque::<AbortHandle>::new();
    let mut buffer = vec![0; MESSAGE_MAX];
    loop {
        while in_flight.try_join_next().is_some() {}
        let Ok((count, from)) = socket.recv_from(&mut buffer).await else {
            sleep(ERROR_BACKOFF).await;
            continue;
        };
        let query = buffer.get(..count).unwrap_or_default();
        let fault = context.faults.borrow().clone();
        match decide(query, &fault) {
            Action::Silence => {}
            Action::Answer(answer) => {
                let _ = socket.send_to(&answer, from).await;
            }
            Action::Forward => {
                oldest_first.retain(|one| !one.is_finished());
                if oldest_first.len() >= IN_FLIGHT_MAX
                    && let Some(oldest) = oldest_first.pop_front()
                {
                    oldest.abort();
                }
                let socket = socket.clone();
                let query = query.to_vec();
                let resolver = context.resolver;
                let forwarded = context.in_flight.track_future(async move {
                    let answer = timeout(TIMEOUT, forward(&query, resolver)).await;
                    if let Ok(Ok(answer)) = answer {
                        let _ = socket.send_to(&answer, from).await;
                    }
                });
                oldest_first.push_back(in_flight.spawn(forwarded));
            }
        }
    }
}

/// Forwards the query to the resolver and returns its answer.
async fn forward(query: &[u8], resolver: SocketAddr) -> io::Result<Vec<u8>> {
    let socket = upstream::datagrams(resolver)?;
    socket.send(query).await?;
    receive_answer(query, &socket).await
}

/// Returns the next message with the ID of the query.
pub(super) async fn receive_answer(query: &[u8], socket: &UdpSocket) -> io::Result<Vec<u8>> {
    loop {
        // Allocate only when a message is ready: many queries may be waiting.
        socket.readable().await?;
        let mut answer = vec![0; MESSAGE_MAX];
        match socket.try_recv(&mut answer) {
            Ok(count) => answer.truncate(count),
            Err(cause) if cause.kind() == io::ErrorKind::WouldBlock => continue,
            Err(cause) => return Err(cause),
        }
        if query.get(..2).is_none_or(|number| answer.starts_with(number)) {
            return Ok(answer);
        }
    }
}
