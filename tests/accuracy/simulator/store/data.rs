//! The sets of the simulated store. A write takes effect at the instant of its acknowledgement.

use std::collections::BTreeMap;
use std::ops::Range;

use super::Millis;

#[derive(Debug, Default)]
pub struct Data {
    /// The elements of each key, with the times of their writes.
    sets: BTreeMap<u32, Vec<(Millis, i64)>>,
    pub lost_writes: usize,
    /// Reads that missed a write which was acknowledged before they began.
    pub stale_reads: usize,
    /// Reads that missed any write, even a concurrent one.
    pub incomplete_reads: usize,
}

impl Data {
    pub fn insert(&mut self, key: u32, element: i64, now: Millis) {
        self.sets.entry(key).or_default().push((now, element));
    }

    /// Returns the elements of a key, except for those that were written in the `gaps`.
    pub fn elements(&self, key: u32, gaps: &[Range<Millis>]) -> Vec<i64> {
        let writes = self.sets.get(&key).into_iter().flatten();
        let visible = writes.filter(|(at, _)| !gaps.iter().any(|gap| gap.contains(at)));
        visible.map(|(_, element)| *element).collect()
    }

    /// Answers a client with the elements that a key had at the time `snapshot`.
    pub fn read_snapshot(&mut self, key: u32, snapshot: Millis, sent_at: Millis) -> Vec<i64> {
        let writes = self.sets.get(&key).into_iter().flatten();
        let (visible, missed): (Vec<_>, Vec<_>) = writes.partition(|(at, _)| *at < snapshot);
        self.incomplete_reads += usize::from(!missed.is_empty());
        self.stale_reads += usize::from(missed.iter().any(|&&(at, _)| at < sent_at));
        visible.iter().map(|&&(_, element): &&(Millis, i64)| element).collect()
    }

    pub fn lose_writes_since(&mut self, since: Millis) {
        for writes in self.sets.values_mut() {
            let kept = writes.partition_point(|(at, _)| *at < since);
            self.lost_writes += writes.drain(kept..).count();
        }
    }

    pub fn has_write_in(&self, gap: &Range<Millis>) -> bool {
        self.sets.values().flatten().any(|(at, _)| gap.contains(at))
    }
}
