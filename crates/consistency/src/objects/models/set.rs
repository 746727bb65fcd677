//! A set of elements. Each element can be judged separately, unless the set is also read as a whole. The state is a
//! sorted vector, O(size) per step.

mod grow_only;

use std::collections::HashMap;

use super::super::composed::{self, Joint, Touch, Value};
use super::super::{Answer, Budget, Object, Op, by_parts, prove, search};

/// A call to a set, with its answer if it is known.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum SetCall {
    /// Adds an element. The answer is whether it was missing.
    Add(i64, Option<bool>),
    /// Removes an element. The answer is whether it was present.
    Remove(i64, Option<bool>),
    /// Returns whether the element is in the set.
    Contains(i64, bool),
    /// Returns all elements, ascending.
    All(Vec<i64>),
}

/// A set of elements. Initially empty.
#[derive(Debug, Clone, Copy, Default)]
pub struct Set {
    /// Whether any operation reads the set as a whole.
    pub is_read: bool,
}

impl Object for Set {
    type State = Vec<i64>;
    type Call = SetCall;

    fn first(&self) -> Vec<i64> {
        vec![]
    }
    fn apply(&self, state: &Vec<i64>, call: &SetCall) -> Option<Vec<i64>> {
        let matches_answer =
            |answer: &Option<bool>, truth| answer.is_none_or(|answer| answer == truth);
        match call {
            SetCall::Add(element, new) => match state.binary_search(element) {
                Ok(_) => matches_answer(new, false).then(|| state.clone()),
                Err(at) => matches_answer(new, true).then(|| {
                    let mut after = Vec::with_capacity(state.len() + 1);
                    after.extend_from_slice(&state[..at]);
                    after.push(*element);
                    after.extend_from_slice(&state[at..]);
                    after
                }),
            },
            SetCall::Remove(element, new) => match state.binary_search(element) {
                Ok(at) => {
                    matches_answer(new, true).then(|| [&state[..at], &state[at + 1..]].concat())
                }
                Err(_) => matches_answer(new, false).then(|| state.clone()),
            },
            SetCall::Contains(element, is_in) => {
                (state.binary_search(element).is_ok() == *is_in).then(|| state.clone())
            }
            SetCall::All(elements) => (elements == state).then(|| state.clone()),
        }
    }
    fn observes(&self, call: &SetCall) -> bool {
        match call {
            SetCall::Add(_, new) | SetCall::Remove(_, new) => *new == Some(false),
            SetCall::Contains(..) | SetCall::All(_) => true,
        }
    }
    fn bytes(&self, state: &Vec<i64>) -> usize {
        64 + size_of_val(state.as_slice())
    }
    fn group(&self, call: &SetCall) -> Option<i64> {
        if self.is_read { None } else { element(call) }
    }
}

fn element(call: &SetCall) -> Option<i64> {
    match call {
        SetCall::Add(e, _) | SetCall::Remove(e, _) | SetCall::Contains(e, _) => Some(*e),
        SetCall::All(_) => None,
    }
}

/// The state of an element as a part of the set. `BOTH` never occurs: it marks a read that returned an element
/// twice, which is illegal.
const OUT: Value = 0;
const IN: Value = 1;
const BOTH: Value = 2;

/// Judges a set. If it is never read as a whole, each element is judged separately. If it only grows, the contents
/// of the reads decide. Otherwise, a search tracks the possible states of each element.
pub fn judge_set(ops: &[Op<SetCall>], budget: &mut Budget) -> Answer {
    let is_read = ops.iter().any(|op| matches!(op.call, SetCall::All(_)));
    if !is_read {
        let set = Set { is_read };
        return by_parts(ops, element, budget, |element_ops, budget| {
            search(&set, element_ops, budget)
        });
    }
    if let Some(answer) = grow_only::judge(ops) {
        return answer.proven(budget, |budget| prove(&Set { is_read }, ops, budget));
    }
    let mut parts: HashMap<i64, u32, foldhash::fast::FixedState> = HashMap::default();
    for op in ops {
        let all = if let SetCall::All(all) = &op.call { all.as_slice() } else { &[] };
        for element in all.iter().copied().chain(element(&op.call)) {
            let next = parts.len() as u32;
            parts.entry(element).or_insert(next);
        }
    }
    let part = |element: &i64| parts.get(element).copied().unwrap_or_default();
    composed::judge(&Set { is_read }, ops, parts.len(), |op| joint(&op.call, part), budget)
}

/// The effect of a call on elements; `part` returns the number of an element.
fn joint(call: &SetCall, part: impl Fn(&i64) -> u32) -> Joint {
    let is = |is_in: bool| if is_in { IN } else { OUT };
    let (element, found, set) = match call {
        SetCall::Add(element, new) => (element, new.map(|new| is(!new)), Some(IN)),
        SetCall::Remove(element, new) => (element, new.map(is), Some(OUT)),
        SetCall::Contains(element, is_in) => (element, Some(is(*is_in)), None),
        SetCall::All(all) => {
            let found = |found| Touch { found: Some(found), set: None };
            let mut touches: Vec<_> =
                all.iter().map(|element| (part(element), found(IN))).collect();
            touches.sort_unstable_by_key(|(part, _)| *part);
            touches.dedup_by(|again, first| {
                let is_twice = again.0 == first.0;
                if is_twice {
                    first.1 = found(BOTH);
                }
                is_twice
            });
            return Joint { touches, others: Some(OUT) };
        }
    };
    Joint { touches: vec![(part(element), Touch { found, set })], others: None }
}
