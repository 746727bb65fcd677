//! The conditions with which nodes have a proxy for their calls during the whole drill.

use std::collections::BTreeMap;

use super::{Plan, UnsupportedReason};
use crate::error::{FaultError, PlanError};
use crate::fault::{At, Leaders, Place, SeededRng};
use crate::{Scenario, Target};
use firedrill_core::condition::{Calls, Condition, Dependency, Server, Watch};
use firedrill_judge::calls::CallsCheck;
use firedrill_record::inventory::{Inventory, NodeId};

type Conditions = BTreeMap<NodeId, Condition>;

/// Those of one check `calls`. Their marks are empty, because only the drill knows them.
pub(super) fn of(
    scenario: &Scenario,
    inventory: &Inventory,
    (place, check): (Place, &CallsCheck),
) -> Result<Conditions, FaultError> {
    let leaders = Leaders::new();
    let name = At { value: check.to.clone(), place };
    let (to, _, callers) =
        scenario.selector(inventory, &leaders, SeededRng::new(0, "")).dependency(&name)?;
    let same =
        || scenario.call_checks().map(|(_, other)| other).filter(|other| other.to == check.to);
    let key = same().find_map(|other| other.idempotency_key.clone());
    let paths = same().filter_map(|other| other.path.clone()).collect();
    let watch = Watch { to, mark: String::new(), key, paths };
    let calls = Calls { watches: [watch].into(), ..Calls::default() };
    let condition = Condition { calls, ..Condition::default() };
    Ok(callers.into_iter().map(|node| (node, condition.clone())).collect())
}

/// Those of all checks. Adds an error for each that the target does not support.
pub(super) fn all(
    scenario: &Scenario,
    inventory: &Inventory,
    unsupported: &UnsupportedReason,
    errors: &mut Vec<(Place, PlanError)>,
) -> Conditions {
    let mut all = Conditions::new();
    for (place, check) in scenario.call_checks() {
        // An unknown group has an error of its own.
        let conditions = of(scenario, inventory, (place, check)).unwrap_or_default();
        if let Some(reason) =
            conditions.iter().find_map(|(node, condition)| unsupported(node, condition))
        {
            let error =
                FaultError::Unsupported { target: scenario.target.kind().to_string(), reason };
            errors.push((place, PlanError::Fault { fault: "calls", error }));
        }
        for (node, condition) in conditions {
            let known = all.remove(&node).unwrap_or_default();
            all.insert(node, known.join(condition));
        }
    }
    all
}

/// Adds the dependencies of the plan's faults. Otherwise an injection would have to reset the open connections.
pub(super) fn add_proxies(scenario: &Scenario, plan: &mut Plan) {
    // Local nodes call a host at an address for which only the proxy has a certificate.
    for (name, dependency) in &scenario.dependencies {
        if let (Target::Local(_), Some(host)) = (&scenario.target.value, &dependency.host)
            && dependency.is_decrypted()
        {
            let server = Server::Host(host.clone());
            let to = Dependency { name: name.clone(), server, port: dependency.port.clone() };
            for node in plan.inventory.ids() {
                plan.watched.entry(node.clone()).or_default().calls.proxied.insert(to.clone());
            }
        }
    }
    for (node, Condition { calls, .. }) in plan.upcoming() {
        for fault in calls.faults {
            plan.watched.entry(node.clone()).or_default().calls.proxied.insert(fault.to);
        }
    }
}
