//! The zone of each Kubernetes node, with the names that the nodes' zones have. The scenario or the pods' labels may
//! use other names for a zone than the Kubernetes nodes' labels. Pure.

use std::collections::{BTreeMap, BTreeSet};

/// The zones of Kubernetes nodes, by Kubernetes node name.
pub(crate) type MachineZones = BTreeMap<String, String>;

/// The zone label of each Kubernetes node, if it has one.
pub(crate) type ZoneLabels = BTreeMap<String, Option<String>>;

/// Maps Kubernetes nodes to zones. `nodes` has the Kubernetes node and the zone of each node. A Kubernetes node gets
/// the zone of the nodes on it; a Kubernetes node without nodes gets the zone of the nodes on Kubernetes nodes with the
/// same label. Ambiguous Kubernetes nodes are left out.
pub(crate) fn map_machines<'a>(
    labels: &'a ZoneLabels,
    nodes: impl Iterator<Item = (&'a str, &'a str)>,
) -> MachineZones {
    let mut by_machine: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    let mut by_label: BTreeMap<Option<&str>, BTreeSet<&str>> = BTreeMap::new();
    for (machine, zone) in nodes {
        by_machine.entry(machine).or_default().insert(zone);
        let label = labels.get(machine).and_then(Option::as_deref);
        by_label.entry(label).or_default().insert(zone);
    }
    let only = |zones: &BTreeSet<&'a str>| {
        if zones.len() == 1 { zones.first().copied() } else { None }
    };
    let zone = |machine: &str, label: Option<&'a str>| match (
        by_machine.get(machine),
        by_label.get(&label),
    ) {
        (Some(zones), _) => only(zones),
        (None, Some(zones)) => label.filter(|label| zones.contains(label)).or(only(zones)),
        (None, None) => label, // a zone without nodes
    };
    let all = labels.iter().filter_map(|(machine, label)| {
        Some((machine.clone(), zone(machine, label.as_deref())?.to_string()))
    });
    all.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn zones_of(machines: &[(&str, &str)], nodes: &[(&str, &str)]) -> String {
        let label = |label: &str| Some(label.to_string()).filter(|label| !label.is_empty());
        let labels = machines.iter().map(|(m, l)| (m.to_string(), label(l))).collect();
        let zones = map_machines(&labels, nodes.iter().copied());
        let zones: Vec<String> = zones.iter().map(|(m, zone)| format!("{m}={zone}")).collect();
        zones.join(" ")
    }

    #[test]
    fn spare_machine_gets_zone_of_its_label() {
        let machines = [("m1", "a"), ("m2", "a"), ("m3", "b"), ("m4", "b"), ("m5", "c")];
        // Zones named by the Kubernetes nodes' labels, and by the scenario.
        let same = zones_of(&machines, &[("m1", "a"), ("m3", "b")]);
        assert_eq!(same, "m1=a m2=a m3=b m4=b m5=c");
        let renamed = zones_of(&machines, &[("m1", "paris"), ("m3", "rome")]);
        assert_eq!(renamed, "m1=paris m2=paris m3=rome m4=rome m5=c");
    }

    #[test]
    fn ambiguous_spare_machine_has_no_zone() {
        let one_zone = [("m1", "a"), ("m2", "a"), ("m3", "a")];
        assert_eq!(zones_of(&one_zone, &[("m1", "dc1"), ("m2", "dc2")]), "m1=dc1 m2=dc2");
        assert_eq!(zones_of(&one_zone, &[("m1", "dc1"), ("m1", "dc2")]), "");
        // Without labels, all Kubernetes nodes get the zone of the nodes.
        let bare = [("m1", ""), ("m2", "")];
        assert_eq!(zones_of(&bare, &[("m1", "default")]), "m1=default m2=default");
        assert_eq!(zones_of(&bare, &[]), "");
    }
}
