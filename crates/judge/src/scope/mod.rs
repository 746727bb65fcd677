//! Limits a check to one group of nodes or to one kind of operation, by giving it only that part of the record.
//!
//! May use `times`, `service_levels`, `traffic`, `delivery` and `data`.

use std::time::Duration;

use crate::data::api_reads;
use crate::delivery::{RECEIVE, reception};
use crate::times::window::first_injection;
use crate::traffic::{self, Share};
use firedrill_record::history::run::{GroupOperation, GroupRecord};
use firedrill_record::history::{
    MemberStatus, Membership, NodeEvent, NodeEventKind, Operation, Record, Stage,
};
use firedrill_record::inventory::Inventory;

/// The state of a node that is in a group, but that a client does not know as a member.
const NOT_IDENTIFIED: &str = "it has not identified itself as a member";

/// The clients that cannot poll the members of a group, so that their shares of the load show their states.
const WITHOUT_MEMBERS: [&str; 4] = ["http", "websocket", "mqtt", "nats"];

/// The part of a run that a check judges.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Scope {
    /// The whole run.
    #[default]
    All,
    /// The members of this group, as its client saw them.
    Group(String),
    /// The operations of this [name](Record::operation_name).
    Operation(String),
    /// The data as an application's API showed it, whose reads may miss the writes of this last time.
    VisibleWithin(Duration),
}

impl Scope {
    /// The name of a check with this scope: `availability of insert`.
    pub fn qualify(&self, check: &str) -> String {
        match self {
            Scope::All | Scope::VisibleWithin(_) => check.into(),
            Scope::Group(name) | Scope::Operation(name) => format!("{check} of {name}"),
        }
    }

    /// Returns that part of a run's record. `Ok(None)`: all of it. `Err`: why the run has no such part.
    pub(super) fn select(&self, record: &Record) -> Result<Option<Record>, String> {
        match self {
            Scope::All => Ok(None),
            Scope::VisibleWithin(lag) => Ok(api_reads::adapt(record, *lag)),
            Scope::Group(name) => match record.groups.iter().find(|group| group.name == *name) {
                Some(group) => Ok(Some(of_group(record, group))),
                None => Err(unknown_group(name)),
            },
            Scope::Operation(name) if name == RECEIVE && record.subscriptions.is_some() => {
                Ok(reception::of_subscribers(record))
            }
            Scope::Operation(name) => Ok(Some(of_operation(record, name))),
        }
    }
}

fn unknown_group(name: &str) -> String {
    format!("the run has no group `{name}`")
}

fn of_group(record: &Record, group: &GroupRecord) -> Record {
    let operations = match group.client {
        Some(_) => {
            let convert = |(id, GroupOperation { node, at, call, outcome, .. })| Operation {
                id,
                stage: if node.is_some() { Stage::Replica } else { Stage::Final },
                node,
                ..Operation::new(0, call, at, Some(at), outcome)
            };
            (0..).zip(group.operations.clone()).map(convert).collect()
        }
        None => {
            let is_kept = |o: &&Operation| match o.stage {
                Stage::Load | Stage::Final => true,
                Stage::Replica => o.node.as_ref().is_some_and(|node| group.nodes.contains(node)),
            };
            record.operations.iter().filter(is_kept).cloned().collect()
        }
    };
    let mut part = record.with_operations(operations);
    let nodes = record.header.inventory.nodes().iter().filter(|n| group.nodes.contains(&n.id));
    part.header.inventory = Inventory::new(nodes.cloned().collect());
    if let Some(client) = &group.client {
        part.header.workload.client = client.clone();
        part.header.workload.model = "set".into();
        part.header.workload.workers = 1;
        part.nodes.retain(|event| !matches!(event.kind, NodeEventKind::Stands { .. }));
        part.nodes.extend(group.events.iter().cloned());
        part.nodes.sort_by_key(|event| event.at);
    }
    if group.client.is_none() && WITHOUT_MEMBERS.contains(&record.header.workload.client.as_str()) {
        part.nodes.retain(|event| !matches!(event.kind, NodeEventKind::Stands { .. }));
        part.nodes.extend(polls_by_load(record, group));
        part.nodes.sort_by_key(|event| event.at);
    }
    part.nodes.retain(|event| group.nodes.contains(&event.node));
    // The scenario says that these nodes are members, whatever a client has concluded.
    for event in &mut part.nodes {
        if Membership::of_event(&event.kind) == Some(Membership::Outsider) {
            let standing = MemberStatus::Unknown(NOT_IDENTIFIED.into());
            event.kind = NodeEventKind::Stands { standing, after: event.at };
        }
    }
    part
}

/// The states of nodes by their shares of the load. They end when the last one that is absent was certainly so.
fn polls_by_load(record: &Record, group: &GroupRecord) -> Vec<NodeEvent> {
    let curve = record.planned_rate();
    let first_fault = first_injection(record).unwrap_or_default();
    let end = record.load.and_then(|load| load.ended).unwrap_or(first_fault);
    let mut polls: Vec<_> = group
        .nodes
        .iter()
        .map(|node| {
            let kind = NodeEventKind::Stands {
                standing: MemberStatus::Unknown(traffic::text::LIGHT_LOAD.into()),
                after: end,
            };
            let share = Share::of(node, &record.traffic, curve.as_ref(), [first_fault, end]);
            share.map_or_else(
                || vec![NodeEvent { at: end, node: node.clone(), kind }],
                |share| share.polls(),
            )
        })
        .collect();
    let until = polls.iter().filter_map(|all| all.last()).map(|last| last.at).min().unwrap_or(end);
    polls.iter_mut().flatten().for_each(|poll| poll.at = poll.at.min(until));
    polls.concat()
}

/// A dropped operation has no kind, so each kind gets its share of them, rounded up.
fn of_operation(record: &Record, name: &str) -> Record {
    let load = || record.operations.iter().filter(|o| o.stage == Stage::Load);
    let operations: Vec<_> =
        load().filter(|o| record.operation_name(&o.call) == name).cloned().collect();
    let count = operations.len();
    let total = load().count().max(1);
    let is_counted =
        |(i, _): &(usize, _)| (i * count).div_ceil(total) < ((i + 1) * count).div_ceil(total);
    let dropped = record.dropped.iter().copied().enumerate().filter(is_counted);
    let dropped = dropped.map(|(_, due)| due).collect();
    Record { dropped, ..record.with_operations(operations) }
}

#[cfg(test)]
mod tests;
