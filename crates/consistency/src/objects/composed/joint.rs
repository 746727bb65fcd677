//! The effect of an operation on several parts at once.

use super::part::{Touch, Value};

/// The effect of an operation: the parts that it accesses, ascending, and the value it found in all others, if it
/// read them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Joint {
    /// By part. Has at least one entry unless `others` is set.
    pub touches: Vec<(u32, Touch)>,
    /// The value that was found in each of the other parts.
    pub others: Option<Value>,
}

impl Joint {
    pub(super) fn observes(&self) -> bool {
        self.touches.iter().all(|(_, touch)| touch.observes())
    }

    /// The effect on a part; `None` if the operation does not access it.
    pub(super) fn touch(&self, part: u32) -> Option<Touch> {
        match self.touches.binary_search_by_key(&part, |(part, _)| *part) {
            Ok(at) => self.touches.get(at).map(|(_, touch)| *touch),
            Err(_) => self.others.map(|found| Touch { found: Some(found), set: None }),
        }
    }

    pub(super) fn overlaps(&self, other: &Joint) -> bool {
        let has = |(part, _): &(u32, Touch)| other.touch(*part).is_some();
        self.others.is_some() || other.others.is_some() || self.touches.iter().any(has)
    }

    /// The effect on each part that the operation accesses, for an object with this number of parts.
    pub(super) fn each(&self, parts: u32) -> impl Iterator<Item = (u32, Touch)> {
        let mut named = self.touches.iter().copied().peekable();
        let mut rest = 0..if self.others.is_some() { parts } else { 0 };
        let found = Touch { found: self.others, set: None };
        std::iter::from_fn(move || {
            let Some(part) = rest.next() else { return named.next() };
            Some(named.next_if(|(named, _)| *named == part).unwrap_or((part, found)))
        })
    }
}
