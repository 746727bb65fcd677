//! One outage, as far as the operations show it.

use std::cmp;
use std::time::Duration;

use super::rule::NOTICEABLE;
use crate::operations::NEVER;
use firedrill_record::history::Time;

/// The number that stands for new users, where one of a kind of operation is expected.
pub const NEW_USERS: u32 = u32::MAX;

/// The same for subscribers. It is also the process of the messages that failed or waited on their side.
pub const SUBSCRIBERS: u32 = u32::MAX - 1;

/// The start or the end of an outage. A drill does not see the time between two operations, so each has a range.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Edge {
    pub earliest: Time,
    /// The best estimate.
    pub at: Time,
    /// [`NEVER`] for an end that the load has not shown.
    pub latest: Time,
}

impl Edge {
    /// A time that is known exactly.
    pub fn exactly(at: Time) -> Edge {
        Edge { earliest: at, at, latest: at }
    }
}

/// How users felt an outage, the mildest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Symptom {
    /// The service kept answering, but late. The outage is the wait of one operation.
    Slowness,
    /// Operations waited until the service was back, and then succeeded.
    Wait,
    /// A few operations failed. They count only if there are more than `success` allows over a longer time.
    StrayErrors,
    /// Operations failed, or found no worker.
    Errors,
}

/// The operations that show an outage. If two sources have the same last sign, the later one here knows the end better.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    /// Too few of all operations succeeded.
    Share,
    /// The operations of this kind were not served.
    Kind(u32),
    /// All kinds alike were not served.
    AllKinds,
    /// New users were not served, although the others were.
    NewUsers,
}

/// A time in which users were not served.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Outage {
    pub start: Edge,
    pub end: Edge,
    /// When the clients knew of it. A change also breaks operations that were sent before it, so its cause may be later
    /// than its start, but not later than this.
    pub noticed_at: Time,
    /// When the last operation was sent or dropped that was not served.
    pub last_sign: Time,
    pub symptom: Symptom,
    /// The source of its end.
    pub source: Source,
}

impl Outage {
    pub fn length(&self) -> Duration {
        self.end.at.since(self.start.at)
    }

    /// Whether the load ended before the service had been back for a window.
    pub fn is_open(&self) -> bool {
        self.end.latest == NEVER
    }

    /// Whether its operations succeeded in the end.
    pub fn is_wait(&self) -> bool {
        self.symptom <= Symptom::Wait
    }

    /// Whether it is a wait of less than this time.
    pub fn is_wait_below(&self, limit: Duration) -> bool {
        self.is_wait() && self.length() < limit
    }

    /// The kind of operation that was the last to come back, if it came later than the others.
    pub fn lagging_kind(&self) -> Option<u32> {
        match self.source {
            Source::Kind(kind) => Some(kind),
            Source::NewUsers => Some(NEW_USERS),
            Source::Share | Source::AllKinds => None,
        }
    }

    /// Extends it by an outage that does not start earlier.
    pub fn join(&mut self, next: &Outage) {
        let last = cmp::max_by_key(*self, *next, |outage| (outage.last_sign, outage.source));
        let earliest = self.end.earliest.max(next.end.earliest);
        self.end = Edge { earliest, ..last.end };
        // No kind lags if another one comes back at about the same time.
        let are_both_specific = self.source.min(next.source) != Source::Share;
        let end_together = self.last_sign.min(next.last_sign) + NOTICEABLE > last.last_sign;
        let is_common = are_both_specific
            && self.source != next.source
            && end_together
            && last.source != Source::NewUsers;
        self.source = if is_common { Source::AllKinds } else { last.source };
        self.last_sign = last.last_sign;
        self.noticed_at = self.noticed_at.min(next.noticed_at);
        self.symptom = self.symptom.max(next.symptom);
    }
}

/// Sorts outages by their starts, and joins those that overlap.
pub fn join_overlapping(outages: &mut Vec<Outage>) {
    outages.sort_by_key(|outage| (outage.start.at, cmp::Reverse(outage.start.earliest)));
    outages.dedup_by(|next, previous| {
        let overlaps = next.start.at <= previous.last_sign;
        if overlaps {
            previous.join(next);
        }
        overlaps
    });
}
