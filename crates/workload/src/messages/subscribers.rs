//! Runs the subscribers: connects them, connects them again with a backoff, and drains them at the end.

use std::sync::Arc;
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::Options;
use super::attempt::listen;
use super::newcomers::Newcomers;
use super::publishers::Publishers;
use super::recording::Recording;
use crate::client::Driver;
use crate::client::subscriber::{Inbox, Status, Subscriber};
use crate::error::MessagingError;
use crate::{Clock, Error, Sink};
use firedrill_record::history::deliveries::{Entry, NEWCOMER_GRACE};
use firedrill_record::history::{Key, Time};
use firedrill_record::inventory::NodeId;

/// The time between the first attempts of two subscribers, so that the start is not a reconnect storm.
const START_INTERVAL: Duration = Duration::from_micros(500);
/// The load starts without the remaining subscribers if no subscription is confirmed for this time. Some servers
/// answer only with the first message.
const QUIET: Duration = Duration::from_secs(3);
/// How long the subscriptions may take to reach the other nodes.
const SETTLE: Duration = Duration::from_millis(250);
const POLL: Duration = Duration::from_millis(50);

/// The subscribers of a drill. Dropping this value disconnects them, and records their last observations.
pub struct Subscribers {
    options: Options,
    recording: Arc<Recording>,
    publishers: Publishers,
    newcomers: Arc<Newcomers>,
    tasks: JoinSet<()>,
}

impl std::fmt::Debug for Subscribers {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        f.debug_struct("Subscribers").field("options", &self.options).finish_non_exhaustive()
    }
}

impl Subscribers {
    /// Starts all subscribers.
    pub fn start(
        options: &Options,
        driver: &Arc<dyn Driver>,
        sink: Arc<dyn Sink>,
        clock: Clock,
    ) -> Result<Subscribers, Error> {
        let recording = Arc::new(Recording::new(options.keys, options.each, sink, clock));
        let mut tasks = JoinSet::new();
        tasks.spawn(Arc::clone(&recording).run());
        for number in 0..options.subscribers() {
            let key = number / options.each;
            let subscriber = driver.subscriber(number, key)?;
            tasks.spawn(stay_subscribed(
                subscriber,
                (number, key),
                options.clone(),
                recording.clone(),
            ));
        }
        let publishers = Publishers::new(Arc::clone(driver), clock);
        let newcomers = Arc::new(Newcomers::new(options, driver, &recording, &publishers));
        tasks.spawn(Arc::clone(&newcomers).run());
        Ok(Subscribers { options: options.clone(), recording, publishers, newcomers, tasks })
    }

    /// Sends new subscribers and publishers to the nodes of a fault that was healed; to all, if it names none.
    pub fn test_restored(&self, nodes: &[NodeId]) {
        self.newcomers.add_restored(nodes);
    }

    /// Whether the restored and added nodes have served their new clients, or have had `within` for that.
    pub fn have_tested_nodes(&self, within: Duration) -> bool {
        self.newcomers.are_done(within) && !self.publishers.are_moving()
    }

    /// The driver for the workers of the load.
    pub fn publishers(&self) -> Arc<dyn Driver> {
        Arc::new(self.publishers.clone())
    }

    /// Returns when all are subscribed, or when no more subscriptions are confirmed.
    pub async fn wait_until_subscribed(&self) {
        let (mut most, mut progress_at) = (0, Instant::now());
        while most < self.options.subscribers() as usize && progress_at.elapsed() < QUIET {
            sleep(POLL).await;
            let subscribed = self.recording.subscribed();
            if subscribed > most {
                (most, progress_at) = (subscribed, Instant::now());
            }
        }
        sleep(SETTLE).await;
    }

    /// Whether this holds for each subscriber, with its channel.
    fn all(&self, mut holds: impl FnMut(Key, &Status) -> bool) -> bool {
        let all = self.recording.observations.lock();
        let statuses = &all.statuses[..self.recording.subscribers];
        (0..).zip(statuses).all(|(number, status)| holds(number / self.options.each, status))
    }

