//! The operations in flight at a position in the history.

use super::state::{Mask, Value, bit, slots};

/// The effect of an operation on a register.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) enum Action {
    /// Found this value.
    Read(Value),
    /// Set this value.
    Write(i64),
    /// Found the first value and set the second one.
    Swap(i64, i64),
    /// A compare-and-set that expected this value and found another one.
    Missed(i64),
}

impl Action {
    /// The value that the operation sets.
    pub fn sets(self) -> Option<i64> {
        match self {
            Action::Write(to) | Action::Swap(_, to) => Some(to),
            Action::Read(_) | Action::Missed(_) => None,
        }
    }

    /// The value that the operation expects.
    pub fn expects(self) -> Option<i64> {
        match self {
            Action::Read(Value::Is(value)) | Action::Swap(value, _) | Action::Missed(value) => {
                Some(value)
            }
            Action::Read(_) | Action::Write(_) => None,
        }
    }

    /// The value after the operation, if it can take effect and sets one.
    pub fn applied(self, before: Value) -> Option<Value> {
        match self {
            Action::Write(to) => Some(Value::Is(to)),
            Action::Swap(from, to) => (before == Value::Is(from)).then_some(Value::Is(to)),
            Action::Read(_) | Action::Missed(_) => None,
        }
    }
}

/// Operations in flight whose action is known.
#[derive(Debug, Clone, Default)]
pub(super) struct Flights {
    actions: Vec<Option<Action>>,
    pub writes: Mask,
    pub swaps: Mask,
}

impl Flights {
    pub fn enter(&mut self, slot: u32, action: Action) {
        let place = slot as usize;
        if self.actions.len() <= place {
            self.actions.resize(place + 1, None);
        }
        self.actions[place] = Some(action);
        match action {
            Action::Write(_) => self.writes |= bit(slot),
            Action::Swap(..) => self.swaps |= bit(slot),
            Action::Read(_) | Action::Missed(_) => {}
        }
    }

    pub fn leave(&mut self, slot: u32) {
        if let Some(action) = self.actions.get_mut(slot as usize) {
            *action = None;
        }
        self.writes &= !bit(slot);
        self.swaps &= !bit(slot);
    }

    pub fn action(&self, slot: u32) -> Option<Action> {
        self.actions.get(slot as usize).copied().flatten()
    }

    /// All known actions in flight.
    pub fn actions(&self) -> impl Iterator<Item = Action> {
        self.actions.iter().copied().flatten()
    }

    /// Removes the operations from `required` whose observation matches the value.
    pub fn clear_satisfied(&self, required: Mask, value: Value) -> Mask {
        let observers = required & !self.writes & !self.swaps;
        let satisfied = slots(observers).filter(|slot| match self.action(*slot) {
            Some(Action::Read(found)) => found == value,
            Some(Action::Missed(other)) => Value::Is(other) != value,
            _ => false,
        });
        satisfied.fold(required, |required, slot| required & !bit(slot))
    }

    /// Whether `required` contains a compare-and-set that must not find this value.
    pub fn must_change(&self, required: Mask, value: Value) -> bool {
        slots(required).any(|slot| match self.action(slot) {
            Some(Action::Missed(other)) => Value::Is(other) == value,
            _ => false,
        })
    }
}
