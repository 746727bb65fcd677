//! The result of a run as people see it, which tells more cases apart than its verdict.

use anstyle::Style;

use crate::cases::mark;
use crate::layout::{DIM, WARNING};
use crate::{RunReport, Status};

/// How a run is shown and counted, in the order of the totals.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Outcome {
    Pass,
    KnownFailure,
    Fail,
    Inconclusive,
    Skipped,
    NotRun,
}

impl Outcome {
    pub fn of(run: &RunReport) -> Outcome {
        match run.verdict {
            Status::Pass => Outcome::Pass,
            Status::Fail if run.is_known_failure() => Outcome::KnownFailure,
            Status::Fail => Outcome::Fail,
            Status::Inconclusive if run.not_run => Outcome::NotRun,
            Status::Inconclusive => Outcome::Inconclusive,
            Status::Skipped => Outcome::Skipped,
        }
    }

    /// Its name in tables.
    pub fn name(self) -> &'static str {
        match self {
            Outcome::Pass => "pass",
            Outcome::KnownFailure => "known failure",
            Outcome::Fail => "fail",
            Outcome::Inconclusive => "inconclusive",
            Outcome::Skipped => "skipped",
            Outcome::NotRun => "not run",
        }
    }

    /// Its CSS class.
    pub fn class(self) -> String {
        self.name().replace(' ', "-")
    }

    /// Its colour in the terminal.
    pub fn style(self) -> Style {
        match self {
            Outcome::Pass => mark(Status::Pass).1,
            Outcome::Fail => mark(Status::Fail).1,
            Outcome::KnownFailure | Outcome::Inconclusive => WARNING,
            Outcome::Skipped | Outcome::NotRun => DIM,
        }
    }
}
