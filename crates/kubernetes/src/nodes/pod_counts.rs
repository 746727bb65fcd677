//! The pods that count towards the sizes of groups, including those that are no nodes.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use crate::objects::namespace::NamespaceId;
use crate::objects::pod::{PodState, has_ended, pending_reason};
use crate::objects::selection::{PodSelection, workload};
use crate::objects::{Pod, Workload};

/// The selected pods, by uid, as the watch reports them.
#[derive(Debug, Default)]
pub(crate) struct PodCounts {
    pub pods: Mutex<BTreeMap<String, CountedPod>>,
    /// Cancelled when the watch has listed all pods.
    pub is_listed: CancellationToken,
}

#[derive(Debug, Clone)]
pub(crate) struct CountedPod {
    pub namespace: NamespaceId,
    pub groups: BTreeSet<String>,
    pub workload: Option<Workload>,
    /// The name of its ReplicaSet or StatefulSet.
    pub owner: Option<String>,
    pub is_scheduled: bool,
    pub is_ready: bool,
    /// How many pods its owner had left when it began to end. `None`: it does not end.
    pub remaining: Option<usize>,
    pub pending_reason: Option<String>,
}

impl PodCounts {
    /// Records the state of a pod. If the pod is ending, returns its controller and the number of pods that remain.
    pub fn update(
        &self,
        pods: &PodSelection,
        pod: &Pod,
        state: &PodState,
    ) -> Option<(Workload, usize)> {
        let groups = pods.groups_of(pod);
        let owner = owner_name(pod);
        let mut all = self.pods.lock();

        // The siblings are counted only once, when the pod begins to end.
        let mut remaining = all.remove(&state.uid).and_then(|before| before.remaining);
        if remaining.is_none() && state.terminating {
            let live_siblings = all
                .values()
                .filter(|other| other.namespace == state.namespace && other.owner == owner)
                .filter(|other| other.remaining.is_none())
                .count();
            remaining = Some(live_siblings);
        }

        let is_ending = pod.metadata.deletion_timestamp.is_some();
        let is_present = !has_ended(pod) || is_ending;
        if is_present && (pods.is_member(pod) || !groups.is_empty()) {
            let counted = CountedPod {
                namespace: state.namespace.clone(),
                groups,
                workload: workload(pod),
                owner,
                is_scheduled: !state.machine.is_empty(),
                is_ready: state.ready,
                remaining,
                pending_reason: pending_reason(pod),
            };
            all.insert(state.uid.clone(), counted);
        }
        if !is_ending {
            return None;
        }
        Some((workload(pod)?, remaining?))
    }

    /// Forgets the pods with these uids.
    pub fn remove(&self, is_gone: impl Fn(&str) -> bool) {
        self.pods.lock().retain(|uid, _| !is_gone(uid));
    }
}

/// The name of the object that controls a pod, such as its ReplicaSet.
fn owner_name(pod: &Pod) -> Option<String> {
    pod.metadata
        .owner_references
        .iter()
        .flatten()
        .find(|owner| owner.controller == Some(true))
        .map(|owner| owner.name.clone())
}
