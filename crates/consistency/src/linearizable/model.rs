//! A register as a sequential object.

use crate::objects::{self, Object};

/// The number of a register's value; 0 is the initial value.
pub type Value = u32;

/// The effect of an operation on a register.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Action {
    /// Found this value.
    Read(Value),
    /// Set this value.
    Write(Value),
    /// Found the first value and set the second one.
    Swap(Value, Value),
    /// A compare-and-set that expected this value and found another one.
    Missed(Value),
}

impl Action {
    /// The value that the operation observes.
    pub fn observed(self) -> Option<Value> {
        match self {
            Action::Read(value) | Action::Missed(value) | Action::Swap(value, _) => Some(value),
            Action::Write(_) => None,
        }
    }

    /// The value that the operation sets.
    pub fn sets(self) -> Option<Value> {
        match self {
            Action::Write(value) | Action::Swap(_, value) => Some(value),
            Action::Read(_) | Action::Missed(_) => None,
        }
    }

    /// The same action with other numbers for the values.
    pub fn renumbered(self, mut number: impl FnMut(Value) -> Value) -> Action {
        match self {
            Action::Read(value) => Action::Read(number(value)),
            Action::Write(value) => Action::Write(number(value)),
            Action::Missed(value) => Action::Missed(number(value)),
            Action::Swap(from, to) => {
                let from = number(from);
                Action::Swap(from, number(to))
            }
        }
    }
}

/// An operation on one register.
pub type Op = objects::Op<Action>;

/// The sequential model of a register, which starts at value 0.
#[derive(Debug)]
pub struct Cell;

impl Object for Cell {
    type State = Value;
    type Call = Action;

    fn first(&self) -> Value {
        0
    }
    fn apply(&self, value: &Value, call: &Action) -> Option<Value> {
        match *call {
            Action::Read(found) => (found == *value).then_some(found),
            Action::Missed(other) => (other != *value).then_some(*value),
            Action::Write(new) => Some(new),
            Action::Swap(from, to) => (from == *value).then_some(to),
        }
    }
    fn observes(&self, call: &Action) -> bool {
        matches!(call, Action::Read(_) | Action::Missed(_))
    }
    fn overwrites(&self, call: &Action) -> Option<Value> {
        if let Action::Write(value) = call { Some(*value) } else { None }
    }
    fn needs(&self, call: &Action) -> Option<Value> {
        if let Action::Read(value) | Action::Swap(value, _) = call { Some(*value) } else { None }
    }
}
