//! The stages of a drill, and the commands that run in them.

use serde::{Deserialize, Serialize};

use super::Time;

/// A stage of a drill. It lasts until the next one starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Stage {
    /// The commands of `setup` run.
    Setup,
    /// The nodes, agents and clients start.
    Startup,
    /// The commands of `initialize` run. The startup continues afterwards.
    Initialize,
    /// The clients work, and faults are injected and healed.
    Load,
    /// The command of `backup` runs, during the load. Only steps have this stage.
    Backup,
    /// A command of a restore runs, during the load. Only steps have this stage.
    Recovery,
    /// The drill waits for the subscribers to receive the last messages.
    Drain,
    /// The drill waits for the members to catch up.
    CatchUp,
    /// The clients read all data.
    FinalReads,
    /// The clients' data is removed.
    Cleanup,
    /// The target is restored.
    Restore,
    /// The commands of `teardown` run.
    Teardown,
    /// A command of a deploy's `before` runs, during the load. Only steps have this stage.
    Migration,
    /// A command of a runbook runs, during the load. Only steps have this stage.
    Runbook,
    /// The commands of the checks `invariant` run, after the final reads.
    Invariants,
}

/// A command of the scenario.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Step {
    /// The stage to which it belongs.
    pub stage: Stage,
    /// The command line.
    pub command: String,
    /// Its start.
    pub started_at: Time,
    /// Its end. `None`: it still runs, or the runner died first.
    pub ended_at: Option<Time>,
    /// Why it failed, if it did.
    pub error: Option<String>,
    /// The end of its output, if it succeeded and belongs to a backup, a restore or a runbook.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub output: String,
}

impl Step {
    /// Creates a step that has just started.
    pub fn new(stage: Stage, command: String, started_at: Time) -> Step {
        Step { stage, command, started_at, ended_at: None, error: None, output: String::new() }
    }
}

/// Why the final reads have waited only briefly for missing writes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ShortWait {
    /// This check had failed.
    Failed(String),
    /// The drill was stopped.
    Stopped,
}
