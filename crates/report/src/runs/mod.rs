//! Reports about several runs: their [`history`], [`trends`] and [`coverage`], the [`comparison`] of two sets,
//! and the figures of [`repetitions`].

pub mod comparison;
pub mod coverage;
pub mod history;
pub mod levels;
mod options;
pub mod repetitions;
pub mod trends;
pub mod verdicts;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::run::{RunReport, Status};
use crate::coverage::{Coverage, SYSTEM_LABEL};
use crate::identity::{self, Drill, DrillId};
use crate::plain::one_line;
use firedrill_judge::key_figures::{Figure, KeyFigures, Metric};

/// The figures on the first screen of a run.
const HEADLINES: [Metric; 3] = [Metric::Recovery, Metric::Loss, Metric::Availability];

/// The part of a [`RunReport`] that reports about several runs need. It can be read from the same JSON.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RunSummary {
    /// The name of the scenario.
    pub scenario: String,
    /// See [`RunReport::file`].
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub file: String,
    /// See [`RunReport::source_folder`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source_folder: Option<String>,
    /// The seed of its plan.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seed: Option<u64>,
    /// `local`, `docker` or `kubernetes`. Empty: unknown.
    #[serde(default)]
    pub target: String,
    /// The environment that `--environment` chose.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub environment: Option<String>,
    /// The Compose project, or the context and the namespace, that the scenario names. Empty: it names none. `None`:
    /// unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub location: Option<String>,
    /// Its labels.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// The name of the run.
    #[serde(default)]
    pub run: String,
    /// The runs of the earlier attempts that `--retries` has replaced by this one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replaces: Vec<String>,
    /// Its folder.
    #[serde(default)]
    pub folder: String,
    /// Its start, in RFC 3339 format.
    #[serde(default)]
    pub began: String,
    /// Its verdict.
    pub verdict: Status,
    /// Whether it failed only as its scenario expects.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_known_failure: bool,
    /// Whether the drill has no result yet, and may still be running.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unfinished: bool,
    /// Whether the drill was not allowed to start. Then it has no name and no folder.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub refused: bool,
    /// Whether a suite has selected the drill, and it has left no run for another reason than a refusal.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub not_run: bool,
    /// Whether it was a run of `inject` or `serve`, whose verdict is not that of its scenario.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unplanned: bool,
    /// Why it did not pass.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Its outage, data loss and availability, as its page words them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub headline_values: Vec<String>,
    /// The changes that were not reverted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_behind: Vec<String>,
    /// Its HTML page, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub page: Option<String>,
    /// Its key figures. `None`: it has no record.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_figures: Option<KeyFigures>,
    /// What it covers. `None`: it has no record, or its report is that of an earlier release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub coverage: Option<Coverage>,
}

impl RunSummary {
    /// The key figures, if they can be compared with those of other runs.
    pub fn comparable(&self) -> Option<&KeyFigures> {
        self.key_figures.as_ref().filter(|figures| figures.comparable)
    }

    /// The figures of [`HEADLINES`] as its page has them.
    pub(crate) fn figures(&self) -> [String; 3] {
        std::array::from_fn(|at| match self.headline_values.get(at) {
            Some(value) => one_line(value),
            None => cell(HEADLINES[at], self.comparable().and_then(|all| all.get(HEADLINES[at]))),
        })
    }

    /// Whether the drill has started, and so has a name and a folder.
    pub fn has_started(&self) -> bool {
        !self.refused && !self.not_run
    }

    /// Its start. If that is unknown, the run counts as the latest.
    pub fn started_at(&self) -> jiff::Timestamp {
        self.began.parse().unwrap_or(jiff::Timestamp::MAX)
    }
}

impl From<&RunReport> for RunSummary {
    fn from(report: &RunReport) -> RunSummary {
        RunSummary {
            scenario: report.scenario.clone(),
            file: report.file.clone(),
            source_folder: report.source_folder.clone(),
            seed: report.seed,
            target: report.target.clone().unwrap_or_default(),
            run: report.run.clone().unwrap_or_default(),
            folder: report.folder.clone().unwrap_or_default(),
            began: report.began.clone().unwrap_or_default(),
            verdict: report.verdict,
            is_known_failure: report.is_known_failure(),
            environment: report.environment.clone(),
            location: report.location.clone(),
            labels: report.labels.clone(),
            replaces: report.replaces.clone(),
            unfinished: false,
            refused: false,
            not_run: false,
            unplanned: report.is_unplanned(),
            coverage: report.coverage.clone(),
            reason: match report.known_failure_note() {
                Some(note) if report.is_known_failure() => Some(note),
                _ => report.reason(),
            },
            headline_values: report.headlines.iter().map(|figure| figure.value.clone()).collect(),
            left_behind: report.left_behind.clone(),
            page: report.page.clone(),
            key_figures: report.key_figures.clone(),
        }
    }
}

impl From<&RunSummary> for DrillId {
    fn from(run: &RunSummary) -> DrillId {
        DrillId {
            scenario: run.scenario.clone(),
            file: run.file.clone(),
            source_folder: run.source_folder.clone(),
            target: Some(run.target.clone()).filter(|target| !target.is_empty()),
            environment: run.environment.clone(),
            location: run.location.clone(),
            system: run.labels.get(SYSTEM_LABEL).cloned(),
        }
    }
}

/// Splits runs by drill. They must be in the order of their start, and keep it.
pub fn by_drill(runs: &[RunSummary]) -> Vec<Drill<&RunSummary>> {
    identity::group(runs.iter().map(|run| (DrillId::from(run), run)))
}

/// The names of the attempts that one of these runs has replaced.
pub fn replaced<'a>(runs: &[&'a RunSummary]) -> BTreeSet<&'a String> {
    runs.iter().flat_map(|run| &run.replaces).collect()
}

/// Formats a figure for a table.
pub(crate) fn cell(metric: Metric, figure: Option<Figure>) -> String {
    match figure {
        Some(figure) if figure.at_least => format!("over {}", metric.format(figure.value)),
        Some(figure) => metric.format(figure.value),
        None => "-".into(),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// A passed run on the nth day of December with this recovery time.
    pub(crate) fn summary(day: usize, recovery_ms: f64) -> RunSummary {
        let mut figures = KeyFigures::default();
        figures.comparable = true;
        figures.set(Metric::Recovery, Some(Figure::new(recovery_ms, 10.0)));
        RunSummary {
            run: format!("r{day}"),
            began: format!("2026-12-{day:02}T03:00:00Z"),
            key_figures: Some(figures),
            ..RunSummary::from(&crate::fixtures::passed())
        }
    }
}
