//! Finds out whether the cluster admits the changes of its Kubernetes nodes, and whether a descheduler would answer
//! them by evicting the pods of other teams.
//!
//! Nothing but a taint keeps only the drill's pods away. A refused binding leaves a pod pending, because the scheduler
//! chooses the same Kubernetes node again. A node affinity would stay in the new pods after the heal.

use std::collections::BTreeSet;

use futures::stream::{self, StreamExt, TryStreamExt};
use kube::ResourceExt;
use kube::api::{DynamicObject, ListParams};
use serde_json::Value;

use super::{FaultNeeds, MAX_CONCURRENT_REQUESTS, Survey};
use crate::api::cluster::Cluster;
use crate::api::secrets::read_config_map;
use crate::changes::machines::{self, MachineRequest};
use crate::error::SetupError;
use crate::objects::namespace::NamespaceId;
use crate::permissions::Permission;
use firedrill_core::condition::{Closed, TaintEffect};

/// The kinds of workloads as which the descheduler's chart installs it: API version, kind and resource.
const WORKLOADS: [(&str, &str, &str); 2] =
    [("batch/v1", "CronJob", "cronjobs"), ("apps/v1", "Deployment", "deployments")];
/// The plugin that evicts the pods of a Kubernetes node with a `NoSchedule` taint.
const TAINT_PLUGIN: &str = "RemovePodsViolatingNodeTaints";

/// Whether a fault gives a Kubernetes node a `NoSchedule` taint. A cordon does that, too.
fn sets_no_schedule(FaultNeeds { condition, .. }: &FaultNeeds) -> bool {
    condition.machine.closed != Closed::Open
        || condition.machine.taints.iter().any(|taint| taint.effect == TaintEffect::NoSchedule)
}

impl Survey {
    /// The first of these faults that a descheduler must not see.
    fn fault_to_protect<'a>(&self, faults: &'a [FaultNeeds]) -> Option<&'a FaultNeeds> {
        if self.needs.allows_descheduler {
            return None;
        }
        faults.iter().find(|fault| sets_no_schedule(fault))
    }

    pub(super) fn descheduler_permissions(&self, faults: &[FaultNeeds]) -> Vec<Permission> {
        if self.fault_to_protect(faults).is_none() {
            return vec![];
        }
        let list = |(version, _, resource): (&'static str, _, _)| {
            let group = version.trim_end_matches("/v1");
            let purpose = "to find a descheduler, which evicts the pods of all teams";
            let permission = Permission::new("list", group, resource, purpose).advised();
            Permission { cluster_wide: true, ..permission }
        };
        WORKLOADS.map(list).into()
    }

    /// Fails if these faults must not or cannot change the Kubernetes nodes of their pods.
    pub(super) async fn check_machines(
        &self,
        cluster: &Cluster,
        faults: &[FaultNeeds],
    ) -> Result<(), SetupError> {
        if let Some(fault) = self.fault_to_protect(faults)
            && let Some(descheduler) = find_descheduler(cluster).await
        {
            return Err(SetupError::Descheduler { fault: fault.description.clone(), descheduler });
        }

        let api = &cluster.machines();
        for fault in faults.iter().filter(|fault| !fault.condition.machine.is_healthy()) {
            let settings = &MachineRequest::new(&fault.condition.machine, true, None).settings;
            let hosts: BTreeSet<&String> = self
                .found
                .iter()
                .filter(|found| fault.nodes.as_ref().is_none_or(|all| all.contains(&found.node)))
                .map(|found| &found.state.machine)
                .filter(|machine| !machine.is_empty())
                .collect();
            let dry_runs = stream::iter(hosts).map(|machine| async move {
                let Some(cause) = machines::refusal(api, machine, settings).await else {
                    return Ok(());
                };
                let fault = fault.description.clone();
                Err(SetupError::MachineChangeRefused { fault, machine: machine.clone(), cause })
            });
            dry_runs.buffered(MAX_CONCURRENT_REQUESTS).try_collect::<()>().await?;
        }
        Ok(())
    }
}

/// Names an active descheduler that may react to taints. `None`: the account sees none.
async fn find_descheduler(cluster: &Cluster) -> Option<String> {
    for (version, kind, resource) in WORKLOADS {
        let api = cluster.cluster_api(version, kind, resource);
        let Ok(listed) = api.list(&ListParams::default()).await else { continue };
        for workload in listed.items {
            let Some(pod) = descheduler_pod(&workload) else { continue };
            let namespace = workload.namespace().unwrap_or_default();
            if may_react_to_taints(&cluster.at(&NamespaceId::new(&namespace)), pod).await {
                return Some(format!("{kind} {namespace}/{}", workload.name_any()));
            }
        }
    }
    None
}

/// The specification of a workload's pods, if it is an active descheduler.
fn descheduler_pod(workload: &DynamicObject) -> Option<&Value> {
    let spec = &workload.data["spec"];
    let template = spec.get("template").unwrap_or(&spec["jobTemplate"]["spec"]["template"]);
    let mut images = template["spec"]["containers"]
        .as_array()?
        .iter()
        .filter_map(|container| container["image"].as_str()?.rsplit('/').next());
    let is_active = spec["suspend"] != true && spec["replicas"] != 0;
    if is_active && images.any(|image| image.contains("descheduler")) {
        Some(&template["spec"])
    } else {
        None
    }
}

/// False only if the policy of a descheduler's pod can be read, and lacks the plugin for taints.
async fn may_react_to_taints(cluster: &Cluster, pod: &Value) -> bool {
    let volumes = pod["volumes"].as_array().into_iter().flatten();
    let mut policies = vec![];
    for name in volumes.filter_map(|volume| volume["configMap"]["name"].as_str()) {
        let files = read_config_map(cluster, name).await.unwrap_or_default();
        policies.extend(files.into_values().filter(|text| text.contains("DeschedulerPolicy")));
    }
    policies.is_empty() || policies.iter().any(|policy| policy.contains(TAINT_PLUGIN))
}
