//! What a drill observed about lost and drained Kubernetes nodes, and about the pods that a fault has ended.

use serde::{Deserialize, Serialize};

use crate::inventory::NodeId;
use firedrill_text::quantity::Span;

/// A fact about one node of a fault.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ClusterObservation {
    /// The fault's position in the plan, from 0.
    pub fault: u32,
    /// The node.
    pub node: NodeId,
    /// The fact.
    pub fact: ClusterFact,
}

impl ClusterObservation {
    /// Creates an observation.
    pub fn new(fault: u32, node: NodeId, fact: ClusterFact) -> ClusterObservation {
        ClusterObservation { fault, node, fact }
    }
}

/// The kinds of facts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ClusterFact {
    /// The node's pod is down until the heal, unless the cluster replaces it.
    KeptDown,
    /// The node's machine is lost, or the fault imitates that.
    MachineLost(LostPod),
    /// The processes of the node's silent pod ran until the cluster would have noticed its loss.
    KeptRunning,
    /// The same, because its agents could not halt them. Contains the reason.
    NotHalted(String),
    /// The node's silent pod was not ready before the cluster would have noticed the loss of its machine.
    NotReadyEarly {
        /// How long it had been silent.
        after: Span,
        /// How long the cluster takes to notice the loss.
        grace_period: Span,
    },
    /// The kubelet ran the `preStop` sleep of the node's dead pod, and was this late to report or to start it.
    DelayedBySleep(Span),
    /// The node's replacement ran on the machine that was meant to be lost, and could not have run on another one.
    TiedToLostMachine {
        /// The Kubernetes node.
        machine: String,
        /// The claim of the local volume that ties it there.
        claim: String,
    },
    /// The fault was milder than the loss of a machine, for this reason.
    NotImitated(String),
    /// A drain has left something on the node's machine. Contains its name, and the reason or the remedy.
    Spared(String),
    /// A drain could not evict the node's pod within `ready.timeout`. Contains the cluster's reason.
    DrainBlocked(String),
    /// The node's pod still crashes `ready.timeout` after the last heal. Contains its state, and the end of its log.
    CrashLoop(String),
}

/// How the cluster treats a pod whose machine is lost.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LostPod {
    /// Its owner, such as `StatefulSet db`.
    pub owner: String,
    /// The number of nodes that have this owner.
    pub replicas: usize,
    /// How long the cluster takes to notice the loss.
    pub grace_period: Span,
    /// How long it then waits before it replaces the pod. `None`: it never does.
    pub toleration: Option<Span>,
}

impl LostPod {
    /// Creates a fact; see the fields.
    pub fn new(
        owner: String,
        replicas: usize,
        grace_period: Span,
        toleration: Option<Span>,
    ) -> Self {
        LostPod { owner, replicas, grace_period, toleration }
    }
}
