//! Finds the pods that are the nodes, and determines their names and zones.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use kube::api::ListParams;
use kube::core::Selector;

use super::cluster::{Cluster, is_forbidden};
use super::error::{Lookup, RolloutBlocker, SetupError};
use super::objects::{Node, Pod};
use super::permissions;
use super::pod::{PodState, is_terminating, pending_reason};
use super::pod_identity::{deployment, is_firedrill_pod, label, runner_pod_name};
use super::selection::{Origin, PodSelection, PodSelector, PodSource};
use super::zones::{self, MachineZones, ZoneLabels};
use firedrill_record::inventory::NodeId;
use firedrill_target::restore_kubernetes::Kind;

/// The maximum number of objects in one response.
const PAGE_SIZE: u32 = 500;
/// The zone of a node without any zone information.
const DEFAULT_ZONE: &str = "default";
/// The standard zone label of Kubernetes nodes. It is also used if the nodes have another zone label.
const TOPOLOGY_LABEL: &str = "topology.kubernetes.io/zone";
/// The cluster's own namespace, which firedrill never drills.
const SYSTEM_NAMESPACE: &str = "kube-system";

/// The name of the role that only allows finding the nodes.
pub(super) const DISCOVERY_ROLE: &str = "firedrill-discovery";

/// A pod that is a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct FoundNode {
    pub node: NodeId,
    pub zone: String,
    /// Whether a replacement of the pod has another name.
    pub has_generated_name: bool,
    /// Why the pod cannot start, and its age. `None` if it can.
    pub pending_reason: Option<(String, Duration)>,
    pub state: PodState,
    pub origin: Origin,
}

/// The current nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Discovered {
    /// Sorted by name.
    pub nodes: Vec<FoundNode>,
    /// The zones of Kubernetes nodes, if they were needed.
    pub machines: Option<MachineZones>,
    /// A label selector that matches all nodes and their replacements. Empty if it has to match all pods of the
    /// namespace.
    pub label_selector: String,
    /// The controllers whose rollout would not replace their pods.
    pub rollout_blockers: BTreeMap<(Kind, String), RolloutBlocker>,
    /// Pods that match but are not nodes, because they have ended or are being deleted.
    pub terminating_pods: Vec<String>,
}

/// Finds the nodes with lists of pods. Also lists the Kubernetes nodes if a node's zone is otherwise unknown, or if
/// a fault cordons a whole zone (`cordons_zone`).
pub(super) async fn find(
    cluster: &Cluster,
    selection: &PodSelection,
    cordons_zone: bool,
) -> Result<Discovered, SetupError> {
    let namespace = cluster.namespace();
    if namespace == SYSTEM_NAMESPACE {
        return Err(SetupError::SystemNamespace(SYSTEM_NAMESPACE));
    }
    let lookup_failed = |lookup, e| lookup_error(selection, namespace, lookup, e);
    let runner_pod = runner_pod_name(namespace);
    let (mut pods, mut terminating_pods) = (BTreeMap::new(), BTreeSet::new());
    let (mut label_selector, mut rollout_blockers) = (String::new(), BTreeMap::new());
    for PodSource { selector, .. } in &selection.sources {
        let (labels, rollout_blocker) = read_label_selector(cluster, selector)
            .await
            .map_err(|(lookup, e)| lookup_failed(lookup, e))?;
        let listed = list_pods(cluster, &labels, |pod| {
            !is_firedrill_pod(pod, runner_pod.as_deref()) && selector.selects_listed(pod)
        });
        let listed = listed.await.map_err(|e| lookup_failed(Lookup::Pods, e))?;
        let (ended, live): (Vec<Pod>, Vec<Pod>) = listed.into_iter().partition(is_terminating);
        if let Some(error) = missing_pods_error(selector, &live, namespace, runner_pod.as_deref()) {
            return Err(error);
        }
        terminating_pods.extend(ended.into_iter().filter_map(|pod| pod.metadata.name));
        pods.extend(live.into_iter().map(|pod| (pod.metadata.name.clone(), pod)));
        rollout_blockers.extend(selector.controller().zip(rollout_blocker));
        if !selection.is_union() {
            label_selector = labels;
        }
    }
    let (pods, terminating_pods) =
        (Vec::from_iter(pods.into_values()), Vec::from_iter(terminating_pods));
    let named = name_nodes(&pods, selection);
    if let Some([(node, _), _]) = named.windows(2).find(|pair| pair[0].0 == pair[1].0) {
        return Err(SetupError::DuplicateNode(node.clone()));
    }
    let lacks_zone = |(name, pod): &(String, &Pod)| {
        !selection.zones.contains_key(name) && label(pod, &selection.zone_label).is_none()
    };
    let machine_list = match cordons_zone || named.iter().any(lacks_zone) {
        true => {
            let machine_list = cluster.machines().list(&ListParams::default()).await;
            Some(machine_list.map_err(|e| lookup_failed(Lookup::Zones, e))?.items)
        }
        false => None,
    };
    let labels = |keys: &[&str]| zone_labels(machine_list.as_deref().unwrap_or_default(), keys);
    let nodes = assign_zones(selection, named, &labels(&[&selection.zone_label]))?;
    let placements = nodes.iter().map(|found| (found.state.machine.as_str(), found.zone.as_str()));
    let machines =
        zones::map_machines(&labels(&[&selection.zone_label, TOPOLOGY_LABEL]), placements);
    let machines = machine_list.is_some().then_some(machines);
    Ok(Discovered { nodes, machines, label_selector, rollout_blockers, terminating_pods })
}

