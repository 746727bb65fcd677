//! Determines all effects that a scenario's faults can have with any seed. The target's permissions are computed
//! from these, so that they suffice whichever nodes are selected.

use crate::Scenario;
use crate::fault::{Effect, FaultError, SeededRng, Selector, Spec};
use firedrill_check::inventory::Inventory;
use firedrill_core::condition::Condition;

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
    let clients_in = scenario.clients_in().map(|zone| zone.value.as_str());
    let faults = scenario.faults.iter().flat_map(|step| {
        step.faults.iter().map(|spec| (spec, spec.place.file_line().or(step.place.file_line())))
    });
    let all = faults.filter_map(|(spec, line)| {
        let effects = sample_effects(spec, inventory, clients_in, 0).ok()?;
        let conditions = effects.into_iter().flat_map(|effect| effect.conditions.into_values());
        let condition = conditions.fold(Condition::default(), Condition::join);
        Some(PossibleFault { fault: spec.name(), line: line.unwrap_or(1), condition })
    });
    all.collect()
}

/// The effects of a fault for an arbitrary seed and leader. The types of its conditions do not depend on which nodes
/// it affects.
pub(super) fn sample_effects(
    spec: &Spec,
    inventory: &Inventory,
    clients_in: Option<&str>,
    seed: u64,
) -> Result<Vec<Effect>, FaultError> {
    let any_leader = inventory.ids().next().filter(|_| spec.needs_leader());
    let draw = SeededRng::new(seed, "trial");
    let mut selector = Selector { inventory, leader: any_leader, members: None, clients_in, draw };
    match spec {
        Spec::RollingRestart(rolling) => {
            let restarts = rolling.restarts(&mut selector)?;
            Ok(restarts.into_iter().map(|turn| turn.effect).collect())
        }
        spec => spec.effect(&mut selector).map(|effect| vec![effect]),
    }
}
