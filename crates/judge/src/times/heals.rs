//! When a heal takes effect. The links and limits of a node change nothing while its process is dead or paused, so
//! their heal cannot end an outage until the node runs again. The judge and the warnings of `plan` share this rule.

use std::collections::BTreeMap;

use firedrill_record::history::run::NodeState;
use firedrill_record::history::{FaultKind, FaultSpan, NodeEventKind, Record, Time};
use firedrill_record::inventory::NodeId;

const NEVER: Time = Time(u64::MAX);

/// The first time at which service could return through the heal of a fault. `None`: at once.
///
/// `nodes` are those that the fault changes, and `links` the ends of its links; a peer is `None` if it is not a node.
/// `runs_at` returns when a node runs, at the heal or after it.
pub fn heal_takes_effect<'a, T: Ord>(
    fault: FaultKind,
    nodes: impl Iterator<Item = &'a NodeId>,
    links: impl Iterator<Item = (&'a NodeId, Option<&'a NodeId>)>,
    runs_at: impl Fn(&NodeId) -> T,
) -> Option<T> {
    use FaultKind::*;
    match fault {
        // Its heal also brings back nodes and machines.
        DatacenterLoss => None,
        // These act only on the processes of their nodes.
        Kill | Stop | Pause | CpuStress | MemoryStress | CpuLimit | MemoryLimit | ProcessLimit
        | IoThrottle | ClockSkew | Dns => nodes.map(runs_at).min(),
        _ => links.filter_map(|(node, peer)| peer.map(&runs_at).max(Some(runs_at(node)))).min(),
    }
}

/// When the heals of a run took effect. The default is for a record without its run, in which all do so at once.
#[derive(Debug, Default)]
pub struct Heals {
    effects: BTreeMap<u32, Time>,
    failbacks: BTreeMap<u32, Time>,
}

impl Heals {
    pub fn of(record: &Record) -> Heals {
        let mut heals = Heals::default();
        for fault in &record.faults {
            if let Some(at) = effect_time(record, fault) {
                heals.effects.insert(fault.id, at);
            }
            if let Some(at) = record.runbooks.failback_end(fault.id) {
                heals.failbacks.insert(fault.id, at);
            }
        }
        heals
    }

    /// When the steps of a fault's `failback` ended.
    pub fn failback_end(&self, fault: &FaultSpan) -> Option<Time> {
        self.failbacks.get(&fault.id).copied()
    }

    /// When the heal of a fault, which began at `issued`, took effect. `None`: it never did.
    pub fn effect(&self, fault: &FaultSpan, issued: Time) -> Option<Time> {
        Some(self.effects.get(&fault.id).map_or(issued, |at| issued.max(*at)))
            .filter(|at| *at < NEVER)
    }
}

/// Applies [`heal_takes_effect`] to a fault of a run. `None`: it has no heal, or that took effect at once.
fn effect_time(record: &Record, fault: &FaultSpan) -> Option<Time> {
    let heal = fault.healed.as_ref()?.issued;
    let links = record
        .traffic
        .faults
        .iter()
        .filter(|scope| scope.fault == fault.id)
        .flat_map(|scope| &scope.links)
        .map(|link| (&link.node, link.peer.as_ref().and_then(|peer| peer.node())));
    // A changed node can be an end of many links, so its time is computed in advance.
    let changed: BTreeMap<&NodeId, Time> = record
        .changes
        .iter()
        .filter(|change| change.fault == fault.id)
        .map(|change| (&change.node, runs_at(record, &change.node, heal)))
        .collect();
    let time_of =
        |node: &NodeId| changed.get(node).copied().unwrap_or_else(|| runs_at(record, node, heal));
    heal_takes_effect(fault.kind(), changed.keys().copied(), links, time_of)
}

/// The first time since `at` at which a node may have run.
fn runs_at(record: &Record, node: &NodeId, at: Time) -> Time {
    let mut earliest = at;
    if let Some(ended_at) = last_end(record, node, at) {
        // The event of a start comes late, so the heal that has caused it counts.
        let started_at = next_start(record, node, ended_at);
        let cause = heals_of_state(record, node, NodeState::Down, at)
            .into_iter()
            .filter(|heal| (ended_at..=started_at).contains(heal))
            .max();
        earliest = earliest.max(cause.unwrap_or(started_at));
    }
    if let Some(heal) = heals_of_state(record, node, NodeState::Paused, at).into_iter().max() {
        // A new process is not paused.
        let paused_until = heal.min(next_start(record, node, at));
        earliest = earliest.max(paused_until);
    }
    earliest
}

/// The last time until `at` at which the process of a node ended.
fn last_end(record: &Record, node: &NodeId, at: Time) -> Option<Time> {
    record
        .nodes
        .iter()
        .filter(|event| event.node == *node && event.at <= at)
        .filter(|event| matches!(event.kind, NodeEventKind::Ended(_) | NodeEventKind::Died(_)))
        .map(|event| event.at)
        .max()
}

/// The first time since `at` at which a node started or became ready, or else [`NEVER`].
fn next_start(record: &Record, node: &NodeId, at: Time) -> Time {
    record
        .nodes
        .iter()
        .filter(|event| event.node == *node && event.at >= at)
        .filter(|event| matches!(event.kind, NodeEventKind::Started | NodeEventKind::Ready))
        .map(|event| event.at)
        .min()
        .unwrap_or(NEVER)
}

/// The heals of the faults that had provably put a node into this state by `at`. A missing heal is [`NEVER`].
fn heals_of_state(record: &Record, node: &NodeId, state: NodeState, at: Time) -> Vec<Time> {
    let mut heals = vec![];
    for change in record.changes.iter().filter(|c| c.node == *node && c.state == Some(state)) {
        if let Some(fault) = record.faults.iter().find(|fault| fault.id == change.fault)
            && let Some(injected) = &fault.injected
            && injected.unproven.is_none()
            && injected.effective <= at
        {
            heals.push(fault.healed.as_ref().map_or(NEVER, |heal| heal.issued));
        }
    }
    heals
}
