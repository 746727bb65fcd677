//! Targets: the platforms on which nodes run, and the code that applies conditions there. A target knows
//! conditions, but neither faults nor another target.
//!
//! [`Target`] is a running drill's view of a platform. [`provider`] is the view before that: it inspects the platform
//! for a scenario, and creates the target. The journal's entries of all targets are in every build (`restore*`), so
//! that each build can say how to revert them by hand.

#[cfg(feature = "agents")]
pub mod agents;
#[cfg(feature = "agents")]
pub mod api;
mod containers;
pub mod disks;
pub mod docker_client;
mod error;
pub mod handle;
#[cfg(feature = "agents")]
pub mod managed;
mod network;
pub mod node_log;
mod orchestrator;
pub mod provider;
mod restore;
pub mod restore_docker;
pub mod restore_kubernetes;
mod sites;
pub mod state_store;
mod storage;
pub mod versions;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt};
use tokio::sync::mpsc;
use tokio::time::Instant;

use firedrill_core::address_book::AddressBook;
use firedrill_core::condition::Condition;
use firedrill_core::condition::measurement::Measurement;
use firedrill_record::history::NodeEventKind;
use firedrill_record::history::mildness::Mildness;
use firedrill_record::inventory::{Inventory, NodeId};

pub use containers::{Containers, NodeCommand, ZoneLoss, feed_input};
pub use error::{BlockOnError, ContextError, Refused, TargetError};
pub use network::Network;
pub use orchestrator::{ClientNotice, Orchestrator};
pub use restore::{PlatformChange, Restore};
pub use sites::{SiteEvent, SiteObserver};
pub use storage::Storage;
pub use versions::Versions;

/// The result of measuring whether a node's condition is in effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Proof {
    /// The measurements as text with figures, one entry for each.
    pub measured: Vec<String>,
    /// Why the condition is not proven. `None`: it is proven.
    pub unproven: Option<String>,
    /// Periods since the last proof in which a part of the condition was not in effect. Each is reported once.
    pub lapses: Vec<String>,
}

impl Proof {
    /// Combines the measurements of a node.
    pub fn of(findings: Vec<Measurement>, lapses: Vec<String>) -> Proof {
        let refuted = findings.iter().filter(|found| !found.is_confirmed);
        let refuted: Vec<&str> = refuted.map(|found| found.text.as_str()).collect();
        let unproven = (!refuted.is_empty()).then(|| refuted.join("; "));
        Proof { measured: findings.into_iter().map(|found| found.text).collect(), unproven, lapses }
    }
}

impl From<TargetError> for Proof {
    /// Nothing could be measured.
    fn from(error: TargetError) -> Proof {
        Proof { measured: vec![], unproven: Some(error.to_string()), lapses: vec![] }
    }
}

/// An event of a node's process.
#[derive(Debug, Clone)]
pub struct Notice {
    /// When it happened.
    pub at: Instant,
    /// The node.
    pub node: NodeId,
    /// The kind of event.
    pub kind: NodeEventKind,
    /// How the process ended, if it died and the platform gives no further cause, such as a lack of memory.
    pub exit: Option<Exit>,
}

/// How a node's process ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    /// With this exit code.
    Code(i32),
    /// By this signal.
    Signal(i32),
    /// Its pod was deleted.
    Deleted,
    /// Its pod was deleted with a grace period, as in a rollout.
    Drained,
}

/// Returns the node with this name.
pub fn node<'a, N>(nodes: &'a BTreeMap<NodeId, N>, id: &NodeId) -> Result<&'a N, TargetError> {
    nodes.get(id).ok_or_else(|| TargetError::UnknownNode {
        node: id.clone(),
        known: nodes.keys().map(NodeId::to_string).collect(),
    })
}

