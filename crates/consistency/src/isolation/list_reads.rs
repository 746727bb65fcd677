//! Anomalies of single list reads: values of failed transactions, unknown values, intermediate states, duplicates and
//! wrong order; reads that contradict each other or their own transaction; lost updates.
//!
//! Runs in linear time, except that reads which contradict the longest read of their list are sorted.

use super::anomaly::Anomaly;
use super::facts::Facts;
use super::list_append::{Lists, committed};
use super::proof::Fact;
use super::writes::NONE;
use crate::foreign::transactions::{Action, Outcome, Transaction, Transactions};

impl Lists<'_> {
    /// Adds the anomalies of single reads, and lost updates.
    pub fn facts(&self, facts: &mut Facts) {
        self.dirty_updates(facts);
        self.reversed_appends(facts);
        let mut scratch = Scratch {
            steps: vec![],
            before: vec![],
            latest: vec![(NONE, 0, false); self.orders.len()],
            updates: vec![],
        };
        // For each key and each length of its list: the first transaction that read this version and then appended.
        let mut first_updates: Vec<Vec<u32>> =
            self.orders.iter().map(|order| vec![NONE; order.values().len() + 1]).collect();
        for (number, txn) in committed(self.history) {
            scratch.load(self.history, number, txn);
            for at in 0..scratch.steps.len() {
                let (key, values) = match scratch.steps[at] {
                    (key, Action::List(values)) => (key, values),
                    (key, Action::Nil) => (key, &[][..]),
                    (key, Action::Append(value)) => {
                        self.future(&scratch, number, at, key, value, facts);
                        continue;
                    }
                    _ => continue,
                };
                self.read(number, key, values, facts);
                self.internal(&scratch, number, at, values, facts);
            }
            // If two transactions read the same version and both append, one update is lost.
            for (key, values) in scratch.updates.drain(..) {
                if !self.orders[key as usize].values().starts_with(values) {
                    continue;
                }
                let first = &mut first_updates[key as usize][values.len()];
                if *first == NONE {
                    *first = number;
                } else {
                    let both = || Fact::BothAppended(values.len());
                    facts.add(Anomaly::LostUpdate, &[*first, number], key, both);
                }
            }
        }
    }

    fn read(&self, number: u32, key: u32, values: &[i64], facts: &mut Facts) {
        let order = &self.orders[key as usize];
        if order.distinct.is_empty() && order.longest.starts_with(values) {
            let len = values.len() as u32;
            if let Some(at) = order.failed.filter(|at| *at < len) {
                self.aborted(number, key, values[at as usize], facts);
            }
            if let Some(at) = order.unwritten.filter(|at| *at < len) {
                self.thin_air(number, key, values[at as usize], facts);
            }
        } else {
            if !order.longest.starts_with(values) {
                let both = [number, order.reader];
                facts.add(Anomaly::IncompatibleOrder, &both, key, || Fact::Diverged);
            }
            let mut sorted = values.to_vec();
            sorted.sort_unstable();
            if let Some(pair) = sorted.windows(2).find(|pair| pair[0] == pair[1]) {
                facts.add(Anomaly::DuplicateElements, &[number], key, || Fact::Twice(pair[0]));
            }
            for value in values {
                match self.writes.find(key, *value) {
                    None => self.thin_air(number, key, *value, facts),
                    Some(write) if self.writes.all[write].outcome == Outcome::Fail => {
                        self.aborted(number, key, *value, facts);
                    }
                    Some(_) => {}
                }
            }
        }
        let Some(write) = values.last().and_then(|last| self.writes.find(key, *last)) else {
            return;
        };
        let write = &self.writes.all[write];
        if !write.last && write.txn != number {
            let last = || Fact::NotLastAppended(write.value);
            facts.add(Anomaly::G1b, &[number, write.txn], key, last);
        }
    }

    fn aborted(&self, number: u32, key: u32, value: i64, facts: &mut Facts) {
        let Some(write) = self.writes.find(key, value) else { return };
        let both = [number, self.writes.all[write].txn];
        facts.add(Anomaly::G1a, &both, key, || Fact::Failed(value));
    }

    fn thin_air(&self, number: u32, key: u32, value: i64, facts: &mut Facts) {
        facts.add(Anomaly::ThinAirRead, &[number], key, || Fact::NeverAppended(value));
    }

    /// Detects a read that contains a value which its own transaction appends later.
    fn future(
        &self,
        scratch: &Scratch<'_>,
        number: u32,
        at: usize,
        key: u32,
        value: i64,
        facts: &mut Facts,
    ) {
        let Some(write) = self.writes.find(key, value) else { return };
        let place = self.places[write];
        for earlier in scratch.back(at).take(LOOKBACK_STEPS) {
            let (_, Action::List(values)) = scratch.steps[earlier] else { continue };
            let order = &self.orders[key as usize];
            let was_read = if order.distinct.is_empty() && order.longest.starts_with(values) {
                place < values.len() as u32
            } else {
                values.contains(&value)
            };
            if was_read {
                facts.add(Anomaly::FutureRead, &[number], key, || Fact::AppendedLater(value));
                return;
            }
        }
    }

    /// Checks that a read continues what its transaction read and appended before.
    fn internal(
        &self,
        scratch: &Scratch<'_>,
        number: u32,
        at: usize,
        values: &[i64],
        facts: &mut Facts,
    ) {
        let mut end = values;
        let mut fits = true;
        for earlier in scratch.back(at) {
            match scratch.steps[earlier].1 {
                Action::Append(value) => match end.split_last() {
                    Some((last, rest)) if *last == value => end = rest,
                    _ => fits = false,
                },
                Action::List(base) => {
                    fits &= base == end;
                    break;
                }
                Action::Nil => {
                    fits &= end.is_empty();
                    break;
                }
                _ => {}
            }
            if !fits {
                break;
            }
        }
        if !fits {
            let key = scratch.steps[at].0;
            facts.add(Anomaly::Internal, &[number], key, || Fact::Contradicts);
        }
    }

    /// Detects appends of one transaction in reverse order.
    fn reversed_appends(&self, facts: &mut Facts) {
        let mut latest = vec![(NONE, 0); self.history.len()];
        for (key, order) in self.orders.iter().enumerate() {
            for write in &order.writes {
                let Some(write) = self.writes.all.get(*write as usize) else { continue };
                let previous = &mut latest[write.txn as usize];
                if previous.0 == key as u32 && previous.1 > write.step {
                    let both = [order.reader, write.txn];
                    let fact = Fact::BehindLater(write.value);
                    facts.add(Anomaly::CyclicVersions, &both, key as u32, || fact);
                }
                *previous = (key as u32, write.step);
            }
        }
    }

    /// Detects a committed append after one of a failed transaction.
    fn dirty_updates(&self, facts: &mut Facts) {
        for (key, order) in self.orders.iter().enumerate() {
            let Some(from) = order.failed else { continue };
            let mut failed = None;
            for write in order.writes.iter().skip(from as usize) {
                let Some(write) = self.writes.all.get(*write as usize) else { continue };
                match (write.outcome, failed) {
                    (Outcome::Fail, _) => failed = failed.or(Some(write.txn)),
                    (Outcome::Info, _) | (Outcome::Ok, None) => {}
                    (Outcome::Ok, Some(before)) => {
                        let both = [before, write.txn];
                        let fact = Fact::BehindFailed(write.value);
                        facts.add(Anomaly::DirtyUpdate, &both, key as u32, || fact);
                        failed = None;
                    }
                }
            }
        }
    }
}

