//! Assigns values to takes of unknown outcome and unknown value. If a value has no known take, but a value that it
//! blocks was found later, an unknown take removed it before that. If there are too few unknown takes, the history
//! is illegal. Otherwise, each such value gets one of them, and the monitor decides whether the result has an order.
//!
//! Time: O(n log n). Memory: O(n).
//!
//! The assignment is a guess, and is repeated in another order if it fails. That is sound: any order that works is a
//! linearization.

use std::collections::BTreeSet;

use rand::SeedableRng;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;

use super::elements::{ElementTimes, View};

/// Defines which values block others. For a value, given by its index and its times, it returns a key and a bound:
/// the value blocks those with a key below this bound if they are found after it was put.
pub(super) type Keys = fn(&View, usize, &ElementTimes) -> (u32, u32);

/// The minimum over each prefix of keys (Fenwick, "A new data structure for cumulative frequency tables").
struct PrefixMin(Vec<u32>);

impl PrefixMin {
    fn put(&mut self, key: u32, number: u32) {
        let mut at = key as usize + 1;
        while let Some(least) = self.0.get_mut(at) {
            *least = number.min(*least);
            at += at.isolate_lowest_one();
        }
    }
    /// The minimum over all lower keys.
    fn below(&self, key: u32) -> u32 {
        let mut at = (key as usize).min(self.0.len() - 1);
        let mut least = u32::MAX;
        while at > 0 {
            least = least.min(self.0[at]);
            at &= at - 1;
        }
        least
    }
}

/// Assigns the takes that were called at these times: first to values that must be gone, then to others. Returns
/// false if there are too few. Attempt 0 assigns the earliest deadline first, all others use a random order.
pub(super) fn assign(view: &mut View, calls: &[u32], keys: Keys, attempt: u32) -> bool {
    let is_untaken = |element: &ElementTimes| element.take.0 >= view.events;
    // All finds, also of an empty container: the call, the key and the return.
    let mut found: Vec<(u32, u32, u32)> = view.empties.iter().map(|e| (e.0, 0, e.1)).collect();
    let mut untaken: Vec<(u32, u32, usize)> = vec![];
    let mut size = 0;
    for (at, element) in view.elements.iter().enumerate() {
        let (key, bound) = keys(view, at, element);
        size = size.max(key);
        let peeks = view.peeks_of(element).iter().chain([&element.take]);
        found.extend(peeks.filter(|peek| peek.1 < view.events).map(|peek| (peek.0, key, peek.1)));
        if is_untaken(element) && element.put.1 < view.events {
            untaken.push((element.put.1, bound, at));
        }
    }
    found.sort_unstable();
    untaken.sort_unstable();
    let mut least = PrefixMin(vec![u32::MAX; size as usize + 2]);
    let mut gone: Vec<(u32, usize)> = vec![];
    for (put, bound, at) in untaken.into_iter().rev() {
        while let Some((_, key, by)) = found.pop_if(|found| found.0 > put) {
            least.put(key, by);
        }
        gone.push((least.below(bound), at));
    }
    gone.sort_unstable();
    if attempt > 0 {
        let needed = gone.partition_point(|(by, _)| *by < view.events);
        let mut rng = ChaCha8Rng::seed_from_u64(u64::from(attempt));
        let (first, others) = gone.split_at_mut(needed);
        [first, others].into_iter().for_each(|all| all.shuffle(&mut rng));
    }
    let mut left: BTreeSet<u32> = calls.iter().copied().collect();
    for (by, at) in gone {
        let element = &mut view.elements[at];
        // The last take called before the put returned, else the first one after it: other values may need the
        // earlier ones.
        let call = left.range(..element.put.1).next_back().or_else(|| left.range(..by).next());
        let call = match call.copied() {
            Some(call) => call,
            None if by < view.events => return false,
            None => return true,
        };
        left.remove(&call);
        element.take.0 = call;
    }
    true
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::super::{ContainerCall, Found, Op, Verdict, priority, stack};

    /// A history of ten clients of a correct container. One reply in twenty is lost.
    fn long_run(seed: u64, next_index: fn(&[i64]) -> Option<usize>) -> Vec<Op<ContainerCall>> {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut below = |bound: usize| rng.random_range(0..bound);
        let mut ops = vec![];
        let mut held = vec![];
        let mut open: Vec<(usize, bool)> = vec![];
        for now in 0.. {
            if ops.len() < 2000 && open.len() < 10 && (open.is_empty() || below(2) == 0) {
                let call = match below(2) {
                    0 => ContainerCall::Put((ops.len() * 7919 % 10_007) as i64),
                    _ => ContainerCall::Take(Found::Unknown),
                };
                open.push((ops.len(), false));
                ops.push(Op { call, invoked: now, returned: None });
                continue;
            }
            if open.is_empty() {
                break;
            }
            let next = below(open.len());
            let (at, done) = &mut open[next];
            let lost = below(20) == 0;
            if !(*done || lost && below(2) == 0) {
                *done = true;
                match &mut ops[*at].call {
                    ContainerCall::Put(value) => held.push(*value),
                    ContainerCall::Take(found) => {
                        let taken = next_index(&held).map(|at| held.remove(at));
                        *found = taken.map_or(Found::Nothing, Found::Value);
                    }
                    ContainerCall::Peek(_) => {}
                }
                continue;
            }
            let at = *at;
            open.retain(|(index, _)| *index != at);
            match (lost, &mut ops[at].call) {
                (false, _) => ops[at].returned = Some(now),
                (true, ContainerCall::Take(found)) => *found = Found::Unknown,
                (true, _) => {}
            }
        }
        ops
    }

    #[test]
    fn unknown_takes_are_assigned_in_long_runs() {
        for seed in 0..20 {
            let last = long_run(seed, |held| held.len().checked_sub(1));
            assert_eq!(stack(&last), Verdict::Linearizable, "stack, seed {seed}");
            let greatest = |held: &[i64]| held.iter().zip(0..).max().map(|(_, at)| at);
            let greatest = long_run(seed, greatest);
            assert_eq!(priority(&greatest, false), Verdict::Linearizable, "priority, seed {seed}");
        }
    }
}
