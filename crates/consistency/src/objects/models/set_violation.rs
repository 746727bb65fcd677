//! Checks reads of sets that only grow: a read must contain every element whose addition, or an earlier read of it,
//! returned before its call. Of any two reads, one must contain all elements of the other.

use std::cmp::Ordering;

use super::SetCall;
use crate::objects::Op;

/// The reason why a read is illegal. Operations are given by index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "each variant says what its fields are")]
pub enum SetViolation {
    /// The read contains an element although no addition of it had been called.
    Invented { read: usize, element: i64 },
    /// The read lacks an element that another operation had added or read before.
    Lost { by: usize, read: usize, element: i64 },
    /// Each of two reads lacks an element of the other one.
    Forked { one: usize, other: usize },
}

/// Finds a violation that this read and at most one other operation prove. Returns `None` if there is none, if the
/// operation is not a read, or if elements are removed from the set.
pub fn find_set_violation(ops: &[Op<SetCall>], read: usize) -> Option<SetViolation> {
    let read_op = ops.get(read)?;
    let (SetCall::All(all), Some(end)) = (&read_op.call, read_op.returned) else { return None };
    let end = (end.max(read_op.invoked), read);
    let mut added = vec![];
    let mut lost = None;
    let mut forked = None;
    for (by, op) in ops.iter().enumerate().filter(|(by, op)| *by != read && op.invoked <= end.0) {
        let returned = op.returned.map(|t| (t.max(op.invoked), by)).filter(|t| *t < end);
        let is_before = returned.is_some_and(|(t, _)| t < read_op.invoked);
        let (missing, is_other) = match &op.call {
            SetCall::Add(element, _) => {
                added.push(*element);
                (all.binary_search(element).is_err().then_some(*element), false)
            }
            SetCall::All(other) if returned.is_some() => {
                (first_missing(all, other), first_missing(other, all).is_some())
            }
            SetCall::Remove(..) => return None,
            _ => continue,
        };
        match missing {
            Some(element) if is_before => {
                lost = lost.or(Some(SetViolation::Lost { by, read, element }));
            }
            Some(_) if is_other => {
                forked = forked.or(Some(SetViolation::Forked { one: by, other: read }))
            }
            _ => {}
        }
    }
    added.sort_unstable();
    let invented =
        first_missing(&added, all).map(|element| SetViolation::Invented { read, element });
    invented.or(lost).or(forked)
}

/// The first of `others` that is not in `all`; both are ascending.
fn first_missing(all: &[i64], others: &[i64]) -> Option<i64> {
    let mut all = all.iter().peekable();
    others.iter().copied().find(|other| {
        while all.next_if(|element| element.cmp(&other) == Ordering::Less).is_some() {}
        all.peek() != Some(&other)
    })
}
