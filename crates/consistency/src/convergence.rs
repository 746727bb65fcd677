//! Convergence: after the heal all replicas hold the same data, equal to a final read through the system.
//!
//! For each object the check compares the last successful [`Stage::Replica`] read of each node. Sets are compared
//! without order. If a node could not be read, the result is inconclusive. Nodes that store no data
//! according to the record are left out.
//!
//! [`Stage::Replica`]: firedrill_record::history::Stage::Replica

mod text;

use std::collections::BTreeMap;

use super::{Check, Code, Finding, legend};
use firedrill_record::history::{Call, Membership, Operation, Outcome, Record, Stage};
use firedrill_record::inventory::NodeId;

/// Compares the replicas with each other and with the final read.
#[derive(Debug)]
pub struct Convergence;

/// The last read for each call and node. The key `None` is the final read through the system.
type LastReads<'a> = BTreeMap<String, BTreeMap<Option<&'a str>, &'a Operation>>;

impl Check for Convergence {
    fn name(&self) -> &'static str {
        "convergence"
    }

    fn check(&self, record: &Record) -> Finding {
        let mut last_reads: LastReads = BTreeMap::new();
        for o in &record.operations {
            let node = match o.stage {
                Stage::Load => continue,
                Stage::Final => None,
                Stage::Replica => o.node.as_ref().map(NodeId::as_str),
            };
            if !o.call.is_read() {
                continue;
            }
            let nodes = last_reads.entry(object_key(&o.call)).or_default();
            let last = nodes.entry(node).or_insert(o);
            if o.outcome.is_ok() || !last.outcome.is_ok() {
                *last = o;
            }
        }
        let objects: Vec<_> =
            last_reads.values().filter(|n| n.keys().any(Option::is_some)).collect();
        if objects.is_empty() {
            return Finding::new(Code::ReplicaNotRead, text::NO_REPLICA);
        }
        let differing: Vec<_> =
            objects.iter().filter_map(|nodes| first_difference(nodes)).collect();
        let n = objects.len();
        let is_replica = |node: &&NodeId| Membership::of(record, node) == Membership::Replica;
        let (replicas, others): (Vec<_>, Vec<_>) =
            record.header.inventory.ids().partition(is_replica);
        let finding = match (differing.first(), first_unread(&replicas, &objects)) {
            (Some(pair), _) => {
                let examples = differing.iter().take(5).flatten().copied();
                let summary = text::first_difference(pair, differing.len(), n);
                let mut finding =
                    Finding::new(Code::ReplicasDiffer, summary).with_operations(record, examples);
                finding.object = legend::key(&pair[0].call).map(|key| format!("k{key}"));
                finding
            }
            (None, Some(node)) => {
                let reads = objects.iter().filter_map(|nodes| nodes.get(&Some(node.as_str())));
                let reason = reads.into_iter().find_map(|o| match &o.outcome {
                    Outcome::Fail(reason) | Outcome::Unknown(reason) => Some(reason.to_string()),
                    Outcome::Ok(_) => None,
                });
                Finding::new(Code::ReplicaNotRead, text::first_unread(node)).with_evidence(reason)
            }
            (None, None) => Finding::pass(text::replicas_agree(n, replicas.len(), &others)),
        };
        finding.with_figure("diverged_objects", differing.len() as f64)
    }
}

fn object_key(call: &Call) -> String {
    serde_json::to_string(call).unwrap_or_default()
}

fn first_difference<'a>(
    nodes: &BTreeMap<Option<&str>, &'a Operation>,
) -> Option<[&'a Operation; 2]> {
    let mut successful = nodes.values().filter(|o| o.outcome.is_ok());
    let first = successful.next()?;
    successful.find(|o| !first.outcome.has_same_data(&o.outcome)).map(|other| [*first, *other])
}

/// Returns a node whose replica was not read.
fn first_unread<'a>(
    replicas: &[&'a NodeId],
    objects: &[&BTreeMap<Option<&str>, &Operation>],
) -> Option<&'a NodeId> {
    for nodes in objects {
        for &node in replicas {
            let read = nodes.get(&Some(node.as_str()));
            if read.is_none_or(|o| !o.outcome.is_ok()) {
                return Some(node);
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use firedrill_record::history::NodeEvent;
    use firedrill_testkit::records::{ms, put, record, value};

    #[test]
    fn only_nodes_without_data_need_no_read() {
        let mut record = record("register");
        let read = Call::Read { key: 0 };
        put(&mut record, 9, Stage::Replica, read, ms(1.0), Some(ms(2.0)), value(Some(1)));
        record.operations[0].node = Some("n1".into());
        for (node, membership) in [("n2", Membership::Witness), ("n3", Membership::Outsider)] {
            assert_eq!(Convergence.check(&record).code, Code::ReplicaNotRead, "{node}");
            let kind = membership.event(ms(0.0)).unwrap();
            record.nodes.push(NodeEvent { at: ms(0.0), node: node.into(), kind });
        }
        let finding = Convergence.check(&record);
        assert_eq!(finding.code, Code::Ok);
        assert_eq!(finding.summary, "1 object the same on 1 node; not replicas: n2, n3");
    }
}
