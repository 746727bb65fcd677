//! The lines below a suite's totals. Drills with the same cause share a line.

use std::collections::{BTreeMap, BTreeSet};

use crate::causes::first_clause;
use crate::outcome::Outcome;
use crate::plain::one_line;
use crate::{KnownFailureState, RunReport, Status};
use firedrill_text::shorten;

/// How many drills a line of text names.
const NAMES_MAX: usize = 6;

/// The labels that are not the name of an outcome.
const NOTE: &str = "note";
const NOT_RESTORED: &str = "not restored";
/// All labels, the most urgent one last.
const LABELS: [&str; 7] =
    [NOTE, "skipped", "known failure", "not run", "inconclusive", "fail", NOT_RESTORED];

/// Why some drills did not pass, or what else their owner must know.
pub(crate) struct Cause {
    /// One of [`LABELS`].
    pub label: &'static str,
    /// Decides its colour.
    pub outcome: Outcome,
    pub text: String,
    /// The names of the drills.
    pub drills: Vec<String>,
}

impl Cause {
    /// The drills, and then the cause.
    pub fn describe(&self) -> String {
        format!("{}: {}", shorten::list(&self.drills, NAMES_MAX), self.text)
    }
}

/// The causes of all runs, the most urgent one last. `names`: those of the runs.
pub(super) fn of(runs: &[RunReport], names: &[String]) -> Vec<Cause> {
    let failing: BTreeSet<_> =
        runs.iter().filter(|run| run.verdict == Status::Fail).map(scenario_and_file).collect();
    let mut all: Vec<Cause> = vec![];
    let mut positions = BTreeMap::new();
    for (run, name) in runs.iter().zip(names) {
        for cause in of_run(run, failing.contains(&scenario_and_file(run))) {
            let position = *positions.entry((cause.label, cause.text.clone())).or_insert(all.len());
            if position == all.len() {
                all.push(cause);
            }
            all[position].drills.push(name.clone());
        }
    }
    all.sort_by_key(|cause| LABELS.iter().position(|label| *label == cause.label));
    all
}

/// What the repetitions of a drill have in common.
fn scenario_and_file(run: &RunReport) -> (&str, &str) {
    (&run.scenario, &run.file)
}

/// The causes of one run, without its name. `has_failed`: whether any repetition of its drill has.
fn of_run(run: &RunReport, has_failed: bool) -> Vec<Cause> {
    let outcome = Outcome::of(run);
    let mut texts = vec![];
    match outcome {
        Outcome::Pass => {}
        Outcome::KnownFailure => texts.extend(run.known_failure.iter().map(|mark| mark.describe())),
        Outcome::Fail => {
            // Of the cases of a program, the first stands for all.
            let failed = run.cases.iter().filter(|case| case.status == Status::Fail);
            for case in failed.filter(|case| !case.is_of_suite()) {
                let case = run.failed_case_of(case).unwrap_or(case);
                texts.push(format!("{}: {}", case.name, first_clause(&case.summary).0));
            }
            if texts.is_empty() {
                texts.extend(run.reason());
            }
        }
        Outcome::Inconclusive | Outcome::Skipped | Outcome::NotRun => {
            texts.extend(shared_reason(run));
        }
    }
    let mut causes: Vec<Cause> =
        texts.iter().map(|text| cause(outcome.name(), outcome, text)).collect();
    let needs_note = match run.known_failure_state() {
        Some(KnownFailureState::Applies) => false,
        Some(KnownFailureState::Passed) => !has_failed,
        _ => true,
    };
    if needs_note && let Some(note) = run.known_failure_note() {
        causes.push(cause(NOTE, Outcome::Skipped, &note));
    }
    causes.extend(run.trend_note().map(|note| cause(NOTE, Outcome::Skipped, &note)));
    for change in &run.left_behind {
        causes.push(cause(NOT_RESTORED, Outcome::Fail, change));
    }
    causes
}

fn cause(label: &'static str, outcome: Outcome, text: &str) -> Cause {
    Cause { label, outcome, text: one_line(text), drills: vec![] }
}

/// Why a run has no verdict, without the time of an abort and the run's name, in which all runs differ.
fn shared_reason(run: &RunReport) -> Option<String> {
    let Some(case) = run.cause() else {
        return run.left_behind.is_empty().then(|| "nothing was checked".into());
    };
    let mut reason = match &run.aborted {
        Some(why) if case.code == firedrill_judge::Code::Aborted => {
            format!("aborted: {}", first_clause(why).0)
        }
        _ => run.describe_cause(case),
    };
    if let Some(name) = &run.run {
        reason = reason.replace(name, "RUN");
    }
    Some(reason)
}
