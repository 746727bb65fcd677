//! Recognises a backlog: writes that a queue has accepted, and that still reach the data during the final reads.

use std::collections::HashMap;

use super::operations::{latest_effect, reply};
use firedrill_record::backlog::{QUIET_TIME, size};
use firedrill_record::history::{Call, Key, Operation, Record, Reply, Stage, Step, Time};

/// Whether a final read gained values less than [`QUIET_TIME`] before the last one.
pub(super) fn is_draining(record: &Record) -> bool {
    let (last_gain, last_read) = last_gain_and_read(record);
    last_gain.zip(last_read).is_some_and(|(gain, read)| read < gain + QUIET_TIME)
}

/// When a final read last gained values, and when the last one began.
pub(super) fn last_gain_and_read(record: &Record) -> (Option<Time>, Option<Time>) {
    let mut sizes = HashMap::<Key, i64>::new();
    let mut last_gain = None;
    let mut last_read = None;
    for read in record.operations.iter().filter(|o| o.stage == Stage::Final) {
        let Some(key) = first_key(&read.call) else { continue };
        let Some(size) = observed_size(read, &sizes) else { continue };
        let largest = sizes.entry(key).or_insert(size);
        if size > *largest {
            *largest = size;
            last_gain = last_gain.max(Some(latest_effect(read)));
        }
        last_read = last_read.max(Some(read.invoked));
    }
    (last_gain, last_read)
}

/// The size that a read has found, if any. `sizes` has the largest size of each key so far.
///
/// A queue gains values if it has more after it was empty, so its size is the number of values dequeued since then.
fn observed_size(read: &Operation, sizes: &HashMap<Key, i64>) -> Option<i64> {
    match (&read.call, reply(read)?) {
        (Call::Dequeue { key }, Reply::Value(Some(_))) => sizes.get(key).map(|size| size + 1),
        (Call::Dequeue { .. }, _) => Some(0),
        (call, reply) => size(call, reply),
    }
}

fn first_key(call: &Call) -> Option<Key> {
    match call {
        Call::Total { key } | Call::Elements { key } | Call::ReadLog { key, .. } => Some(*key),
        Call::Dequeue { key } => Some(*key),
        Call::Txn { steps } => {
            steps.first().map(|(Step::Read { key } | Step::Append { key, .. })| *key)
        }
        _ => None,
    }
}