/// A platform on which nodes run. Each target finds its nodes, applies and proves conditions, and restores the nodes.
/// The last methods return its optional abilities.
pub trait Target: Send + Sync {
    /// The nodes that exist or will exist. While planning, their endpoints may be unknown.
    fn inventory(&self) -> Inventory;
    /// The steps to take if the runner dies after [`Target::start`] has begun. They are written to the journal before
    /// that.
    fn restores_start(&self) -> Vec<Restore> {
        vec![]
    }
    /// The steps to take if the runner dies after [`Target::apply`] has begun to apply this condition, except for
    /// changes that revert by themselves. They are written to the journal before that.
    fn restores<'a>(
        &'a self,
        _node: &'a NodeId,
        _condition: &'a Condition,
    ) -> BoxFuture<'a, Vec<Restore>> {
        async { vec![] }.boxed()
    }
    /// Starts the nodes if the target is responsible for that, and waits until each is ready. On an error, it removes
    /// everything that it has started.
    fn start(&self) -> BoxFuture<'_, Result<Inventory, TargetError>>;
    /// Sets the address book from which clients read the nodes' addresses. Called once, before [`Target::start`]. If
    /// the address of a node can change (a recreated container, a pod), the target writes it to the book at the start
    /// and after each change. For other targets, the inventory is enough.
    fn keep_addresses(&self, _book: AddressBook) {}
    /// Prepares for the conditions in the plan, so that applying them is fast. This does not affect the nodes. If a
    /// part cannot be prepared, `apply` reports the error later. An error from this function means that the drill
    /// cannot run, and ends it before any fault. Called again for each fault that is admitted during the drill, with
    /// only its conditions; an error then rejects that fault.
    fn prepare(
        &self,
        _upcoming: BTreeMap<NodeId, Condition>,
    ) -> BoxFuture<'_, Result<(), TargetError>> {
        async { Ok(()) }.boxed()
    }
    /// Returns the events of the nodes' processes after this call. May be called once.
    fn notices(&self) -> mpsc::UnboundedReceiver<Notice>;
    /// Sets the observer of its sites, if it has any. Called once, before [`Target::start`].
    fn observe_sites(&self, _observer: SiteObserver) {}
    /// Waits until the site of a node answers, and has caught up with its conditions. Fails while the site is gone.
    fn await_site<'a>(&'a self, _node: &'a NodeId) -> BoxFuture<'a, Result<(), TargetError>> {
        async { Ok(()) }.boxed()
    }

    /// Applies the whole condition of a node, and returns when it is in effect. Idempotent.
    ///
    /// The default condition starts a node again that firedrill killed, and waits until it is ready. The drill runs
    /// `condition.commands` itself, and sends `condition.drive.stall` to [`Target::disks`] if the target has those.
    fn apply<'a>(
        &'a self,
        node: &'a NodeId,
        condition: &'a Condition,
    ) -> BoxFuture<'a, Result<(), TargetError>>;
    /// Measures whether the conditions that were last applied to a node and its peers are in effect at the node.
    /// Called after all nodes of a change have been applied, because a link fault involves both ends.
    fn prove<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Proof>;
    /// How a condition that has just been applied to a node is milder than the real event.
    fn mildness<'a>(
        &'a self,
        _node: &'a NodeId,
        _condition: &'a Condition,
    ) -> BoxFuture<'a, Vec<Mildness>> {
        async { vec![] }.boxed()
    }
    /// The nodes that are paused, whatever has caused that. `None`: the platform does not report it.
    fn paused_nodes(&self) -> Option<BTreeSet<NodeId>> {
        None
    }
    /// Learns that people were allowed to start a node that a fault held down, so that its heal reports no lapse.
    fn accept_repair<'a>(&'a self, _node: &'a NodeId) -> BoxFuture<'a, ()> {
        async {}.boxed()
    }
    /// If a node that firedrill has started has ended by itself or is not ready: how, and the end of its log.
    fn failure<'a>(&'a self, _node: &'a NodeId) -> BoxFuture<'a, Option<String>> {
        async { None }.boxed()
    }
    /// The longest time that a node has waited for a processor because of other programs, since the previous call.
    /// `None`: the target cannot measure that.
    fn starvation(&self) -> BoxFuture<'_, Option<Duration>> {
        async { None }.boxed()
    }
    /// Heals all faults, and removes everything that `start` created. Returns the changes that could not be reverted,
    /// each with the command that reverts it.
    fn stop(&self) -> BoxFuture<'_, Vec<String>>;

    /// Its access to the nodes' data. `None`: it has none.
    fn storage(&self) -> Option<&dyn Storage> {
        None
    }
    /// The drives of the nodes. `None`: no fault needs them.
    fn disks(&self) -> Option<&dyn disks::Disks> {
        None
    }
    /// Its view of the nodes' traffic. `None`: it measures none.
    fn network(&self) -> Option<&dyn Network> {
        None
    }
    /// Its view of the nodes' versions. `None`: it deploys none.
    fn versions(&self) -> Option<&dyn Versions> {
        None
    }
    /// Its access to the nodes' containers. `None`: the nodes are processes of this machine.
    fn containers(&self) -> Option<&dyn Containers> {
        None
    }
    /// The platform's part in the life of the nodes. `None`: only firedrill starts, moves and replaces them.
    fn orchestrator(&self) -> Option<&dyn Orchestrator> {
        None
    }
}
