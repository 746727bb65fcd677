//! Queries the cluster while planning: finds the nodes, and checks the permissions that a drill needs. Changes
//! nothing, except that short-lived pods test how traffic can be shaped.

mod access;
mod machines;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures::stream::{self, StreamExt, TryStreamExt};
use kube::api::ListParams;

use crate::agents::admission::AgentImage;
use crate::agents::blockers::{deletion_blocker, network_agent_blocker, process_agent_blocker};
use crate::agents::mesh::mesh_sidecar;
use crate::agents::shaping_probe;
use crate::api::cluster::{self, Cluster, Which};
use crate::clients::entry_point::{EntryPoint, EntryRequest};
use crate::clients::forward::{self, ClientAccess};
use crate::discovery::discover::{self, Discovered, FoundNode, ZoneNeed};
use crate::discovery::operators::{Operators, Sign};
use crate::drill::placements::placement;
use crate::drill::spared::UsedPods;
use crate::error::{
    ChangeError, NodeError, RolloutBlocker, SetupError, ShapingError, UnsupportedFault,
};
use crate::faults::lost_zones::SWITCH_OFF_HELP;
use crate::objects::namespace::{ControllerId, NamespaceId};
use crate::objects::pod::PodState;
use crate::objects::pod_loss::{default_grace_period, replaces_evicted_pod};
use crate::objects::selection::{PodSelection, renames_pods};
use crate::objects::{Node, Pod};
use crate::{needs_network_agent, needs_process_agent, terminates_pod};
use firedrill_agent::control::is_old_kernel;
use firedrill_agent::network::protocol::Shaping;
use firedrill_core::condition::{Condition, Peer, Power, Release, Version};
use firedrill_platform::{Refused, TargetError, ZoneLoss, managed};
use firedrill_record::history::spared::Spared;
use firedrill_record::inventory::{Groups, Inventory, NodeId};
use firedrill_scenario::plan::neighbours::Placements;
use firedrill_text::quantity::Span;
use firedrill_text::shorten;

/// The maximum number of concurrent requests.
const MAX_CONCURRENT_REQUESTS: usize = 16;
/// Since this release (1.N), pods have the subresource `resize`.
const RESIZE_RELEASE: u32 = 33;

/// The state of the nodes while planning.
#[derive(Debug, Clone)]
pub struct Survey {
    which: Which,
    pods: PodSelection,
    found: Vec<FoundNode>,
    needs: Needs,
    /// The Service or Ingress that the workload uses.
    pub(crate) entry_point: Option<EntryPoint>,
    /// The controllers that faults scale or restart.
    pub(crate) changed_controllers: BTreeSet<ControllerId>,
    /// Those that an autoscaler owns, each with a note on that.
    pub(crate) autoscaled: BTreeMap<ControllerId, String>,
    /// The controllers whose rollout would not replace their pods.
    rollout_blockers: BTreeMap<ControllerId, RolloutBlocker>,
    /// Pods that match but are not nodes, because they have ended or are being deleted.
    terminating_pods: Vec<String>,
    /// The controllers that a GitOps tool or an operator manages, each with its name.
    managers: BTreeMap<ControllerId, String>,
    /// See [`Discovered::deleted_claims`].
    deleted_claims: BTreeMap<ControllerId, Vec<String>>,
    /// The addresses of the pods behind the workload's Service.
    endpoints: BTreeSet<IpAddr>,
    /// What else the nodes use, if a fault takes a zone down or drains a Kubernetes node.
    used: UsedPods,
    /// The nodes that have an operator, if a fault kills pods.
    operators: BTreeMap<NodeId, Sign>,
    /// Whether the zones come from the Kubernetes nodes, and whether they would if the account might read those.
    machines: bool,
    are_zones_hidden: bool,
    release: u32,
    /// Whether clients reach the nodes through the API server.
    forwarded: bool,
}

