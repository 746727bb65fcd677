//! The cases of power losses, stalled disks and damaged files: whether the fault met the system's data, and whether the
//! nodes could use what it left.

#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod text;

use std::collections::HashMap;

use crate::claims::requirement::{Drill, Requirement};
use crate::drill::doubts::decide;
use crate::times::window::Window;
use crate::{Case, CaseKind, Code, Finding, Verdict, legend};
use firedrill_record::history::disks::DiskFact;
use firedrill_record::history::{
    FaultSpan, Key, NodeEventKind, Operation, Outcome, Record, Stage, Time,
};
use firedrill_record::inventory::NodeId;

/// The end of the names of these cases.
pub const DISKS_CASE_SUFFIX: &str = ": disks";

/// The facts of one fault.
type Facts<'a> = [(&'a NodeId, &'a DiskFact)];

fn facts<'a>(record: &'a Record, fault: &FaultSpan) -> Vec<(&'a NodeId, &'a DiskFact)> {
    record
        .disks
        .iter()
        .filter(|one| one.fault == fault.id)
        .map(|one| (&one.node, &one.fact))
        .collect()
}

/// One case for each of these faults that was injected. `checks_data`: a check judges what the system has stored.
pub(crate) fn cases(
    record: &Record,
    checks_data: bool,
    convergence: &dyn Requirement,
) -> Vec<Case> {
    let case = |fault: &FaultSpan| {
        let facts = facts(record, fault);
        let mut finding = judge(record, &facts, checks_data, convergence)?;
        if finding.verdict != Verdict::Fail
            && let Some(failure) = unreadable(record, fault)
        {
            finding = failure;
        }
        let evidence = facts.iter().flat_map(|(node, fact)| text::evidence(node, fact));
        Some(Case {
            name: format!("fault {} {}{DISKS_CASE_SUFFIX}", fault.number(), fault.fault),
            kind: CaseKind::Drill,
            line: fault.planned_line(),
            finding: finding.during(Some(fault)).with_evidence(evidence),
            seconds: 0.0,
        })
    };
    record.faults.iter().filter_map(case).collect()
}

/// `None`: the fault did not get far enough, which its other cases say.
fn judge(
    record: &Record,
    facts: &Facts,
    checks_data: bool,
    convergence: &dyn Requirement,
) -> Option<Finding> {
    let mut lost = None::<Vec<_>>;
    let mut syncs = None;
    let mut damaged = vec![];
    let mut has_written = false;
    let mut elsewhere = None;
    let mut down = None;
    for (node, fact) in facts {
        match fact {
            DiskFact::Usage { has_written: here, elsewhere: files } => {
                has_written |= here;
                elsewhere = elsewhere.or(files.first().map(|file| (*node, file)));
            }
            DiskFact::Lost { files, .. } => {
                lost.get_or_insert_default().extend(files.iter().map(|file| (*node, file)));
            }
            DiskFact::Syncs { count, .. } => *syncs.get_or_insert(0) += count,
            DiskFact::Damaged { .. } => damaged.push(*node),
            DiskFact::Down { log } => down = down.or(Some((*node, log))),
            _ => {}
        }
    }
    if !damaged.is_empty() {
        return Some(
            wrong_replica(record, &damaged, convergence)
                .unwrap_or_else(|| Finding::pass(text::damaged(facts))),
        );
    }
    // A power loss also tests the service of nodes that store nothing.
    let needs_writes = checks_data || syncs.is_some();
    let about = |node: &NodeId, finding: Finding| finding.about(node.to_string());
    Some(match (down, elsewhere, lost, syncs) {
        (_, _, None, None) => return None,
        (Some((node, log)), ..) => {
            about(node, Finding::new(Code::NodeNotStarted, text::down(node, log)))
        }
        (_, Some((node, file)), ..) if needs_writes => {
            about(node, Finding::new(Code::DataElsewhere, text::elsewhere(node, file)))
        }
        (.., Some(0)) if facts.iter().any(|(_, fact)| has_async_io(fact)) => {
            Finding::new(Code::NoSyncs, text::ONLY_ASYNC_IO)
        }
        (.., Some(0)) => Finding::new(Code::NoSyncs, text::NO_SYNCS),
        (.., Some(count)) => Finding::pass(text::syncs(count)).with_figure("syncs", count as f64),
        _ if needs_writes && !has_written => {
            Finding::new(Code::DataElsewhere, text::NOTHING_WRITTEN)
        }
        _ if needs_writes && facts.iter().any(|(_, fact)| **fact == DiskFact::OtherSyncs) => {
            Finding::new(Code::SyncsNotHeld, text::OTHER_SYNCS)
        }
        (_, _, Some(lost), _) => {
            let bytes: u64 = lost.iter().map(|(_, (_, bytes))| bytes).sum();
            Finding::pass(text::lost(&lost, bytes)).with_figure("lost_bytes", bytes as f64)
        }
    })
}

