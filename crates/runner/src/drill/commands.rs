//! Runs the scenario's commands for nodes: those of `initialize`, of `backup`, of restores, and of migrations.

use std::collections::HashMap;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::Drill;
use super::groups::Systems;
use crate::error::{Abort, GroupError};
use firedrill_agent::command;
use firedrill_core::event::EventKind;
use firedrill_core::wait;
use firedrill_record::history::run::{Stage, Step};
use firedrill_record::inventory::NodeId;
use firedrill_scenario::fault::{Leaders, SeededRng, Selector};
use firedrill_scenario::{Initialize, Variable, placeholders_in, replace_placeholders};
use firedrill_target::Target;
use firedrill_target::provider::backups_in;

/// The pause before another attempt.
const PAUSE: Duration = Duration::from_secs(1);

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
}

impl Drill {
    /// Runs the commands of `initialize` in order, until one fails.
    pub(super) async fn initialize(&self, systems: &Systems) -> Result<(), Abort> {
        if self.options.initialize.is_empty() {
            return Ok(());
        }
        self.emit(EventKind::Stage(Stage::Initialize));
        let all = Vec::from_iter(self.options.plan.inventory.ids().cloned());
        for command in &self.options.initialize {
            let purpose = Purpose {
                stage: Stage::Initialize,
                target: self.target.as_ref(),
                nodes: if command.uses_data() { &all } else { &[] },
                are_down: false,
            };
            let run = self.run_command(command, purpose, systems, self.stop.soft.cancelled());
            let result = wait::announce("`initialize`".into(), run).await;
            result.ok_or(Abort::Interrupted)?.map_err(Abort::Initialize)?;
        }
        self.emit(EventKind::Stage(Stage::Startup));
        Ok(())
    }

    /// Runs a command, and records it as a step. `None`: `end` came first.
    pub(super) async fn run_command(
        &self,
        command: &Initialize,
        purpose: Purpose<'_>,
        systems: &Systems,
        end: impl Future,
    ) -> Option<Result<(), GroupError>> {
        let step = Step::new(purpose.stage, command::quote(&command.run), self.clock.now());
        self.emit(EventKind::Step(step.clone()));
        let mark = self.mark_command(&step);
        let result = tokio::select! {
            biased;
            _ = end => None,
            result = self.run_for_nodes(command, purpose, systems, &mark.name) => Some(result),
        };
        let error = match &result {
            Some(Err(error)) if purpose.stage == Stage::Initialize => {
                Some(format!("initialize: {error}"))
            }
            Some(result) => result.as_ref().err().map(ToString::to_string),
            None => Some(Abort::Interrupted.to_string()),
        };
        // The processes of an interrupted command stay in the journal.
        let mark = if result.is_some() { mark } else { mark.without_entry() };
        self.finish_command(step, mark, error);
        result
    }

    async fn run_for_nodes(
        &self,
        command: &Initialize,
        purpose: Purpose<'_>,
        systems: &Systems,
        mark: &str,
    ) -> Result<(), GroupError> {
        let deadline = Instant::now() + command.timeout.0;
        let remaining = || deadline.saturating_duration_since(Instant::now());
        let placeholders = self.placeholders(&systems.book);
        let selected = command.nodes.iter().flat_map(|nodes| nodes.leaders());
        let mut leaders = Leaders::new();
        for group in placeholders.leaders(&command.run).map(Some).chain(selected) {
            let system = systems.get(group.as_deref()).ok_or(GroupError::NoLeader)?;
            leaders.insert(group, system.await_leader(remaining()).await?.into());
        }
        let argv = placeholders.fill(&command.run, &leaders)?;
        let is_inside = command.nodes.is_some();
        let purpose =
            if is_inside { Purpose { target: self.target.as_ref(), ..purpose } } else { purpose };
        for node in self.command_nodes(command, purpose, &leaders)? {
            let argv = self.fill_for_node(&argv, node.as_ref(), purpose, is_inside).await?;
            let node = node.as_ref().filter(|_| is_inside);
            while let Err(error) = self.execute(node, &argv, purpose, remaining(), mark).await {
                // An attempt that the deadline cuts short would hide why the earlier ones failed.
                if !command.retry || remaining() < 3 * PAUSE {
                    return Err(error);
                }
                wait::report(error);
                sleep(PAUSE).await;
            }
        }
        Ok(())
    }

    /// The nodes for which a command runs. `None`: it runs once, on this machine.
    fn command_nodes(
        &self,
        command: &Initialize,
        purpose: Purpose,
        leaders: &Leaders,
    ) -> Result<Vec<Option<NodeId>>, GroupError> {
        let Some(nodes) = &command.nodes else {
            let is_for_each =
                placeholders_in(&command.run).iter().any(|variable| *variable != Variable::Backups);
            let nodes = Some(purpose.nodes).filter(|nodes| is_for_each && !nodes.is_empty());
            return Ok(nodes.map_or(vec![None], |nodes| nodes.iter().cloned().map(Some).collect()));
        };
        let (plan, groups) = (&self.options.plan, self.options.groups.iter());
        let groups = &groups.map(|group| (group.name.clone(), group.nodes.clone())).collect();
        let draw = SeededRng::new(plan.seed, "initialize");
        let mut selector = Selector {
            inventory: &plan.inventory,
            dependencies: &Default::default(),
            groups,
            leaders,
            clients_in: None,
            draw,
        };
        Ok(selector.choose(nodes)?.into_iter().map(Some).collect())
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
        let (mut values, inventory) = (HashMap::new(), purpose.target.inventory());
        for variable in placeholders_in(argv) {
            let common = match variable {
                Variable::Backups => self
                    .options
                    .protection
                    .as_ref()
                    .map(|options| backups_in(&options.paths.data).display().to_string()),
                _ if purpose.stage == Stage::Initialize && purpose.nodes.is_empty() => continue,
                Variable::Name => node.map(NodeId::to_string),
                Variable::Zone => {
                    node.and_then(|node| Some(inventory.get(node.as_str())?.zone.clone()))
                }
                _ => None,
            };
            let own = match node
                .zip(purpose.target.storage())
                .filter(|_| is_inside || common.is_none())
            {
                Some((node, storage)) => storage.placeholder(node, &variable, is_inside).await?,
                None => None,
            };
            values.insert(
                variable.to_string(),
                own.or(common).ok_or_else(|| GroupError::NoValue(variable.to_string()))?,
            );
        }
        Ok(argv
            .iter()
            .map(|text| {
                replace_placeholders(text, |variable| values.get(&variable.to_string()).cloned())
            })
            .collect())
    }

    async fn execute(
        &self,
        node: Option<&NodeId>,
        argv: &[String],
        purpose: Purpose<'_>,
        limit: Duration,
        mark: &str,
    ) -> Result<(), GroupError> {
        let execution =
            node.and_then(|node| match purpose.are_down && purpose.nodes.contains(node) {
                true => self.target.storage()?.execute_stopped(node, argv, limit),
                false => self.target.execute(node, argv, limit),
            });
        match execution {
            Some(execution) => Ok(execution.await?),
            None => Ok(command::run(argv.to_vec(), limit, self.command_env(mark)).await?),
        }
    }
}
