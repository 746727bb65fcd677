//! The exit codes of the program. `docs/report.md` lists them.

use std::process::ExitCode;

use firedrill_report::{RunReport, Status};

/// The outcome as an exit code. Declared from best to worst: with several outcomes, the worst one determines the exit
/// code.
///
/// The order differs from the numeric one. A target that was not restored ranks first, because it is broken now and
/// needs action. A failed check ranks above an invalid scenario, because an error in another file does not invalidate
/// the finding. An invalid scenario ranks above an inconclusive run, because it stays invalid until someone fixes it,
/// whereas the run may succeed next time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Exit {
    /// 0: every check passed, or failed as its scenario expects.
    Pass,
    /// 3: inconclusive. An injection was not proven, nothing was drilled, or the drill was interrupted.
    Inconclusive,
    /// 2: the scenario or the arguments are invalid.
    Invalid,
    /// 1: a check failed.
    Fail,
    /// 4: the target was not restored.
    NotRestored,
}

impl Exit {
    /// The numeric exit code.
    pub fn code(self) -> u8 {
        match self {
            Exit::Pass => 0,
            Exit::Fail => 1,
            Exit::Invalid => 2,
            Exit::Inconclusive => 3,
            Exit::NotRestored => 4,
        }
    }

    /// The outcome with this exit code, if there is one.
    pub fn of_code(code: u8) -> Option<Exit> {
        use Exit::{Fail, Inconclusive, Invalid, NotRestored, Pass};
        let all = [Pass, Fail, Invalid, Inconclusive, NotRestored];
        all.into_iter().find(|exit| exit.code() == code)
    }

    /// The worst outcome. Without any, inconclusive.
    pub fn merge(all: impl IntoIterator<Item = Exit>) -> Exit {
        all.into_iter().max().unwrap_or(Exit::Inconclusive)
    }

    /// The outcome of several runs. Runs that may be skipped are ignored, but if all are, the outcome is inconclusive.
    pub fn of(runs: &[RunReport]) -> Exit {
        Exit::merge(runs.iter().filter_map(Exit::of_run))
    }

    fn of_run(run: &RunReport) -> Option<Exit> {
        let verdict = match run.effective_verdict() {
            Status::Skipped => None,
            Status::Pass => Some(Exit::Pass),
            Status::Inconclusive => Some(Exit::Inconclusive),
            Status::Fail => Some(Exit::Fail),
        };
        let restored = if run.left_behind.is_empty() { None } else { Some(Exit::NotRestored) };
        verdict.max(restored)
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> ExitCode {
        ExitCode::from(exit.code())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(verdict: Status) -> RunReport {
        let mut run = RunReport::skipped("x", "x.yaml", "not here");
        run.verdict = verdict;
        run
    }

    #[test]
    fn exit_codes_are_stable() {
        let all = [Exit::Pass, Exit::Fail, Exit::Invalid, Exit::Inconclusive, Exit::NotRestored];
        assert_eq!(all.map(Exit::code), [0, 1, 2, 3, 4]);
    }

    #[test]
    fn failed_check_outranks_invalid_and_inconclusive() {
        assert_eq!(Exit::merge([Exit::Invalid, Exit::Fail, Exit::Inconclusive]), Exit::Fail);
        assert_eq!(Exit::merge([Exit::Pass, Exit::Inconclusive, Exit::Invalid]), Exit::Invalid);
    }

    #[test]
    fn unrestored_target_outranks_everything() {
        let mut left = run(Status::Pass);
        left.left_behind = vec!["n1: docker start n1".into()];
        assert_eq!(Exit::of(&[run(Status::Fail), left]), Exit::NotRestored);
    }

    #[test]
    fn no_runs_or_only_skipped_runs_are_inconclusive() {
        assert_eq!(Exit::of(&[]), Exit::Inconclusive);
        assert_eq!(Exit::of(&[run(Status::Skipped)]), Exit::Inconclusive);
    }

    #[test]
    fn skipped_run_prevents_a_pass_unless_that_is_allowed() {
        assert_eq!(Exit::of(&[run(Status::Pass), run(Status::Skipped)]), Exit::Inconclusive);
        let allowed = RunReport { is_skip_allowed: true, ..run(Status::Skipped) };
        assert_eq!(Exit::of(&[run(Status::Pass), allowed.clone()]), Exit::Pass);
        assert_eq!(Exit::of(&[allowed]), Exit::Inconclusive);
    }
}
