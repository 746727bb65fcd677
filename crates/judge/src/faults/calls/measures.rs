//! What the parts of the check measure, and what its sentences describe.

use std::collections::BTreeSet;

use firedrill_record::history::calls::{Acceptance, DependencyCall};
use firedrill_record::history::{FaultSpan, Operation};

/// A range of numbers.
#[derive(Debug, Clone, Copy)]
pub(super) struct Expected {
    pub low: f64,
    pub middle: f64,
    pub high: f64,
}

/// The calls of a period.
pub(super) struct Period<'a> {
    pub fault: &'a FaultSpan,
    pub is_after: bool,
    pub calls: usize,
    pub expected: Expected,
}

impl Period<'_> {
    pub fn factor(&self, expected: f64) -> f64 {
        self.calls as f64 / expected.max(1.0)
    }
}

/// A call that was told to wait, and its next repetition.
pub(super) type Retry<'a> = (&'a DependencyCall, &'a DependencyCall);

/// A write, and the calls with its value that the dependency may have carried out.
pub(super) struct Write<'a> {
    pub operation: &'a Operation,
    pub calls: Vec<&'a DependencyCall>,
}

impl Write<'_> {
    pub fn accepted(&self) -> impl Iterator<Item = &&DependencyCall> {
        self.calls.iter().filter(|call| call.acceptance == Acceptance::Yes)
    }

    /// How often the dependency may have carried out the write.
    pub fn at_most(&self, has_key: bool) -> usize {
        if !has_key {
            return self.calls.len();
        }
        let keys = self.calls.iter().map(|call| call.key);
        keys.clone().flatten().collect::<BTreeSet<_>>().len() + keys.filter(Option::is_none).count()
    }
}
