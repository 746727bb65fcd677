//! The objects on which a fault's Events are written: the pods of its nodes, the Kubernetes nodes that it changes, and
//! the controller that it changes. `kubectl describe` then shows the drill there.

use std::collections::{BTreeMap, BTreeSet};

use crate::drill::events::Object;
use crate::drill::running_target::RunningTarget;
use firedrill_core::condition::{Closed, Condition};
use firedrill_core::event::{Event, EventKind};
use firedrill_record::inventory::NodeId;

/// Writes an Event on each object: on the affected pod when the fault starts, on the current pod when it is healed.
pub(crate) fn announce(target: &RunningTarget, event: &Event) {
    let (fault, conditions) = match &event.kind {
        EventKind::Injected { fault, conditions: Some(conditions) } => (fault, conditions),
        EventKind::Healed(fault) => (fault, &BTreeMap::new()),
        _ => return,
    };
    let event_queue = target.event_queue.lock().clone();
    let Some(event_queue) = event_queue else { return };
    let pods = fault.nodes.iter().filter_map(|id| target.context.members.get(id)).map(|member| {
        let pod_at_injection = member.pod_at_injection.lock().clone();
        let current = member.current.borrow().clone();
        let pod = if fault.healed.is_some() || pod_at_injection.uid.is_empty() {
            current
        } else {
            pod_at_injection
        };
        Object::Pod(pod.namespace, pod.pod, pod.uid)
    });
    event_queue.push(fault, pods.collect(), || affected_objects(target, conditions));
}

fn affected_objects(
    target: &RunningTarget,
    conditions: &BTreeMap<NodeId, Condition>,
) -> BTreeSet<Object> {
    let mut objects = BTreeSet::new();
    for (id, condition) in conditions {
        let Some(member) = target.context.members.get(id) else { continue };
        if !condition.machine.is_healthy() {
            // The pod may have moved since the fault started.
            let pod_at_injection = member.pod_at_injection.lock().clone();
            objects.extend(
                Some(pod_at_injection.machine).filter(|name| !name.is_empty()).map(Object::Machine),
            );
        }
        if condition.machine.closed == Closed::Zone {
            let machines = target.context.machines_in(&member.zone());
            objects.extend(machines.into_iter().map(Object::Machine));
        }
        if crate::changes_controller(condition) {
            let controller = member.origin.controller.clone();
            objects.extend(controller.map(Object::Controller));
        }
    }
    objects
}
