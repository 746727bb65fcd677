//! Turns the judgement of a history of objects into the finding of a check.

pub(super) mod text;

use super::recorded::{Failed, Recorded};
use super::turns::in_turns;
use super::{Answer, EVIDENCE_STEPS, STEPS};
use crate::linearized::Linearized;
use crate::{Budget, Code, Finding};
use firedrill_record::history::Process;
use firedrill_record::parallel;

/// The operations that prove a violation: the index of each, and its line of text.
type Culprits = Vec<(usize, String)>;

/// The maximum number of failed writes in a finding.
const EXAMPLES_MAX: usize = 8;

/// Where an operation is in the history.
pub enum Place {
    /// It ends in this line of a file.
    Line(usize),
    /// This process returned from it at this time, as the record's clock shows it.
    Return(Process, String),
    /// It has the last return.
    Last,
}

/// How a finding refers to operations, which have an index in the history of their object.
pub struct Places<'a> {
    /// Returns the place of an operation.
    pub one: &'a dyn Fn(&Recorded, usize) -> Place,
    /// Returns the numbers of operations for [`Finding::operations`].
    pub ids: &'a dyn Fn(&Recorded, &Culprits) -> Vec<u64>,
    /// Describes the operations that prove a violation, one line each.
    pub all: &'a dyn Fn(&Recorded, Culprits) -> Vec<String>,
    /// Describes a write that was reported as failed.
    pub failed: &'a dyn Fn(&Recorded, &Failed) -> String,
}

/// Judges each object of a history separately (Herlihy & Wing: linearizability is local).
pub fn finding(recorded: &[Recorded], budget: Budget) -> Finding {
    let line = |one: &Recorded, at: usize| one.sources.get(at).map_or(0, |source| source.line);
    let places = Places {
        one: &|one, at| Place::Line(line(one, at)),
        ids: &|_, culprits| culprits.iter().map(|(at, _)| *at as u64).collect(),
        all: &|_, culprits| culprits.into_iter().map(|(_, line)| line).collect(),
        failed: &|one, failed| text::failed(&one.failed_line(failed)),
    };
    judge_objects(recorded, budget, &places)
}

/// Like [`finding`], with custom references to operations.
pub fn judge_objects(recorded: &[Recorded], budget: Budget, places: &Places) -> Finding {
    let budget = budget.with_default_steps(STEPS);
    let object_budget = budget.shared_by(parallel::worker_count().min(recorded.len()));
    let operations: usize = recorded.iter().map(|one| one.sources.len()).sum();
    let mut broken = vec![];
    let mut undecided = None;
    let mut unproven = None;
    let judge = |one: &mut &Recorded, left: &mut Budget| one.history.judge(left);
    let results = in_turns(
        object_budget,
        &mut recorded.iter().collect::<Vec<_>>(),
        |one| one.sources.len(),
        judge,
    );
    for (one, (answer, left)) in recorded.iter().zip(results) {
        match answer {
            Answer::Yes => {}
            Answer::Unproven(why) => drop(unproven.get_or_insert((one, why))),
            Answer::No(at) => broken.push((one, at)),
            Answer::GaveUp(at) => drop(undecided.get_or_insert((one, at, left))),
        }
    }
    let finding = match (broken.first(), undecided) {
        _ if operations == 0 => Finding::new(Code::NoSuccess, text::NO_SUCCESS),
        (Some((one, at)), _) => {
            let mut finding = refuted(one, *at, budget, places);
            if broken.len() > 1 {
                finding.summary += &text::more_broken(broken.len() - 1);
            }
            finding
        }
        (None, Some((one, at, left))) => {
            let reached = budget.exceeded_limit(&left);
            let place = (places.one)(one, at);
            let summary = text::undecided(one, &reached, &place);
            Finding { object: one.key.clone(), ..Finding::new(Code::LimitReached, summary) }
        }
        (None, None) if !recorded.iter().any(|one| one.history.is_observed()) => {
            Finding::new(Code::NoReads, text::NO_READ)
        }
        (None, None) => Linearized {
            operations,
            objects: recorded.len(),
            kind: recorded.first().map_or("object", |one| one.history.name()),
            unproven: unproven.map(|(one, why)| (one.key.clone(), why)),
            is_proven: budget.proves(),
        }
        .finding(),
    };
    finding.with_figure("operations", operations as f64)
}

fn refuted(one: &Recorded, at: usize, budget: Budget, places: &Places) -> Finding {
    let mut counterexample = one.evidence(at, budget.up_to(EVIDENCE_STEPS));
    let mut finding = match counterexample.defect {
        None => {
            let summary = text::broken(one, &(places.one)(one, at));
            Finding::new(Code::NotLinearizable, summary)
        }
        Some(why) => Finding::new(Code::Unproven, text::defect(one, why)),
    };
    finding.object.clone_from(&one.key);
    finding.operations = (places.ids)(one, &counterexample.culprits);
    let misreported = one.observed_failed_writes(counterexample.culprits.iter().map(|(at, _)| *at));
    let misreported =
        misreported.into_iter().take(EXAMPLES_MAX).map(|write| (places.failed)(one, write));
    let drawn = counterexample.drawn.take();
    let lines = counterexample.lines(|culprits| (places.all)(one, culprits));
    finding.with_evidence(lines).with_evidence(misreported).with_explanations(drawn)
}
