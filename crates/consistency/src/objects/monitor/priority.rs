//! Priority queues. While a value is in the queue, no value of lower priority can be next. This is the only
//! constraint. So values are placed in order of priority, each in the queue as briefly as possible: put as late as
//! possible, and taken as early as the values before it allow. The gaps that this blocks are blocked in every order.
//!
//! Time: O(n α(n)) after sorting. Memory: O(n).

use super::elements::{ElementTimes, View};

/// Gaps between events. Some are blocked, and can be skipped quickly (disjoint sets, after Tarjan).
struct Gaps {
    next: Vec<u32>,
    /// Shifted by one, so that 0 means none.
    before: Vec<u32>,
}

fn find(parents: &mut [u32], mut at: u32) -> u32 {
    while parents[at as usize] != at {
        let up = parents[parents[at as usize] as usize];
        parents[at as usize] = up;
        at = up;
    }
    at
}

impl Gaps {
    fn new(gaps: u32) -> Gaps {
        Gaps { next: (0..=gaps).collect(), before: (0..=gaps).collect() }
    }
    /// The first free gap at or after this one.
    fn from(&mut self, gap: u32) -> u32 {
        find(&mut self.next, gap)
    }
    /// The last free gap up to this one, which must exist.
    fn up_to(&mut self, gap: u32) -> u32 {
        find(&mut self.before, gap + 1).saturating_sub(1)
    }
    fn forbid(&mut self, from: u32, to: u32) {
        let mut gap = self.from(from);
        while gap < to {
            self.next[gap as usize] = gap + 1;
            self.before[gap as usize + 1] = gap;
            gap = self.from(gap + 1);
        }
    }
}

/// Whether there is a linearization.
pub(super) fn is_legal(view: &View) -> bool {
    // The gap at the end is never blocked, since no value is taken later.
    let mut gaps = Gaps::new(view.events + 1);
    for element in &view.elements {
        let put = element.put;
        let take = element.take;
        let mut latest = put.1 - 1;
        let mut earliest = gaps.from(put.0.max(take.0));
        for peek in view.peeks_of(element) {
            let first = gaps.from(put.0.max(peek.0));
            if first >= peek.1 {
                return false;
            }
            earliest = earliest.max(first);
            latest = latest.min(gaps.up_to(peek.1 - 1));
        }
        if earliest >= take.1 {
            return false;
        }
        gaps.forbid(latest + 1, earliest);
    }
    view.empties.iter().all(|empty| gaps.from(empty.0) < empty.1)
}

/// A value blocks all values of lower priority.
pub(super) fn keys(view: &View, place: usize, _: &ElementTimes) -> (u32, u32) {
    let from_last = (view.elements.len() - place) as u32;
    (from_last, from_last)
}
