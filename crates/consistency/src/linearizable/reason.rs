//! Why a register is not linearizable, as data.

use crate::Code;
use firedrill_record::history::{Call, Operation, Outcome, Reply, Time};

/// Why a register is not linearizable, for the operation that shows it.
pub enum Reason<'a> {
    /// It found a value before the write of that value.
    Early,
    /// It found a value that no client wrote.
    Invented,
    /// It found the value of this write, which was reported as failed.
    Aborted(&'a Operation),
    /// It found an old value.
    Stale(Stale<'a>),
    /// A value was replaced more often than it was set.
    ExcessSwaps(ExcessSwaps),
    /// Only a search shows that no order is valid.
    Unexplained,
}

/// A read of an old value.
pub struct Stale<'a> {
    /// The nanoseconds between the return of `by` and the call of the read.
    pub ago: u64,
    /// The operation that set or read a newer value.
    pub by: &'a Operation,
    /// Two reads that show the order of both values, if the times of the writes do not.
    pub order: Option<[&'a Operation; 2]>,
}

/// More operations replaced a value in an interval than can have set it.
pub struct ExcessSwaps {
    /// The start of the interval.
    pub from: Time,
    /// Its end.
    pub to: Time,
    /// The value. `None`: nothing.
    pub value: Option<i64>,
    /// The number of operations that found the value.
    pub found: usize,
    /// The maximum number of operations that set it.
    pub set: usize,
}

impl Reason<'_> {
    /// Returns the code of the finding.
    pub fn code(&self) -> Code {
        match self {
            Reason::Early => Code::FutureRead,
            Reason::Invented => Code::Phantom,
            Reason::Aborted(_) => Code::AbortedRead,
            Reason::Stale(_) => Code::StaleRead,
            Reason::ExcessSwaps(_) | Reason::Unexplained => Code::NotLinearizable,
        }
    }
}

/// Returns the value that an operation found.
pub fn found_value(o: &Operation) -> Option<i64> {
    match (&o.call, &o.outcome) {
        (Call::Cas { from, .. }, _) => Some(*from),
        (_, Outcome::Ok(Reply::Value(found))) => *found,
        _ => None,
    }
}
