//! Determines all effects that a scenario's faults can have with any seed. The target's permissions are computed
//! from these, so that they suffice whichever nodes are selected.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::Scenario;
use crate::fault::{Effect, FaultError, Leaders, Place, SeededRng, Selector, Spec};
use firedrill_core::condition::Condition;
use firedrill_record::inventory::{Groups, Inventory, NodeId};

/// A fault as written in the scenario.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PossibleFault {
    /// Its name in the catalogue.
    pub fault: &'static str,
    /// Its line in the scenario, from 1.
    pub line: u32,
    /// The combined condition over all nodes that it can affect.
    pub condition: Condition,
    /// The nodes that it can select. `None`: any.
    pub nodes: Option<BTreeSet<NodeId>>,
}

/// All faults in the scenario, including those that a seed may leave out. Skips faults that cannot affect these
/// nodes, because [`build`](super::build) reports them.
pub fn possible_faults(scenario: &Scenario, inventory: &Inventory) -> Vec<PossibleFault> {
    if let Some(site) = &scenario.site {
        return site.possible_faults.clone();
    }
    let effects = |spec: &Spec| sample_effects(spec, scenario, inventory, 0).unwrap_or_default();
    collect(scenario, inventory, &effects, &|_, condition| Some(condition))
}

/// How many seeds stand for all. A choice among a few sites misses none of them in so many.
const SEEDS: u64 = 64;

/// Returns what a condition means for one site. `None`: the node is in another one.
pub type ShareOfSite<'a> = dyn Fn(NodeId, Condition) -> Option<Condition> + 'a;

/// Like [`possible_faults`], for one site. There it matters which nodes a fault selects.
pub fn possible_faults_in(
    scenario: &Scenario,
    inventory: &Inventory,
    share: &ShareOfSite,
) -> Vec<PossibleFault> {
    let effects = |spec: &Spec| {
        let all = all_leaders(&spec.leaders(), inventory, &scenario.members).unwrap_or_default();
        let draws = (0..SEEDS.max(all.len() as u64)).zip(all.iter().cycle());
        let effects = draws
            .flat_map(|(seed, leaders)| effects_with(spec, scenario, inventory, leaders, seed));
        effects.flatten().collect()
    };
    collect(scenario, inventory, &effects, share)
}

/// The faults, the checks `calls` and the links of a scenario, in this order. Leaves out those of which `share` keeps
/// no condition.
fn collect(
    scenario: &Scenario,
    inventory: &Inventory,
    effects: &dyn Fn(&Spec) -> Vec<Effect>,
    share: &ShareOfSite,
) -> Vec<PossibleFault> {
    let mut all = vec![];
    let mut add = |fault, place: Place, conditions: Vec<(NodeId, Condition)>, nodes| {
        let shares = conditions.into_iter().filter_map(|(node, condition)| share(node, condition));
        if let Some(condition) = shares.reduce(Condition::join) {
            let line = place.file_line().unwrap_or(1);
            all.push(PossibleFault { fault, line, condition, nodes });
        }
    };

    let examples = scenario.improvised_examples();
    let improvised = examples.iter().map(|(_, example)| (Place::default(), example));
    for (entry_place, spec) in scenario.all_faults().chain(improvised) {
        let conditions = effects(spec).into_iter().flat_map(|effect| effect.conditions).collect();
        let place = if spec.place.file_line().is_some() { spec.place } else { entry_place };
        add(spec.name(), place, conditions, spec.candidates(inventory, &scenario.members));
    }
    for (place, check) in scenario.call_checks() {
        if let Ok(conditions) = super::watches::of(scenario, inventory, (place, check)) {
            add("calls", place, conditions.into_iter().collect(), None);
        }
    }
    for link in &scenario.links {
        let conditions = crate::ZoneLink::conditions([&link.value], inventory);
        let nodes = conditions.keys().cloned().collect();
        add("links", link.place, conditions.into_iter().collect(), Some(nodes));
    }
    all
}

/// Whether a fault, as JSON, selects by zone or names one in a command.
fn names_zone(fault: &Value) -> bool {
    match fault {
        Value::Object(fields) => fields.iter().any(|(field, value)| {
            ["zone", "zones"].contains(&field.as_str()) && !value.is_null() || names_zone(value)
        }),
        Value::Array(all) => all.iter().any(names_zone),
        Value::String(text) => text.contains("zone:") || text.contains("{zone}"),
        _ => false,
    }
}

impl Scenario {
    /// Whether the drill depends on the zones of its nodes.
    pub fn uses_zones(&self) -> bool {
        let mut faults = self.all_faults().map(|(_, spec)| serde_json::to_value(&spec.value));
        faults.any(|fault| fault.is_ok_and(|fault| names_zone(&fault)))
            || self.clients_in().is_some()
            || !self.links.is_empty()
            || self.workload.iter().any(|workload| workload.entry_zones().next().is_some())
            || self.blast_radius.zones.is_some()
    }

