//! The saved state of a search, from which it is resumed, merged and reported.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::json;
use sha2::{Digest, Sha256};

use crate::error::MergeError;
use crate::schedule::Matrix;
use crate::{Doubt, Outcome, Shard, Space, Stage, Trial, Weakness, checks};
use firedrill_report::Status;
use firedrill_scenario::Scenario;
use firedrill_text::quantity::Span;

const FORMAT: u32 = 1;

/// A search with its results.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Exploration {
    pub(crate) format: u32,
    /// The scenario's name.
    pub scenario: String,
    /// Its file.
    pub file: String,
    /// `local`, `docker` or `kubernetes`.
    pub target: String,
    /// See [`Exploration::digest`].
    pub digest: String,
    /// The seed of the order.
    pub seed: u64,
    /// Its shard, or the merged ones.
    pub shards: Vec<Shard>,
    /// Whether it stands for all shards, and cannot be resumed.
    pub is_merged: bool,
    /// The single faults.
    pub matrix: Matrix,
    /// Remarks that limit what the results mean.
    pub notes: Vec<String>,
    /// The trials, in the order of their ends.
    pub trials: Vec<Trial>,
    /// The findings.
    pub findings: Vec<Weakness>,
    /// How long it has searched.
    pub seconds: f64,
    /// Why it ended before its budget did. `None`: it is complete.
    pub stopped: Option<String>,
    /// What trials could not restore, each with the command that restores it.
    pub left_behind: Vec<String>,
}

impl Exploration {
    /// A search without trials. `set`: the user's overrides.
    pub fn new(space: &Space, seed: u64, shard: Shard, set: &[(String, String)]) -> Exploration {
        let scenario = space.scenario;
        let longest = space.lengths.high;
        let limit = Span(checks::failover_limit(scenario));
        let note = format!(
            "faults last at most {longest}, but a check allows {limit} for the recovery, so a \
             system without any failover passes; raise `explore.for`"
        );
        Exploration {
            format: FORMAT,
            scenario: scenario.name.clone(),
            file: scenario.sources.file().into(),
            target: scenario.target.kind().to_string(),
            digest: Exploration::digest(scenario, set),
            seed,
            shards: vec![shard],
            is_merged: false,
            matrix: space.matrix.clone(),
            notes: (longest <= limit).then_some(note).into_iter().collect(),
            trials: vec![],
            findings: vec![],
            seconds: 0.0,
            stopped: None,
            left_behind: vec![],
        }
    }

    /// Reads the JSON of a search. `None`: it is damaged, or has another format.
    pub fn parse(text: &str) -> Option<Exploration> {
        let read: Exploration = serde_json::from_str(text).ok()?;
        let Matrix { rows, columns, cells, exclusions } = &read.matrix;
        let schedules = read
            .trials
            .iter()
            .map(|trial| &trial.proposal.schedule)
            .chain(read.findings.iter().map(|finding| &finding.schedule));
        let is_valid = read.format == FORMAT
            && !read.shards.is_empty()
            && !read.scenario.contains('/')
            && read.findings.iter().all(|finding| !finding.failures.is_empty())
            && read
                .trials
                .iter()
                .all(|t| t.proposal.stage != Stage::Single || t.proposal.schedule.steps.len() == 1)
            && exclusions
                .iter()
                .all(|(row, column, _)| *row < rows.len() && *column < columns.len())
            && schedules.flat_map(|schedule| &schedule.steps).all(|step| step.cell < cells.len());
        is_valid.then_some(read)
    }

    /// A hash of a scenario's text and overrides. `set`: the overrides with their secrets, which decide only two bytes,
    /// so that the hash does not give a password away.
    pub fn digest(Scenario { sources, .. }: &Scenario, set: &[(String, String)]) -> String {
        let texts = [json!([sources.text(), sources.overrides()]), json!(set)];
        let [public, secret] = texts.map(|text| Sha256::digest(text.to_string()));
        public[..8].iter().chain(&secret[..2]).map(|byte| format!("{byte:02x}")).collect()
    }

    /// Fails unless both have the same order of trials.
    pub fn matches(&self, other: &Exploration) -> Result<(), MergeError> {
        let differences = [
            (self.digest != other.digest, "another text of the scenario, or other --set options"),
            (self.target != other.target, "another target"),
            (self.seed != other.seed, "another seed"),
            (self.shards[0].count != other.shards[0].count, "another number of shards"),
            (self.matrix.cells != other.matrix.cells, "other nodes, or other supported faults"),
        ];
        differences
            .into_iter()
            .find(|(differs, _)| *differs)
            .map_or(Ok(()), |(_, what)| Err(MergeError::Differs(what)))
    }

    /// Adds the results of other shards.
    pub fn merge(&mut self, other: Exploration) -> Result<(), MergeError> {
        self.matches(&other)?;
        if let Some(shard) = other.shards.iter().find(|shard| self.shards.contains(shard)) {
            return Err(MergeError::Duplicate(shard.index));
        }
        self.findings =
            Weakness::distinct([std::mem::take(&mut self.findings), other.findings].concat());
        self.shards.extend(other.shards);
        self.trials.extend(other.trials);
        self.left_behind.extend(other.left_behind);
        self.seconds += other.seconds;
        self.stopped = self.stopped.take().or(other.stopped);
        Ok(())
    }

    /// The shards that a merged result lacks.
    pub(crate) fn missing_shards(&self) -> Vec<u32> {
        let is_missing =
            |index: &u32| self.is_merged && self.shards.iter().all(|shard| shard.index != *index);
        (1..=self.shards[0].count).filter(is_missing).collect()
    }

    /// The last attempt at each position of the order, in the order of their ends.
    pub(crate) fn searched(&self) -> Vec<&Trial> {
        let mut seen = BTreeSet::new();
        let mut last: Vec<_> = self
            .trials
            .iter()
            .rev()
            .filter(|trial| trial.proposal.position.is_some_and(|at| seen.insert(at)))
            .collect();
        last.reverse();
        last
    }

    /// The inconclusive trials that prevent a pass. Overlapping faults often spoil a measurement, which does not.
    pub(crate) fn unresolved(&self) -> Vec<&Trial> {
        let matters = |trial: &&Trial| {
            trial.doubt().is_some_and(|doubt| {
                doubt > Doubt::Unmeasured || trial.proposal.stage == Stage::Single
            })
        };
        self.searched().into_iter().filter(matters).collect()
    }

    /// The checks that applied to none of the trials, if none has failed.
    pub(crate) fn unused_checks(&self) -> BTreeSet<&String> {
        let ignored = self.trials.iter().filter_map(|trial| match &trial.outcome {
            Outcome::Survived { ignored, .. } => Some(ignored.iter().collect::<BTreeSet<_>>()),
            Outcome::Failed(_) => Some(BTreeSet::new()),
            Outcome::Inconclusive(..) => None,
        });
        ignored.reduce(|a, b| &a & &b).unwrap_or_default()
    }

    /// Whether it ran to its end, and has a verdict on each trial that needs one.
    pub(crate) fn is_conclusive(&self) -> bool {
        self.stopped.is_none()
            && self.missing_shards().is_empty()
            && self.unused_checks().is_empty()
            && self.unresolved().is_empty()
            && self.trials.iter().any(|trial| trial.doubt().is_none())
    }

    /// The verdict of the whole search.
    pub fn verdict(&self) -> Status {
        if !self.findings.is_empty() {
            Status::Fail
        } else if self.is_conclusive() {
            Status::Pass
        } else {
            Status::Inconclusive
        }
    }
}
