//! The zone of each machine, with the names that the nodes' zones have. The scenario or the pods' labels may use
//! other names for a zone than the machines' labels. Pure.

use std::collections::{BTreeMap, BTreeSet};

/// The zones of machines, by machine name.
pub(super) type Machines = BTreeMap<String, String>;

/// The zone label of each machine, if it has one.
pub(super) type Labels = BTreeMap<String, Option<String>>;

/// Maps machines to zones. `nodes` has the machine and the zone of each node. A machine gets the zone of the nodes on
/// it; a machine without nodes gets the zone of the nodes on machines with the same label. Ambiguous machines are
/// left out.
pub(super) fn of_machines<'a>(
    labels: &'a Labels,
    nodes: impl Iterator<Item = (&'a str, &'a str)>,
) -> Machines {
    let mut on: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    let mut beside: BTreeMap<Option<&str>, BTreeSet<&str>> = BTreeMap::new();
    for (machine, zone) in nodes {
        on.entry(machine).or_default().insert(zone);
        let label = labels.get(machine).and_then(Option::as_deref);
        beside.entry(label).or_default().insert(zone);
    }
    let only = |zones: &BTreeSet<&'a str>| zones.first().copied().filter(|_| zones.len() == 1);
    let zone = |machine: &str, label: Option<&'a str>| match (on.get(machine), beside.get(&label)) {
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

    fn told(machines: &[(&str, &str)], nodes: &[(&str, &str)]) -> String {
        let label = |label: &str| Some(label.to_string()).filter(|label| !label.is_empty());
        let labels = machines.iter().map(|(m, l)| (m.to_string(), label(l))).collect();
        let zones = of_machines(&labels, nodes.iter().copied());
        let zones: Vec<String> = zones.iter().map(|(m, zone)| format!("{m}={zone}")).collect();
        zones.join(" ")
    }

    #[test]
    fn spare_machine_gets_zone_of_its_label() {
        let machines = [("m1", "a"), ("m2", "a"), ("m3", "b"), ("m4", "b"), ("m5", "c")];
        // Zones named by the machines' labels, and by the scenario.
        let same = told(&machines, &[("m1", "a"), ("m3", "b")]);
        assert_eq!(same, "m1=a m2=a m3=b m4=b m5=c");
        let own = told(&machines, &[("m1", "paris"), ("m3", "rome")]);
        assert_eq!(own, "m1=paris m2=paris m3=rome m4=rome m5=c");
    }

    #[test]
    fn ambiguous_spare_machine_has_no_zone() {
        let one_zone = [("m1", "a"), ("m2", "a"), ("m3", "a")];
        assert_eq!(told(&one_zone, &[("m1", "dc1"), ("m2", "dc2")]), "m1=dc1 m2=dc2");
        assert_eq!(told(&one_zone, &[("m1", "dc1"), ("m1", "dc2")]), "");
        // Without labels, all machines get the zone of the nodes.
        let bare = [("m1", ""), ("m2", "")];
        assert_eq!(told(&bare, &[("m1", "default")]), "m1=default m2=default");
        assert_eq!(told(&bare, &[]), "");
    }
}
