//! Compares the zones of `clients_in`, `regions` and `links` with those of the nodes.

use super::UnsupportedReason;
use crate::error::{FaultError, GeographyError, PlanError};
use crate::fault::{At, Place};
use crate::{Scenario, ZoneLink};
use firedrill_record::inventory::Inventory;

pub(super) fn check(
    scenario: &Scenario,
    inventory: &Inventory,
    unsupported: &UnsupportedReason,
) -> Vec<(Place, PlanError)> {
    let known: Vec<_> = inventory.zones().into_iter().map(String::from).collect();
    let mut errors = vec![];
    let entries = || scenario.workload.iter().flat_map(|workload| workload.entry_zones());
    let zones = scenario.links.iter().flat_map(|link| &link.between).chain(scenario.clients_in());
    for At { value: name, place } in
        zones.chain(entries()).filter(|zone| !known.contains(zone)).cloned()
    {
        let error = FaultError::UnknownName { kind: "zone", name, place, known: known.clone() };
        errors.push((place, PlanError::Selection(error)));
    }
    let group = scenario.workload.as_ref().and_then(|load| load.group.as_ref());
    if let Some((group, members)) =
        group.and_then(|name| scenario.members.get_key_value(&name.value))
    {
        let members = inventory.only(members);
        for zone in entries()
            .filter(|zone| known.contains(zone) && !members.zones().contains(zone.as_str()))
        {
            let error =
                GeographyError::NoMemberInZone { group: group.clone(), zone: zone.value.clone() };
            errors.push((zone.place, PlanError::Selection(FaultError::Geography(error))));
        }
    }
    for link in &scenario.links {
        let conditions = ZoneLink::conditions([&link.value], inventory);
        if let Some(reason) = conditions.iter().find_map(|(node, own)| unsupported(node, own)) {
            let error =
                FaultError::Unsupported { target: scenario.target.kind().to_string(), reason };
            errors.push((link.place, PlanError::Fault { fault: "links", error }));
        }
    }
    errors
}
