//! Finds the steps of failovers that would run in the zone that their fault takes down.

use super::{Cause, Warning};
use crate::Scenario;
use crate::fault::{Effect, Leaders, Nodes, SeededRng};
use crate::plan::{Plan, PlannedFault};

/// Warns of the first step that fails whichever node leads.
pub(super) fn warning(scenario: &Scenario, plan: &Plan) -> Option<Warning> {
    for fault in &plan.faults {
        for step in &fault.runbook.failover.0 {
            let Some(nodes) = &step.nodes else { continue };
            if is_lost(scenario, plan, fault, nodes) {
                let message = format!(
                    "{}: the failover step `{}` runs in {nodes}, which is lost with its zone, so \
                     it will fail; run it in a node of another zone, or in `failback`",
                    scenario.sources.label(step.place),
                    step.name(),
                );
                return Some(Warning { cause: Cause::StepInLostZone, check: None, message });
            }
        }
    }
    None
}

fn is_lost(scenario: &Scenario, plan: &Plan, fault: &PlannedFault, nodes: &Nodes) -> bool {
    let leaders = Leaders::new();
    let takes_node = |effect: &Effect| {
        let mut selector = scenario.selector(&plan.inventory, &leaders, SeededRng::new(0, "trial"));
        let chosen = selector.choose_survivors(nodes, &effect.victims).unwrap_or_default();
        fault.lost_zone(effect, &plan.inventory).is_some()
            && chosen.iter().any(|node| effect.victims.contains(node))
    };
    let effects = fault.possible_effects(&plan.inventory);
    !effects.is_empty() && effects.iter().all(takes_node)
}
