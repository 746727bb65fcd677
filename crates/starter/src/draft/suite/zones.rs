//! The zones of a system, and the drills in which it loses one.

use std::collections::BTreeSet;

use super::group_drills::WITH_SPARE;
use super::{Drill, MARGIN, Rank, SECONDS_AROUND_FAULTS, START, recovery_during_fault, redundancy};
use crate::draft::recognize::DraftGroup;
use crate::draft::{Component, Layout};
use crate::{file_name_of, quote};

/// The end of the name of such a drill.
pub(super) const SUFFIX: &str = "-is-lost";
/// The zone of the nodes that have no label, if others have one.
const OUTSIDE: &str = "outside";
/// The limit in seconds if a zone has only optional groups.
const LIMIT_MIN: u32 = 10;

/// The entries of the target's `zones`: each node of the Compose services that lack the label, with its zone.
pub(in crate::draft) fn zones_field(all: &[Component], label: &str) -> Vec<(String, &'static str)> {
    let mut nodes = vec![];
    for Component { name, replicas, .. } in all.iter().filter(|one| !one.labels.contains_key(label))
    {
        match replicas {
            1 => nodes.push(name.clone()),
            _ => nodes.extend((1..=*replicas).map(|number| format!("{name}-{number}"))),
        }
    }
    nodes.into_iter().map(|node| (node, OUTSIDE)).collect()
}

/// A drill for each zone that the system should survive. Pods move, so on Kubernetes one drill stands for all zones.
pub(super) fn drills(layout: &Layout) -> Vec<Drill> {
    let all = layout.zones();
    let mut zones = all.clone();
    zones.retain(|zone| layout.group_without_spare(zone).is_none());
    zones.retain(|zone| layout.groups_in(zone).iter().all(|group| group.accepts_agents()));
    if layout.is_compose {
        let of_zone = |zone: &&str| {
            let name = format!("zone-{}", file_name_of(zone));
            drill(layout, &name, &format!("The zone {zone}"), zone, &layout.groups_in(zone))
        };
        return zones.iter().map(of_zone).collect();
    }
    if zones.is_empty() || zones != all {
        return vec![];
    }
    let groups = layout.drilled_groups();
    let leading = groups.iter().find(|group| layout.knows_leader(group));
    let zone = leading.map_or("one".into(), |group| format!("{}/leader", group.name));
    vec![drill(layout, "zone", "A zone", &zone, &groups)]
}

/// Says which zones get no drill, and why.
pub(super) fn advice(layout: &Layout) -> Vec<String> {
    let describe = |zone| {
        let group = &layout.group_without_spare(zone)?.name;
        Some(format!("no drill loses the zone {zone}, because {group} has no spare outside it"))
    };
    layout.zones().into_iter().filter_map(describe).collect()
}

/// `zone`: the zone as the fault selects it. `groups`: those that may have members there.
fn drill(layout: &Layout, name: &str, subject: &str, zone: &str, groups: &[&DraftGroup]) -> Drill {
    let limits = groups.iter().filter_map(|group| layout.limit_of_silence(group));
    let limit = limits.max().unwrap_or(LIMIT_MIN);
    let seconds = limit + MARGIN;
    let mut body = format!(
        "blast_radius: {{nodes: null, zones: 1}}\n\
         faults: [{{at: {START}s, for: {seconds}s, inject: {{datacenter-loss: {{zone: {}}}}}}}]\n\
         checks:\n{}",
        quote(zone),
        recovery_during_fault(limit)
    );
    body.extend(groups.iter().map(|group| redundancy(layout, group)));
    Drill {
        name: format!("{name}{SUFFIX}"),
        description: format!("{subject} goes dark. {WITH_SPARE}."),
        body,
        seconds: seconds + SECONDS_AROUND_FAULTS,
        rank: Rank::ZoneLoss,
        is_in_gate: false,
    }
}

impl<'a> Layout<'a> {
    /// The zones of a group's members. `None` stands for members outside all zones.
    fn zones_of(&self, group: &DraftGroup<'a>) -> BTreeSet<Option<&'a str>> {
        let mut zones = BTreeSet::new();
        for one in &group.components {
            match self.zone_label.and_then(|label| one.labels.get(label)) {
                Some(zone) => zones.extend([Some(zone.as_str())]),
                None if one.machine_zones.is_empty() => zones.extend([None]),
                None => zones.extend(one.machine_zones.iter().map(|zone| Some(zone.as_str()))),
            }
        }
        zones
    }

    /// The zones of the drilled groups. Empty unless there are several.
    fn zones(&self) -> BTreeSet<&'a str> {
        let groups = self.drilled_groups();
        let all: BTreeSet<_> = groups.iter().flat_map(|one| self.zones_of(one)).flatten().collect();
        if all.len() > 1 { all } else { BTreeSet::new() }
    }

    fn groups_in(&self, zone: &str) -> Vec<&'a DraftGroup<'a>> {
        let mut groups = self.drilled_groups();
        groups.retain(|group| self.zones_of(group).contains(&Some(zone)));
        groups
    }

    /// The first group that users need, and that has no member outside this zone that could take over.
    fn group_without_spare(&self, zone: &str) -> Option<&'a DraftGroup<'a>> {
        self.groups_in(zone).into_iter().find(|group| {
            let has_spare = self.failover(group).is_some() && self.zones_of(group).len() > 1;
            !has_spare && self.is_only_cache(group) != Some(true)
        })
    }
}
