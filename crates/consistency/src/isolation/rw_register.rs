//! Registers that transactions read and write, with unique values for each key: anomalies of single reads, and the
//! dependencies that follow from reads and from the known version order (`versions`).
//!
//! Sound under the caller's assumptions about the version order. Runs in linear time, except for sorting and for one
//! edge per client for each overwritten version.

mod versions;

use std::collections::HashMap;

use super::anomaly::Anomaly;
use super::facts::Facts;
use super::graph::{Edges, Label};
use super::proof::{Dependency, Fact, Version};
use super::writes::{NONE, Writes};
use crate::foreign::transactions::{Action, Outcome, Transactions};
pub use versions::Assumptions;
pub(super) use versions::Versions;

/// How a transaction used a key. Versions are identified by number.
#[derive(Debug, Clone, Copy)]
pub struct Touch {
    /// The transaction.
    pub txn: u32,
    /// The key.
    pub key: u32,
    /// The version it read before its first write.
    pub read: u32,
    /// The version it wrote last.
    pub write: u32,
}

impl Touch {
    /// Returns the first version that the transaction used.
    pub fn first(&self) -> u32 {
        if self.read == NONE { self.write } else { self.read }
    }
    /// Returns the version that the transaction left.
    pub fn last(&self) -> u32 {
        if self.write == NONE { self.read } else { self.write }
    }
}

/// The known versions of all registers.
#[derive(Debug)]
pub struct Registers<'a> {
    pub history: &'a Transactions,
    writes: &'a Writes,
    /// Sorted by transaction.
    pub touches: Vec<Touch>,
    /// The key of each version.
    pub key_of: Vec<u32>,
    /// The transaction that wrote each version as its last write to the key.
    writer: Vec<u32>,
    unwritten: HashMap<(u32, i64), u32>,
}

