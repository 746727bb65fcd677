//! Groups the operations of a history by register.
//!
//! The operations on one register are scattered over the history. One pass copies the relevant fields of each
//! operation, so that the judge of a register reads them from contiguous memory.

use std::collections::{BTreeMap, HashMap};

use foldhash::fast::RandomState;

use super::model::{Action, Op, Value};
use super::numbers::Numbers;
use super::zones::accesses_any;
use crate::operations::is_client_operation;
use firedrill_record::history::{Call, Key, Operation, Outcome, Record, Reply};
use firedrill_record::parallel;

/// The effect of an operation on its register, with the register's own values or with numbers for them. There is one
/// for each operation of the history, so it is kept small.
#[derive(Debug, Clone, Copy)]
struct Access {
    invoked: u64,
    /// Valid only if `has_returned`.
    returned: u64,
    /// The value that was found, or the value that was set if none was found.
    value: i64,
    /// The value that a compare-and-set wrote.
    to: i64,
    /// The operation's index. A history with more than 2^32 operations does not fit into memory.
    at: u32,
    kind: Kind,
    /// Whether the outcome is known.
    has_returned: bool,
}

#[derive(Debug, Clone, Copy)]
enum Kind {
    FoundNothing,
    Found,
    Set,
    Swapped,
    Missed,
}

impl Access {
    /// The key and the effect of an operation; `None` if it failed or does not access a register.
    fn from_operation(at: usize, o: &Operation) -> Option<(Key, Access)> {
        let (key, kind, value, to) = match (&o.call, &o.outcome) {
            (_, Outcome::Fail(_)) => return None,
            (Call::Read { key }, Outcome::Ok(Reply::Value(found))) => match found {
                Some(value) => (key, Kind::Found, *value, 0),
                None => (key, Kind::FoundNothing, 0, 0),
            },
            (Call::Write { key, value }, _) => (key, Kind::Set, *value, 0),
            (Call::Cas { key, from, to }, Outcome::Ok(Reply::Swapped(false))) => {
                (key, Kind::Missed, *from, *to)
            }
            (Call::Cas { key, from, to }, _) => (key, Kind::Swapped, *from, *to),
            _ => return None,
        };
        let returned = if o.outcome.is_ok() { o.returned } else { None };
        let access = Access {
            invoked: o.invoked.0,
            returned: returned.map_or(0, |t| t.0),
            value,
            to,
            at: at as u32,
            kind,
            has_returned: returned.is_some(),
        };
        Some((*key, access))
    }

    /// Replaces the values by numbers. Returns false if the operation must be ignored: a read that found nothing
    /// although the register has an initial value.
    fn number(&mut self, values: &mut Numbers) -> bool {
        match self.kind {
            Kind::FoundNothing => return values.unset,
            Kind::Swapped => self.to = values.number(self.to).into(),
            Kind::Found | Kind::Set | Kind::Missed => {}
        }
        self.value = values.number(self.value).into();
        true
    }

    /// The operation for the model. Call `number` first.
    fn op(&self) -> Op {
        let value = self.value as Value;
        let call = match self.kind {
            Kind::FoundNothing | Kind::Found => Action::Read(value),
            Kind::Set => Action::Write(value),
            Kind::Missed => Action::Missed(value),
            Kind::Swapped => Action::Swap(value, self.to as Value),
        };
        Op { call, invoked: self.invoked, returned: self.has_returned.then_some(self.returned) }
    }
}

/// The operations on one register, in order of invocation. They are stored in chunks, so that growth never moves
/// them.
#[derive(Debug, Default)]
pub(super) struct Accesses(Vec<Vec<Access>>);

/// The size of a chunk.
const CHUNK_LEN: usize = 1 << 10;

/// The operations on each register, in key order.
pub(super) fn gather(record: &Record) -> Vec<(Key, Accesses)> {
    let parts = parallel::parts(record.operations.len(), |part| {
        let mut registers: HashMap<Key, Accesses, RandomState> = HashMap::default();
        for (at, o) in
            part.clone().zip(&record.operations[part]).filter(|(_, o)| is_client_operation(o))
        {
            if let Some((key, access)) = Access::from_operation(at, o) {
                registers.entry(key).or_default().add(access);
            }
        }
        registers
    });
    let mut registers: BTreeMap<Key, Accesses> = BTreeMap::new();
    for (key, accesses) in parts.into_iter().flatten() {
        registers.entry(key).or_default().0.extend(accesses.0);
    }
    registers.into_iter().collect()
}

