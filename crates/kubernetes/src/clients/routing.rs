//! Decides which nodes clients use, as the cluster's Services would route them.
//!
//! Invariant: clients use a node that a Service selects only while the Service routes to its pod. They use any other
//! node only while its pod is ready; if endpoints cannot be watched, this applies to all nodes.
//!
//! This is kube-proxy's rule, applied to the EndpointSlices. So a drill measures the outage that users see, and not how
//! long an old address still answers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{OnceCell, watch};

use crate::clients::forward::Forwards;
use crate::clients::node_services::ServiceTraffic;
use crate::clients::notices::ClientNotices;
use crate::clients::ports::PortNumbers;
use crate::clients::relay_state::Relays;
use crate::clients::service_endpoints::{EndpointStatus, HEADLESS_LABEL, ServiceEndpoints};
use crate::objects::pod::PodState;
use crate::objects::{Endpoint, EndpointSlice};
use firedrill_record::inventory::NodeId;

/// The label that names an EndpointSlice's Service.
pub(crate) const SERVICE_LABEL: &str = "kubernetes.io/service-name";
/// The relevant parts of an EndpointSlice.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Slice {
    pub service: String,
    headless: bool,
    /// The ports of the pods to which the Service forwards.
    ports: Vec<u16>,
    /// By pod uid.
    pods: BTreeMap<String, EndpointStatus>,
}

impl Slice {
    pub fn new(slice: &EndpointSlice) -> Slice {
        let label = |name: &str| slice.metadata.labels.as_ref()?.get(name).cloned();
        let pod = |endpoint: &Endpoint| {
            Some((endpoint.target_ref.as_ref()?.uid.clone()?, EndpointStatus::of(endpoint)))
        };
        Slice {
            service: label(SERVICE_LABEL).unwrap_or_default(),
            headless: label(HEADLESS_LABEL).is_some(),
            ports: slice.ports.iter().flatten().filter_map(|port| port.port).collect(),
            pods: slice.endpoints.iter().flatten().filter_map(pod).collect(),
        }
    }

    pub fn has_ready(&self, uid: &str) -> bool {
        self.pods.get(uid) == Some(&EndpointStatus::Ready)
    }
}

/// Where the cluster routes clients.
#[derive(Debug, Default)]
pub(crate) struct Routing {
    routes: Mutex<Routes>,
    /// The warning that no Service forwards to a port of the nodes.
    pub warning: OnceLock<()>,
    /// The selected pods that have had an address, by uid.
    pub candidates: Mutex<BTreeMap<String, Candidate>>,
    /// The endpoints of the Service that the scenario names.
    pub service: Mutex<ServiceEndpoints>,
    /// The pods through which clients reach the address of that Service.
    pub relays: Relays,
    /// The Services of the nodes, if the drill has link faults.
    pub traffic: OnceCell<ServiceTraffic>,
    pub notices: ClientNotices,
}

/// A pod that may be a backend.
#[derive(Debug)]
pub(crate) struct Candidate {
    /// The last known state.
    pub state: PodState,
    /// The current state, for the forwarded connections. It has no uid after the pod is gone.
    pub current: watch::Sender<PodState>,
    pub ports: PortNumbers,
    pub forwards: Option<Forwards>,
}

impl Candidate {
    pub fn is_gone(&self) -> bool {
        self.current.borrow().uid.is_empty()
    }
}

#[derive(Debug, Default)]
struct Routes {
    /// Pods that Services select, by uid, and whether clients are routed to them.
    pods: BTreeMap<String, bool>,
    /// Like `pods`, for the Services that forward to a port of the nodes.
    serving: BTreeMap<String, bool>,
    /// Whether such a Service has listed a selected pod. Then its endpoints are the only backends.
    has_service: bool,
    /// Nodes that a Service selects.
    selected: BTreeSet<NodeId>,
    /// The pod of each node that clients used last. Before the first one, the drill itself waits for the node.
    used: BTreeMap<NodeId, String>,
}

