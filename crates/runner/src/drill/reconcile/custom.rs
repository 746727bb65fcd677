//! Runs the commands of custom faults.
//!
//! Invariant: before `inject` runs, its `heal` is in the journal, or in an [`ExitTrap`] if it runs in a container.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{Applied, PROOF_INTERVAL, Reconciler};
use crate::drill::execution::{Execution, Location, exit_of};
use crate::drill::exit_trap::ExitTrap;
use crate::error::{ApplyError, Cause, GroupError, JournalError};
use crate::journal::Undo;
use firedrill_core::condition::{Condition, UserCommand};
use firedrill_host::command::{self, CommandEnv, CommandError};
use firedrill_record::inventory::NodeId;

/// The default time limit of `inject` and `heal`.
const COMMAND_LIMIT: Duration = Duration::from_secs(600);
/// How long a heal waits for the `prove` command to report whether the fault is still active.
const LAST_PROOF_LIMIT: Duration = Duration::from_secs(5);

impl Reconciler {
    /// The node in whose container the commands of a fault run.
    fn container_of<'a>(&self, custom: &'a UserCommand) -> Option<&'a NodeId> {
        self.target.containers()?;
        custom.inside.as_ref()
    }

    fn location<'a>(&'a self, custom: &'a UserCommand) -> Location<'a> {
        let node = self.container_of(custom);
        node.map_or(Location::ThisMachine, |node| Location::Node(self.target.as_ref(), node))
    }

    /// Adds a `heal` that runs on this machine to the journal, and returns its entry.
    pub(super) async fn journal_heal(
        &self,
        custom: &UserCommand,
    ) -> Result<Option<u32>, JournalError> {
        let argv = custom.heal.clone();
        let undo = match custom.timeout {
            _ if custom.is_event() || self.container_of(custom).is_some() => return Ok(None),
            Some(limit) => Undo::Teardown { argv, limit, removes: None },
            None => Undo::Command(argv),
        };
        Ok(self.record(vec![undo]).await?.pop())
    }

    pub(super) async fn run_inject(&self, custom: &UserCommand) -> Result<(), GroupError> {
        if !custom.is_event()
            && let Some(node) = self.container_of(custom)
        {
            let trap =
                ExitTrap::set(self.target.clone(), node.clone(), &command::quote(&custom.heal))
                    .await?;
            self.traps.lock().insert(custom.clone(), trap);
        }
        let execution = Execution {
            location: self.location(custom),
            argv: custom.inject.clone(),
            env: self.marked.clone(),
        };
        let result = execution.run(custom.timeout.unwrap_or(COMMAND_LIMIT)).await;
        // The container lacks the program, so there is nothing to heal.
        if result.as_ref().is_err_and(
            |error| matches!(error, GroupError::Target(cause) if cause.is_missing_program()),
        ) {
            self.remove_trap(custom).await;
        }
        result.map(drop)
    }

    async fn remove_trap(&self, custom: &UserCommand) {
        let trap = self.traps.lock().remove(custom);
        if let Some(trap) = trap {
            trap.remove().await;
        }
    }

    async fn run_heal(&self, custom: &UserCommand) -> Result<(), GroupError> {
        if self.container_of(custom).is_some() && !self.traps.lock().contains_key(custom) {
            return Ok(()); // `inject` has not run
        }
        self.run_apart(custom, &custom.heal, custom.timeout.unwrap_or(COMMAND_LIMIT)).await?;
        self.remove_trap(custom).await;
        Ok(())
    }

    /// Runs the `heal` commands of the custom faults that are removed, and returns their errors.
    pub(super) async fn heal_commands(
        &self,
        applied: &mut Applied,
        desired: &Condition,
    ) -> Result<Vec<Cause>, ApplyError> {
        let mut failures = vec![];
        let removed: Vec<UserCommand> =
            applied.commands.keys().filter(|c| !desired.commands.contains(*c)).cloned().collect();
        for removed in removed {
            if removed.is_event() {
                applied.commands.remove(&removed);
                continue;
            }
            if applied.proven.remove(&removed) {
                let last = self.run_apart(&removed, &removed.prove, LAST_PROOF_LIMIT);
                if let Err(e) = last.await
                    && exit_of(&e).is_some()
                {
                    applied
                        .ended_early
                        .push(format!("the fault ended early: before its heal, {e}"));
                }
            }
            match self.run_heal(&removed).await {
                Ok(()) => {
                    if let Some(id) = applied.commands.remove(&removed).flatten() {
                        self.done(id)?;
                    }
                    applied.healed.push(removed);
                }
                Err(e) => {
                    failures.push(e.into());
                    // The journal retries a command on this machine. One in a container is left to a person.
                    if let Some(node) = self.container_of(&removed)
                        && let Some(entry @ None) = applied.commands.get_mut(&removed)
                    {
                        let line = crate::public_text::command(&removed.heal);
                        *entry = self
                            .record(vec![Undo::Runbook(format!("in {node}: {line}"))])
                            .await?
                            .pop();
                    }
                }
            }
        }
        Ok(failures)
    }

    /// Runs the `prove` of a custom fault until it has the expected result, because a command may act a moment later.
    pub(super) async fn await_proof(
        &self,
        custom: &UserCommand,
        is_active: bool,
        until: Instant,
    ) -> Result<(), GroupError> {
        loop {
            let result = self.run_apart(custom, &custom.prove, command::HEAL_LIMIT).await;
            let is_final = matches!(result, Err(GroupError::Command(CommandError::Start { .. })))
                || self.stop.is_cancelled();
            if result.is_ok() == is_active || is_final || Instant::now() >= until {
                return result;
            }
            sleep(PROOF_INTERVAL).await;
        }
    }

    /// Runs a `prove` or `heal` command. Its processes belong to the user once it has ended.
    async fn run_apart(
        &self,
        custom: &UserCommand,
        argv: &[String],
        limit: Duration,
    ) -> Result<(), GroupError> {
        let run = self.marked.run.as_deref().unwrap_or_default();
        let mark = format!("{run}/{:016x}", rand::random::<u64>());
        // A full disk must not prevent a heal.
        let entry = self
            .journal
            .as_ref()
            .and_then(|journal| journal.before(Undo::ReapProcesses { run: mark.clone() }).ok());
        let env = CommandEnv { run: Some(mark), ..self.marked.clone() };
        let result = Execution { location: self.location(custom), argv: argv.into(), env }
            .run(limit)
            .await
            .map(drop);
        entry.into_iter().for_each(|id| _ = self.done(id));
        result
    }
}
