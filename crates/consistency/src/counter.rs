//! Counters: each total must lie within the bounds that the additions allow (Jepsen's `checker/counter`).
//!
//! An addition that was acknowledged before a read was invoked must count. An addition that was invoked before the
//! read returned, and is not known to have failed, may count. Negative deltas swap the lower and the upper bound. The
//! check is necessary, not sufficient: a total within the bounds may still be stale.

mod text;

use std::collections::BTreeMap;

use super::operations::{client_operations, latest_effect, may_take_effect, reply};
use super::{Check, Code, Finding, describe};
use firedrill_record::history::{Call, Key, Operation, Record, Reply, Time};

/// Checks each total against its bounds.
#[derive(Debug)]
pub struct Counter;

/// Prefix sums of deltas, ordered by time.
#[derive(Default)]
struct PrefixSums(Vec<(Time, i64)>);

impl PrefixSums {
    fn accumulate(&mut self) {
        self.0.sort_unstable();
        let mut sum = 0i64;
        for (_, value) in &mut self.0 {
            sum = sum.saturating_add(*value);
            *value = sum;
        }
    }
    fn before(&self, at: Time, included: bool) -> i64 {
        let n = self.0.partition_point(|(t, _)| *t < at || (included && *t == at));
        n.checked_sub(1).map_or(0, |i| self.0[i].1)
    }
}

#[derive(Default)]
struct CounterHistory<'a> {
    adds: Vec<&'a Operation>,
    reads: Vec<(&'a Operation, i64)>,
}

/// A read whose total is out of bounds.
pub struct OutOfBounds<'a> {
    read: &'a Operation,
    found: i64,
    low: i64,
    high: i64,
}

impl Check for Counter {
    fn name(&self) -> &'static str {
        "counter"
    }

    fn check(&self, record: &Record) -> Finding {
        let counters = group_by_key(record);
        let reads: usize = counters.values().map(|c| c.reads.len()).sum();
        if reads == 0 {
            return Finding::new(Code::NoReads, text::NO_READ);
        }
        let violations: Vec<_> = counters
            .iter()
            .flat_map(|(k, c)| find_violations(c).into_iter().map(move |b| (*k, b)))
            .collect();
        let Some((key, first)) = violations.first() else {
            return Finding::pass(text::within_bounds(reads)).with_figure("reads", reads as f64);
        };
        let counter = &counters[key];
        let read = first.read;
        let additions =
            if first.found < first.low { last_acknowledged(counter, read) } else { vec![] };
        let heading = text::heading(additions.len());
        Finding::new(Code::TotalOutOfBounds, text::summary(*key, first, violations.len(), reads))
            .about(format!("k{key}"))
            .during(describe::during(record, read))
            .with_evidence([heading.to_string()])
            .with_operations(record, additions.into_iter().chain([read]))
            .with_figure("total", first.found as f64)
            .with_figure("total_at_least", first.low as f64)
            .with_figure("total_at_most", first.high as f64)
            .with_figure("reads", reads as f64)
            .with_figure("reads_out_of_bounds", violations.len() as f64)
    }
}

fn group_by_key(record: &Record) -> BTreeMap<Key, CounterHistory<'_>> {
    let mut counters: BTreeMap<Key, CounterHistory> = BTreeMap::new();
    for o in client_operations(record) {
        match (&o.call, reply(o)) {
            (Call::Add { key, .. }, _) if may_take_effect(o) => {
                counters.entry(*key).or_default().adds.push(o);
            }
            (Call::Total { key }, Some(Reply::Value(total))) => {
                let total = total.unwrap_or(0);
                counters.entry(*key).or_default().reads.push((o, total));
            }
            _ => {}
        }
    }
    counters
}

fn delta(o: &Operation) -> i64 {
    if let Call::Add { delta, .. } = o.call { delta } else { 0 }
}

fn find_violations<'a>(counter: &CounterHistory<'a>) -> Vec<OutOfBounds<'a>> {
    let mut increments_done = PrefixSums::default();
    let mut increments_invoked = PrefixSums::default();
    let mut decrements_done = PrefixSums::default();
    let mut decrements_invoked = PrefixSums::default();
    for add in &counter.adds {
        let (done, invoked) = if delta(add) >= 0 {
            (&mut increments_done, &mut increments_invoked)
        } else {
            (&mut decrements_done, &mut decrements_invoked)
        };
        invoked.0.push((add.invoked, delta(add)));
        if add.outcome.is_ok() {
            done.0.push((latest_effect(add), delta(add)));
        }
    }
    for sums in [
        &mut increments_done,
        &mut increments_invoked,
        &mut decrements_done,
        &mut decrements_invoked,
    ] {
        sums.accumulate();
    }
    let mut violations = vec![];
    for &(read, found) in &counter.reads {
        let end = latest_effect(read);
        let low =
            increments_done.before(read.invoked, false) + decrements_invoked.before(end, true);
        let high =
            increments_invoked.before(end, true) + decrements_done.before(read.invoked, false);
        if found < low || found > high {
            violations.push(OutOfBounds { read, found, low, high });
        }
    }
    violations
}

fn last_acknowledged<'a>(counter: &CounterHistory<'a>, read: &Operation) -> Vec<&'a Operation> {
    let mut before: Vec<_> = counter.adds.to_vec();
    before.retain(|a| a.outcome.is_ok() && latest_effect(a) < read.invoked);
    before.sort_by_key(|a| std::cmp::Reverse(latest_effect(a)));
    before.truncate(5);
    before
}
