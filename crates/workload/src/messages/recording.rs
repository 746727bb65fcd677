//! Passes the subscribers' observations to the record in batches, and records when the runner is too busy for them.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::runtime::Handle;

use crate::client::subscriber::{Inbox, Observations, Status};
use crate::{Clock, Sink};
use firedrill_record::history::deliveries::Entry;
use firedrill_record::history::{Key, Time};

/// The time between two batches.
const PERIOD: Duration = Duration::from_millis(50);
/// A task that wakes this late shows that the runner has stalled.
pub(super) const STALL: Duration = Duration::from_millis(100);
/// The length of the intervals in which the use of the runtime is judged.
const WINDOW: Duration = Duration::from_millis(500);
/// If all threads are busy for this share of an interval, messages may wait in the sockets.
const BUSY: f64 = 0.9;

pub(super) struct Recording {
    pub observations: Arc<Mutex<Observations>>,
    pub clock: Clock,
    /// The number of subscribers, without the additional ones that follow them.
    pub subscribers: usize,
    sink: Arc<dyn Sink>,
    /// The number of entries so far. The lock keeps batches in order.
    lines: Mutex<u64>,
}

impl Recording {
    pub fn new(keys: u32, each: u32, sink: Arc<dyn Sink>, clock: Clock) -> Recording {
        let subscribers = (keys * each) as usize;
        let observations = Arc::new(Mutex::new(Observations::default()));
        observations.lock().statuses = vec![Default::default(); subscribers];
        sink.observed(Entry::Subscribers { keys, each });
        Recording { observations, clock, subscribers, sink, lines: Mutex::new(1) }
    }

    /// Records the observations so far, and then `last`, which gets the number of entries before it.
    pub fn flush(&self, last: impl FnOnce(u64) -> Option<Entry>) {
        let mut lines = self.lines.lock();
        let mut all = self.observations.lock();
        let events = std::mem::take(&mut all.events);
        let rows = std::mem::take(&mut all.deliveries);
        let cursors = std::mem::take(&mut all.cursors);
        drop(all);
        let cursors = (!cursors.is_empty()).then_some(Entry::Cursors(cursors));
        let events = (!events.is_empty()).then_some(Entry::Events(events));
        let rows = (!rows.is_empty()).then_some(Entry::Deliveries(rows));
        let mut entries: Vec<_> = events.into_iter().chain(rows).chain(cursors).collect();
        entries.extend(last(*lines + entries.len() as u64));
        *lines += entries.len() as u64;
        entries.into_iter().for_each(|entry| self.sink.observed(entry));
    }

    /// Creates the inbox of a subscriber.
    pub fn inbox(&self, number: u32, key: Key, heartbeat: Duration) -> Inbox {
        Inbox::new(Arc::clone(&self.observations), self.clock, (number, key), heartbeat)
    }

    /// Records an additional subscriber with this entry, and returns its number.
    pub fn add_subscriber(&self, entry: Entry) -> u32 {
        let mut number = 0;
        self.flush(|_| {
            let statuses = &mut self.observations.lock().statuses;
            number = statuses.len() as u32;
            statuses.push(Status::default());
            Some(entry)
        });
        number
    }

    /// The state of a subscriber.
    pub fn status(&self, number: u32) -> Status {
        self.observations.lock().statuses[number as usize].clone()
    }

    /// The number of subscribers that have a subscription now.
    pub fn subscribed(&self) -> usize {
        let all = self.observations.lock();
        all.statuses[..self.subscribers]
            .iter()
            .filter(|status| status.subscribed_at.is_some())
            .count()
    }

    /// Records batches until it is cancelled.
    pub async fn run(self: Arc<Self>) {
        let mut window = (self.clock.now(), busy_time());
        let mut reported = 0;
        loop {
            let due = self.clock.now() + PERIOD;
            self.clock.sleep_until(due).await;
            let now = self.clock.now();
            let mut stalled_since: Option<Time> = (now.since(due) >= STALL).then_some(due);
            let (start, busy_before) = window;
            if now.since(start) >= WINDOW {
                window = (now, busy_time());
                if window.1.saturating_sub(busy_before) >= now.since(start).mul_f64(BUSY) {
                    stalled_since = Some(start);
                }
                let subscribed = self.subscribed();
                if std::mem::replace(&mut reported, subscribed) != subscribed {
                    self.sink.subscribed(subscribed, self.subscribers);
                }
            }
            self.flush(|_| stalled_since.map(|from| Entry::Stall(from, now)));
        }
    }
}

/// The average time for which the runtime's threads have been busy.
fn busy_time() -> Duration {
    let metrics = Handle::current().metrics();
    let workers = 0..metrics.num_workers();
    let total: Duration = workers.clone().map(|i| metrics.worker_total_busy_duration(i)).sum();
    total / workers.len().max(1) as u32
}