/// Finds data that only errors answered at the end, while the same node or system answered other operations.
fn unreadable(record: &Record, fault: &FaultSpan) -> Option<Finding> {
    let healed = fault.healed.as_ref()?.effective;
    if record.end.as_ref()?.aborted.is_some() {
        return None;
    }
    let timeout = record.header.workload.timeout.0;
    // With a single key, only the last writes of the load can show that the system runs.
    let since = record.load?.ended? - timeout;
    let later: Vec<&Operation> =
        record.operations.iter().filter(|operation| operation.invoked > healed).collect();

    // An error counts only if it came well before the timeout.
    let is_prompt_error = |read: &Operation| {
        !read.outcome.is_ok()
            && read.returned.is_some_and(|at| at.since(read.invoked) < timeout / 2)
    };
    let mut refused = vec![];
    for ((replica, key), attempts) in reads_at_end(&later, fault) {
        if attempts.len() > 1
            && attempts.iter().all(|read| is_prompt_error(read))
            && has_answered(&later, replica, since)
            && let Some(last) = attempts.last()
        {
            refused.push((key, *last));
        }
    }

    let (key, last) = refused.into_iter().min_by_key(|(key, last)| (*key, last.id))?;
    let (Outcome::Fail(error) | Outcome::Unknown(error)) = &last.outcome else { return None };
    Some(
        Finding::new(Code::DataUnreadable, text::unreadable(key, error))
            .about(format!("k{key}"))
            .with_operations(record, [last]),
    )
}

