//! Finds the faults whose losses additions of unknown outcome could hide.
//!
//! The *excess* of a total is what it has beyond the acknowledged additions. A counter is a witness for a fault if its
//! excess has changed by none or by all of the unknown additions of that time. Almost any other value is the sum of
//! some of them, also after a loss. No counter may change by more than the unknown additions of that time explain.

use std::collections::BTreeMap;

use crate::operations::{NEVER, client_operations, latest_effect};
use crate::times::window::Window;
use firedrill_record::history::{Call, FaultSpan, Key, Operation, Outcome, Record, Reply, Time};

#[derive(Default)]
struct Counter<'a> {
    acknowledged: Vec<(&'a Operation, i128)>,
    unknown: Vec<(&'a Operation, i128)>,
    /// The reads that overlap no acknowledged addition, in order, each with its excess.
    reads: Vec<(&'a Operation, i128)>,
}

/// What explains the change of an excess. The greatest of all counters decides.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Explanation {
    SomeAdditions,
    Exact,
    Nothing,
}

/// Returns the first fault that has no witness.
pub fn fault_without_witness(record: &Record) -> Option<&FaultSpan> {
    let mut counters: BTreeMap<Key, Counter> = BTreeMap::new();
    for o in client_operations(record) {
        let (Call::Add { key, .. } | Call::Total { key }) = o.call else { continue };
        let counter = counters.entry(key).or_default();
        let (list, value) = match (&o.call, &o.outcome) {
            (Call::Add { delta, .. }, Outcome::Ok(_)) => (&mut counter.acknowledged, *delta),
            (Call::Add { delta, .. }, Outcome::Unknown(_)) => (&mut counter.unknown, *delta),
            (_, Outcome::Ok(Reply::Value(total))) => (&mut counter.reads, total.unwrap_or(0)),
            _ => continue,
        };
        list.push((o, value.into()));
    }
    if counters.values().all(|counter| counter.unknown.is_empty()) {
        return None;
    }
    counters.values_mut().for_each(Counter::subtract_acknowledged);
    let explain = |window| counters.values().filter_map(|counter| counter.explain(window)).max();
    Window::all(record).find(|w| explain(*w) != Some(Explanation::Exact)).map(|w| w.fault)
}

impl Counter<'_> {
    fn subtract_acknowledged(&mut self) {
        self.acknowledged.sort_by_key(|(add, _)| add.invoked);
        self.reads.sort_by_key(|(read, _)| latest_effect(read));
        let mut additions = self.acknowledged.iter().peekable();
        let mut sum = 0;
        let mut busy_until = None;
        self.reads.retain_mut(|(read, total)| {
            while let Some((add, delta)) = additions.next_if(|a| a.0.invoked <= latest_effect(read))
            {
                sum += delta;
                busy_until = busy_until.max(add.returned);
            }
            *total -= sum;
            busy_until < Some(read.invoked)
        });
    }

    /// Compares the reads around an injection. `None`: the counter was empty before, or not read afterwards.
    fn explain(&self, Window { injected, .. }: Window) -> Option<Explanation> {
        self.acknowledged.first().filter(|(add, _)| latest_effect(add) < injected.effective)?;
        let before = self.reads.iter().rfind(|(read, _)| latest_effect(read) < injected.issued);
        let (from, excess) =
            before.map_or((Time::ZERO, 0), |(read, excess)| (read.invoked, *excess));
        let (after, later) =
            self.reads.iter().find(|(read, _)| read.invoked >= injected.effective)?;
        let between = self.unknown.iter().filter(|(add, _)| {
            add.returned.unwrap_or(NEVER) >= from && add.invoked <= latest_effect(after)
        });
        let (low, high) =
            between.fold((0, 0), |(low, high), &(_, d)| (low + d.min(0), high + d.max(0)));
        Some(match later - excess {
            change if change == 0 || change == low + high => Explanation::Exact,
            change if (low..=high).contains(&change) => Explanation::SomeAdditions,
            _ => Explanation::Nothing,
        })
    }
}