impl Routes {
    fn routes_to(&self, pod: &PodState, node: Option<&NodeId>) -> bool {
        // A Service that selects nodes will also select the pods that are added next to them.
        let is_selected =
            node.map_or(!self.selected.is_empty(), |node| self.selected.contains(node));
        self.pods.get(&pod.uid).copied().unwrap_or(pod.ready && !pod.terminating && !is_selected)
    }
}

/// Where clients of a node connect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Route {
    /// To its current pod.
    Current,
    /// To the same address as before.
    Previous,
    Withdrawn,
}

/// Returns the pods in these slices, by uid, and whether clients are routed to them.
fn routed_pods<'a>(slices: impl Iterator<Item = &'a Slice> + Clone) -> BTreeMap<String, bool> {
    let ready = |slice: &&Slice| slice.pods.values().any(|pod| *pod == EndpointStatus::Ready);
    let ready: BTreeSet<&str> =
        slices.clone().filter(ready).map(|slice| slice.service.as_str()).collect();
    let routes_of_kind = |headless: bool| {
        let mut pods = BTreeMap::new();
        for slice in slices.clone().filter(|slice| slice.headless == headless) {
            let terminating = !headless && !ready.contains(slice.service.as_str());
            for (uid, status) in &slice.pods {
                let used = *status == EndpointStatus::Ready
                    || *status == EndpointStatus::Terminating && terminating;
                *pods.entry(uid.clone()).or_insert(true) &= used;
            }
        }
        pods
    };
    // If a pod belongs to both kinds, the other Service decides: the headless one is for peers, which find the
    // pod before it is ready.
    let mut pods = routes_of_kind(true);
    pods.extend(routes_of_kind(false));
    pods
}

