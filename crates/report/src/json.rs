//! The report as a JSON document. `docs/report.md` describes each field with its unit and its stability guarantee.

use serde::{Deserialize, Serialize};

use super::ReportError;
use super::identity::DrillId;
use super::run::{RunReport, Status};
use super::runs::repetitions::{self, Repetitions};

/// The version of the document's format. It increases when a field is removed or changes its meaning, but not when a
/// field is added, so readers must ignore unknown fields.
pub const FORMAT: u32 = 1;

/// The document.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Document {
    /// [`FORMAT`].
    pub format: u32,
    /// The version of firedrill that wrote the document. The record may be from an older one.
    pub firedrill: String,
    /// The worst verdict of all runs. A known failure counts as a pass.
    pub verdict: Status,
    /// The program's exit code.
    pub exit_code: u8,
    /// Whether the suite had not ended when it wrote the document.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unfinished: bool,
    /// The part of a suite that the runs are.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shard: Option<ShardReport>,
    /// The runs, in the order of the report.
    pub runs: Vec<RunReport>,
    /// The key figures of each scenario that ran several times.
    #[serde(default, skip_deserializing, skip_serializing_if = "Vec::is_empty")]
    pub repetitions: Vec<Repetitions>,
}

/// One shard of a suite, and what the others have to run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardReport {
    /// From 1 to the number of shards.
    pub index: u32,
    /// When it started, in RFC 3339 format.
    pub began: String,
    /// The ID of the CI pipeline, which stays when a job is retried.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pipeline: Option<String>,
    /// Whether the shards run only the drills that have not passed before.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_last_failed: bool,
    /// The drills of each shard.
    pub drills: Vec<Vec<DrillId>>,
}

impl Document {
    /// The document of these runs. `exit_code` is the program's exit code.
    pub fn new(mut runs: Vec<RunReport>, exit_code: u8) -> Document {
        runs.iter_mut().for_each(RunReport::update_known_failure);
        // A shard without a drill succeeds.
        let is_empty_selection = runs.is_empty() && exit_code == 0;
        let verdicts = runs.iter().map(RunReport::effective_verdict);
        Document {
            format: FORMAT,
            firedrill: env!("CARGO_PKG_VERSION").into(),
            verdict: if is_empty_selection { Status::Pass } else { Status::worst(verdicts) },
            exit_code,
            is_unfinished: false,
            shard: None,
            repetitions: repetitions::summarize(&runs),
            runs,
        }
    }

    /// Renders it as formatted JSON with a final line break.
    pub fn render(&self) -> Result<String, ReportError> {
        Ok(serde_json::to_string_pretty(self)? + "\n")
    }
}

/// Renders the [`Document`] of these runs.
pub fn render(runs: &[RunReport], exit_code: u8) -> Result<String, ReportError> {
    Document::new(runs.to_vec(), exit_code).render()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures;

    #[test]
    fn document_round_trips() {
        let mut runs = [fixtures::failed(), fixtures::passed(), RunReport::aborted("x", "x", "y")];
        // Only text reports contain the reasons.
        runs.iter_mut().flat_map(|run| &mut run.operations).for_each(|o| o.reasons.clear());
        let document: Document = serde_json::from_str(&render(&runs, 1).unwrap()).unwrap();
        assert_eq!(document.runs, runs);
        assert_eq!((document.format, document.exit_code, document.verdict), (1, 1, Status::Fail));
    }

    #[test]
    fn no_runs_are_inconclusive() {
        let document: Document = serde_json::from_str(&render(&[], 3).unwrap()).unwrap();
        assert_eq!(document.verdict, Status::Inconclusive);
    }

    #[test]
    fn documentation_example_is_current() {
        let page = include_str!("../../../docs/report.md").replace("\r\n", "\n");
        let example = page.split_once("```json\n").and_then(|(_, rest)| rest.split_once("```"));
        let document = render(&[fixtures::failed()], 1).unwrap();
        assert_eq!(
            example.map(|(json, _)| json),
            Some(document.as_str()),
            "write it to docs/report.md"
        );
    }
}
