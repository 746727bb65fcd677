//! Executes a command of the scenario whose placeholders are filled in. All steps, tests and custom faults end up here.

use std::os::unix::process::ExitStatusExt;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::error::GroupError;
use firedrill_core::wait;
use firedrill_host::command::{self, CommandEnv, CommandError, Output};
use firedrill_platform::{NodeCommand, Target, TargetError};
use firedrill_record::inventory::NodeId;
use firedrill_scenario::Scenario;
use firedrill_scenario::fault::RunnableCommand;

/// The usual pause before another attempt.
pub(super) const PAUSE: Duration = Duration::from_secs(1);
/// The time for an attempt of `until` that starts just before the limit of its step.
const LAST_ATTEMPT: Duration = Duration::from_secs(1);
/// The exit codes with which shells and container engines say that a program cannot be executed, or was not found.
const NOT_EXECUTED: [i64; 2] = [126, 127];
/// They add this to the number of the signal that has ended a program.
pub(super) const SIGNAL_BASE: i64 = 128;

/// Where a command runs. Local nodes have no containers, so their commands run on this machine.
#[derive(Clone, Copy)]
pub(crate) enum Location<'a> {
    ThisMachine,
    Node(&'a dyn Target, &'a NodeId),
    /// A new container with the volumes of a node that is down.
    StoppedNode(&'a dyn Target, &'a NodeId),
}

/// A command that is ready to run.
pub(crate) struct Execution<'a> {
    pub location: Location<'a>,
    pub argv: Vec<String>,
    pub env: CommandEnv,
}

impl Execution<'_> {
    /// Prepares a command for this machine. `texts`: [`RunnableCommand::texts`], filled in. `scenario` has its secrets.
    pub fn new(
        command: &RunnableCommand,
        mut texts: Vec<String>,
        mut env: CommandEnv,
        scenario: Option<&Scenario>,
    ) -> Self {
        let mut written = texts.split_off(command.run.len()).into_iter();
        for (name, secret) in &command.env {
            let value = match secret.reference() {
                Some(_) => scenario.and_then(|scenario| scenario.reveal(secret)).map(String::from),
                None => written.next(),
            };
            env.variables.extend(value.map(|value| (name.clone(), value.into())));
        }
        Execution { location: Location::ThisMachine, argv: texts, env }
    }

    /// Runs it once. Fails unless it exits with 0 within `limit`.
    pub async fn run(&self, limit: Duration) -> Result<Output, GroupError> {
        let variables = self.env.variables.iter();
        let variables = variables.map(|(name, value)| (name.clone(), value.display().to_string()));
        let command = NodeCommand {
            variables: variables.collect(),
            sink: self.env.sink.clone(),
            ..NodeCommand::new(&self.argv, limit)
        };
        let in_container = match self.location {
            Location::ThisMachine => None,
            Location::Node(target, node) => {
                target.containers().map(|all| all.execute(node, command))
            }
            Location::StoppedNode(target, node) => {
                target.storage().and_then(|storage| storage.execute_stopped(node, command))
            }
        };
        match in_container {
            Some(execution) => Ok(execution.await?),
            None => Ok(command::run_with_output(self.argv.clone(), limit, self.env.clone()).await?),
        }
    }

    /// Repeats it until it succeeds. After `ending`, it starts no further attempt.
    pub async fn retry(
        &self,
        limit: Duration,
        pause: Duration,
        ending: &CancellationToken,
    ) -> Result<Output, GroupError> {
        let deadline = Instant::now() + limit;
        let remaining = || deadline.saturating_duration_since(Instant::now());
        loop {
            match self.run(remaining()).await {
                // An attempt that the deadline cuts short would hide why the earlier ones failed.
                Err(error) if remaining() >= 3 * pause => wait::report(error),
                result => return result,
            }
            ending.run_until_cancelled(sleep(pause)).await.ok_or(GroupError::Interrupted)?;
        }
    }
}

/// Limits a command to the rest of its step's time.
pub(super) fn before(deadline: Instant, mut command: RunnableCommand) -> RunnableCommand {
    let rest = deadline.saturating_duration_since(Instant::now()) + LAST_ATTEMPT;
    command.timeout.0 = command.timeout.0.min(rest);
    command
}

/// The exit code of a failed command, and the end of its output.
pub(super) fn exit_of(error: &GroupError) -> Option<(i64, &str)> {
    match error {
        GroupError::Command(CommandError::Failed { status, tail, .. }) => {
            let of_signal = status.signal().map(|signal| SIGNAL_BASE + i64::from(signal));
            Some((status.code().map(i64::from).or(of_signal)?, tail))
        }
        GroupError::Target(TargetError::Exited { code, output, .. }) => Some((*code, output)),
        _ => None,
    }
}

/// Whether the program of a failed command has not even started.
pub(super) fn is_not_executed(error: &GroupError) -> bool {
    matches!(error, GroupError::Command(CommandError::Start { .. }))
        || exit_of(error).is_some_and(|(code, _)| NOT_EXECUTED.contains(&code))
}
