//! The faults that a node had before its latest changes. A proof must measure them too, to show that they are gone.
//!
//! Invariant: only a proof that began after a fault was replaced can remove it. Proofs overlap and end in any order,
//! and the heal of a fault must be measured even if its injection was not proven.

/// Replaced faults, oldest first.
#[derive(Debug, Clone, Default)]
pub struct Replaced<T> {
    faults: Vec<(Revision, T)>,
    revision: Revision,
}

/// Identifies a state of [`Replaced`]: the number of replacements so far.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Revision(u64);

impl<T: Clone + Default + PartialEq> Replaced<T> {
    /// Records `old`, unless it is healthy or equal to `new`.
    pub fn record(&mut self, old: &T, new: &T) {
        if old != new && *old != T::default() {
            self.revision.0 += 1;
            self.faults.retain(|(_, fault)| fault != old);
            self.faults.push((self.revision, old.clone()));
        }
    }

    /// Returns the faults that no proof has covered yet.
    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.faults.iter().map(|(_, fault)| fault)
    }

    /// Returns true if all replaced faults are proven to be gone.
    pub fn is_empty(&self) -> bool {
        self.faults.is_empty()
    }

    /// Returns the current revision. A proof takes it before it measures.
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// Removes the faults that a successful proof of this revision has covered.
    pub fn settle(&mut self, proven: Revision) {
        self.faults.retain(|(replaced, _)| *replaced > proven);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn remaining(replaced: &Replaced<u8>) -> Vec<u8> {
        replaced.iter().copied().collect()
    }

    #[test]
    fn healthy_and_unchanged_states_need_no_proof() {
        let mut replaced = Replaced::default();
        replaced.record(&0, &1);
        replaced.record(&1, &1);
        assert!(replaced.is_empty());
    }

    #[test]
    fn proof_covers_only_faults_replaced_before_its_start() {
        let mut replaced = Replaced::default();
        let slow = replaced.revision();
        replaced.record(&1, &2);
        let second = replaced.revision();
        replaced.record(&2, &0);
        replaced.settle(second);
        assert_eq!(remaining(&replaced), [2]);
        replaced.settle(slow);
        assert_eq!(remaining(&replaced), [2]);
        replaced.settle(replaced.revision());
        assert!(replaced.is_empty());
    }

    #[test]
    fn repeated_fault_needs_a_new_proof() {
        let mut replaced = Replaced::default();
        replaced.record(&1, &0);
        let first = replaced.revision();
        replaced.record(&1, &0);
        replaced.settle(first);
        assert_eq!(remaining(&replaced), [1]);
    }
}
