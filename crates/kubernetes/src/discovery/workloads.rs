//! The sets of pods that become the groups of a scenario, and the labels that can select them. Pure.

use kube::ResourceExt;
use kube::api::DynamicObject;
use serde_json::{Value, json};

use firedrill_platform::restore_kubernetes::Kind;

/// The values of a label such as `role` that operators give a leader, and those for its followers.
pub(super) const LEADER_ROLES: [&str; 3] = ["primary", "master", "leader"];
pub(super) const FOLLOWER_ROLES: [&str; 3] = ["replica", "standby", "follower"];

/// The pods of one component.
pub(super) enum Workload {
    /// Those of the controller with this name.
    Controller(Kind, String),
    /// Those with this selector, and the specification of a controller for them.
    Pods(String, Value),
}

impl Workload {
    /// These pods, which are alike, and which this selector finds.
    pub fn of_pods(selector: String, pods: &[DynamicObject]) -> Workload {
        let template =
            pods.first().map(|pod| json!({"metadata": pod.metadata, "spec": pod.data["spec"]}));
        Workload::Pods(selector, json!({"replicas": pods.len(), "template": template}))
    }
}

/// The labels that the replicas and the successors of a pod have, too.
pub(super) fn lasting_labels(pod: &DynamicObject) -> impl Iterator<Item = (&String, &String)> {
    pod.labels().iter().filter(|(key, value)| {
        let parts = ["hash", "index", "revision", "generation", "version", "chart", "topology"];
        !parts.iter().any(|part| key.contains(part)) && **value != pod.name_any()
    })
}

/// Whether a label gives a pod one of these roles.
pub(super) fn is_role((key, value): (&str, &str), roles: &[&str]) -> bool {
    key.to_lowercase().ends_with("role") && roles.contains(&value)
}
