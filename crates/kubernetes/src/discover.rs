//! Finds the pods that are the nodes, and determines their names and zones.

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use kube::api::ListParams;
use kube::core::Selector;

use super::chosen::{Chosen, Pods};
use super::cluster::{Cluster, is_forbidden, words};
use super::objects::{Node, Pod};
use super::pod::{State, is_over, stuck};
use super::rights;
use super::zones::{self, Labels, Machines};
use firedrill_check::inventory::NodeId;
use firedrill_target::Refused;

/// The maximum number of objects in one response.
const PAGE: u32 = 500;
/// The zone of a node without any zone information.
const ZONE: &str = "default";
/// The standard zone label of machines. It is also used if the nodes have another zone label.
const TOPOLOGY: &str = "topology.kubernetes.io/zone";
/// The cluster's own namespace, which firedrill never drills.
const SYSTEM: &str = "kube-system";

/// The file in which a pod finds its own namespace.
const OWN_NAMESPACE: &str = "/var/run/secrets/kubernetes.io/serviceaccount/namespace";

/// The name of the role that only allows finding the nodes.
const DISCOVERY: &str = "firedrill-discovery";

/// A pod that is a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Found {
    pub node: NodeId,
    pub zone: String,
    /// Whether a replacement of the pod has another name.
    pub passing: bool,
    /// Why the pod cannot start, and its age. `None` if it can.
    pub stuck: Option<(String, Duration)>,
    pub state: State,
}

/// The current nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Discovered {
    /// Sorted by name.
    pub nodes: Vec<Found>,
    /// The zones of machines, if they were needed.
    pub machines: Option<Machines>,
    /// A label selector that matches all nodes and their replacements. Empty if it has to match all pods of the
    /// namespace.
    pub selector: String,
    /// Why a rollout would not replace the pods, if so.
    pub unmoved: Option<&'static str>,
    /// Pods that match but are not nodes, because they have ended or are being deleted.
    pub over: Vec<String>,
}

/// Finds the nodes with one list of pods. Also lists the machines if a node's zone is otherwise unknown, or if a
/// fault cordons a whole zone (`closing`).
pub(super) async fn find(
    cluster: &Cluster,
    which: &Pods,
    closing: bool,
) -> Result<Discovered, Refused> {
    let namespace = cluster.namespace();
    if namespace == SYSTEM {
        let why = format!("namespace {SYSTEM} runs the cluster itself, and is never drilled");
        return Err(Refused::because(why));
    }
    let lacking = |what: &str, e: &kube::Error| lacks(which, namespace, what, e);
    let (selector, unmoved) =
        selector(cluster, &which.chosen).await.map_err(|(what, e)| lacking(&what, &e))?;
    let own = own_pod(namespace);
    let pods = listed(cluster, &selector, |pod| {
        !is_ours(pod, own.as_deref()) && is_chosen(&which.chosen, pod)
    });
    let pods = pods.await.map_err(|e| lacking("its pods", &e))?;
    let (over, pods): (Vec<Pod>, Vec<Pod>) = pods.into_iter().partition(is_over);
    let over = over.into_iter().filter_map(|pod| pod.metadata.name).collect();
    if let Some(why) = absent(&which.chosen, &pods, namespace, own.as_deref()) {
        return Err(Refused::because(why));
    }
    let named = named(&pods, &which.chosen);
    let unplaced = |(name, pod): &(String, &Pod)| {
        !which.zones.contains_key(name) && label(pod, &which.zone_label).is_none()
    };
    let listed = match closing || named.iter().any(unplaced) {
        true => {
            let listed = cluster.machines().list(&ListParams::default()).await;
            Some(listed.map_err(|e| lacking("the zones of machines", &e))?.items)
        }
        false => None,
    };
    let labels = |by: &[&str]| labels_of(listed.as_deref().unwrap_or_default(), by);
    let nodes = places(which, named, &labels(&[&which.zone_label]))?;
    let stand = nodes.iter().map(|found| (found.state.machine.as_str(), found.zone.as_str()));
    let machines = zones::of_machines(&labels(&[&which.zone_label, TOPOLOGY]), stand);
    let machines = listed.is_some().then_some(machines);
    Ok(Discovered { nodes, machines, selector, unmoved, over })
}

