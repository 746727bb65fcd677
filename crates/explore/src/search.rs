//! Tells findings apart, and chooses the next trial.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::order::Order;
use crate::shrink::{Progress, shrink};
use crate::trial::Failure;
use crate::{Doubt, Proposal, Schedule, Shard, Space, Stage, Trial};

/// After this many trials for findings, the search gets one, so that a system with many failures is still covered.
const SHRINKS_IN_A_ROW: usize = 3;
/// How often a trial runs if firedrill's own trouble spoils it.
const ATTEMPTS: usize = 2;

/// A kind of failure, with the smallest faults that are known to cause it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Weakness {
    /// The checks that fail. The numbers of runs refer to the first one.
    pub failures: Vec<Failure>,
    /// The faults.
    pub schedule: Schedule,
    /// The groups that they affect.
    pub groups: BTreeSet<String>,
    /// In how many runs of these faults it occurred.
    pub reproduced: usize,
    /// The number of those runs.
    pub runs: usize,
    /// Whether all smaller schedules were rejected.
    pub is_minimal: bool,
    /// The folder of a run that shows it.
    pub folder: String,
    /// When it first occurred, in seconds of the search.
    pub found_s: f64,
    /// The text of its regression drill, which the caller adds.
    pub drill: String,
}

impl Weakness {
    /// Whether it accounts for a failure after faults in these groups.
    pub(crate) fn explains(&self, failure: &Failure, groups: &BTreeSet<String>) -> bool {
        self.groups.is_subset(groups) && self.failures.iter().any(|own| own.is_like(failure))
    }

    /// Joins the findings that have the same faults, and drops those that a smaller one explains.
    pub(crate) fn distinct(mut all: Vec<Weakness>) -> Vec<Weakness> {
        all.sort_by_key(|f| {
            (f.reproduced < 2, f.schedule.steps.len(), f.groups.len(), !f.is_minimal)
        });
        let mut distinct: Vec<Weakness> = vec![];
        for mut new in all {
            new.failures
                .retain(|failure| !distinct.iter().any(|old| old.explains(failure, &new.groups)));
            match distinct.iter_mut().find(|old| old.schedule == new.schedule) {
                Some(old) => old.failures.append(&mut new.failures),
                None => distinct.extend((!new.failures.is_empty()).then_some(new)),
            }
        }
        distinct.sort_by(|a, b| a.found_s.total_cmp(&b.found_s));
        distinct
    }
}

/// Whether the trial at a position of the order has yet to run, for the first time or after spoiled attempts.
fn is_open(position: usize, trials: &[Trial], running: &[Proposal]) -> bool {
    let attempts = trials.iter().filter(|trial| trial.proposal.position == Some(position));
    attempts.clone().all(is_spoiled)
        && attempts.count() < ATTEMPTS
        && running.iter().all(|other| other.position != Some(position))
}

/// Whether firedrill's own trouble left a trial without a result.
fn is_spoiled(trial: &Trial) -> bool {
    match trial.doubt() {
        Some(Doubt::Busy | Doubt::NotStarted) => true,
        Some(Doubt::Unmeasured) => trial.proposal.stage == Stage::Single,
        _ => false,
    }
}

/// The cells whose fault has caused a failure on its own, or is suspected of one.
fn failed_cells(trials: &[Trial]) -> BTreeSet<usize> {
    trials
        .iter()
        .filter(|trial| trial.proposal.stage == Stage::Single)
        .filter(|trial| !trial.failures().is_empty() || trial.doubt() == Some(Doubt::Suspect))
        .map(|trial| trial.proposal.schedule.steps[0].cell)
        .collect()
}

/// One shard of a search.
pub struct Search<'a> {
    space: &'a Space<'a>,
    order: Order<'a>,
    shard: Shard,
    /// Whether only shrinking continues after the first failure.
    pub stops_at_failure: bool,
}

