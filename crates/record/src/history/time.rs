//! The clock of a record: nanoseconds since the start of the drill.

use std::cell::Cell;
use std::fmt;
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

thread_local! {
    static ORIGIN: Cell<Option<Time>> = const { Cell::new(None) };
}

/// While it exists, the texts of its thread count times from the start of the load, as a scenario does, and round them.
///
/// Rejected: a parameter for each of the hundreds of sentences that have a time, some of them in released functions.
#[doc(hidden)]
#[derive(Debug)]
#[must_use]
pub struct LoadClock(Option<Time>, std::marker::PhantomData<*const ()>);

impl LoadClock {
    /// `began`: the start of the load. `None`: texts have the times of the record.
    pub fn set(began: Option<Time>) -> LoadClock {
        LoadClock(ORIGIN.replace(began), std::marker::PhantomData)
    }

    /// The start of the load, if texts count from it.
    pub fn origin() -> Option<Time> {
        ORIGIN.get()
    }

    /// Converts the seconds of a record into those of texts.
    pub fn seconds(of_record: f64) -> f64 {
        of_record - ORIGIN.get().unwrap_or_default().as_secs_f64()
    }

    /// Formats the seconds of a record with this many decimals: `5.0 s`.
    pub fn text(of_record: f64, decimals: usize) -> String {
        let factor = 10_f64.powi(decimals as i32);
        // The addition removes the sign of a negative zero.
        format!("{:.decimals$} s", (LoadClock::seconds(of_record) * factor).round() / factor + 0.0)
    }
}

impl Drop for LoadClock {
    fn drop(&mut self) {
        ORIGIN.set(self.0);
    }
}

impl fmt::Display for Time {
    /// Formats seconds with milliseconds: `12.345 s`.
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        if LoadClock::origin().is_some() {
            return f.pad(&LoadClock::text(self.as_secs_f64(), if f.alternate() { 3 } else { 2 }));
        }
        f.pad(&format!("{}.{:03} s", self.0 / 1_000_000_000, self.0 / 1_000_000 % 1_000))
    }
}
