//! The sentences about a program that gave no verdict.

use super::FailureCause;

/// Says why the program gave no verdict.
pub fn failed(program: &str, cause: &FailureCause) -> String {
    let cause = match cause {
        FailureCause::NoCommand => return "the check has no command".into(),
        FailureCause::NotStarted(e) => format!("cannot be started: {e}"),
        FailureCause::NoStatus(e) => format!("cannot be waited for: {e}"),
        FailureCause::TimedOut(limit) => format!("no answer within {limit}, killed"),
        FailureCause::Ended(status) => format!("ended with {status}"),
        FailureCause::Invalid(e) => format!("its answer is not a verdict: {e}"),
    };
    format!("check program `{program}`: {cause}")
}

/// The maximum number of lines of standard error in a report.
const MAX_STDERR_LINES: usize = 10;

/// Returns the last lines of standard error.
pub fn stderr_tail(stderr: &str) -> Vec<String> {
    let lines: Vec<&str> = stderr.lines().collect();
    let last = lines.iter().skip(lines.len().saturating_sub(MAX_STDERR_LINES));
    last.map(|line| format!("stderr: {line}")).collect()
}
