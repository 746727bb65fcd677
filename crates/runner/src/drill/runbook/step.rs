//! Carries out one step of a runbook.

use std::future::pending;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::{Failure, Runbooks, record};
use crate::drill::commands::Purpose;
use crate::error::GroupError;
use firedrill_record::history::Time;
use firedrill_record::history::run::Stage;
use firedrill_record::history::runbook::{StepRecord, StepState};
use firedrill_record::inventory::NodeId;
use firedrill_record::quantity::Span;
use firedrill_scenario::Initialize;
use firedrill_scenario::fault::{At, Leaders, Nodes, RunbookStep};

/// The time for an attempt of `until` that starts just before the limit.
const LAST_ATTEMPT: Duration = Duration::from_secs(1);

impl From<GroupError> for Failure {
    fn from(error: GroupError) -> Failure {
        Failure::Failed(error.to_string())
    }
}

impl Runbooks<'_> {
    pub(super) async fn run_step(
        &self,
        step: &RunbookStep,
        own: &mut StepRecord,
    ) -> Result<(), Failure> {
        let limit = step.timeout.0;
        let deadline = Instant::now() + limit + step.wait.unwrap_or_default().0;
        if step.run.is_some() || step.ask.is_some() {
            self.reconciler.states.runbook_commands.lock().insert(own.fault, Time(u64::MAX));
        }
        if let Some(text) = &step.ask {
            let answer = timeout(limit, self.questions.ask(own.fault));
            own.state = StepState::Asking(text.clone());
            record(self.context, own);
            own.by = self.wait(answer).await?.map_err(|_| Failure::Unconfirmed)?.ok();
            own.state = StepState::Running;
        }
        record(self.context, own);
        if let Some(time) = step.wait {
            self.wait(sleep(time.0)).await?;
        } else if let Some(nodes) = &step.stop {
            let nodes = self.select(nodes, None).await?;
            self.reconciler.fence(&nodes).await.map_err(Failure::Failed)?;
            own.fenced = nodes;
        } else if let Some(nodes) = &step.start {
            self.reconciler
                .start(&self.select(nodes, None).await?)
                .await
                .map_err(Failure::Failed)?;
        }
        // `until` runs where `run` ran, although that may have moved the leader.
        let inside = match &step.nodes {
            Some(nodes) => Some(self.select(nodes, nodes.is_leader().then_some(limit)).await?),
            None => None,
        };
        let [run, until] = step.commands();
        if let Some(run) = run {
            self.execute(own.fault, run, inside.as_deref(), pending::<()>()).await?;
        }
        let Some(mut until) = until else { return Ok(()) };
        until.timeout = Span(deadline.saturating_duration_since(Instant::now()) + LAST_ATTEMPT);
        let end = self.commands.ending.cancelled();
        self.execute(own.fault, until, inside.as_deref(), end).await.map_err(
            |failure| match failure {
                Failure::Failed(why) => Failure::Failed(format!(
                    "`until` has not succeeded within {}: {why}",
                    step.timeout
                )),
                other => other,
            },
        )
    }

    /// Waits for a future, unless the drill ends first.
    pub(super) async fn wait<T>(&self, future: impl Future<Output = T>) -> Result<T, Failure> {
        self.commands.ending.run_until_cancelled(future).await.ok_or(Failure::Interrupted)
    }

    /// Selects nodes. Unless it may `wait` for a leader, the last one counts while there is none, so that a step can
    /// fence the lost primary, and promote its follower.
    pub(super) async fn select(
        &self,
        nodes: &Nodes,
        wait: Option<Duration>,
    ) -> Result<Vec<NodeId>, Failure> {
        let mut leaders = Leaders::new();
        for group in nodes.leaders() {
            let system = self.commands.systems.get(group.as_deref()).ok_or(GroupError::NoLeader)?;
            let found = self.wait(system.await_leader(wait.unwrap_or_default())).await?;
            let last = system.last_leader.lock().clone().filter(|_| wait.is_none());
            leaders.insert(group, found.or_else(|error| last.ok_or(error))?.into());
        }
        Ok(self.commands.select(nodes, &leaders)?)
    }

    async fn execute(
        &self,
        fault: u32,
        mut command: Initialize,
        inside: Option<&[NodeId]>,
        end: impl Future,
    ) -> Result<(), Failure> {
        let mut nodes = self.victims.lock().get(&fault).cloned().unwrap_or_default();
        if let Some(inside) = inside {
            let names = inside.iter().map(|node| At::without_place(node.to_string()));
            command.nodes = Some(At::without_place(Nodes::Names(names.collect())));
            nodes.clear();
            // A pod that is down has nothing in which a command could run.
            for node in inside.iter().filter(|_| self.commands.target.orchestrator().is_none()) {
                nodes.extend(self.reconciler.is_down(node).await.then(|| node.clone()));
            }
        }
        if self.commands.ending.is_cancelled() {
            return Err(Failure::Interrupted);
        }
        let purpose =
            Purpose { are_down: inside.is_some(), ..self.commands.purpose(Stage::Runbook, &nodes) };
        Ok(self.commands.run(&command, purpose, end).await.ok_or(Failure::Interrupted)??)
    }
}
