//! Determines all effects that a scenario's faults can have with any seed. Used to check the target's permissions in
//! advance. Pure functions.

use crate::Scenario;
use crate::fault::{Draw, Effect, FaultError, Scene, Spec};
use firedrill_check::inventory::Inventory;
use firedrill_core::condition::Condition;

/// A fault as written in the scenario.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Conceivable {
    /// Its name in the catalogue.
    pub fault: &'static str,
    /// Its line in the scenario, from 1.
    pub line: u32,
    /// The combined condition over all nodes that it can affect.
    pub condition: Condition,
}

/// All faults in the scenario, including those that a seed may leave out. Skips faults that cannot affect these
/// nodes, because [`build`](super::build) reports them.
pub fn conceivable(scenario: &Scenario, inventory: &Inventory) -> Vec<Conceivable> {
    let clients_in = scenario.clients_in().map(|zone| zone.value.as_str());
    let faults = scenario.faults.iter().flat_map(|step| {
        step.faults.iter().map(|spec| (spec, spec.place.file_line().or(step.place.file_line())))
    });
    let all = faults.filter_map(|(spec, line)| {
        let effects = trial(spec, inventory, clients_in, 0).ok()?;
        let conditions = effects.into_iter().flat_map(|effect| effect.conditions.into_values());
        let condition = conditions.fold(Condition::default(), Condition::join);
        Some(Conceivable { fault: spec.name(), line: line.unwrap_or(1), condition })
    });
    all.collect()
}

/// The effects of a fault for an arbitrary seed and leader. The types of its conditions do not depend on which nodes
/// it affects.
pub(super) fn trial(
    spec: &Spec,
    inventory: &Inventory,
    clients_in: Option<&str>,
    seed: u64,
) -> Result<Vec<Effect>, FaultError> {
    let anybody = inventory.ids().next().filter(|_| spec.needs_leader());
    let draw = Draw::new(seed, "trial");
    let mut scene = Scene { inventory, leader: anybody, members: None, clients_in, draw };
    match spec {
        Spec::RollingRestart(rolling) => {
            let turns = rolling.turns(&mut scene)?;
            Ok(turns.into_iter().map(|turn| turn.effect).collect())
        }
        spec => spec.effect(&mut scene).map(|effect| vec![effect]),
    }
}
