//! Finds observations that no order can explain: a value was found before any operation had started to set it. Takes
//! O(n), before any search.

use super::model::{Action, Op, Value};
use crate::objects::Answer;

/// If there is such an observation, returns the first operation at which the history becomes illegal. This is the
/// observation, or an earlier operation if `search` finds it.
pub(super) fn judge(ops: &[Op], search: impl FnOnce(Vec<Op>) -> Answer) -> Option<Answer> {
    let (end, at) = first(ops)?;
    let before = |(i, op): (usize, &Op)| {
        let returned = op.returned.filter(|t| (*t, i) < (end, at));
        let is_observation = matches!(op.call, Action::Read(_) | Action::Missed(_));
        // An operation that has not returned by then is pending: it may take effect or not, and has no result yet.
        let is_relevant = i != at && op.invoked <= end && (returned.is_some() || !is_observation);
        is_relevant.then_some((i, Op { returned, ..*op }))
    };
    let (indexes, before): (Vec<usize>, Vec<Op>) =
        ops.iter().enumerate().filter_map(before).unzip();
    Some(match search(before) {
        Answer::No(earlier) => Answer::No(indexes.get(earlier).copied().unwrap_or(at)),
        _ => Answer::No(at),
    })
}

/// Whether there is such an observation.
pub(super) fn exists(ops: &[Op]) -> bool {
    first(ops).is_some()
}

/// The first such observation to return, with the time of its return.
fn first(ops: &[Op]) -> Option<(u64, usize)> {
    let mut set_from: Vec<u64> = vec![];
    for op in ops {
        if let Action::Write(value) | Action::Swap(_, value) = op.call {
            let place = value as usize;
            if set_from.len() <= place {
                set_from.resize(place + 1, u64::MAX);
            }
            if let Some(from) = set_from.get_mut(place) {
                *from = op.invoked.min(*from);
            }
        }
    }
    let unset = |value: Value, returned: u64| {
        value != 0 && set_from.get(value as usize).is_none_or(|from| *from > returned)
    };
    let unset = ops.iter().enumerate().filter_map(|(i, op)| match (op.call, op.returned) {
        (Action::Read(value) | Action::Swap(value, _), Some(returned)) => {
            // A swap that sets the value it found seems to explain itself. The search handles that case.
            unset(value, returned.max(op.invoked)).then_some((returned.max(op.invoked), i))
        }
        _ => None,
    });
    unset.min()
}
