//! Pods that a controller adds next to the nodes during a drill, after manual or automatic scaling. They are not
//! nodes: no fault targets them, and only HTTP clients use them. But a link fault that affects all nodes of a zone
//! applies to them, too. Otherwise a partitioned zone could still communicate through them.
//!
//! Invariant: a pod that replaces a node becomes that node, and is not an added pod any more. Its agent keeps running
//! and keeps its faults.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};

use crate::nodes::member::Member;
use crate::objects::pod::PodState;
use firedrill_agent::control::NodeNetwork;
use firedrill_record::inventory::NodeId;

/// The current added pods, by pod uid.
#[derive(Debug, Default)]
pub(crate) struct AddedPods(Mutex<BTreeMap<String, Arc<Member>>>);

impl AddedPods {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Arc<Member>>> {
        self.0.lock()
    }

    pub fn all(&self) -> Vec<Arc<Member>> {
        self.lock().values().cloned().collect()
    }

    /// The added pod with this name.
    pub fn named(&self, id: &NodeId) -> Option<Arc<Member>> {
        self.lock().values().find(|added_pod| added_pod.id == *id).cloned()
    }

    /// Returns the network state and agent of an added pod that has become this node, and removes the added pod. `None`
    /// if the pod was not an added pod.
    pub async fn promote(&self, uid: &str, node: &NodeId) -> Option<NodeNetwork> {
        let added_pod = self.lock().get(uid).filter(|added_pod| added_pod.id != *node)?.clone();
        // Wait for an agent that is starting: two agents cannot control the same network.
        let mut state = added_pod.state.lock().await;
        self.lock().remove(uid)?;
        added_pod.current.send_replace(PodState::default());
        Some(std::mem::take(&mut state.agents.network))
    }

    /// Updates an added pod's pod. Returns false if the pod is not an added pod. A pod that has replaced a node counts
    /// as a added pod until `promote`.
    pub fn update(&self, current: &PodState) -> bool {
        let added_pod = self.lock().get(&current.uid).cloned();
        added_pod.is_some_and(|added_pod| {
            added_pod.current.send_replace(current.clone());
            true
        })
    }

    /// Adds a pod with this uid.
    pub fn add(&self, uid: String, added_pod: Arc<Member>) {
        self.lock().insert(uid, added_pod);
    }

    /// Removes a pod that is gone.
    pub fn remove(&self, uid: &str) -> Option<Arc<Member>> {
        self.lock().remove(uid)
    }

    /// The added pods in a zone.
    pub fn in_zone(&self, zone: &str) -> Vec<Arc<Member>> {
        self.lock().values().filter(|added_pod| added_pod.zone() == zone).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::drill::fake;

    /// The added pod's agent is starting, and may already control the pod's network.
    #[tokio::test]
    async fn added_pod_that_becomes_a_node_keeps_its_agent() {
        let target = fake::running_target(&fake::Server::new(), &[]);
        let mut current = PodState { uid: "u1".into(), pod: "web-7".into(), ..PodState::default() };
        let added_pod = Arc::new(Member::new("web-7".into(), "dc1".into(), current.clone()));
        target.context.added_pods.add(current.uid.clone(), added_pod.clone());
        let starting = added_pod.state.lock().await;
        let node = NodeId::new("web-1");
        let mut promotion = std::pin::pin!(target.context.added_pods.promote("u1", &node));
        assert!(tokio::time::timeout(Duration::from_millis(50), &mut promotion).await.is_err());
        // The starting agent still sees its container's state.
        current.machine = "n1".into();
        assert!(target.context.added_pods.update(&current));
        assert_eq!(*added_pod.current.borrow(), current);
        drop(starting);
        assert!(promotion.await.is_some());
        assert!(
            !target.context.added_pods.update(&current)
                && added_pod.current.borrow().uid.is_empty()
        );
    }
}
