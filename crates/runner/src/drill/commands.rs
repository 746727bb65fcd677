//! Finds the nodes of the scenario's commands, fills in their placeholders, and records their runs.

use std::path::PathBuf;
use std::time::Duration;

use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::context::Context;
use super::execution::{Execution, Location, PAUSE, before};
use super::groups::Systems;
use super::step::RunningStep;
use crate::error::{Abort, GroupError};
use firedrill_core::event::EventKind;
use firedrill_core::wait;
use firedrill_host::command::CommandEnv;
use firedrill_platform::Target;
use firedrill_record::history::run::Stage;
use firedrill_record::inventory::NodeId;
use firedrill_scenario::fault::{
    At, CommandStep, Effect, Leaders, Nodes, RunnableCommand, SeededRng, Selector,
};
use firedrill_scenario::{Scenario, Variable, placeholders_in, replace_placeholders};

/// The pause before another attempt in a runbook, where it adds to the outage.
const RUNBOOK_PAUSE: Duration = Duration::from_millis(250);
/// How long a custom fault waits for the leader that a placeholder names.
const LEADER_LIMIT: Duration = Duration::from_secs(5);

/// What a command is for.
#[derive(Clone, Copy)]
pub(super) struct Purpose<'a> {
    pub stage: Stage,
    /// The target of `nodes`.
    pub target: &'a dyn Target,
    /// A command without `in` runs for each of them if it has a placeholder of a node.
    pub nodes: &'a [NodeId],
    /// Whether they are down.
    pub are_down: bool,
    /// Further environment variables for a command on this machine.
    pub variables: &'a [(String, std::ffi::OsString)],
}

/// Runs commands on this machine, or in the containers of nodes.
pub(super) struct CommandRunner<'a> {
    pub context: &'a Context,
    pub target: &'a dyn Target,
    pub systems: &'a Systems,
    /// It has the secrets of `env`.
    pub scenario: Option<&'a Scenario>,
    /// The seed for commands that select their nodes at random.
    pub seed: u64,
    /// The value of `{backups}`.
    pub backups: Option<PathBuf>,
    /// Whether the record may have the standard output of a backup, which may be the backup itself.
    pub keeps_backup_stdout: bool,
    /// Cancelled when the drill ends. A runbook then starts no further attempt.
    pub ending: CancellationToken,
}