impl<'a> Search<'a> {
    /// Draws the order of the trials.
    pub fn new(space: &'a Space<'a>, seed: u64, shard: Shard) -> Search<'a> {
        Search { space, order: Order::new(space, seed), shard, stops_at_failure: false }
    }

    /// The distinct findings, in the order of their discovery.
    pub fn findings(&self, trials: &[Trial]) -> Vec<Weakness> {
        Weakness::distinct(
            self.shrink_all(trials).into_iter().map(|(finding, _)| finding).collect(),
        )
    }

    /// The trial to start next to the running ones. `None`: there is none, unless a running trial's result adds one.
    pub fn next(&self, trials: &[Trial], running: &[Proposal]) -> Option<Proposal> {
        let mut all = self.shrink_all(trials);
        let may_search = all.is_empty() || !self.stops_at_failure;
        // A running system must not fail again.
        all.retain(|_| self.space.support.is_fresh);
        // Findings are confirmed first, in turn. Shrinking comes before the last count of the recurrence.
        all.sort_by_key(|(finding, _)| match finding.reproduced {
            ..2 => (0, finding.runs),
            _ => (1, usize::from(finding.is_minimal)),
        });
        let is_needed = |(next, runs): &(Proposal, usize)| {
            running.iter().filter(|other| other.schedule == next.schedule).count() < *runs
        };
        let for_finding = all.into_iter().filter_map(|(_, progress)| progress.next).find(is_needed);
        let latest = trials.iter().map(|trial| &trial.proposal).chain(running).rev();
        let is_due =
            latest.take_while(|proposal| proposal.position.is_none()).count() >= SHRINKS_IN_A_ROW;
        match for_finding {
            Some((next, _)) if !(is_due && may_search) => Some(next),
            _ if may_search => self.next_in_order(trials, running),
            _ => None,
        }
    }

    /// The most urgent trial of this shard that has yet to run, and can show something new.
    fn next_in_order(&self, trials: &[Trial], running: &[Proposal]) -> Option<Proposal> {
        // The limit ends the search if all remaining mixes have a failed part.
        let limit = 4 * self.space.matrix.cells.len() + 200;
        let first_position = self.shard.index as usize - 1;
        let mut open: Vec<usize> = (first_position..)
            .step_by(self.shard.count as usize)
            .filter(|position| is_open(*position, trials, running))
            .take(limit)
            .collect();
        let calls = trials.iter().flat_map(|trial| &trial.calls).collect();
        open.sort_by_cached_key(|position| self.order.priority(*position, &calls));

        let failed = failed_cells(trials);
        for position in open {
            let next = self.order.get(position);
            // A pair would only show the failure of its part again. Mixes may show another, but not on running systems.
            let has_failed_part =
                next.schedule.steps.iter().any(|step| failed.contains(&step.cell));
            let may_show_another = next.stage == Stage::Mix && self.space.support.is_fresh;
            if !has_failed_part || may_show_another {
                return Some(next);
            }
        }
        None
    }

    /// Shrinks each failure that no earlier one explains. A failure that did not recur explains only its own faults.
    fn shrink_all(&self, trials: &[Trial]) -> Vec<(Weakness, Progress)> {
        let mut all: Vec<(Weakness, Progress)> = vec![];
        for (first, failure) in trials
            .iter()
            .flat_map(|trial| trial.failures().iter().map(move |failure| (trial, failure)))
        {
            let Proposal { schedule, position, .. } = &first.proposal;
            let is_known = |(known, progress): &(Weakness, Progress)| match position {
                None => known.failures[0].is_like(failure),
                Some(_) => {
                    known.explains(failure, &first.groups)
                        && (known.reproduced > 1 || progress.next.is_some())
                }
            };
            if all.iter().any(is_known) {
                continue;
            }
            let progress = shrink(self.space, trials, schedule, failure);
            let runs = trials.iter().filter(|trial| trial.proposal.schedule == progress.schedule);
            let failed =
                runs.clone().filter_map(|trial| Some((trial, trial.failure_like(failure)?)));
            let (example, failure) = failed.clone().next().unwrap_or((first, failure));
            let finding = Weakness {
                failures: vec![failure.clone()],
                schedule: progress.schedule.clone(),
                groups: example.groups.clone(),
                reproduced: failed.count(),
                runs: runs.count(),
                is_minimal: progress.is_minimal,
                folder: example.folder.clone(),
                found_s: first.ended_s,
                drill: String::new(),
            };
            all.push((finding, progress));
        }
        all
    }
}
