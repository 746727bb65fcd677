//! Recognizes the sidecars of service meshes, which redirect a pod's connections themselves. The agent finds others
//! only when it is to intercept calls.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use crate::error::NodeError;
use crate::objects::pod::PodState;

const SIDECARS: [&str; 5] =
    ["istio-proxy", "linkerd-proxy", "consul-dataplane", "kuma-sidecar", "envoy-sidecar"];

/// The addresses from which Istio's ambient mode sends the kubelet's probes.
pub(crate) const AMBIENT_PROBES: [IpAddr; 2] = [
    IpAddr::V4(Ipv4Addr::new(169, 254, 7, 127)),
    IpAddr::V6(Ipv6Addr::new(0xfd16, 0x9254, 0x7127, 0x1337, 0xffff, 0xffff, 0xffff, 0xffff)),
];

/// Why the calls of a pod cannot be intercepted.
pub(crate) fn mesh_sidecar(pod: &PodState) -> Option<NodeError> {
    let sidecar = pod.sidecars.iter().find(|sidecar| SIDECARS.contains(&sidecar.name.as_str()))?;
    Some(NodeError::MeshSidecar(sidecar.name.clone()))
}
