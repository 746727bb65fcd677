//! Prints the warnings that `plan` and `run` give before a drill.

use std::collections::BTreeSet;

use firedrill_platform::ZoneLoss;
use firedrill_record::history::spared;
use firedrill_runner::Prepared;
use firedrill_scenario::forecast;

/// Warns of the checks that cannot fail or cannot pass, and of the faults that will be incomplete, once for all
/// repetitions of a scenario.
pub fn warn(drills: &[&Prepared]) {
    let mut reported = BTreeSet::new();
    let mut messages = BTreeSet::new();
    for drill in drills {
        for warning in forecast::warnings(&drill.scenario, &drill.plan) {
            if reported.insert((&drill.file, warning.check, warning.cause)) {
                tracing::warn!("{}", warning.message);
            }
        }
        for warning in drill.platform.warnings(drill).into_iter().chain(spared_warning(drill)) {
            if messages.insert(warning.clone()) {
                tracing::warn!("{warning}");
            }
        }
    }
}

/// Names what the planned losses of zones would leave running there.
fn spared_warning(Prepared { plan, platform, .. }: &Prepared) -> Option<String> {
    let mut all = vec![];
    let called = &BTreeSet::new();
    for fault in &plan.faults {
        for effect in fault.possible_effects(&plan.inventory) {
            let Some(zone) = fault.lost_zone(&effect, &plan.inventory) else { continue };
            all.extend(platform.spared(ZoneLoss { zone, conditions: &effect.conditions, called }));
        }
    }
    let things = spared::describe(&all)?;
    Some(format!("`datacenter-loss` ends only nodes, and they use more: {things}"))
}