/// The nodes with their zones.
fn places(
    which: &Pods,
    named: Vec<(String, &Pod)>,
    labels: &Labels,
) -> Result<Vec<Found>, Refused> {
    if let Some(unknown) = which.zones.keys().find(|zoned| !named.iter().any(|n| n.0 == **zoned)) {
        let nodes: Vec<&str> = named.iter().map(|(name, _)| name.as_str()).collect();
        let nodes = nodes.join(", ");
        return Err(Refused::because(format!("`zones`: {unknown} is none of the nodes: {nodes}")));
    }
    let found = named.into_iter().map(|(name, pod)| {
        if which.container_of(pod).is_none() {
            let wanted = which.container.as_deref().unwrap_or_default();
            return Err(Refused::because(format!("pod {name} has no container `{wanted}`")));
        }
        let state = which.state(pod);
        let of_machine = || labels.get(&state.machine).cloned().flatten();
        let zone = which.zones.get(&name).cloned();
        let zone = zone.or_else(|| label(pod, &which.zone_label)).or_else(of_machine);
        let zone = zone.unwrap_or_else(|| ZONE.into());
        let stuck = stuck(pod).map(|why| (why, age(pod)));
        let passing = deployment(pod).is_some();
        Ok(Found { node: NodeId::new(name), zone, passing, stuck, state })
    });
    found.collect()
}

fn age(pod: &Pod) -> Duration {
    let made = pod.metadata.creation_timestamp.as_ref();
    let age = made.map(|made| Timestamp::now().duration_since(made.0));
    age.and_then(|age| Duration::try_from(age).ok()).unwrap_or_default()
}

/// The label selector of the chosen pods, and why a rollout would not replace them, if so. Reads both from the
/// controller. An error has the controller's name and the cause.
async fn selector(
    cluster: &Cluster,
    chosen: &Chosen,
) -> Result<(String, Option<&'static str>), (String, kube::Error)> {
    let (selector, unmoved) = match chosen {
        Chosen::Selector(selector) => return Ok((selector.clone(), None)),
        Chosen::Names(_) => return Ok((String::new(), None)),
        Chosen::StatefulSet(name) => {
            let found = cluster.stateful_sets().get(name).await;
            let spec = found.map_err(|e| (format!("StatefulSet {name}"), e))?.spec;
            let by_hand =
                spec.as_ref().and_then(|spec| spec.update_strategy.as_ref()?.type_.clone());
            let unmoved = (by_hand.as_deref() == Some("OnDelete"))
                .then_some("its StatefulSet makes pods anew only once they are deleted (OnDelete)");
            (spec.map(|spec| spec.selector), unmoved)
        }
        Chosen::Deployment(name) => {
            let found = cluster.deployments().get(name).await;
            let spec = found.map_err(|e| (format!("Deployment {name}"), e))?.spec;
            let paused = spec.as_ref().is_some_and(|spec| spec.paused == Some(true));
            let unmoved =
                paused.then_some("its Deployment is paused: `kubectl rollout resume` it first");
            (spec.map(|spec| spec.selector), unmoved)
        }
    };
    // The API server accepts only valid selectors.
    let selector = Selector::try_from(selector.unwrap_or_default()).unwrap_or_default();
    Ok((selector.to_string(), unmoved))
}

