//! Runs the scenario's setup and teardown commands.
//!
//! Invariant: the journal contains the teardown commands before setup begins. Whatever happens to the runner, they
//! run after the faults are healed and the nodes are gone. A successful teardown command is not repeated; a failed
//! one stays in the journal for `firedrill heal`.

use tokio_util::sync::CancellationToken;

use super::{Drill, Hook};
use crate::error::Abort;
use crate::journal::Undo;
use firedrill_agent::command::{self, CommandEnv, CommandError};
use firedrill_core::event::EventKind;
use firedrill_record::history::run::{Stage, Step};

impl Drill {
    /// Adds the teardown commands to the journal in reverse order, because a replay starts with the latest entry.
    /// Returns their IDs in the order of the commands.
    pub(super) async fn journal_teardown(&self) -> Result<Vec<u32>, Abort> {
        let undo = |Hook { argv, limit }: &Hook| Undo::Teardown {
            argv: argv.clone(),
            limit: *limit,
            removes: None,
        };
        let mut ids =
            self.journal(Vec::from_iter(self.options.teardown.iter().rev().map(undo))).await?;
        ids.reverse();
        Ok(ids)
    }

    /// Runs the setup commands in order, until one fails or the user interrupts.
    pub(super) async fn set_up(&self) -> Result<(), Abort> {
        if !self.options.setup.is_empty() {
            self.emit(EventKind::Stage(Stage::Setup));
        }
        for hook in &self.options.setup {
            self.run_hook(Stage::Setup, hook, &self.stop.soft).await.map_err(|e| match e {
                CommandError::Cancelled { .. } => Abort::Interrupted,
                e => Abort::Setup(e.into()),
            })?;
        }
        Ok(())
    }

    /// Runs all teardown commands, even after a failure or the first Ctrl-C. After the second Ctrl-C, the remaining
    /// ones stay in the journal.
    pub(super) async fn tear_down(&self, ids: &[u32]) -> Result<(), Abort> {
        if !self.options.teardown.is_empty() {
            self.emit(EventKind::Stage(Stage::Teardown));
        }
        let mut failures = vec![];
        for (index, hook) in self.options.teardown.iter().enumerate() {
            let entry = self.safety.journal.as_ref().zip(ids.get(index).copied());
            match self.run_hook(Stage::Teardown, hook, &self.stop.hard).await {
                Ok(()) => {
                    if let Some(Err(e)) = entry.map(|(journal, id)| journal.done(id)) {
                        tracing::warn!("{e}"); // the teardown itself succeeded
                    }
                }
                Err(CommandError::Cancelled { .. }) => return Err(Abort::Interrupted),
                Err(e) => {
                    entry.iter().for_each(|(journal, id)| journal.failed(*id, e.reason()));
                    failures.push(e.into());
                }
            }
        }
        if failures.is_empty() { Ok(()) } else { Err(Abort::Teardown(failures)) }
    }

    /// Runs a command, and kills it when `stop` is cancelled.
    async fn run_hook(
        &self,
        stage: Stage,
        Hook { argv, limit }: &Hook,
        stop: &CancellationToken,
    ) -> Result<(), CommandError> {
        let step = Step::new(stage, command::quote(argv), self.clock.now());
        self.emit(EventKind::Step(step.clone()));
        let mark = self.mark_command(&step);
        let result = tokio::select! {
            biased;
            () = stop.cancelled() => Err(CommandError::Cancelled { command: step.command.clone() }),
            result = command::run(argv.clone(), *limit, self.command_env(&mark.name)) => result,
        };
        self.finish_command(step, mark, result.as_ref().err().map(CommandError::reason));
        result
    }

    /// If the runner dies during a command, its children must end before the teardown. Daemons of a finished command
    /// belong to the user, so each command has a mark of its own.
    pub(super) fn mark_command(&self, step: &Step) -> Mark {
        let name = format!("{}/{}", self.options.header.run, step.started_at.0);
        let undo = Undo::ReapProcesses { run: name.clone() };
        let entry = self.safety.journal.as_ref().map(|journal| journal.before(undo)).transpose();
        Mark { name, entry: entry.inspect_err(|e| tracing::warn!("{e}")).ok().flatten() }
    }

    pub(super) fn command_env(&self, mark: &str) -> CommandEnv {
        CommandEnv { guard: self.safety.guard.clone(), run: Some(mark.into()), folder: None }
    }

    pub(super) fn finish_command(&self, mut step: Step, mark: Mark, error: Option<String>) {
        if let Some(Err(e)) = self.safety.journal.as_ref().zip(mark.entry).map(|(j, id)| j.done(id))
        {
            tracing::warn!("{e}");
        }
        (step.ended_at, step.error) = (Some(self.clock.now()), error);
        self.emit(EventKind::Step(step));
    }
}

/// The mark of a command's processes, and its entry in the journal.
pub(super) struct Mark {
    pub name: String,
    entry: Option<u32>,
}

impl Mark {
    /// The same mark, whose entry is left to the journal.
    pub fn without_entry(self) -> Mark {
        Mark { entry: None, ..self }
    }
}
