//! Counts the pods of groups, and tells a pod that was scaled away from one that died.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::autoscalers::{self, Autoscalers, Workload};
use super::error::ApiError;
use super::objects::Pod;
use super::pod::{PodState, has_ended, pending_reason};
use super::running_target::RunningTarget;
use super::selection::{PodSelection, workload};
use firedrill_check::history::NodeEventKind;
use firedrill_check::history::scaling::{ALL_NODES, GroupSize, Obstacle};
use firedrill_core::runtime;
use firedrill_target::{Notice, TargetError};

/// The selected pods, by uid, as the watch reports them.
#[derive(Debug, Default)]
pub(super) struct PodCounts {
    pods: Mutex<BTreeMap<String, CountedPod>>,
    /// Cancelled when the watch has listed all pods.
    pub is_listed: CancellationToken,
}

#[derive(Debug, Clone)]
struct CountedPod {
    groups: BTreeSet<String>,
    workload: Option<Workload>,
    /// The name of its ReplicaSet or StatefulSet.
    owner: Option<String>,
    is_scheduled: bool,
    is_ready: bool,
    /// How many pods its owner had left when it began to end. `None`: it does not end.
    remaining: Option<usize>,
    pending_reason: Option<String>,
}

impl PodCounts {
    /// Records the state of a pod. Returns its controller and how many pods it has left, if the pod is ending.
    pub fn update(
        &self,
        pods: &PodSelection,
        pod: &Pod,
        state: &PodState,
    ) -> Option<(Workload, usize)> {
        let (groups, mut all) = (pods.groups_of(pod), self.pods.lock());
        let before = all.remove(&state.uid);
        let mut owners = pod.metadata.owner_references.iter().flatten();
        let owner =
            owners.find(|owner| owner.controller == Some(true)).map(|owner| owner.name.clone());
        let siblings = || {
            all.values().filter(|other| other.owner == owner && other.remaining.is_none()).count()
        };
        let remaining =
            before.and_then(|before| before.remaining).or_else(|| state.terminating.then(siblings));
        if (!has_ended(pod) || pod.metadata.deletion_timestamp.is_some())
            && (pods.is_member(pod) || !groups.is_empty())
        {
            let (is_scheduled, is_ready) = (!state.machine.is_empty(), state.ready);
            let (workload, pending_reason) = (workload(pod), pending_reason(pod));
            all.insert(
                state.uid.clone(),
                CountedPod {
                    groups,
                    workload,
                    owner,
                    is_scheduled,
                    is_ready,
                    remaining,
                    pending_reason,
                },
            );
        }
        workload(pod).zip(remaining).filter(|_| pod.metadata.deletion_timestamp.is_some())
    }

    /// Forgets the pods with these uids.
    pub fn remove(&self, is_gone: impl Fn(&str) -> bool) {
        self.pods.lock().retain(|uid, _| !is_gone(uid));
    }
}

impl RunningTarget {
    /// Sends the notices of a node. Its death is no death if its pod was deleted, and the controller wants no more pods
    /// than it had left then.
    pub(super) fn notify(
        self: &Arc<Self>,
        mut notices: Vec<Notice>,
        removal: Option<(Workload, usize)>,
    ) {
        let target = self.clone();
        // The receiver may be gone at the end of the drill.
        let send = move |notices: Vec<Notice>| {
            notices.into_iter().for_each(|notice| _ = target.context.notices.send(notice))
        };
        let death = notices.iter().position(|notice| matches!(notice.kind, NodeEventKind::Died(_)));
        let Some((death, (workload, remaining))) = death.zip(removal) else { return send(notices) };
        let cluster = self.cluster.clone();
        runtime::spawn(async move {
            let replicas = autoscalers::replicas(&cluster, &workload).await.ok().flatten();
            if replicas.is_some_and(|replicas| replicas as usize <= remaining) {
                (notices[death].kind, notices[death].exit) =
                    (NodeEventKind::Ended("scaled down".into()), None);
            }
            send(notices);
        });
    }

    pub(super) async fn group_sizes(
        &self,
        groups: &[String],
    ) -> Result<Vec<GroupSize>, TargetError> {
        self.pod_counts.is_listed.cancelled().await;
        let mut sizes = vec![];
        for group in groups {
            sizes.push(
                self.group_size(group)
                    .await
                    .map_err(|e| TargetError::platform(ApiError::from(e)))?,
            );
        }
        match *self.watch_interrupted.borrow() {
            true => Err(TargetError::platform(super::error::PodsNotWatched)),
            false => Ok(sizes),
        }
    }

    async fn group_size(&self, name: &String) -> Result<GroupSize, kube::Error> {
        let options = &self.context.options;
        let is_group =
            options.pods.sources.iter().any(|source| source.group.as_ref() == Some(name));
        let is_selected = |pod: &&CountedPod| match is_group {
            true => pod.groups.contains(name),
            false => {
                name == ALL_NODES
                    || pod.workload.as_ref().is_some_and(|workload| workload.1 == *name)
            }
        };
        let pods: Vec<CountedPod> =
            self.pod_counts.pods.lock().values().filter(is_selected).cloned().collect();
        let active = || pods.iter().filter(|pod| pod.remaining.is_none());
        let count = |is_counted: &dyn Fn(&CountedPod) -> bool| {
            active().filter(|pod| is_counted(pod)).count() as u32
        };
        let mut size = GroupSize::default();
        (size.created, size.scheduled, size.ready) =
            (count(&|_| true), count(&|pod| pod.is_scheduled), count(&|pod| pod.is_ready));
        size.terminating = pods.len() as u32 - size.created;
        if !options.scaled_groups.contains(name) {
            return Ok(size);
        }
        size.obstacles.extend(active().find_map(|pod| {
            let obstacle = if pod.is_scheduled { Obstacle::NotStarting } else { Obstacle::NoRoom };
            Some((obstacle, pod.pending_reason.clone()?))
        }));
        let workloads: BTreeMap<_, _> =
            pods.iter().map(|pod| (&pod.workload, &pod.owner)).collect();
        let (autoscalers, mut desired) = (Autoscalers::list(&self.cluster).await?, vec![]);
        for (workload, owner) in workloads {
            let created = count(&|pod| pod.workload == *workload);
            let Some((workload, owner)) = workload.as_ref().zip(owner.as_ref()) else {
                desired.push(Some(created));
                continue;
            };
            let replicas = autoscalers::replicas(&self.cluster, workload).await?;
            size.obstacles
                .extend(autoscalers.iter().flat_map(|all| all.obstacles(workload, replicas)));
            if replicas > Some(created) {
                size.obstacles.extend(autoscalers::creation_failure(&self.cluster, owner).await?);
            }
            desired.push(replicas);
        }
        size.desired = desired.into_iter().sum();
        Ok(size)
    }
}
