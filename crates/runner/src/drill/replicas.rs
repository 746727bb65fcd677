//! Finds the replicas that were caught up before the first fault, and stay behind after the last heal, for the check
//! `back-to-normal`. Their attempts to replicate look like traffic, so only their own state shows the damage.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use super::context::Context;
use super::groups::{System, Systems};
use super::nodes::NodeStates;
use firedrill_core::event::EventKind;
use firedrill_record::history::failing_node::FailingNode;
use firedrill_record::history::{MemberStatus, Time};
use firedrill_record::inventory::NodeId;
use firedrill_workload::client::MEMBER_STATUS_TIMEOUT;

const PAUSE: Duration = Duration::from_millis(500);

pub(super) struct Replicas<'a> {
    context: &'a Context,
    /// The systems that the drill watches.
    systems: Vec<&'a System>,
    /// Their members that were caught up before the first fault.
    healthy: Mutex<BTreeSet<NodeId>>,
}

impl<'a> Replicas<'a> {
    pub fn new(context: &'a Context, systems: Vec<&'a System>) -> Replicas<'a> {
        Replicas { context, systems, healthy: Mutex::default() }
    }

    /// Asks until all members are caught up, because they may still be starting. Drop it at the first fault.
    pub async fn find_healthy(&self) {
        let find = |system: &'a System| async move {
            loop {
                let (full, others): (Vec<_>, Vec<_>) =
                    ask(system).await.into_iter().partition(|(_, one)| *one == MemberStatus::Full);
                self.healthy.lock().extend(full.into_iter().map(|(node, _)| node));
                if others.is_empty() {
                    return;
                }
                sleep(PAUSE).await;
            }
        };
        join_all(self.systems.iter().copied().map(find)).await;
    }

    /// Waits until `limit` after `healed` for the replicas that are behind, and records those that stay so.
    pub async fn wait(&self, all: &Systems, nodes: &NodeStates, healed: Time, limit: Duration) {
        let mut is_announced = false;
        loop {
            let asked_at = self.context.now();
            let behind = self.find_behind(all, nodes).await;
            let Some(first) = behind.keys().next() else { return };
            if asked_at > healed + limit {
                for (node, status) in behind {
                    let fact = FailingNode::new(node, healed, asked_at).behind(status);
                    self.context.emit(EventKind::FailingNode(fact));
                }
                return;
            }
            if !is_announced {
                let what = format!("{first} has not caught up");
                let remaining = (healed + limit).since(asked_at);
                self.context.emit(EventKind::NotBackYet { what, remaining });
                is_announced = true;
            }
            sleep(PAUSE).await;
        }
    }

    /// The members that were caught up, and now say why they are not.
    async fn find_behind(&self, all: &Systems, nodes: &NodeStates) -> BTreeMap<NodeId, String> {
        if self.healthy.lock().is_empty() {
            return BTreeMap::new();
        }
        let answers = join_all(self.systems.iter().copied().map(ask)).await;
        // An old primary may stay demoted until people rebuild it.
        let excused = &all.leaders() | &nodes.down();
        let required = &*self.healthy.lock() - &excused;
        let mut behind = BTreeMap::new();
        for (node, status) in answers.into_iter().flatten() {
            if let MemberStatus::Behind(reason) = status
                && required.contains(&node)
                && !nodes.is_excused(&node)
            {
                behind.insert(node, reason);
            }
        }
        behind
    }
}

/// The state of each member. Empty if the client cannot tell.
async fn ask(system: &System) -> Vec<(NodeId, MemberStatus)> {
    let answer = timeout(MEMBER_STATUS_TIMEOUT, system.driver.member_statuses()).await;
    answer.ok().flatten().unwrap_or_default()
}
