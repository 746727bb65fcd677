//! The result of a case or a run.

use serde::{Deserialize, Serialize};

use firedrill_judge::Verdict;

/// The result of a case or a run, from best to worst. The worst one wins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Status {
    /// Not tried, because it is not possible here, for example due to a missing program or an unsupported fault.
    Skipped,
    /// The requirement is met.
    Pass,
    /// The result is unknown.
    Inconclusive,
    /// The requirement is violated.
    Fail,
}

impl From<Verdict> for Status {
    fn from(verdict: Verdict) -> Status {
        match verdict {
            Verdict::Pass => Status::Pass,
            Verdict::Inconclusive => Status::Inconclusive,
            Verdict::Fail => Status::Fail,
        }
    }
}

impl Status {
    /// The name in reports: `pass`, `fail`, `inconclusive`, `skipped`.
    pub fn name(self) -> &'static str {
        match self {
            Status::Skipped => "skipped",
            Status::Pass => "pass",
            Status::Inconclusive => "inconclusive",
            Status::Fail => "fail",
        }
    }
    /// The worst status. Without any, inconclusive.
    pub fn worst(all: impl IntoIterator<Item = Status>) -> Status {
        all.into_iter().max().unwrap_or(Status::Inconclusive)
    }
}
