//! Sets that only grow and are read as a whole, as in many tests of replicated sets. The contents of the reads must
//! form a chain. Along this chain, each read is placed as early as its elements allow. It must precede the return of
//! every addition that it does not contain.
//!
//! Exact, also with unknown outcomes. Time: O(n log n + m) if the history is linearizable, O(log n) times as much
//! otherwise, where m is the total size of all reads. Memory: O(n).

use std::collections::HashMap;

use super::SetCall;
use crate::objects::{Answer, NEVER, Op, spans};

/// A read: its contents, and the positions of its call and return among all events.
struct Read<'a> {
    call: u32,
    end: u32,
    all: &'a [i64],
}

/// The reads and additions of a set that only grows.
struct GrowOnlySet<'a> {
    reads: Vec<Read<'a>>,
    /// For each element, the first call of an addition and the first return of one.
    adds: HashMap<i64, (u32, u32), foldhash::fast::FixedState>,
}

/// Returns `None` if there are other operations than reads and additions without an answer.
pub(super) fn judge(ops: &[Op<SetCall>]) -> Option<Answer> {
    let spans = spans(ops);
    let mut set = GrowOnlySet { reads: vec![], adds: HashMap::default() };
    for (op, (call, end)) in ops.iter().zip(&spans) {
        match &op.call {
            SetCall::All(all) => set.reads.push(Read { call: *call, end: *end, all }),
            SetCall::Add(element, None) => {
                let known = set.adds.entry(*element).or_insert((NEVER, NEVER));
                *known = (known.0.min(*call), known.1.min(*end));
            }
            _ => return None,
        }
    }
    // Reads in a chain are ordered by size.
    set.reads.sort_unstable_by_key(|read| (read.all.len(), read.call));
    if set.is_legal(NEVER) {
        return Some(Answer::Yes);
    }
    let returned = spans.iter().enumerate().filter(|(_, (_, end))| *end != NEVER);
    let mut returns: Vec<(u32, usize)> = returned.map(|(op, (_, end))| (*end, op)).collect();
    returns.sort_unstable();
    let first = returns.partition_point(|(rank, _)| set.is_legal(rank + 1));
    returns.get(first).map(|(_, op)| Answer::No(*op))
}

impl GrowOnlySet<'_> {
    /// Whether the first `events` events have a linearization.
    fn is_legal(&self, events: u32) -> bool {
        let reads: Vec<&Read> = self.reads.iter().filter(|read| read.end < events).collect();
        // For each read, the earliest time at which its new elements can be in the set.
        let mut since: Vec<u32> = Vec::with_capacity(reads.len());
        let mut held: HashMap<i64, usize, foldhash::fast::FixedState> = HashMap::default();
        let mut before: &[i64] = &[];
        for (place, read) in reads.iter().enumerate() {
            // A read that contains an element twice is illegal.
            if read.all.windows(2).any(|pair| pair[0] == pair[1]) {
                return false;
            }
            let mut elements = read.all.iter();
            // Both are ascending.
            if !before.iter().all(|element| elements.any(|other| other == element)) {
                return false;
            }
            let mut latest = 0;
            if read.all.len() > before.len() {
                for element in read.all {
                    held.entry(*element).or_insert_with(|| {
                        latest = latest.max(self.adds.get(element).map_or(NEVER, |add| add.0));
                        place
                    });
                }
            }
            since.push(latest);
            before = read.all;
        }
        // For each read, the time by which the first element that it lacks must have been added.
        let mut until = vec![NEVER; reads.len() + 1];
        for (element, (_, end)) in self.adds.iter().filter(|(_, (_, end))| *end < events) {
            let first = held.get(element).copied().unwrap_or(reads.len());
            until[first] = until[first].min(*end);
        }
        for place in (0..reads.len()).rev() {
            until[place] = until[place].min(until[place + 1]);
        }
        let mut low = 0;
        let mut placed = 0;
        for (place, read) in reads.iter().enumerate() {
            // Reads with the same contents may take effect in any order.
            if place > 0 && read.all.len() > reads[place - 1].all.len() {
                low = placed;
            }
            low = low.max(since[place]);
            let at = low.max(read.call);
            if at >= read.end || at >= until[place + 1] {
                return false;
            }
            placed = placed.max(at);
        }
        true
    }
}
