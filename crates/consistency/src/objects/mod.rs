//! Linearizability (Herlihy & Wing, "Linearizability: a correctness condition for concurrent objects") of any object
//! with a sequential model: stacks, priority queues, sets, counters, locks and so on.
//!
//! If values are unique, monitors judge stacks and priority queues in O(n log n) ([`monitor`]). Counters that only
//! go up have a search of their own ([`models::judge_counter`]). Objects with independent parts are judged part by
//! part. Everything else needs a [`search`] with bounded time and memory. If it exceeds a bound, the answer is
//! undecided and names the operation at which the search gave up.
//!
//! Callers leave out failed operations. An operation of unknown outcome (`returned` is `None`) may take effect at
//! any instant after its call, or never. At equal times, calls precede returns.
//!
//! # Algorithms
//!
//! All objects share one search, and each key is an object of its own. These cases have faster algorithms:
//!
//! - Stacks, queues and priority queues with unique values, and logs ([`monitor`]). A log gives its own order, because
//!   each reply says how long it was.
//! - Texts of a key-value store whose reads show which writes have built them (`monitor/store.rs`).
//! - Sets that only grow (`models/set/grow_only.rs`), in O(n log n).
//! - Counters that only grow (`models/sums.rs`): only the sum of their unknown additions matters.
//! - Operations that use several registers or read a whole set (`composed`): a search orders only these.
//! - Two operations that are enough to show a violation (`contradiction`): the evidence needs no search.

mod breadth;
mod composed;
mod contradiction;
mod depth;
pub mod drilled;
mod error;
pub mod evidence;
mod failed;
mod finding;
pub mod models;
pub mod monitor;
mod node;
mod prepared;
pub mod proof;
mod read;
pub mod recorded;
mod regular;
mod search;
mod space;
pub(crate) mod turns;
mod visited;

#[cfg(test)]
mod oracle;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::hash::Hash;

pub use finding::finding;
pub use read::{Format, is_intervals, read};
pub use recorded::Kind;
pub use regular::operations as regular;
#[cfg(test)]
pub(super) use search::alone;
pub use search::{prove, search};

use super::Budget;
use firedrill_record::parallel;

/// Default step limit of a search.
pub(super) const STEPS: u64 = 20_000_000;

/// Additional steps for shrinking the evidence.
const EVIDENCE_STEPS: u64 = STEPS / 10;

/// A sequential object: its initial state, and the effect of each call.
pub trait Object {
    /// The state of the object.
    type State: Clone + Eq + Hash;
    /// A call together with its answer, which may be unknown.
    type Call: Clone + Eq + Hash;

    /// The initial state.
    fn first(&self) -> Self::State;

    /// The state after the call; `None` if the object would have answered differently.
    fn apply(&self, state: &Self::State, call: &Self::Call) -> Option<Self::State>;

    /// Like [`apply`](Object::apply), but changes the state in place, which is faster for large states. Returns
    /// false if the object would have answered differently; the state is then invalid.
    fn advance(&self, state: &mut Self::State, call: &Self::Call) -> bool {
        let after = self.apply(state, call);
        after.map(|after| *state = after).is_some()
    }

    /// Whether the call, with its answer, never changes the state.
    fn observes(&self, call: &Self::Call) -> bool;

    /// The state after the call, if the call is possible in every state and always leaves the same one. This makes
    /// searches faster.
    fn overwrites(&self, call: &Self::Call) -> Option<Self::State> {
        let _ = call;
        None
    }

    /// The state that the call needs, if it is possible in only one. This makes searches faster.
    fn needs(&self, call: &Self::Call) -> Option<Self::State> {
        let _ = call;
        None
    }

    /// Approximate size of a state in bytes.
    fn bytes(&self, state: &Self::State) -> usize {
        let _ = state;
        size_of::<Self::State>()
    }

    /// The group of a call. A legal history stays legal if all calls of a group are removed. `None`: the call cannot
    /// be removed, unless it only observes.
    fn group(&self, call: &Self::Call) -> Option<i64> {
        let _ = call;
        None
    }

    /// For each call, whether no other call found a value that it left. A legal history stays legal without such a
    /// call. Empty if the model cannot decide this.
    fn unseen(&self, calls: &[&Self::Call]) -> Vec<bool> {
        let _ = calls;
        vec![]
    }
}

/// An operation: a call with its answer and its times.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Op<C> {
    /// The call with its answer.
    pub call: C,
    /// Time of the call.
    pub invoked: u64,
    /// Time of the return; `None` if the outcome is unknown.
    pub returned: Option<u64>,
}