/// What a scenario needs from the cluster, in addition to the conditions of its faults.
#[derive(Debug, Clone, Default)]
pub struct Needs {
    pub(crate) clients: ClientAccess,
    /// The numbers of all ports.
    pub(crate) ports: Vec<u16>,
    pub(crate) entry_point: Option<EntryRequest>,
    /// Whether it runs commands in pods.
    pub(crate) executes: bool,
    /// Whether its clients reach a Service through relay pods, if they can.
    pub(crate) uses_relays: bool,
    /// Whether a check judges an autoscaler.
    pub(crate) judges_scaling: bool,
    /// The groups whose controllers it scales or restarts. `None` stands for all nodes.
    pub(crate) controller_groups: Vec<Option<String>>,
    /// Whether it depends on the zones of the nodes.
    pub(crate) uses_zones: bool,
    /// Whether a fault takes a whole zone down.
    pub(crate) loses_zones: bool,
    /// Whether a fault kills pods, and so may keep them down.
    pub(crate) kills_pods: bool,
    /// Whether the reports show the nodes' logs.
    pub(crate) shows_logs: bool,
    /// Whether a fault drains a Kubernetes node.
    pub(crate) drains: bool,
    pub(crate) has_agent_image: bool,
    /// The target's `allow_descheduler`.
    pub(crate) allows_descheduler: bool,
    /// The Secrets that it reads, each with its namespace.
    pub(crate) secrets: BTreeSet<(NamespaceId, String)>,
    /// The target's `node_monitor_grace_period`.
    pub(crate) grace_period: Option<Span>,
    /// The Leases that name the leaders of groups, each with its group.
    pub(crate) leases: Vec<(String, String)>,
}

/// What a fault may do.
#[derive(Debug, Clone)]
pub struct FaultNeeds {
    /// Names the fault.
    pub(crate) description: String,
    pub(crate) condition: Condition,
    /// The nodes that it can select. `None`: any.
    pub(crate) nodes: Option<BTreeSet<NodeId>>,
}

/// Finds the nodes.
pub async fn survey(which: &Which, pods: &PodSelection, needs: Needs) -> Result<Survey, Refused> {
    let cluster = cluster::connect(which).await?;
    let zone_need = if needs.uses_zones { ZoneNeed::OfNodes } else { ZoneNeed::None };
    let Discovered {
        nodes,
        machines,
        are_zones_hidden,
        rollout_blockers,
        managers,
        deleted_claims,
        terminating_pods,
        ..
    } = discover::find(&cluster, pods, zone_need).await?;
    let used = if needs.loses_zones || needs.drains {
        let zones = machines.clone().unwrap_or_default();
        UsedPods::read(&cluster, pods, &zones, &BTreeSet::new(), needs.loses_zones).await
    } else {
        UsedPods::default()
    };
    let operators = if needs.kills_pods {
        find_operators(&cluster, pods, &nodes).await
    } else {
        BTreeMap::new()
    };
    let (entry_point, mut addresses) = match &needs.entry_point {
        Some(request) => request.find(&cluster).await.map(|(found, all)| (Some(found), all))?,
        None => (None, vec![]),
    };
    let endpoints = addresses.iter().map(SocketAddr::ip).collect();
    let hosts = nodes.iter().flat_map(|found| &found.state.addresses);
    addresses.extend(hosts.flat_map(|a| needs.ports.iter().map(|p| SocketAddr::new(*a, *p))));
    let forwarded = match needs.clients {
        ClientAccess::Direct => false,
        ClientAccess::Forward => true,
        ClientAccess::Auto => !forward::any_responds(&addresses).await,
    };
    let is_changed = |found: &&FoundNode| {
        let mut groups = needs.controller_groups.iter();
        groups.any(|group| group.as_ref().is_none_or(|group| found.origin.groups.contains(group)))
    };
    let changed = nodes.iter().filter(is_changed).filter_map(|f| f.origin.controller.clone());
    let changed: BTreeSet<_> = changed.collect();
    Ok(Survey {
        autoscaled: crate::nodes::autoscalers::notes(&cluster, &changed).await,
        which: which.clone(),
        pods: pods.clone(),
        changed_controllers: changed,
        found: nodes,
        rollout_blockers,
        terminating_pods,
        managers,
        deleted_claims,
        endpoints,
        used,
        operators,
        machines: machines.is_some(),
        are_zones_hidden,
        forwarded,
        release: cluster.release,
        needs,
        entry_point,
    })
}

