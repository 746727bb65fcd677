//! Finds the pods that are the nodes, and determines their names and zones.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use kube::api::ListParams;
use kube::core::Selector;

use crate::api::cluster::{Cluster, is_forbidden};
use crate::discovery::zones::{self, MachineZones, ZoneLabels};
use crate::error::{Lookup, RolloutBlocker, SetupError};
use crate::objects::managers;
use crate::objects::namespace::{ControllerId, NamespaceId};
use crate::objects::pod::{PodState, is_terminating, pending_reason};
use crate::objects::pod_identity::{deployment, is_firedrill_pod, label, runner_pod_name};
use crate::objects::selection::{
    Origin, PodSelection, PodSelector, PodSource, renames_pods, workload,
};
use crate::objects::{Controller, ControllerSpec, Node, Pod};
use crate::permissions;
use firedrill_platform::restore_kubernetes::Kind;
use firedrill_record::inventory::{NO_ZONE, NodeId};

/// The maximum number of objects in one response.
const PAGE_SIZE: u32 = 500;
/// The standard zone label of Kubernetes nodes. It is also used if the nodes have another zone label.
pub(crate) const TOPOLOGY_LABEL: &str = "topology.kubernetes.io/zone";
/// The cluster's own namespace, which firedrill never drills.
const SYSTEM_NAMESPACE: &str = "kube-system";

/// The name of the role that only allows finding the nodes.
pub(crate) const DISCOVERY_ROLE: &str = "firedrill-discovery";

/// A pod that is a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct FoundNode {
    pub node: NodeId,
    pub zone: String,
    /// Whether a replacement of the pod certainly has another name.
    pub has_generated_name: bool,
    /// Why the pod cannot start, and its age. `None` if it can.
    pub pending_reason: Option<(String, Duration)>,
    pub state: PodState,
    pub origin: Origin,
}

/// The current nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Discovered {
    /// Sorted by name.
    pub nodes: Vec<FoundNode>,
    /// The zones of Kubernetes nodes, if they were needed.
    pub machines: Option<MachineZones>,
    /// Whether the account may not read those zones. The nodes without another one then have the default zone.
    pub are_zones_hidden: bool,
    /// A label selector that matches all nodes and their replacements. Empty if it has to match all pods of the
    /// namespace.
    pub label_selector: String,
    /// The controllers whose rollout would not replace their pods.
    pub rollout_blockers: BTreeMap<ControllerId, RolloutBlocker>,
    /// The controllers that a GitOps tool or an operator manages, each with its name.
    pub managers: BTreeMap<ControllerId, String>,
    /// The StatefulSets that delete the volumes of the pods that they remove, each with its templates of claims.
    pub deleted_claims: BTreeMap<ControllerId, Vec<String>>,
    /// Pods that match but are not nodes, because they have ended or are being deleted.
    pub terminating_pods: Vec<String>,
}

/// What a drill needs to know about zones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ZoneNeed {
    /// Nothing. It only shows them.
    None,
    /// The zone of each node.
    OfNodes,
    /// The zone of each Kubernetes node, because a fault closes a whole zone.
    OfMachines,
}

/// Finds the nodes with lists of pods. Also lists the Kubernetes nodes if they know a zone that is otherwise unknown.
pub(crate) async fn find(
    cluster: &Cluster,
    selection: &PodSelection,
    zone_need: ZoneNeed,
) -> Result<Discovered, SetupError> {
    if selection.namespaces().contains(&NamespaceId::new(SYSTEM_NAMESPACE)) {
        return Err(SetupError::SystemNamespace(SYSTEM_NAMESPACE));
    }

    let mut selected = Selected::default();
    for source in &selection.sources {
        selected.add_source(cluster, selection, source).await?;
    }
    let pods: Vec<_> = selected.pods.into_values().collect();
    let named = keep_apart(name_nodes(&pods, selection), &cluster.namespace_id());
    if let Some([(node, _), _]) = named.windows(2).find(|pair| pair[0].0 == pair[1].0) {
        return Err(SetupError::DuplicateNode(node.clone()));
    }

    // The list of Kubernetes nodes needs a permission for the whole cluster, so it is read only if necessary.
    let lacks_zone = |(name, pod): &(String, &Pod)| {
        listed_zone(selection, name, pod).is_none() && label(pod, &selection.zone_label).is_none()
    };
    let needs_machines = zone_need == ZoneNeed::OfMachines || named.iter().any(lacks_zone);
    let machine_list =
        if needs_machines { list_machines(cluster, selection, zone_need).await? } else { None };
    let are_zones_hidden = needs_machines && machine_list.is_none();

    let labels = zone_labels(machine_list.as_deref().unwrap_or_default(), &[&selection.zone_label]);
    let nodes = assign_zones(selection, named, &labels)?;
    let machines = machine_list.map(|list| machine_zones(selection, &list, &nodes));
    Ok(Discovered {
        nodes,
        machines,
        are_zones_hidden,
        label_selector: selected.label_selector,
        rollout_blockers: selected.rollout_blockers,
        managers: selected.managers,
        deleted_claims: selected.deleted_claims,
        terminating_pods: selected.terminating_pods.into_iter().collect(),
    })
}

