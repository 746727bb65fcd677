//! DNS queries over UDP.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::UdpSocket;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};

use super::question::{Fate, fate};
use super::{Post, upstream};

/// Maximum message length in bytes.
pub(super) const MESSAGE_MAX: usize = 65_535;
/// Maximum number of queries in flight to a resolver. Each takes a file descriptor; a process may have about 1000,
/// and other parts of the agent need some.
const UNDER_WAY_MAX: usize = 160;
/// Timeout for the resolver's answer: longer than the timeouts of the clients.
const PATIENCE: Duration = Duration::from_secs(15);
/// Delay before the next read after an error.
const PAUSE: Duration = Duration::from_millis(100);

/// Answers or forwards queries until the future is dropped. At the limit of queries in flight it drops the oldest
/// one: the client retries, and a resolver that was down does not find a backlog.
pub(super) async fn serve(socket: UdpSocket, post: Post) {
    let socket = Arc::new(socket);
    let mut under_way = JoinSet::new();
    let mut in_order = VecDeque::<AbortHandle>::new();
    let mut buffer = vec![0; MESSAGE_MAX];
    loop {
        while under_way.try_join_next().is_some() {}
        let Ok((count, from)) = socket.recv_from(&mut buffer).await else {
            sleep(PAUSE).await;
            continue;
        };
        let question = buffer.get(..count).unwrap_or_default();
        let held = post.told.borrow().clone();
        match fate(question, &held) {
            Fate::Silence => {}
            Fate::Answer(answer) => {
                let _ = socket.send_to(&answer, from).await;
            }
            Fate::Forward => {
                in_order.retain(|one| !one.is_finished());
                if in_order.len() >= UNDER_WAY_MAX
                    && let Some(oldest) = in_order.pop_front()
                {
                    oldest.abort();
                }
                let (socket, question) = (socket.clone(), question.to_vec());
                let resolver = post.resolver;
                let forwarded = post.under_way.track_future(async move {
                    let answer = timeout(PATIENCE, forward(&question, resolver)).await;
                    if let Ok(Ok(answer)) = answer {
                        let _ = socket.send_to(&answer, from).await;
                    }
                });
                in_order.push_back(under_way.spawn(forwarded));
            }
        }
    }
}

/// Forwards the query to the resolver and returns its answer.
async fn forward(question: &[u8], resolver: SocketAddr) -> io::Result<Vec<u8>> {
    let socket = upstream::datagrams(resolver)?;
    socket.send(question).await?;
    answer_to(question, &socket).await
}

/// Returns the next message with the ID of the query.
pub(super) async fn answer_to(question: &[u8], socket: &UdpSocket) -> io::Result<Vec<u8>> {
    loop {
        // Allocate only when a message is ready: many queries may be waiting.
        socket.readable().await?;
        let mut answer = vec![0; MESSAGE_MAX];
        match socket.try_recv(&mut answer) {
            Ok(count) => answer.truncate(count),
            Err(why) if why.kind() == io::ErrorKind::WouldBlock => continue,
            Err(why) => return Err(why),
        }
        if question.get(..2).is_none_or(|number| answer.starts_with(number)) {
            return Ok(answer);
        }
    }
}