/// How many earlier steps of a transaction are searched for a value that it appends later. A later read sees what an
/// earlier one saw, or is an anomaly itself.
const LOOKBACK_STEPS: usize = 16;

/// Scratch space for one transaction at a time.
struct Scratch<'a> {
    steps: Vec<(u32, Action<'a>)>,
    /// For each step, the previous step on the same key, or the step itself if there is none.
    before: Vec<u32>,
    /// For each key: the last transaction that used it, with the index of its step, and whether it has appended.
    latest: Vec<(u32, u32, bool)>,
    /// Keys that the transaction read before its first append, and the value of that read.
    updates: Vec<(u32, &'a [i64])>,
}

impl<'a> Scratch<'a> {
    fn load(&mut self, history: &'a Transactions, number: u32, txn: &Transaction) {
        self.steps.clear();
        self.before.clear();
        self.steps.extend(history.steps(txn));
        for (at, (key, action)) in self.steps.iter().enumerate() {
            let latest = &mut self.latest[*key as usize];
            let new = latest.0 != number;
            let before = if new { at as u32 } else { latest.1 };
            let appends = matches!(action, Action::Append(_));
            let appended = !new && latest.2;
            *latest = (number, at as u32, appended || appends);
            self.before.push(before);
            // The first append, after nothing but reads.
            if appends && !appended && !new {
                match self.steps[before as usize].1 {
                    Action::List(values) => self.updates.push((*key, values)),
                    Action::Nil => self.updates.push((*key, &[])),
                    _ => {}
                }
            }
        }
    }

    /// Returns the previous steps on the same key, latest first.
    fn back(&self, at: usize) -> impl Iterator<Item = usize> {
        let step = move |at: &usize| {
            let before = self.before[*at] as usize;
            (before != *at).then_some(before)
        };
        std::iter::successors(step(&at), step)
    }
}