impl<'a> Registers<'a> {
    /// Collects the versions of a history.
    pub fn new(history: &'a Transactions, writes: &'a Writes) -> Registers<'a> {
        let mut all = Registers {
            history,
            writes,
            touches: Vec::with_capacity(history.len() * 2),
            key_of: vec![],
            writer: vec![],
            unwritten: HashMap::new(),
        };
        for key in 0..history.keys() as u32 {
            let range = writes.range(key);
            all.key_of.extend(std::iter::repeat_n(key, range.len() + 1));
            all.writer.push(NONE);
            let key_writes = writes.all[range].iter();
            all.writer.extend(key_writes.map(|w| {
                let is_final = w.last && w.outcome != Outcome::Fail;
                if is_final { w.txn } else { NONE }
            }));
        }
        let mut latest = vec![(NONE, 0_usize); history.keys()];
        for (number, txn) in history.all().iter().enumerate() {
            let number = number as u32;
            if txn.outcome == Outcome::Fail {
                continue;
            }
            for (key, action) in history.steps(txn) {
                let (write, version) = match action {
                    Action::Write(value) => (true, all.version(key, Some(value))),
                    Action::Value(value) => (false, all.version(key, Some(value))),
                    Action::Nil => (false, all.version(key, None)),
                    _ => continue,
                };
                let place = &mut latest[key as usize];
                if place.0 != number {
                    *place = (number, all.touches.len());
                    let (read, write) = if write { (NONE, version) } else { (version, NONE) };
                    all.touches.push(Touch { txn: number, key, read, write });
                } else if write {
                    all.touches[place.1].write = version;
                }
            }
        }
        all
    }

    /// Returns the number of a version and assigns one to an unknown value. `None` is the initial version.
    fn version(&mut self, key: u32, value: Option<i64>) -> u32 {
        if let Some(version) = self.known(key, value) {
            return version;
        }
        let Some(value) = value else { return NONE };
        let new = self.key_of.len() as u32;
        self.key_of.push(key);
        self.writer.push(NONE);
        self.unwritten.insert((key, value), new);
        new
    }

    fn known(&self, key: u32, value: Option<i64>) -> Option<u32> {
        let Some(value) = value else { return Some(self.initial_version(key)) };
        match self.writes.find(key, value) {
            Some(write) => Some(write as u32 + key + 1),
            None => self.unwritten.get(&(key, value)).copied(),
        }
    }

    /// Returns the initial version of a key.
    pub fn initial_version(&self, key: u32) -> u32 {
        self.writes.range(key).start as u32 + key
    }

    /// Whether the version that was read is the initial one or was written by some transaction.
    pub fn is_written(&self, touch: &Touch) -> bool {
        let known = self.writes.all.len() + self.history.keys();
        touch.read == NONE || (touch.read as usize) < known
    }

    /// Returns the value of a version.
    pub fn value(&self, version: u32) -> Version {
        if version == NONE {
            return Version::Unknown;
        }
        let key = self.key_of[version as usize];
        if version == self.initial_version(key) {
            return Version::Initial;
        }
        let write = (version as usize).wrapping_sub(key as usize + 1);
        let value = match self.writes.all.get(write) {
            Some(w) if self.writes.range(key).contains(&write) => Some(w.value),
            _ => self.unwritten.iter().find(|(_, v)| **v == version).map(|((_, value), _)| *value),
        };
        value.map_or(Version::Unknown, Version::Value)
    }

    fn touch(&self, txn: u32, key: u32) -> Option<&Touch> {
        let from = self.touches.partition_point(|t| t.txn < txn);
        self.touches[from..].iter().take_while(|t| t.txn == txn).find(|t| t.key == key)
    }

    /// Returns why `a` comes before `b`.
    pub fn dependency(&self, a: u32, b: u32, label: Label, key: u32) -> Dependency {
        let (Some(first), Some(second)) = (self.touch(a, key), self.touch(b, key)) else {
            return Dependency::ByVersions { key };
        };
        let both = |one, other| [self.value(one), self.value(other)];
        match label {
            Label::Wr => Dependency::WriteRead { key, version: Some(self.value(first.write)) },
            Label::Ww => Dependency::Wrote { key, versions: both(first.write, second.write) },
            _ => Dependency::Read { key, versions: both(first.read, second.write) },
        }
    }

    /// Adds the data dependencies.
    pub fn edges(&self, versions: &Versions, edges: &mut Edges) {
        let helpers = versions.helpers(edges);
        for touch in &self.touches {
            if touch.read != NONE {
                let writer = self.writer[touch.read as usize];
                if writer != NONE {
                    edges.add(writer, touch.txn, Label::Wr, touch.key);
                }
                if let Some(helper) = helpers.node(touch.read) {
                    edges.add(touch.txn, helper, Label::Rw, touch.key);
                }
            }
            if touch.write != NONE
                && let Some(helper) = helpers.node(touch.write)
            {
                edges.add(touch.txn, helper, Label::Ww, touch.key);
            }
        }
        for (from, to) in versions.edges() {
            let Some(helper) = helpers.node(from) else { continue };
            let key = versions.key(from);
            if let Some(writer) = self.writer.get(to as usize).filter(|w| **w != NONE) {
                edges.add(helper, *writer, Label::Inner, key);
            }
            if let Some(next) = helpers.node(to) {
                edges.add(helper, next, Label::Inner, key);
            }
        }
    }

    /// Adds the anomalies of single reads. `unwritten`: also report values that no transaction wrote.
    pub fn facts(&self, unwritten: bool, facts: &mut Facts) {
        let mut first_update = vec![NONE; self.key_of.len()];
        for touch in &self.touches {
            let committed = self.history.all()[touch.txn as usize].outcome == Outcome::Ok;
            if !committed || touch.read == NONE || touch.write == NONE {
                continue;
            }
            let first = &mut first_update[touch.read as usize];
            if *first == NONE {
                *first = touch.txn;
            } else {
                let both = || Fact::BothWrote(self.value(touch.read));
                facts.add(Anomaly::LostUpdate, &[*first, touch.txn], touch.key, both);
            }
        }
        let mut latest: Vec<(u32, Option<i64>)> = vec![(NONE, None); self.history.keys()];
        for (number, txn) in self.history.all().iter().enumerate() {
            if txn.outcome != Outcome::Ok {
                continue;
            }
            for (at, (key, action)) in self.history.steps(txn).enumerate() {
                let number = number as u32;
                let at = at as u32;
                let previous = latest[key as usize];
                let value = match action {
                    Action::Write(value) => Some(value),
                    Action::Value(value) => {
                        self.read(number, at, key, value, unwritten, facts);
                        Some(value)
                    }
                    Action::Nil => None,
                    _ => continue,
                };
                let reads = !matches!(action, Action::Write(_));
                if reads && previous.0 == number && previous.1 != value {
                    facts.add(Anomaly::Internal, &[number], key, || Fact::Contradicts);
                }
                latest[key as usize] = (number, value);
            }
        }
    }

    fn read(&self, number: u32, at: u32, key: u32, value: i64, unwritten: bool, facts: &mut Facts) {
        let Some(write) = self.writes.find(key, value) else {
            if unwritten {
                facts.add(Anomaly::ThinAirRead, &[number], key, || Fact::NeverWritten(value));
            }
            return;
        };
        let write = &self.writes.all[write];
        if write.outcome == Outcome::Fail {
            facts.add(Anomaly::G1a, &[number, write.txn], key, || Fact::ReadFailed(value));
        }
        if write.txn == number {
            if write.step > at {
                facts.add(Anomaly::FutureRead, &[number], key, || Fact::WrittenLater(value));
            }
        } else if !write.last {
            facts.add(Anomaly::G1b, &[number, write.txn], key, || Fact::NotLastWritten(value));
        }
    }
}
