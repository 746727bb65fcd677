//! Sets of time intervals.

use std::ops::Range;
use std::time::Duration;

use firedrill_record::history::Time;

/// A set of times, as disjoint intervals in order. It merges the intervals that it is collected from.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Intervals(Vec<Range<Time>>);

/// The length of an interval.
pub fn length(interval: &Range<Time>) -> Duration {
    interval.end.since(interval.start)
}

impl FromIterator<Range<Time>> for Intervals {
    fn from_iter<I: IntoIterator<Item = Range<Time>>>(all: I) -> Intervals {
        let mut all: Vec<_> = all.into_iter().filter(|one| !one.is_empty()).collect();
        all.sort_unstable_by_key(|one| one.start);
        all.dedup_by(|next, last| {
            let touches = next.start <= last.end;
            last.end = if touches { last.end.max(next.end) } else { last.end };
            touches
        });
        Intervals(all)
    }
}

impl Intervals {
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = Range<Time>> + Clone {
        self.0.iter().cloned()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The intervals that have a time from `from` to `to`, both included, or that end at `from`.
    pub fn touching(&self, from: Time, to: Time) -> &[Range<Time>] {
        let later = &self.0[self.0.partition_point(|one| one.end < from)..];
        &later[..later.partition_point(|one| one.start <= to)]
    }

    pub fn contains(&self, at: Time) -> bool {
        self.touching(at, at).iter().any(|one| one.contains(&at))
    }

    /// Whether it has all times from `from` to `to`.
    pub fn includes(&self, from: Time, to: Time) -> bool {
        self.touching(from, from).iter().any(|one| to <= one.end)
    }

    /// The part between two times.
    pub fn within(&self, from: Time, to: Time) -> Intervals {
        self.touching(from, to).iter().map(|one| one.start.max(from)..one.end.min(to)).collect()
    }

    pub fn total(&self) -> Duration {
        self.0.iter().map(length).sum()
    }

    pub fn longest(&self) -> Duration {
        self.0.iter().map(length).max().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(all: &[Range<u64>]) -> Intervals {
        all.iter().map(|one| Time(one.start)..Time(one.end)).collect()
    }

    #[test]
    fn intervals_are_merged_and_cut() {
        let all = set(&[7..9, 1..4, 5..5, 2..3, 4..5]);
        assert_eq!(all, set(&[1..5, 7..9]));
        assert_eq!(all.within(Time(3), Time(8)), set(&[3..5, 7..8]));
        assert_eq!((all.total().as_nanos(), all.longest().as_nanos()), (6, 4));
        assert_eq!([0, 1, 4, 5].map(|at| all.contains(Time(at))), [false, true, true, false]);
        assert_eq!([5, 8].map(|to| all.includes(Time(2), Time(to))), [true, false]);
        assert!(
            all.touching(Time(6), Time(6)).is_empty() && all.within(Time(8), Time(2)).is_empty()
        );
    }
}
