//! What a person must know about the runbooks of a scenario before the drill.

use std::collections::BTreeSet;

use firedrill_record::history::runbook::Phase;
use firedrill_record::inventory::NodeId;
use firedrill_scenario::Scenario;
use firedrill_scenario::fault::RunbookSteps;
use firedrill_scenario::plan::Plan;

/// The steps and the cold standbys, and for a running system, what an early heal would bring back.
pub(crate) fn all(scenario: &Scenario, plan: &Plan) -> Vec<String> {
    let steps: Vec<_> = scenario.runbook_steps().collect();
    let lists = steps.chunk_by(|a, b| std::ptr::eq(a.0, b.0) && a.1 == b.1).map(|list| {
        let steps: Vec<_> = list.iter().map(|(.., step)| step.describe()).collect();
        format!("a {} has these steps: {}", list[0].1, steps.join("; "))
    });
    let mut notes: Vec<_> = lists.into_iter().collect();
    if scenario.target.is_created() {
        let standbys = scenario.standbys(&plan.inventory).into_iter();
        notes.extend(
            standbys.map(|node| format!("{node} is a cold standby: it starts with its step")),
        );
        return notes;
    }
    let planned =
        plan.faults.iter().filter(|fault| fault.has_steps(Phase::Failover)).map(|fault| {
            let effects = fault.possible_effects(&plan.inventory);
            let sets = effects.iter().map(|effect| {
                effect.victims.iter().map(NodeId::as_str).collect::<Vec<_>>().join(", ")
            });
            let nodes = sets
                .into_iter()
                .collect::<BTreeSet<_>>()
                .into_iter()
                .collect::<Vec<_>>()
                .join(" or ");
            (nodes, &fault.runbook.failover)
        });
    let on_demand = scenario.on_demand.iter().filter(|entry| !entry.failover.0.is_empty());
    let on_demand =
        on_demand.map(|entry| (format!("the nodes of {}", entry.name), &entry.failover));
    notes.extend(
        planned
            .chain(on_demand)
            .filter(|(nodes, _)| !nodes.is_empty())
            .map(early_heal)
            .collect::<BTreeSet<_>>(),
    );
    notes
}

fn early_heal((nodes, steps): (String, &RunbookSteps)) -> String {
    let fences = steps.0.iter().filter_map(|step| {
        Some(format!("; after the step `{}`, {} stays down", step.name(), step.stop.as_ref()?))
    });
    format!(
        "if the drill stops in the middle of the failover, its heal brings back {nodes}, and no \
         failback runs{}",
        fences.into_iter().collect::<String>()
    )
}
