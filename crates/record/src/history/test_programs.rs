//! How the programs of a scenario's `tests` have run.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Time;
use crate::inventory::NodeId;

/// The folder with the programs' output, in that of a run.
pub const LOG_FOLDER: &str = "tests";
/// In the name of a case, separates a program from a case of its own report.
pub const CASE_SEPARATOR: &str = " > ";

/// A program, on the runner's machine or in one node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TestProgram {
    /// Its name.
    pub name: String,
    /// Its line in the scenario.
    pub line: Option<u32>,
    /// Whether the scenario plans faults. The record has only those that the drill has reached.
    pub expects_faults: bool,
    /// The node in whose container it runs.
    pub node: Option<NodeId>,
    /// The name of its file in [`LOG_FOLDER`], without `.log`.
    pub log: String,
    /// How often it was started.
    pub runs: u64,
    /// The start of its first run.
    pub from: Time,
    /// The start of its last run.
    pub last_start: Time,
    /// The end of its last run.
    pub to: Time,
    /// How its last run has ended.
    pub outcome: TestOutcome,
    /// The last lines of that run's output, unless it has succeeded.
    pub output: Vec<String>,
    /// With `faults: on-request`: how often it has asked for faults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault_requests: Option<u64>,
    /// How often it has asked for faults while another of its tests had them.
    #[serde(default)]
    pub refused_requests: u64,
    /// The cases in the JUnit files of its last run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cases: Vec<SuiteCase>,
    /// Why JUnit files were not read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub junit_problems: Vec<String>,
}

/// A case of a program's own report.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct SuiteCase {
    /// Its name, with that of its class or file.
    pub name: String,
    /// Its result.
    pub result: SuiteResult,
    /// The message of its failure.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub message: String,
    /// The further lines of its failure.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub details: Vec<String>,
    /// How long it took.
    pub duration: Duration,
    /// Its start and its end, if the report shows them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<[Time; 2]>,
}

/// The result of a [`SuiteCase`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum SuiteResult {
    /// It has passed.
    #[default]
    Passed,
    /// It has not run.
    Skipped,
    /// It has a failure or an error.
    Failed,
}

/// How a run of a program has ended.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum TestOutcome {
    /// The drill has not reached the load.
    #[default]
    Planned,
    /// It still runs, or the runner has died first.
    Running,
    /// With this exit code. As in a shell, a signal is 128 plus its number.
    Exited(i64),
    /// It has exceeded its `timeout`.
    TimedOut,
    /// It could not start, for this reason.
    NotStarted(String),
    /// The drill has ended it or lost contact with it, for this reason.
    Ended(String),
}

impl TestProgram {
    /// Adds it to a list, in place of its earlier state.
    pub(super) fn add_to(self, all: &mut Vec<TestProgram>) {
        let is_earlier = |other: &&mut TestProgram| {
            other.name == self.name
                && (other.node == self.node || other.outcome == TestOutcome::Planned)
        };
        match all.iter_mut().find(is_earlier) {
            Some(earlier) => *earlier = self,
            None => all.push(self),
        }
    }

    /// The name of one of its cases in reports.
    pub fn label_of(&self, case: &SuiteCase) -> String {
        format!("{}{CASE_SEPARATOR}{}", self.label(), case.name)
    }

    /// Its name in reports, with its node.
    pub fn label(&self) -> String {
        match &self.node {
            Some(node) => format!("test {} in {node}", self.name),
            None => format!("test {}", self.name),
        }
    }
}
