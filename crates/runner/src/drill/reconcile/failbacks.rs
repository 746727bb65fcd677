//! A runbook's own fence can keep a server down after the heal of a custom fault, whose `prove` then still reports the
//! fault. With a failback, that proof is repeated after it.

use super::Reconciler;
use firedrill_core::condition::UserCommand;
use firedrill_record::history::Change;

impl Reconciler {
    /// Declares that a failback follows the heal of this fault. Call it before the heal.
    pub fn expect_failback(&self, id: u32) {
        let effect = self.active().get(&id).cloned();
        self.failing_back.lock().extend(effect.map(|effect| (id, effect)));
    }

    pub(super) fn awaits_failback(&self, custom: &UserCommand) -> bool {
        let faults = self.failing_back.lock();
        let mut conditions = faults.values().flat_map(|effect| effect.conditions.values());
        conditions.any(|condition| condition.commands.contains(custom))
    }

    /// Measures the heal of a fault again. `None`: no part of its proof has waited for the failback.
    pub async fn prove_after_failback(&self, id: u32) -> Option<Change> {
        let effect = self.failing_back.lock().remove(&id)?;
        let mut nodes = vec![];
        for node in effect.conditions.keys() {
            let state = &mut *self.nodes.get(node)?.lock().await;
            if !state.postponed.is_empty() {
                state.healed.append(&mut state.postponed);
                nodes.push(node.clone());
            }
        }
        if nodes.is_empty() {
            return None;
        }
        // A change without a new fault applies the nodes' conditions again, and proves the heals in `healed`.
        Some(self.change(&nodes, None).await)
    }
}
