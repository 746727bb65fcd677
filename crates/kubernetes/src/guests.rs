//! Pods that a controller adds next to the nodes during a drill, after manual or automatic scaling. They are not
//! nodes: no fault targets them, and only HTTP clients use them. But a link fault that affects all nodes of a zone
//! applies to them, too. Otherwise a partitioned zone could still communicate through them.
//!
//! Invariant: a pod that replaces a node becomes that node, and is not a guest any more. Its agent keeps running and
//! keeps its faults.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::member::Member;
use super::pod::State;
use firedrill_agent::control::NodeNetwork;
use firedrill_check::inventory::NodeId;

/// The current guests, by pod uid.
#[derive(Debug, Default)]
pub(super) struct Guests(Mutex<BTreeMap<String, Arc<Member>>>);

impl Guests {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Arc<Member>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn all(&self) -> Vec<Arc<Member>> {
        self.lock().values().cloned().collect()
    }

    /// The guest with this name.
    pub fn named(&self, id: &NodeId) -> Option<Arc<Member>> {
        self.lock().values().find(|guest| guest.id == *id).cloned()
    }

    /// Returns the network state and agent of a guest that has become this node, and removes the guest. `None` if the
    /// pod was not a guest.
    pub async fn gives_up(&self, uid: &str, node: &NodeId) -> Option<NodeNetwork> {
        let guest = self.lock().get(uid).filter(|guest| guest.id != *node)?.clone();
        // Wait for an agent that is starting: two agents cannot control the same network.
        let mut known = guest.state.lock().await;
        self.lock().remove(uid)?;
        guest.now.send_replace(State::default());
        Some(std::mem::take(&mut known.node_network))
    }

    /// Updates a guest's pod. Returns false if the pod is not a guest. A pod that has replaced a node counts as a
    /// guest until `gives_up`.
    pub fn see(&self, now: &State) -> bool {
        let guest = self.lock().get(&now.uid).cloned();
        guest.is_some_and(|guest| {
            guest.now.send_replace(now.clone());
            true
        })
    }

    /// Adds a pod with this uid.
    pub fn add(&self, uid: String, guest: Arc<Member>) {
        self.lock().insert(uid, guest);
    }

    /// Removes a pod that is gone.
    pub fn remove(&self, uid: &str) -> Option<Arc<Member>> {
        self.lock().remove(uid)
    }

    /// The guests in a zone.
    pub fn of(&self, zone: &str) -> Vec<Arc<Member>> {
        self.lock().values().filter(|guest| guest.zone() == zone).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::fake;
    use super::*;

    /// The guest's agent is starting, and may already control the pod's network.
    #[tokio::test]
    async fn guest_that_becomes_a_node_keeps_its_agent() {
        let up = fake::up(&fake::Server::new(), &[]);
        let mut now = State { uid: "u1".into(), pod: "web-7".into(), ..State::default() };
        let guest = Arc::new(Member::new("web-7".into(), "dc1".into(), now.clone()));
        up.with.guests.add(now.uid.clone(), guest.clone());
        let starting = guest.state.lock().await;
        let node = NodeId::new("web-1");
        let mut given = std::pin::pin!(up.with.guests.gives_up("u1", &node));
        assert!(tokio::time::timeout(Duration::from_millis(50), &mut given).await.is_err());
        // The starting agent still sees its container's state.
        now.machine = "n1".into();
        assert!(up.with.guests.see(&now));
        assert_eq!(*guest.now.borrow(), now);
        drop(starting);
        assert!(given.await.is_some());
        assert!(!up.with.guests.see(&now) && guest.now.borrow().uid.is_empty());
    }
}
