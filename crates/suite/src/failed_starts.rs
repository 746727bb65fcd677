//! Gives up on a system that does not start, so that a suite does not wait for it once for each drill.

use std::fs;
use std::path::PathBuf;

use firedrill_report::RunReport;
use firedrill_runner::Prepared;

/// The drills that have ended before their load, in the order of their ends.
#[derive(Default)]
pub(crate) struct FailedStarts<'a> {
    failures: Vec<Failure<'a>>,
}

struct Failure<'a> {
    drill: &'a Prepared,
    /// Whether its nodes had started, so that its client or `initialize` may be the cause.
    had_nodes: bool,
    reason: String,
    /// The reason without the parts that differ from run to run.
    pattern: String,
}

impl<'a> FailedStarts<'a> {
    /// Adds the result of a drill. If its load has begun, the earlier failures of its system no longer count.
    pub fn add(&mut self, drill: &'a Prepared, report: &RunReport, had_nodes: bool) {
        if report.load_began_s.is_some() {
            self.failures.retain(|failure| !failure.concerns(drill));
        } else if let (Some(run), Some(reason)) = (&report.run, &report.aborted) {
            self.failures.push(Failure {
                drill,
                had_nodes,
                reason: reason.clone(),
                pattern: pattern(reason, run),
            });
        }
    }

    /// The reason with which the last two starts of this drill's system have failed, if it is the same.
    pub fn repeated_reason(&self, drill: &Prepared) -> Option<&str> {
        let mut failures = self.failures.iter().rev().filter(|failure| failure.concerns(drill));
        let last = failures.next()?;
        let previous = failures.next()?;
        if last.pattern == previous.pattern { Some(&last.reason) } else { None }
    }
}

impl Failure<'_> {
    /// Whether another drill would take the same steps up to this failure.
    fn concerns(&self, other: &Prepared) -> bool {
        let own = &self.drill.scenario;
        let is_same_system = own.target.is_created()
            && own.target == other.scenario.target
            && files(self.drill) == files(other)
            && own.setup == other.scenario.setup
            && own.has_disk_faults() == other.scenario.has_disk_faults()
            && self.drill.shaping == other.shaping;
        let is_used_alike =
            own.initialize == other.scenario.initialize && own.client() == other.scenario.client();
        is_same_system && (is_used_alike || !self.had_nodes)
    }
}

fn files(drill: &Prepared) -> Vec<PathBuf> {
    let files = drill.platform.files().into_iter();
    files.map(|file| fs::canonicalize(&file).unwrap_or(file)).collect()
}

/// The words of the reason's first line, except those with the run's name or with a digit, such as times and ports.
fn pattern(reason: &str, run: &str) -> String {
    let first_line = reason.lines().next().unwrap_or_default();
    let words: Vec<&str> = first_line
        .split_whitespace()
        .filter(|word| !word.contains(run) && !word.contains(|c: char| c.is_ascii_digit()))
        .collect();
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_and_names_of_runs_do_not_make_a_difference() {
        let first = pattern("api exited after 1.2 s in firedrill-a-1_api", "a-1");
        assert_eq!(first, pattern("api exited after 1.5 s in firedrill-b-2_api\nits log", "b-2"));
        assert_ne!(first, pattern("db exited after 1.2 s in firedrill-a-1_db", "a-1"));
    }
}