impl CommandRunner<'_> {
    /// All nodes of the drill.
    pub fn nodes(&self) -> Vec<NodeId> {
        self.systems.placeholders.inventory.ids().cloned().collect()
    }

    /// The purpose of a command for these nodes of the drill, which run.
    pub fn purpose<'a>(&'a self, stage: Stage, nodes: &'a [NodeId]) -> Purpose<'a> {
        Purpose { stage, target: self.target, nodes, are_down: false, variables: &[] }
    }

    /// Runs the commands of `initialize` in order, until one fails.
    pub async fn initialize(&self, steps: &[At<CommandStep>]) -> Result<(), Abort> {
        if steps.is_empty() {
            return Ok(());
        }
        self.context.emit(EventKind::Stage(Stage::Initialize));
        let all = self.nodes();
        for step in steps {
            let nodes = if step.commands().any(|one| one.uses_data()) { &all[..] } else { &[] };
            let run = self.run_step(
                step,
                self.purpose(Stage::Initialize, nodes),
                &self.context.stop.soft,
            );
            let result = wait::announce("`initialize`".into(), run).await;
            result.ok_or(Abort::Interrupted)?.map_err(Abort::Initialize)?;
        }
        self.context.emit(EventKind::Stage(Stage::Startup));
        Ok(())
    }

    /// Runs `run` and `until` of a step. `None`: `end` came first.
    pub async fn run_step(
        &self,
        step: &CommandStep,
        purpose: Purpose<'_>,
        end: &CancellationToken,
    ) -> Option<Result<(), GroupError>> {
        let deadline = Instant::now() + step.timeout().0;
        for command in step.commands() {
            if let Err(error) =
                self.run(&before(deadline, command), purpose, end.cancelled()).await?
            {
                return Some(Err(error));
            }
        }
        Some(Ok(()))
    }

    /// Finds the leaders that a command names.
    pub async fn find_leaders(
        &self,
        command: &RunnableCommand,
        limit: Duration,
    ) -> Result<Leaders, GroupError> {
        let selected = command.nodes.iter().flat_map(|nodes| nodes.leaders());
        let mut leaders = Leaders::new();
        for group in self.systems.placeholders.leaders(&command.texts()).map(Some).chain(selected) {
            let system = self.systems.get(group.as_deref()).ok_or(GroupError::NoLeader)?;
            leaders.insert(group, system.await_leader(limit).await?.into());
        }
        Ok(leaders)
    }

    /// Runs a command, and records it as a step. `None`: `end` came first.
    pub async fn run(
        &self,
        command: &RunnableCommand,
        purpose: Purpose<'_>,
        end: impl Future,
    ) -> Option<Result<(), GroupError>> {
        let mut step = RunningStep::begin(self.context, purpose.stage, &command.run);
        let result = tokio::select! {
            biased;
            _ = end => None,
            result = self.run_for_nodes(command, purpose, step.env()) => Some(result),
        };
        let result = result.map(|result| result.map(|output| step.keep_output(&output)));
        match &result {
            Some(Err(error)) if purpose.stage == Stage::Initialize => {
                step.finish(Some(format!("initialize: {error}")));
            }
            Some(result) => step.finish(result.as_ref().err().map(ToString::to_string)),
            None => step.abandon(Abort::Interrupted.to_string()),
        }
        result
    }

    /// Runs a command that only asks something, without recording it.
    pub async fn query(
        &self,
        command: &RunnableCommand,
        purpose: Purpose<'_>,
    ) -> Result<String, GroupError> {
        self.run_for_nodes(command, purpose, self.context.command_env(&self.context.run)).await
    }

    /// Waits for a future. In a runbook, that fails if the drill ends first.
    async fn wait<T>(
        &self,
        purpose: Purpose<'_>,
        future: impl Future<Output = T>,
    ) -> Result<T, GroupError> {
        match purpose.stage {
            Stage::Runbook => {
                self.ending.run_until_cancelled(future).await.ok_or(GroupError::Interrupted)
            }
            _ => Ok(future.await),
        }
    }

    /// Replaces the placeholders in the commands of a fault `command`. Those without a value are text.
    pub async fn fill_custom_fault(&self, mut effect: Effect) -> Result<Effect, GroupError> {
        let placeholders = &self.systems.placeholders;
        let mut leaders = Leaders::new();
        for (node, condition) in &mut effect.conditions {
            let node = Some(node).filter(|node| effect.victims.contains(node));
            for mut command in std::mem::take(&mut condition.commands) {
                let is_inside = command.inside.is_some();
                for argv in [&mut command.inject, &mut command.prove, &mut command.heal] {
                    for group in placeholders.leaders(argv).map(Some) {
                        let system =
                            self.systems.get(group.as_deref()).ok_or(GroupError::NoLeader)?;
                        leaders.insert(group, system.await_leader(LEADER_LIMIT).await?.into());
                    }
                    *argv = placeholders.fill(argv, &leaders)?;
                    if let Ok(filled) = self
                        .fill_for_node(argv, node, self.purpose(Stage::Runbook, &[]), is_inside)
                        .await
                    {
                        *argv = filled;
                    }
                }
                condition.commands.insert(command);
            }
        }
        Ok(effect)
    }

    /// Returns the output that the record keeps.
    async fn run_for_nodes(
        &self,
        command: &RunnableCommand,
        purpose: Purpose<'_>,
        env: CommandEnv,
    ) -> Result<String, GroupError> {
        let env = CommandEnv { variables: purpose.variables.to_vec(), ..env };
        let deadline = Instant::now() + command.timeout.0;
        let remaining = || deadline.saturating_duration_since(Instant::now());
        let leaders = self.wait(purpose, self.find_leaders(command, remaining())).await??;
        let texts = self.systems.placeholders.fill(&command.texts(), &leaders)?;
        let is_inside = command.nodes.is_some();
        let purpose = if is_inside { Purpose { target: self.target, ..purpose } } else { purpose };
        let mut kept = String::new();
        for node in self.command_nodes(command, purpose, &leaders)? {
            let texts = self.fill_for_node(&texts, node.as_ref(), purpose, is_inside).await?;
            let location = match &node {
                Some(node) if is_inside && purpose.are_down && purpose.nodes.contains(node) => {
                    Location::StoppedNode(self.target, node)
                }
                Some(node) if is_inside => Location::Node(self.target, node),
                _ => Location::ThisMachine,
            };
            let execution = Execution {
                location,
                ..Execution::new(command, texts, env.clone(), self.scenario)
            };
            let output = match purpose.stage {
                _ if !command.retry => execution.run(remaining()).await?,
                Stage::Runbook => execution.retry(remaining(), RUNBOOK_PAUSE, &self.ending).await?,
                _ => execution.retry(remaining(), PAUSE, &self.context.stop.hard).await?,
            };
            let text = match purpose.stage {
                Stage::Backup if !self.keeps_backup_stdout => output.stderr,
                Stage::Backup | Stage::Recovery | Stage::Runbook => output.text(),
                _ => continue,
            };
            let prefix = node.map(|node| format!("{node}: ")).unwrap_or_default();
            kept.extend(text.lines().map(|line| format!("{prefix}{line}\n")));
        }
        Ok(kept)
    }

    /// The nodes for which a command runs. `None`: it runs once, on this machine.
    fn command_nodes(
        &self,
        command: &RunnableCommand,
        purpose: Purpose,
        leaders: &Leaders,
    ) -> Result<Vec<Option<NodeId>>, GroupError> {
        let Some(nodes) = &command.nodes else {
            let is_for_each =
                command.variables().iter().any(|variable| *variable != Variable::Backups);
            let nodes = Some(purpose.nodes).filter(|nodes| is_for_each && !nodes.is_empty());
            return Ok(nodes.map_or(vec![None], |nodes| nodes.iter().cloned().map(Some).collect()));
        };
        Ok(self.select(nodes, leaders, &[])?.into_iter().map(Some).collect())
    }

    /// The nodes of a selection, without the `lost` ones if it leaves that choice.
    pub fn select(
        &self,
        nodes: &Nodes,
        leaders: &Leaders,
        lost: &[NodeId],
    ) -> Result<Vec<NodeId>, GroupError> {
        let inventory = &self.systems.placeholders.inventory;
        let groups = self.systems.placeholders.groups.iter();
        let groups = &groups.map(|group| (group.name.clone(), group.nodes.clone())).collect();
        let draw = SeededRng::new(self.seed, "initialize");
        let mut selector = Selector {
            inventory,
            dependencies: &Default::default(),
            groups,
            leaders,
            clients_in: None,
            draw,
        };
        Ok(selector.choose_survivors(nodes, lost)?)
    }

    /// Replaces `{backups}`, and the placeholders of the node. In `initialize`, the latter are text unless the command
    /// has `{data}`.
    async fn fill_for_node(
        &self,
        argv: &[String],
        node: Option<&NodeId>,
        purpose: Purpose<'_>,
        is_inside: bool,
    ) -> Result<Vec<String>, GroupError> {
        let mut values = vec![];
        let inventory = purpose.target.inventory();
        for variable in placeholders_in(argv) {
            let common = match variable {
                Variable::Backups => self.backups.as_ref().map(|path| path.display().to_string()),
                _ if purpose.stage == Stage::Initialize && purpose.nodes.is_empty() => continue,
                Variable::Name => node.map(NodeId::to_string),
                Variable::Zone => {
                    node.and_then(|node| Some(inventory.get(node.as_str())?.zone.clone()))
                }
                _ => None,
            };
            let of_storage = match node.zip(purpose.target.storage()) {
                Some((node, storage)) if is_inside || common.is_none() => {
                    storage.placeholder(node, &variable, is_inside).await?
                }
                _ => None,
            };
            let value =
                of_storage.or(common).ok_or_else(|| GroupError::NoValue(variable.to_string()))?;
            values.push((variable.to_string(), value));
        }
        Ok(replace_placeholders(argv, &values))
    }
}
