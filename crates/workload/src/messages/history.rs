//! Reads the messages that the system has stored: for a subscriber after a gap, and for all channels at the end.

use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, stream};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use super::attempt::Member;
use super::recording::Recording;
use crate::client::Driver;
use firedrill_record::history::Key;
use firedrill_record::history::deliveries::{Entry, Listing, Stored, SubscriberEvent};

/// The pause after a read that failed.
const PAUSE: Duration = Duration::from_secs(1);
/// How long the reads at the end are repeated while they fail.
const RETRY_TIME: Duration = Duration::from_secs(20);
/// How often the read at a single node is repeated. A standby never answers it.
const NODE_RETRIES: u32 = 2;
/// How many channels are read at a time.
const CONCURRENCY: usize = 4;

/// Returns the task that fills the gaps of a subscriber, if its client can.
pub(super) fn fill_gaps(member: &mut Member, key: Key) -> Option<impl Future<Output = ()> + use<>> {
    let mut history = member.subscriber.history()?;
    let gaps = Arc::clone(member.inbox.gaps.insert(Arc::new(Notify::new())));
    let number = member.number;
    let recording = Arc::clone(&member.recording);
    Some(async move {
        loop {
            let from = recording.clock.now();
            let count = recording.status(number).open_gaps;
            if count == 0 {
                gaps.notified().await;
                continue;
            }
            let event = match history.read(key, false).await {
                Ok(read) => {
                    SubscriberEvent::Filled { from, messages: read.stored.messages().into() }
                }
                Err(error) => SubscriberEvent::NotFilled(error.to_string()),
            };
            let is_filled = matches!(event, SubscriberEvent::Filled { .. });
            {
                let mut all = recording.observations.lock();
                all.events.push((number, recording.clock.now(), event));
                all.statuses[number as usize].open_gaps -= if is_filled { count } else { 0 };
            }
            if !is_filled {
                sleep(PAUSE).await;
            }
        }
    })
}

/// Records the stored messages of all channels, if the client can read them: on the normal path, and at each node.
pub(super) async fn record_stored(driver: &dyn Driver, keys: Key, recording: &Recording) {
    let Some(driver) = driver.subscriptions() else { return };
    let deadline = Instant::now() + RETRY_TIME;
    let read = |key| async move {
        let at_nodes = driver.histories().into_iter();
        let at_nodes = at_nodes.map(|(node, history)| (Some(node.to_string()), history));
        let all: Vec<_> =
            driver.history().map(|any| (None, any)).into_iter().chain(at_nodes).collect();
        // One at a time, because a reader's own text would shift the pages of another one.
        for (node, mut history) in all {
            let mut retries = 0..if node.is_some() { NODE_RETRIES } else { u32::MAX };
            let mut listing = loop {
                match history.read(key, true).await {
                    Ok(listing) => break listing,
                    Err(_) if Instant::now() < deadline && retries.next().is_some() => {
                        sleep(PAUSE).await
                    }
                    Err(error) => break Listing::new(key, Stored::Unreadable(error.to_string())),
                }
            };
            listing.node = node;
            recording.flush(|_| Some(Entry::Stored(listing)));
        }
    };
    stream::iter(0..keys).for_each_concurrent(CONCURRENCY, read).await;
}
