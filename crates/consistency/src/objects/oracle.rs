//! Judges linearizability by its definition: tries every order, up to each return. Only for a few operations.

use super::{Answer, Object, Op, proof};

/// The verdict, with the first return at which the history is illegal.
pub fn judge<O: Object>(object: &O, ops: &[Op<O::Call>]) -> Answer {
    let mut returns: Vec<(u64, usize)> =
        ops.iter().enumerate().filter_map(|(at, op)| Some((op.returned?, at))).collect();
    returns.sort_unstable();
    let is_legal = |end: &(u64, usize)| {
        let invoked_ops = ops.iter().enumerate().filter(|(_, op)| op.invoked <= end.0);
        // An operation that returned later may have taken effect by then or not.
        let until = |(at, op): (usize, &Op<O::Call>)| Op {
            returned: op.returned.filter(|returned| (*returned, at) <= *end),
            ..op.clone()
        };
        proof::explains(object, &invoked_ops.map(until).collect::<Vec<_>>(), u64::MAX).unwrap()
    };
    returns.iter().find(|end| !is_legal(end)).map_or(Answer::Yes, |(_, at)| Answer::No(*at))
}
