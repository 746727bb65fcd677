//! Determines all effects that a scenario's faults can have with any seed. The target's permissions are computed
//! from these, so that they suffice whichever nodes are selected.

use std::collections::BTreeSet;

use crate::Scenario;
use crate::fault::{Effect, FaultError, Leaders, SeededRng, Selector, Spec};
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
}

/// All faults in the scenario, including those that a seed may leave out. Skips faults that cannot affect these
/// nodes, because [`build`](super::build) reports them.
pub fn possible_faults(scenario: &Scenario, inventory: &Inventory) -> Vec<PossibleFault> {
    let faults = scenario
        .all_faults()
        .map(|(place, spec)| (spec, spec.place.file_line().or(place.file_line())));
    let all = faults.filter_map(|(spec, line)| {
        let effects = sample_effects(spec, scenario, inventory, 0).ok()?;
        let conditions = effects.into_iter().flat_map(|effect| effect.conditions.into_values());
        let condition = conditions.fold(Condition::default(), Condition::join);
        Some(PossibleFault { fault: spec.name(), line: line.unwrap_or(1), condition })
    });
    let watches = scenario.call_checks().filter_map(|(place, check)| {
        let condition =
            super::watches::of(scenario, inventory, (place, check)).ok()?.into_values().next()?;
        Some(PossibleFault { fault: "calls", line: place.file_line().unwrap_or(1), condition })
    });
    all.chain(watches).collect()
}

impl Scenario {
    /// Selects among these nodes.
    pub fn selector<'a>(
        &'a self,
        inventory: &'a Inventory,
        leaders: &'a Leaders,
        draw: SeededRng,
    ) -> Selector<'a> {
        let (groups, dependencies) = (&self.members, &self.dependencies);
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
