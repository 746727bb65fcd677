//! The clock of a record: nanoseconds since the start of the drill.

use std::ops::{Add, Sub};
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Nanoseconds since the start of the drill, on a monotonic clock. Sufficient for 584 years.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Time(pub u64);

impl Time {
    /// The start of the drill.
    pub const ZERO: Time = Time(0);
    /// Converts the time that has elapsed since the start of the drill.
    pub fn after_start(elapsed: Duration) -> Time {
        Time(u64::try_from(elapsed.as_nanos()).unwrap_or(u64::MAX))
    }
    /// Returns the time since `earlier`, or zero if `earlier` is later.
    pub fn since(self, earlier: Time) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
    /// Returns the seconds since the start of the drill.
    pub fn as_secs_f64(self) -> f64 {
        self.0 as f64 / 1e9
    }
}

impl Add<Duration> for Time {
    type Output = Time;
    fn add(self, span: Duration) -> Time {
        Time(self.0.saturating_add(u64::try_from(span.as_nanos()).unwrap_or(u64::MAX)))
    }
}

impl Sub<Duration> for Time {
    type Output = Time;
    fn sub(self, span: Duration) -> Time {
        Time(self.0.saturating_sub(u64::try_from(span.as_nanos()).unwrap_or(u64::MAX)))
    }
}

/// How texts show times: since the start of the load, as a scenario counts. Numbers in files and reports always count
/// from the start of the drill.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LoadClock {
    /// The start of the load. `None`: there is none, and texts have the times of the record.
    pub origin: Option<Time>,
}

impl LoadClock {
    /// Formats a time for a sentence: `12.35 s`. Without a load, it has its milliseconds.
    pub fn at(self, time: Time) -> String {
        if self.origin.is_some() { self.text(time.as_secs_f64(), 2) } else { self.exactly(time) }
    }

    /// Formats a time with its milliseconds: `12.345 s`.
    pub fn exactly(self, time: Time) -> String {
        if self.origin.is_some() {
            return self.text(time.as_secs_f64(), 3);
        }
        format!("{}.{:03} s", time.0 / 1_000_000_000, time.0 / 1_000_000 % 1_000)
    }

    /// Converts the seconds of a record into those of texts.
    pub fn seconds(self, of_record: f64) -> f64 {
        of_record - self.origin.unwrap_or_default().as_secs_f64()
    }

    /// Formats the seconds of a record with this many decimals: `5.0 s`.
    pub fn text(self, of_record: f64, decimals: usize) -> String {
        let factor = 10_f64.powi(decimals as i32);
        // The addition removes the sign of a negative zero.
        format!("{:.decimals$} s", (self.seconds(of_record) * factor).round() / factor + 0.0)
    }
}
