//! Queries the cluster while planning: finds the nodes, and checks the permissions that a drill needs. Changes
//! nothing, except that short-lived pods test how traffic can be shaped.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use futures::stream::{self, StreamExt, TryStreamExt};
use kube::api::ListParams;

use super::access_review::missing_permissions;
use super::admission::{self, AgentImage};
use super::blockers::{deletion_blocker, network_agent_blocker, process_agent_blocker};
use super::cluster::{self, Cluster, Which};
use super::controller::Kind;
use super::discover::{self, Discovered, FoundNode};
use super::entry_point::{EntryPoint, EntryRequest};
use super::error::{NodeError, RolloutBlocker, SetupError, ShapingError};
use super::forward::{self, ClientAccess};
use super::mesh::mesh_sidecar;
use super::objects::Node;
use super::permissions::{self, Permission, roles};
use super::resource_faults::{self, PROCESS_CAPABILITIES};
use super::selection::{PodSelection, renames_pods};
use super::termination::SIGTERM_FIRST;
use super::{needs_network_agent, needs_process_agent, prefers_agent, terminates_pod};
use super::{relays, service_traffic, shaping_probe};
use firedrill_agent::control::is_old_kernel;
use firedrill_agent::network::protocol::Shaping;
use firedrill_core::condition::{Condition, Peer, Release, Version};
use firedrill_record::inventory::{Groups, NodeId};
use firedrill_record::shorten;
use firedrill_target::{Refused, TargetError};

/// The maximum number of concurrent requests.
const MAX_CONCURRENT_REQUESTS: usize = 16;

/// The state of the nodes while planning.
#[derive(Debug, Clone)]
pub struct Survey {
    which: Which,
    pods: PodSelection,
    found: Vec<FoundNode>,
    needs: Needs,
    /// The Service or Ingress that the workload uses.
    pub(super) entry_point: Option<EntryPoint>,
    /// The controllers that faults scale or restart.
    pub(super) changed_controllers: BTreeSet<(Kind, String)>,
    /// Those that an autoscaler owns, each with a note on that.
    pub(super) autoscaled: BTreeMap<(Kind, String), String>,
    /// The controllers whose rollout would not replace their pods.
    rollout_blockers: BTreeMap<(Kind, String), RolloutBlocker>,
    /// Pods that match but are not nodes, because they have ended or are being deleted.
    terminating_pods: Vec<String>,
    machines: bool,
    release: u32,
    /// Whether clients reach the nodes through the API server.
    forwarded: bool,
}

/// What a scenario needs from the cluster, in addition to the conditions of its faults.
#[derive(Debug, Clone, Default)]
pub struct Needs {
    pub(super) clients: ClientAccess,
    /// The numbers of all ports.
    pub(super) ports: Vec<u16>,
    pub(super) entry_point: Option<EntryRequest>,
    /// Whether it runs commands in pods.
    pub(super) executes: bool,
    /// Whether its clients reach a Service through relay pods, if they can.
    pub(super) uses_relays: bool,
    /// Whether a check judges an autoscaler.
    pub(super) judges_scaling: bool,
    /// The groups whose controllers it scales or restarts. `None` stands for all nodes.
    pub(super) controller_groups: Vec<Option<String>>,
}

/// Finds the nodes.
pub async fn survey(which: &Which, pods: &PodSelection, needs: Needs) -> Result<Survey, Refused> {
    let cluster = cluster::connect(which).await?;
    let found = discover::find(&cluster, pods, false).await?;
    let Discovered { nodes, machines, rollout_blockers, terminating_pods, .. } = found;
    let (entry_point, mut addresses) = match &needs.entry_point {
        Some(request) => request.find(&cluster).await.map(|(found, all)| (Some(found), all))?,
        None => (None, vec![]),
    };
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
        autoscaled: super::autoscalers::notes(&cluster, &changed).await,
        which: which.clone(),
        pods: pods.clone(),
        changed_controllers: changed,
        found: nodes,
        rollout_blockers,
        terminating_pods,
        machines: machines.is_some(),
        forwarded,
        release: cluster.release,
        needs,
        entry_point,
    })
}

