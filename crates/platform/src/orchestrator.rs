//! A platform such as Kubernetes, whose controllers place, replace and remove nodes, and which routes the clients.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::TargetError;
use crate::versions::RolloutError;
use firedrill_core::event::Event;
use firedrill_record::history::cluster::ClusterFact;
use firedrill_record::inventory::NodeId;
use firedrill_scenario::plan::neighbours::Placements;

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

/// The decisions of the platform, and its own users.
pub trait Orchestrator: Send + Sync {
    /// Waits until the controller of a node has replaced all its nodes. [`crate::Target::apply`] only requests a
    /// version.
    fn await_rollout<'a>(&'a self, node: &'a NodeId) -> BoxFuture<'a, Result<(), RolloutError>>;
    /// The current zones of the nodes, which may have moved since [`crate::Target::start`].
    fn zones(&self) -> BTreeMap<NodeId, String>;
    /// Where the nodes run now. Only a drain needs to know what else runs there, and passes the addresses that the
    /// nodes have `called`.
    fn placements<'a>(
        &'a self,
        _called: Option<&'a BTreeSet<SocketAddr>>,
    ) -> BoxFuture<'a, Placements> {
        Box::pin(async { Placements::new() })
    }
    /// The facts about a node's pod since the previous call.
    fn take_facts(&self, _node: &NodeId) -> Vec<ClusterFact> {
        vec![]
    }
    /// If a node's pod has crashed since a fault ended it, waits until it keeps running, at most until `ready.timeout`
    /// after the last heal. Describes the pod if it still crashes then.
    fn await_crash_loop<'a>(
        &'a self,
        _node: &'a NodeId,
        _healed_at: Instant,
    ) -> BoxFuture<'a, Option<String>> {
        Box::pin(async { None })
    }
    /// Whether a node is a pod. Another site may have containers.
    fn is_pod(&self, _node: &NodeId) -> bool {
        true
    }
    /// The names that `kubectl` on this machine has for the drill's clusters, each with the zones that use it.
    fn kubectl_clusters(&self) -> BTreeMap<String, BTreeSet<String>> {
        BTreeMap::new()
    }
    /// Whether this is the address of a Service that leads to pods of the same cluster.
    fn is_own_service(&self, _address: IpAddr) -> BoxFuture<'_, bool> {
        Box::pin(async { false })
    }
    /// The name of each node's current pod.
    fn pod_names(&self) -> BTreeMap<NodeId, String>;
    /// Those of these nodes whose pods match a label selector. If some of them are ready, only those.
    fn labelled(&self, nodes: &[NodeId], selector: &str) -> Result<Vec<NodeId>, TargetError>;
    /// The holder of a Lease, which is next to `node` unless its name has a namespace. Empty: it has none.
    fn lease_holder<'a>(
        &'a self,
        node: &'a NodeId,
        lease: &'a str,
    ) -> BoxFuture<'a, Result<String, TargetError>>;
    /// The nodes that their controller has removed and not replaced.
    fn absent_nodes(&self) -> Vec<NodeId>;
    /// Returns the facts about the clients' path, including earlier ones. Called once, after [`crate::Target::start`].
    fn client_notices(&self) -> Option<mpsc::UnboundedReceiver<ClientNotice>>;
    /// Holds back all that passes between the clients and the nodes through the platform's API, or lets it pass again.
    fn hold_forwarded(&self, _is_held: bool) {}

    /// The reason to end the drill, if a user has requested that through the platform.
    fn stop_request(&self) -> Option<String>;
    /// Receives the drill's events, except for its measurements, to show them to users who watch the nodes on their own
    /// platform. Never waits, and the drill does not depend on it.
    fn observe(&self, event: &Event);
}
