//! Finds the nodes of a step, and waits until their sites answer.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, sleep};

use super::{Failure, Runbooks};
use crate::error::GroupError;
use firedrill_record::history::runbook::Phase;
use firedrill_record::inventory::NodeId;
use firedrill_scenario::fault::{Leaders, Nodes};

const PAUSE: Duration = Duration::from_millis(250);

/// Nodes that a step cannot use, each with the reason.
type Unusable = BTreeMap<NodeId, String>;

impl Runbooks<'_> {
    /// Selects nodes, and avoids the `lost` ones. Unless it may `wait` for a leader, the last one counts while there is
    /// none, so that a step can fence the lost primary, and promote its follower.
    pub(super) async fn select(
        &self,
        nodes: &Nodes,
        wait: Option<Duration>,
        lost: &[NodeId],
    ) -> Result<Vec<NodeId>, Failure> {
        let mut leaders = Leaders::new();
        for group in nodes.leaders() {
            let system = self.commands.systems.get(group.as_deref()).ok_or(GroupError::NoLeader)?;
            let leader = match self.wait(system.await_leader(wait.unwrap_or_default())).await? {
                Err(error) if wait.is_none() => system.last_leader.lock().clone().ok_or(error)?,
                found => found?,
            };
            leaders.insert(group, leader.into());
        }
        Ok(self.commands.select(nodes, &leaders, lost)?)
    }

    /// Selects the nodes of `in`. Fails if one of them is lost.
    pub(super) async fn select_survivors(
        &self,
        nodes: &Nodes,
        phase: Phase,
        deadline: Instant,
    ) -> Result<Vec<NodeId>, Failure> {
        let mut gone = Unusable::new();
        loop {
            let mut lost = self.lost_nodes(phase);
            lost.extend(gone.clone());
            let wait =
                nodes.is_leader().then(|| deadline.saturating_duration_since(Instant::now()));
            let chosen =
                self.select(nodes, wait, &lost.keys().cloned().collect::<Vec<_>>()).await?;

            if let Some(why) = chosen.iter().find_map(|node| lost.get(node)) {
                if wait.is_none_or(|time| time.is_zero()) {
                    return Err(Failure::Failed(why.clone()));
                }
                // A label or a Sentinel names the lost leader until there is a new one.
                self.wait(sleep(PAUSE)).await?;
                continue;
            }
            if phase != Phase::Failover {
                self.await_sites(&chosen, phase, deadline).await?;
                return Ok(chosen);
            }
            let newly_gone = self.in_gone_sites(&chosen).await?;
            if newly_gone.is_empty() {
                return Ok(chosen);
            }
            gone.extend(newly_gone);
        }
    }

    /// Waits until the sites of these nodes answer. A failover does not wait for one that is gone, because the heal
    /// that would bring it back waits for the failover.
    pub(super) async fn await_sites(
        &self,
        nodes: &[NodeId],
        phase: Phase,
        deadline: Instant,
    ) -> Result<(), Failure> {
        while let Some((_, why)) = self.in_gone_sites(nodes).await?.pop_first() {
            if phase == Phase::Failover || Instant::now() >= deadline {
                return Err(Failure::Failed(why));
            }
            self.wait(sleep(PAUSE)).await?;
        }
        Ok(())
    }

    async fn in_gone_sites(&self, nodes: &[NodeId]) -> Result<Unusable, Failure> {
        let answers = nodes.iter().map(async |node| {
            let why = self.commands.target.await_site(node).await.err()?;
            Some((node.clone(), format!("cannot reach {node}: {why}")))
        });
        Ok(self.wait(join_all(answers)).await?.into_iter().flatten().collect())
    }

    fn lost_nodes(&self, phase: Phase) -> Unusable {
        if phase == Phase::Failback || self.lost_zones.is_empty() {
            return Unusable::new();
        }
        let describe = |(node, zone): (NodeId, String)| {
            let why = format!("{node} is in the lost zone {zone}, where no command can run");
            (node, why)
        };
        self.lost_zones.nodes(&self.reconciler.moved_zones()).into_iter().map(describe).collect()
    }
}
