//! Decides which nodes clients use, as the cluster's Services would route them.
//!
//! Invariant: clients use a node that a Service selects only while the Service routes to its pod. They use any other
//! node only while its pod is ready; if endpoints cannot be watched, this applies to all nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use tokio::sync::watch;

use super::forward::Forwards;
use super::objects::{Endpoint, EndpointSlice};
use super::pod::State;
use firedrill_check::inventory::NodeId;

/// The label that names an EndpointSlice's Service.
const SERVICE: &str = "kubernetes.io/service-name";
/// The label of an EndpointSlice whose Service has no address, so that clients resolve the pods.
const HEADLESS: &str = "service.kubernetes.io/headless";

/// The relevant parts of an EndpointSlice.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Slice {
    pub service: String,
    headless: bool,
    /// The ports of the pods to which the Service forwards.
    ports: Vec<u16>,
    /// By pod uid.
    pods: BTreeMap<String, Standing>,
}

/// The state of a pod in a Service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Standing {
    Ready,
    /// The pod is being deleted and still serves. kube-proxy routes to it if no pod is ready.
    Ending,
    NotReady,
}

impl Slice {
    pub fn of(slice: &EndpointSlice) -> Slice {
        let label = |name: &str| slice.metadata.labels.as_ref()?.get(name).cloned();
        let pod = |endpoint: &Endpoint| {
            let conditions = endpoint.conditions.clone().unwrap_or_default();
            // The API defines a missing value as ready.
            let standing = match conditions.ready.unwrap_or(true) {
                true => Standing::Ready,
                false
                    if conditions.serving == Some(true) && conditions.terminating == Some(true) =>
                {
                    Standing::Ending
                }
                false => Standing::NotReady,
            };
            Some((endpoint.target_ref.as_ref()?.uid.clone()?, standing))
        };
        Slice {
            service: label(SERVICE).unwrap_or_default(),
            headless: label(HEADLESS).is_some(),
            ports: slice.ports.iter().flatten().filter_map(|port| port.port).collect(),
            pods: slice.endpoints.iter().flatten().filter_map(pod).collect(),
        }
    }

    pub fn has_ready(&self, uid: &str) -> bool {
        self.pods.get(uid) == Some(&Standing::Ready)
    }
}

/// Where the cluster routes clients.
#[derive(Debug, Default)]
pub(super) struct Reach {
    known: Mutex<Known>,
    /// The warning that no Service forwards to a port of the nodes.
    pub warning: OnceLock<()>,
    /// The selected pods that have had an address, by uid.
    pub candidates: Mutex<BTreeMap<String, Candidate>>,
}

/// A pod that may be a backend.
#[derive(Debug)]
pub(super) struct Candidate {
    /// The last known state.
    pub state: State,
    /// The current state, for the forwarded connections. It has no uid after the pod is gone.
    pub current: watch::Sender<State>,
    pub forwards: Option<Forwards>,
}

impl Candidate {
    pub fn is_gone(&self) -> bool {
        self.current.borrow().uid.is_empty()
    }
}

#[derive(Debug, Default)]
struct Known {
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

impl Known {
    fn routes_to(&self, pod: &State, node: Option<&NodeId>) -> bool {
        // A Service that selects nodes will also select the pods that are added next to them.
        let is_selected =
            node.map_or(!self.selected.is_empty(), |node| self.selected.contains(node));
        self.pods.get(&pod.uid).copied().unwrap_or(pod.ready && !pod.leaving && !is_selected)
    }
}

/// Where clients of a node connect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Way {
    /// To its current pod.
    There,
    /// To the same address as before.
    AsBefore,
    Nowhere,
}

/// Returns the pods in these slices, by uid, and whether clients are routed to them.
fn routes<'a>(slices: impl Iterator<Item = &'a Slice> + Clone) -> BTreeMap<String, bool> {
    let ready = |slice: &&Slice| slice.pods.values().any(|pod| *pod == Standing::Ready);
    let ready: BTreeSet<&str> =
        slices.clone().filter(ready).map(|slice| slice.service.as_str()).collect();
    let of = |headless: bool| {
        let mut pods = BTreeMap::new();
        for slice in slices.clone().filter(|slice| slice.headless == headless) {
            let ending = !headless && !ready.contains(slice.service.as_str());
            for (uid, standing) in &slice.pods {
                let used = *standing == Standing::Ready || *standing == Standing::Ending && ending;
                *pods.entry(uid.clone()).or_insert(true) &= used;
            }
        }
        pods
    };
    // If a pod belongs to both kinds, the other Service decides: the headless one is for peers, which find the
    // pod before it is ready.
    let mut pods = of(true);
    pods.extend(of(false));
    pods
}