/// The result of judging a history. Operations are given by their index in the input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Answer {
    /// There is a linearization.
    Yes,
    /// There is none. The history first becomes illegal at the return of this operation. Operations in flight at
    /// that time may have taken effect with the answer that they gave later, or not. Returns at equal times are
    /// ordered by index and follow all calls.
    No(usize),
    /// The budget ran out while the search looked for a place for this operation.
    GaveUp(usize),
    /// There seems to be one, but the requested proof ([`Budget::with_proofs`]) is missing, for this reason.
    Unproven(&'static str),
}

impl Answer {
    /// If a proof is requested, turns [`Answer::Yes`] into [`Answer::Unproven`] unless `prove` succeeds.
    pub(super) fn proven(
        self,
        budget: &mut Budget,
        prove: impl FnOnce(&mut Budget) -> Result<(), &'static str>,
    ) -> Answer {
        match self {
            Answer::Yes if budget.proves() => {
                prove(budget).map_or_else(Answer::Unproven, |()| Answer::Yes)
            }
            other => other,
        }
    }
}

/// Combines the answers for independent parts (Herlihy & Wing: linearizability is local): the first illegal return
/// in any part, else the first undecided one, else the reason for a missing proof.
pub fn all_parts<C>(ops: &[Op<C>], answers: impl IntoIterator<Item = Answer>) -> Answer {
    let when = |at: usize| (ops.get(at).map(|op| op.returned.unwrap_or(u64::MAX)), at);
    let mut broken = None::<usize>;
    let mut undecided = None::<usize>;
    let mut unproven = None;
    for answer in answers {
        match answer {
            Answer::Yes => {}
            Answer::No(at) if broken.is_none_or(|known| when(at) < when(known)) => {
                broken = Some(at)
            }
            Answer::GaveUp(at) if undecided.is_none_or(|known| when(at) < when(known)) => {
                undecided = Some(at)
            }
            Answer::No(_) | Answer::GaveUp(_) => {}
            Answer::Unproven(why) => unproven = unproven.or(Some(why)),
        }
    }
    match (broken, undecided) {
        (Some(at), _) => Answer::No(at),
        (None, Some(at)) => Answer::GaveUp(at),
        (None, None) => unproven.map_or(Answer::Yes, Answer::Unproven),
    }
}

/// Judges each part of a history separately, several in parallel; `part` returns the part of a call. Each part may
/// use all steps of the budget. If a part is undecided, `budget` is set to the rest of the first such part.
pub fn by_parts<C: Clone + Send + Sync, K: Ord>(
    ops: &[Op<C>],
    part: impl Fn(&C) -> K,
    budget: &mut Budget,
    judge: impl Fn(&[Op<C>], &mut Budget) -> Answer + Sync,
) -> Answer {
    let mut parts: BTreeMap<K, Vec<usize>> = BTreeMap::new();
    for (at, op) in ops.iter().enumerate() {
        parts.entry(part(&op.call)).or_default().push(at);
    }
    let parts: Vec<Vec<usize>> = parts.into_values().collect();
    let part_budget = budget.shared_by(parts.len().min(parallel::worker_count()));
    let results = parallel::each(parts, |places| {
        let all = places.iter().map(|at| ops[*at].clone()).collect::<Vec<_>>();
        let mut left = part_budget;
        let place = |at: usize| places.get(at).copied().unwrap_or(0);
        match judge(&all, &mut left) {
            Answer::No(at) => (Answer::No(place(at)), left),
            Answer::GaveUp(at) => (Answer::GaveUp(place(at)), left),
            other => (other, left),
        }
    });
    if let Some((_, left)) = results.iter().find(|(answer, _)| matches!(answer, Answer::GaveUp(_)))
    {
        *budget = *left;
    }
    all_parts(ops, results.into_iter().map(|(answer, _)| answer))
}

/// Follows all events.
pub(super) const NEVER: u32 = u32::MAX;

/// For each operation, the positions of its call and return among all events; [`NEVER`] if it has no return.
pub(super) fn spans<C>(ops: &[Op<C>]) -> Vec<(u32, u32)> {
    let mut spans = vec![(NEVER, NEVER); ops.len()];
    for (place, (op, returns)) in (0..).zip(events(ops)) {
        if returns {
            spans[op].1 = place;
        } else {
            spans[op].0 = place;
        }
    }
    spans
}

/// All events in order of time: the operation, and whether the event is its return. At equal times, calls come
/// first, then the input order decides. Operations of unknown outcome have no return.
fn events<C>(ops: &[Op<C>]) -> Vec<(usize, bool)> {
    let mut events: Vec<(u64, bool, usize)> = Vec::with_capacity(2 * ops.len());
    for (at, op) in ops.iter().enumerate() {
        events.push((op.invoked, false, at));
        // A return that was recorded before its call counts as simultaneous with the call.
        events.extend(op.returned.map(|t| (t.max(op.invoked), true, at)));
    }
    events.sort_unstable();
    events.into_iter().map(|(_, returns, at)| (at, returns)).collect()
}
