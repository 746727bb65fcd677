//! Verifies an order of instants by running the transactions in it. Does not rely on any result of the search.

use super::known::Known;
use super::part::Part;
use crate::isolation::writes::NONE;

/// Whether each transaction, run in this order, reads what it recorded, and sessions keep their order. Under snapshot
/// isolation, a transaction also must not commit a write to a key that another one wrote since it began.
pub fn explains(part: &Part, known: &Known, place: &[u32]) -> bool {
    let begin = |t| place[known.begin(t) as usize];
    let commit = |t| place[known.commit(t) as usize];
    let in_session = |t: &u32| !part.follows(*t) || commit(*t - 1) < begin(*t);
    if !(0..part.len()).all(|t| begin(t) <= commit(t) && in_session(&t)) {
        return false;
    }
    let mut events: Vec<(u32, bool, u32)> =
        (0..part.len()).flat_map(|t| [(begin(t), false, t), (commit(t), true, t)]).collect();
    events.sort_unstable();
    // For each key: the last writer and the position of its commit.
    let mut state = vec![(NONE, 0); part.keys.len()];
    events.into_iter().all(|(at, commits, txn)| {
        if !commits {
            return part.reads.row(txn).iter().all(|(key, from)| state[*key as usize].0 == *from);
        }
        part.written.row(txn).iter().all(|key| {
            let (before, when) = std::mem::replace(&mut state[*key as usize], (txn, at));
            before == NONE || when < begin(txn)
        })
    })
}
