//! The steps of sessions: reads and writes, each read with the write it read from.

use super::{Outcome, Reason};
use firedrill_record::history::{Call, Key, Operation, Outcome as End, Reply};

/// Stands for the initial state, before any write.
pub const NOTHING: u32 = u32::MAX;

/// The kind of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A write.
    Write,
    /// A read of the value that this step wrote, or of [`NOTHING`].
    Read(u32),
}

/// A read or a write. A compare-and-set consists of both.
#[derive(Debug, Clone, Copy)]
pub struct Step {
    /// The index of the operation in the input.
    pub operation: u32,
    pub session: u32,
    /// The key, numbered from 0.
    pub key: u32,
    pub kind: Kind,
}

/// All steps, grouped by session. Within a session, earlier steps have lower numbers.
pub struct History<'a> {
    pub operations: &'a [&'a Operation],
    pub steps: Vec<Step>,
    /// The start of each session, and the end of the last.
    pub starts: Vec<u32>,
    pub keys: usize,
    /// For each operation of unknown outcome that happened: an operation that read its value. For others:
    /// [`NOTHING`].
    pub finders: Vec<u32>,
}

impl<'a> History<'a> {
    pub fn sessions(&self) -> usize {
        self.starts.len() - 1
    }

    /// Returns the steps of a session.
    pub fn session(&self, session: u32) -> std::ops::Range<u32> {
        self.starts[session as usize]..self.starts[session as usize + 1]
    }

    pub fn step(&self, step: u32) -> &Step {
        &self.steps[step as usize]
    }

    pub fn operation(&self, step: u32) -> &'a Operation {
        self.operations[self.step(step).operation as usize]
    }

    /// Returns the write that a read read from, if any.
    pub fn found(&self, step: u32) -> Option<u32> {
        match self.step(step).kind {
            Kind::Read(from) if from != NOTHING => Some(from),
            _ => None,
        }
    }

    /// Creates a violation with these operations as evidence. Adds the operations which prove that those of unknown
    /// outcome happened.
    pub fn violated(&self, reasons: Vec<Reason>, all: impl IntoIterator<Item = u32>) -> Outcome {
        let mut operations: Vec<usize> = vec![];
        for mut operation in all {
            while operation != NOTHING {
                operations.push(operation as usize);
                operation = self.finders[operation as usize];
            }
        }
        operations.sort_unstable();
        operations.dedup();
        Outcome::Violated { reasons, operations }
    }
}

/// Returns the key of a call.
pub fn key(call: &Call) -> Key {
    match call {
        Call::Read { key } | Call::Write { key, .. } | Call::Cas { key, .. } => *key,
        _ => 0,
    }
}

/// Returns the key and value that an operation writes, if any.
pub fn written(o: &Operation) -> Option<(Key, i64)> {
    match o.call {
        Call::Write { key, value } => Some((key, value)),
        Call::Cas { key, to, .. } => Some((key, to)),
        _ => None,
    }
}

/// Returns the value that an operation read, provided it happened.
pub fn read(o: &Operation) -> Option<i64> {
    match (&o.call, &o.outcome) {
        (Call::Cas { from, .. }, _) => Some(*from),
        (_, End::Ok(Reply::Value(value))) => *value,
        _ => None,
    }
}
