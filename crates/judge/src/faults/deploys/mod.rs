//! The case of a deploy: whether each version became ready and kept running, and whether the load used both.

mod phases;
mod steps;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod text;
mod usage;

use crate::times::window::Window;
use crate::{Case, CaseKind, Code, Finding};
use firedrill_record::history::deploys::{DeployFact, DeployStep};
use firedrill_record::history::{FaultKind, FaultSpan, NodeEventKind, Record, Time};
use firedrill_record::inventory::NodeId;
pub use phases::{Phase, phases};
pub use steps::in_steps;
pub(crate) use steps::without_end;
pub use text::describe_step;
pub(crate) use usage::unmeasured_nodes;

/// The end of the names of these cases.
pub const VERSIONS_CASE_SUFFIX: &str = ": versions";

/// A deploy that has made at least one step.
#[derive(Debug, Clone)]
pub struct Deploy<'a> {
    run: &'a Record,
    /// Its fault.
    pub fault: &'a FaultSpan,
    /// Its steps, in the order of their ends.
    pub steps: Vec<&'a DeployStep>,
}

/// A time in which some nodes had to be in use.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Requirement<'a> {
    Old,
    New,
    /// One version, while both ran.
    Mixed {
        is_new: bool,
    },
    RolledBack,
    /// The nodes had subscribers, so each version must accept some.
    Subscribers {
        is_rollback: bool,
    },
    /// One node, at the end of its time in a version.
    Node {
        node: &'a NodeId,
        is_rollback: bool,
    },
}

/// Why a deploy has failed.
struct Failure<'a> {
    /// `None`: a migration.
    node: Option<&'a NodeId>,
    is_rollback: bool,
    /// The time in which another fault could be the cause.
    time: [Time; 2],
    summary: String,
}

impl<'a> Deploy<'a> {
    /// All deploys of a run.
    pub fn all(run: &'a Record) -> impl Iterator<Item = Deploy<'a>> {
        let all = run.faults.iter().map(move |fault| {
            let steps = run.deploys.iter().filter(|step| step.fault == fault.id).collect();
            Deploy { run, fault, steps }
        });
        all.filter(|deploy| !deploy.steps.is_empty())
    }

    /// The steps that have tried to replace a node, in one direction.
    fn replacements(&self, is_rollback: bool) -> impl Iterator<Item = &'a DeployStep> + Clone {
        let all = self.steps.iter().copied();
        all.filter(move |step| step.is_rollback == is_rollback && step.node().is_some())
    }

    /// When its rollout or its rollback ended.
    fn end(&self, is_rollback: bool) -> Option<Time> {
        let last = self.replacements(is_rollback).last()?;
        let is_end = |step: &&&DeployStep| {
            step.is_rollback == is_rollback && step.fact == DeployFact::Settled
        };
        Some(self.steps.iter().find(is_end).map_or(last.to, |step| step.to))
    }

    /// Whether its nodes have kept the new version.
    fn is_kept(&self) -> bool {
        self.end(false).is_some() && self.end(true).is_none()
    }

    /// Whether each node that it has replaced runs the same as before.
    pub(crate) fn is_same_version(&self) -> bool {
        let all = self.replacements(false).filter_map(|step| match step.fact {
            DeployFact::Replaced { is_same, .. } => Some(is_same),
            _ => None,
        });
        all.min() == Some(true)
    }

