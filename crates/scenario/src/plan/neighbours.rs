//! Extends a fault of a Kubernetes node to the other nodes that run there, its *neighbours*.
//!
//! Pods move, so the plan has only the selected nodes, and the drill adds their neighbours when the fault starts.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::blast::{Footprint, excess};
use super::footprint::footprint;
use super::{Plan, PlannedFault};
use crate::Scenario;
use crate::fault::Effect;
use firedrill_core::condition::{Closed, Condition, Life, Machine, Power};
use firedrill_record::history::FaultKind;
use firedrill_record::inventory::NodeId;

/// Where a node's pod runs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Placement {
    /// Its Kubernetes node.
    pub machine: String,
    /// Whether it belongs to a DaemonSet, whose pods a drain leaves running.
    pub is_daemon: bool,
    /// Why firedrill cannot evict it.
    pub eviction_blocker: Option<String>,
    /// The pods on the same Kubernetes node that the nodes use and that are no nodes, each with a remedy.
    pub used_pods: Vec<String>,
}

/// The placement of each node that has a scheduled pod.
pub type Placements = BTreeMap<NodeId, Placement>;

/// What a fault does next to its selected nodes.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Neighbours {
    /// The further nodes that it affects.
    pub added: BTreeSet<NodeId>,
    /// What a drain leaves running, each with the reason or the remedy.
    pub spared: BTreeSet<String>,
}

/// Whether a condition affects all pods of the node's Kubernetes node. A drain that expects a refusal only tests a
/// budget.
pub fn affects_neighbours(condition: &Condition) -> bool {
    let is_drain = condition.is_drain() && !condition.expect_refusal;
    // The loss of a zone has selected all nodes there.
    let is_lost = condition.machine.power != Power::On && condition.machine.closed != Closed::Zone;
    is_drain || is_lost || condition.machine.evicts()
}

/// Adds the neighbours to the effect of a fault. `active` has the victims of the other active faults.
pub fn add_neighbours(
    (scenario, plan): (&Scenario, &Plan),
    fault: &PlannedFault,
    effect: &mut Effect,
    placements: &Placements,
    active: &BTreeSet<NodeId>,
) -> Neighbours {
    let mut neighbours = Neighbours::default();
    let mut selected = effect.conditions.clone();
    selected.retain(|_, condition| affects_neighbours(condition));
    for (node, condition) in &selected {
        let Some(own) = placements.get(node) else { continue };
        let is_drain = condition.is_drain();
        if is_drain {
            neighbours.spared.extend(own.used_pods.iter().cloned());
        }
        if is_drain && own.is_daemon {
            let machine = Machine { closed: Closed::Machine, ..Machine::default() };
            let cordon = Condition { life: Life::Running, machine, ..Condition::default() };
            effect.conditions.insert(node.clone(), cordon);
            effect.victims.retain(|victim| victim != node);
        }

        for (other, placement) in placements {
            let is_neighbour =
                placement.machine == own.machine && !effect.conditions.contains_key(other);
            if !is_neighbour || is_drain && placement.is_daemon {
                continue;
            }
            // Only a drain can leave a pod out.
            let victims = active.iter().chain(&effect.victims).chain([other]).cloned().collect();
            if is_drain && let Some(blocker) = &placement.eviction_blocker {
                neighbours.spared.insert(format!("{other} ({blocker})"));
            } else if is_drain && exceeds_blast_radius(scenario, plan, fault, victims) {
                neighbours.spared.insert(format!("{other} (raise `blast_radius` to include it)"));
            } else {
                effect.conditions.insert(other.clone(), condition.clone());
                effect.victims.push(other.clone());
                neighbours.added.insert(other.clone());
            }
        }
    }
    if !neighbours.added.is_empty() {
        effect.victims.sort();
        effect.what += &format!(", with {}", names(&neighbours.added));
    }
    neighbours
}

/// Whether these victims of a fault are too many, together with those of the faults that start before its heal.
fn exceeds_blast_radius(
    scenario: &Scenario,
    plan: &Plan,
    fault: &PlannedFault,
    victims: BTreeSet<NodeId>,
) -> bool {
    let later = plan.faults.iter().filter(|other| other.id != fault.id && other.at >= fault.at);
    let later = later.take_while(|other| other.at < fault.end());
    let others = later.map(|other| footprint(other, &other.possible_effects(&plan.inventory)));
    let own = Footprint {
        at: fault.at,
        end: fault.end().max(fault.at + Duration::from_nanos(1)),
        victims: vec![victims],
        sides: vec![],
        what: String::new(),
    };
    let limits = &scenario.blast_radius;
    excess(
        &own,
        &others.into_iter().collect::<Vec<_>>(),
        limits,
        &plan.inventory,
        &scenario.members,
    )
    .is_some()
}

