//! The options of the views of many runs.

use std::time::Duration;

use jiff::Timestamp;

/// What the overviews show.
#[derive(Debug, Clone, Copy)]
pub struct Options {
    /// The current time.
    pub now: Timestamp,
    /// A scenario is stale if no run of it has started for this long.
    pub stale: Duration,
    /// How many runs of each scenario to list.
    pub last: usize,
}
