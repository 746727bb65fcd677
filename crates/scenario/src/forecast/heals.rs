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
    // A cluster replaces a pod at once.
    let target = |node: &NodeId| plan.layout().abilities_at(node);
    let stays_down = |node: &NodeId, condition: &Condition| match condition.life {
        _ if condition.keeps_pod_down() => true,
        Life::Killed | Life::Stopped => !target(node).has_orchestrator,
        Life::Crashed => !target(node).may_restart_crashes(),
        life => life == Life::Paused,
    };
    let time = |leaders: &Leaders| {
        let bind = |fault: &PlannedFault| fault.bind(&plan.inventory, leaders).ok();
        let others: Vec<_> = active.iter().filter_map(|f| Some((f.end(), bind(f)?))).collect();
        let runs_at = |node: &NodeId| {
            let stops = others.iter().filter(|(_, effect)| {
                effect.conditions.get(node).is_some_and(|condition| stays_down(node, condition))
            });
            stops.map(|(end, _)| *end).fold(heal, Duration::max)
        };
        let effect = bind(fault)?;
        heal_takes_effect(fault.kind(), effect.conditions.keys(), links(&effect), runs_at)
    };
    let needed = active.iter().chain([&fault]).flat_map(|fault| fault.leaders()).collect();
    let all = all_leaders(&needed, &plan.inventory, groups).unwrap_or_default();
    all.iter().map(time).min().flatten().unwrap_or(heal)
}

fn links(effect: &Effect) -> impl Iterator<Item = (&NodeId, Option<&NodeId>)> {
    effect.conditions.iter().flat_map(|(node, condition)| {
        let links = &condition.links;
        let peers = links.peers().into_iter();
        let peers = peers.map(|peer| if let Peer::Node(peer) = peer { Some(peer) } else { None });
        peers.chain(links.confined.then_some(None)).map(move |peer| (node, peer))
    })
}