impl Routing {
    fn routes(&self) -> MutexGuard<'_, Routes> {
        self.routes.lock()
    }

    /// Replaces the state with that of all current slices. `ports`: those of the nodes.
    pub fn update<'a>(&self, slices: impl Iterator<Item = &'a Slice> + Clone, ports: &[u16]) {
        let serves = |slice: &&Slice| {
            slice.ports.is_empty() || slice.ports.iter().any(|port| ports.contains(port))
        };
        let mut routes = self.routes();
        routes.serving = routed_pods(slices.clone().filter(serves));
        routes.pods = routed_pods(slices);
    }

    /// Notes the selected pods, by uid. Returns whether Services list some of them, but none forwards to a port of the
    /// nodes.
    pub fn record_pods<'a>(&self, mut uids: impl Iterator<Item = &'a String> + Clone) -> bool {
        let routes = &mut *self.routes();
        routes.has_service |= uids.clone().any(|uid| routes.serving.contains_key(uid));
        !routes.has_service && uids.any(|uid| routes.pods.contains_key(uid))
    }

    /// Call this when slices cannot be watched any more.
    pub fn forget(&self) {
        let mut routes = self.routes();
        *routes = Routes { used: std::mem::take(&mut routes.used), ..Routes::default() };
    }

    /// Whether a Service lists the pod, ready or not.
    pub fn is_listed(&self, uid: &str) -> bool {
        self.routes().pods.contains_key(uid)
    }

    /// Whether new connections go to a pod. `node` is the node that it is, if any.
    pub fn routes_to(&self, pod: &PodState, node: Option<&NodeId>) -> bool {
        let routes = self.routes();
        if routes.has_service {
            routes.serving.get(&pod.uid) == Some(&true)
        } else {
            routes.routes_to(pod, node)
        }
    }

    /// Decides where clients of a node connect, given its current pod.
    pub fn route(&self, node: &NodeId, current: &PodState) -> Route {
        let routes = &mut *self.routes();
        if routes.pods.contains_key(&current.uid) {
            routes.selected.insert(node.clone());
        }
        if !current.uid.is_empty() && routes.routes_to(current, Some(node)) {
            routes.used.insert(node.clone(), current.uid.clone());
            return Route::Current;
        }
        match routes.used.get(node) {
            Some(before) if *before != current.uid && routes.pods.get(before) == Some(&true) => {
                Route::Previous
            }
            Some(_) => Route::Withdrawn,
            None => Route::Previous,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn state(uid: &str, ready: bool) -> PodState {
        PodState { uid: uid.into(), ready, ..PodState::default() }
    }

    /// A slice of this Service. The name `headless` makes it a headless one.
    fn slice(service: &str, endpoints: &[(&str, Value)]) -> Slice {
        let endpoint = |(uid, conditions): &(&str, Value)| json!({"addresses": ["10.0.0.1"], "targetRef": {"uid": uid}, "conditions": conditions});
        let mut labels = json!({SERVICE_LABEL: service});
        if service == "headless" {
            labels[HEADLESS_LABEL] = json!("");
        }
        let endpoints: Vec<Value> = endpoints.iter().map(endpoint).collect();
        let slice = json!({"metadata": {"labels": labels}, "endpoints": endpoints});
        Slice::new(&serde_json::from_value(slice).unwrap())
    }

    #[test]
    fn only_the_service_of_the_port_decides_on_backends() {
        let routing = Routing::default();
        let with_port =
            |port, pods: &[(&str, Value)]| Slice { ports: vec![port], ..slice("web", pods) };
        let metrics = with_port(9090, &[("active", Value::Null), ("standby", Value::Null)]);
        let uids = ["active", "standby"].map(String::from);
        routing.update([metrics.clone()].iter(), &[8080]);
        assert!(routing.record_pods(uids.iter()), "no Service forwards to the port");
        for (web, expected) in
            [(&[("active", Value::Null)][..], [true, false]), (&[], [false, false])]
        {
            routing.update([metrics.clone(), with_port(8080, web)].iter(), &[8080]);
            assert!(!routing.record_pods(uids.iter()));
            assert_eq!(
                uids.each_ref().map(|uid| routing.routes_to(&state(uid, true), None)),
                expected
            );
        }
    }

    #[test]
    fn clients_follow_ready_endpoints() {
        let routing = Routing::default();
        let node = NodeId::new("web-1");
        let route = |uid: &str, ready| routing.route(&node, &state(uid, ready));
        let [ready, not_ready] = [true, false].map(|ready| json!({"ready": ready}));
        let terminating = json!({"ready": false, "serving": true, "terminating": true});
        let web =
            |endpoints: &[(&str, Value)]| routing.update([slice("web", endpoints)].iter(), &[]);

        assert_eq!(route("a", false), Route::Previous, "the drill waits for it");
        assert_eq!(route("a", true), Route::Current, "no Service selects it");
        web(&[("a", not_ready.clone())]);
        assert_eq!(route("a", true), Route::Withdrawn);
        web(&[("a", Value::Null)]);
        assert_eq!(route("a", false), Route::Current, "absent means ready");
        // The only ready pod is being deleted. It serves until it ends or another one is ready.
        web(&[("a", terminating.clone()), ("b", not_ready.clone())]);
        assert_eq!(route("b", false), Route::Previous);
        web(&[("a", terminating.clone()), ("other", ready.clone())]);
        assert_eq!(route("b", true), Route::Withdrawn);
        web(&[("a", terminating.clone()), ("b", ready.clone())]);
        assert_eq!(route("b", true), Route::Current);
        web(&[]);
        assert_eq!(route("c", true), Route::Withdrawn, "not an endpoint yet");
        assert_eq!(route("", false), Route::Withdrawn, "it has no pod");

        let both = [slice("headless", &[("c", ready)]), slice("web", &[("c", not_ready)])];
        routing.update(both.iter(), &[]);
        assert_eq!(route("c", false), Route::Withdrawn, "its peers may find it, and clients not");
        routing.update(both[..1].iter(), &[]);
        assert_eq!(route("c", false), Route::Current);
        routing.update([slice("headless", &[("c", terminating)])].iter(), &[]);
        assert_eq!(route("c", false), Route::Withdrawn);
        routing.forget();
        assert_eq!([route("c", true), route("c", false)], [Route::Current, Route::Withdrawn]);
    }
}