    /// Selects among these nodes.
    pub fn selector<'a>(
        &'a self,
        inventory: &'a Inventory,
        leaders: &'a Leaders,
        draw: SeededRng,
    ) -> Selector<'a> {
        let groups = &self.members;
        let dependencies = &self.dependencies;
        let clients_in = self.clients_in().map(|zone| zone.value.as_str());
        Selector { inventory, groups, dependencies, leaders, clients_in, draw }
    }
}

/// The effects of a fault for an arbitrary seed and leader. The types of its conditions do not depend on which nodes
/// it affects.
pub(super) fn sample_effects(
    spec: &Spec,
    scenario: &Scenario,
    inventory: &Inventory,
    seed: u64,
) -> Result<Vec<Effect>, FaultError> {
    let leaders = &sample_leaders(&spec.leaders(), inventory, &scenario.members);
    effects_with(spec, scenario, inventory, leaders, seed)
}

fn effects_with(
    spec: &Spec,
    scenario: &Scenario,
    inventory: &Inventory,
    leaders: &Leaders,
    seed: u64,
) -> Result<Vec<Effect>, FaultError> {
    let mut selector = scenario.selector(inventory, leaders, SeededRng::new(seed, "trial"));
    match spec {
        Spec::RollingRestart(rolling) => {
            let restarts = rolling.restarts(&mut selector)?;
            Ok(restarts.into_iter().map(|turn| turn.effect).collect())
        }
        spec => spec.effect(&mut selector).map(|effect| vec![effect]),
    }
}

/// The nodes that may be the leader of a group.
fn candidates(group: &Option<String>, inventory: &Inventory, groups: &Groups) -> Vec<NodeId> {
    match group {
        Some(group) => groups.get(group).cloned().unwrap_or_default(),
        None => inventory.ids().cloned().collect(),
    }
}

/// An arbitrary leader for each of these groups.
pub(super) fn sample_leaders(
    needed: &BTreeSet<Option<String>>,
    inventory: &Inventory,
    groups: &Groups,
) -> Leaders {
    let first = |group| candidates(group, inventory, groups).into_iter().next();
    needed.iter().filter_map(|group| Some((group.clone(), first(group)?.into()))).collect()
}

/// Maximum number of combinations of leaders on which one fault may depend.
const COMBINATIONS_MAX: usize = 10_000;

/// All combinations of leaders that these groups may have.
pub(crate) fn all_leaders(
    needed: &BTreeSet<Option<String>>,
    inventory: &Inventory,
    groups: &Groups,
) -> Result<Vec<Leaders>, FaultError> {
    needed.iter().try_fold(vec![Leaders::new()], |all, group| {
        let nodes = candidates(group, inventory, groups);
        if all.len() * nodes.len() > COMBINATIONS_MAX {
            return Err(FaultError::TooManyLeaders(COMBINATIONS_MAX));
        }
        let with = |leaders: &Leaders, node: &NodeId| {
            leaders.clone().into_iter().chain([(group.clone(), node.clone().into())]).collect()
        };
        Ok(all.iter().flat_map(|leaders| nodes.iter().map(|node| with(leaders, node))).collect())
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_record::inventory::Node;

    #[test]
    fn fault_has_its_candidates_and_may_use_zones() {
        let node =
            |id: &str| Node { id: id.into(), zone: "dc1".into(), endpoints: Default::default() };
        let inventory = Inventory::new(["a", "b"].map(node).into())
            .with_aliases([("pod-x".into(), "b".into())].into());
        for (fault, candidates, uses_zones) in [
            ("kill: {nodes: one}", None, false),
            ("kill: {nodes: db/one}", Some("a"), false),
            ("kill: {nodes: pod-x}", Some("b"), false),
            ("partition: {isolate: pod-x}", Some("b"), false),
            ("kill: {nodes: {zone: one}}", None, true),
            ("datacenter-loss: {zone: dc1}", None, true),
        ] {
            let text = format!(
                "name: x\ntarget: {{kubernetes: {{selector: a}}}}\ninject_only: true\n\
                 faults: [{{at: 1s, for: 1s, inject: {{{fault}}}}}]"
            );
            let scenario = Scenario::parse("s.yaml", &text, &[]).unwrap();
            let scenario = scenario.with_members([("db".into(), vec!["a".into()])].into());
            let found = possible_faults(&scenario, &inventory).remove(0).nodes;
            assert_eq!(found, candidates.map(|node| [node.into()].into()), "{fault}");
            assert_eq!(scenario.uses_zones(), uses_zones, "{fault}");
        }
    }
}
