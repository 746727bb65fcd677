//! Counts the pods of groups, and tells a pod that was scaled away from one that died.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::error::ApiError;
use crate::nodes::autoscalers::{self, Autoscalers};
use crate::nodes::context::Context;
use crate::nodes::pod_counts::{CountedPod, PodCounts};
use crate::objects::Workload;
use crate::objects::namespace::NamespaceId;
use firedrill_core::runtime;
use firedrill_platform::{Notice, TargetError};
use firedrill_record::history::NodeEventKind;
use firedrill_record::history::scaling::{ALL_NODES, GroupSize, Obstacle};

/// Sends the notices of a node. It was scaled away if its pod was deleted, and the controller wants no more pods
/// than it had left then.
pub(crate) fn notify(
    context: &Arc<Context>,
    namespace: &NamespaceId,
    mut notices: Vec<Notice>,
    removal: Option<(Workload, usize)>,
) {
    let shared = context.clone();
    // The receiver may be gone at the end of the drill.
    let send = move |notices: Vec<Notice>| {
        notices.into_iter().for_each(|notice| _ = shared.notices.send(notice))
    };
    let death = notices.iter().position(|notice| matches!(notice.kind, NodeEventKind::Died(_)));
    let Some((death, (workload, remaining))) = death.zip(removal) else { return send(notices) };
    let cluster = context.cluster.at(namespace);
    runtime::spawn(async move {
        let replicas = autoscalers::replicas(&cluster, &workload).await.ok().flatten();
        if replicas.is_some_and(|replicas| replicas as usize <= remaining) {
            notices[death].kind = NodeEventKind::Ended("scaled down".into());
            notices[death].exit = None;
        }
        send(notices);
    });
}

pub(crate) async fn group_sizes(
    context: &Context,
    pod_counts: &PodCounts,
    groups: &[String],
) -> Result<Vec<GroupSize>, TargetError> {
    pod_counts.is_listed.cancelled().await;
    let mut sizes = vec![];
    for group in groups {
        sizes.push(
            group_size(context, pod_counts, group)
                .await
                .map_err(|e| TargetError::platform(ApiError::from(e)))?,
        );
    }
    if *context.watch_interrupted.borrow() {
        Err(TargetError::platform(crate::error::PodsNotWatched))
    } else {
        Ok(sizes)
    }
}

/// Counts the pods of the group or workload `name`. Only a scaled group gets its desired size and its obstacles, which
/// take requests to the cluster.
async fn group_size(
    context: &Context,
    pod_counts: &PodCounts,
    name: &String,
) -> Result<GroupSize, kube::Error> {
    let options = &context.options;
    let is_group = options.pods.sources.iter().any(|source| source.group.as_ref() == Some(name));
    let is_selected = |pod: &&CountedPod| {
        if is_group {
            pod.groups.contains(name)
        } else {
            name == ALL_NODES || pod.workload.as_ref().is_some_and(|workload| workload.1 == *name)
        }
    };
    let pods: Vec<CountedPod> =
        pod_counts.pods.lock().values().filter(is_selected).cloned().collect();
    let active: Vec<&CountedPod> = pods.iter().filter(|pod| pod.remaining.is_none()).collect();
    let mut size = GroupSize::default();
    size.created = active.len() as u32;
    size.scheduled = active.iter().filter(|pod| pod.is_scheduled).count() as u32;
    size.ready = active.iter().filter(|pod| pod.is_ready).count() as u32;
    size.terminating = pods.len() as u32 - size.created;
    if !options.scaled_groups.contains(name) {
        return Ok(size);
    }

    size.obstacles.extend(pending_obstacle(&active));
    let owners: BTreeMap<_, _> =
        pods.iter().map(|pod| ((&pod.namespace, &pod.workload), &pod.owner)).collect();
    let mut desired = vec![];
    for ((namespace, workload), owner) in owners {
        let created = active
            .iter()
            .filter(|pod| pod.namespace == *namespace && pod.workload == *workload)
            .count() as u32;
        let (Some(workload), Some(owner)) = (workload, owner) else {
            // No controller scales these pods.
            desired.push(Some(created));
            continue;
        };
        let cluster = context.cluster.at(namespace);
        let autoscalers = Autoscalers::list(&cluster).await?;
        let replicas = autoscalers::replicas(&cluster, workload).await?;
        size.obstacles.extend(autoscalers.iter().flat_map(|all| all.obstacles(workload, replicas)));
        if replicas > Some(created) {
            size.obstacles.extend(autoscalers::creation_failure(&cluster, owner).await?);
        }
        desired.push(replicas);
    }
    // The sum is unknown if one of its parts is.
    size.desired = desired.into_iter().sum();
    Ok(size)
}

/// The obstacle of the first pod that cannot start, with the cluster's message.
fn pending_obstacle(pods: &[&CountedPod]) -> Option<(Obstacle, String)> {
    pods.iter().find_map(|pod| {
        let reason = pod.pending_reason.clone()?;
        let obstacle = if pod.is_scheduled { Obstacle::NotStarting } else { Obstacle::NoRoom };
        Some((obstacle, reason))
    })
}