    /// Describes why some subscribers cannot show how the system delivers: they have no message, or cannot resume.
    pub fn without_messages(&self) -> Option<Error> {
        let all = self.recording.observations.lock();
        let statuses = &all.statuses[..self.recording.subscribers];
        let silent = || (0..).zip(statuses).filter(|(_, status)| status.last_message.is_none());
        let Some((number, status)) = silent().next() else {
            return statuses.iter().find_map(|status| status.mistake.clone());
        };
        let key = number / self.options.each;
        let cause = match (status.subscribed_at, &status.last_error, &status.ignored) {
            (None, Some(error), _) => error.clone(),
            _ if self.publishers.last_acknowledged(key).is_none() => {
                MessagingError::NothingSent.into()
            }
            (None, None, _) => MessagingError::NotConfirmed(self.options.timeout).into(),
            (Some(_), _, ignored) => MessagingError::NothingFound(ignored.clone()).into(),
        };
        let (count, total) = (silent().count(), statuses.len());
        Some(MessagingError::Silent { count, total, number, key, cause: cause.into() }.into())
    }

    /// Whether each subscriber has received a message that was sent after this time, and after its last reconnection.
    pub fn are_back(&self, since: Time) -> bool {
        self.all(|_, status| {
            self.publishers.have_reached(status, status.subscribed_at.max(Some(since)))
        })
    }

    /// How long [`Subscribers::drain`] takes at most.
    pub fn drain_limit(&self, within: Duration) -> Duration {
        self.options.longest_reconnection() + within * 2
    }

    /// Waits until each subscriber has had `within` for the last messages, both after now and after its reconnection.
    /// Waits longer for those that lack the last message, to tell a late message from a lost one.
    pub async fn drain(mut self, within: Duration) {
        let clock = self.recording.clock;
        let limit = clock.now() + self.drain_limit(within);
        // A message that is sent just before the last one can arrive after it.
        let last = |key| self.publishers.last_acknowledged(key).map(|at| at - SETTLE);
        let is_done = |key, status: &Status| {
            let has_had_time = status.subscribed_at.is_some_and(|at| at + within <= clock.now());
            has_had_time && self.publishers.have_reached(status, last(key))
        };
        // A newcomer does not reconnect, but it may still have to notice that its connection is dead.
        let is_waiting = |(key, status): &(Key, Status)| {
            !self.publishers.have_reached(status, last(*key))
                && last(*key) > status.subscribed_at.map(|at| at + NEWCOMER_GRACE)
        };
        sleep(within).await;
        while clock.now() < limit
            && (!self.all(is_done) || self.newcomers.subscribed().iter().any(is_waiting))
        {
            sleep(POLL).await;
        }
        let at = clock.now();
        self.tasks.shutdown().await;
        self.recording.flush(|lines| Some(Entry::Drained { at, lines }));
    }
}

impl Drop for Subscribers {
    fn drop(&mut self) {
        self.recording.flush(|_| None);
    }
}

async fn stay_subscribed(
    mut subscriber: Box<dyn Subscriber>,
    (number, key): (u32, Key),
    options: Options,
    recording: Arc<Recording>,
) {
    let observations = Arc::clone(&recording.observations);
    let mut inbox = Inbox::new(observations, recording.clock, (number, key), options.heartbeat);
    let mut backoff = options.backoff;
    sleep(START_INTERVAL * number).await;
    for attempt in 0_u64.. {
        let error = listen(&mut *subscriber, &mut inbox, number, &options, &recording).await;
        if inbox.end(error) {
            backoff = options.backoff;
        }
        let mut random =
            ChaCha8Rng::seed_from_u64(options.seed ^ attempt << 32 ^ u64::from(number));
        let share = 1.0 - options.jitter.fraction() * random.random::<f64>();
        sleep(backoff.min(options.max_backoff).mul_f64(share).max(inbox.retry_after)).await;
        backoff = (backoff * 2).min(options.max_backoff);
    }
}