impl Reach {
    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces the state with that of all current slices. `ports`: those of the nodes.
    pub fn update<'a>(&self, slices: impl Iterator<Item = &'a Slice> + Clone, ports: &[u16]) {
        let serves = |slice: &&Slice| {
            slice.ports.is_empty() || slice.ports.iter().any(|port| ports.contains(port))
        };
        let mut known = self.known();
        (known.serving, known.pods) = (routes(slices.clone().filter(serves)), routes(slices));
    }

    /// Notes the selected pods, by uid. Returns whether Services list some of them, but none forwards to a port of the
    /// nodes.
    pub fn note_pods<'a>(&self, mut uids: impl Iterator<Item = &'a String> + Clone) -> bool {
        let known = &mut *self.known();
        known.has_service |= uids.clone().any(|uid| known.serving.contains_key(uid));
        !known.has_service && uids.any(|uid| known.pods.contains_key(uid))
    }

    /// Call this when slices cannot be watched any more.
    pub fn forget(&self) {
        let mut known = self.known();
        *known = Known { used: std::mem::take(&mut known.used), ..Known::default() };
    }

    /// Whether a Service lists the pod, ready or not.
    pub fn is_listed(&self, uid: &str) -> bool {
        self.known().pods.contains_key(uid)
    }

    /// Whether new connections go to a pod. `node` is the node that it is, if any.
    pub fn routes_to(&self, pod: &State, node: Option<&NodeId>) -> bool {
        let known = self.known();
        match known.has_service {
            true => known.serving.get(&pod.uid) == Some(&true),
            false => known.routes_to(pod, node),
        }
    }

    /// Decides where clients of a node connect, given its current pod.
    pub fn way(&self, node: &NodeId, now: &State) -> Way {
        let known = &mut *self.known();
        if known.pods.contains_key(&now.uid) {
            known.selected.insert(node.clone());
        }
        if !now.uid.is_empty() && known.routes_to(now, Some(node)) {
            known.used.insert(node.clone(), now.uid.clone());
            return Way::There;
        }
        match known.used.get(node) {
            Some(before) if *before != now.uid && known.pods.get(before) == Some(&true) => {
                Way::AsBefore
            }
            Some(_) => Way::Nowhere,
            None => Way::AsBefore,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn state(uid: &str, ready: bool) -> State {
        State { uid: uid.into(), ready, ..State::default() }
    }

    /// A slice of this Service. The name `headless` makes it a headless one.
    fn slice(service: &str, endpoints: &[(&str, Value)]) -> Slice {
        let endpoint = |(uid, conditions): &(&str, Value)| json!({"addresses": ["10.0.0.1"], "targetRef": {"uid": uid}, "conditions": conditions});
        let mut labels = json!({SERVICE: service});
        if service == "headless" {
            labels[HEADLESS] = json!("");
        }
        let endpoints: Vec<Value> = endpoints.iter().map(endpoint).collect();
        let slice = json!({"metadata": {"labels": labels}, "endpoints": endpoints});
        Slice::of(&serde_json::from_value(slice).unwrap())
    }

    #[test]
    fn only_the_service_of_the_port_decides_on_backends() {
        let reach = Reach::default();
        let with_port =
            |port, pods: &[(&str, Value)]| Slice { ports: vec![port], ..slice("web", pods) };
        let metrics = with_port(9090, &[("active", Value::Null), ("standby", Value::Null)]);
        let uids = ["active", "standby"].map(String::from);
        reach.update([metrics.clone()].iter(), &[8080]);
        assert!(reach.note_pods(uids.iter()), "no Service forwards to the port");
        for (web, expected) in
            [(&[("active", Value::Null)][..], [true, false]), (&[], [false, false])]
        {
            reach.update([metrics.clone(), with_port(8080, web)].iter(), &[8080]);
            assert!(!reach.note_pods(uids.iter()));
            assert_eq!(
                uids.each_ref().map(|uid| reach.routes_to(&state(uid, true), None)),
                expected
            );
        }
    }

    #[test]
    fn clients_follow_ready_endpoints() {
        let (reach, node) = (Reach::default(), NodeId::new("web-1"));
        let way = |uid: &str, ready| reach.way(&node, &state(uid, ready));
        let [ready, not] = [true, false].map(|ready| json!({"ready": ready}));
        let ending = json!({"ready": false, "serving": true, "terminating": true});
        let web = |endpoints: &[(&str, Value)]| reach.update([slice("web", endpoints)].iter(), &[]);

        assert_eq!(way("a", false), Way::AsBefore, "the drill waits for it");
        assert_eq!(way("a", true), Way::There, "no Service selects it");
        web(&[("a", not.clone())]);
        assert_eq!(way("a", true), Way::Nowhere);
        web(&[("a", Value::Null)]);
        assert_eq!(way("a", false), Way::There, "absent means ready");
        // The only ready pod is being deleted. It serves until it ends or another one is ready.
        web(&[("a", ending.clone()), ("b", not.clone())]);
        assert_eq!(way("b", false), Way::AsBefore);
        web(&[("a", ending.clone()), ("other", ready.clone())]);
        assert_eq!(way("b", true), Way::Nowhere);
        web(&[("a", ending.clone()), ("b", ready.clone())]);
        assert_eq!(way("b", true), Way::There);
        web(&[]);
        assert_eq!(way("c", true), Way::Nowhere, "not an endpoint yet");
        assert_eq!(way("", false), Way::Nowhere, "it has no pod");

        let both = [slice("headless", &[("c", ready)]), slice("web", &[("c", not)])];
        reach.update(both.iter(), &[]);
        assert_eq!(way("c", false), Way::Nowhere, "its peers may find it, and clients not");
        reach.update(both[..1].iter(), &[]);
        assert_eq!(way("c", false), Way::There);
        reach.update([slice("headless", &[("c", ending)])].iter(), &[]);
        assert_eq!(way("c", false), Way::Nowhere);
        reach.forget();
        assert_eq!([way("c", true), way("c", false)], [Way::There, Way::Nowhere]);
    }
}
