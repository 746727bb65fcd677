//! Faults of the machine that a node runs on, and of the controller that keeps it there. Only available with an
//! orchestrator that places nodes on machines.
//!
//! A machine is a Kubernetes node. The types have another name, because a node is a member of the drilled system.

use std::collections::BTreeSet;
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Faults of the Kubernetes node that a node runs on. The default is none.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Machine {
    /// Whether new pods can be scheduled there.
    #[serde(default, skip_serializing_if = "Closed::is_open")]
    pub closed: Closed,
    /// Taints of the Kubernetes node.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub taints: BTreeSet<Taint>,
    /// Whether the Kubernetes node works.
    #[serde(default, skip_serializing_if = "Power::is_on")]
    pub power: Power,
}

/// Whether new pods can be scheduled on a Kubernetes node, from the weakest fault to the strongest.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "kebab-case")]
pub enum Closed {
    /// They can.
    #[default]
    Open,
    /// Not on this Kubernetes node (cordoned).
    Machine,
    /// Not on any Kubernetes node of its zone (tainted).
    Zone,
}

/// Whether a Kubernetes node works, from the weakest fault to the strongest.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(rename_all = "kebab-case")]
pub enum Power {
    /// It works.
    #[default]
    On,
    /// It works, but its network is disconnected.
    Cut,
    /// It is powered off.
    Off,
}

impl Closed {
    fn is_open(&self) -> bool {
        *self == Closed::Open
    }
}

impl Power {
    fn is_on(&self) -> bool {
        *self == Power::On
    }
}

/// A Kubernetes taint, which repels pods that do not tolerate it.
#[derive(
    Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(deny_unknown_fields)]
pub struct Taint {
    /// Key of the taint, such as `maintenance` or `example.com/maintenance`.
    pub key: String,
    /// Value of the taint. Default: none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub value: String,
    /// Effect on pods that do not tolerate the taint.
    pub effect: TaintEffect,
}

/// Effect of a taint on pods that do not tolerate it.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
pub enum TaintEffect {
    /// The scheduler avoids the Kubernetes node if possible.
    PreferNoSchedule,
    /// No new pods are scheduled on the Kubernetes node.
    NoSchedule,
    /// Running pods are evicted from the Kubernetes node.
    NoExecute,
}

impl fmt::Display for Taint {
    /// Writes the taint in the format of `kubectl taint`.
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let Taint { key, value, effect } = self;
        if value.is_empty() {
            write!(f, "{key}:{effect:?}")
        } else {
            write!(f, "{key}={value}:{effect:?}")
        }
    }
}

impl Machine {
    /// Returns true if no fault is set.
    pub fn is_healthy(&self) -> bool {
        *self == Machine::default()
    }

    /// Returns true if running pods are evicted.
    pub fn evicts(&self) -> bool {
        self.taints.iter().any(|taint| taint.effect == TaintEffect::NoExecute)
    }

    /// Combines the faults of both sides.
    #[must_use]
    pub fn join(mut self, mut other: Machine) -> Machine {
        self.taints.append(&mut other.taints);
        Machine {
            closed: self.closed.max(other.closed),
            taints: self.taints,
            power: self.power.max(other.power),
        }
    }
}

/// Faults of the controller that manages the nodes, such as a StatefulSet or a Deployment. The default is none.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Controller {
    /// Number of replicas; `None` keeps the original number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replicas: Option<u32>,
    /// Whether to restart all nodes with a rolling update.
    #[serde(default, skip_serializing_if = "super::is_false")]
    pub rollout: bool,
}

impl Controller {
    /// Returns true if no fault is set.
    pub fn is_healthy(&self) -> bool {
        *self == Controller::default()
    }

    /// Combines the faults of both sides. The smaller number of replicas applies.
    #[must_use]
    pub fn join(self, other: Controller) -> Controller {
        Controller {
            replicas: super::resources::smaller(self.replicas, other.replicas),
            rollout: self.rollout || other.rollout,
        }
    }
}
