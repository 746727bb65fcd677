//! Histories of transactions with their micro-operations, and parsers for the formats of other tools.
//!
//! Memory is linear in the text: 16 bytes for each micro-operation and 8 for each element of a list that was read.
//! The parsers read the text once, borrow from it, and never panic.
//!
//! Transactions have these types of their own to stay that small: all lists are ranges of one vector. The check
//! `list-append` converts the transactions of a drill to them.

mod jepsen;
mod jsonl;
mod micro;
mod text;

#[cfg(test)]
mod tests;

use std::collections::{HashMap, HashSet};
use std::fmt;

use super::edn::is_event;
use super::error::Malformed;
use super::error::unknown_format;
pub use super::error::{LineError, Unused};
use firedrill_record::history::LoadClock;

/// The outcome of a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// It committed.
    Ok,
    /// It did not happen.
    Fail,
    /// It is unknown whether it happened.
    Info,
}

/// A micro-operation with its result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action<'a> {
    /// Appended a value to a list.
    Append(i64),
    /// Wrote a register.
    Write(i64),
    /// Read a key with an unknown result.
    Asked,
    /// Read a key that had no value.
    Nil,
    /// Read a register.
    Value(i64),
    /// Read a list.
    List(&'a [i64]),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Append,
    Write,
    Asked,
    Nil,
    Value,
    List,
}

/// A micro-operation. For a list, `value` contains the position in `lists` and the length.
#[derive(Debug, Clone, Copy)]
struct Step {
    value: i64,
    key: u32,
    kind: Kind,
}

/// A transaction.
#[derive(Debug, Clone, Copy)]
pub struct Transaction {
    /// The process that ran it.
    pub process: u32,
    /// The line of the text where it starts, from 1.
    pub line: u32,
    /// The start time: nanoseconds, or the position of the event.
    pub invoked: u64,
    /// When its end was known.
    pub returned: Option<u64>,
    /// The outcome.
    pub outcome: Outcome,
    from: u32,
    to: u32,
}

/// The name of a key or value in the text.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Name {
    /// An integer.
    Number(i64),
    /// Any other name, as written.
    Text(Box<str>),
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Name::Number(n) => write!(f, "{n}"),
            Name::Text(text) => f.write_str(text),
        }
    }
}

/// The format of a history of transactions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// One transaction per line: `{"p","t0","t1","s","txn":[["append",k,v],["w",k,v],["r",k,v]]}`.
    JsonLines,
    /// Jepsen's EDN, or JSON of the same structure: a vector, or one event per line.
    Jepsen,
    /// `w 0 1`, `r 0 1`. Transactions are separated by `-----`, sessions by `=====`.
    Sessions,
    /// `w(key,value,session,transaction)`, the format of Plume and PolySI.
    Calls,
}

/// A history of transactions.
#[derive(Debug, Clone, Default)]
pub struct Transactions {
    txns: Vec<Transaction>,
    steps: Vec<Step>,
    lists: Vec<i64>,
    keys: Names,
    values: Vec<Box<str>>,
    value_numbers: HashMap<Box<str>, i64>,
    timed: bool,
    /// Shows the times of transactions that have no line.
    pub clock: LoadClock,
    /// The first field that was ignored.
    pub unused: Option<Unused>,
}

/// Maps names to numbers and back. Small integers use a table instead of the hash map.
#[derive(Debug, Clone, Default)]
struct Names {
    names: Vec<Name>,
    small: Vec<u32>,
    known: HashMap<Name, u32>,
}

/// The maximum size of the table for small integers.
const SMALL_TABLE_SIZE: i64 = 1 << 20;

impl Names {
    fn number(&mut self, n: i64) -> u32 {
        if !(0..SMALL_TABLE_SIZE).contains(&n) {
            return self.other(Name::Number(n));
        }
        let place = n as usize;
        if place >= self.small.len() {
            self.small.resize((place + 1).next_power_of_two(), u32::MAX);
        }
        match self.small.get(place) {
            Some(&key) if key != u32::MAX => key,
            _ => {
                let key = self.names.len() as u32;
                self.names.push(Name::Number(n));
                self.small[place] = key;
                key
            }
        }
    }

    fn other(&mut self, name: Name) -> u32 {
        if let Some(key) = self.known.get(&name) {
            return *key;
        }
        let key = self.names.len() as u32;
        self.names.push(name.clone());
        self.known.insert(name, key);
        key
    }
}

impl Transactions {
    /// Creates an empty history. `timed`: times are comparable between processes.
    pub fn new(timed: bool) -> Transactions {
        Transactions { timed, ..Transactions::default() }
    }

    /// Parses a history. `format`: `None` detects the format.
    pub fn read(text: &[u8], format: Option<Format>) -> Result<Transactions, LineError> {
        let Some(format) = format.or_else(|| detect_format(text)) else {
            return Err(unknown_format(text, Malformed::UnknownTransactionFormat));
        };
        let mut read = match format {
            Format::JsonLines => jsonl::read(text),
            Format::Jepsen => jepsen::read(text),
            Format::Sessions => text::sessions(text),
            Format::Calls => text::calls(text),
        }?;
        read.steps.shrink_to_fit();
        read.lists.shrink_to_fit();
        Ok(read)
    }

    /// Sets the initial value of all keys: a read of `value` counts as a read of the initial version, unless a
    /// transaction wrote `value` to that key.
    pub fn set_initial_value(&mut self, value: i64) {
        let written = self.steps.iter().filter(|s| s.kind == Kind::Write && s.value == value);
        let written: HashSet<u32> = written.map(|step| step.key).collect();
        for step in &mut self.steps {
            if step.kind == Kind::Value && step.value == value && !written.contains(&step.key) {
                step.kind = Kind::Nil;
            }
        }
    }

