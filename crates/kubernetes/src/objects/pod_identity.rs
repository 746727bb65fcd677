//! What a pod's metadata says about it: its labels, its Deployment, and whether it is firedrill's own.

use crate::objects::Pod;

/// The file in which a pod finds its own namespace.
const NAMESPACE_FILE: &str = "/var/run/secrets/kubernetes.io/serviceaccount/namespace";

pub(crate) fn label(pod: &Pod, name: &str) -> Option<String> {
    pod.metadata.labels.as_ref()?.get(name).cloned()
}

/// The name of the Deployment that a pod belongs to: that of its ReplicaSet, without the hash of the pod template.
pub(crate) fn deployment(pod: &Pod) -> Option<String> {
    let hash = label(pod, "pod-template-hash")?;
    let owners = pod.metadata.owner_references.iter().flatten();
    let set = owners.into_iter().find(|owner| owner.kind == "ReplicaSet")?;
    Some(set.name.strip_suffix(&format!("-{hash}")).unwrap_or(&set.name).to_string())
}

/// The name of the pod that firedrill runs in, if that is in this namespace.
pub(crate) fn runner_pod_name(namespace: &str) -> Option<String> {
    let runner_namespace = std::fs::read_to_string(NAMESPACE_FILE).ok()?;
    if runner_namespace.trim() != namespace {
        return None;
    }
    std::env::var("HOSTNAME").ok()
}

/// Whether the pod is firedrill's own, or was created by firedrill.
pub(crate) fn is_firedrill_pod(pod: &Pod, runner_pod: Option<&str>) -> bool {
    let named = pod.metadata.name.as_deref();
    label(pod, firedrill_agent::control::RUN_LABEL).is_some()
        || named.is_some() && named == runner_pod
}
