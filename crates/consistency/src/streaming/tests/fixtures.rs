//! Test operations, and their events in order of time.

use std::sync::Arc;

use crate::streaming::{Streaming, Violation};
use firedrill_record::history::{Call, Outcome, Time};

/// An operation and its outcome.
#[derive(Debug, Clone)]
pub struct Op {
    pub invoked: u64,
    /// `None` if the operation is still in flight at the end.
    pub returned: Option<u64>,
    pub call: Call,
    pub outcome: Outcome,
}

pub fn unknown() -> Outcome {
    Outcome::Unknown(Arc::from("timed out"))
}

pub fn failed() -> Outcome {
    Outcome::Fail(Arc::from("refused"))
}

/// Calls and returns (`true`), in order of time; at equal times, calls first.
pub fn events(ops: &[Op]) -> Vec<(u64, bool, usize)> {
    let calls = ops.iter().enumerate().map(|(id, op)| (op.invoked, false, id));
    let returns = ops.iter().enumerate().filter_map(|(id, op)| Some((op.returned?, true, id)));
    let mut events: Vec<_> = calls.chain(returns).collect();
    events.sort_unstable();
    events
}

/// Passes all events to the check. Returns the first violation.
pub fn feed(streaming: &mut Streaming, ops: &[Op]) -> Option<Violation> {
    events(ops).into_iter().find_map(|(at, returns, id)| {
        if returns {
            return streaming.returned(id as u64, Time(at), &ops[id].outcome);
        }
        streaming.invoked(id as u64, 0, Time(at), &ops[id].call);
        None
    })
}