/// The relevant operations on one register, and the effect of each.
#[derive(Debug, Default, Clone)]
pub(crate) struct Register<'a> {
    pub operations: Vec<&'a Operation>,
    pub ops: Vec<Op>,
}

impl Accesses {
    pub(super) fn len(&self) -> usize {
        self.0.iter().map(Vec::len).sum()
    }

    fn add(&mut self, access: Access) {
        match self.0.last_mut() {
            Some(last) if last.len() < CHUNK_LEN => last.push(access),
            None => self.0.push(vec![access]),
            Some(_) => {
                let mut next = Vec::with_capacity(CHUNK_LEN);
                next.push(access);
                self.0.push(next);
            }
        }
    }

    /// Replaces values by numbers, for a register with this initial value, and calls `visit` for each operation.
    pub fn numbered(
        mut self,
        initial: Option<i64>,
        mut visit: impl FnMut(&Op),
    ) -> NumberedAccesses {
        let mut values = Numbers::new(initial, self.0.iter().map(Vec::len).sum());
        let mut number = |access: &mut Access| {
            let is_relevant = access.number(&mut values);
            if is_relevant {
                visit(&access.op());
            }
            is_relevant
        };
        self.0.iter_mut().for_each(|chunk| chunk.retain_mut(&mut number));
        NumberedAccesses(self.0)
    }
}

/// Operations on one register with numbers for values; 0 is the initial value.
#[derive(Debug)]
pub(super) struct NumberedAccesses(Vec<Vec<Access>>);

impl NumberedAccesses {
    /// Each operation with its index in the history.
    pub fn each(&self) -> impl Iterator<Item = (usize, Op)> {
        self.0.iter().flatten().map(|access| (access.at as usize, access.op()))
    }

    pub fn len(&self) -> usize {
        self.0.iter().map(Vec::len).sum()
    }

    /// The operations on two values of a register that is only read and written. Before each of them, the result
    /// also has the last write that had certainly finished by then, so that a report can name the expected value.
    pub fn on_values(&self, values: [Value; 2]) -> NumberedAccesses {
        let mut subset = vec![];
        let mut set = vec![];
        for access in self.0.iter().flatten() {
            if accesses_any(access.op().call, values) {
                subset.extend(
                    set.iter().rev().find(|set: &&&Access| set.returned < access.invoked).copied(),
                );
                subset.push(*access);
            }
            if access.has_returned && matches!(access.kind, Kind::Set) {
                set.push(access);
            }
        }
        subset.sort_unstable_by_key(|access| access.at);
        subset.dedup_by_key(|access| access.at);
        NumberedAccesses(vec![subset])
    }

    /// The operations and their indexes in the history.
    pub fn ops(self) -> (Vec<Op>, Vec<u32>) {
        let mut ops = Vec::with_capacity(self.len());
        let mut indexes = Vec::with_capacity(self.len());
        for access in self.0.into_iter().flatten() {
            ops.push(access.op());
            indexes.push(access.at);
        }
        (ops, indexes)
    }
}

impl<'a> Register<'a> {
    /// The operations on one register with this initial value.
    pub fn from_record(record: &'a Record, key: Key, initial: Option<i64>) -> Register<'a> {
        let mut accesses = Accesses::default();
        for (at, o) in record.operations.iter().enumerate().filter(|(_, o)| is_client_operation(o))
        {
            let access = Access::from_operation(at, o).filter(|(access_key, _)| *access_key == key);
            access.into_iter().for_each(|(_, access)| accesses.add(access));
        }
        let (ops, indexes) = accesses.numbered(initial, |_| {}).ops();
        Register::from_indexes(record, &indexes, ops)
    }

    /// The operations at these indexes.
    pub fn from_indexes(record: &'a Record, indexes: &[u32], ops: Vec<Op>) -> Register<'a> {
        let operations = indexes.iter().map(|at| &record.operations[*at as usize]).collect();
        Register { operations, ops }
    }
}
