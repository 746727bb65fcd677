//! The delays between the attempts of one request.

use std::time::Duration;

use rand::RngExt;
use tokio::time::Instant;

/// The maximum delay after a failed attempt.
const BACKOFF_MAX: Duration = Duration::from_millis(100);

pub(super) struct Backoff {
    pub deadline: Instant,
    pub next: Duration,
}

impl Backoff {
    pub async fn wait(&mut self) {
        let wait = self.next.mul_f64(rand::rng().random_range(0.5..1.0));
        self.next = (self.next * 2).min(BACKOFF_MAX);
        tokio::time::sleep_until((Instant::now() + wait).min(self.deadline)).await;
    }
}