/// The pods and controllers that the sources select. [`Discovered`] describes the fields that it shares.
#[derive(Default)]
struct Selected {
    /// By namespace and name, because two sources may select the same pod.
    pods: BTreeMap<(NamespaceId, Option<String>), Pod>,
    terminating_pods: BTreeSet<String>,
    label_selector: String,
    rollout_blockers: BTreeMap<ControllerId, RolloutBlocker>,
    managers: BTreeMap<ControllerId, String>,
    deleted_claims: BTreeMap<ControllerId, Vec<String>>,
}

impl Selected {
    /// Reads the controller of a source, if it names one, and lists its pods. Fails if pods are missing.
    async fn add_source(
        &mut self,
        cluster: &Cluster,
        selection: &PodSelection,
        source: &PodSource,
    ) -> Result<(), SetupError> {
        let PodSource { namespace, selector, .. } = source;
        let cluster = cluster.at(namespace);
        let runner_pod = runner_pod_name(&namespace.name);
        let lookup_failed = |lookup, e| lookup_error(selection, namespace, lookup, e);
        let mut labels =
            if let PodSelector::Labels(text) = selector { text.clone() } else { String::new() };
        let mut is_standby = false;
        if let Some(id) = source.controller() {
            let controller = cluster
                .controller(id.kind, &id.name)
                .await
                .map_err(|e| lookup_failed(Lookup::Controller(id.kind, id.name.clone()), e))?;
            self.add_controller(id, &controller);
            is_standby = selection.may_scale_to_zero && controller.spec.replicas == Some(0);
            // The API server accepts only valid selectors.
            labels = Selector::try_from(controller.spec.selector).unwrap_or_default().to_string();
        }

        let listed = list_pods(&cluster, &labels, |pod| {
            !is_firedrill_pod(pod, runner_pod.as_deref()) && selector.selects_listed(pod)
        });
        let listed = listed.await.map_err(|e| lookup_failed(Lookup::Pods, e))?;
        let (ended, live): (Vec<Pod>, Vec<Pod>) = listed.into_iter().partition(is_terminating);
        if !is_standby
            && let Some(error) =
                missing_pods_error(selector, &live, &namespace.name, runner_pod.as_deref())
        {
            return Err(error);
        }
        self.terminating_pods.extend(ended.into_iter().filter_map(|pod| pod.metadata.name));
        for pod in live {
            self.pods.insert((namespace.clone(), pod.metadata.name.clone()), pod);
        }
        if !selection.is_union() {
            self.label_selector = labels;
        }
        Ok(())
    }

    /// Records the settings of a controller that matter to faults which change it.
    fn add_controller(&mut self, id: ControllerId, controller: &Controller) {
        let Controller { metadata, spec, .. } = controller;
        if let Some(blocker) = rollout_blocker(spec) {
            self.rollout_blockers.insert(id.clone(), blocker);
        }
        let claims: Vec<_> = spec
            .volume_claim_templates
            .iter()
            .filter_map(|claim| claim.metadata.name.clone())
            .collect();
        if spec.persistent_volume_claim_retention_policy.when_scaled == "Delete"
            && !claims.is_empty()
        {
            self.deleted_claims.insert(id.clone(), claims);
        }
        if let Some(name) = managers::reconciler(metadata) {
            self.managers.insert(id, name);
        }
    }
}

/// The zones of the Kubernetes nodes, by their labels and the nodes that run on them.
fn machine_zones(selection: &PodSelection, machines: &[Node], nodes: &[FoundNode]) -> MachineZones {
    let labels = zone_labels(machines, &[&selection.zone_label, TOPOLOGY_LABEL]);
    let placements = nodes.iter().map(|found| (found.state.machine.as_str(), found.zone.as_str()));
    zones::map_machines(&labels, placements)
}

