//! Lost writes of registers: a read that returns an old value, or none, misses the acknowledged writes after it.
//!
//! A read misses an acknowledged write under two conditions: the read started after the acknowledgement, and the
//! write started after all writes of the returned value had ended. The missed write is lost, unless a later read
//! finds it or a newer one; in that case the first read was stale. If a record contains a stale read, only the final
//! reads count, because an overwritten write may have been missed by another stale read.

use std::collections::{BTreeMap, HashMap, HashSet};

use super::Loss;
use super::partitions::Partitions;
use crate::operations::{NEVER, client_operations, latest_effect, may_take_effect, reply};
use firedrill_record::history::{
    Call, FaultSpan, Key, Operation, Outcome, Record, Reply, Stage, Time,
};

#[derive(Default)]
struct Register<'a> {
    /// The writes of each value, by time of invocation.
    writes: HashMap<i64, Vec<Write<'a>>>,
    acknowledged: Vec<&'a Operation>,
    /// Each read with its value, by time of invocation.
    reads: Vec<(&'a Operation, Option<i64>)>,
}

#[derive(Clone, Copy)]
struct Write<'a> {
    operation: &'a Operation,
    /// When this write and all earlier writes of the same value had ended.
    ended: Time,
}

/// The conclusion from a read.
struct Observation<'a> {
    read: &'a Operation,
    /// Acknowledged writes that started after this time are missing. `None`: all are.
    since: Option<Time>,
    /// Whether a later read found a write that this one should have found.
    stale: bool,
}

/// Returns the acknowledged register writes that are lost.
pub(super) fn loss(record: &Record) -> Loss<'_> {
    let mut loss = Loss::default();
    let registers = group_by_key(record);
    let written = registers.iter().filter(|(_, register)| register.is_written());
    let observed: Vec<_> =
        written.map(|(key, register)| (key, register, register.observations())).collect();
    let any_stale = observed.iter().flat_map(|(.., all)| all).any(|o| o.stale);
    let mut observed_writes = HashSet::new();
    let partitions = Partitions::of(record);
    for (key, register, observations) in observed {
        loss.acknowledged += register.acknowledged.len();
        observed_writes.extend(register.found().map(|(write, _)| write.id));
        if !register.reads.iter().any(|(o, _)| o.stage == Stage::Final) {
            loss.unread.push(*key);
        }
        let counts = |o: &&Observation| !any_stale || o.read.stage == Stage::Final;
        for (read, lost) in register.lost(observations.iter().filter(counts), &partitions) {
            observed_writes.extend(lost.iter().map(|o| o.id));
            loss.add(read, lost);
        }
    }
    if !loss.lost.is_empty() {
        // Writes that were overwritten before any read may be lost, too.
        loss.unidentified.1 = loss.acknowledged.saturating_sub(observed_writes.len());
    }
    loss.observed_writes = Some(observed_writes.len());
    loss
}

/// Returns the first fault after which no read found an earlier write. That fault may have lost all values. The faults
/// of one `every` need such a read as a whole.
pub(super) fn first_unread_fault(record: &Record) -> Option<&FaultSpan> {
    let registers = group_by_key(record);
    let found: Vec<_> = registers.values().flat_map(Register::found).collect();
    let is_read = |fault: &FaultSpan| {
        let Some(change) = &fault.injected else { return false };
        found.iter().any(|(write, read)| {
            latest_effect(write) < change.effective && read.invoked >= change.effective
        })
    };
    let is_series_read = |fault: &FaultSpan| {
        let Some(ids) = record.series.iter().find(|ids| ids.contains(&fault.id)) else {
            return false;
        };
        record.faults.iter().filter(|other| ids.contains(&other.id)).any(is_read)
    };
    let mut injected = record.faults.iter().filter(|fault| fault.injected.is_some());
    injected.find(|fault| !is_read(fault) && !is_series_read(fault))
}

fn group_by_key(record: &Record) -> BTreeMap<Key, Register<'_>> {
    let mut registers: BTreeMap<Key, Register> = BTreeMap::new();
    let mut operations: Vec<_> = client_operations(record).collect();
    operations.sort_by_key(|o| (o.invoked, o.id));
    for o in operations {
        match (&o.call, reply(o)) {
            (Call::Read { key }, Some(Reply::Value(found))) => {
                registers.entry(*key).or_default().reads.push((o, *found));
            }
            (Call::Write { key, value }, _) => registers.entry(*key).or_default().add(o, *value),
            (Call::Cas { .. }, Some(Reply::Swapped(false))) => {}
            (Call::Cas { key, from, to }, answer) => {
                let register = registers.entry(*key).or_default();
                register.add(o, *to);
                if answer.is_some() {
                    register.reads.push((o, Some(*from)));
                }
            }
            _ => {}
        }
    }
    registers
}

