//! Former names of public items, kept for compatibility.

use super::{Counterexample, Failed, History, Recorded, Source};

/// The former name of [`Counterexample`].
#[deprecated(note = "renamed to `Counterexample`")]
pub type Shown = Counterexample;

impl Recorded {
    /// The former name of [`Recorded::new`].
    #[deprecated(note = "renamed to `new`")]
    pub fn of(history: History, sources: Vec<Source>) -> Recorded {
        Recorded::new(history, sources)
    }

    /// The former name of [`Recorded::observed_failed_writes`].
    #[deprecated(note = "renamed to `observed_failed_writes`")]
    pub fn denied(&self, operations: impl IntoIterator<Item = usize>) -> Vec<&Failed> {
        self.observed_failed_writes(operations)
    }
}
