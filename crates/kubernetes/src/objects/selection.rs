//! The scenario's selection of the pods that are the nodes.

use std::collections::{BTreeMap, BTreeSet};

use kube::ResourceExt;

use crate::objects::Pod;
use crate::objects::labels;
use crate::objects::namespace::{ControllerId, NamespaceId};
use crate::objects::pod::{self, PodState};
use crate::objects::pod_identity::{deployment, is_firedrill_pod, runner_pod_name};
use firedrill_platform::restore_kubernetes::Kind;

/// Selects the pods that are the nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PodSelector {
    /// By this label selector.
    Labels(String),
    /// The pods of the StatefulSet with this name.
    StatefulSet(String),
    /// The pods of the Deployment with this name.
    Deployment(String),
    /// The pods of the DaemonSet with this name.
    DaemonSet(String),
    /// By their names.
    Names(Vec<String>),
}

impl PodSelector {
    /// The controller that the scenario names, if it selects the nodes by controller.
    pub(crate) fn controller(&self) -> Option<(Kind, String)> {
        match self {
            PodSelector::StatefulSet(name) => Some((Kind::StatefulSet, name.clone())),
            PodSelector::Deployment(name) => Some((Kind::Deployment, name.clone())),
            PodSelector::DaemonSet(name) => Some((Kind::DaemonSet, name.clone())),
            PodSelector::Labels(_) | PodSelector::Names(_) => None,
        }
    }

    /// Whether it selects a pod that has the labels which the API server was asked for.
    pub(crate) fn selects_listed(&self, pod: &Pod) -> bool {
        let is_owned = |kind: Kind, name: &String| {
            let mut owners = pod.metadata.owner_references.iter().flatten();
            owners.any(|owner| owner.kind == kind.name() && owner.name == *name)
        };
        match self {
            PodSelector::Labels(_) => true,
            PodSelector::StatefulSet(name) => is_owned(Kind::StatefulSet, name),
            PodSelector::DaemonSet(name) => is_owned(Kind::DaemonSet, name),
            PodSelector::Deployment(name) => deployment(pod).as_ref() == Some(name),
            PodSelector::Names(names) => {
                pod.metadata.name.as_ref().is_some_and(|name| names.contains(name))
            }
        }
    }

    pub(crate) fn is_by_name(&self) -> bool {
        matches!(self, PodSelector::Names(_))
    }
}

/// One selection of pods.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodSource {
    pub(crate) namespace: NamespaceId,
    /// Selects the pods.
    pub selector: PodSelector,
    /// The group of these pods.
    pub group: Option<String>,
    /// The container that runs the node's process, if the scenario names it.
    pub container: Option<String>,
    /// The pods' ports, starting with that of the clients. By default, they decide on the container.
    pub ports: Vec<u16>,
}

impl PodSource {
    /// Selects pods of a namespace, outside any group.
    pub fn new(namespace: &str, selector: PodSelector) -> PodSource {
        let namespace = NamespaceId::new(namespace);
        PodSource { namespace, selector, group: None, container: None, ports: vec![] }
    }

    pub(crate) fn controller(&self) -> Option<ControllerId> {
        let (kind, name) = self.selector.controller()?;
        Some(ControllerId { namespace: self.namespace.clone(), kind, name })
    }

    /// Whether it selects a pod, which the API server need not have filtered.
    pub(crate) fn selects(&self, pod: &Pod) -> bool {
        self.namespace == NamespaceId::of(&pod.metadata)
            && match &self.selector {
                PodSelector::Labels(text) => labels::matches(text, pod.labels()),
                selector => selector.selects_listed(pod),
            }
    }
}

#[cfg(test)]
impl From<PodSelector> for PodSource {
    fn from(selector: PodSelector) -> PodSource {
        PodSource::new("", selector)
    }
}

/// Selects the nodes, and determines their zones.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodSelection {
    /// The nodes are the pods of all of these. The first one that names a container for a pod decides on it.
    pub sources: Vec<PodSource>,
    /// The label with the zone's name, on the pod or on its Kubernetes node.
    pub zone_label: String,
    /// Zones by the name of a node or its pod. These override the labels.
    pub zones: BTreeMap<String, String>,
    /// Whether the commands of a runbook may scale controllers, so that a controller or a node may have no pod.
    pub may_scale_to_zero: bool,
}

