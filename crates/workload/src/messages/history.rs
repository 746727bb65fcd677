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
use firedrill_record::history::deliveries::{Entry, Stored, SubscriberEvent};

/// The pause after a read that failed.
const PAUSE: Duration = Duration::from_secs(1);
/// How long the reads at the end are repeated while they fail.
const RETRY_TIME: Duration = Duration::from_secs(20);
/// How many channels are read at a time.
const CONCURRENCY: usize = 4;

/// Returns the task that fills the gaps of a subscriber, if its client can.
pub(super) fn fill_gaps(member: &mut Member, key: Key) -> Option<impl Future<Output = ()> + use<>> {
    let mut history = member.subscriber.history()?;
    let gaps = Arc::clone(member.inbox.gaps.insert(Arc::new(Notify::new())));
    let (number, recording) = (member.number, Arc::clone(&member.recording));
    Some(async move {
        loop {
            let (from, count) = (recording.clock.now(), recording.status(number).open_gaps);
            if count == 0 {
                gaps.notified().await;
            } else if let Ok(stored) = history.read(key, false).await {
                let event = SubscriberEvent::Filled { from, messages: stored.messages().into() };
                let mut all = recording.observations.lock();
                all.events.push((number, recording.clock.now(), event));
                all.statuses[number as usize].open_gaps -= count;
            } else {
                sleep(PAUSE).await;
            }
        }
    })
}

/// Records the stored messages of all channels, if the client can read them.
pub(super) async fn record_stored(driver: &dyn Driver, keys: Key, recording: &Recording) {
    let deadline = Instant::now() + RETRY_TIME;
    let read = |key| async move {
        let Some(mut history) = driver.history() else { return };
        let stored = loop {
            match history.read(key, true).await {
                Ok(stored) => break stored,
                Err(_) if Instant::now() < deadline => sleep(PAUSE).await,
                Err(error) => break Stored::Unreadable(error.to_string()),
            }
        };
        recording.flush(|_| Some(Entry::Stored(key, stored)));
    };
    stream::iter(0..keys).for_each_concurrent(CONCURRENCY, read).await;
}
