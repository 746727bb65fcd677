//! A lane for each node, by group and zone. Its states come from the faults, and from the events of its process.

use std::collections::BTreeMap;

use super::axis::Axis;
use super::lane::{Bar, Lane};
use super::row::{Row, active_time};
use firedrill_record::history::deploys::DeployFact;
use firedrill_record::history::run::NodeState;
use firedrill_record::history::{FaultKind, FaultSpan, NodeEvent, NodeEventKind, Record};
use firedrill_record::inventory::{Node, NodeId};

/// The maximum number of lanes. Nodes that a fault affects come first.
const LANES_MAX: usize = 120;

pub(super) type Span = (f64, f64);

pub(super) fn rows(axis: &Axis, record: &Record, limit: usize) -> Vec<Row> {
    let mut nodes: Vec<&Node> = record.header.inventory.nodes().iter().collect();
    let is_victim = |node: &Node| record.faults.iter().any(|f| f.nodes.contains(&node.id));
    nodes.sort_by_cached_key(|node| !is_victim(node));
    let hidden = nodes.split_off(nodes.len().min(LANES_MAX).min(limit)).len();
    let mut places: BTreeMap<(Option<&str>, &str), Vec<&NodeId>> = BTreeMap::new();
    for Node { id, zone, .. } in nodes {
        places.entry((group_of(record, id), zone)).or_default().push(id);
    }
    let mut rows = vec![];
    for ((group, zone), mut nodes) in places {
        let group = group.map_or("Nodes".into(), |name| format!("Group {name}"));
        let has_zones = record.header.inventory.zones().len() > 1;
        let text = if has_zones { format!("{group} in zone {zone}") } else { group };
        rows.push(Row::Heading { text });
        nodes.sort();
        rows.extend(nodes.into_iter().map(|node| Row::Lane(lane(axis, record, node))));
    }
    rows.extend((hidden > 0).then(|| Row::Heading { text: format!("and {hidden} more nodes") }));
    rows
}

/// The smallest group of the node.
fn group_of<'a>(record: &'a Record, node: &NodeId) -> Option<&'a str> {
    let groups = record.groups.iter().filter(|group| group.nodes.contains(node));
    groups.min_by_key(|group| group.nodes.len()).map(|group| group.name.as_str())
}

/// The states of a node, with their times in seconds. They may overlap.
pub(super) fn states(record: &Record, node: &NodeId) -> Vec<(NodeState, Span)> {
    let events: Vec<&NodeEvent> = record.nodes.iter().filter(|e| e.node == *node).collect();
    let next = |after: f64, kinds: &[NodeEventKind]| {
        let times = events.iter().filter(|e| kinds.contains(&e.kind)).map(|e| e.at.as_secs_f64());
        times.into_iter().find(|at| *at > after).unwrap_or(f64::INFINITY)
    };
    let mut states: Vec<(NodeState, Span)> = vec![];
    for fault in &record.faults {
        let is_proven = fault.injected.as_ref().is_some_and(|change| change.unproven.is_none());
        if !is_proven {
            continue;
        }
        let state = state_during(record, fault, node);
        let Some((state, (from, to))) = state.zip(active_time(fault)) else { continue };
        // An orchestrator may replace the node before the heal.
        let is_replaced = state == NodeState::Down;
        let to = if is_replaced { to.min(next(from, &[NodeEventKind::Ready])) } else { to };
        states.push((state, (from, to)));
    }
    for event in &events {
        if let NodeEventKind::Ended(_) | NodeEventKind::Died(_) = event.kind {
            let from = event.at.as_secs_f64();
            let ready = next(from, &[NodeEventKind::Ready]);
            let to = if ready.is_finite() { ready } else { next(from, &[NodeEventKind::Started]) };
            states.push((NodeState::Down, (from, to)));
        }
    }
    states
}

