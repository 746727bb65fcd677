//! When the heals of a plan can end an outage, by the judge's rule.

use std::time::Duration;

use crate::fault::{Effect, Leaders};
use crate::plan::{Plan, PlannedFault, all_leaders};
use firedrill_core::condition::{Condition, Life, Peer};
use firedrill_judge::{ends_by_itself, heal_takes_effect};
use firedrill_record::history::FaultKind;
use firedrill_record::inventory::{Groups, NodeId};

/// Whether only firedrill's heal ends a fault.
pub fn needs_heal(fault: &PlannedFault, plan: &Plan) -> bool {
    let effects = fault.possible_effects(&plan.inventory);
    if effects.iter().flat_map(|effect| effect.conditions.values()).any(Condition::keeps_pod_down) {
        return true;
    }
    let mut conditions = effects.iter().flat_map(|effect| effect.conditions.values());
    let is_oom_kill = conditions.any(|condition| condition.is_out_of_memory);
    let kind = if is_oom_kill { FaultKind::Crash } else { fault.kind() };
    let victims: Vec<_> = effects.into_iter().flat_map(|effect| effect.victims).collect();
    !ends_by_itself(kind, &plan.layout(), &victims)
        && fault.by_runner.as_ref().is_none_or(|spec| spec.needs_length())
        // Whether a restart policy brings a container back shows only in the drill.
        && !(kind == FaultKind::Crash && plan.layout().abilities().may_restart_crashes())
}

/// When the heal of a fault takes effect at the earliest, if the faults that overlap it find the same leaders.
pub fn effect_time(fault: &PlannedFault, plan: &Plan, groups: &Groups) -> Duration {
    let heal = fault.end();
    let active: Vec<_> = plan.faults.iter().filter(|f| f.at < heal && heal < f.end()).collect();
    if active.is_empty() {
        return heal;
    }
    let needed = active.iter().chain([&fault]).flat_map(|fault| fault.leaders()).collect();
    all_leaders(&needed, &plan.inventory, groups)
        .unwrap_or_default()
        .iter()
        .map(|leaders| effect_time_with(fault, &active, plan, leaders).unwrap_or(heal))
        .min()
        .unwrap_or(heal)
}

/// When the heal of a fault takes effect with these leaders, never before the heal itself. `active`: the faults that
/// are active at the heal. `None`: the heal waits for no node, or the fault cannot have these leaders.
fn effect_time_with(
    fault: &PlannedFault,
    active: &[&PlannedFault],
    plan: &Plan,
    leaders: &Leaders,
) -> Option<Duration> {
    let others: Vec<(Duration, Effect)> = active
        .iter()
        .filter_map(|other| Some((other.end(), other.bind(&plan.inventory, leaders).ok()?)))
        .collect();
    let runs_at = |node: &NodeId| {
        others
            .iter()
            .filter(|(_, effect)| keeps_down(effect, node, plan))
            .map(|(end, _)| *end)
            .fold(fault.end(), Duration::max)
    };
    let effect = fault.bind(&plan.inventory, leaders).ok()?;
    heal_takes_effect(fault.kind(), effect.conditions.keys(), links(&effect), runs_at)
}

/// Whether a node does not run until this effect is healed.
fn keeps_down(effect: &Effect, node: &NodeId, plan: &Plan) -> bool {
    let Some(condition) = effect.conditions.get(node) else { return false };
    if condition.keeps_pod_down() {
        return true;
    }
    let abilities = plan.layout().abilities_at(node);
    match condition.life {
        // A cluster replaces a pod at once.
        Life::Killed | Life::Stopped => !abilities.has_orchestrator,
        Life::Crashed => !abilities.may_restart_crashes(),
        life => life == Life::Paused,
    }
}

fn links(effect: &Effect) -> impl Iterator<Item = (&NodeId, Option<&NodeId>)> {
    effect.conditions.iter().flat_map(|(node, condition)| {
        let links = &condition.links;
        let peers = links.peers().into_iter();
        let peers = peers.map(|peer| if let Peer::Node(peer) = peer { Some(peer) } else { None });
        peers.chain(links.confined.then_some(None)).map(move |peer| (node, peer))
    })
}
