//! The data of the simulated store, for all models: a journal of changes for each key. The journal keeps lost changes,
//! so that each read can be compared with the answer of a correct store.

use std::collections::BTreeMap;
use std::ops::Range;

use firedrill_record::history::{
    Call, Key, Message, OPENING_BALANCE, Outcome, Process, Reply, Step,
};

use super::scenario::Model;
use super::{Millis, NEVER};

/// The request of a client, and when the store carried it out. The answer arrives at the same instant.
#[derive(Debug, Clone, Copy)]
pub struct Access {
    pub process: Process,
    pub sent_at: Millis,
    pub at: Millis,
}

#[derive(Debug, Clone, Copy)]
pub struct Change {
    pub access: Access,
    /// The element, value, delta or encoded message.
    pub value: i64,
    /// When it leaves the backlog. Never, if it is lost.
    pub applied_at: Millis,
    /// It is an element that has left its queue.
    is_taken: bool,
}

/// A read that did not see all changes of a key.
#[derive(Debug)]
pub struct IncompleteRead {
    pub key: Key,
    pub access: Access,
    pub last_seen: Option<Change>,
    pub missed: Vec<Change>,
    /// It is a compare-and-set that did not swap, so the client did not see the value.
    pub is_mismatch: bool,
}

#[derive(Debug, Default)]
pub struct Data {
    pub journals: BTreeMap<Key, Vec<Change>>,
    pub incomplete_reads: Vec<IncompleteRead>,
    /// The number of accounts of a bank.
    pub keys: u32,
    /// The time that the store needs to apply one acknowledged change.
    pub apply_time: Millis,
    backlog_end: Millis,
}

impl Change {
    pub fn is_lost(&self) -> bool {
        self.applied_at == NEVER
    }
}

impl Data {
    pub fn new(keys: u32, apply_time: Millis) -> Data {
        Data { keys, apply_time, ..Data::default() }
    }

    /// Carries out a call of a client. A read misses the changes since the time `snapshot`.
    pub fn execute(&mut self, call: &Call, access: Access, snapshot: Millis) -> Outcome {
        let is_applied = |change: &Change| change.applied_at <= access.at;
        let is_visible = |change: &Change| is_applied(change) && change.access.at < snapshot;
        Outcome::Ok(match *call {
            Call::Write { key, value }
            | Call::Add { key, delta: value }
            | Call::Insert { key, element: value }
            | Call::Enqueue { key, element: value } => {
                self.write(key, value, access);
                Reply::Done
            }
            Call::Cas { key, from, to } => {
                let earlier = self.incomplete_reads.len();
                let is_equal = self.read(key, access, is_applied).last() == Some(&from);
                if is_equal {
                    self.write(key, to, access);
                } else if let Some(read) = self.incomplete_reads.get_mut(earlier) {
                    read.is_mismatch = true;
                }
                Reply::Swapped(is_equal)
            }
            Call::Append { key, message } => {
                let offset = self.values(key, |change| !change.is_lost()).len();
                let sender = i64::from(message.sender);
                let sequence = i64::from(message.sequence);
                self.write(key, sender << 32 | sequence, access);
                Reply::Offset(offset as u64)
            }
            Call::Dequeue { key } => {
                let mut journal = self.journals.entry(key).or_default().iter_mut();
                let head = journal.find(|change| is_applied(change) && !change.is_taken);
                Reply::Value(head.map(|change| {
                    change.is_taken = true;
                    change.value
                }))
            }
            Call::Transfer { from, to, amount } => {
                if OPENING_BALANCE + self.values(from, is_applied).iter().sum::<i64>() < amount {
                    return Outcome::Ok(Reply::Swapped(false));
                }
                self.write(from, -amount, access);
                self.write(to, amount, access);
                Reply::Done
            }
            Call::Txn { ref steps } if !call.is_read() => {
                let run = |step: &Step| match *step {
                    Step::Read { key } => Some(self.read(key, access, is_applied)),
                    Step::Append { key, value } => {
                        self.write(key, value, access);
                        None
                    }
                };
                Reply::Txn(steps.iter().map(run).collect())
            }
            _ => answer(call, self.keys, |key| self.read(key, access, is_visible)),
        })
    }

