//! The operations of clients on logs: sends, polls, and changes of the polled logs.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use foldhash::fast::RandomState;

use crate::foreign::Unused;

/// How an operation ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// It took effect.
    Ok,
    /// It did not take effect.
    Fail,
    /// It is unknown whether it took effect.
    Info,
}

/// A change of the logs that a process polls.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Turn {
    /// The process assigned the logs itself. In logs that it already had, it continues at its position.
    Assign,
    /// The system assigns the logs, and may reassign them at any time.
    Subscribe,
    /// The process starts over, at any position.
    Restart,
}

/// The type of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OperationKind {
    /// Sends and polls, as one atomic operation.
    Messages,
    /// Changes the polled logs. They are listed in its acts.
    Turns(Turn),
}

/// One operation.
#[derive(Debug, Clone, Copy)]
pub struct Operation {
    /// The process.
    pub process: u32,
    /// The line in the recorded history, starting at 1.
    pub line: u32,
    /// Time of the call: nanoseconds, or the position of the event.
    pub invoked: u64,
    /// Time of the return, if the outcome is known.
    pub returned: Option<u64>,
    /// How it ended.
    pub outcome: Outcome,
    /// The type of the operation.
    pub does: OperationKind,
    pub(super) from: u32,
    pub(super) to: u32,
}

/// One act of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Act {
    /// The log.
    pub key: u32,
    /// The type of the act.
    pub what: ActKind,
    /// The message.
    pub value: i64,
    /// The message's offset in the log, if it is known.
    pub offset: Option<u64>,
}

/// The type of an act on a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ActKind {
    /// Sends a message.
    Send,
    /// Reads a message.
    Read,
    /// In a change of the polled logs: this log is one of them. In an operation with messages: the log was
    /// reassigned to the process, which may now read from any position. If `offset` is set, the client requested all
    /// messages from this offset.
    Turn,
}

/// Numbers for names that are not numbers, starting at `i64::MIN`, where no history has values.
#[derive(Debug, Clone, Default)]
pub(super) struct Names {
    known: HashMap<Box<str>, i64, RandomState>,
    names: Vec<Box<str>>,
}

impl Names {
    pub(super) fn number(&mut self, text: &str) -> i64 {
        if let Some(number) = self.known.get(text) {
            return *number;
        }
        let number = i64::MIN.wrapping_add(self.names.len() as i64);
        self.names.push(text.into());
        self.known.insert(text.into(), number);
        number
    }
}

/// The name of a log or a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Name<'a> {
    /// An integer.
    Number(i64),
    /// Any other name, as recorded.
    Text(&'a str),
}

impl fmt::Display for Name<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Name::Number(n) => write!(f, "{n}"),
            Name::Text(text) => f.write_str(text),
        }
    }
}

/// A history of logs: all operations in order of their calls.
#[derive(Debug, Clone, Default)]
pub struct Messages {
    operations: Vec<Operation>,
    acts: Vec<Act>,
    names: Names,
    keys: Vec<i64>,
    key_numbers: HashMap<i64, u32, RandomState>,
    taken: u32,
    /// The first field of JSON lines that was ignored.
    pub unused: Option<Unused>,
}

impl Messages {
    /// The number of operations.
    pub fn len(&self) -> usize {
        self.operations.len()
    }

    /// Whether there are no operations.
    pub fn is_empty(&self) -> bool {
        self.operations.is_empty()
    }

    /// All operations, in order of their calls.
    pub fn operations(&self) -> &[Operation] {
        &self.operations
    }

    /// The acts of an operation, in order.
    pub fn acts(&self, operation: &Operation) -> &[Act] {
        self.acts.get(operation.from as usize..operation.to as usize).unwrap_or_default()
    }

    /// The number of logs. They are numbered from 0.
    pub fn keys(&self) -> usize {
        self.keys.len()
    }

    /// The name of a log.
    pub fn key(&self, key: u32) -> Name<'_> {
        self.value(self.keys.get(key as usize).copied().unwrap_or(-1))
    }

    /// The name of a message.
    pub fn value(&self, value: i64) -> Name<'_> {
        let place = usize::try_from(value.wrapping_sub(i64::MIN)).ok();
        let text_name = place.and_then(|place| self.names.names.get(place));
        text_name.map_or(Name::Number(value), |text| Name::Text(text))
    }

    /// The names that are not numbers, in order of the numbers assigned to them.
    pub(super) fn names(&self) -> Arc<[String]> {
        self.names.names.iter().map(|name| name.to_string()).collect()
    }

    /// The number of a log; assigns one if needed.
    pub(super) fn intern_key(&mut self, name: Name) -> u32 {
        let name = self.intern_value(name);
        let next = self.keys.len() as u32;
        let key = *self.key_numbers.entry(name).or_insert(next);
        if key == next {
            self.keys.push(name);
        }
        key
    }

    /// The number of a message; assigns one if needed.
    pub(super) fn intern_value(&mut self, name: Name) -> i64 {
        match name {
            Name::Number(number) => number,
            Name::Text(text) => self.names.number(text),
        }
    }

    /// Adds an act for the next operation.
    pub(super) fn push(&mut self, act: Act) {
        self.acts.push(act);
    }

    /// Adds an operation with all acts that were pushed since the previous one.
    pub(super) fn end(&mut self, mut operation: Operation) {
        operation.from = self.taken;
        operation.to = self.acts.len() as u32;
        self.taken = operation.to;
        self.operations.push(operation);
    }

    /// Sorts the operations by call.
    pub(super) fn sort(&mut self) {
        self.operations.sort_by_key(|o| (o.invoked, o.line));
    }
}
