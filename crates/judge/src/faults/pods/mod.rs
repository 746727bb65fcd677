//! Judges what a cluster did with the pods of a fault: drains that are blocked, pods that keep crashing,
//! replacements on a lost machine, and outages that the cluster's own delays explain.

#[cfg(test)]
pub(crate) mod tests;
mod text;

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;

use crate::times::analysis::Analysis;
use crate::times::early_detection::PROPAGATION_TIME;
use crate::times::load::Load;
use crate::times::window::Window;
use crate::{Case, CaseKind, Code, Finding};
use firedrill_record::history::cluster::{ClusterFact, LostPod};
use firedrill_record::history::{FaultSpan, NodeEventKind, Noticed, Record, Time};
use firedrill_record::inventory::NodeId;

fn facts<'a>(
    record: &'a Record,
    fault: &FaultSpan,
) -> impl Iterator<Item = (&'a NodeId, &'a ClusterFact)> {
    let id = fault.id;
    record.cluster.iter().filter(move |one| one.fault == id).map(|one| (&one.node, &one.fact))
}

/// One case for each fault that has shown a defect of its pods, or has spared them too much for a verdict.
pub(crate) fn cases(record: &Record) -> Vec<Case> {
    let case = |window: Window| {
        let fault = window.fault;
        let findings =
            facts(record, fault).filter_map(|(node, fact)| judge(record, window, node, fact));
        // The first of the worst ones.
        let finding = findings.min_by_key(|finding| Reverse(finding.verdict))?;
        Some(Case {
            name: format!("fault {} {}: pods", fault.number(), fault.fault),
            kind: CaseKind::Drill,
            line: fault.planned_line(),
            finding: finding.during(Some(fault)),
            seconds: 0.0,
        })
    };
    Window::all(record).filter_map(case).collect()
}

fn judge(record: &Record, window: Window, node: &NodeId, fact: &ClusterFact) -> Option<Finding> {
    let finding = match fact {
        // A budget does right to refuse while another fault keeps pods down.
        ClusterFact::DrainBlocked(reason) if !is_injected_during_other_fault(record, window) => {
            Finding::new(Code::DrainBlocked, text::drain_blocked(node, reason))
        }
        ClusterFact::CrashLoop(state) => {
            let mut lines = state.lines();
            let summary = text::crash_loop(node, lines.next().unwrap_or_default());
            Finding::new(Code::CrashLoop, summary).with_output(lines)
        }
        ClusterFact::TiedToLostMachine { machine, claim } => {
            Finding::new(Code::LossTooMild, text::tied_to_lost_machine(node, machine, claim))
        }
        _ => return None,
    };
    Some(finding.about(node.to_string()))
}

/// Whether another fault had victims at the end of this one's injection.
fn is_injected_during_other_fault(record: &Record, window: Window) -> bool {
    let mut others = Window::all(record).filter(|other| other.fault.id != window.fault.id);
    others.any(|other| {
        !other.fault.nodes.is_empty() && other.time().contains(&window.injected.effective)
    })
}

/// Adds the cluster's delay to a failure of the service, if that explains it.
pub(crate) fn explain_delay(record: &Record, analysis: &Analysis, finding: &mut Finding) {
    if record.cluster.is_empty() {
        return;
    }
    let Some(load) = &analysis.load else { return };
    let mut windows = Window::all(record);
    let explanation = windows.find_map(|window| {
        if finding.fault.is_some_and(|id| id != window.fault.id) {
            return None;
        }
        delay(record, load, window)
    });
    if let Some(explanation) = explanation {
        finding.summary += &explanation;
    }
}

/// Describes how the cluster's delay explains the errors after the loss of a machine: the service waited for the
/// replacement of its last pod, or for the cluster to notice the loss. `None`: neither explains them.
fn delay(record: &Record, load: &Load, window: Window) -> Option<String> {
    let lost: Vec<(&NodeId, &LostPod)> = facts(record, window.fault)
        .filter_map(|(node, fact)| match fact {
            ClusterFact::MachineLost(pod) => Some((node, pod)),
            _ => None,
        })
        .collect();
    let (_, first) = lost.first()?;
    let start = window.injected.issued;
    let heal = window.fault.healed.as_ref().map_or(load.ended_at, |heal| heal.issued);
    let just_before = |at: Time| start.max(at - PROPAGATION_TIME);

    for &(node, pod) in &lost {
        let lost_replicas = lost.iter().filter(|(_, other)| other.owner == pod.owner).count();
        if lost_replicas < pod.replicas {
            continue;
        }
        let ready_at = first_notice(record, node, Noticed::Ready, start..heal).unwrap_or(heal);
        if has_errors(load, just_before(ready_at), ready_at) {
            return Some(text::waits_for_replacement(pod));
        }
    }

    let noticed_at = lost
        .iter()
        .map(|(node, _)| first_notice(record, node, Noticed::NotReady, start..heal).unwrap_or(heal))
        .max()?;
    if !has_errors(load, just_before(noticed_at), noticed_at) {
        return None;
    }
    let updated_at = noticed_at + PROPAGATION_TIME;
    let is_explained = if updated_at < heal {
        !has_errors(load, updated_at, heal)
    } else {
        // If the other pods served nothing either, the system has a problem of its own.
        load.between(just_before(heal), heal).iter().any(|one| one.is_ok() && one.returned() < heal)
    };
    if is_explained { Some(text::waits_for_detection(first)) } else { None }
}

/// Whether an operation of the load in this time did not succeed.
fn has_errors(load: &Load, from: Time, to: Time) -> bool {
    load.between(from, to).iter().any(|one| !one.is_ok())
}

/// When the cluster first noticed this state of a node within `time`.
fn first_notice(
    record: &Record,
    node: &NodeId,
    noticed: Noticed,
    time: Range<Time>,
) -> Option<Time> {
    let kind = NodeEventKind::Noticed(noticed);
    record
        .nodes
        .iter()
        .find(|event| time.contains(&event.at) && event.node == *node && event.kind == kind)
        .map(|event| event.at)
}

/// Says why the losses of machines were milder than real ones. `checks_data`: a check would notice a lost write.
pub(crate) fn not_imitated(record: &Record, checks_data: bool) -> Option<String> {
    record.cluster.iter().find_map(|one| match &one.fact {
        ClusterFact::NotImitated(reason) => Some(text::not_imitated(&one.node, reason)),
        ClusterFact::NotReadyEarly { after, grace_period } => {
            Some(text::not_ready_early(&one.node, *after, *grace_period))
        }
        ClusterFact::KeptRunning if checks_data => Some(text::kept_running(&one.node)),
        ClusterFact::NotHalted(reason) if checks_data => Some(text::not_halted(&one.node, reason)),
        _ => None,
    })
}

/// Names what the drains have left on their machines.
pub(crate) fn spared_by_drains(record: &Record) -> Option<String> {
    let spared: BTreeSet<_> = record
        .cluster
        .iter()
        .filter_map(|one| match &one.fact {
            ClusterFact::Spared(name) => Some(name),
            _ => None,
        })
        .collect();
    (!spared.is_empty()).then(|| text::spared(spared))
}
