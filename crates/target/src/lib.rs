//! Targets: the platforms on which nodes run, and the code that applies conditions there. A target knows
//! conditions, but neither faults nor another target.
//!
//! [`Target`] is a running drill's view of a platform. [`provider`] is the view before that: it inspects the platform
//! for a scenario, and creates the target. The journal's entries of all targets are in every build (`restore*`), so
//! that each build can say how to revert them by hand.

#[cfg(feature = "agents")]
pub mod api;
pub mod disks;
pub mod docker_client;
mod error;
pub mod handle;
#[cfg(feature = "agents")]
pub mod managed;
pub mod node_log;
pub mod provider;
mod restore;
pub mod restore_docker;
pub mod restore_kubernetes;
pub mod state_store;
mod storage;
pub mod versions;

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt};
use tokio::sync::mpsc;
use tokio::time::Instant;

use firedrill_agent::calls::Report;
use firedrill_core::condition::Condition;
use firedrill_core::condition::finding::Finding;
use firedrill_core::event::Event;
use firedrill_record::history::NodeEventKind;
use firedrill_record::history::scaling::GroupSize;
use firedrill_record::history::traffic::Reading;
use firedrill_record::inventory::{AddressBook, Inventory, NodeId};

pub use error::{BlockOnError, ContextError, Refused, TargetError};
pub use restore::{PlatformChange, Restore};
pub use storage::Storage;
use versions::{RolloutError, RunningVersion};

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
    pub fn of(findings: Vec<Finding>, lapses: Vec<String>) -> Proof {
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

/// A fact about the path from the clients to the system.
#[derive(Debug, Clone)]
pub enum ClientNotice {
    /// A part of firedrill on that path was slow or did not run.
    Delay {
        /// The start of the interval.
        from: Instant,
        /// Its end.
        to: Instant,
        /// How much it may have added to each operation.
        length: Duration,
    },
    /// The clients do not use the address of their Service. Contains the reason.
    ServiceImitated(String),
    /// A remark that limits what the figures mean.
    Note(String),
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

/// A platform on which nodes run.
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
    /// Returns the facts about the clients' path, including earlier ones. Called once, after [`Target::start`].
    fn client_notices(&self) -> Option<mpsc::UnboundedReceiver<ClientNotice>> {
        None
    }
    /// Applies the whole condition of a node, and returns when it is in effect. Idempotent.
    ///
    /// The default condition starts a node again that firedrill killed, and waits until it is ready. The drill runs
    /// `condition.commands` itself, and sends `condition.drive.stall` to [`Target::disks`].
    fn apply<'a>(
        &'a self,
        node: &'a NodeId,
        condition: &'a Condition,
    ) -> BoxFuture<'a, Result<(), TargetError>>;
    /// Measures whether the conditions that were last applied to a node and its peers are in effect at the node.
    /// Called after all nodes of a change have been applied, because a link fault involves both ends.
    fn prove<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Proof>;
    /// The address of a node's port for both this machine and the other nodes, if it differs from the clients'. Only
    /// there do faults between nodes apply.
    fn peer_address(&self, _node: &NodeId, _port: &str) -> Option<String> {
        None
    }
    /// Runs a command in the container of a node, and fails unless it exits with 0 within `limit`. `None`: the nodes
    /// share this machine, so the caller runs the command itself.
    fn execute<'a>(
        &'a self,
        node: &'a NodeId,
        _argv: &'a [String],
        _limit: Duration,
    ) -> Option<BoxFuture<'a, Result<(), TargetError>>> {
        let error = TargetError::of_node(node, "this target runs no commands in nodes");
        Some(async { Err(error) }.boxed())
    }
    /// If a node that firedrill has started has ended by itself or is not ready: how, and the end of its log.
    fn failure<'a>(&'a self, _node: &'a NodeId) -> BoxFuture<'a, Option<String>> {
        async { None }.boxed()
    }
    /// The version that a node runs. `None`: it does not run.
    fn version<'a>(&'a self, _node: &'a NodeId) -> BoxFuture<'a, Option<RunningVersion>> {
        async { None }.boxed()
    }
    /// Waits until the controller of a node has replaced all its nodes. On such a target, [`Target::apply`] only
    /// requests a version.
    fn await_rollout<'a>(&'a self, _node: &'a NodeId) -> BoxFuture<'a, Result<(), RolloutError>> {
        async { Ok(()) }.boxed()
    }
    /// Its access to the nodes' data. `None`: it has none.
    fn storage(&self) -> Option<&dyn Storage> {
        None
    }

    /// The drives of the nodes. `None`: no fault needs them.
    fn disks(&self) -> Option<&dyn disks::Disks> {
        None
    }
    /// The current zones of the nodes, if they may have moved since [`Target::start`].
    fn zones(&self) -> BTreeMap<NodeId, String> {
        BTreeMap::new()
    }
    /// The nodes that their controller has removed and not replaced.
    fn absent_nodes(&self) -> Vec<NodeId> {
        vec![]
    }
    /// Counts the current pods or containers of these groups, in the same order, including those that are not nodes.
    /// Also lets clients use them, unless they do anyway. Empty: the target's nodes are fixed.
    fn group_sizes<'a>(
        &'a self,
        _groups: &'a [String],
    ) -> BoxFuture<'a, Result<Vec<GroupSize>, TargetError>> {
        async { Ok(vec![]) }.boxed()
    }
    /// The traffic of the nodes since the previous call. `None`: the target does not measure it.
    fn traffic(&self) -> BoxFuture<'_, Option<Reading>> {
        async { None }.boxed()
    }
    /// The facts about the nodes' calls to dependencies since the previous call. `is_last`: also those of the calls
    /// that have not ended.
    fn calls(&self, _is_last: bool) -> BoxFuture<'_, Vec<Report>> {
        async { vec![] }.boxed()
    }
    /// Names what the platform runs at a port of this machine, if that is not a plain process.
    fn owner_of_port(&self, _port: u16) -> BoxFuture<'_, Option<String>> {
        async { None }.boxed()
    }
    /// The reason to end the drill, if a user has requested that through the platform.
    fn stop_request(&self) -> Option<String> {
        None
    }
    /// Receives the drill's events, except for its measurements, to show them to users who watch the nodes on their own
    /// platform. Never waits, and the drill does not depend on it.
    fn observe(&self, _event: &Event) {}
    /// Heals all faults, and removes everything that `start` created. Returns the changes that could not be reverted,
    /// each with the command that reverts it.
    fn stop(&self) -> BoxFuture<'_, Vec<String>>;
}
