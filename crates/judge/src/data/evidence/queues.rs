//! Tells an element that a dequeue of unknown outcome has taken from one that a fault has lost.
//!
//! A dequeue takes the oldest element, and a fault loses the newest ones. So the witness for a missing element is a
//! newer one that went in before the same fault, and came out after its injection. It may be in another queue, if the
//! fault has disturbed that queue, too.

use std::collections::{HashMap, HashSet};

use crate::operations::{NEVER, client_operations, latest_effect, reply};
use crate::times::outages::NOTICEABLE;
use crate::times::window::Window;
use firedrill_consistency::queue;
use firedrill_record::history::{Call, Key, Operation, Record, Reply, Time};

/// Returns the enqueue of a missing element that has no witness.
pub fn element_without_witness(record: &Record) -> Option<&Operation> {
    let mut survivors = HashMap::new();
    queue::group_by_key(record).into_iter().find_map(|(key, queue)| {
        let missing = Some(queue.missing()).filter(|missing| missing.excused > 0)?;
        missing.enqueues.into_iter().find(|enqueue| {
            let at = latest_effect(enqueue);
            let unhealed = Window::all(record).filter(|window| window.end() > at);
            unhealed.min_by_key(|window| window.injected.issued).is_none_or(|window| {
                let all = survivors.entry(window.fault.id).or_insert_with(|| find(record, window));
                !all.iter().any(|s| s.sent_at > at && (s.key == key || s.was_disturbed))
            })
        })
    })
}

/// An element that was in its queue during an injection, and came out later.
struct Survivor {
    key: Key,
    sent_at: Time,
    /// Whether an operation on its queue failed or waited during the fault.
    was_disturbed: bool,
}

fn find(record: &Record, window: Window) -> Vec<Survivor> {
    let mut taken = HashSet::new();
    let mut disturbed = HashSet::new();
    let injected_at = window.injected.effective;
    for operation in client_operations(record).filter(|o| o.invoked >= injected_at) {
        let (Call::Enqueue { key, .. } | Call::Dequeue { key }) = operation.call else { continue };
        if let Some(Reply::Value(Some(element))) = reply(operation) {
            taken.insert((key, *element));
        }
        let has_waited = operation.returned.unwrap_or(NEVER).since(operation.invoked) > NOTICEABLE;
        if operation.invoked < window.end() && (has_waited || !operation.outcome.is_ok()) {
            disturbed.insert(key);
        }
    }
    let earlier = client_operations(record).filter(|o| latest_effect(o) < injected_at);
    let survivors = earlier.filter_map(|o| match o.call {
        Call::Enqueue { key, element } if taken.contains(&(key, element)) => {
            Some(Survivor { key, sent_at: o.invoked, was_disturbed: disturbed.contains(&key) })
        }
        _ => None,
    });
    survivors.collect()
}
