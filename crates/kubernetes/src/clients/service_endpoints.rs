//! Reads from a Service's EndpointSlices to which endpoints it routes.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use tokio::sync::watch;

use crate::clients::forward::Forwards;
use crate::objects::pod::PodState;
use crate::objects::{Endpoint, EndpointSlice};

/// The label of an EndpointSlice whose Service has no address, so that clients resolve the pods.
pub(crate) const HEADLESS_LABEL: &str = "service.kubernetes.io/headless";

/// The state of a pod in a Service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum EndpointStatus {
    Ready,
    /// The pod is being deleted and still serves. kube-proxy routes to it if no pod is ready.
    Terminating,
    NotReady,
}

impl EndpointStatus {
    pub fn of(endpoint: &Endpoint) -> EndpointStatus {
        let conditions = endpoint.conditions.clone().unwrap_or_default();
        // The API defines a missing value as ready.
        match (conditions.ready.unwrap_or(true), conditions.serving, conditions.terminating) {
            (true, ..) => EndpointStatus::Ready,
            (false, Some(true), Some(true)) => EndpointStatus::Terminating,
            (false, ..) => EndpointStatus::NotReady,
        }
    }
}

/// One endpoint of a Service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ServiceEndpoint {
    /// The name and uid of its pod. For an endpoint that is not a pod, both are its address.
    pub pod: String,
    pub uid: String,
    pub address: SocketAddr,
    pub is_routed: bool,
}

/// The endpoints of the workload's Service.
#[derive(Debug, Default)]
pub(crate) struct ServiceEndpoints {
    pub endpoints: Vec<ServiceEndpoint>,
    /// By uid. Each has the state of its pod, which never changes.
    pub forwards: BTreeMap<String, (Forwards, watch::Sender<PodState>)>,
}

/// The endpoints for the Service's port of this name, one for each pod.
pub(crate) fn endpoints<'a>(
    slices: impl IntoIterator<Item = &'a EndpointSlice>,
    port: &str,
) -> Vec<ServiceEndpoint> {
    let mut found: Vec<(ServiceEndpoint, EndpointStatus)> = vec![];
    let mut is_headless = false;
    for slice in slices {
        let mut ports = slice.ports.iter().flatten();
        let number = ports.find(|p| p.name.as_deref().unwrap_or_default() == port);
        let Some(number) = number.and_then(|port| port.port) else { continue };
        is_headless |= slice.metadata.labels.iter().any(|all| all.contains_key(HEADLESS_LABEL));
        found.extend(slice.endpoints.iter().flatten().filter_map(|endpoint| {
            let address = SocketAddr::new(endpoint.addresses.first()?.parse().ok()?, number);
            let target = endpoint.target_ref.clone().unwrap_or_default();
            let [pod, uid] = [target.name, target.uid].map(|t| t.unwrap_or(address.to_string()));
            let status = EndpointStatus::of(endpoint);
            Some((ServiceEndpoint { pod, uid, address, is_routed: false }, status))
        }));
    }
    // A pod with two address families is in two slices.
    found.sort_by_key(|(endpoint, _)| (endpoint.uid.clone(), endpoint.address));
    found.dedup_by_key(|(endpoint, _)| endpoint.uid.clone());
    let has_ready = found.iter().any(|(_, status)| *status == EndpointStatus::Ready);
    let used =
        if has_ready || is_headless { EndpointStatus::Ready } else { EndpointStatus::Terminating };
    let route = |(endpoint, status)| ServiceEndpoint { is_routed: status == used, ..endpoint };
    found.into_iter().map(route).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn slice(port: u16, pod: &str, address: &str, conditions: &Value) -> EndpointSlice {
        let target = json!({"name": pod, "uid": format!("uid-{pod}")});
        let endpoint =
            json!({"addresses": [address], "targetRef": target, "conditions": conditions});
        let ports = json!([{"name": "admin", "port": 1}, {"name": "http", "port": port}]);
        serde_json::from_value(json!({"ports": ports, "endpoints": [endpoint]})).unwrap()
    }

    #[test]
    fn clients_use_ready_endpoints_or_else_terminating_ones() {
        let routed = |slices: &[EndpointSlice]| -> Vec<String> {
            let routed = endpoints(slices, "http").into_iter().filter(|e| e.is_routed);
            routed.map(|endpoint| endpoint.address.to_string()).collect()
        };
        let terminating = json!({"ready": false, "serving": true, "terminating": true});
        let slices = [
            slice(80, "a", "10.0.0.1", &json!({"ready": false})),
            slice(80, "b", "10.0.0.2", &terminating),
            slice(81, "c", "fd00::3", &json!({})),
            slice(81, "c", "10.0.0.3", &json!({})),
        ];
        assert_eq!(routed(&slices), ["10.0.0.3:81"], "a named port has a number for each pod");
        assert_eq!(routed(&slices[..2]), ["10.0.0.2:80"]);
        assert_eq!(routed(&slices[..1]), [""; 0]);
    }
}