pub(super) async fn listed(
    cluster: &Cluster,
    selector: &str,
    wanted: impl Fn(&Pod) -> bool,
) -> Result<Vec<Pod>, kube::Error> {
    let (pods, mut all) = (cluster.pods(), vec![]);
    let mut params = ListParams::default().labels(selector).limit(PAGE);
    loop {
        let page = pods.list(&params).await?;
        all.extend(page.items.into_iter().filter(&wanted));
        match page.metadata.continue_.filter(|token| !token.is_empty()) {
            Some(token) => params.continue_token = Some(token),
            None => return Ok(all),
        }
    }
}

/// The name of the pod that firedrill runs in, if that is in this namespace.
pub(super) fn own_pod(namespace: &str) -> Option<String> {
    let own = std::fs::read_to_string(OWN_NAMESPACE).ok()?;
    if own.trim() != namespace {
        return None;
    }
    std::env::var("HOSTNAME").ok()
}

/// Whether the pod is firedrill's own, or was created by firedrill.
fn is_ours(pod: &Pod, own: Option<&str>) -> bool {
    let named = pod.metadata.name.as_deref();
    label(pod, firedrill_agent::control::RUN_LABEL).is_some() || named.is_some() && named == own
}

/// Whether a pod belongs to the drilled workload. Always false if the scenario lists its pods by name.
pub(super) fn is_member(chosen: &Chosen, pod: &Pod) -> bool {
    let own = own_pod(pod.metadata.namespace.as_deref().unwrap_or_default());
    let by_name = matches!(chosen, Chosen::Names(_));
    !by_name && is_chosen(chosen, pod) && !is_ours(pod, own.as_deref())
}

fn is_chosen(chosen: &Chosen, pod: &Pod) -> bool {
    match chosen {
        Chosen::Selector(_) => true,
        Chosen::StatefulSet(name) => {
            let mut owners = pod.metadata.owner_references.iter().flatten();
            owners.any(|owner| owner.kind == "StatefulSet" && owner.name == *name)
        }
        Chosen::Deployment(name) => deployment(pod).as_ref() == Some(name),
        Chosen::Names(names) => pod.metadata.name.as_ref().is_some_and(|n| names.contains(n)),
    }
}

/// An error message if the chosen pods do not exist.
fn absent(chosen: &Chosen, found: &[Pod], namespace: &str, own: Option<&str>) -> Option<String> {
    if let Chosen::Names(names) = chosen {
        let is = |name: &String| found.iter().any(|pod| pod.metadata.name.as_ref() == Some(name));
        let missing = names.iter().find(|name| !is(name))?;
        return Some(match own == Some(missing) {
            true => format!("pod {missing} is the one that firedrill runs in: it is never drilled"),
            false => format!("no pod of namespace {namespace} that lives is called `{missing}`"),
        });
    }
    let what = match chosen {
        Chosen::Selector(selector) => format!("has the labels `{selector}`"),
        Chosen::StatefulSet(name) => format!("belongs to StatefulSet {name}"),
        Chosen::Deployment(name) => format!("belongs to Deployment {name}"),
        Chosen::Names(_) => return None,
    };
    found.is_empty().then(|| format!("no pod in namespace {namespace} {what}"))
}

/// The zone label of each machine: the first of these labels that it has.
fn labels_of(machines: &[Node], by: &[&str]) -> Labels {
    let label = |of: &Node| by.iter().find_map(|by| of.metadata.labels.as_ref()?.get(*by).cloned());
    machines.iter().filter_map(|of| Some((of.metadata.name.clone()?, label(of)))).collect()
}

/// The error if an object cannot be found. For a missing permission it includes the necessary role.
fn lacks(which: &Pods, namespace: &str, what: &str, e: &kube::Error) -> Refused {
    let why = format!("{what}: {}", words(e));
    if !is_forbidden(e) {
        return Refused::because(why);
    }
    let zones = what.contains("zones");
    let otherwise = match zones {
        true => "label the pods with their zones (`zone_label`), name them in `zones`, or ",
        false => "",
    };
    let roles = rights::roles(&rights::discovery(&which.chosen, zones), DISCOVERY, namespace);
    Refused::for_want(why, format!("{otherwise}add what finds the nodes:\n{roles}"))
}

