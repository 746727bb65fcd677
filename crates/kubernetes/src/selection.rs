//! The scenario's selection of the pods that are the nodes.

use std::collections::BTreeMap;

use super::objects::Pod;
use super::pod::{self, PodState};
use firedrill_target::restore_kubernetes::Kind;

/// Selects the pods that are the nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PodSelector {
    /// By this label selector.
    Labels(String),
    /// The pods of the StatefulSet with this name.
    StatefulSet(String),
    /// The pods of the Deployment with this name.
    Deployment(String),
    /// By their names.
    Names(Vec<String>),
}

impl PodSelector {
    /// The controller that the scenario names, if it selects the nodes by controller.
    pub(super) fn controller(&self) -> Option<(Kind, String)> {
        match self {
            PodSelector::StatefulSet(name) => Some((Kind::StatefulSet, name.clone())),
            PodSelector::Deployment(name) => Some((Kind::Deployment, name.clone())),
            PodSelector::Labels(_) | PodSelector::Names(_) => None,
        }
    }
}

/// Selects the nodes, and determines their zones.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodSelection {
    /// Selects the pods.
    pub selector: PodSelector,
    /// The container that runs the node's process, if the scenario names it.
    pub container: Option<String>,
    /// The nodes' ports, starting with that of the clients. By default, they decide on the container.
    pub ports: Vec<u16>,
    /// The label with the zone's name, on the pod or on its Kubernetes node.
    pub zone_label: String,
    /// Zones by node name. These override the labels.
    pub zones: BTreeMap<String, String>,
}

impl PodSelection {
    /// The container that runs the node's process. `None` if the pod has none of the name in the scenario.
    pub(super) fn container_of(&self, pod: &Pod) -> Option<String> {
        pod::main_container(pod, self.container.as_deref(), &self.ports)
    }

    /// Reads the state of a pod.
    pub(super) fn state(&self, pod: &Pod) -> PodState {
        pod::read_state(pod, self.container_of(pod).as_deref().or(self.container.as_deref()))
    }

    /// Whether the scenario lists the pods by name.
    pub fn is_by_name(&self) -> bool {
        matches!(self.selector, PodSelector::Names(_))
    }
}
