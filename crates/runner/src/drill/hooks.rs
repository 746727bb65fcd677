//! Runs the scenario's setup and teardown commands.
//!
//! Invariant: the journal contains the teardown commands before setup begins. Whatever happens to the runner, they
//! run after the faults are healed and the nodes are gone. A successful teardown command is not repeated; a failed
//! one stays in the journal for `firedrill heal`.

use std::time::Duration;

use tokio_util::sync::CancellationToken;

use super::context::Context;
use super::step::RunningStep;
use crate::error::Abort;
use crate::journal::Undo;
use firedrill_agent::command::{self, CommandError};
use firedrill_core::event::EventKind;
use firedrill_record::history::run::Stage;
use firedrill_scenario::Initialize;

/// The scenario's commands before and after the load.
#[derive(Debug, Default)]
pub struct Options {
    /// They run before the nodes start.
    pub setup: Vec<Hook>,
    /// They run after the nodes have started.
    pub initialize: Vec<Initialize>,
    /// They run before the load, and after the final reads.
    pub invariants: Vec<firedrill_scenario::Invariant>,
    /// They run after the nodes are shut down, even if the setup failed or never ran.
    pub teardown: Vec<Hook>,
}

/// A command of the scenario.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hook {
    /// Program and arguments.
    pub argv: Vec<String>,
    /// Timeout.
    pub limit: Duration,
}

/// Hooks whose teardown is in the journal.
pub(super) struct Hooks<'a> {
    context: &'a Context,
    options: &'a Options,
    /// The journal's entry of each teardown command.
    entries: Vec<u32>,
}

impl<'a> Hooks<'a> {
    /// Adds the teardown commands to the journal in reverse order, because a replay starts with the latest entry.
    pub async fn register(context: &'a Context, options: &'a Options) -> Result<Self, Abort> {
        let undo = |Hook { argv, limit }: &Hook| Undo::Teardown {
            argv: argv.clone(),
            limit: *limit,
            removes: None,
        };
        let changes = Vec::from_iter(options.teardown.iter().rev().map(undo));
        let mut entries = context.journal(changes).await?;
        entries.reverse();
        Ok(Hooks { context, options, entries })
    }

    /// Runs the setup commands in order, until one fails or the user interrupts.
    pub async fn set_up(&self) -> Result<(), Abort> {
        if !self.options.setup.is_empty() {
            self.context.emit(EventKind::Stage(Stage::Setup));
        }
        for hook in &self.options.setup {
            self.run(Stage::Setup, hook, &self.context.stop.soft).await.map_err(|e| match e {
                CommandError::Cancelled { .. } => Abort::Interrupted,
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
                Err(CommandError::Cancelled { .. }) => return Err(Abort::Interrupted),
                Err(e) => {
                    if let Some((journal, id)) = self.context.journal.as_ref().zip(entry) {
                        journal.failed(id, e.reason());
                    }
                    failures.push(e.into());
                }
            }
        }
        if failures.is_empty() { Ok(()) } else { Err(Abort::Teardown(failures)) }
    }

    /// Runs a command, and kills it when `stop` is cancelled.
    async fn run(
        &self,
        stage: Stage,
        Hook { argv, limit }: &Hook,
        stop: &CancellationToken,
    ) -> Result<(), CommandError> {
        let step = RunningStep::begin(self.context, stage, argv);
        let result = tokio::select! {
            biased;
            () = stop.cancelled() => Err(CommandError::Cancelled { command: command::quote(argv) }),
            result = command::run(argv.clone(), *limit, step.env()) => result,
        };
        step.finish(result.as_ref().err().map(CommandError::reason));
        result
    }
}
