//! Sends the messages of a channel to a subscriber. A channel is a log, and each node serves its own replica of it.
//!
//! A node that has lost contact with the leader ends its subscriptions, so that the subscribers move to another node.

use std::time::Duration;

use futures::SinkExt;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tokio_util::codec::{Framed, LinesCodec, LinesCodecError};

use super::Bug;
use super::error::Refusal;
use super::protocol::{Feed, Subscription};
use super::service::Service;

/// The maximum time between two lines.
const HEARTBEAT: Duration = Duration::from_millis(500);
/// The maximum number of messages in a line.
const BATCH: usize = 1024;

/// Serves a subscription until the subscriber disconnects, or the node loses contact.
pub(crate) async fn serve(
    mut lines: Framed<TcpStream, LinesCodec>,
    drill: u32,
    Subscription { key, from }: Subscription,
    service: &Service,
) -> Result<(), LinesCodecError> {
    let mut changes = service.replica.changes();
    let end = service.replica.log(drill, key, |log| log.len() as u64);
    let mut next = match from {
        Some(from) if service.has(Bug::ResumeSkips) => from.max(end),
        from => from.unwrap_or(end),
    };
    let mut heartbeat_at = Instant::now();
    while service.has_contact() {
        changes.mark_unchanged();
        let messages: Vec<_> = service.replica.log(drill, key, |log| {
            log.iter()
                .skip(usize::try_from(next).unwrap_or(usize::MAX))
                .take(BATCH)
                .copied()
                .collect()
        });
        if messages.is_empty() && Instant::now() < heartbeat_at {
            let _ = timeout(HEARTBEAT, changes.changed()).await;
            continue;
        }
        next += messages.len() as u64;
        heartbeat_at = Instant::now() + HEARTBEAT;
        lines.send(json(&Feed::Messages { messages, next })?).await?;
    }
    lines.send(json(&Feed::Fail(Refusal::NoContact.to_string()))?).await
}

fn json(feed: &Feed) -> std::io::Result<String> {
    Ok(serde_json::to_string(feed)?)
}