/// The nodes with their zones.
fn assign_zones(
    selection: &PodSelection,
    named: Vec<(String, &Pod)>,
    labels: &ZoneLabels,
) -> Result<Vec<FoundNode>, SetupError> {
    if let Some(unknown) =
        selection.zones.keys().find(|listed_node| !named.iter().any(|n| n.0 == **listed_node))
    {
        let nodes = named.iter().map(|(name, _)| name.clone()).collect();
        return Err(SetupError::UnknownNodeInZones { node: unknown.clone(), nodes });
    }
    let found = named.into_iter().map(|(name, pod)| {
        if selection.container_of(pod).is_none() {
            let container = selection.named_container(pod).unwrap_or_default().into();
            return Err(SetupError::NoSuchContainer { pod: name, container });
        }
        let state = selection.state(pod);
        let machine_zone = || labels.get(&state.machine).cloned().flatten();
        let zone = selection.zones.get(&name).cloned();
        let zone = zone.or_else(|| label(pod, &selection.zone_label)).or_else(machine_zone);
        let zone = zone.unwrap_or_else(|| DEFAULT_ZONE.into());
        let pending_reason = pending_reason(pod).map(|reason| (reason, age(pod)));
        let has_generated_name = deployment(pod).is_some();
        let (node, origin) = (NodeId::new(name), selection.origin(pod));
        Ok(FoundNode { node, zone, has_generated_name, pending_reason, state, origin })
    });
    found.collect()
}

fn age(pod: &Pod) -> Duration {
    let created_at = pod.metadata.creation_timestamp.as_ref();
    let age = created_at.map(|created_at| Timestamp::now().duration_since(created_at.0));
    age.and_then(|age| Duration::try_from(age).ok()).unwrap_or_default()
}

/// The label selector of the chosen pods, and why a rollout would not replace them, if so. Reads both from the
/// controller. An error has the controller and the cause.
async fn read_label_selector(
    cluster: &Cluster,
    selector: &PodSelector,
) -> Result<(String, Option<RolloutBlocker>), (Lookup, kube::Error)> {
    let (label_selector, rollout_blocker) = match selector {
        PodSelector::Labels(label_selector) => return Ok((label_selector.clone(), None)),
        PodSelector::Names(_) => return Ok((String::new(), None)),
        PodSelector::StatefulSet(name) => {
            let found = cluster.stateful_sets().get(name).await;
            let spec =
                found.map_err(|e| (Lookup::Controller(Kind::StatefulSet, name.clone()), e))?.spec;
            let strategy =
                spec.as_ref().and_then(|spec| spec.update_strategy.as_ref()?.type_.clone());
            let partition = spec
                .iter()
                .flat_map(|spec| &spec.update_strategy)
                .any(|update| update.rolling_update.partition > 0);
            let rollout_blocker = (strategy.as_deref() == Some("OnDelete"))
                .then_some(RolloutBlocker::OnDelete)
                .or(partition.then_some(RolloutBlocker::Partition))
                .or(no_history(spec.as_ref()));
            (spec.map(|spec| spec.selector), rollout_blocker)
        }
        PodSelector::Deployment(name) => {
            let found = cluster.deployments().get(name).await;
            let spec =
                found.map_err(|e| (Lookup::Controller(Kind::Deployment, name.clone()), e))?.spec;
            let paused = spec.as_ref().is_some_and(|spec| spec.paused == Some(true));
            let rollout_blocker =
                paused.then_some(RolloutBlocker::Paused).or(no_history(spec.as_ref()));
            (spec.map(|spec| spec.selector), rollout_blocker)
        }
    };
    // The API server accepts only valid selectors.
    let label_selector = Selector::try_from(label_selector.unwrap_or_default()).unwrap_or_default();
    Ok((label_selector.to_string(), rollout_blocker))
}

