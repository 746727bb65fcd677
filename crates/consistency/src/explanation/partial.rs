//! Finds the longest partial linearization, and the first return that no linearization reaches.
//!
//! A partial linearization is a legal sequence that contains, before each operation, all operations that returned
//! before it was invoked (Wing & Gong, "Testing and verifying concurrent objects"; memoization of visited
//! configurations: Lowe, "Testing for linearizability"). The longest one has the most operations of known outcome.
//! Operations of unknown outcome are optional; read-only ones are always left out.
//!
//! The same search finds where the history becomes invalid. An operation in flight at a return may or may not have
//! taken effect. So the history up to a return is linearizable if some configuration contains all operations that
//! returned by then.
//!
//! Time and memory are exponential in the number of concurrent operations, and therefore bounded by [`Limits`].

use std::collections::HashSet;

use foldhash::fast::RandomState;

use super::Limits;
use crate::mask::Mask;
use crate::objects::{Object, Op};

/// The result of the search.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Partial {
    /// The longest partial linearization, in order.
    pub order: Vec<usize>,
    /// The first return that no linearization reaches; `None`: the whole history is linearizable.
    pub broken: Option<usize>,
    /// Whether the search was complete.
    pub exact: bool,
}

struct Search<'a, O: Object> {
    object: &'a O,
    ops: &'a [Op<O::Call>],
    /// Operations by time of return; those of unknown outcome are last.
    by_return: Vec<usize>,
    placed: Mask,
    left: Limits,
    exact: bool,
}

/// Returns the time of return, or of the call if the recorded return is earlier.
pub(super) fn end<C>(op: &Op<C>) -> Option<u64> {
    op.returned.map(|t| t.max(op.invoked))
}

impl<O: Object> Search<'_, O> {
    fn has(&self, at: usize) -> bool {
        self.placed.has(at as u32)
    }

    /// Returns the first operation, by time of return, that is not placed.
    fn first_return(&self) -> Option<usize> {
        let mut known = self.by_return.iter().copied().filter(|at| end(&self.ops[*at]).is_some());
        known.find(|at| !self.has(*at))
    }

    /// Returns the operations that may come next, with the preferred one last.
    fn choices(&mut self, state: &O::State, barrier: u64) -> Vec<(usize, O::State)> {
        let mut found = Vec::new();
        for place in 0..self.by_return.len() {
            let at = self.by_return[place];
            let op = &self.ops[at];
            let observes = self.object.observes(&op.call);
            if self.has(at) || op.invoked > barrier || (observes && op.returned.is_none()) {
                continue;
            }
            if self.left.steps == 0 {
                self.exact = false;
                break;
            }
            self.left.steps -= 1;
            let Some(next) = self.object.apply(state, &op.call) else { continue };
            // An operation that does not change the state never blocks others, so it is the only choice needed.
            if observes {
                return vec![(at, next)];
            }
            found.push((at, next));
        }
        found.reverse();
        found
    }

    /// Charges a configuration to the memory limit. Returns `false` if it does not fit.
    fn charge_memory(&mut self, state: &O::State) -> bool {
        let cost = self.object.bytes(state) + size_of::<Mask>() + self.placed.bytes() + 64;
        let fits = self.left.bytes >= cost;
        self.left.bytes = self.left.bytes.saturating_sub(cost);
        self.exact &= fits;
        fits
    }
}

/// Orders operations by their ends, with unknown ends last. Not generic, so that the sort is compiled only once.
fn order_by_return(ends: &[Option<u64>]) -> Vec<usize> {
    let mut order: Vec<usize> = (0..ends.len()).collect();
    order.sort_by_key(|at| (ends[*at].is_none(), ends[*at]));
    order
}

/// Searches for the longest partial linearization.
pub(super) fn longest<O: Object>(object: &O, ops: &[Op<O::Call>], limits: Limits) -> Partial {
    let by_return = order_by_return(&ops.iter().map(end).collect::<Vec<_>>());
    let rank = |at: usize| (end(&ops[at]), at);
    let placed = Mask::default();
    let mut search = Search { object, ops, by_return, placed, left: limits, exact: true };
    let mut order = Vec::<usize>::new();
    let mut best = Vec::new();
    let mut most = 0;
    let mut known = 0;
    let mut broken = search.first_return();
    let mut seen = HashSet::with_hasher(RandomState::default());
    let first = object.first();
    let barrier = broken.and_then(|at| end(&ops[at])).unwrap_or(u64::MAX);
    let choices = if broken.is_some() { search.choices(&first, barrier) } else { Vec::new() };
    let mut frames = vec![choices];
    while let Some(choices) = frames.last_mut() {
        let Some((at, state)) = choices.pop() else {
            frames.pop();
            if let Some(at) = order.pop() {
                search.placed.clear(at as u32);
                known -= usize::from(ops[at].returned.is_some());
            }
            continue;
        };
        search.placed.set(at as u32);
        if !seen.insert((search.placed.clone(), state.clone())) || !search.charge_memory(&state) {
            search.placed.clear(at as u32);
            continue;
        }
        order.push(at);
        known += usize::from(ops[at].returned.is_some());
        if known > most {
            most = known;
            best = order.clone();
        }
        let next = search.first_return();
        let Some(next) = next else {
            return Partial { order, broken: None, exact: true };
        };
        if broken.is_none_or(|old| rank(next) > rank(old)) {
            broken = Some(next);
        }
        let choices = search.choices(&state, end(&ops[next]).unwrap_or(u64::MAX));
        frames.push(choices);
    }
    Partial { order: best, broken, exact: search.exact }
}
