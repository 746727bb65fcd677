//! A few operations that contradict each other in any history: a proof that needs no search.

mod text;

use super::Object;
use super::models::{OutOfBounds, SetViolation};
use super::monitor::log::LogViolation;
use super::monitor::store::{Cause, TextViolation};

/// Operations that cannot all have happened.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Contradiction {
    /// The total of a counter is out of bounds.
    Counter(OutOfBounds),
    /// A log is wrong.
    Log(LogViolation),
    /// A set lacks an element, or has one too many.
    Set(SetViolation),
    /// The text of a key is wrong.
    Text(TextViolation),
}

impl Contradiction {
    /// Returns the operations, by index.
    pub fn culprits(&self) -> Vec<usize> {
        match *self {
            Contradiction::Counter(OutOfBounds { at, earlier, .. }) => {
                earlier.into_iter().chain([at]).collect()
            }
            Contradiction::Log(violation) => match violation {
                LogViolation::Invented { read: by, .. }
                | LogViolation::Beyond { by, .. }
                | LogViolation::Missing { by, .. } => vec![by],
                LogViolation::Differ { one, other, .. }
                | LogViolation::Twice { one, other, .. } => {
                    vec![one, other]
                }
                LogViolation::Shrunk { earlier, later } => vec![earlier, later],
                LogViolation::Lost { append, read } => vec![append, read],
            },
            Contradiction::Set(violation) => match violation {
                SetViolation::Invented { read, .. } => vec![read],
                SetViolation::Lost { by, read, .. } => vec![by, read],
                SetViolation::Forked { one, other } => vec![one, other],
            },
            Contradiction::Text(ref violation) => violation.culprits.clone(),
        }
    }
}

/// A model for the proof: not all of this number of operations can have happened.
pub struct NotAll(pub usize);

impl Object for NotAll {
    type State = usize;
    type Call = ();

    fn first(&self) -> usize {
        1
    }
    fn apply(&self, happened: &usize, (): &()) -> Option<usize> {
        (*happened < self.0).then_some(happened + 1)
    }
    fn observes(&self, (): &()) -> bool {
        false
    }
}