pub(super) fn label(pod: &Pod, name: &str) -> Option<String> {
    pod.metadata.labels.as_ref()?.get(name).cloned()
}

/// The nodes with their names, sorted by name. A node has the name of its pod, unless it belongs to a Deployment:
/// those pods get new names, so the node has the Deployment's name and a number. Pods that the scenario lists by name
/// keep their names.
fn named<'a>(pods: &'a [Pod], chosen: &Chosen) -> Vec<(String, &'a Pod)> {
    let by_name = matches!(chosen, Chosen::Names(_));
    let mut counts: BTreeMap<String, u32> = BTreeMap::new();
    let name = |pod: &Pod| pod.metadata.name.clone().unwrap_or_default();
    let mut sorted: Vec<&Pod> = pods.iter().collect();
    sorted.sort_by_key(|pod| name(pod));
    let mut named: Vec<(String, &Pod)> = sorted
        .into_iter()
        .map(|pod| match deployment(pod).filter(|_| !by_name) {
            Some(deployment) => {
                let count = counts.entry(deployment.clone()).or_default();
                *count += 1;
                (format!("{deployment}-{count}"), pod)
            }
            None => (name(pod), pod),
        })
        .collect();
    named.sort_by(|(a, _), (b, _)| a.cmp(b));
    named
}

