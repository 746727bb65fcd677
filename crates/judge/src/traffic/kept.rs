//! Finds the callers that did not notice the silence of a node, and kept their connections to it.

use std::collections::BTreeMap;
use std::time::Duration;

use firedrill_record::history::run::NodeState;
use firedrill_record::history::traffic::{Party, Quiet, Route, TrafficSample};
use firedrill_record::history::{FaultSpan, Record, Time};
use firedrill_record::inventory::NodeId;

/// How long data that a node has sent before its fault may still arrive.
const TRANSIT: Duration = Duration::from_millis(500);
/// How long after the end of a sample its sockets may have been read.
const READING_TIME: Duration = Duration::from_millis(500);

/// The connections that a caller still had to a silent node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeptConnections<'a> {
    /// The node that has opened them.
    pub caller: &'a NodeId,
    /// The silent node.
    pub server: &'a NodeId,
    /// Their number.
    pub count: usize,
}

/// The connections that were kept from the start of a fault until its heal, or until `end` if that is earlier. The
/// largest numbers come first.
pub fn kept_connections<'a>(
    record: &'a Record,
    fault: &FaultSpan,
    end: Time,
) -> Vec<KeptConnections<'a>> {
    let Some(injected) = &fault.injected else { return vec![] };
    let end = fault.healed.as_ref().map_or(end, |heal| heal.issued.min(end));
    let during = record.traffic.within(injected.effective + Quiet::AFTER, end);
    let Some(last) = during.0.iter().rfind(|sample| sample.to + READING_TIME <= end) else {
        return vec![];
    };
    let silence = last.to.since(injected.effective + TRANSIT);
    let earlier = record.traffic.around(Time::ZERO, injected.issued).flows();

    let mut counts = BTreeMap::<_, usize>::new();
    for (route, quiet) in &last.reading.quiet {
        if Duration::from_millis(quiet.longest_ms) < silence {
            continue;
        }
        let behind = earlier.keys().copied().filter(|other| may_lead_to(route, other, last));
        let silent = [route].into_iter().chain(behind).find(|one| is_silenced(record, fault, one));
        if let Some(Route { caller: Party::Node(caller), server: Party::Node(server), .. }) = silent
            && !are_in_one_group(record, caller, server)
        {
            *counts.entry((caller, server)).or_default() += quiet.connections;
        }
    }
    let kept = |((caller, server), count)| KeptConnections { caller, server, count };
    let mut all: Vec<_> = counts.into_iter().map(kept).collect();
    all.sort_by_key(|kept| std::cmp::Reverse(kept.count));
    all
}

/// A caller knows only the address of a Service or a gateway. Its server has seen it at the same port.
fn may_lead_to(route: &Route, earlier: &Route, sample: &TrafficSample) -> bool {
    let mut flows = sample.reading.flows.iter();
    matches!(route.server, Party::Outside(_))
        && (&route.caller, route.port) == (&earlier.caller, earlier.port)
        && !flows.any(|(other, volume)| other == route && volume.received > 0)
}

/// Whether a fault keeps the answers of a server from a caller that still runs.
fn is_silenced(record: &Record, fault: &FaultSpan, route: &Route) -> bool {
    let state = |party: &Party| {
        let mut changes = record.changes.iter().filter(|change| change.fault == fault.id);
        changes.find(|change| Some(&change.node) == party.node())?.state
    };
    match (state(&route.caller), state(&route.server)) {
        (Some(NodeState::Down | NodeState::Paused), _) => false,
        (_, Some(NodeState::Down | NodeState::Paused)) => true,
        (Some(NodeState::CutOff), _) | (_, Some(NodeState::CutOff)) => {
            let scopes = record.traffic.faults.iter().filter(|scope| scope.fault == fault.id);
            scopes.flat_map(|scope| &scope.links).any(|link| link.names(route))
        }
        _ => false,
    }
}

/// Replicas may wait for each other for good, and no user waits with them. Without groups, all nodes are alike.
fn are_in_one_group(record: &Record, one: &NodeId, other: &NodeId) -> bool {
    record.groups.is_empty()
        || record
            .groups
            .iter()
            .any(|group| group.nodes.contains(one) && group.nodes.contains(other))
}