/// How the scenario selects a node. It stays the same if the node's pod is replaced.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Origin {
    pub namespace: NamespaceId,
    pub groups: BTreeSet<String>,
    /// The controller by which the scenario selects the node.
    pub controller: Option<ControllerId>,
    /// The kind and name of the pod's owner.
    pub workload: Option<(String, String)>,
    /// Whether the scenario selects the pod only by its name.
    pub is_by_name: bool,
    /// The container that runs the node's process.
    pub container: String,
    /// Whether the scenario's `zones` has its zone, which then does not depend on where its pod runs.
    pub has_fixed_zone: bool,
    pub tolerates_each_taint: bool,
}

/// The kind and name of the object that replaces a pod.
pub(crate) fn workload(pod: &Pod) -> Option<(String, String)> {
    let mut owners = pod.metadata.owner_references.iter().flatten();
    let owner = owners.find(|owner| owner.controller == Some(true));
    let of_deployment = deployment(pod).map(|name| (Kind::Deployment.name().into(), name));
    of_deployment.or_else(|| owner.map(|owner| (owner.kind.clone(), owner.name.clone())))
}

/// Whether an owner of this kind gives each pod a new name.
pub(crate) fn renames_pods(kind: &str) -> bool {
    ["Deployment", "ReplicaSet", "ReplicationController", "DaemonSet", "Job"].contains(&kind)
}

/// Whether the owner of a pod may replace it under another name. An operator may.
pub(crate) fn may_be_renamed(pod: &Pod) -> bool {
    workload(pod).is_some_and(|(kind, _)| kind != Kind::StatefulSet.name())
}

impl PodSelection {
    /// The namespaces of the nodes.
    pub(crate) fn namespaces(&self) -> BTreeSet<&NamespaceId> {
        self.sources.iter().map(|source| &source.namespace).collect()
    }

    /// The selectors for the pods of a namespace.
    pub(crate) fn selectors_at(&self, namespace: &NamespaceId) -> Vec<&PodSelector> {
        self.sources
            .iter()
            .filter(|source| source.namespace == *namespace)
            .map(|source| &source.selector)
            .collect()
    }

    /// Whether there are several selections. No label selector can combine them, so the drill then watches all pods of
    /// their namespaces.
    pub(crate) fn is_union(&self) -> bool {
        self.sources.len() > 1
    }

    /// The selections that contain a listed or watched pod.
    fn sources_of<'a>(&'a self, pod: &'a Pod) -> impl Iterator<Item = &'a PodSource> {
        self.sources.iter().filter(|source| {
            if self.is_union() { source.selects(pod) } else { source.selector.selects_listed(pod) }
        })
    }

    /// Whether a pod belongs to a drilled workload. False for a pod that the scenario only lists by name.
    pub(crate) fn is_member(&self, pod: &Pod) -> bool {
        let runner_pod = || runner_pod_name(pod.metadata.namespace.as_deref().unwrap_or_default());
        self.sources_of(pod).any(|source| !source.selector.is_by_name())
            && !is_firedrill_pod(pod, runner_pod().as_deref())
    }

    /// The groups that select a pod.
    pub(crate) fn groups_of(&self, pod: &Pod) -> BTreeSet<String> {
        self.sources_of(pod).filter_map(|source| source.group.clone()).collect()
    }

    pub(crate) fn origin(&self, pod: &Pod) -> Origin {
        Origin {
            namespace: NamespaceId::of(&pod.metadata),
            has_fixed_zone: false,
            tolerates_each_taint: pod::tolerates_each_taint(pod),
            groups: self.groups_of(pod),
            controller: self.sources_of(pod).find_map(PodSource::controller),
            workload: workload(pod),
            is_by_name: self.sources_of(pod).all(|source| source.selector.is_by_name()),
            container: self.container_of(pod).unwrap_or_default(),
        }
    }

    /// The container that the scenario names for a pod.
    pub(crate) fn named_container<'a>(&'a self, pod: &'a Pod) -> Option<&'a str> {
        self.sources_of(pod).find_map(|source| source.container.as_deref())
    }

    /// The container that runs the node's process. `None` if the pod has none of the name in the scenario.
    pub(crate) fn container_of(&self, pod: &Pod) -> Option<String> {
        let ports: Vec<u16> = self.sources_of(pod).flat_map(|s| s.ports.iter().copied()).collect();
        pod::main_container(pod, self.named_container(pod), &ports)
    }

    /// Reads the state of a pod.
    pub(crate) fn state(&self, pod: &Pod) -> PodState {
        pod::read_state(pod, self.container_of(pod).as_deref().or(self.named_container(pod)))
    }
}