fn no_history(spec: Option<&super::objects::ControllerSpec>) -> Option<RolloutBlocker> {
    (spec?.revision_history_limit? == 0).then_some(RolloutBlocker::NoHistory)
}

pub(super) async fn list_pods(
    cluster: &Cluster,
    label_selector: &str,
    keep: impl Fn(&Pod) -> bool,
) -> Result<Vec<Pod>, kube::Error> {
    let (pods, mut all) = (cluster.pods(), vec![]);
    let mut params = ListParams::default().labels(label_selector).limit(PAGE_SIZE);
    loop {
        let page = pods.list(&params).await?;
        all.extend(page.items.into_iter().filter(&keep));
        match page.metadata.continue_.filter(|token| !token.is_empty()) {
            Some(token) => params.continue_token = Some(token),
            None => return Ok(all),
        }
    }
}

/// An error if the selected pods do not exist.
fn missing_pods_error(
    selector: &PodSelector,
    found: &[Pod],
    namespace: &str,
    runner_pod: Option<&str>,
) -> Option<SetupError> {
    let namespace = namespace.to_string();
    if let PodSelector::Names(names) = selector {
        let exists =
            |name: &String| found.iter().any(|pod| pod.metadata.name.as_ref() == Some(name));
        let missing = names.iter().find(|name| !exists(name))?;
        return Some(match runner_pod == Some(missing) {
            true => SetupError::RunnerPodSelected { pod: missing.clone() },
            false => SetupError::NoSuchPod { namespace, pod: missing.clone() },
        });
    }
    found.is_empty().then(|| SetupError::NoPods { namespace, selector: selector.clone() })
}

/// The zone label of each Kubernetes node: the first of these labels that it has.
fn zone_labels(machines: &[Node], keys: &[&str]) -> ZoneLabels {
    let label = |machine: &Node| {
        keys.iter().find_map(|keys| machine.metadata.labels.as_ref()?.get(*keys).cloned())
    };
    machines
        .iter()
        .filter_map(|machine| Some((machine.metadata.name.clone()?, label(machine))))
        .collect()
}

/// The error if an object cannot be found. For a missing permission it includes the necessary role.
fn lookup_error(
    selection: &PodSelection,
    namespace: &str,
    lookup: Lookup,
    e: kube::Error,
) -> SetupError {
    let selectors: Vec<_> = selection.sources.iter().map(|source| &source.selector).collect();
    let permissions = permissions::discovery(&selectors, lookup == Lookup::Zones);
    let roles =
        is_forbidden(&e).then(|| permissions::roles(&permissions, DISCOVERY_ROLE, namespace));
    SetupError::Lookup { lookup, cause: e.into(), roles }
}