/// The name of the Deployment that a pod belongs to: that of its ReplicaSet, without the hash of the pod template.
pub(super) fn deployment(pod: &Pod) -> Option<String> {
    let hash = label(pod, "pod-template-hash")?;
    let owners = pod.metadata.owner_references.iter().flatten();
    let set = owners.into_iter().find(|owner| owner.kind == "ReplicaSet")?;
    Some(set.name.strip_suffix(&format!("-{hash}")).unwrap_or(&set.name).to_string())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pod(name: &str, owner: Option<(&str, &str)>) -> Pod {
        let owner = owner.map(|(kind, name)| {
            json!([{"apiVersion": "apps/v1", "kind": kind, "name": name, "uid": "u", "controller": true}])
        });
        serde_json::from_value(json!({"metadata": {
            "name": name, "ownerReferences": owner.unwrap_or(json!([])), "labels": {"pod-template-hash": "7d9f"},
        }}))
        .unwrap()
    }

    #[test]
    fn deployment_nodes_have_stable_names() {
        let pods = [
            pod("web-7d9f-zz", Some(("ReplicaSet", "web-7d9f"))),
            pod("etcd-1", Some(("StatefulSet", "etcd"))),
            pod("web-7d9f-aa", Some(("ReplicaSet", "web-7d9f"))),
            pod("lone", None),
        ];
        let called = |chosen: &Chosen| -> Vec<String> {
            named(&pods, chosen).into_iter().map(|(name, _)| name).collect()
        };
        let by_name = called(&Chosen::Names(vec![]));
        assert_eq!(by_name, ["etcd-1", "lone", "web-7d9f-aa", "web-7d9f-zz"]);
        let named = named(&pods, &Chosen::Selector(String::new()));
        let named: Vec<(&str, &str)> = named
            .iter()
            .map(|(name, pod)| (name.as_str(), pod.metadata.name.as_deref().unwrap()))
            .collect();
        assert_eq!(
            named,
            [
                ("etcd-1", "etcd-1"),
                ("lone", "lone"),
                ("web-1", "web-7d9f-aa"),
                ("web-2", "web-7d9f-zz")
            ]
        );
    }

    #[test]
    fn finished_and_deleted_pods_are_not_nodes() {
        let mut going = pod("a", None);
        assert!(!is_over(&going));
        let phase: Pod = serde_json::from_value(json!({"status": {"phase": "Succeeded"}})).unwrap();
        assert!(is_over(&phase));
        going.metadata.deletion_timestamp =
            serde_json::from_value(json!("2026-01-01T00:00:00Z")).unwrap();
        assert!(is_over(&going));
    }

    #[test]
    fn selects_pods_by_owner_or_name() {
        let member = pod("etcd-1", Some(("StatefulSet", "etcd")));
        let web = pod("web-7d9f-aa", Some(("ReplicaSet", "web-7d9f")));
        let of = |chosen: Chosen| [&member, &web].map(|pod| is_chosen(&chosen, pod));
        assert_eq!(of(Chosen::Selector("a=b".into())), [true, true]);
        assert_eq!(of(Chosen::StatefulSet("etcd".into())), [true, false]);
        assert_eq!(of(Chosen::StatefulSet("web".into())), [false, false]);
        assert_eq!(of(Chosen::Deployment("web".into())), [false, true]);
        assert_eq!(of(Chosen::Deployment("web-7d9f".into())), [false, false]);
        assert_eq!(of(Chosen::Names(vec!["etcd-1".into()])), [true, false]);
    }

    #[test]
    fn missing_pods_are_reported() {
        let names = Chosen::Names(["a", "b"].map(String::from).to_vec());
        let there = [pod("a", None)];
        let told = |chosen: &Chosen, found: &[Pod], own| absent(chosen, found, "db", own);
        assert_eq!(told(&names, &[pod("b", None), pod("a", None)], None), None);
        let missing = told(&names, &there, None).unwrap();
        assert!(missing.contains("`b`") && missing.contains("namespace db"), "{missing}");
        assert!(told(&names, &there, Some("b")).unwrap().contains("firedrill runs in"));
        assert_eq!(told(&Chosen::Deployment("web".into()), &there, None), None);
        let nobody = told(&Chosen::Deployment("web".into()), &[], None).unwrap();
        assert_eq!(nobody, "no pod in namespace db belongs to Deployment web");
    }

    #[test]
    fn firedrills_own_pods_are_not_nodes() {
        let mut own = pod("drill-1", None);
        assert!(is_ours(&own, Some("drill-1")) && !is_ours(&own, Some("drill-2")));
        assert!(!is_ours(&own, None));
        own.metadata.labels =
            Some([(firedrill_agent::control::RUN_LABEL.into(), "r".into())].into());
        assert!(is_ours(&own, None));
    }

    #[test]
    fn zones_come_from_map_then_pod_then_machine() {
        let mut pods = ["a", "b", "c", "d"].map(|name| pod(name, None));
        for (pod, machine) in pods.iter_mut().zip(["m1", "m1", "m1", "m2"]) {
            pod.spec =
                serde_json::from_value(json!({"nodeName": machine, "containers": [{"name": "x"}]}))
                    .unwrap();
        }
        pods[1].metadata.labels.as_mut().unwrap().insert("zone".into(), "of-pod".into());
        let which = Pods {
            chosen: Chosen::Selector("a=b".into()),
            container: None,
            ports: vec![],
            zone_label: "zone".into(),
            zones: [("a".into(), "of-map".into())].into(),
        };
        let machines = [("m1".to_string(), Some("of-machine".to_string()))].into();
        let found = places(&which, named(&pods, &which.chosen), &machines).unwrap();
        let zones: Vec<&str> = found.iter().map(|found| found.zone.as_str()).collect();
        assert_eq!(zones, ["of-map", "of-pod", "of-machine", ZONE]);
        let which = Pods { container: Some("y".into()), ..which };
        let why = places(&which, named(&pods, &which.chosen), &machines).unwrap_err().why;
        assert!(why.contains("no container `y`"), "{why}");
        let which = Pods { zones: [("x".into(), "z".into())].into(), ..which };
        let why = places(&which, named(&pods, &which.chosen), &machines).unwrap_err().why;
        assert_eq!(why, "`zones`: x is none of the nodes: a, b, c, d");
    }
}
