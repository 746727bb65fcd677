//! The zone of a node. The cluster may place each new pod of a node in another zone.

use std::sync::{MutexGuard, PoisonError};

use super::member::{Member, NodeState};
use firedrill_core::condition::Closed;

impl Member {
    fn zones(&self) -> MutexGuard<'_, (String, String)> {
        self.zones.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The node's zone. During a fault on the zone this is the zone where the fault started, even if the pod has
    /// moved.
    pub fn zone(&self) -> String {
        self.zones().0.clone()
    }

    /// Records the zone of the node's current pod.
    pub fn stands_in(&self, zone: String) {
        self.zones().1 = zone;
    }

    /// Returns the zone of the node's current pod. It also becomes the node's zone, unless a fault may depend on the
    /// old one.
    pub fn settle(&self) -> String {
        let rests =
            |known: &NodeState| known.machine.closed != Closed::Zone && self.asked().is_healthy();
        // A locked state means that a fault is being injected or healed now.
        let rests = self.state.try_lock().is_ok_and(|known| rests(&known));
        let mut zones = self.zones();
        if rests {
            zones.0 = zones.1.clone();
        }
        zones.1.clone()
    }
}
