//! A load whose rate changes, or whose clients retry.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use firedrill_record::history::{RateCurve, Time};

/// Workers claim no start that is further ahead, so the rate after that time can still change.
pub(super) const HORIZON: Duration = Duration::from_millis(50);

/// How clients repeat an operation that did not succeed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Retries {
    /// The maximum number of further attempts.
    pub max: u32,
    /// The pause before each.
    pub backoff: Duration,
    /// Whether a write is sent again as a part of its operation, instead of being replaced by a new one.
    pub resend: bool,
}

/// The planned rate of a running load.
#[derive(Debug)]
pub struct Pace {
    curve: Mutex<RateCurve>,
    pub(crate) retries: Retries,

    started: AtomicU64,
}

impl Pace {
    /// How long after [`Pace::multiply`] the rate changes.
    pub const LEAD: Duration = HORIZON.saturating_mul(2);

    /// Creates the pace of a load that starts at the curve's first corner.
    pub fn new(curve: RateCurve, retries: Retries) -> Pace {
        Pace { curve: Mutex::new(curve), retries, started: 0.into() }
    }

    /// Multiplies the rate as soon as possible, and returns from when.
    pub fn multiply(&self, now: Time, factor: f64) -> Time {
        let from = now + Pace::LEAD;
        let mut curve = self.curve.lock();
        curve.multiplied(from, factor).into_iter().for_each(|new| *curve = new);
        from
    }

    /// The current curve.
    pub fn curve(&self) -> RateCurve {
        self.curve.lock().clone()
    }

    /// See [`RateCurve::mean`].
    pub fn mean(&self, from: Time, to: Time) -> f64 {
        self.curve.lock().mean(from, to)
    }

    /// How many operations have started, without retries.
    pub fn started(&self) -> u64 {
        self.started.load(Ordering::Relaxed)
    }

    pub(crate) fn add_started(&self, count: u64) {
        self.started.fetch_add(count, Ordering::Relaxed);
    }

    /// Takes over the curve that the runner has changed.
    pub(crate) fn follow(&self, curve: RateCurve) {
        *self.curve.lock() = curve;
    }

    pub(super) fn time_of(&self, number: u64) -> Time {
        self.curve.lock().time_of(number)
    }
}
