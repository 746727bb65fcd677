//! Finds out which nodes are members of the system.
//! Only a node that identifies itself is a member, so a proxy is never the leader.
//!
//! Invariant: the result does not change after the first fault has begun. A member that a fault removes stays a member.

use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::task::JoinHandle;

use crate::events::Bus;
use firedrill_core::runtime;
use firedrill_record::history::{Members, Membership, NodeEvent};
use firedrill_record::inventory::NodeId;
use firedrill_workload::client::Driver;

/// Pause between two polls. Replicas and proxies may still be starting when the load begins.
const PAUSE: Duration = Duration::from_secs(1);

/// The membership of the nodes.
#[derive(Debug, Default)]
pub(in crate::drill) struct Roster {
    /// `None`: the client cannot tell members from other nodes.
    members: Mutex<Option<Members>>,
    is_final: AtomicBool,
    /// The scenario lists the members, so a node that does not identify itself is missing, and not an outsider.
    is_listed: bool,
}

impl Roster {
    /// The roster of a group.
    pub fn listed() -> Roster {
        Roster { is_listed: true, ..Roster::default() }
    }

    fn members(&self) -> MutexGuard<'_, Option<Members>> {
        self.members.lock()
    }

    /// Asks the nodes once, and returns a task that continues to ask them until [`Roster::freeze`].
    pub async fn watch(self: &Arc<Self>, driver: Arc<dyn Driver>) -> JoinHandle<()> {
        let mut continues = self.update(driver.members().await);
        let roster = Arc::clone(self);
        runtime::spawn(async move {
            while continues {
                tokio::time::sleep(PAUSE).await;
                continues = !roster.is_final.load(Ordering::Relaxed)
                    && roster.update(driver.members().await);
            }
        })
    }

    /// Adds the result of a poll. A node that has once identified itself as a replica stays one. Returns whether later
    /// polls are useful.
    pub fn update(&self, found: Option<Members>) -> bool {
        let Some(found) = found else { return false };
        if self.is_final.load(Ordering::Relaxed) {
            return false;
        }
        let mut members = self.members();
        let members = members.get_or_insert_default();
        members.retain(|_, membership| *membership == Membership::Replica);
        for (node, membership) in found {
            if !self.is_listed || membership != Membership::Outsider {
                members.entry(node).or_insert(membership);
            }
        }
        true
    }

    /// Ignores all later polls.
    pub fn freeze(&self) {
        self.is_final.store(true, Ordering::Relaxed);
    }

    /// Returns the membership of a node, if it is known.
    pub fn of(&self, node: &NodeId) -> Option<Membership> {
        self.members().as_ref()?.get(node).copied()
    }

    /// Returns the nodes that have identified themselves as replicas. `None`: the client cannot tell.
    pub fn replicas(&self) -> Option<Vec<NodeId>> {
        let members = self.members().clone()?.into_iter();
        Some(
            members
                .filter(|(_, membership)| *membership == Membership::Replica)
                .map(|(node, _)| node)
                .collect(),
        )
    }

    /// Records the nodes that are not replicas. `group`: the group whose own client has found them.
    pub fn record(&self, bus: &Bus, group: Option<&str>) {
        let at = bus.clock.now();
        self.freeze();
        for (node, membership) in self.members().iter().flatten() {
            if let Some(kind) = membership.event(at) {
                let event = NodeEvent { at, node: node.clone(), kind };
                bus.emit_at(at, super::member_event(group, event, false));
            }
        }
    }
}
