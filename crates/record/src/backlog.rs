//! When a backlog of writes has drained. The final reads wait by this rule, and the checks judge by it.

use std::time::Duration;

use crate::history::{Call, Reply};

/// A backlog has drained when the final reads have gained nothing for this time.
pub const QUIET_TIME: Duration = Duration::from_secs(2);

/// The number of values that a read has found, or the total of a counter. `None`: such reads do not grow with writes.
pub fn size(call: &Call, reply: &Reply) -> Option<i64> {
    match (call, reply) {
        (Call::Total { .. }, Reply::Value(total)) => Some(total.unwrap_or(0)),
        (_, Reply::Values(values)) => Some(values.len() as i64),
        (_, Reply::Messages(messages)) => Some(messages.len() as i64),
        (_, Reply::Txn(lists)) => Some(lists.iter().flatten().map(Vec::len).sum::<usize>() as i64),
        _ => None,
    }
}
