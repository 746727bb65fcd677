//! A *fence* keeps a node down, whatever faults are healed. Only [`Reconciler::start`] lifts it.

use std::collections::BTreeSet;

use super::Reconciler;
use crate::error::Abort;
use firedrill_core::condition::{Condition, Delivery, Life};
use firedrill_record::inventory::NodeId;

impl Reconciler {
    /// The part of a node's condition that no fault has caused.
    pub(super) fn fence_of(&self, node: &NodeId) -> Condition {
        let life = self.states.fenced.lock().get(node).copied();
        Condition {
            life: life.unwrap_or_default(),
            is_fenced: life.is_some(),
            ..Condition::default()
        }
    }

    /// Whether a node has no process, for any reason.
    pub async fn is_down(&self, node: &NodeId) -> bool {
        !self.condition(node, &BTreeSet::new()).life.has_process()
            || self.states.down().contains(node)
            || !self.is_pod(node)
                && self.is_healthy(node)
                && self.target.failure(node).await.is_some()
    }

    /// Whether a cluster restarts this node by itself.
    pub fn is_pod(&self, node: &NodeId) -> bool {
        self.target.orchestrator().is_some_and(|platform| platform.is_pod(node))
    }

    /// Keeps the cold standbys down. Other nodes that do not run wait for a command of a runbook. `is_created`: the
    /// drill has started the system.
    pub async fn keep_standbys(
        &self,
        standbys: BTreeSet<NodeId>,
        is_created: bool,
    ) -> Result<(), Abort> {
        let mut fenced = vec![];
        for node in self.nodes.keys() {
            let is_stopped = !is_created && self.is_down(node).await;
            if standbys.contains(node) && (is_created || is_stopped) {
                fenced.push(node.clone());
            } else if is_stopped {
                self.states.stopped.lock().insert(node.clone());
            }
        }
        self.fence(&fenced).await.map_err(Abort::Requested)
    }

    /// Stops nodes, and keeps them down.
    pub async fn fence(&self, nodes: &[NodeId]) -> Result<(), String> {
        for node in nodes {
            // A paused primary must not wake up to shut down, and one that is cut off would wait for its replicas.
            let is_cut_off = self
                .active()
                .values()
                .filter(|effect| effect.victims.contains(node))
                .filter_map(|effect| effect.conditions.get(node))
                .any(|c| {
                    c.links
                        .from
                        .values()
                        .chain(c.links.to.values())
                        .any(|link| link.delivery != Delivery::Pass)
                });
            let life =
                if self.is_running(node) && !is_cut_off { Life::Stopped } else { Life::Killed };
            self.states.fenced.lock().entry(node.clone()).or_insert(life);
        }
        self.change(nodes, None).await.unproven.map_or(Ok(()), Err)
    }

    /// Starts those of these nodes that are down, and waits until they are ready.
    pub async fn start(&self, nodes: &[NodeId]) -> Result<(), String> {
        let mut down = vec![];
        for node in nodes {
            if self.is_down(node).await {
                down.push(node.clone());
            }
        }
        if let Some(node) = down.iter().find(|node| self.is_kept_down_by_fault(node)) {
            return Err(format!("a fault keeps {node} down; start it in `failback`"));
        }
        // The fence of a pod that has only crashed would stop its whole controller.
        down.retain(|node| !self.is_pod(node) || self.states.kept_down().contains(node));
        // A target starts only what it has stopped.
        self.fence(&down).await?;
        self.states.fenced.lock().retain(|node, _| !down.contains(node));
        self.states.stopped.lock().retain(|node| !down.contains(node));
        let unproven = self.change(&down, None).await.unproven;
        for node in down.iter().filter(|node| self.is_healthy(node) && !self.is_pod(node)) {
            if let Some(failure) = self.target.failure(node).await {
                return Err(format!("{node}: {failure}"));
            }
        }
        unproven.map_or(Ok(()), Err)
    }

    /// Whether an active fault keeps the node from running.
    fn is_kept_down_by_fault(&self, node: &NodeId) -> bool {
        self.active()
            .values()
            .filter_map(|effect| effect.conditions.get(node))
            .any(|condition| condition.life != Life::Running)
    }
}
