//! Proves a verdict independently of the algorithm that found it, with code that is short enough to review. It
//! verifies a given order for all operations, or tries every order of a few operations to show that none is valid.
//!
//! `--prove` requests these proofs. The order comes from the algorithm that decided: zones build one, a queue's follows
//! from which operation returned first (`monitor/queue/order.rs`), and the search records its path. Property tests
//! require the proof of either verdict for every small history.

mod text;

use std::collections::HashSet;

use foldhash::fast::RandomState;

use super::{Object, Op};

/// The maximum number of operations.
const OPS_MAX: usize = 128;

/// Step limit for trying every order.
const BRUTE_FORCE_STEPS: u64 = 2_000_000;

/// Whether this order proves that the operations have a linearization. The error is the reason why it does not.
pub fn confirm<O: Object>(
    object: &O,
    ops: &[Op<O::Call>],
    order: Option<Vec<usize>>,
) -> Result<(), &'static str> {
    match order {
        Some(order) if holds(object, ops, &order) => Ok(()),
        Some(_) => Err(text::WRONG_ORDER),
        None => Err(text::NO_ORDER),
    }
}

/// Whether this order is a linearization. It must contain each operation that returned once, and each unknown one at
/// most once. Each operation must give the right answer after the preceding ones, and must not have returned before
/// the call of one of them.
pub fn holds<O: Object>(object: &O, ops: &[Op<O::Call>], order: &[usize]) -> bool {
    let mut state = object.first();
    let mut latest_call = 0;
    let mut is_in = vec![false; ops.len()];
    for at in order {
        let (Some(op), Some(is_in)) = (ops.get(*at), is_in.get_mut(*at)) else { return false };
        latest_call = op.invoked.max(latest_call);
        let is_late = end(op).is_some_and(|returned| returned < latest_call);
        if is_late || std::mem::replace(is_in, true) || !object.advance(&mut state, &op.call) {
            return false;
        }
    }
    ops.iter().zip(is_in).all(|(op, is_in)| is_in || op.returned.is_none())
}

/// Tries every order of operations that supposedly have none, and describes the result. Fails if an order is valid.
pub fn refute<O: Object>(object: &O, ops: &[Op<O::Call>]) -> Result<&'static str, &'static str> {
    match explains(object, ops, BRUTE_FORCE_STEPS) {
        Some(false) => Ok(text::ALL_TRIED),
        None => Ok(text::TOO_MANY),
        Some(true) => Err(text::VALID_ORDER),
    }
}

/// Whether there is a linearization. Returns `None` if there are too many operations or the steps run out.
///
/// The next operation in an order can be any that was invoked before the first return among the remaining ones.
/// Unknown operations may be left out. If two prefixes contain the same operations and lead to the same state, only
/// one is continued.
pub fn explains<O: Object>(object: &O, ops: &[Op<O::Call>], steps: u64) -> Option<bool> {
    let all = match ops.len() {
        0 => return Some(true),
        n if n > OPS_MAX => return None,
        n => u128::MAX >> (OPS_MAX - n),
    };
    let mut search = Search { object, ops, seen: HashSet::default(), steps };
    search.extend(all, object.first())
}

/// A return that was recorded before its call counts as simultaneous with the call.
fn end<C>(op: &Op<C>) -> Option<u64> {
    op.returned.map(|returned| returned.max(op.invoked))
}

struct Search<'a, O: Object> {
    object: &'a O,
    ops: &'a [Op<O::Call>],
    seen: HashSet<(u128, O::State), RandomState>,
    steps: u64,
}

impl<O: Object> Search<'_, O> {
    fn extend(&mut self, left: u128, state: O::State) -> Option<bool> {
        let ops = self.ops;
        let remaining = || (0..ops.len()).filter(|i| left >> i & 1 == 1);
        let Some(first_return) = remaining().filter_map(|i| end(&ops[i])).min() else {
            return Some(true);
        };
        if !self.seen.insert((left, state.clone())) {
            return Some(false);
        }
        self.steps = self.steps.checked_sub(1)?;
        for i in remaining().filter(|i| ops[*i].invoked <= first_return) {
            if let Some(state) = self.object.apply(&state, &ops[i].call)
                && self.extend(left & !(1 << i), state)?
            {
                return Some(true);
            }
        }
        Some(false)
    }
}

#[cfg(test)]
mod tests {
    use super::super::models::{Counter, CounterCall};
    use super::*;

    #[test]
    fn only_linearizations_are_accepted() {
        let op = |call, invoked, returned| Op { call, invoked, returned };
        let ops = [
            op(CounterCall::Add(1), 0, Some(4)),
            op(CounterCall::Add(2), 1, None),
            op(CounterCall::Read(1), 2, Some(6)),
            op(CounterCall::Read(3), 5, Some(7)),
        ];
        let holds = |order: &[usize]| holds(&Counter::default(), &ops, order);
        assert!(holds(&[0, 2, 1, 3]));
        let invalid: [(&[usize], &str); 6] = [
            (&[0, 2, 1], "one is missing"),
            (&[0, 2, 1, 3, 1], "one is there twice"),
            (&[0, 1, 2, 3], "1 is read of 3"),
            (&[0, 2, 3, 1], "3 is read of 1"),
            (&[0, 2, 1, 3, 9], "there is no such operation"),
            (&[], "nothing"),
        ];
        for (order, why) in invalid {
            assert!(!holds(order), "{why}");
        }
        let late = [op(CounterCall::Read(0), 0, Some(1)), op(CounterCall::Read(0), 2, Some(3))];
        assert!(!super::holds(&Counter::default(), &late, &[1, 0]), "it had returned before");
    }

    #[test]
    fn legal_histories_are_not_refuted() {
        let op = |call| Op { call, invoked: 0, returned: Some(1) };
        let counter = Counter::default();
        assert!(refute(&counter, &[op(CounterCall::Read(1))]).is_ok());
        assert!(refute(&counter, &[op(CounterCall::Read(1)), op(CounterCall::Add(1))]).is_err());
        assert_eq!(explains(&counter, &vec![op(CounterCall::Add(1)); 129], u64::MAX), None);
    }
}
