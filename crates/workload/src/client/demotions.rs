//! Lets all processes leave a primary as soon as one has found it read-only, as an application's pool does.
//!
//! A process is idle most of the time. If each had to fail once, an outage would grow with their number.

use std::sync::atomic::{AtomicU64, Ordering};

/// Counts how often a primary has turned out to be read-only.
#[derive(Debug, Default)]
pub(super) struct Demotions(AtomicU64);

impl Demotions {
    /// A connection is stale if this has changed since it was opened.
    pub(super) fn count(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    /// Reports a connection that was opened at this count. One that is already stale changes nothing.
    pub(super) fn report(&self, count: u64) {
        let _ = self.0.compare_exchange(count, count + 1, Ordering::Relaxed, Ordering::Relaxed);
    }
}
