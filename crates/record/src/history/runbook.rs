//! The steps of runbooks, and the facts by which a failback is judged.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use super::Time;
use crate::inventory::NodeId;

/// The start of the text that describes an unfinished runbook, among the changes that a run has left behind.
pub const UNFINISHED: &str = "the runbook of fault";

/// Whether a run has left only unfinished runbooks behind. No heal and no command restores them.
pub fn is_only_unfinished(left_behind: &[String]) -> bool {
    left_behind.iter().all(|text| text.starts_with(UNFINISHED))
}

/// A list of steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Phase {
    /// They are the fault.
    Switchover,
    /// They run while the fault lasts.
    Failover,
    /// They run after the heal.
    Failback,
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str(match self {
            Phase::Switchover => "switchover",
            Phase::Failover => "failover",
            Phase::Failback => "failback",
        })
    }
}

/// How far a step has come.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum StepState {
    /// It has not started.
    Planned,
    /// It runs, or the runner died meanwhile.
    Running,
    /// It waits for a person to confirm this text.
    Asking(String),
    /// It has succeeded.
    Done,
    /// It has failed, for this reason.
    Failed(String),
    /// The drill ended before the step did.
    Interrupted,
}

/// A step of a runbook.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StepRecord {
    /// The position of its fault in the plan, from 0.
    pub fault: u32,
    /// Its list.
    pub phase: Phase,
    /// Its position in that list, from 1.
    pub number: usize,
    /// Its name.
    pub name: String,
    /// Describes what it does.
    pub what: String,
    /// Its line in the scenario.
    pub line: Option<u32>,
    /// Its state.
    pub state: StepState,
    /// Its start.
    pub from: Option<Time>,
    /// Its end.
    pub to: Option<Time>,
    /// The person who confirmed it.
    pub by: Option<String>,
    /// The nodes that it has fenced.
    pub fenced: Vec<NodeId>,
    /// Whether it has run a command on firedrill's machine while a zone was lost.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub could_reach_lost_zone: bool,
}

impl StepRecord {
    /// Creates a step that has not started.
    pub fn new(fault: u32, phase: Phase, number: usize, name: String) -> StepRecord {
        let (what, line, from, to, by, fenced) = Default::default();
        StepRecord {
            fault,
            phase,
            number,
            name,
            what,
            line,
            state: StepState::Planned,
            from,
            to,
            by,
            fenced,
            could_reach_lost_zone: false,
        }
    }
}

/// The primaries of a system at one time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Primaries {
    /// `None`: the system of the workload.
    pub group: Option<String>,
    /// The members that act as a primary.
    pub nodes: BTreeSet<NodeId>,
    /// The members that run, but did not tell their role.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub silent: BTreeSet<NodeId>,
}

impl Primaries {
    /// Creates an observation.
    pub fn new(group: Option<String>, nodes: BTreeSet<NodeId>) -> Primaries {
        Primaries { group, nodes, silent: BTreeSet::new() }
    }
}

/// A fact about a failover.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum RunbookFact {
    /// The new state of a step.
    Step(StepRecord),
    /// The primaries of a system.
    Primaries(Primaries),
    /// See [`Runbooks::out_of_reach`].
    OutOfReach(u32),
    /// See [`Runbooks::leaders`].
    Leaders(u32, Vec<Primaries>),
}

/// All such facts of a run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Runbooks {
    /// The last state of each step, in the order of the plan.
    pub steps: Vec<StepRecord>,
    /// The primaries at the end of the load, of each system that began with one.
    pub primaries: Vec<Primaries>,
    /// The faults whose nodes no request could reach, not even through other nodes.
    pub out_of_reach: BTreeSet<u32>,
    /// For each fault with a failover, the known leaders just before it.
    pub leaders: BTreeMap<u32, Vec<Primaries>>,
}

impl Runbooks {
    /// Adds a fact.
    pub fn add(&mut self, fact: RunbookFact) {
        let key = |step: &StepRecord| (step.fault, step.phase, step.number);
        match fact {
            RunbookFact::Step(step) => match self.steps.binary_search_by_key(&key(&step), key) {
                Ok(at) => self.steps[at] = step,
                Err(at) => self.steps.insert(at, step),
            },
            RunbookFact::Primaries(primaries) => self.primaries.push(primaries),
            RunbookFact::Leaders(fault, all) => drop(self.leaders.insert(fault, all)),
            RunbookFact::OutOfReach(fault) => drop(self.out_of_reach.insert(fault)),
        }
    }

    /// The steps of one list.
    pub fn of(&self, fault: u32, phase: Phase) -> impl Iterator<Item = &StepRecord> {
        self.steps.iter().filter(move |step| (step.fault, step.phase) == (fault, phase))
    }

    /// When the last step of a fault's failback ended.
    pub fn failback_end(&self, fault: u32) -> Option<Time> {
        self.of(fault, Phase::Failback).filter_map(|step| step.to).max()
    }
}
