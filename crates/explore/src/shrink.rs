//! Shrinks a failure that may recur only sometimes.
//!
//! Invariant: each decision uses only the first runs of a schedule, so later runs never change it.

use crate::order::rounded;
use crate::trial::Failure;
use crate::{Doubt, Proposal, Schedule, Space, Stage, Trial};
use firedrill_text::quantity::Span;

/// The most runs of one schedule.
const RUNS_MAX: usize = 10;
/// How often the first schedule must fail for an estimate of its rate.
const ESTIMATE_FAILURES: usize = 3;
/// How often a schedule must fail to be confirmed.
const CONFIRMATIONS: usize = 2;
/// A candidate is dropped if this many of its first three runs have no verdict, unless the machine was the cause.
const DOUBTS_MAX: usize = 2;
/// A candidate is rejected when its passes would be at most this likely at the estimated rate.
const SIGNIFICANCE: f64 = 0.05;

/// How far a failure is shrunk.
pub(crate) struct Progress {
    /// The smallest schedule that is confirmed, or else the first one.
    pub schedule: Schedule,
    /// Whether all smaller schedules were rejected.
    pub is_minimal: bool,
    /// The next trial, and how many runs of it are needed in any case.
    pub next: Option<(Proposal, usize)>,
}

#[derive(Default)]
struct Tally {
    failures: usize,
    passes: usize,
    /// Includes inconclusive ones.
    runs: usize,
}

impl Tally {
    /// Counts runs until either number is reached. Also returns how many more are needed at least.
    fn until(
        runs: impl Iterator<Item = Option<bool>>,
        failures: usize,
        passes: usize,
    ) -> (Tally, usize) {
        let missing = |tally: &Tally| {
            (failures - tally.failures).min(passes - tally.passes).min(RUNS_MAX - tally.runs)
        };
        let mut tally = Tally::default();
        for has_recurred in runs {
            if missing(&tally) == 0 {
                break;
            }
            tally.failures += usize::from(has_recurred == Some(true));
            tally.passes += usize::from(has_recurred == Some(false));
            tally.runs += 1;
        }
        let missing = missing(&tally);
        (tally, missing)
    }
}

/// After how many passes a candidate is rejected. The estimate counts one more pass than it saw, because its first run
/// was chosen for having failed.
pub(crate) fn passes_to_reject(failures: usize, passes: usize) -> usize {
    let rate = failures as f64 / (failures + passes + 1) as f64;
    ((SIGNIFICANCE.ln() / (1.0 - rate).ln()).ceil() as usize).clamp(1, RUNS_MAX)
}

/// Replays the shrinking of a failure of `first`, as far as the trials go.
pub(crate) fn shrink(
    space: &Space,
    trials: &[Trial],
    first: &Schedule,
    failure: &Failure,
) -> Progress {
    let mut schedule = first.clone();
    // Repeat the first schedule, to estimate how often it fails.
    let (estimate, missing) =
        Tally::until(recurrences(trials, first, failure), ESTIMATE_FAILURES, RUNS_MAX);
    if missing > 0 || estimate.failures < CONFIRMATIONS {
        let next = propose(Stage::Repeat, first, missing);
        return Progress { next, schedule, is_minimal: false };
    }

    // Move on to each smaller schedule that is confirmed, until all candidates are rejected.
    let passes = passes_to_reject(estimate.failures, estimate.passes);
    let mut rejected = vec![];
    loop {
        let is_open = |candidate: &Schedule| {
            let has_verdict = !candidate.steps.is_empty() || !failure.needs_fault();
            has_verdict
                && !rejected.iter().any(|other| is_shortened(candidate, other))
                && space.plan(candidate).is_ok()
        };
        let Some(candidate) = candidates(space, &schedule).into_iter().find(is_open) else { break };
        if lacks_verdicts(trials, &candidate) {
            rejected.push(candidate);
            continue;
        }
        let (tally, missing) =
            Tally::until(recurrences(trials, &candidate, failure), CONFIRMATIONS, passes);
        if tally.failures == CONFIRMATIONS {
            schedule = candidate;
        } else if missing == 0 {
            rejected.push(candidate);
        } else {
            let next = propose(Stage::Shrink, &candidate, missing);
            return Progress { next, schedule, is_minimal: false };
        }
    }

    // The minimal schedule gets all of its runs.
    let (_, missing) = Tally::until(recurrences(trials, &schedule, failure), RUNS_MAX, RUNS_MAX);
    Progress { next: propose(Stage::Repeat, &schedule, missing), schedule, is_minimal: true }
}

/// For each run of a schedule, whether the failure has recurred. `None`: the run has no verdict.
fn recurrences(
    trials: &[Trial],
    schedule: &Schedule,
    failure: &Failure,
) -> impl Iterator<Item = Option<bool>> {
    trials.iter().filter(move |trial| trial.proposal.schedule == *schedule).map(move |trial| {
        if trial.doubt().is_some() {
            return None;
        }
        Some(trial.failure_like(failure).is_some())
    })
}

/// Whether too many of the first runs of a candidate have no verdict, see [`DOUBTS_MAX`].
fn lacks_verdicts(trials: &[Trial], candidate: &Schedule) -> bool {
    let doubts = trials
        .iter()
        .filter(|trial| trial.proposal.schedule == *candidate)
        .filter(|trial| !matches!(trial.doubt(), Some(Doubt::Busy | Doubt::NotStarted)))
        .take(DOUBTS_MAX + 1)
        .filter(|trial| trial.doubt().is_some())
        .count();
    doubts >= DOUBTS_MAX
}

/// Returns [`Progress::next`] for a schedule that needs this many more runs.
fn propose(stage: Stage, schedule: &Schedule, runs: usize) -> Option<(Proposal, usize)> {
    if runs == 0 {
        return None;
    }
    Some((Proposal { stage, position: None, schedule: schedule.clone() }, runs))
}

/// Whether `a` has the faults of `b`, and none of them is longer.
fn is_shortened(a: &Schedule, b: &Schedule) -> bool {
    a.steps.len() == b.steps.len()
        && a.steps
            .iter()
            .zip(&b.steps)
            .all(|(a, b)| (a.cell, a.overlaps) == (b.cell, b.overlaps) && a.length <= b.length)
}

/// The next smaller schedules: with fewer faults, with fewer nodes, and with a shorter fault.
fn candidates(space: &Space, schedule: &Schedule) -> Vec<Schedule> {
    // All failures share the runs without a fault.
    let mut all: Vec<_> =
        schedule.steps.first().map(|_| Schedule { steps: vec![], seed: 0 }).into_iter().collect();
    let mut add = |change: &dyn Fn(&mut Schedule)| {
        let mut candidate = schedule.clone();
        change(&mut candidate);
        all.extend((candidate != *schedule).then_some(candidate));
    };
    let count = schedule.steps.len();
    if count > 1 {
        for size in [count / 2, 1] {
            for start in (0..count).step_by(size) {
                add(&|Schedule { steps, .. }| {
                    steps.drain(start..count.min(start + size));
                    steps.iter_mut().skip(start).take(1).for_each(|step| step.overlaps = false);
                });
            }
        }
    }
    for (index, step) in schedule.steps.iter().enumerate() {
        for cell in space.narrower(step.cell) {
            add(&|candidate| candidate.steps[index].cell = cell);
        }
    }
    for (index, step) in schedule.steps.iter().enumerate() {
        for length in [space.lengths.low, rounded(Span(step.length.0 / 2)).max(space.lengths.low)] {
            add(&|candidate| candidate.steps[index].length = length);
        }
    }
    all
}
