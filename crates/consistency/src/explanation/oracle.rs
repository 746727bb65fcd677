//! A brute-force reference that tries every subset of operations in every order.

use crate::objects::{Object, Op};

fn precedes<C>(ops: &[Op<C>], a: usize, b: usize) -> bool {
    ops[a].returned.is_some_and(|t| t < ops[b].invoked)
}

/// Returns the largest number of operations of known outcome in a partial linearization, and whether some partial
/// linearization contains all of `required`.
pub fn most<O: Object>(object: &O, ops: &[Op<O::Call>], required: &[usize]) -> (usize, bool) {
    fn extend<O: Object>(
        object: &O,
        ops: &[Op<O::Call>],
        required: &[usize],
        taken: &mut Vec<usize>,
        state: &O::State,
    ) -> (usize, bool) {
        let known = taken.iter().filter(|at| ops[**at].returned.is_some()).count();
        let mut best = (known, required.iter().all(|at| taken.contains(at)));
        for at in 0..ops.len() {
            let ready = (0..ops.len()).all(|b| !precedes(ops, b, at) || taken.contains(&b));
            if taken.contains(&at) || !ready {
                continue;
            }
            if let Some(next) = object.apply(state, &ops[at].call) {
                taken.push(at);
                let found = extend(object, ops, required, taken, &next);
                best = (best.0.max(found.0), best.1 || found.1);
                taken.pop();
            }
        }
        best
    }
    extend(object, ops, required, &mut Vec::new(), &object.first())
}

/// Returns the first return, in time order, at which the history up to that point has no linearization.
pub fn first_broken<O: Object>(object: &O, ops: &[Op<O::Call>]) -> Option<usize> {
    let mut returns: Vec<(u64, usize)> =
        ops.iter().enumerate().filter_map(|(at, op)| Some((op.returned?, at))).collect();
    returns.sort_unstable();
    (0..returns.len()).find_map(|place| {
        let cut = returns[place].0;
        let done: Vec<usize> = returns[..=place].iter().map(|(_, at)| *at).collect();
        let mut invoked: Vec<usize> = (0..ops.len()).filter(|at| ops[*at].invoked <= cut).collect();
        invoked.sort_unstable();
        let seen: Vec<Op<O::Call>> = invoked
            .iter()
            .map(|at| Op {
                returned: if done.contains(at) { ops[*at].returned } else { None },
                ..ops[*at].clone()
            })
            .collect();
        let required: Vec<usize> =
            (0..invoked.len()).filter(|i| done.contains(&invoked[*i])).collect();
        (!most(object, &seen, &required).1).then_some(returns[place].1)
    })
}
