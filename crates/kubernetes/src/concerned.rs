//! The objects on which a fault's Events are written: the pods of its nodes, the machines that it cordons, and the
//! controller that it changes. `kubectl describe` then shows the drill there.

use std::collections::BTreeSet;
use std::sync::PoisonError;

use super::news::Object;
use super::up::RunningTarget;
use firedrill_core::condition::Closed;
use firedrill_target::News;

/// Writes an Event on each object: on the affected pod when the fault starts, on the current pod when it is healed.
pub(super) fn announce(up: &RunningTarget, told: &News) {
    let board = up.board.lock().unwrap_or_else(PoisonError::into_inner).clone();
    let Some(board) = board else { return };
    let pods = told.nodes.iter().filter_map(|id| up.members.get(id)).map(|member| {
        let struck = member.struck.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let now = member.now.borrow().clone();
        let pod = if told.healed || struck.uid.is_empty() { now } else { struck };
        Object::Pod(pod.pod, pod.uid)
    });
    board.tell(told, pods.collect(), || concerned(up, told));
}

fn concerned(up: &RunningTarget, told: &News) -> BTreeSet<Object> {
    let mut found = BTreeSet::new();
    for (id, condition) in &told.conditions {
        let Some(member) = up.members.get(id) else { continue };
        if !condition.machine.is_healthy() {
            // The pod may have moved since the fault started.
            let struck = member.struck.lock().unwrap_or_else(PoisonError::into_inner).clone();
            found.extend(Some(struck.machine).filter(|name| !name.is_empty()).map(Object::Machine));
        }
        if condition.machine.closed == Closed::Zone {
            let of_zone = up.machines.iter().filter(|(_, zone)| **zone == member.zone());
            found.extend(of_zone.map(|(name, _)| Object::Machine(name.clone())));
        }
        if !condition.controller.is_healthy() {
            let own = up.with.options.pods.chosen.controller();
            found.extend(own.map(|(kind, name)| Object::Controller(kind, name)));
        }
    }
    found
}
