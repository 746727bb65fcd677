//! Finds out which nodes share a Kubernetes node, and which of them a drain may evict.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use crate::agents::blockers::deletion_blocker;
use crate::api::access_review::missing_permissions;
use crate::drill::spared::UsedPods;
use crate::error::NodeError;
use crate::nodes::context::Context;
use crate::nodes::member::Member;
use crate::objects::pod::PodState;
use crate::objects::selection::{Origin, renames_pods};
use crate::permissions::Permission;
use firedrill_scenario::plan::neighbours::{Placement, Placements};
use firedrill_target::restore_kubernetes::Kind;

/// See [`firedrill_target::Orchestrator::placements`].
pub(crate) async fn read(context: &Context, called: Option<&BTreeSet<SocketAddr>>) -> Placements {
    let Context { cluster, options, machine_zones, .. } = context;
    let used = match called {
        Some(called) => UsedPods::read(cluster, &options.pods, machine_zones, called, false).await,
        None => UsedPods::default(),
    };
    let of_member = async |member: &Member| {
        let pod = member.current.borrow().clone();
        let mut found = placement(&member.origin, &pod, &used)?;
        if called.is_some() && !may_evict(context, member, &pod).await {
            let remedy = format!(
                "this account may not evict pods in namespace {}; \
                 apply `firedrill manifests rbac` again",
                pod.namespace
            );
            found.eviction_blocker.get_or_insert(remedy);
        }
        Some((member.id.clone(), found))
    };
    futures::future::join_all(context.members.values().map(of_member))
        .await
        .into_iter()
        .flatten()
        .collect()
}

/// The placement of a node's pod, if it has one.
pub(crate) fn placement(origin: &Origin, pod: &PodState, used: &UsedPods) -> Option<Placement> {
    if pod.machine.is_empty() || pod.terminating {
        return None;
    }
    let kind = origin.workload.as_ref().map_or("", |(kind, _)| kind);
    let renamed =
        (origin.is_by_name && renames_pods(kind)).then_some(NodeError::ReplacementRenamed);
    Some(Placement {
        machine: pod.machine.clone(),
        is_daemon: kind == Kind::DaemonSet.name(),
        eviction_blocker: deletion_blocker(pod).or(renamed).map(|error| error.to_string()),
        used_pods: used.evicted_from(&pod.machine),
    })
}

/// The roles of earlier releases allow evictions only in the namespaces of a fault's selected nodes.
async fn may_evict(context: &Context, member: &Member, pod: &PodState) -> bool {
    let eviction = Permission::new("create", "", "pods/eviction", "");
    let eviction = Permission { names: vec![pod.pod.clone()], ..eviction };
    // If the cluster does not answer, the eviction itself reports that.
    let missing = missing_permissions(&context.cluster_of(member), &[eviction]).await;
    missing.unwrap_or_default().is_empty()
}