/// Lists the Kubernetes nodes. `None`: the account may not do that, and the drill can do without their zones.
async fn list_machines(
    cluster: &Cluster,
    selection: &PodSelection,
    zone_need: ZoneNeed,
) -> Result<Option<Vec<Node>>, SetupError> {
    match cluster.machines().list(&ListParams::default()).await {
        Ok(all) => Ok(Some(all.items)),
        Err(e) if is_forbidden(&e) && zone_need == ZoneNeed::None => Ok(None),
        Err(e) => Err(lookup_error(selection, &cluster.namespace_id(), Lookup::Zones, e)),
    }
}

/// The zone that the scenario gives a node, by its name or that of its pod.
fn listed_zone<'a>(selection: &'a PodSelection, node: &str, pod: &Pod) -> Option<&'a String> {
    selection.zones.get(node).or_else(|| selection.zones.get(pod.metadata.name.as_ref()?))
}

/// The names of the nodes' pods, each also as NAME.NAMESPACE. Leaves out a name that two of them have.
pub(crate) fn aliases<'a>(
    nodes: impl Iterator<Item = (&'a NodeId, &'a PodState)>,
) -> BTreeMap<String, NodeId> {
    let mut all = BTreeMap::new();
    for (node, PodState { pod, namespace, .. }) in nodes {
        for name in [pod.clone(), format!("{pod}.{namespace}")] {
            all.entry(name).and_modify(|known| *known = None).or_insert(Some(node.clone()));
        }
    }
    all.into_iter().filter_map(|(name, node)| Some((name, node?))).collect()
}

/// The nodes with their zones.
fn assign_zones(
    selection: &PodSelection,
    named: Vec<(String, &Pod)>,
    labels: &ZoneLabels,
) -> Result<Vec<FoundNode>, SetupError> {
    let is_known = |listed: &String| {
        named.iter().any(|(name, pod)| name == listed || pod.metadata.name.as_ref() == Some(listed))
    };
    if let Some(unknown) = selection.zones.keys().find(|listed| !is_known(listed)) {
        let nodes = named.iter().map(|(name, _)| name.clone()).collect();
        return Err(SetupError::UnknownNodeInZones { node: unknown.clone(), nodes });
    }
    let mut found = vec![];
    for (name, pod) in named {
        if selection.container_of(pod).is_none() {
            let container = selection.named_container(pod).unwrap_or_default().into();
            return Err(SetupError::NoSuchContainer { pod: name, container });
        }
        let state = selection.state(pod);
        // The scenario's zone comes first, then the pod's label, then that of its Kubernetes node.
        let machine_zone = || labels.get(&state.machine).cloned().flatten();
        let zone = listed_zone(selection, &name, pod).cloned();
        let origin = Origin { has_fixed_zone: zone.is_some(), ..selection.origin(pod) };
        let zone = zone.or_else(|| label(pod, &selection.zone_label)).or_else(machine_zone);
        let zone = zone.unwrap_or_else(|| NO_ZONE.into());
        let pending_reason = pending_reason(pod).map(|reason| (reason, age(pod)));
        let has_generated_name =
            origin.workload.as_ref().is_some_and(|(kind, _)| renames_pods(kind));
        let node = NodeId::new(name);
        found.push(FoundNode { node, zone, has_generated_name, pending_reason, state, origin });
    }
    Ok(found)
}

fn age(pod: &Pod) -> Duration {
    let Some(created_at) = &pod.metadata.creation_timestamp else { return Duration::ZERO };
    Duration::try_from(Timestamp::now().duration_since(created_at.0)).unwrap_or_default()
}

/// Why a rollout would not replace the pods of a controller.
fn rollout_blocker(spec: &ControllerSpec) -> Option<RolloutBlocker> {
    let update = spec.update_strategy.clone().unwrap_or_default();
    if update.type_.as_deref() == Some("OnDelete") {
        Some(RolloutBlocker::OnDelete)
    } else if update.rolling_update.partition > 0 {
        Some(RolloutBlocker::Partition)
    } else if spec.paused == Some(true) {
        Some(RolloutBlocker::Paused)
    } else if spec.revision_history_limit == Some(0) {
        Some(RolloutBlocker::NoHistory)
    } else {
        None
    }
}

