//! A persistent list that changes at one end and shares the rest with its predecessors. A copy, a push and a pop
//! take O(1) time and memory.

use std::hash::{Hash, Hasher};
use std::rc::Rc;

/// A persistent list.
#[derive(Debug, Clone, Default)]
pub struct List(Option<Rc<Cell>>);

#[derive(Debug)]
struct Cell {
    value: i64,
    below: List,
    depth: usize,
    /// Hash of all values from the bottom up to this one.
    hash: u64,
}

impl List {
    /// The list with this value added at its end.
    pub fn push(&self, value: i64) -> List {
        let (depth, hash) = self.0.as_ref().map_or((0, 0), |cell| (cell.depth, cell.hash));
        let mixed = (hash.rotate_left(29) ^ value as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let below = self.clone();
        let depth = depth + 1;
        let hash = mixed ^ (mixed >> 32);
        List(Some(Rc::new(Cell { value, below, depth, hash })))
    }

    /// The last value, and the list without it.
    pub fn pop(&self) -> Option<(i64, &List)> {
        self.0.as_ref().map(|cell| (cell.value, &cell.below))
    }

    /// The number of values.
    pub fn len(&self) -> usize {
        self.0.as_ref().map_or(0, |cell| cell.depth)
    }

    /// Whether the list ends with these values.
    pub fn ends_with(&self, values: &[i64]) -> bool {
        let mut rest = self;
        values.iter().rev().all(|value| {
            rest.pop().is_some_and(|(top, below)| {
                rest = below;
                top == *value
            })
        })
    }
}

impl PartialEq for List {
    fn eq(&self, other: &List) -> bool {
        let (mut a, mut b) = (self, other);
        loop {
            match (&a.0, &b.0) {
                (None, None) => return true,
                (Some(x), Some(y)) if Rc::ptr_eq(x, y) => return true,
                (Some(x), Some(y)) if (x.hash, x.depth, x.value) == (y.hash, y.depth, y.value) => {
                    (a, b) = (&x.below, &y.below);
                }
                _ => return false,
            }
        }
    }
}
impl Eq for List {}

impl Hash for List {
    fn hash<H: Hasher>(&self, to: &mut H) {
        to.write_u64(self.0.as_ref().map_or(0, |cell| cell.hash));
    }
}

/// Drops the cells in a loop, since recursion would overflow the stack for a long list.
impl Drop for List {
    fn drop(&mut self) {
        let mut next = self.0.take();
        while let Some(mut cell) = next.and_then(Rc::into_inner) {
            next = cell.below.0.take();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equality_ignores_how_a_list_was_built() {
        let a = List::default().push(1).push(2);
        let b = List::default().push(1).push(3).pop().unwrap().1.push(2);
        assert!(a == b && a != List::default().push(2).push(1) && a != a.push(1));
        let ends = |values: &[i64]| a.ends_with(values);
        assert!(ends(&[1, 2]) && ends(&[2]) && ends(&[]));
        assert!(!ends(&[2, 1]) && !ends(&[1, 2, 3]) && !ends(&[3, 1, 2]));
    }

    #[test]
    fn dropping_a_long_list_does_not_overflow() {
        let mut list = List::default();
        for value in 0..1_000_000 {
            list = list.push(value);
        }
        assert_eq!(list.len(), 1_000_000);
    }
}
