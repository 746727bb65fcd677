//! What the command of a check `invariant` has found after the load.

use serde::{Deserialize, Serialize};

use super::Time;

/// The attempts of one invariant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct InvariantResult {
    /// The name of its check.
    pub name: String,
    /// The start of the first attempt.
    pub from: Time,
    /// The end of the last one.
    pub to: Time,
    /// The number of attempts.
    pub attempts: u32,
    /// How the last one ended.
    pub outcome: InvariantOutcome,
}

impl InvariantResult {
    /// Creates a result; see the fields.
    pub fn new(
        name: String,
        [from, to]: [Time; 2],
        attempts: u32,
        outcome: InvariantOutcome,
    ) -> InvariantResult {
        InvariantResult { name, from, to, attempts, outcome }
    }
}

/// How an attempt ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum InvariantOutcome {
    /// The command exited with 0.
    Holds,
    /// It exited with another code.
    Violated {
        /// The code.
        code: i64,
        /// The end of its output.
        output: String,
    },
    /// It could not start or did not end, for this reason.
    NotRun(String),
}
