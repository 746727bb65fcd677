//! Says what the faults change outside the scenario's namespaces, because other teams feel those changes.

use std::collections::BTreeSet;

use crate::Survey;
use crate::changes::machines::lost_zone_taint;
use firedrill_core::condition::{Closed, Machine, Power, TaintEffect};
use firedrill_record::inventory::Inventory;
use firedrill_scenario::Scenario;
use firedrill_scenario::plan::{self, Plan};
use firedrill_text::shorten;

/// How many zones or Kubernetes nodes a note names.
const LISTED_MAX: usize = 5;

/// One note for each planned fault that changes Kubernetes nodes. `has_commands`: they can be switched off.
pub(super) fn of_plan(plan: &Plan, survey: &Survey, has_commands: bool) -> BTreeSet<String> {
    let placements = survey.placements();
    let mut notes = BTreeSet::new();
    for fault in &plan.faults {
        let mut machine = Machine::default();
        let mut hosts = BTreeSet::new();
        let mut zones = BTreeSet::new();
        let effects = fault.possible_effects(&plan.inventory);
        for (node, condition) in effects.into_iter().flat_map(|effect| effect.conditions) {
            if !condition.machine.is_healthy() {
                machine = machine.join(condition.machine);
                hosts.extend(placements.get(&node).map(|placement| &placement.machine));
                zones.extend(
                    plan.inventory.nodes().iter().filter(|one| one.id == node).map(|one| &one.zone),
                );
            }
        }
        let hosts = format!(
            "the Kubernetes nodes of its pods (now among {})",
            shorten::list(hosts, LISTED_MAX)
        );
        let zone = match zones.first() {
            Some(zone) if zones.len() == 1 => zone,
            _ => "the lost zone",
        };
        let name = format!("`{}` (line {})", fault.fault, fault.line);
        notes.extend(describe(&name, &machine, &hosts, zone, has_commands));
    }
    notes
}

/// The same for the faults on demand.
pub(super) fn on_demand(
    scenario: &Scenario,
    inventory: &Inventory,
    has_commands: bool,
) -> Vec<String> {
    let unplanned = Scenario { faults: vec![], site: None, ..scenario.clone() };
    let mut notes = vec![];
    for fault in plan::possible_faults(&unplanned, inventory) {
        let name = format!("`{}` on demand", fault.fault);
        let hosts = "the Kubernetes nodes of its pods";
        notes.extend(describe(
            &name,
            &fault.condition.machine,
            hosts,
            "the lost zone",
            has_commands,
        ));
    }
    notes
}

/// `None`: the fault changes nothing outside.
fn describe(
    fault: &str,
    machine: &Machine,
    hosts: &str,
    zone: &str,
    has_commands: bool,
) -> Option<String> {
    let mut changes = vec![];
    match machine.closed {
        Closed::Open => {}
        Closed::Machine => changes.push(format!(
            "cordons {hosts}, so no new pod starts there, and operators may move the primaries of \
             other teams away"
        )),
        Closed::Zone => changes.push(format!(
            "taints all Kubernetes nodes of {zone} with {}, so no new pod of any team starts there",
            lost_zone_taint()
        )),
    }
    for taint in &machine.taints {
        let effect = match taint.effect {
            TaintEffect::PreferNoSchedule => "new pods of all teams avoid them",
            TaintEffect::NoSchedule => "no new pod of any team starts there",
            TaintEffect::NoExecute => "the cluster evicts the pods of all teams from there",
        };
        changes.push(format!("taints {hosts} with {taint}, so {effect}"));
    }
    match machine.power {
        Power::Off if has_commands => {
            changes.push(format!("switches off {hosts}, with the pods of all teams"))
        }
        Power::Cut => changes.push(format!("disconnects {hosts}, with the pods of all teams")),
        Power::On | Power::Off => {}
    }
    if changes.is_empty() {
        return None;
    }
    Some(format!("outside the scenario's namespaces, {fault} {}", changes.join("; it also ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn machines_are_switched_off_only_with_commands() {
        let lost = Machine { closed: Closed::Zone, power: Power::Off, ..Machine::default() };
        let note = |has_commands| describe("f", &lost, "n1", "dc1", has_commands).unwrap();
        assert!(note(false).contains("taints all Kubernetes nodes of dc1"));
        assert_eq!([false, true].map(|with| note(with).contains("switches off n1")), [false, true]);
        assert_eq!(describe("f", &Machine::default(), "n1", "dc1", true), None);
    }
}
