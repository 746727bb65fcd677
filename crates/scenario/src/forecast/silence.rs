//! Finds limits that the workload's own clients cannot meet, because they notice a silent node too late.

use super::{judged, text};
use crate::Scenario;
use crate::plan::{Plan, PlannedFault};
use crate::workload::SHORT_TIMEOUT;
use firedrill_core::condition::{Condition, Delivery, Life, Peer};
use firedrill_judge::spec::{Recovery, Since};

/// A client leaves a silent node when an operation has timed out.
pub fn late_timeout(
    name: &str,
    rule: &Recovery,
    scenario: &Scenario,
    plan: &Plan,
) -> Option<String> {
    let workload = scenario.workload.as_ref()?;
    let timeout = workload.timeout();
    // Clients get the long default only if their balancer does not depend on it.
    let is_long_default = workload.written_timeout.is_none() && timeout > SHORT_TIMEOUT;
    if timeout.0 < rule.within.0 || is_long_default {
        return None;
    }
    let fault = silent_fault(rule, scenario, plan)?;
    Some(text::late_timeout(name, rule, fault, timeout))
}

/// A subscriber leaves a silent node after one to two heartbeats.
pub fn late_heartbeat(
    name: &str,
    rule: &Recovery,
    scenario: &Scenario,
    plan: &Plan,
) -> Option<String> {
    let reconnect = scenario.workload.as_ref()?.reconnect.as_ref();
    let heartbeat = reconnect.map(|settings| settings.value.clone()).unwrap_or_default().heartbeat;
    if heartbeat.0.saturating_mul(2) < rule.within.0 {
        return None;
    }
    let fault = silent_fault(rule, scenario, plan)?;
    Some(text::late_heartbeat(name, rule, fault, heartbeat))
}

/// The first fault of a check that may silence a node to which the clients connect.
fn silent_fault<'a>(
    rule: &'a Recovery,
    scenario: &Scenario,
    plan: &'a Plan,
) -> Option<&'a PlannedFault> {
    if rule.from != Since::Injection {
        return None;
    }
    let entries =
        scenario.workload_nodes().unwrap_or_else(|| plan.inventory.ids().cloned().collect());
    judged(rule, plan).find(|fault| {
        let effects = fault.possible_effects(&plan.inventory);
        let mut conditions = effects.iter().flat_map(|effect| &effect.conditions);
        conditions.any(|(node, condition)| entries.contains(node) && is_silent(condition))
    })
}

fn is_silent(condition: &Condition) -> bool {
    let to_clients = condition.links.to.get(&Peer::Clients);
    condition.ends_silently()
        || condition.life == Life::Paused
        || to_clients.is_some_and(|link| link.delivery == Delivery::Drop)
}
