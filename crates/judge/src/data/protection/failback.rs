//! Finds the lost writes that no recovery point excuses: the nodes of the fault cannot have acknowledged them, so they
//! were not lost with these nodes.

use std::ops::Range;

use super::Injected;
use super::writes::{Missing, Write, Writes};
use firedrill_record::history::runbook::Phase;
use firedrill_record::history::{FaultKind, NodeEventKind, Record, Time};
use firedrill_record::inventory::NodeId;

/// The missing writes of the time in which the fault's nodes were away, the oldest first.
pub(super) fn lost_writes<'a>(
    record: &Record,
    all: &[Injected],
    writes: &Writes<'a>,
    fault: Injected,
) -> Vec<Write<'a>> {
    let times = [out_of_reach(record, fault), fenced(record, fault)];
    let is_inside = |write: &Write| {
        times
            .iter()
            .flatten()
            .any(|time| time.start <= write.operation.invoked && write.acknowledged_at < time.end)
    };
    // Another fault may lose the same writes within its own limit. A switchover is a part of the way back.
    let is_other = |other: &&Injected| {
        other.span.id != fault.span.id
            && other.span.kind() != FaultKind::Switchover
            && !other.is_copy()
    };
    let is_own = |missing: &&Missing| {
        missing.faults.is_some_and(|[first, last]| {
            !all.iter().filter(is_other).any(|other| (first.from..=last.from).contains(&other.from))
        })
    };
    let lost = writes.missing.iter().filter(is_own).map(|missing| missing.write);
    let mut lost: Vec<_> = lost.filter(is_inside).collect();
    lost.sort_by_key(|write| write.acknowledged_at);
    lost
}

fn out_of_reach(record: &Record, fault: Injected) -> Option<Range<Time>> {
    let injected = fault.span.injected.as_ref().filter(|change| change.unproven.is_none())?;
    let end = next_start(record, &fault.span.nodes, injected.issued)
        .min(fault.span.healed.as_ref()?.issued);
    record.runbooks.out_of_reach.contains(&fault.span.id).then_some(injected.measured..end)
}

/// From the last fence around a node of the fault, until a fenced node starts.
fn fenced(record: &Record, fault: Injected) -> Option<Range<Time>> {
    let steps = record.runbooks.of(fault.span.id, Phase::Failover);
    let last = steps
        .filter(|step| step.fenced.iter().any(|node| fault.span.nodes.contains(node)))
        .last()?;
    last.to.map(|from| from..next_start(record, &last.fenced, from))
}

fn next_start(record: &Record, nodes: &[NodeId], after: Time) -> Time {
    let starts = record.nodes.iter().filter(|event| {
        event.kind == NodeEventKind::Started && event.at >= after && nodes.contains(&event.node)
    });
    starts.map(|event| event.at).min().unwrap_or(Time(u64::MAX))
}
