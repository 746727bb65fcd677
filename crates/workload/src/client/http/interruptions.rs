//! Remembers where faults have interrupted the writes to each list.
//!
//! A list that stops growing at such a place has lost its later values. A limit on its length would be reached at any
//! time.

use std::collections::HashSet;

use serde::{Deserialize, Serialize};

use super::values::Item;
use firedrill_record::history::Key;

/// The interruptions of the writes: the start of each fault, and the first write that fails after it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Interruptions {
    /// The lists that have had a write since the latest interruption. `None`: there was none.
    resumed: Option<HashSet<Key>>,
    /// Whether no write has failed since the latest fault began.
    awaits_failure: bool,
    /// For each interruption, the next acknowledged value of each list.
    next_values: HashSet<(Key, Item)>,
}

impl Interruptions {
    pub fn note_fault(&mut self) {
        self.resumed = Some(HashSet::new());
        self.awaits_failure = true;
    }

    pub fn note_failed_write(&mut self) {
        if self.awaits_failure {
            self.resumed = Some(HashSet::new());
            self.awaits_failure = false;
        }
    }

    pub fn note_acknowledged(&mut self, key: Key, item: Item) {
        if self.resumed.as_mut().is_some_and(|resumed| resumed.insert(key)) {
            self.next_values.insert((key, item));
        }
    }

    /// Adds the interruptions that a load generator has seen.
    pub fn merge(&mut self, other: Interruptions) {
        self.next_values.extend(other.next_values);
    }

    /// Whether the writes to a list were interrupted at this position of its `acknowledged` values. A neighbour counts
    /// too, because a write may have been under way.
    pub fn is_at(&self, key: Key, acknowledged: &[Item], position: usize) -> bool {
        let mut near = acknowledged.iter().take(position + 2).skip(position.saturating_sub(1));
        near.any(|item| self.next_values.contains(&(key, *item)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fault_and_its_first_failure_interrupt_a_list() {
        let items: Vec<_> = (0..40).map(Item::Number).collect();
        let mut interruptions = Interruptions::default();
        for (position, item) in items.iter().enumerate() {
            match position {
                10 => interruptions.note_fault(),
                5 | 20 | 30 => interruptions.note_failed_write(),
                _ => {}
            }
            interruptions.note_acknowledged(0, *item);
        }
        let found: Vec<_> = (0..40).filter(|at| interruptions.is_at(0, &items, *at)).collect();
        assert_eq!(found, [9, 10, 11, 19, 20, 21]);
        assert!(!interruptions.is_at(1, &items, 10));
    }
}
