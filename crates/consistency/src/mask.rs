//! A set of slots, where each slot holds an operation in flight. The first 64 slots need no heap memory.

/// A set of slots. The last word of `high` is never 0, so that equal sets compare equal.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) struct Mask {
    low: u64,
    high: Vec<u64>,
}

impl Mask {
    pub fn has(&self, slot: u32) -> bool {
        let word = match (slot / 64) as usize {
            0 => self.low,
            word => self.high.get(word - 1).copied().unwrap_or_default(),
        };
        word >> (slot % 64) & 1 != 0
    }

    pub fn set(&mut self, slot: u32) {
        let high_words = (slot / 64) as usize;
        if self.high.len() < high_words {
            self.high.resize(high_words, 0);
        }
        if let Some(word) = self.word(slot) {
            *word |= 1 << (slot % 64);
        }
    }

    pub fn clear(&mut self, slot: u32) {
        if let Some(word) = self.word(slot) {
            *word &= !(1 << (slot % 64));
        }
        while self.high.last() == Some(&0) {
            self.high.pop();
        }
    }

    fn word(&mut self, slot: u32) -> Option<&mut u64> {
        match (slot / 64) as usize {
            0 => Some(&mut self.low),
            word => self.high.get_mut(word - 1),
        }
    }

    /// Returns the heap memory that the set uses, in bytes.
    pub fn bytes(&self) -> usize {
        self.high.capacity() * 8
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn masks_behave_like_sets(
            slots in proptest::collection::vec((0u32..200, any::<bool>()), 0..30),
        ) {
            let mut mask = Mask::default();
            let mut set = BTreeSet::new();
            for (slot, is_in) in slots {
                if is_in { mask.set(slot) } else { mask.clear(slot) }
                if is_in { set.insert(slot) } else { set.remove(&slot) };
                prop_assert!((0..200).all(|slot| mask.has(slot) == set.contains(&slot)));
            }
            let mut same = Mask::default();
            set.iter().for_each(|slot| same.set(*slot));
            prop_assert_eq!(mask, same);
        }
    }
}
