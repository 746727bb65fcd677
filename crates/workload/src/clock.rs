//! The clock of a drill, which the workload shares. It uses Tokio's clock, so that tests can run in virtual time.

use std::time::Duration;

use tokio::time::Instant;

use firedrill_record::history::Time;

/// Counts time from the start of the drill.
#[derive(Debug, Clone, Copy)]
pub struct Clock {
    started_at: Instant,
}

impl Clock {
    /// Returns a clock that starts at zero now.
    pub fn start() -> Clock {
        Clock { started_at: Instant::now() }
    }
    /// Returns a clock that shows this time now.
    pub(crate) fn start_at(now: Time) -> Clock {
        Clock { started_at: Instant::now() - Duration::from_nanos(now.0) }
    }
    /// The current time.
    pub fn now(&self) -> Time {
        self.at(Instant::now())
    }
    /// Converts an instant to a time. Instants before the start become zero.
    pub fn at(&self, instant: Instant) -> Time {
        Time::after_start(instant.saturating_duration_since(self.started_at))
    }
    /// Converts a time to an instant.
    pub fn instant(&self, time: Time) -> Instant {
        self.started_at + Duration::from_nanos(time.0)
    }
    /// Waits until this time, or returns at once if it has passed.
    pub async fn sleep_until(&self, time: Time) {
        tokio::time::sleep_until(self.instant(time)).await;
    }
}
