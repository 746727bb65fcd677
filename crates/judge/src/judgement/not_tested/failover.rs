//! Finds an outage that `from: heal` has excused, although a spare member could have ended it.

use std::collections::{BTreeMap, BTreeSet};

use super::pass::Pass;
use super::text;
use crate::Spec;
use crate::judgement::recoveries::analyzed_recoveries;
use crate::normal::group_of_each_node;
use crate::spec::Since;
use crate::times::window::Window;
use firedrill_record::history::{FaultSpan, Record};
use firedrill_record::inventory::NodeId;

pub(super) fn excused_outage(Pass { run, analysis, passed, .. }: &Pass) -> Option<String> {
    let rule = passed.iter().find_map(|(check, _)| match &check.spec {
        Spec::Recovery(rule) if rule.from == Since::Heal => Some(rule),
        _ => None,
    })?;
    let times = analyzed_recoveries(run, analysis, rule).from_injection;
    let groups = group_of_each_node(&run.groups, &run.header.inventory);

    // The first fault of each group.
    let mut excused: BTreeMap<&str, &FaultSpan> = BTreeMap::new();
    for window in Window::all(run) {
        let lasted_until_heal = times
            .iter()
            .flatten()
            .any(|time| time.fault == window.fault.number() && time.until_heal_ms.is_some());
        if lasted_until_heal
            && has_spares(&groups, &affected_nodes(run, &window))
            && let Some(group) = window.fault.nodes.first().and_then(|node| groups.get(node))
        {
            excused.entry(group).or_insert(window.fault);
        }
    }
    text::failover(&excused)
}

/// The nodes of a fault, and of the others that overlap it.
fn affected_nodes<'a>(record: &'a Record, window: &Window) -> BTreeSet<&'a NodeId> {
    let own = window.time();
    Window::all(record)
        .filter(|other| other.time().start < own.end && own.start < other.time().end)
        .flat_map(|other| &other.fault.nodes)
        .collect()
}

/// Whether the group of each affected node keeps at least half of its members. Fewer cannot be expected to take over.
fn has_spares(groups: &BTreeMap<NodeId, String>, affected: &BTreeSet<&NodeId>) -> bool {
    affected.iter().all(|node| {
        let members = groups.iter().filter(|(_, group)| groups.get(*node) == Some(group));
        let (lost, spare): (Vec<_>, Vec<_>) = members.partition(|(id, _)| affected.contains(id));
        !spare.is_empty() && spare.len() >= lost.len()
    })
}
