//! Recognizes the sidecars of service meshes, which redirect a pod's connections themselves. The agent finds others
//! only when it is to intercept calls.

use crate::error::NodeError;
use crate::objects::pod::PodState;

const SIDECARS: [&str; 5] =
    ["istio-proxy", "linkerd-proxy", "consul-dataplane", "kuma-sidecar", "envoy-sidecar"];

/// Why the calls of a pod cannot be intercepted.
pub(crate) fn mesh_sidecar(pod: &PodState) -> Option<NodeError> {
    let sidecar = pod.sidecars.iter().find(|sidecar| SIDECARS.contains(&sidecar.name.as_str()))?;
    Some(NodeError::MeshSidecar(sidecar.name.clone()))
}
