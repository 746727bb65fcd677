//! Former names of public items, kept for compatibility.

use super::{
    Counter, CounterCall, OutOfBounds, SetCall, SetViolation, decide_counter, find_out_of_bounds,
    find_set_violation,
};
use crate::Budget;
use crate::objects::{Answer, Op};

// Re-exports, because a type alias can neither be implemented nor import variants.
#[deprecated(note = "renamed to `Describe`")]
pub use super::Describe as Said;
#[deprecated(note = "renamed to `SetViolation`")]
pub use super::SetViolation as Lacking;

/// The former name of [`OutOfBounds`].
#[deprecated(note = "renamed to `OutOfBounds`")]
pub type Beyond = OutOfBounds;

/// The former name of [`find_out_of_bounds`].
#[deprecated(note = "renamed to `find_out_of_bounds`")]
pub fn beyond(counter: &Counter, ops: &[Op<CounterCall>]) -> Option<OutOfBounds> {
    find_out_of_bounds(counter, ops)
}

/// The former name of [`find_set_violation`].
#[deprecated(note = "renamed to `find_set_violation`")]
pub fn lacking(ops: &[Op<SetCall>], read: usize) -> Option<SetViolation> {
    find_set_violation(ops, read)
}

/// The former name of [`decide_counter`].
#[deprecated(note = "renamed to `decide_counter`")]
pub fn suits_counter(counter: &Counter, ops: &[Op<CounterCall>], budget: &mut Budget) -> Answer {
    decide_counter(counter, ops, budget)
}