pub(crate) async fn list_pods(
    cluster: &Cluster,
    label_selector: &str,
    keep: impl Fn(&Pod) -> bool,
) -> Result<Vec<Pod>, kube::Error> {
    let pods = cluster.pods();
    let mut all = vec![];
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
        if runner_pod == Some(missing) {
            return Some(SetupError::RunnerPodSelected { pod: missing.clone() });
        }
        return Some(SetupError::NoSuchPod { namespace, pod: missing.clone() });
    }
    found.is_empty().then(|| SetupError::NoPods { namespace, selector: selector.clone() })
}

/// The zone label of each Kubernetes node: the first of these labels that it has.
pub(crate) fn zone_labels(machines: &[Node], keys: &[&str]) -> ZoneLabels {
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
    namespace: &NamespaceId,
    lookup: Lookup,
    e: kube::Error,
) -> SetupError {
    let permissions =
        permissions::discovery(&selection.selectors_at(namespace), lookup == Lookup::Zones);
    let roles =
        is_forbidden(&e).then(|| permissions::roles(&permissions, DISCOVERY_ROLE, &namespace.name));
    SetupError::Lookup { lookup, cause: e.into(), roles }
}

/// The nodes with their names, sorted by name. A node has the name of its pod, unless it belongs to a Deployment or a
/// DaemonSet: those pods get new names, so the node has the controller's name and a number. Pods that the scenario
/// lists by name keep their names.
fn name_nodes<'a>(pods: &'a [Pod], selection: &PodSelection) -> Vec<(String, &'a Pod)> {
    let mut counts: BTreeMap<(NamespaceId, String), u32> = BTreeMap::new();
    let name = |pod: &Pod| pod.metadata.name.clone().unwrap_or_default();
    let daemon_set = |pod: &Pod| workload(pod).filter(|(kind, _)| kind == Kind::DaemonSet.name());
    let mut sorted: Vec<&Pod> = pods.iter().collect();
    // A node of a DaemonSet has the same number in each drill.
    sorted.sort_by_key(|pod| match &pod.spec {
        Some(spec) if daemon_set(pod).is_some() => (spec.node_name.clone(), name(pod)),
        _ => (None, name(pod)),
    });
    let mut named = vec![];
    for pod in sorted {
        let controller = deployment(pod).or_else(|| daemon_set(pod).map(|(_, name)| name));
        if let Some(controller) = controller
            && !selection.origin(pod).is_by_name
        {
            let count =
                counts.entry((NamespaceId::of(&pod.metadata), controller.clone())).or_default();
            *count += 1;
            named.push((format!("{controller}-{count}"), pod));
        } else {
            named.push((name(pod), pod));
        }
    }
    named.sort_by(|(a, _), (b, _)| a.cmp(b));
    named
}

/// Adds the namespace to each name that several namespaces have, except in the drill's own.
fn keep_apart<'a>(named: Vec<(String, &'a Pod)>, own: &NamespaceId) -> Vec<(String, &'a Pod)> {
    let mut all = vec![];
    for same in named.chunk_by(|a, b| a.0 == b.0) {
        if let [only] = same {
            all.push(only.clone());
            continue;
        }
        for (name, pod) in same {
            all.push((NamespaceId::of(&pod.metadata).qualify(name, own), *pod));
        }
    }
    all.sort_by(|(a, _), (b, _)| a.cmp(b));
    all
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
        PodSelection {
            sources: vec![selector.into()],
            zone_label: "zone".into(),
            zones: [].into(),
            may_scale_to_zero: false,
        }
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
    fn equal_names_of_two_namespaces_stay_apart() {
        let pods = [("chat", "proxy-x1"), ("edge", "proxy-x1"), ("edge", "proxy-x2")].map(
            |(namespace, name)| {
                let mut pod = pod(name, Some(("DaemonSet", "proxy")));
                pod.metadata.namespace = Some(namespace.into());
                pod
            },
        );
        let selection = only(PodSelector::Labels(String::new()));
        let named = keep_apart(name_nodes(&pods, &selection), &NamespaceId::new("chat"));
        let nodes: Vec<_> =
            named.iter().map(|(name, pod)| (NodeId::new(name), selection.state(pod))).collect();
        let aliases = aliases(nodes.iter().map(|(node, state)| (node, state)));
        let aliases: Vec<_> = aliases.iter().map(|(pod, node)| format!("{pod}={node}")).collect();
        let expected = "proxy-x1.chat=proxy-1 proxy-x1.edge=proxy-1.edge proxy-x2=proxy-2 proxy-x2.edge=proxy-2";
        assert_eq!(aliases.join(" "), expected);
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
        assert_eq!(zones, ["of-map", "of-pod", "of-machine", NO_ZONE]);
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