/// The attempts to read each key at the end: from the system (`None`), and from each victim of the fault.
fn reads_at_end<'a>(
    operations: &[&'a Operation],
    fault: &FaultSpan,
) -> HashMap<(Option<&'a NodeId>, Key), Vec<&'a Operation>> {
    let mut attempts = HashMap::<_, Vec<&Operation>>::new();
    for &read in operations {
        let replica = match &read.node {
            Some(node) if read.stage == Stage::Replica && fault.nodes.contains(node) => Some(node),
            _ if read.stage == Stage::Final => None,
            _ => continue,
        };
        if let Some(key) = legend::key(&read.call) {
            attempts.entry((replica, key)).or_default().push(read);
        }
    }
    attempts
}

/// Whether an operation that began at `since` or later succeeded: at this replica, or with `None`, at any node.
fn has_answered(operations: &[&Operation], replica: Option<&NodeId>, since: Time) -> bool {
    operations.iter().any(|operation| {
        operation.outcome.is_ok()
            && operation.invoked >= since
            && replica.is_none_or(|node| operation.node.as_ref() == Some(node))
    })
}

/// Compares the replicas of damaged nodes with the system's answers, also if the scenario has no `convergence`. Another
/// node may have answered all other reads.
fn wrong_replica(
    record: &Record,
    damaged: &[&NodeId],
    convergence: &dyn Requirement,
) -> Option<Finding> {
    let mut record = record.clone();
    let is_damaged = |node: &Option<NodeId>| node.as_ref().is_some_and(|n| damaged.contains(&n));
    record.operations.retain(|read| read.stage != Stage::Replica || is_damaged(&read.node));
    let finding = decide(convergence, Drill::of(&record, &crate::Analysis::new(&record)));
    (finding.verdict == Verdict::Fail).then_some(finding)
}

/// Whether a power loss came right after a write, and so tested whether that was synced.
pub(crate) fn tests_syncs(record: &Record, fault: &FaultSpan) -> Option<bool> {
    facts(record, fault).into_iter().find_map(|(_, fact)| match fact {
        DiskFact::Lost { follows_write, .. } => Some(*follows_write),
        _ => None,
    })
}

/// Whether writes succeeded while syncs failed, and no power loss came during that time.
pub(crate) fn hides_failed_syncs(record: &Record) -> bool {
    for window in Window::all(record).filter(|window| fails_syncs(record, window.fault)) {
        let end = window.fault.healed.as_ref().map_or(window.end(), |heal| heal.issued);
        let time = window.injected.effective..end;
        let has_acknowledged_write = record.operations.iter().any(|o| {
            o.outcome.is_ok()
                && !o.call.is_read()
                && time.contains(&o.invoked)
                && o.returned.is_some_and(|at| time.contains(&at))
        });
        let has_power_loss = Window::all(record).any(|other| {
            time.contains(&other.injected.issued) && is_power_loss(record, other.fault)
        });
        if has_acknowledged_write && !has_power_loss {
            return true;
        }
    }
    false
}

fn fails_syncs(record: &Record, fault: &FaultSpan) -> bool {
    facts(record, fault)
        .iter()
        .any(|(_, fact)| matches!(fact, DiskFact::Syncs { failed: true, .. }))
}

fn is_power_loss(record: &Record, fault: &FaultSpan) -> bool {
    facts(record, fault).iter().any(|(_, fact)| matches!(fact, DiskFact::Lost { .. }))
}

/// The nodes that have used asynchronous I/O while an agent held back their syncs.
pub(crate) fn nodes_with_async_io(record: &Record) -> Vec<&NodeId> {
    record.disks.iter().filter(|one| has_async_io(&one.fact)).map(|one| &one.node).collect()
}

fn has_async_io(fact: &DiskFact) -> bool {
    matches!(fact, DiskFact::Traced { has_async_io: true, .. })
}

/// The damaged nodes that run again, and whose data no client has read. `is_checked`: a check judges what the clients
/// read at the end.
pub(crate) fn unread_nodes(record: &Record, is_checked: bool) -> Vec<&NodeId> {
    let has = |node: &NodeId, test: fn(&DiskFact) -> bool| {
        record.disks.iter().any(|one| one.node == *node && test(&one.fact))
    };
    let is_compared = |node: &NodeId| {
        let mut reads = record.operations.iter().filter(|read| read.stage == Stage::Replica);
        reads.any(|read| read.node.as_ref() == Some(node) && read.outcome.is_ok())
    };
    let is_unread = |node: &&NodeId| {
        let is_read = is_compared(node) || is_checked && answers_at_end(record, node);
        has(node, |fact| matches!(fact, DiskFact::Damaged { .. }))
            && !has(node, |fact| matches!(fact, DiskFact::Down { .. }))
            && !is_read
    };
    record.header.inventory.ids().filter(is_unread).collect()
}

/// Whether a node is alone in its group, or is the last one that has led it.
fn answers_at_end(record: &Record, node: &NodeId) -> bool {
    let groups = record.groups.iter().filter(|group| group.nodes.contains(node));
    let group = groups.map(|group| group.nodes.clone()).min_by_key(Vec::len);
    let peers = group.unwrap_or_else(|| record.header.inventory.ids().cloned().collect());
    let mut leaders = record.nodes.iter().filter(|event| event.kind == NodeEventKind::Leads);
    peers.len() == 1
        || leaders.rfind(|event| peers.contains(&event.node)).is_some_and(|last| last.node == *node)
}
