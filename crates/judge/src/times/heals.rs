//! When a heal takes effect. The links and limits of a node change nothing while its process is dead or paused, so
//! their heal cannot end an outage until the node runs again. The judge and the warnings of `plan` share this rule.

use std::collections::BTreeMap;

use firedrill_record::history::run::{NodeState, Run};
use firedrill_record::history::{FaultKind, FaultSpan, NodeEventKind, Time};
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
    pub fn of(run: &Run) -> Heals {
        let time = |fault: &FaultSpan| {
            let heal = fault.healed.as_ref()?.issued;
            let changes = run.changes.iter().filter(|change| change.fault == fault.id);
            let scopes = run.traffic.faults.iter().filter(|scope| scope.fault == fault.id);
            let links = scopes.flat_map(|scope| &scope.links);
            let links = links.map(|link| (&link.node, link.peer.as_ref().and_then(|p| p.node())));
            let times: BTreeMap<&NodeId, Time> =
                changes.map(|change| (&change.node, runs_at(run, &change.node, heal))).collect();
            let runs_at = |node: &NodeId| {
                times.get(node).copied().unwrap_or_else(|| runs_at(run, node, heal))
            };
            Some((
                fault.id,
                heal_takes_effect(fault.kind(), times.keys().copied(), links, runs_at)?,
            ))
        };
        let faults = run.record.faults.iter();
        let failback = |fault: &FaultSpan| Some((fault.id, run.runbooks.failback_end(fault.id)?));
        Heals {
            effects: faults.clone().filter_map(time).collect(),
            failbacks: faults.filter_map(failback).collect(),
        }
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

/// The first time since `at` at which a node may have run.
fn runs_at(run: &Run, node: &NodeId, at: Time) -> Time {
    use NodeEventKind::{Died, Ended, Ready, Started};
    // The heals of the faults that had put the node into this state by then.
    let heals = |state| {
        let changes = run.changes.iter().filter(move |c| c.node == *node && c.state == Some(state));
        changes.filter_map(|change| {
            let fault = run.record.faults.iter().find(|fault| fault.id == change.fault)?;
            fault.injected.as_ref().filter(|c| c.unproven.is_none() && c.effective <= at)?;
            Some(fault.healed.as_ref().map_or(NEVER, |heal| heal.issued))
        })
    };
    let events = || run.record.nodes.iter().filter(|event| event.node == *node);
    let next_start = |after: Time| {
        let starts = events().filter(|e| e.at >= after && matches!(e.kind, Started | Ready));
        starts.map(|event| event.at).min().unwrap_or(NEVER)
    };
    let ends = events().filter(|e| e.at <= at && matches!(e.kind, Ended(_) | Died(_)));
    let dead_until = ends.map(|event| event.at).max().map(|ended_at| {
        // The event of a start comes late, so the heal that has caused it counts.
        let started_at = next_start(ended_at);
        let causes = heals(NodeState::Down).filter(|heal| (ended_at..=started_at).contains(heal));
        causes.max().unwrap_or(started_at)
    });
    let paused_until = heals(NodeState::Paused).max().map(|heal| heal.min(next_start(at)));
    dead_until.max(paused_until).map_or(at, |until| until.max(at))
}
