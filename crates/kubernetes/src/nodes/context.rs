//! What all parts of a running target use: the cluster, the options, the nodes and their agents.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt};
use kube::Api;
use parking_lot::Mutex;
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use crate::Options;
use crate::api::cluster::Cluster;
use crate::discovery::zones::MachineZones;
use crate::nodes::added_pods::AddedPods;
use crate::nodes::member::{Member, SETTLE_TIMEOUT};
use crate::objects::Pod;
use crate::objects::namespace::NamespaceId;
use crate::objects::pod::DEFAULT_GRACE_PERIOD;
use crate::objects::pod_identity::label;
use firedrill_agent::control::{NetworkNode, Topology};
use firedrill_agent::network::probe::Prober;
use firedrill_core::runtime;
use firedrill_platform::agents::Agents;
use firedrill_platform::{Notice, TargetError};
use firedrill_record::inventory::NodeId;

/// Invariant: no task holds the lock of one member's state while it waits for the lock of another.
#[derive(Debug)]
pub(crate) struct Context {
    /// The cluster, in the drill's own namespace.
    pub cluster: Cluster,
    pub options: Options,
    pub members: BTreeMap<NodeId, Member>,
    /// Pods that were added next to the nodes during the drill.
    pub added_pods: AddedPods,
    pub agents: Agents,
    pub notices: mpsc::UnboundedSender<Notice>,
    /// The zones of Kubernetes nodes. A drill that may lose a zone keeps them up to date.
    pub machine_zones: Mutex<MachineZones>,
    /// A label selector that matches the nodes' pods and their replacements.
    pub label_selector: String,
    /// Cancelled at the end of the shutdown: no more watches of the cluster.
    pub watch_token: CancellationToken,
    /// Whether the watch of the pods is interrupted, so that their known state may be outdated.
    pub watch_interrupted: watch::Sender<bool>,
    /// The pods that must not answer.
    pub silence: watch::Sender<Silence>,
}

/// The pods that must not answer. The API server would still reach them, with forwarded ports and commands.
#[derive(Debug, Default)]
pub(crate) struct Silence {
    /// Whether nothing may pass the forwarded ports.
    pub is_total: bool,
    /// The uids of the pods that have fallen silent, and have not started again.
    pub pods: BTreeSet<String>,
}

impl Context {
    pub fn member(&self, id: &NodeId) -> Result<&Member, TargetError> {
        firedrill_platform::node(&self.members, id)
    }

    /// The cluster, in the namespace of a node.
    pub fn cluster_of(&self, member: &Member) -> Cluster {
        self.cluster.at(&member.origin.namespace)
    }

    pub fn pods_at(&self, namespace: &NamespaceId) -> Api<Pod> {
        self.cluster.at(namespace).pods()
    }

    /// The nodes that have the same controller as this one.
    pub fn siblings<'a>(&'a self, member: &'a Member) -> impl Iterator<Item = &'a Member> {
        self.members.values().filter(|other| other.origin.controller == member.origin.controller)
    }

    /// Whether the pod with this uid stands for one whose machine has died.
    pub fn is_silent(&self, uid: &str) -> bool {
        self.silence.borrow().pods.contains(uid)
    }

    /// The nodes of a zone.
    pub fn zone_members(&self, zone: &str) -> impl Iterator<Item = &Member> {
        self.members.values().filter(move |member| member.zone() == zone)
    }

    /// The zone of a pod, if it is known.
    pub fn zone_of(&self, pod: &Pod, machine: &str) -> Option<String> {
        let labelled = label(pod, &self.options.pods.zone_label);
        labelled.or_else(|| self.zone_of_machine(machine))
    }

    pub fn machine_zones(&self) -> MachineZones {
        self.machine_zones.lock().clone()
    }

    pub fn zone_of_machine(&self, machine: &str) -> Option<String> {
        self.machine_zones.lock().get(machine).cloned()
    }

    /// The names of the Kubernetes nodes of a zone.
    pub fn machines_in(&self, zone: &str) -> Vec<String> {
        let all = self.machine_zones.lock();
        all.iter().filter(|(_, own)| *own == zone).map(|(name, _)| name.clone()).collect()
    }

    /// How long a controller may take to end one pod: the longest grace period, and a margin.
    pub fn pod_termination_timeout(&self) -> Duration {
        let graces = self.members.values().map(|member| member.current.borrow().grace);
        graces.fold(DEFAULT_GRACE_PERIOD, Duration::max) + SETTLE_TIMEOUT
    }

    /// Runs a task until the watches end.
    pub fn spawn_watch(&self, watch: impl Future<Output = ()> + Send + 'static) {
        runtime::spawn(self.watch_token.clone().run_until_cancelled_owned(watch));
    }
}

impl Topology for Context {
    fn nodes(&self) -> Vec<NodeId> {
        self.members.keys().cloned().collect()
    }

    fn network_node<'a>(&'a self, id: &'a NodeId) -> BoxFuture<'a, Option<NetworkNode>> {
        async move {
            // Lock only one node at a time, to avoid deadlocks.
            let state = self.members.get(id)?.state.lock().await;
            Some(state.agents.network.node(state.location()))
        }
        .boxed()
    }

    fn ports(&self) -> &BTreeMap<String, u16> {
        &self.options.ports.unambiguous
    }

    fn prober(&self) -> Option<&Prober> {
        (!self.options.forwarded).then_some(&self.agents.prober)
    }
}
