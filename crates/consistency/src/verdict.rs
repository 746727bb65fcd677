//! The verdicts of checks and drills.

use serde::{Deserialize, Serialize};

/// The result of a check or a drill. Later variants are worse, and the worst one decides.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// The requirement was met, with enough evidence.
    Pass,
    /// The evidence is not sufficient for a verdict.
    Inconclusive,
    /// The requirement was violated.
    Fail,
}

impl Verdict {
    /// Returns the worst verdict; inconclusive if there is none.
    pub fn worst(verdicts: impl IntoIterator<Item = Verdict>) -> Verdict {
        verdicts.into_iter().max().unwrap_or(Verdict::Inconclusive)
    }
}
