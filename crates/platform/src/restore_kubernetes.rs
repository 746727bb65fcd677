//! Journal entries for changes in a Kubernetes cluster. They contain enough to revert the changes by hand, even if
//! firedrill was built without Kubernetes.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// With this suffix, the name of an image is invalid, so the kubelet cannot start its container.
pub const DOWN_SUFFIX: &str = "@firedrill-down";
/// The annotation of a pod that records its original CPU limit and request.
pub const CPU_ANNOTATION: &str = "firedrill.cpu-limit";

/// A step that reverts a change in a cluster.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Restore {
    /// The cluster and namespace.
    pub cluster: Which,
    /// The run that changed it.
    pub run: String,
    /// The runner's PID. A request that the runner sent just before it died may take effect only later.
    pub runner: u32,
    /// The change to revert.
    pub what: What,
}

/// A change to revert.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum What {
    /// Uncordon a Kubernetes node if it was not cordoned before, and remove the taints that the run added.
    Machine(String),
    /// Do the same for the Kubernetes nodes that have joined a zone during its loss.
    LostZones,
    /// Give a pod that the run keeps down its images back.
    Pod(String),
    /// Give a pod the CPU limit and request back that its annotation records.
    CpuLimit(String),
    /// Restore a controller's number of replicas.
    Replicas {
        /// The controller's kind.
        kind: Kind,
        /// The controller's name.
        name: String,
    },
    /// Remove the run's version from a controller's template.
    Version {
        /// The controller's kind.
        kind: Kind,
        /// The controller's name.
        name: String,
        /// The revision from before the deploy, if it could be read.
        revision: Option<i64>,
    },
}

impl std::fmt::Display for What {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result {
        match self {
            What::Machine(name) => write!(f, "cordon or taints of Kubernetes node {name}"),
            What::LostZones => write!(f, "taints of Kubernetes nodes that joined a lost zone"),
            What::Pod(name) => write!(f, "stopped pod {name}"),
            What::CpuLimit(name) => write!(f, "lowered CPU limit of pod {name}"),
            What::Replicas { kind, name } => write!(f, "scaled {} {name}", kind.name()),
            What::Version { kind, name, .. } => write!(f, "new version of {} {name}", kind.name()),
        }
    }
}

/// Identifies a cluster and a namespace in it.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Which {
    /// The kubeconfig file, if it differs from the one that the environment sets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubeconfig: Option<PathBuf>,
    /// The context in that file, if it is not the current one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub context: Option<String>,
    /// The namespace.
    pub namespace: String,
}

impl Which {
    /// Another namespace of the same cluster.
    #[must_use]
    pub fn with_namespace(&self, namespace: &str) -> Which {
        Which { namespace: namespace.into(), ..self.clone() }
    }
}

/// The kind of a controller.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// A StatefulSet.
    StatefulSet,
    /// A Deployment.
    Deployment,
    /// A DaemonSet.
    DaemonSet,
}

impl Kind {
    /// All kinds.
    pub const ALL: [Kind; 3] = [Kind::StatefulSet, Kind::Deployment, Kind::DaemonSet];

    /// The field of a scenario that selects the pods of such a controller.
    pub fn field(self) -> &'static str {
        self.plural().trim_end_matches('s')
    }

    /// The kind's name in the Kubernetes API.
    pub fn name(self) -> &'static str {
        match self {
            Kind::StatefulSet => "StatefulSet",
            Kind::Deployment => "Deployment",
            Kind::DaemonSet => "DaemonSet",
        }
    }

    /// The kind and the resource of the objects in which it keeps its revisions.
    pub fn history(self) -> (&'static str, &'static str) {
        match self {
            Kind::StatefulSet | Kind::DaemonSet => ("ControllerRevision", "controllerrevisions"),
            Kind::Deployment => ("ReplicaSet", "replicasets"),
        }
    }

    /// The resource name in roles and kubectl commands.
    pub fn plural(self) -> &'static str {
        match self {
            Kind::StatefulSet => "statefulsets",
            Kind::Deployment => "deployments",
            Kind::DaemonSet => "daemonsets",
        }
    }
}

/// The result of a search for changes that finished runs left in a cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Swept {
    /// The reverted changes: the run's ID, and a description.
    pub restored: Vec<(String, String)>,
    /// Changes that could not be inspected or reverted, with the reason.
    pub left: Vec<String>,
}

/// The result of a search for drills that have agents in a namespace.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RunningDrills {
    /// The IDs of the runs that were asked to stop, and have no agents any more.
    pub stopped: Vec<String>,
    /// The names of the pods in which agents still run, by the run's ID.
    pub running: BTreeMap<String, Vec<String>>,
    /// Requests to the cluster that failed.
    pub errors: Vec<String>,
}

impl Restore {
    /// Returns the command that reverts the change by hand.
    pub fn by_hand(&self) -> String {
        let Which { kubeconfig, context, namespace } = &self.cluster;
        let mut kubectl = "kubectl".to_string();
        if let Some(path) = kubeconfig {
            kubectl += &format!(" --kubeconfig {}", path.display());
        }
        if let Some(context) = context {
            kubectl += &format!(" --context {context}");
        }
        match &self.what {
            What::Machine(name) => format!(
                "{kubectl} uncordon {name} if its annotation firedrill.held says \"closed\", and \
                 remove the taints that this annotation lists"
            ),
            What::LostZones => format!(
                "{kubectl} get nodes --selector firedrill.run, and remove the taints that their \
                 annotation firedrill.held lists for the run {}",
                self.run
            ),
            What::Pod(name) => format!(
                "{kubectl} --namespace {namespace} edit pod {name}, and remove {DOWN_SUFFIX} from \
                 its images"
            ),
            What::CpuLimit(name) => format!(
                "{kubectl} --namespace {namespace} edit pod {name} --subresource resize, and set \
                 the values of its annotation {CPU_ANNOTATION}"
            ),
            What::Replicas { kind, name } => format!(
                "{kubectl} --namespace {namespace} scale {} {name} --replicas, to as many as its \
                 annotation says",
                kind.plural()
            ),
            What::Version { kind, name, revision } => format!(
                "{kubectl} --namespace {namespace} rollout undo {}/{name}{}",
                kind.plural(),
                revision.map(|number| format!(" --to-revision {number}")).unwrap_or_default()
            ),
        }
    }
}