/// The nodes with their names, sorted by name. A node has the name of its pod, unless it belongs to a Deployment:
/// those pods get new names, so the node has the Deployment's name and a number. Pods that the scenario lists by name
/// keep their names.
fn name_nodes<'a>(pods: &'a [Pod], selection: &PodSelection) -> Vec<(String, &'a Pod)> {
    let mut counts: BTreeMap<String, u32> = BTreeMap::new();
    let name = |pod: &Pod| pod.metadata.name.clone().unwrap_or_default();
    let mut sorted: Vec<&Pod> = pods.iter().collect();
    sorted.sort_by_key(|pod| name(pod));
    let mut named: Vec<(String, &Pod)> = sorted
        .into_iter()
        .map(|pod| match deployment(pod).filter(|_| !selection.origin(pod).is_by_name) {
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

    fn only(selector: PodSelector) -> PodSelection {
        PodSelection { sources: vec![selector.into()], zone_label: "zone".into(), zones: [].into() }
    }

    #[test]
    fn deployment_nodes_have_stable_names() {
        let pods = [
            pod("web-7d9f-zz", Some(("ReplicaSet", "web-7d9f"))),
            pod("etcd-1", Some(("StatefulSet", "etcd"))),
            pod("web-7d9f-aa", Some(("ReplicaSet", "web-7d9f"))),
            pod("lone", None),
        ];
        let node_names = |selector: &PodSelector| -> Vec<String> {
            name_nodes(&pods, &only(selector.clone())).into_iter().map(|(name, _)| name).collect()
        };
        let by_name = node_names(&PodSelector::Names(vec![]));
        assert_eq!(by_name, ["etcd-1", "lone", "web-7d9f-aa", "web-7d9f-zz"]);
        let named = name_nodes(&pods, &only(PodSelector::Labels(String::new())));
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
        let mut deleted = pod("a", None);
        assert!(!is_terminating(&deleted));
        let phase: Pod = serde_json::from_value(json!({"status": {"phase": "Succeeded"}})).unwrap();
        assert!(is_terminating(&phase));
        deleted.metadata.deletion_timestamp =
            serde_json::from_value(json!("2026-01-01T00:00:00Z")).unwrap();
        assert!(is_terminating(&deleted));
    }

    #[test]
    fn selects_pods_by_owner_or_name() {
        let member = pod("etcd-1", Some(("StatefulSet", "etcd")));
        let web = pod("web-7d9f-aa", Some(("ReplicaSet", "web-7d9f")));
        let selected =
            |selector: PodSelector| [&member, &web].map(|pod| selector.selects_listed(pod));
        assert_eq!(selected(PodSelector::Labels("a=b".into())), [true, true]);
        assert_eq!(selected(PodSelector::StatefulSet("etcd".into())), [true, false]);
        assert_eq!(selected(PodSelector::StatefulSet("web".into())), [false, false]);
        assert_eq!(selected(PodSelector::Deployment("web".into())), [false, true]);
        assert_eq!(selected(PodSelector::Deployment("web-7d9f".into())), [false, false]);
        assert_eq!(selected(PodSelector::Names(vec!["etcd-1".into()])), [true, false]);
    }

    #[test]
    fn missing_pods_are_reported() {
        let names = PodSelector::Names(["a", "b"].map(String::from).to_vec());
        let existing = [pod("a", None)];
        let error_for = |selector: &PodSelector, found: &[Pod], runner_pod| {
            missing_pods_error(selector, found, "db", runner_pod).map(|e| e.to_string())
        };
        assert_eq!(error_for(&names, &[pod("b", None), pod("a", None)], None), None);
        let missing = error_for(&names, &existing, None).unwrap();
        assert!(missing.contains("`b`") && missing.contains("namespace db"), "{missing}");
        assert!(error_for(&names, &existing, Some("b")).unwrap().contains("firedrill runs in"));
        assert_eq!(error_for(&PodSelector::Deployment("web".into()), &existing, None), None);
        let no_pods = error_for(&PodSelector::Deployment("web".into()), &[], None).unwrap();
        assert_eq!(no_pods, "no pod in namespace db belongs to Deployment web");
    }

    #[test]
    fn firedrills_own_pods_are_not_nodes() {
        let mut runner_pod = pod("drill-1", None);
        assert!(
            is_firedrill_pod(&runner_pod, Some("drill-1"))
                && !is_firedrill_pod(&runner_pod, Some("drill-2"))
        );
        assert!(!is_firedrill_pod(&runner_pod, None));
        runner_pod.metadata.labels =
            Some([(firedrill_agent::control::RUN_LABEL.into(), "r".into())].into());
        assert!(is_firedrill_pod(&runner_pod, None));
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
        let selection = PodSelection {
            zones: [("a".into(), "of-map".into())].into(),
            ..only(PodSelector::Labels("a=b".into()))
        };
        let machines = [("m1".to_string(), Some("of-machine".to_string()))].into();
        let found = assign_zones(&selection, name_nodes(&pods, &selection), &machines).unwrap();
        let zones: Vec<&str> = found.iter().map(|found| found.zone.as_str()).collect();
        assert_eq!(zones, ["of-map", "of-pod", "of-machine", DEFAULT_ZONE]);
        let mut selection = selection;
        selection.sources[0].container = Some("y".into());
        let error = assign_zones(&selection, name_nodes(&pods, &selection), &machines)
            .unwrap_err()
            .to_string();
        assert!(error.contains("no container `y`"), "{error}");
        let selection = PodSelection { zones: [("x".into(), "z".into())].into(), ..selection };
        let error = assign_zones(&selection, name_nodes(&pods, &selection), &machines)
            .unwrap_err()
            .to_string();
        assert_eq!(error, "`zones`: x is none of the nodes: a, b, c, d");
    }
}
