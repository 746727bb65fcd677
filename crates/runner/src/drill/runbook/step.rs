//! Carries out one step of a runbook.

use std::collections::BTreeSet;
use std::future::pending;

use futures::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use super::lost_zones::LOST_SERVER;
use super::{Failure, Runbooks, record};
use crate::drill::commands::Purpose;
use crate::drill::execution::before;
use crate::error::GroupError;
use firedrill_record::history::Time;
use firedrill_record::history::run::Stage;
use firedrill_record::history::runbook::{Phase, StepRecord, StepState};
use firedrill_record::inventory::NodeId;
use firedrill_scenario::fault::{At, CommandStep, Nodes, RunnableCommand};

impl From<GroupError> for Failure {
    fn from(error: GroupError) -> Failure {
        Failure::Failed(error.to_string())
    }
}

impl Runbooks<'_> {
    pub(super) async fn run_step(
        &self,
        step: &CommandStep,
        own: &mut StepRecord,
    ) -> Result<(), Failure> {
        let deadline = Instant::now() + step.timeout().0 + step.wait.unwrap_or_default().0;
        if step.run.is_some() || step.ask.is_some() {
            self.reconciler.states.runbook_commands.lock().insert(own.fault, Time(u64::MAX));
        }
        if let Some(text) = &step.ask {
            let answer = timeout(step.timeout().0, self.questions.ask(own.fault));
            own.state = StepState::Asking(text.clone());
            record(self.context, own);
            own.by = self.wait(answer).await?.map_err(|_| Failure::Unconfirmed)?.ok();
            own.state = StepState::Running;
        }
        record(self.context, own);
        if let Some(time) = step.wait {
            self.wait(sleep(time.0)).await?;
        } else if let Some(nodes) = &step.stop {
            own.fenced = self.stop(nodes, own.phase, deadline).await?;
        } else if let Some(nodes) = &step.start {
            self.start(nodes, own.phase, deadline).await?;
        }
        // `until` runs where `run` ran, although that may have moved the leader.
        let inside = match &step.nodes {
            Some(nodes) => Some(self.select_survivors(nodes, own.phase, deadline).await?),
            None => None,
        };

        if let Some(run) = step.command() {
            self.execute(own, run, inside.as_deref(), pending::<()>()).await?;
        }
        let Some(until) = step.condition() else { return Ok(()) };
        let until = before(deadline, until);
        match self.execute(own, until, inside.as_deref(), self.commands.ending.cancelled()).await {
            Err(Failure::Failed(why)) => Err(Failure::Failed(format!(
                "`until` has not succeeded within {}: {why}",
                step.timeout()
            ))),
            result => result,
        }
    }

    /// Waits for a future, unless the drill ends first.
    pub(super) async fn wait<T>(&self, future: impl Future<Output = T>) -> Result<T, Failure> {
        self.commands.ending.run_until_cancelled(future).await.ok_or(Failure::Interrupted)
    }

    /// Fences nodes, and returns them.
    async fn stop(
        &self,
        nodes: &Nodes,
        phase: Phase,
        deadline: Instant,
    ) -> Result<Vec<NodeId>, Failure> {
        let nodes = self.select(nodes, None, &[]).await?;
        self.await_sites(&nodes, phase, deadline).await?;
        let recorded = self.record_fences(&nodes, Some(&self.context.run));
        let ((), fenced) = tokio::join!(recorded, self.reconciler.fence(&nodes));
        fenced.map_err(Failure::Failed)?;
        // A site that has gone meanwhile gets the fence only when it is back.
        if nodes.iter().any(|node| self.reconciler.states.is_excused(node)) {
            self.await_sites(&nodes, phase, deadline).await?;
        }
        Ok(nodes)
    }

    async fn start(&self, nodes: &Nodes, phase: Phase, deadline: Instant) -> Result<(), Failure> {
        let nodes = self.select(nodes, None, &[]).await?;
        self.await_sites(&nodes, phase, deadline).await?;
        self.reconciler.start(&nodes).await.map_err(Failure::Failed)?;
        self.record_fences(&nodes, None).await;
        Ok(())
    }

    /// Records at the target that this run has fenced nodes, or with `None`, that they run again.
    async fn record_fences(&self, nodes: &[NodeId], run: Option<&str>) {
        let Some(prepared) = self.prepared else { return };
        let Some(journal) = &self.context.journal else { return };
        if !self.outlives_drill() {
            return;
        }
        let objects = nodes.iter().filter_map(|node| prepared.platform.fenced_object(node));
        let records = objects
            .into_iter()
            .collect::<BTreeSet<_>>()
            .into_iter()
            .map(|(scope, object)| journal.set_fence(scope, object, run));
        join_all(records).await;
    }

    async fn execute(
        &self,
        own: &mut StepRecord,
        mut command: RunnableCommand,
        inside: Option<&[NodeId]>,
        end: impl Future,
    ) -> Result<(), Failure> {
        let mut nodes = self.victims.lock().get(&own.fault).cloned().unwrap_or_default();
        let mut lost_clusters = vec![];
        if let Some(inside) = inside {
            let names = inside.iter().map(|node| At::without_place(node.to_string()));
            command.nodes = Some(At::without_place(Nodes::Names(names.collect())));
            nodes.clear();
            // A pod that is down has nothing in which a command could run.
            for node in inside.iter().filter(|node| !self.reconciler.is_pod(node)) {
                nodes.extend(self.reconciler.is_down(node).await.then(|| node.clone()));
            }
        } else if own.phase != Phase::Failback && !self.lost_zones.is_empty() {
            own.could_reach_lost_zone = true;
            lost_clusters = self.lost_zones.clusters(self.commands.target);
        }
        let variables = &self.lost_zones.variables(&lost_clusters).map_err(|error| {
            Failure::Failed(format!("cannot write a temporary kubeconfig file: {error}"))
        })?;
        if self.commands.ending.is_cancelled() {
            return Err(Failure::Interrupted);
        }
        let purpose = Purpose {
            are_down: inside.is_some(),
            variables,
            ..self.commands.purpose(Stage::Runbook, &nodes)
        };
        match self.commands.run(&command, purpose, end).await.ok_or(Failure::Interrupted)? {
            Err(error) if error.to_string().contains(LOST_SERVER) => Err(Failure::Failed(format!(
                "it needs the lost cluster {} (to fence pods there, use `stop`): {error}",
                lost_clusters.join(", ")
            ))),
            result => Ok(result?),
        }
    }
}
