//! Runs the scenario's setup and teardown commands.
//!
//! Invariant: the journal contains the teardown commands before setup begins. Whatever happens to the runner, they
//! run after the faults are healed and the nodes are gone. A successful teardown command is not repeated; a failed
//! one stays in the journal for `firedrill heal`.

use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::context::Context;
use super::execution::{Execution, PAUSE, before};
use super::protection;
use super::step::RunningStep;
use crate::error::{Abort, GroupError};
use crate::journal::Undo;
use crate::leftovers::Leftover;
use firedrill_core::event::EventKind;
use firedrill_record::history::run::Stage;
use firedrill_scenario::Scenario;
use firedrill_scenario::fault::{At, CommandStep};

/// The scenario's commands before and after the load.
#[derive(Debug, Default)]
pub struct Options {
    /// They run before the nodes start.
    pub setup: Vec<At<CommandStep>>,
    /// They run after the nodes have started.
    pub initialize: Vec<At<CommandStep>>,
    /// They run before the load, and after the final reads.
    pub invariants: Vec<firedrill_scenario::Invariant>,
    /// They run after the nodes are shut down, even if the setup failed or never ran.
    pub teardown: Vec<At<CommandStep>>,
}

/// Hooks whose teardown is in the journal.
pub(super) struct Hooks<'a> {
    context: &'a Context,
    options: &'a Options,
    scenario: Option<&'a Scenario>,
    /// The journal's entry of each teardown command.
    entries: Vec<u32>,
}

impl<'a> Hooks<'a> {
    /// Adds the teardown commands to the journal in reverse order, because a replay starts with the latest entry.
    pub async fn register(
        context: &'a Context,
        options: &'a Options,
        source: Option<&'a protection::Options>,
    ) -> Result<Self, Abort> {
        let mut changes = vec![];
        for (index, step) in options.teardown.iter().enumerate().rev() {
            let argv = step.run.as_ref().map(|run| run.to_vec()).unwrap_or_default();
            let limit = step.timeout().0;
            changes.push(match source {
                // Its variables may be secrets.
                Some(source) if !step.env.is_empty() => Leftover::Teardown { index, argv, limit }
                    .save(&format!("teardown-{}", index + 1), &source.prepared, &source.paths)
                    .map_err(Abort::failed)?,
                _ => Undo::Teardown { argv, limit, removes: None },
            });
        }
        let scenario = source.map(|source| &source.prepared.scenario);
        let mut entries = context.journal(changes).await?;
        entries.reverse();
        Ok(Hooks { context, options, scenario, entries })
    }

    /// Runs the setup commands in order, until one fails or the user interrupts.
    pub async fn set_up(&self) -> Result<(), Abort> {
        if !self.options.setup.is_empty() {
            self.context.emit(EventKind::Stage(Stage::Setup));
        }
        for hook in &self.options.setup {
            self.run(Stage::Setup, hook, &self.context.stop.soft).await.map_err(|e| match e {
                GroupError::Interrupted => Abort::Interrupted,
                e => Abort::Setup(e.into()),
            })?;
        }
        Ok(())
    }

    /// Runs all teardown commands, even after a failure or the first Ctrl-C. After the second Ctrl-C, the remaining
    /// ones stay in the journal.
    pub async fn tear_down(&self) -> Result<(), Abort> {
        if !self.options.teardown.is_empty() {
            self.context.emit(EventKind::Stage(Stage::Teardown));
        }
        let mut failures = vec![];
        for (index, hook) in self.options.teardown.iter().enumerate() {
            let entry = self.entries.get(index).copied();
            match self.run(Stage::Teardown, hook, &self.context.stop.hard).await {
                Ok(()) => self.context.close_entry(entry),
                Err(GroupError::Interrupted) => return Err(Abort::Interrupted),
                Err(e) => {
                    if let Some((journal, id)) = self.context.journal.as_ref().zip(entry) {
                        journal.failed(id, reason(&e));
                    }
                    failures.push(e.into());
                }
            }
        }
        if failures.is_empty() { Ok(()) } else { Err(Abort::Teardown(failures)) }
    }

    /// Runs a step, and kills its command when `stop` is cancelled.
    async fn run(
        &self,
        stage: Stage,
        step: &CommandStep,
        stop: &CancellationToken,
    ) -> Result<(), GroupError> {
        let deadline = Instant::now() + step.timeout().0;
        for command in step.commands() {
            let command = before(deadline, command);
            let running = RunningStep::begin(self.context, stage, &command.run);
            let execution = Execution::new(&command, command.texts(), running.env(), self.scenario);
            let limit = command.timeout.0;
            let run = async {
                if command.retry {
                    execution.retry(limit, PAUSE, stop).await
                } else {
                    execution.run(limit).await
                }
            };
            let result =
                stop.run_until_cancelled(run).await.unwrap_or(Err(GroupError::Interrupted));
            running.finish(result.as_ref().err().map(reason));
            result?;
        }
        Ok(())
    }
}

/// The message of an error without the command line.
fn reason(error: &GroupError) -> String {
    match error {
        GroupError::Command(error) => error.reason(),
        other => other.to_string(),
    }
}