fn lane(axis: &Axis, record: &Record, node: &NodeId) -> Lane {
    let states = most_severe(axis, &states(record, node));
    let down = states.iter().filter(|(state, _)| *state == NodeState::Down);
    let terms = terms(record, node).into_iter().map(|(from, to)| {
        let ends = down.clone().map(|(_, span)| span.0).filter(|at| *at > from);
        Bar::new(axis, (from, ends.fold(to, f64::min)), "leader", "leader")
    });
    let bar = |&(state, span): &(NodeState, Span)| match state {
        NodeState::Down => Bar::new(axis, span, "down", "down"),
        NodeState::Paused => Bar::new(axis, span, "paused", "paused"),
        NodeState::CutOff => Bar::new(axis, span, "cut-off", "cut off"),
        _ => Bar::new(axis, span, "degraded", "other fault"),
    };
    let up = Bar { title: "up".into(), ..Bar::new(axis, (axis.from, axis.end()), "up", "") };
    let background = [up].into_iter().chain(versions(axis, record, node));
    Lane::new(node.as_str(), background.chain(states.iter().map(bar)).chain(terms).collect())
}

/// A bar for each version of a node that a deploy has replaced.
fn versions(axis: &Axis, record: &Record, node: &NodeId) -> Vec<Bar> {
    let mut starts = vec![];
    let mut deployed = 0;
    for step in record.deploys.iter().filter(|step| step.node() == Some(node)) {
        deployed += if step.is_rollback { -1 } else { 1 };
        let name = match &step.fact {
            DeployFact::Replaced { before, after, .. } => {
                if starts.is_empty()
                    && let Some(name) = before.as_deref()
                {
                    starts.push((axis.from, "up", name));
                }
                after
            }
            _ if step.is_rollback => "old version",
            _ => "new version",
        };
        starts.push((step.to.as_secs_f64(), if deployed > 0 { "deployed" } else { "up" }, name));
    }
    let ends = starts.iter().skip(1).map(|(at, ..)| *at).chain([axis.end()]);
    starts
        .iter()
        .zip(ends)
        .map(|(&(from, kind, name), to)| Bar::new(axis, (from, to), kind, name))
        .collect()
}

/// The most severe state at each time of the axis, as disjoint spans in order.
fn most_severe(axis: &Axis, states: &[(NodeState, Span)]) -> Vec<(NodeState, Span)> {
    let ends = states.iter().flat_map(|(_, (from, to))| [*from, *to]);
    let mut ends: Vec<f64> = ends.map(|at| at.clamp(axis.from, axis.end())).collect();
    ends.sort_by(f64::total_cmp);
    ends.dedup();
    let mut all: Vec<(NodeState, Span)> = vec![];
    for (from, to) in ends.iter().copied().zip(ends.iter().copied().skip(1)) {
        let active = states.iter().filter(|(_, span)| span.0 <= from && to <= span.1);
        let Some(state) = active.map(|(state, _)| *state).max() else { continue };
        match all.last_mut() {
            Some((last, span)) if *last == state && span.1 == from => span.1 = to,
            _ => all.push((state, (from, to))),
        }
    }
    all
}

/// Earlier releases did not record the changes of a fault that depends on the leader, so its name has to do.
fn state_during(record: &Record, fault: &FaultSpan, node: &NodeId) -> Option<NodeState> {
    let mut changes = record.changes.iter().filter(|change| change.fault == fault.id).peekable();
    if changes.peek().is_some() {
        return changes.find(|change| change.node == *node)?.state;
    }
    fault.nodes.contains(node).then(|| match fault.what.split(' ').next() {
        Some("kill" | "stop" | "crash" | "evict") => NodeState::Down,
        Some("pause") => NodeState::Paused,
        _ if matches!(fault.kind(), FaultKind::Partition | FaultKind::DatacenterLoss) => {
            NodeState::CutOff
        }
        _ => NodeState::Degraded,
    })
}

/// When the node was the last one seen as the leader, by the workload's client or by that of a group.
fn terms(record: &Record, node: &NodeId) -> Vec<Span> {
    let of_groups = record.groups.iter().flat_map(|group| &group.events);
    let is_rival = |e: &&NodeEvent| {
        e.kind == NodeEventKind::Leads && group_of(record, &e.node) == group_of(record, node)
    };
    let mut all: Vec<&NodeEvent> = record.nodes.iter().chain(of_groups).filter(is_rival).collect();
    all.sort_by_key(|event| event.at);
    let ends = all.iter().skip(1).map(|next| next.at.as_secs_f64()).chain([f64::INFINITY]);
    let own = all.iter().zip(ends).filter(|(event, _)| event.node == *node);
    own.map(|(event, end)| (event.at.as_secs_f64(), end)).collect()
}
