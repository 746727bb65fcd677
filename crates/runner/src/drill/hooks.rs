//! Runs the scenario's setup and teardown commands.
//!
//! Invariant: the journal contains the teardown commands before setup begins. Whatever happens to the runner, they
//! run after the faults are healed and the nodes are gone. A successful teardown command is not repeated; a failed
//! one stays in the journal for `firedrill heal`.

use tokio_util::sync::CancellationToken;

use super::event::Event;
use super::journal::Undo;
use super::stages::INTERRUPTED;
use super::{Command, Drill};
use firedrill_agent::command::{self, CommandError};

/// The journal IDs of the teardown commands, in their order.
pub(super) type Journaled = Vec<Option<u32>>;

impl Drill {
    /// Adds the teardown commands to the journal in reverse order, because a replay starts with the latest entry.
    pub(super) fn journal_teardown(&self) -> Result<Journaled, String> {
        let before = |Command { argv, limit }: &Command| {
            let how = Undo::Teardown { argv: argv.clone(), limit: *limit };
            let journal = self.safety.journal.as_ref();
            journal.map(|journal| journal.before(how)).transpose().map_err(|e| e.to_string())
        };
        let mut ids: Journaled =
            self.options.teardown.iter().rev().map(before).collect::<Result<_, _>>()?;
        ids.reverse();
        Ok(ids)
    }

    /// Runs the setup commands in order, until one fails or the user interrupts.
    pub(super) async fn set_up(&self) -> Result<(), String> {
        for command in &self.options.setup {
            let ran = self.hook("setup", command, &self.stop.soft).await;
            ran.map_err(|e| match e {
                CommandError::Cancelled { .. } => INTERRUPTED.into(),
                e => format!("setup: {e}"),
            })?;
        }
        Ok(())
    }

    /// Runs all teardown commands, even after a failure or the first Ctrl-C. After the second Ctrl-C, the remaining
    /// ones stay in the journal.
    pub(super) async fn tear_down(&self, ids: &Journaled) -> Result<(), String> {
        let mut failures = vec![];
        for (command, id) in self.options.teardown.iter().zip(ids) {
            let journaled = self.safety.journal.as_ref().zip(*id);
            match self.hook("teardown", command, &self.stop.hard).await {
                Ok(()) => {
                    if let Some(Err(e)) = journaled.map(|(journal, id)| journal.done(id)) {
                        tracing::warn!("{e}"); // the teardown itself succeeded
                    }
                }
                Err(CommandError::Cancelled { .. }) => return Err(INTERRUPTED.into()),
                Err(e) => {
                    if let Some((journal, id)) = journaled {
                        journal.failed(id, e.reason());
                    }
                    failures.push(format!("teardown: {e}"));
                }
            }
        }
        if failures.is_empty() { Ok(()) } else { Err(failures.join("; ")) }
    }

    /// Runs a command, and kills it when `stop` is cancelled.
    async fn hook(
        &self,
        stage: &'static str,
        Command { argv, limit }: &Command,
        stop: &CancellationToken,
    ) -> Result<(), CommandError> {
        self.tell(Event::Command { stage, command: command::quote(argv) });
        let around = command::CommandEnv { guard: self.safety.guard.clone(), ..Default::default() };
        tokio::select! {
            biased;
            () = stop.cancelled() => Err(CommandError::Cancelled { command: command::quote(argv) }),
            ran = command::run(argv.clone(), *limit, around) => ran,
        }
    }
}