/// Says which neighbours the faults of a plan would affect or spare if no pod moved.
pub fn describe_neighbours(
    scenario: &Scenario,
    plan: &Plan,
    placements: &Placements,
) -> Vec<String> {
    if placements.is_empty() {
        return vec![];
    }
    let mut by_line: BTreeMap<(u32, &str), Neighbours> = BTreeMap::new();
    for fault in &plan.faults {
        for mut effect in fault.possible_effects(&plan.inventory) {
            let found =
                add_neighbours((scenario, plan), fault, &mut effect, placements, &BTreeSet::new());
            let all = by_line.entry((fault.line, &fault.fault)).or_default();
            all.added.extend(found.added);
            all.spared.extend(found.spared);
        }
    }
    let mut notes = vec![];
    for ((line, name), Neighbours { added, spared }) in by_line {
        let verb = if FaultKind::of(name) == FaultKind::Drain { "evicts" } else { "affects" };
        if !added.is_empty() {
            let added = names(&added);
            notes.push(format!(
                "{name} (line {line}) also {verb} the other nodes on the Kubernetes nodes that it \
                 selects: {added}"
            ));
        }
        if !spared.is_empty() {
            let spared = spared.into_iter().collect::<Vec<_>>().join(", ");
            notes
                .push(format!("{name} (line {line}) spares what a real one would evict: {spared}"));
        }
    }
    notes
}

fn names<'a>(nodes: impl IntoIterator<Item = &'a NodeId>) -> String {
    nodes.into_iter().map(NodeId::as_str).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::build;
    use firedrill_record::inventory::{Inventory, Node};

    /// Plans faults for five nodes. All but `far` share a Kubernetes node. Returns the victims of the first
    /// fault, and what it spares.
    fn victims_and_spared(faults: &str, blast_radius: &str) -> [String; 2] {
        let text = format!(
            "name: x\ntarget: {{kubernetes: {{selector: a}}}}\ninject_only: true\n\
             blast_radius: {{{blast_radius}}}\nfaults: [{faults}]"
        );
        let scenario = Scenario::parse("s.yaml", &text, &[]).unwrap();
        let placement =
            |machine: &str| Placement { machine: machine.into(), ..Placement::default() };
        let placements = Placements::from([
            ("web".into(), placement("n1")),
            ("db".into(), placement("n1")),
            ("proxy".into(), Placement { is_daemon: true, ..placement("n1") }),
            ("bare".into(), Placement { eviction_blocker: Some("why".into()), ..placement("n1") }),
            ("far".into(), placement("n2")),
        ]);
        let node = |id: &NodeId| Node { id: id.clone(), zone: "z".into(), endpoints: [].into() };
        let inventory = Inventory::new(placements.keys().map(node).collect());
        let plan = build(&scenario, &inventory, 1, &|_, _| None).unwrap();
        let fault = &plan.faults[0];
        let mut effect = fault.possible_effects(&inventory).remove(0);
        let found = add_neighbours((&scenario, &plan), fault, &mut effect, &placements, &[].into());
        [names(&effect.victims), found.spared.into_iter().collect::<Vec<_>>().join(", ")]
    }

    fn fault(inject: &str) -> String {
        format!("{{at: 1s, for: 9s, inject: {{{inject}}}}}")
    }

    #[test]
    fn drain_evicts_the_nodes_of_the_machine_except_daemons() {
        let of = |inject| victims_and_spared(&fault(inject), "");
        assert_eq!(of("drain: {nodes: web}"), ["db, web", "bare (why)"]);
        assert_eq!(of("drain: {nodes: proxy}"), ["db, web", "bare (why)"]);
        assert_eq!(of("drain: {nodes: far}"), ["far", ""]);
        assert_eq!(of("drain: {nodes: web, expect_refusal: true}"), ["web", ""]);
        assert_eq!(of("evict: {nodes: web}"), ["web", ""]);
    }

    #[test]
    fn drain_stays_within_the_blast_radius() {
        let drain = fault("drain: {nodes: web}");
        let spared = ["web", "bare (why), db (raise `blast_radius` to include it)"];
        assert_eq!(victims_and_spared(&drain, "nodes: 1"), spared);
        assert_eq!(victims_and_spared(&drain, "nodes: 2")[0], "db, web");
        let with_kill =
            |at| format!("{drain}, {{at: {at}s, for: 1s, inject: {{kill: {{nodes: far}}}}}}");
        assert_eq!(victims_and_spared(&with_kill(5), "nodes: 2"), spared);
        assert_eq!(victims_and_spared(&with_kill(20), "nodes: 2")[0], "db, web");
    }

    #[test]
    fn lost_machine_takes_all_its_nodes() {
        for inject in [
            "machine-off: {nodes: web}",
            "machine-cut: {nodes: web}",
            "taint: {nodes: web, key: k, effect: NoExecute}",
        ] {
            let all = ["bare, db, proxy, web", ""];
            assert_eq!(victims_and_spared(&fault(inject), "nodes: 1"), all, "{inject}");
        }
    }
}
