//! Counts the operations of unknown outcome that a state of a search has used. Those with the same effect are
//! interchangeable, so only their number matters.

/// The number of used operations for each class, sorted by class, without zeros.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(super) struct UsedCounts(Vec<(u32, u32)>);

impl UsedCounts {
    /// Whether `other` uses at least as many operations of each class.
    pub fn is_within(&self, other: &UsedCounts) -> bool {
        let mut others = other.each();
        self.0.len() <= other.0.len()
            && self.each().all(|(class, n)| others.any(|(other, most)| other == class && n <= most))
    }

    pub fn count(&self, class: u32) -> u32 {
        self.find(class).map_or(0, |at| self.0[at].1)
    }

    /// Uses one more operation of a class.
    pub fn take(&mut self, class: u32) {
        match self.find(class) {
            Ok(at) => self.0[at].1 += 1,
            Err(at) => self.0.insert(at, (class, 1)),
        }
    }

    /// Reduces the number for a class by `n`, but not below 0.
    pub fn give_back(&mut self, class: u32, n: u32) {
        if let Ok(at) = self.find(class) {
            self.0[at].1 = self.0[at].1.saturating_sub(n);
            if self.0[at].1 == 0 {
                self.0.remove(at);
            }
        }
    }

    /// Each class with its number.
    pub fn each(&self) -> impl Iterator<Item = (u32, u32)> {
        self.0.iter().copied()
    }

    /// The number of all used operations.
    pub fn total(&self) -> usize {
        self.each().map(|(_, n)| n as usize).sum()
    }

    /// Returns the heap memory that the counts use, in bytes.
    pub fn bytes(&self) -> usize {
        size_of_val(self.0.as_slice())
    }

    fn find(&self, class: u32) -> Result<usize, usize> {
        self.0.binary_search_by_key(&class, |(class, _)| *class)
    }
}