    /// Answers a read from a replica that lacks the changes in the `gaps`.
    pub fn read_replica(&self, call: &Call, gaps: &[Range<Millis>], now: Millis) -> Reply {
        let has = |change: &Change| change.applied_at <= now && !is_in(gaps, change);
        answer(call, self.keys, |key| self.values(key, has))
    }

    /// Whether a replica that lacks the changes in the `gaps` has other data than the leader.
    pub fn differs(&self, model: Model, gaps: &[Range<Millis>]) -> bool {
        self.journals.keys().any(|key| {
            let leader = self.values(*key, |change| !change.is_lost());
            let replica = self.values(*key, |change| !change.is_lost() && !is_in(gaps, change));
            match model {
                Model::Register => leader.last() != replica.last(),
                Model::Counter | Model::Bank => {
                    leader.iter().sum::<i64>() != replica.iter().sum::<i64>()
                }
                _ => leader != replica,
            }
        })
    }

    pub fn lose_writes_since(&mut self, since: Millis) {
        let changes = self.journals.values_mut().flatten();
        for change in changes.filter(|change| change.access.at >= since && !change.is_taken) {
            change.applied_at = NEVER;
        }
    }

    /// Loses the credit of the latest transfer, and keeps its debit.
    pub fn tear_latest_transfer(&mut self) {
        let credits = self.journals.values_mut().flatten().filter(|change| change.value > 0);
        if let Some(credit) = credits.max_by(|a, b| a.access.at.total_cmp(&b.access.at)) {
            credit.applied_at = NEVER;
        }
    }

    fn write(&mut self, key: Key, value: i64, access: Access) {
        self.backlog_end = self.backlog_end.max(access.at) + self.apply_time;
        let change = Change { access, value, applied_at: self.backlog_end, is_taken: false };
        self.journals.entry(key).or_default().push(change);
    }

    fn values(&self, key: Key, is_visible: impl Fn(&Change) -> bool) -> Vec<i64> {
        let journal = self.journals.get(&key).into_iter().flatten();
        journal.filter(|change| is_visible(change)).map(|change| change.value).collect()
    }

    fn read(&mut self, key: Key, access: Access, is_visible: impl Fn(&Change) -> bool) -> Vec<i64> {
        let journal = self.journals.get(&key).into_iter().flatten();
        let missed: Vec<_> = journal.clone().filter(|c| !is_visible(c)).copied().collect();
        if !missed.is_empty() {
            let last_seen = journal.rev().find(|change| is_visible(change)).copied();
            let read = IncompleteRead { key, access, last_seen, missed, is_mismatch: false };
            self.incomplete_reads.push(read);
        }
        self.values(key, is_visible)
    }
}

fn is_in(gaps: &[Range<Millis>], change: &Change) -> bool {
    gaps.iter().any(|gap| gap.contains(&change.access.at))
}

/// Answers a read from the values of each key.
fn answer(call: &Call, accounts: u32, mut values: impl FnMut(Key) -> Vec<i64>) -> Reply {
    match *call {
        Call::Read { key } => Reply::Value(values(key).pop()),
        Call::Total { key } => Reply::Value(Some(values(key).iter().sum())),
        Call::Elements { key } => Reply::Values(values(key)),
        Call::ReadLog { key, from } => {
            let decode = |value| Message { sender: (value >> 32) as u32, sequence: value as u32 };
            Reply::Messages(values(key).into_iter().skip(from as usize).map(decode).collect())
        }
        Call::Balances => {
            let balance = |key| (key, OPENING_BALANCE + values(key).iter().sum::<i64>());
            Reply::Balances(Box::new((0..accounts).map(balance).collect()))
        }
        Call::Txn { ref steps } => {
            let read = |(Step::Read { key } | Step::Append { key, .. }): &Step| Some(values(*key));
            Reply::Txn(steps.iter().map(read).collect())
        }
        _ => panic!("{call:?} is not a read"),
    }
}