/// The most certain sign of an operator at each node that has one.
async fn find_operators(
    cluster: &Cluster,
    selection: &PodSelection,
    nodes: &[FoundNode],
) -> BTreeMap<NodeId, Sign> {
    let mut found = BTreeMap::new();
    for namespace in selection.namespaces() {
        let node_of = |pod: &Pod| {
            nodes.iter().find(|node| Some(&node.state.uid) == pod.metadata.uid.as_ref())
        };
        let cluster = cluster.at(namespace);
        let pods = discover::list_pods(&cluster, "", |pod| node_of(pod).is_some()).await;
        let mut operators = Operators::read(cluster).await;
        for pod in pods.iter().flatten() {
            if let Some((node, sign)) = node_of(pod).zip(operators.signs(pod).await.pop_first()) {
                found.insert(node.node.clone(), sign);
            }
        }
    }
    found
}

impl Survey {
    /// The nodes and their zones.
    pub fn nodes(&self) -> impl Iterator<Item = (NodeId, String)> + '_ {
        self.found.iter().map(|found| (found.node.clone(), found.zone.clone()))
    }

    /// The nodes, without endpoints.
    pub(crate) fn inventory(&self) -> Inventory {
        let aliases = discover::aliases(self.found.iter().map(|found| (&found.node, &found.state)));
        managed::inventory(&self.nodes().collect::<Vec<_>>()).with_aliases(aliases)
    }

    /// What the loss of a zone would leave running. `has_commands`: Kubernetes nodes can be switched off.
    pub(crate) fn spared(&self, loss: ZoneLoss, has_commands: bool) -> Vec<Spared> {
        let machine = |node: &NodeId| {
            Some(self.found.iter().find(|found| found.node == *node)?.state.machine.clone())
        };
        self.used.spared(loss, has_commands, machine)
    }

    /// Why the cluster may undo this condition of a node. `has_commands`: Kubernetes nodes can be switched off.
    pub(crate) fn warning(
        &self,
        node: &NodeId,
        condition: &Condition,
        has_commands: bool,
    ) -> Option<String> {
        let origin = &self.found.iter().find(|found| found.node == *node)?.origin;
        let is_switched_off = has_commands && condition.machine.power == Power::Off;
        if crate::closes_zone(condition)
            && origin.tolerates_each_taint
            && !is_switched_off
            && !condition.keeps_pod_down()
        {
            let (kind, name) = origin.workload.as_ref()?;
            return Some(format!(
                "the pods of {kind} {name} tolerate each taint, so they may start in the lost \
                 zone, and the drill is then inconclusive; {SWITCH_OFF_HELP}"
            ));
        }
        if condition.keeps_pod_down()
            && let Some(operator) = self.operators.get(node)
        {
            return Some(format!(
                "{operator} manages pods that a fault keeps down with an invalid image; it may \
                 remember that image, and restart those pods long after the drill"
            ));
        }
        let is_deployed = !condition.version.is_original();
        let fault = if is_deployed {
            "`deploy`"
        } else {
            condition.controller.replicas.map(|_| "`scale`")?
        };
        self.manager_warning(node, fault)
    }

    /// Why the limits of the node's container do not allow this condition.
    pub(crate) fn limit_blocker(&self, node: &NodeId, condition: &Condition) -> Option<String> {
        let PodState { pod, limits, .. } = &self.found.iter().find(|one| one.node == *node)?.state;
        if pod.is_empty() {
            return None;
        }
        if condition.is_out_of_memory && limits.memory_limit.is_none() {
            return Some(format!("{node}: {}", UnsupportedFault::NoMemoryLimit));
        }
        condition.load.cpu_limit?;
        if (1..RESIZE_RELEASE).contains(&self.release) {
            Some(UnsupportedFault::NoResize(self.release).to_string())
        } else if limits.cpu_limit.is_none() {
            Some(ChangeError::NoCpuLimit(pod.clone()).to_string())
        } else if limits.restarts_on_resize {
            Some(format!("{node}: {}", UnsupportedFault::RestartOnResize))
        } else {
            None
        }
    }

    /// Warns that a GitOps tool or an operator may undo this change of the node's controller.
    pub(crate) fn manager_warning(&self, node: &NodeId, change: &str) -> Option<String> {
        let (controller, manager) = self.managers.get_key_value(self.controller_of(node)?)?;
        Some(format!(
            "{manager} manages {controller}, and may undo {change}; the drill is then \
             inconclusive, so suspend its reconciliation for the drill"
        ))
    }

    /// The claims that the cluster deletes if the node's controller is scaled to this number.
    pub(crate) fn deleted_claims(&self, node: &NodeId, replicas: u32) -> Vec<String> {
        let Some(controller) = self.controller_of(node) else { return vec![] };
        let Some(templates) = self.deleted_claims.get(controller) else { return vec![] };
        let siblings =
            self.found.iter().filter(|one| one.origin.controller.as_ref() == Some(controller));
        let mut pods: Vec<_> = siblings.map(|found| &found.state.pod).collect();
        // A StatefulSet removes the pods with the highest numbers.
        pods.sort_by_key(|pod| (pod.len(), *pod));
        let removed = pods.into_iter().skip(replicas as usize);
        removed.flat_map(|pod| templates.iter().map(move |name| format!("{name}-{pod}"))).collect()
    }

    /// Why a node's controller must not get the condition's number of pods, with the remedy.
    pub(crate) fn scale_blocker(&self, node: &NodeId, condition: &Condition) -> Option<String> {
        let claims = self.deleted_claims(node, condition.controller.replicas?);
        let controller = self.controller_of(node)?;
        (!claims.is_empty()).then(|| {
            format!(
                "with fewer pods of {controller}, the cluster would delete its volumes: {}; set \
                 its `persistentVolumeClaimRetentionPolicy.whenScaled` to `Retain`",
                claims.join(", ")
            )
        })
    }

    /// Where the nodes' pods run.
    pub(crate) fn placements(&self) -> Placements {
        let of = |found: &FoundNode| {
            Some((found.node.clone(), placement(&found.origin, &found.state, &self.used)?))
        };
        self.found.iter().filter_map(of).collect()
    }

    /// How long the cluster takes to notice that a Kubernetes node is lost.
    pub(crate) fn grace_period(&self) -> Span {
        self.needs.grace_period.unwrap_or(default_grace_period(self.release))
    }

    /// How long after the grace period the cluster replaces the node's pod. `None`: it never does.
    pub(crate) fn toleration(&self, node: &NodeId) -> Option<Duration> {
        let found = self.found.iter().find(|found| found.node == *node)?;
        let (kind, _) = found.origin.workload.as_ref()?;
        if !replaces_evicted_pod(kind, found.state.grace) {
            return None;
        }
        found.state.loss.toleration
    }

    /// The nodes behind the workload's Service.
    pub(crate) fn service_nodes(&self) -> BTreeSet<NodeId> {
        let behind =
            self.found.iter().filter(|one| !one.state.addresses.is_disjoint(&self.endpoints));
        behind.map(|found| found.node.clone()).collect()
    }

    /// The members of the groups.
    pub(crate) fn groups(&self) -> Groups {
        let mut groups = Groups::new();
        for found in &self.found {
            for group in &found.origin.groups {
                groups.entry(group.clone()).or_default().push(found.node.clone());
            }
        }
        groups
    }

    /// The controller by which the scenario selects a node.
    pub(crate) fn controller_of(&self, node: &NodeId) -> Option<&ControllerId> {
        self.found.iter().find(|found| found.node == *node)?.origin.controller.as_ref()
    }

    /// Names both versions of each deploy of a node.
    pub(crate) fn describe_versions(&self, node: &NodeId, version: &Version) -> Vec<String> {
        let found = self.found.iter().find(|found| found.node == *node);
        let Some((found, controller)) = found.zip(self.controller_of(node)) else {
            return vec![];
        };
        let old = &found.state.version.image;
        let describe = |release: &Release| {
            let command = if release.command.is_some() { " and another command" } else { "" };
            let new = release.label(release.image.as_ref().unwrap_or(old));
            format!("{controller} goes from {old} to {new}{command}, and back")
        };
        version.releases().map(describe).collect()
    }

    /// Names a volume that the condition would delete with the node's pod.
    pub(crate) fn discarded_storage(&self, node: &NodeId, condition: &Condition) -> Option<String> {
        if let Some(replicas) = condition.controller.replicas
            && let Some(claim) = self.deleted_claims(node, replicas).first()
        {
            return Some(format!("the volume of the claim {claim}"));
        }
        let found = self.found.iter().find(|found| found.node == *node)?;
        let name = found.state.ephemeral_volume.as_ref()?;
        let deletes_pod = terminates_pod(condition) || !condition.version.is_original();
        if !deletes_pod {
            return None;
        }
        Some(format!("the ephemeral volume {name}"))
    }

    /// The name of the node's pod, or that of its owner if a replacement would get another name. It does not depend on
    /// how the scenario selects the pod.
    pub(crate) fn lock_name(&self, namespace: &NamespaceId, node: &NodeId) -> Option<String> {
        let found = self.found_at(namespace).find(|found| found.node == *node)?;
        let owner = found.origin.workload.as_ref().filter(|(kind, _)| renames_pods(kind));
        let owner = owner.map(|(kind, name)| format!("{}s/{name}", kind.to_lowercase()));
        owner.or_else(|| Some(found.state.pod.clone()))
    }

    /// Returns an error if a node's pod has been pending for `time_limit` because it cannot start.
    pub fn pending_pod(&self, time_limit: Duration) -> Option<Refused> {
        self.found.iter().find_map(|found| {
            let (reason, age) = found.pending_reason.as_ref()?;
            let node = found.node.clone();
            let pod = found.state.pod.clone();
            (*age >= time_limit)
                .then(|| SetupError::PodPending { node, pod, reason: reason.clone() }.into())
        })
    }

    /// Returns an error if a node's pod does not support its faults.
    pub fn unsupported_fault(&self, upcoming: &BTreeMap<NodeId, Condition>) -> Option<Refused> {
        // A link is measured from both ends, so every pod needs an agent.
        let is_network_affected = upcoming.values().any(needs_network_agent);
        self.found.iter().find_map(|found| {
            let error =
                if is_network_affected && let Some(error) = network_agent_blocker(&found.state) {
                    error
                } else {
                    let condition = upcoming.get(&found.node)?;
                    self.condition_blocker(found, condition)?
                };
            Some(TargetError::Node { node: found.node.clone(), why: error.to_string() }.into())
        })
    }

    /// The first reason why a node's pod does not support the node's own condition.
    fn condition_blocker(&self, found: &FoundNode, condition: &Condition) -> Option<NodeError> {
        if !condition.calls.is_empty()
            && let Some(error) = mesh_sidecar(&found.state)
        {
            return Some(error);
        }
        if terminates_pod(condition) {
            if let Some(error) = deletion_blocker(&found.state) {
                return Some(error);
            }
            // A pod that is selected by name cannot be found under a new one.
            if found.has_generated_name && found.origin.is_by_name {
                return Some(NodeError::ReplacementRenamed);
            }
        }
        if self.forwarded && condition.links.involves(&Peer::Clients) {
            return Some(NodeError::ClientsForwarded);
        }
        if let Some(controller) = &found.origin.controller
            && let Some(&blocker) = self.rollout_blockers.get(controller)
        {
            // Unlike a deploy, a restart needs no history of revisions.
            let blocks_restart =
                condition.controller.rollout && !matches!(blocker, RolloutBlocker::NoHistory);
            if blocks_restart || !condition.version.is_original() {
                return Some(NodeError::NoRollout(blocker));
            }
        }
        if needs_process_agent(condition) {
            return process_agent_blocker(&found.state);
        }
        None
    }

    /// Whether clients reach the nodes through the API server. Decided once, because an address may respond now and
    /// not later, which would change the drill.
    pub fn forwarded(&self) -> bool {
        self.forwarded
    }

    fn found_at<'a>(
        &'a self,
        namespace: &'a NamespaceId,
    ) -> impl Iterator<Item = &'a FoundNode> + Clone {
        self.found.iter().filter(move |found| found.origin.namespace == *namespace)
    }

    /// The nodes on Kubernetes nodes whose kernels may not support all network faults, and those on another
    /// architecture than firedrill's. Empty without permission to list the Kubernetes nodes.
    pub async fn on_unusual_machines(&self) -> [BTreeSet<NodeId>; 2] {
        let Ok(cluster) = cluster::connect(&self.which).await else { return Default::default() };
        let machines = cluster.machines().list(&ListParams::default()).await;
        unusual_machines(&machines.map(|listed| listed.items).unwrap_or_default()).map(|names| {
            let found = self.found.iter().filter(|found| names.contains(&found.state.machine));
            found.map(|found| found.node.clone()).collect()
        })
    }

    /// Finds out how an agent can shape the traffic of each node, with a short-lived pod on the node's Kubernetes node.
    /// A node's result is the reason if that is unknown.
    pub async fn shaping(
        &self,
        nodes: &BTreeSet<NodeId>,
        image: &AgentImage,
    ) -> Result<BTreeMap<NodeId, Result<Shaping, String>>, Refused> {
        let cluster = &cluster::connect(&self.which).await?;
        let found = self.found.iter().filter(|found| nodes.contains(&found.node));
        let found: Vec<_> = found
            .map(|f| (&f.node, (&f.state.namespace, f.state.machine.as_str(), &f.state.sandbox)))
            .collect();
        let places: BTreeSet<_> = found.iter().map(|(_, place)| *place).collect();
        let requests = stream::iter(places).map(|(namespace, machine, sandbox)| async move {
            let result = match machine {
                "" => Err(ShapingError::NotScheduled),
                machine => {
                    shaping_probe::shaping(&cluster.at(namespace), machine, sandbox, image).await
                }
            };
            let result = match result {
                Err(ShapingError::NoImage(reason)) => {
                    let machine = machine.into();
                    let image = image.name.clone();
                    return Err(SetupError::AgentImageMissing { machine, image, reason });
                }
                Err(ShapingError::Architecture) => {
                    let machine = machine.into();
                    let image = image.name.clone();
                    return Err(SetupError::AgentArchitecture { machine, image });
                }
                Err(e) => Err(e.to_string()),
                Ok(shaping) => Ok(shaping),
            };
            Ok(((namespace, machine, sandbox), result))
        });
        let result: BTreeMap<_, _> =
            requests.buffer_unordered(MAX_CONCURRENT_REQUESTS).try_collect().await?;
        let node_result =
            |(node, place): (&NodeId, _)| Some((node.clone(), result.get(&place)?.clone()));
        Ok(found.into_iter().filter_map(node_result).collect())
    }
}

