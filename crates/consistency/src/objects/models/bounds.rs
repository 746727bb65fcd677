//! Bounds on the value of a counter at a read, in any order: at least the sum of all additions that returned before
//! its call, at most the sum of all additions called before its return (Jepsen's `counter` checks exactly this). If
//! all additions are positive, the value is also at least that of any earlier read. A read outside these bounds is a
//! violation by itself.

use super::{Counter, CounterCall};
use crate::objects::Op;

/// A read that found an impossible value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OutOfBounds {
    /// The index of the read.
    pub at: usize,
    /// The value that it found.
    pub found: i64,
    /// The lowest possible value.
    pub least: i64,
    /// The highest possible value.
    pub most: i64,
    /// An earlier read that found a higher value, although the counter never decreases.
    pub earlier: Option<usize>,
}

/// Running totals by time: of positive amounts, and of negative ones.
struct RunningTotals(Vec<(u64, i64, i64)>);

impl RunningTotals {
    fn new(each: impl Iterator<Item = (u64, i64)>) -> RunningTotals {
        let mut all: Vec<_> = each.map(|(t, by)| (t, by.max(0), by.min(0))).collect();
        all.sort_unstable();
        let mut up = 0_i64;
        let mut down = 0_i64;
        for (_, more, less) in &mut all {
            up = up.saturating_add(*more);
            down = down.saturating_add(*less);
            *more = up;
            *less = down;
        }
        RunningTotals(all)
    }

    /// The totals before this time.
    fn before(&self, time: u64) -> (i64, i64) {
        let count = self.0.partition_point(|(t, ..)| *t < time);
        count.checked_sub(1).map_or((0, 0), |last| (self.0[last].1, self.0[last].2))
    }
}

/// Reads by time of return, each with the largest value found so far, and the index of the read that found it.
fn largest(ops: &[Op<CounterCall>]) -> Vec<(u64, (i64, usize))> {
    let read = |(at, op): (usize, &Op<CounterCall>)| match op.call {
        CounterCall::Read(found) => Some((op.returned?, (found, at))),
        _ => None,
    };
    let mut reads: Vec<_> = ops.iter().enumerate().filter_map(read).collect();
    reads.sort_unstable();
    let mut largest = (i64::MIN, 0);
    for (_, found) in &mut reads {
        largest = largest.max(*found);
        *found = largest;
    }
    reads
}

/// Returns the index of a read that returned before `invoked` with more than `found`. `reads` is from [`largest`].
fn find_higher_read(reads: &[(u64, (i64, usize))], invoked: u64, found: i64) -> Option<usize> {
    let count = reads.partition_point(|(returned, _)| *returned < invoked);
    let &(_, (highest, at)) = reads[..count].last()?;
    (highest > found).then_some(at)
}

/// The first read to return an impossible value.
pub fn find_out_of_bounds(counter: &Counter, ops: &[Op<CounterCall>]) -> Option<OutOfBounds> {
    let adds = || {
        ops.iter().filter_map(|op| match op.call {
            CounterCall::Add(by) | CounterCall::AddAndGet(by, _) => Some((op, by)),
            CounterCall::Read(_) => None,
        })
    };
    let called = RunningTotals::new(adds().map(|(op, by)| (op.invoked, by)));
    let settled = RunningTotals::new(adds().filter_map(|(op, by)| Some((op.returned?, by))));
    let only_rises = adds().all(|(_, by)| by >= 0);
    let largest_reads = if only_rises { largest(ops) } else { vec![] };

    // The time of return of the first violation so far, and that violation.
    let mut first: Option<(u64, OutOfBounds)> = None;
    for (at, op) in ops.iter().enumerate() {
        let CounterCall::Read(found) = op.call else { continue };
        let Some(returned) = op.returned else { continue };
        let returned = returned.max(op.invoked);
        // The read must include the additions that returned before its call, and may include those called until its
        // return.
        let (certain_rise, certain_fall) = settled.before(op.invoked);
        let (possible_rise, possible_fall) = called.before(returned.saturating_add(1));
        let least = counter.initial + certain_rise + possible_fall;
        let most = counter.initial + certain_fall + possible_rise;
        let is_within = (least..=most).contains(&found);
        let earlier =
            if is_within { find_higher_read(&largest_reads, op.invoked, found) } else { None };
        if is_within && earlier.is_none() {
            continue;
        }
        if first.is_none_or(|(first_returned, _)| returned < first_returned) {
            first = Some((returned, OutOfBounds { at, found, least, most, earlier }));
        }
    }
    first.map(|(_, out_of_bounds)| out_of_bounds)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn op(call: CounterCall, invoked: u64, returned: Option<u64>) -> Op<CounterCall> {
        Op { call, invoked, returned }
    }

    #[test]
    fn reads_outside_the_bounds_are_found() {
        use CounterCall::{Add, Read};
        let ops = |found, call, end| {
            let adds = [
                (Add(5), 0, Some(4)),
                (Add(3), 2, Some(9)),
                (Add(-2), 3, None),
                (Add(7), 20, None),
            ];
            let mut ops: Vec<_> = adds.into_iter().map(|(call, t, end)| op(call, t, end)).collect();
            ops.push(op(Read(found), call, Some(end)));
            ops
        };
        let counter = Counter { initial: 1 };
        let judge = |found, call, end| find_out_of_bounds(&counter, &ops(found, call, end));
        // Additions that returned add 6; concurrent and unknown ones add up to 3 or subtract up to 2.
        for found in [4, 6, 7, 9] {
            assert_eq!(judge(found, 5, 8), None);
        }
        let expected = |found| Some(OutOfBounds { at: 4, found, least: 4, most: 9, earlier: None });
        assert_eq!((judge(3, 5, 8), judge(10, 5, 8)), (expected(3), expected(10)));
        assert_eq!(judge(1, 4, 8), None, "what returns at the call overlaps with it");
        assert_eq!(judge(16, 10, 20), None, "and so does what is called at the return");
    }

    #[test]
    fn increasing_counter_never_decreases() {
        use CounterCall::{Add, Read};
        let ops = |by, call| {
            let adds = [op(Add(2), 0, None), op(Add(by), 0, None)];
            [adds, [op(Read(2), 1, Some(2)), op(Read(1), call, Some(9))]].concat()
        };
        let counter = Counter::default();
        assert_eq!(
            find_out_of_bounds(&counter, &ops(1, 3))
                .and_then(|out_of_bounds| out_of_bounds.earlier),
            Some(2)
        );
        assert_eq!(
            (find_out_of_bounds(&counter, &ops(1, 2)), find_out_of_bounds(&counter, &ops(-1, 3))),
            (None, None)
        );
    }
}
