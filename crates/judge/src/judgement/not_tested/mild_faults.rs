//! Finds the faults that their target has made milder than the real event.

use std::collections::BTreeSet;

use super::pass::Pass;
use super::text;
use firedrill_record::history::Record;
use firedrill_record::history::mildness::Mildness;
use firedrill_record::inventory::NodeId;

/// The nodes at which a fault was milder in this way. `None`: there are none.
fn nodes(record: &Record, how: Mildness) -> Option<BTreeSet<&NodeId>> {
    let nodes: BTreeSet<_> =
        record.mild_faults.iter().filter(|one| one.how == how).map(|one| &one.node).collect();
    if nodes.is_empty() { None } else { Some(nodes) }
}

pub(super) fn stalled_writes(Pass { run, .. }: &Pass) -> Option<String> {
    nodes(run, Mildness::WritesPassStall).map(text::stalled_writes)
}

pub(super) fn same_address(Pass { run, .. }: &Pass) -> Option<String> {
    nodes(run, Mildness::SameAddress).map(text::same_address)
}

pub(super) fn gentle_kill(Pass { run, .. }: &Pass) -> Option<String> {
    nodes(run, Mildness::SigtermFirst).map(text::gentle_kill)
}

pub(super) fn unfelt_limit(Pass { run, .. }: &Pass) -> Option<String> {
    let writes = nodes(run, Mildness::BufferedWritesPass).map(text::buffered_writes);
    writes.or_else(|| nodes(run, Mildness::StressOutsideLimits).map(text::stress_outside_limits))
}