impl<'a> Register<'a> {
    fn add(&mut self, operation: &'a Operation, value: i64) {
        let writes = self.writes.entry(value).or_default();
        // A write reported as failed counts only if a read finds its value. It may have taken effect at any time.
        let ended = match operation.outcome {
            Outcome::Fail(_) => NEVER,
            _ => latest_effect(operation),
        };
        let ended = writes.last().map_or(ended, |last| last.ended.max(ended));
        writes.push(Write { operation, ended });
        if operation.outcome.is_ok() {
            self.acknowledged.push(operation);
        }
    }

    /// Whether any write took effect or may have.
    fn is_written(&self) -> bool {
        self.writes.values().flatten().any(|write| may_take_effect(write.operation))
    }

    /// Returns the last write that a read of this value may have found.
    fn source(&self, read: &Operation, value: i64) -> Option<Write<'a>> {
        let writes = self.writes.get(&value)?;
        let invoked = writes.partition_point(|w| w.operation.invoked <= latest_effect(read));
        writes[..invoked].last().copied()
    }

    /// Returns the conclusion from each read, by time of invocation.
    fn observations(&self) -> Vec<Observation<'a>> {
        // The writes that later reads found: the end of each write, and its start.
        let mut found_later: BTreeMap<Time, Time> = BTreeMap::new();
        let mut observations = vec![];
        for &(read, value) in self.reads.iter().rev() {
            let source = value.and_then(|value| self.source(read, value));
            let since = match (source, value) {
                (Some(source), _) => Some(source.ended),
                (None, None) => None,
                // The value is not from this record, so only the last acknowledged write is known to be overwritten.
                (None, Some(_)) => match read.stage {
                    Stage::Final => self.before_last_acknowledged(read.invoked),
                    _ => Some(NEVER),
                },
            };
            let later = found_later.range(..read.invoked).next_back();
            let stale =
                later.is_some_and(|(_, invoked)| since.is_none_or(|since| *invoked > since));
            let since = since.max(later.map(|(ended, _)| *ended));
            observations.push(Observation { read, since, stale });
            if let Some(source) = source.filter(|source| source.ended < NEVER) {
                found_later.insert(source.ended, source.operation.invoked);
            }
        }
        observations.reverse();
        observations
    }

    /// Returns a time after which only the last acknowledged write started.
    fn before_last_acknowledged(&self, before: Time) -> Option<Time> {
        let acknowledged = self.acknowledged.iter().filter(|o| latest_effect(o) < before);
        let last = acknowledged.max_by_key(|o| o.invoked)?;
        last.invoked.0.checked_sub(1).map(Time)
    }

    /// Returns the writes that these reads miss, grouped by the first read that misses them.
    fn lost<'o>(
        &self,
        observations: impl Iterator<Item = &'o Observation<'a>>,
        partitions: &Partitions,
    ) -> Vec<(&'a Operation, Vec<&'a Operation>)>
    where
        'a: 'o,
    {
        let mut acknowledged = self.acknowledged.clone();
        acknowledged.sort_by_key(|o| latest_effect(o));
        let mut acknowledged = acknowledged.into_iter().peekable();
        let mut present: BTreeMap<(Time, u64), &Operation> = BTreeMap::new();
        let mut lost = vec![];
        for Observation { read, since, .. } in observations {
            while let Some(o) = acknowledged.next_if(|o| latest_effect(o) < read.invoked) {
                present.insert((o.invoked, o.id), o);
            }
            let missing = match since {
                Some(since) => present.split_off(&(*since, u64::MAX)),
                None => std::mem::take(&mut present),
            };
            let (hidden, missing): (BTreeMap<_, _>, _) =
                missing.into_iter().partition(|(_, write)| partitions.may_hide(write, read));
            present.extend(hidden);
            if !missing.is_empty() {
                lost.push((*read, missing.into_values().collect()));
            }
        }
        lost
    }

    /// Returns the acknowledged writes found by a read that started after the acknowledgement, each with that read.
    fn found(&self) -> impl Iterator<Item = (&'a Operation, &'a Operation)> {
        self.reads.iter().filter_map(|(read, value)| {
            let write = self.source(read, (*value)?)?.operation;
            (write.outcome.is_ok() && latest_effect(write) < read.invoked).then_some((write, *read))
        })
    }
}