    /// Returns the number of transactions.
    pub fn len(&self) -> usize {
        self.txns.len()
    }
    /// Whether there are no transactions.
    pub fn is_empty(&self) -> bool {
        self.txns.is_empty()
    }
    /// Returns the transactions in the order of the text.
    pub fn all(&self) -> &[Transaction] {
        &self.txns
    }
    /// Returns the number of keys, which are numbered from 0.
    pub fn keys(&self) -> usize {
        self.keys.names.len()
    }
    /// Whether times are comparable between processes.
    pub fn timed(&self) -> bool {
        self.timed
    }
    /// Returns the name of a key.
    pub fn key(&self, key: u32) -> &Name {
        const NONE: &Name = &Name::Number(-1);
        self.keys.names.get(key as usize).unwrap_or(NONE)
    }
    /// Returns the name of a value.
    pub fn value(&self, value: i64) -> Name {
        let place = value.wrapping_sub(i64::MIN);
        let interned = usize::try_from(place).ok().and_then(|place| self.values.get(place));
        interned.map_or(Name::Number(value), |text| Name::Text(text.clone()))
    }
    /// Returns the key and action of each micro-operation in order.
    pub fn steps(
        &self,
        txn: &Transaction,
    ) -> impl ExactSizeIterator<Item = (u32, Action<'_>)> + DoubleEndedIterator {
        self.raw(txn).iter().map(|step| (step.key, self.action(step)))
    }

    fn raw(&self, txn: &Transaction) -> &[Step] {
        self.steps.get(txn.from as usize..txn.to as usize).unwrap_or_default()
    }

    fn action(&self, step: &Step) -> Action<'_> {
        match step.kind {
            Kind::Append => Action::Append(step.value),
            Kind::Write => Action::Write(step.value),
            Kind::Asked => Action::Asked,
            Kind::Nil => Action::Nil,
            Kind::Value => Action::Value(step.value),
            Kind::List => {
                let (from, len) = unpack(step.value);
                Action::List(self.lists.get(from..from + len).unwrap_or_default())
            }
        }
    }

    /// Returns the number of a key and assigns one if it is new.
    pub fn intern(&mut self, name: Name) -> u32 {
        match name {
            Name::Number(n) => self.keys.number(n),
            text @ Name::Text(_) => self.keys.other(text),
        }
    }

    /// Returns the number of a value that is not an integer. These numbers start at `i64::MIN`, where no history has
    /// its own.
    fn intern_value(&mut self, text: &str) -> i64 {
        if let Some(number) = self.value_numbers.get(text) {
            return *number;
        }
        let number = i64::MIN.wrapping_add(self.values.len() as i64);
        self.values.push(text.into());
        self.value_numbers.insert(text.into(), number);
        number
    }

    /// Adds a micro-operation to the next transaction.
    pub fn push(&mut self, key: u32, action: Action<'_>) {
        let (kind, value) = match action {
            Action::Append(value) => (Kind::Append, value),
            Action::Write(value) => (Kind::Write, value),
            Action::Asked => (Kind::Asked, 0),
            Action::Nil => (Kind::Nil, 0),
            Action::Value(value) => (Kind::Value, value),
            Action::List(values) => {
                let from = self.lists.len();
                self.lists.extend_from_slice(values);
                (Kind::List, pack(from, values.len()))
            }
        };
        self.steps.push(Step { value, key, kind });
    }

    /// Adds a transaction with all micro-operations pushed since the previous one.
    pub fn add(&mut self, txn: Transaction) {
        let from = self.txns.last().map_or(0, |last| last.to);
        self.txns.push(Transaction { from, to: self.steps.len() as u32, ..txn });
    }
}

impl Transaction {
    /// Creates a transaction without micro-operations.
    pub fn new(process: u32, invoked: u64, returned: Option<u64>, outcome: Outcome) -> Self {
        Transaction { process, line: 0, invoked, returned, outcome, from: 0, to: 0 }
    }
}

/// Lists are packed as 40 bits of position and 24 bits of length.
const LENGTH_BITS: u32 = 24;

fn pack(from: usize, len: usize) -> i64 {
    ((from as i64) << LENGTH_BITS) | (len as i64 & ((1 << LENGTH_BITS) - 1))
}

fn unpack(value: i64) -> (usize, usize) {
    let value = value as u64;
    ((value >> LENGTH_BITS) as usize, (value & ((1 << LENGTH_BITS) - 1)) as usize)
}

/// Detects the format from the first characters.
fn detect_format(text: &[u8]) -> Option<Format> {
    if is_event(text) {
        return Some(Format::Jepsen);
    }
    let mut rest = text;
    loop {
        rest = rest.trim_ascii_start();
        match rest.first()? {
            b';' => {
                let end = rest.iter().position(|byte| matches!(byte, b'\n' | b'\r'))?;
                rest = rest.get(end..)?;
            }
            b'#' => return Some(Format::Jepsen),
            b'[' | b'(' => return Some(Format::Jepsen),
            b'{' => {
                let inside = rest.get(1..)?;
                let line = inside.iter().position(|byte| *byte == b'\n').unwrap_or(inside.len());
                let line = inside.get(..line).unwrap_or_default();
                let jepsen = line.windows(6).any(|w| w == b"\"type\"");
                let edn = line.trim_ascii_start().first() != Some(&b'"');
                return Some(if jepsen || edn { Format::Jepsen } else { Format::JsonLines });
            }
            b'r' | b'w' => {
                let next = rest.get(1..)?.trim_ascii_start().first()?;
                return Some(if *next == b'(' { Format::Calls } else { Format::Sessions });
            }
            b'-' | b'=' => return Some(Format::Sessions),
            _ => return None,
        }
    }
}