/// The names of the Kubernetes nodes with an old kernel, and of those with another architecture.
fn unusual_machines(machines: &[Node]) -> [BTreeSet<String>; 2] {
    let own = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
    let [mut old, mut foreign] = <[BTreeSet<String>; 2]>::default();
    for Node { metadata, status, .. } in machines {
        let Some(info) = status.as_ref().and_then(|status| status.node_info.as_ref()) else {
            continue;
        };
        if is_old_kernel(&info.kernel_version) {
            old.extend(metadata.name.clone());
        }
        if info.architecture.as_ref().is_some_and(|found| found != own) {
            foreign.extend(metadata.name.clone());
        }
    }
    [old, foreign]
}

/// A plan's message about the container that faults affect, if pods have several.
fn container_note(found: &[FoundNode]) -> Option<String> {
    let several = found.iter().filter(|found| !found.state.sidecars.is_empty());
    let names: BTreeSet<&str> = several.map(|found| found.state.container.name.as_str()).collect();
    let names = names.into_iter().collect::<Vec<_>>().join(", ");
    (!names.is_empty()).then(|| {
        format!(
            "pods have several containers: faults of processes affect container {names}, and \
             `kill` affects all; `container` selects another one"
        )
    })
}

/// A plan's message about matching pods that are not nodes.
fn terminating_pods_note(terminating_pods: &[String]) -> Option<String> {
    const MAX_NAMES: usize = 5;
    let named = shorten::list(terminating_pods, MAX_NAMES);
    (!terminating_pods.is_empty()).then(|| {
        format!("not drilled, because these pods have ended or are being deleted: {named}")
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn unusual_machines_are_found() {
        let machine = |name: &str, kernel: &str| {
            let status = json!({"nodeInfo": {"kernelVersion": kernel, "architecture": (name == "n2").then_some("s390x")}});
            serde_json::from_value(json!({"metadata": {"name": name}, "status": status})).unwrap()
        };
        let silent = serde_json::from_value(json!({"metadata": {"name": "n0"}})).unwrap();
        let machines = vec![
            silent,
            machine("n1", "5.10.228-219.884.amzn2.x86_64"),
            machine("n2", "6.1.0-50-amd64"),
            machine("n3", "5.15.0-1078-azure"),
        ];
        assert_eq!(unusual_machines(&machines).map(Vec::from_iter), [vec!["n1", "n3"], vec!["n2"]]);
    }
}