    /// The first failure. `counts_deaths`: no check of the scenario judges the deaths of nodes.
    fn failure(&self, counts_deaths: bool) -> Option<Failure<'a>> {
        let of_steps = self.steps.iter().filter_map(|step| {
            let is_rollback = step.is_rollback;
            let time = [step.from, step.to];
            let summary = match &step.fact {
                DeployFact::Migration { name, error } => text::migration(name, error.as_ref()?),
                DeployFact::NotReady { node, cause } => text::not_ready(node, is_rollback, cause),
                _ => return None,
            };
            Some(Failure { node: step.node(), is_rollback, time, summary })
        });
        let deaths = self.steps.iter().filter_map(|step| self.death(step, counts_deaths));
        of_steps.chain(deaths).min_by_key(|failure| failure.time[1])
    }

    /// The death of a node after this step has replaced it, and before any other fault could have caused that.
    fn death(&self, step: &'a DeployStep, counts_deaths: bool) -> Option<Failure<'a>> {
        let (DeployFact::Replaced { node, .. } | DeployFact::Deferred { node }) = &step.fact else {
            return None;
        };
        let starts = self.other_faults().map(|other| other.injected.issued);
        let next = starts.filter(|at| *at >= step.to).fold(until(self.run, step), Time::min);
        let failure = |summary, at| Failure {
            node: Some(node),
            is_rollback: step.is_rollback,
            time: [step.from, at],
            summary,
        };
        let deleted = DeployFact::Deleted { node: node.clone() };
        let next = self
            .steps
            .iter()
            .filter(|later| later.fact == deleted && later.from >= step.from)
            .map(|later| later.from)
            .fold(next, Time::min);
        let ended = self.run.nodes.iter().find_map(|event| match &event.kind {
            NodeEventKind::Died(how)
                if event.node == *node && (step.from..next).contains(&event.at) =>
            {
                Some(failure(text::died(node, step, how, event.at.since(step.to)), event.at))
            }
            _ => None,
        });
        if ended.is_some() {
            return if counts_deaths { ended } else { None };
        }
        // The node's process may run, and fail its health check.
        self.steps.iter().find_map(|later| match &later.fact {
            DeployFact::Died { node: other, cause }
                if other == node && later.is_rollback == step.is_rollback =>
            {
                Some(failure(text::not_running(node, step.is_rollback, cause), later.to))
            }
            _ => None,
        })
    }

    /// The faults that can keep a correct version from running. Another deploy and a surge are normal operation.
    fn other_faults(&self) -> impl Iterator<Item = Window<'a>> {
        Window::all(self.run)
            .filter(|other| !matches!(other.fault.kind(), FaultKind::Deploy | FaultKind::Surge))
    }

    fn judge(&self, has_checks: bool, counts_deaths: bool) -> Finding {
        let Some(Failure { node, is_rollback, time: [from, to], summary }) =
            self.failure(counts_deaths)
        else {
            if has_checks && let Some(why) = usage::unused(self) {
                return Finding::new(Code::VersionUnused, why);
            }
            return Finding::pass(text::done(self));
        };
        let other =
            self.other_faults().find(|other| other.injected.issued < to && from < other.end());
        let finding = match other {
            Some(other) => Finding::new(Code::CauseUnknown, text::during(&summary, other.fault)),
            None if is_rollback => Finding::new(Code::RollbackFailed, summary),
            None => Finding::new(Code::DeployFailed, summary),
        };
        node.into_iter().fold(finding, |finding, node| finding.about(node.to_string()))
    }
}

/// When the next replacement of a step's node starts.
fn until(record: &Record, step: &DeployStep) -> Time {
    let own = record.deploys.iter().filter(|other| other.node() == step.node());
    own.map(|other| other.from).filter(|at| *at > step.from).min().unwrap_or(Time(u64::MAX))
}

/// One case for each deploy.
pub(crate) fn cases(record: &Record, has_checks: bool, has_deaths_check: bool) -> Vec<Case> {
    let case = |deploy: Deploy| {
        let fault = deploy.fault;
        let phases = phases(&deploy);
        let mut finding = deploy.judge(has_checks, !has_deaths_check).during(Some(fault));
        for phase in &phases {
            let figures = [
                ("operations", Some(phase.operations as f64)),
                ("errors", Some(phase.errors as f64)),
                ("p99_ms", phase.latency_ms.map(|[_, p99]| p99)),
            ];
            let name = |what| format!("{}_{what}", phase.name.replace(' ', "_"));
            finding
                .figures
                .extend(figures.into_iter().filter_map(|(what, value)| Some((name(what), value?))));
        }
        let logs = deploy.steps.iter().flat_map(|step| text::log(step));
        let steps = deploy.steps.iter().filter_map(|step| Some(describe_step(step)?.0));
        let evidence = logs.chain(phases.iter().map(text::phase)).chain(steps);
        Case {
            name: format!("fault {} {}{VERSIONS_CASE_SUFFIX}", fault.number(), fault.fault),
            kind: CaseKind::Drill,
            line: fault.planned_line(),
            finding: finding.with_evidence(evidence),
            seconds: 0.0,
        }
    };
    Deploy::all(record).map(case).collect()
}