impl Survey {
    /// The nodes and their zones.
    pub fn nodes(&self) -> impl Iterator<Item = (NodeId, String)> + '_ {
        self.found.iter().map(|found| (found.node.clone(), found.zone.clone()))
    }

    /// The members of the groups.
    pub(super) fn groups(&self) -> Groups {
        let mut groups = Groups::new();
        for found in &self.found {
            for group in &found.origin.groups {
                groups.entry(group.clone()).or_default().push(found.node.clone());
            }
        }
        groups
    }

    /// The controller by which the scenario selects a node.
    pub(super) fn controller_of(&self, node: &NodeId) -> Option<&(Kind, String)> {
        self.found.iter().find(|found| found.node == *node)?.origin.controller.as_ref()
    }

    /// Names both versions of each deploy of a node.
    pub(super) fn describe_versions(&self, node: &NodeId, version: &Version) -> Vec<String> {
        let found = self.found.iter().find(|found| found.node == *node);
        let Some((found, (kind, name))) = found.zip(self.controller_of(node)) else {
            return vec![];
        };
        let old = &found.state.version.image;
        let describe = |release: &Release| {
            let command = if release.command.is_some() { " and another command" } else { "" };
            let new = release.label(release.image.as_ref().unwrap_or(old));
            format!("{} {name} goes from {old} to {new}{command}, and back", kind.name())
        };
        version.releases().map(describe).collect()
    }

    /// Names a volume that the condition would delete with the node's pod.
    pub(super) fn discarded_storage(&self, node: &NodeId, condition: &Condition) -> Option<String> {
        let found = self.found.iter().find(|found| found.node == *node)?;
        let name = found
            .state
            .ephemeral_volume
            .as_ref()
            .filter(|_| terminates_pod(condition) || !condition.version.is_original())?;
        Some(format!("the ephemeral volume {name}"))
    }

    /// The name of the node's pod, or that of its owner if a replacement would get another name. It does not depend on
    /// how the scenario selects the pod.
    pub(super) fn lock_name(&self, node: &NodeId) -> Option<String> {
        let found = self.found.iter().find(|found| found.node == *node)?;
        let owner = found.origin.workload.as_ref().filter(|(kind, _)| renames_pods(kind));
        let owner = owner.map(|(kind, name)| format!("{}s/{name}", kind.to_lowercase()));
        owner.or_else(|| Some(found.state.pod.clone()))
    }

    /// Returns an error if a node's pod has been pending for `time_limit` because it cannot start.
    pub fn pending_pod(&self, time_limit: Duration) -> Option<Refused> {
        self.found.iter().find_map(|found| {
            let (reason, age) = found.pending_reason.as_ref()?;
            let (node, pod) = (found.node.clone(), found.state.pod.clone());
            (*age >= time_limit)
                .then(|| SetupError::PodPending { node, pod, reason: reason.clone() }.into())
        })
    }

    /// Returns an error if a node's pod does not support its faults.
    pub fn unsupported_fault(&self, upcoming: &BTreeMap<NodeId, Condition>) -> Option<Refused> {
        // A link is measured from both ends, so every pod needs an agent.
        let is_network_affected = upcoming.values().any(needs_network_agent);
        self.found.iter().find_map(|found| {
            let condition = upcoming.get(&found.node);
            let host_network =
                is_network_affected.then(|| network_agent_blocker(&found.state)).flatten();
            let no_controller = condition
                .filter(|c| terminates_pod(c))
                .and_then(|_| deletion_blocker(&found.state));
            // A pod that is selected by name cannot be found under a new one.
            let renamed = condition.filter(|c| {
                terminates_pod(c) && found.has_generated_name && found.origin.is_by_name
            });
            let renamed = renamed.map(|_| NodeError::ReplacementRenamed);
            let cut = condition.filter(|c| self.forwarded && c.links.involves(&Peer::Clients));
            let cut = cut.map(|_| NodeError::ClientsForwarded);
            let rollout_blocker = condition
                .and_then(|c| {
                    let blocker = *self.rollout_blockers.get(found.origin.controller.as_ref()?)?;
                    let is_restarted =
                        c.controller.rollout && !matches!(blocker, RolloutBlocker::NoHistory);
                    (is_restarted || !c.version.is_original()).then_some(blocker)
                })
                .map(NodeError::NoRollout);
            let shared_processes = condition
                .filter(|c| needs_process_agent(c))
                .and_then(|_| process_agent_blocker(&found.state));
            let mesh =
                condition.filter(|c| !c.calls.is_empty()).and_then(|_| mesh_sidecar(&found.state));
            let error = host_network
                .or(mesh)
                .or(no_controller)
                .or(renamed)
                .or(cut)
                .or(rollout_blocker)
                .or(shared_processes)?;
            Some(TargetError::Node { node: found.node.clone(), why: error.to_string() }.into())
        })
    }

    /// Whether clients reach the nodes through the API server. Decided once, because an address may respond now and
    /// not later, which would change the drill.
    pub fn forwarded(&self) -> bool {
        self.forwarded
    }

    /// All permissions that a drill needs. `faults` has a description of each fault, and the condition that it may
    /// cause.
    pub fn permissions(&self, faults: &[(String, Condition)]) -> Vec<Permission> {
        let has_generated_name = self.found.iter().any(|found| found.has_generated_name);
        let names = self.found.iter().map(|found| found.state.pod.clone());
        let workloads = self.found.iter().filter_map(|found| found.origin.workload.as_ref());
        let scaling = self.needs.judges_scaling.then(|| super::autoscalers::permissions(workloads));
        let required = permissions::required_permissions(&permissions::DrillFacts {
            selectors: self.pods.sources.iter().map(|source| &source.selector).collect(),
            changed_controllers: self.changed_controllers.clone(),
            executes: self.needs.executes,
            entry_point: self
                .needs
                .entry_point
                .iter()
                .flat_map(EntryRequest::permissions)
                .collect(),
            names: (!has_generated_name && scaling.is_none()).then(|| names.collect()),
            machines: self.machines,
            forwarded: self.forwarded,
            release: self.release,
            faults,
        });
        let mut advised = scaling.unwrap_or_default();
        advised.extend(relays::permissions().into_iter().filter(|_| self.needs.uses_relays));
        let has_link_faults = faults.iter().any(|(_, condition)| crate::needs_services(condition));
        advised.extend(has_link_faults.then(service_traffic::permission));
        permissions::with_advised(required, advised)
    }

    /// Checks these permissions. Returns messages about missing optional ones, and fails if others are missing.
    /// `role` is the name of the suggested role, `image` the agents' image if the drill needs agents.
    pub async fn check_permissions(
        &self,
        faults: &[(String, Condition)],
        role: &str,
        image: Option<&AgentImage>,
    ) -> Result<Vec<String>, Refused> {
        let cluster = cluster::connect(&self.which).await?;
        let (namespace, permissions) = (&self.which.namespace, self.permissions(faults));
        let (missing_optional, missing): (Vec<Permission>, Vec<Permission>) =
            missing_permissions(&cluster, &permissions)
                .await?
                .into_iter()
                .partition(|permission| permission.optional);
        if !missing.is_empty() {
            let (roles, namespace) = (roles(&permissions, role, namespace), namespace.clone());
            return Err(SetupError::MissingPermissions { missing, namespace, roles }.into());
        }
        let is_network_affected =
            faults.iter().any(|(_, condition)| needs_network_agent(condition));
        let process_conditions =
            faults.iter().map(|(_, condition)| condition).filter(|c| needs_process_agent(c));
        let process_capabilities =
            process_conditions.map(resource_faults::capabilities).max_by_key(|all| all.len());
        if let (Some(image), Some(first), true) =
            (image, self.found.first(), is_network_affected || process_capabilities.is_some())
        {
            let (pods, pod) = (cluster.pods(), &first.state);
            let refusal = admission::check_admission(
                &pods,
                namespace,
                pod,
                image,
                is_network_affected,
                process_capabilities,
            )
            .await;
            if let Some(refused) = refusal {
                return Err(refused.into());
            }
        }
        let mut notes = permission_notes(&permissions, &missing_optional, namespace);
        let kills = faults.iter().any(|(_, condition)| prefers_agent(condition));
        let is_noted = missing_optional
            .iter()
            .any(|permission| permission.subresource == "ephemeralcontainers");
        if kills
            && !is_noted
            && process_capabilities.is_none_or(|capabilities| capabilities.is_empty())
        {
            let error = self.kill_agent_blocker(&cluster, image).await;
            notes.extend(
                error.map(|error| format!("kill: processes will be {SIGTERM_FIRST}: {error}")),
            );
        }
        if faults.iter().any(|(_, condition)| needs_process_agent(condition)) {
            notes.extend(container_note(&self.found));
        }
        let clients = if self.forwarded { forward::FORWARDED_NOTE } else { forward::DIRECT_NOTE };
        notes.push(clients.to_string());
        notes.extend(self.entry_point.as_ref().map(EntryPoint::describe));
        notes.extend(terminating_pods_note(&self.terminating_pods));
        Ok(notes)
    }

    /// Why no agent can kill processes, as far as this can be checked without starting one.
    async fn kill_agent_blocker(
        &self,
        cluster: &Cluster,
        image: Option<&AgentImage>,
    ) -> Option<String> {
        let Some(image) = image else { return Some(NodeError::NoAgentImage.to_string()) };
        let shared_processes =
            self.found.iter().find_map(|found| process_agent_blocker(&found.state));
        if let Some(error) = shared_processes {
            return Some(error.to_string());
        }
        let (pods, pod) = (cluster.pods(), &self.found.first()?.state);
        let process_capabilities = Some(PROCESS_CAPABILITIES);
        let refused = admission::check_admission(
            &pods,
            &self.which.namespace,
            pod,
            image,
            false,
            process_capabilities,
        )
        .await?;
        Some(refused.to_string())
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
        let found: Vec<_> =
            found.map(|f| (&f.node, (f.state.machine.as_str(), &f.state.sandbox))).collect();
        let places: BTreeSet<_> = found.iter().map(|(_, place)| *place).collect();
        let requests = stream::iter(places).map(|(machine, sandbox)| async move {
            let result = match machine {
                "" => Err(ShapingError::NotScheduled),
                machine => shaping_probe::shaping(cluster, machine, sandbox, image).await,
            };
            let result = match result {
                Err(ShapingError::NoImage(reason)) => {
                    let (machine, image) = (machine.into(), image.name.clone());
                    return Err(SetupError::AgentImageMissing { machine, image, reason });
                }
                Err(ShapingError::Architecture) => {
                    let (machine, image) = (machine.into(), image.name.clone());
                    return Err(SetupError::AgentArchitecture { machine, image });
                }
                Err(e) => Err(e.to_string()),
                Ok(shaping) => Ok(shaping),
            };
            Ok(((machine, sandbox), result))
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
        let is_foreign = info.architecture.as_ref().is_some_and(|found| found != own);
        old.extend(metadata.name.clone().filter(|_| is_old_kernel(&info.kernel_version)));
        foreign.extend(metadata.name.clone().filter(|_| is_foreign));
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

/// A plan's messages about permissions.
fn permission_notes(
    permissions: &[Permission],
    missing_optional: &[Permission],
    namespace: &str,
) -> Vec<String> {
    let actions = |cluster: bool| {
        let permissions = permissions
            .iter()
            .filter(|permission| !permission.optional && permission.cluster_wide == cluster);
        permissions.map(Permission::action).collect::<Vec<_>>().join(", ")
    };
    let mut line = format!("needed in namespace {namespace}, and allowed: {}", actions(false));
    if permissions.iter().any(|permission| permission.cluster_wide) {
        line += &format!("; in the cluster: {}", actions(true));
    }
    let mut lines = vec![line];
    if !missing_optional.is_empty() {
        let missing_optional: Vec<String> = missing_optional
            .iter()
            .map(|permission| format!("{} ({})", permission.action(), permission.purpose))
            .collect();
        lines.push(format!("done without, for it is not allowed: {}", missing_optional.join(", ")));
    }
    lines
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
