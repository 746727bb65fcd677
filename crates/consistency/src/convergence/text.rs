//! The sentences about replicas.

use crate::operations::reply;
use crate::{Names, describe};
use firedrill_record::history::{Operation, Stage};
use firedrill_record::inventory::NodeId;

pub const NO_REPLICA: &str = "no node's own replica was read at the end";

/// Describes the first two reads that differ. `counts`: the number of objects whose replicas differ, and of all.
pub fn first_difference(pair: &[&Operation; 2], differing: usize, all: usize) -> String {
    let [one, other] = pair.map(|o| format!("{} returned {}", reader(o), returned_value(o)));
    let all = describe::count(all, "object");
    format!("replicas differ after the heal in {differing} of {all}: {one}, {other}")
}

fn reader(o: &Operation) -> String {
    match (o.stage, &o.node) {
        (Stage::Replica, Some(node)) => node.to_string(),
        _ => "the final read".into(),
    }
}

fn returned_value(o: &Operation) -> String {
    reply(o).map_or_else(|| "nothing".into(), |found| describe::reply(found, Names::none()))
}

/// Says that a replica is unknown.
pub fn first_unread(node: &NodeId) -> String {
    format!("the replica of {node} could not be read at the end")
}

/// Says that all replicas agree. `others`: the nodes that store no data.
pub fn replicas_agree(objects: usize, nodes: usize, others: &[&NodeId]) -> String {
    let objects = describe::count(objects, "object");
    let same = format!("{objects} the same on {}", describe::count(nodes, "node"));
    let others: Vec<&str> = others.iter().map(|node| node.as_str()).collect();
    if others.is_empty() { same } else { format!("{same}; not replicas: {}", others.join(", ")) }
}
