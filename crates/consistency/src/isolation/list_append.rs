//! Dependencies between transactions that append to lists (Kingsbury & Alvaro, "Elle: Inferring Isolation Anomalies
//! from Experimental Observations"). The longest read of a list gives the order of its versions. From that order
//! follow the dependencies: write over write (ww), read of a write (wr), and write after a read that did not see it
//! (rw).
//!
//! Sound: no valid execution explains a reported anomaly. Complete for the orders that the reads reveal; the order of
//! appends that no transaction read is not guessed. Runs in linear time, except for sorting.

use super::graph::{Edges, Label};
use super::proof::Dependency;
use super::writes::{NONE, Writes};
use crate::foreign::transactions::{Action, Outcome, Transaction, Transactions};

/// The known version orders of all lists.
#[derive(Debug)]
pub struct Lists<'a> {
    pub history: &'a Transactions,
    pub writes: &'a Writes,
    /// The order of values, for each key.
    pub orders: Vec<Order<'a>>,
    /// The position in the order of its key, for each write.
    pub places: Vec<u32>,
}

/// The known version order of one list.
#[derive(Debug, Default)]
pub struct Order<'a> {
    /// The longest read.
    pub longest: &'a [i64],
    /// The transaction of the longest read.
    pub reader: u32,
    /// The longest read without repeated values. Empty if it has none.
    pub distinct: Vec<i64>,
    /// The write of each value.
    pub writes: Vec<u32>,
    /// The positions of the first value from a failed transaction, and of the first value that no transaction wrote.
    pub failed: Option<u32>,
    pub unwritten: Option<u32>,
}

impl Order<'_> {
    /// Returns the values in order, each once.
    pub fn values(&self) -> &[i64] {
        if self.distinct.is_empty() { self.longest } else { &self.distinct }
    }
}

/// An appended element. Elements compare by their positions.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Element {
    /// Its position in the order of its list. [`NONE`]: no read shows it, so it comes after all others.
    place: u32,
    value: i64,
}

