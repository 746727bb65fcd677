//! The zone of a node. The cluster may place each new pod of a node in another zone.
//!
//! So the plan keeps zone faults as written, and the drill asks for the current zones when such a fault starts
//! (`Target::zones`). A node with a fault of its zone stays in that zone until the heal.

use parking_lot::MutexGuard;

use crate::nodes::member::{Member, NodeState};
use firedrill_core::condition::Closed;

impl Member {
    fn zones(&self) -> MutexGuard<'_, (String, String)> {
        self.zones.lock()
    }

    /// The node's zone. During a fault on the zone this is the zone where the fault started, even if the pod has
    /// moved.
    pub fn zone(&self) -> String {
        self.zones().0.clone()
    }

    /// Records the zone of the node's current pod.
    pub fn set_pod_zone(&self, zone: String) {
        self.zones().1 = zone;
    }

    /// Returns the zone of the node's current pod. It also becomes the node's zone, unless a fault may depend on the
    /// old one.
    pub fn sync_zone(&self) -> String {
        let is_idle = |state: &NodeState| {
            state.machine.closed != Closed::Zone && !self.requested_links().has_faults()
        };
        // A locked state means that a fault is being injected or healed now.
        let is_idle = self.state.try_lock().is_ok_and(|state| is_idle(&state));
        let mut zones = self.zones();
        if is_idle {
            zones.0 = zones.1.clone();
        }
        zones.1.clone()
    }
}
