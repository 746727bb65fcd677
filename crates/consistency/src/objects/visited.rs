//! The nodes that a search has visited, in bounded memory.
//!
//! A forgotten node may be searched again. This costs time, which the search's budget bounds, but never changes the
//! answer. There are two generations: when the young one is full, it replaces the old one.

use std::collections::HashMap;
use std::hash::Hash;

use super::node::{self, Node, bytes, key};
use crate::used::UsedCounts;

type Nodes<S> = HashMap<(u32, node::Key<S>), Vec<UsedCounts>, foldhash::fast::FixedState>;

/// The visited nodes.
pub(super) struct Visited<S> {
    young: Nodes<S>,
    old: Nodes<S>,
    /// Approximate size of the young generation and its limit, in bytes.
    bytes: usize,
    generation: usize,
}

impl<S: Clone + Eq + Hash> Visited<S> {
    /// `generation`: approximate memory limit of one generation, in bytes.
    pub fn new(generation: usize) -> Visited<S> {
        Visited { young: Nodes::default(), old: Nodes::default(), bytes: 0, generation }
    }

    /// Whether an equal node that had used no more unknown operations was visited before. If not, remembers this
    /// one.
    pub fn check_and_insert(&mut self, node: &Node<S>, bytes_of_state: usize) -> bool {
        let key = (node.event, key(node));
        let is_dominated =
            |visited: &Vec<UsedCounts>| visited.iter().any(|used| used.is_within(&node.used));
        if [&self.young, &self.old].iter().any(|s| s.get(&key).is_some_and(is_dominated)) {
            return true;
        }
        self.bytes += bytes(node, bytes_of_state);
        if self.bytes > self.generation {
            self.old = std::mem::take(&mut self.young);
            self.bytes = 0;
        }
        let visited = self.young.entry(key).or_insert_with(|| Vec::with_capacity(1));
        visited.retain(|used| !node.used.is_within(used));
        visited.push(node.used.clone());
        false
    }
}

#[cfg(test)]
mod tests {
    use super::super::node::HashedState;
    use super::*;
    use crate::mask::Mask;

    fn node(used: &[(u32, u32)]) -> Node<u8> {
        let done = Mask::default();
        let state = HashedState::new(7);
        let mut usage = UsedCounts::default();
        used.iter().for_each(|(class, n)| (0..*n).for_each(|_| usage.take(*class)));
        Node { event: 1, done, state, used: usage, last: None, trail: 0 }
    }

    #[test]
    fn nodes_that_used_more_are_redundant() {
        let mut visited = Visited::new(1 << 20);
        assert!(!visited.check_and_insert(&node(&[(1, 1)]), 1));
        assert!(visited.check_and_insert(&node(&[(1, 2), (3, 1)]), 1));
        assert!(!visited.check_and_insert(&node(&[]), 1));
        assert!(visited.check_and_insert(&node(&[(1, 1)]), 1));
        assert!(visited.check_and_insert(&node(&[(5, 1)]), 1));
    }

    #[test]
    fn at_most_two_generations_are_kept() {
        let mut visited = Visited::new(1 << 20);
        let big = (1 << 20) / 100;
        for event in 0..1_000 {
            assert!(!visited.check_and_insert(&Node { event, ..node(&[]) }, big));
            assert!(visited.young.len() + visited.old.len() <= 202);
        }
        assert!(visited.check_and_insert(&Node { event: 950, ..node(&[]) }, big));
        assert!(!visited.check_and_insert(&Node { event: 0, ..node(&[]) }, big), "forgotten");
    }
}