impl<'a> Lists<'a> {
    /// Derives the orders from the longest reads.
    pub fn new(history: &'a Transactions, writes: &'a Writes) -> Lists<'a> {
        let mut orders: Vec<Order> = (0..history.keys()).map(|_| Order::default()).collect();
        for (number, txn) in committed(history) {
            for (key, action) in history.steps(txn) {
                if let Action::List(values) = action {
                    let order = &mut orders[key as usize];
                    if values.len() > order.longest.len() {
                        order.longest = values;
                        order.reader = number;
                    }
                }
            }
        }
        let mut places = vec![NONE; writes.all.len()];
        for (key, order) in orders.iter_mut().enumerate() {
            let mut key_writes = Vec::with_capacity(order.longest.len());
            let mut unwritten = std::collections::HashSet::new();
            let mut has_duplicate = false;
            let mut distinct = vec![];
            for (at, value) in order.longest.iter().enumerate() {
                let write = writes.find(key as u32, *value);
                let new = match write {
                    Some(w) => places[w] == NONE,
                    None => unwritten.insert(*value),
                };
                if !new && !has_duplicate {
                    has_duplicate = true;
                    distinct.extend_from_slice(&order.longest[..at]);
                }
                if !new {
                    continue;
                }
                if has_duplicate {
                    distinct.push(*value);
                }
                let place = key_writes.len() as u32;
                match write {
                    Some(w) => {
                        places[w] = place;
                        if writes.all[w].outcome == Outcome::Fail {
                            order.failed = order.failed.or(Some(place));
                        }
                    }
                    None => order.unwritten = order.unwritten.or(Some(place)),
                }
                key_writes.push(write.map_or(NONE, |w| w as u32));
            }
            order.writes = key_writes;
            order.distinct = distinct;
        }
        Lists { history, writes, orders, places }
    }

    fn writer(&self, key: u32, place: usize) -> Option<u32> {
        let write = *self.orders[key as usize].writes.get(place)?;
        let write = self.writes.all.get(write as usize)?;
        (write.outcome != Outcome::Fail).then_some(write.txn)
    }

    /// Returns how many elements of the order a read saw. If the read does not match the order, its last element
    /// decides.
    fn seen(&self, key: u32, values: &[i64]) -> Option<usize> {
        if self.orders[key as usize].values().starts_with(values) {
            return Some(values.len());
        }
        let last = *values.last()?;
        let write = self.writes.find(key, last)?;
        let place = self.places[write];
        (place != NONE).then_some(place as usize + 1)
    }

    /// Returns why `a` comes before `b`, with the elements involved.
    pub fn dependency(&self, a: u32, b: u32, label: Label, key: u32) -> Dependency {
        let all = self.history.all();
        let (Some(first), Some(second)) = (all.get(a as usize), all.get(b as usize)) else {
            return Dependency::ByVersions { key };
        };
        match label {
            Label::Ww => {
                let reader = self.orders[key as usize].reader;
                let earlier = self.first_append(first, key, 0);
                let later = self.first_append(second, key, 0);
                let (Some(earlier), Some(later)) = (earlier, later) else {
                    return Dependency::Appended { key, values: None, reader, is_read: false };
                };
                let values = Some([earlier.value, later.value]);
                Dependency::Appended { key, values, reader, is_read: later.place != NONE }
            }
            Label::Wr => {
                // A read of `b` ends with an element that `a` appended.
                let value = self.read_lengths(second, key).into_iter().find_map(|length| {
                    let place = length.checked_sub(1)?;
                    let last = *self.orders[key as usize].values().get(place)?;
                    (self.writer(key, place) == Some(a)).then_some(last)
                });
                Dependency::AppendRead { key, value }
            }
            _ => {
                // A read of `a` ends before an element that `b` appended.
                let missed = self
                    .read_lengths(first, key)
                    .into_iter()
                    .find_map(|length| self.first_append(second, key, length));
                Dependency::AppendMissed { key, value: missed.map(|element| element.value) }
            }
        }
    }

    /// Returns the first element that a transaction appended to a list, at or after the position `from`.
    fn first_append(&self, txn: &Transaction, key: u32, from: usize) -> Option<Element> {
        self.history
            .steps(txn)
            .filter(|(step_key, _)| *step_key == key)
            .filter_map(|(_, action)| {
                let Action::Append(value) = action else { return None };
                let write = self.writes.find(key, value)?;
                Some(Element { place: self.places[write], value })
            })
            .filter(|element| element.place == NONE || element.place as usize >= from)
            .min()
    }

    /// Returns how many elements of the order each of a transaction's reads of a list saw.
    fn read_lengths(&self, txn: &Transaction, key: u32) -> Vec<usize> {
        self.history
            .steps(txn)
            .filter(|(step_key, _)| *step_key == key)
            .filter_map(|(_, action)| match action {
                Action::List(values) => self.seen(key, values),
                Action::Nil => Some(0),
                _ => None,
            })
            .collect()
    }

    /// Adds the dependencies that follow from the versions of the lists.
    pub fn edges(&self, edges: &mut Edges) {
        let mut unread: Vec<u32> = vec![];
        let mut unread_helper = vec![NONE; self.orders.len()];
        for key in 0..self.orders.len() as u32 {
            let order = &self.orders[key as usize];
            for place in 1..order.writes.len() {
                if let (Some(a), Some(b)) = (self.writer(key, place - 1), self.writer(key, place)) {
                    edges.add(a, b, Label::Ww, key);
                }
            }
            unread.clear();
            for i in self.writes.range(key) {
                let write = &self.writes.all[i];
                if self.places[i] == NONE && write.outcome != Outcome::Fail {
                    unread.push(write.txn);
                }
            }
            unread.sort_unstable();
            unread.dedup();
            if unread.is_empty() {
                continue;
            }
            // Appends that no transaction read come after everything that was read.
            let last = order.writes.len().checked_sub(1).and_then(|at| self.writer(key, at));
            let helper = edges.helper();
            unread_helper[key as usize] = helper;
            for txn in &unread {
                edges.add(helper, *txn, Label::Inner, key);
                if let Some(last) = last {
                    edges.add(last, *txn, Label::Ww, key);
                }
            }
        }
        for (number, txn) in committed(self.history) {
            for (key, action) in self.history.steps(txn) {
                let values = match action {
                    Action::List(values) => values,
                    Action::Nil => &[],
                    _ => continue,
                };
                let Some(seen) = self.seen(key, values) else { continue };
                if let Some(writer) = seen.checked_sub(1).and_then(|at| self.writer(key, at)) {
                    edges.add(writer, number, Label::Wr, key);
                }
                let order = &self.orders[key as usize];
                if seen < order.writes.len() {
                    if let Some(next) = self.writer(key, seen) {
                        edges.add(number, next, Label::Rw, key);
                    }
                } else if unread_helper[key as usize] != NONE {
                    edges.add(number, unread_helper[key as usize], Label::Rw, key);
                }
            }
        }
    }
}

/// Iterates over the committed transactions and their indexes.
pub fn committed(history: &Transactions) -> impl Iterator<Item = (u32, &Transaction)> {
    let all = history.all().iter().enumerate();
    all.filter(|(_, t)| t.outcome == Outcome::Ok).map(|(i, t)| (i as u32, t))
}
