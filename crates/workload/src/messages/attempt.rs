//! The attempts of a subscriber to subscribe, with their time limit and their backoff.

use std::sync::Arc;
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tokio::time::sleep;

use super::Options;
use super::recording::Recording;
use crate::Error;
use crate::client::Driver;
use crate::client::subscriber::{Inbox, Subscriber};
use crate::error::MessagingError;
use firedrill_record::history::Key;

/// The time between the first attempts of two subscribers, so that the start is not a reconnect storm.
pub(super) const START_INTERVAL: Duration = Duration::from_micros(500);

/// A subscriber with its inbox.
pub(super) struct Member {
    pub subscriber: Box<dyn Subscriber>,
    pub inbox: Inbox,
    pub number: u32,
    pub recording: Arc<Recording>,
    options: Options,
    attempts: u64,
}

impl Member {
    pub fn new(
        driver: &dyn Driver,
        (number, key): (u32, Key),
        options: &Options,
        recording: &Arc<Recording>,
    ) -> Result<Member, Error> {
        Ok(Member {
            subscriber: driver.subscriber(number, key)?,
            inbox: recording.inbox(number, key, options.heartbeat),
            number,
            recording: Arc::clone(recording),
            options: options.clone(),
            attempts: 0,
        })
    }

    /// Makes one attempt to subscribe, and returns why it or its connection has ended.
    pub async fn listen(&mut self) -> Error {
        self.inbox.begin();
        let unconfirmed = async {
            sleep(self.options.timeout).await;
            let status = self.recording.status(self.number);
            if status.subscribed_at.is_some() || status.awaits_message {
                std::future::pending::<()>().await;
            }
            MessagingError::NotConfirmed(self.options.timeout).into()
        };
        tokio::select! {
            biased;
            Err(error) = self.subscriber.listen(&mut self.inbox) => error,
            error = unconfirmed => error,
        }
    }

    /// Subscribes again after each disconnection, at any server, unless the inbox is leaving.
    pub async fn stay_subscribed(&mut self) {
        let Options { backoff: first, max_backoff, jitter, seed, .. } = self.options;
        let mut backoff = first;
        loop {
            let error = self.listen().await;
            if self.inbox.leaving.is_cancelled() {
                return;
            }
            self.inbox.only_server = None;
            if self.inbox.end(error) {
                backoff = first;
            }
            let mut random =
                ChaCha8Rng::seed_from_u64(seed ^ self.attempts << 32 ^ u64::from(self.number));
            let share = 1.0 - jitter.fraction() * random.random::<f64>();
            self.attempts += 1;
            sleep(backoff.min(max_backoff).mul_f64(share).max(self.inbox.retry_after)).await;
            backoff = (backoff * 2).min(max_backoff);
        }
    }
}
