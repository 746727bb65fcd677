//! The faults that met no traffic, and the traffic that could not be measured.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use super::pass::Pass;
use super::text;
use crate::delivery::untested_nodes;
use crate::times::window::{Window, first_injection};
use crate::traffic::{NetworkFault, Reach, Share, busy_at_times, reach, steady};
use firedrill_record::history::run::{NodeChange, NodeState};
use firedrill_record::history::traffic::Route;
use firedrill_record::history::{FaultKind, FaultSpan, NodeEventKind, Record, Stage, Time};
use firedrill_record::inventory::NodeId;

/// A load balancer may need this long to use a node again. That is the default interval of the health checks of
/// HAProxy.
const RETURN_TIME: Duration = Duration::from_secs(2);
/// The traffic of this time before a fault shows whether its nodes were in use. A shorter time does not tell a light
/// load from health checks.
const RECENT: Duration = Duration::from_secs(4);

/// The measured network faults that have this property. `None`: there are none.
fn network_faults(
    record: &Record,
    is_selected: fn(&NetworkFault) -> bool,
) -> Option<Vec<&FaultSpan>> {
    let all: Vec<_> = NetworkFault::all(record)
        .filter(|fault| fault.unmeasured().is_empty() && is_selected(fault))
        .map(|fault| fault.span())
        .collect();
    if all.is_empty() { None } else { Some(all) }
}

pub(super) fn idle_link(Pass { run, .. }: &Pass) -> Option<String> {
    let idle = network_faults(run, |fault| fault.is_idle() && !fault.was_noticed())?;
    Some(text::idle_links(&idle))
}

pub(super) fn no_dns_queries(Pass { run, .. }: &Pass) -> Option<String> {
    let unasked =
        network_faults(run, |fault| !fault.scope.dns.is_empty() && fault.failed_queries() == 0)?;
    Some(text::no_dns_queries(&unasked))
}

/// Whether the load may have felt a fault at this node: the node and the fault's links were in use, or not measured.
pub fn was_felt(record: &Record, fault: &FaultSpan, node: &NodeId) -> bool {
    let Some(issued) = fault.injected.as_ref().map(|change| change.issued) else { return false };
    let mut own = NetworkFault::all(record).filter(|other| other.span().id == fault.id);
    let earlier = record.traffic.around(issued - RECENT, issued);
    let talks = || busy_at_times(record, earlier).iter().any(|route| route.peer_of(node).is_some());
    let is_used =
        || !earlier.measures(node) || answered(record, node, Time::ZERO..issued) || talks();
    !own.any(|fault| fault.unmeasured().is_empty() && fault.is_idle() && !fault.was_noticed())
        && is_used()
}

/// Whether an operation of the load in this time went to this node, and succeeded.
pub(super) fn answered(record: &Record, node: &NodeId, time: Range<Time>) -> bool {
    let mut all = record.operations.iter().filter(|o| time.contains(&o.invoked));
    all.any(|o| o.stage == Stage::Load && o.outcome.is_ok() && o.node.as_ref() == Some(node))
}

pub(super) fn unmeasured(Pass { run, analysis, .. }: &Pass) -> Option<String> {
    if reach(run, analysis) == Reach::Unknown {
        let steady = steady(run);
        let nodes = run.header.inventory.ids().filter(|node| !steady.measures(node));
        return Some(text::unmeasured("the load reached the nodes", nodes.collect()));
    }
    let idle = NetworkFault::all(run).filter(|fault| {
        if fault.scope.links.is_empty() { fault.failed_queries() == 0 } else { fault.is_idle() }
    });
    let nodes: BTreeSet<_> = idle.flat_map(|fault| fault.unmeasured()).collect();
    let all = [
        ("the system felt each network fault", nodes),
        ("the load used each version", crate::faults::deploys::unmeasured_nodes(run)),
    ];
    let (question, nodes) = all.into_iter().find(|(_, nodes)| !nodes.is_empty())?;
    Some(text::unmeasured(question, nodes))
}

pub(super) fn unused_nodes(Pass { run, .. }: &Pass) -> Option<String> {
    let parts = [unused_around_stops(run), unused_while_degraded(run)];
    parts.into_iter().flatten().reduce(|first, second| format!("{first}; {second}"))
}

/// The nodes that had at most health checks during each fault of their clocks or their resources.
fn unused_while_degraded(record: &Record) -> Option<String> {
    let mut unused = BTreeSet::new();
    let mut used = BTreeSet::new();
    for window in Window::all(record).filter(|window| acts_within_node(window.fault.kind())) {
        let time = window.time();
        let during = record.traffic.around(time.start, time.end);
        let busy = busy_at_times(record, during);
        let changes = record.changes.iter().filter(|change| change.fault == window.fault.id);
        for NodeChange { node, .. } in changes.filter(|one| one.state == Some(NodeState::Degraded))
        {
            let talks = busy.iter().any(|route| route.peer_of(node).is_some());
            if !during.measures(node) || talks || answered(record, node, time.clone()) {
                used.insert(node);
            } else {
                unused.insert(node);
            }
        }
    }
    let unused = &unused - &used;
    if unused.is_empty() {
        return None;
    }
    let was_called = |route: &&Route| route.server.node().is_some_and(|node| unused.contains(node));
    let may_serve_logins =
        record.header.workload.client == "http" && steady(record).flows().keys().any(was_called);
    Some(text::idle_during_fault(unused, may_serve_logins))
}

/// Whether a node feels a fault only in the work that it does. Faults of links and of syncs have their own witnesses.
pub(super) fn acts_within_node(kind: FaultKind) -> bool {
    matches!(
        kind,
        FaultKind::ClockSkew
            | FaultKind::CpuStress
            | FaultKind::CpuLimit
            | FaultKind::MemoryStress
            | FaultKind::MemoryLimit
            | FaultKind::ProcessLimit
            | FaultKind::IoThrottle
            | FaultKind::DiskFull
    )
}

/// The nodes that had at most health checks whenever a fault stopped them, and those that served only before it.
fn unused_around_stops(record: &Record) -> Option<String> {
    let mut used_before = BTreeSet::new();
    let mut unused_before = BTreeSet::new();
    let mut unused_after: BTreeSet<_> = untested_nodes(record).into_iter().collect();
    for window in Window::all(record) {
        let issued = window.injected.issued;
        let earlier = record.traffic.around(issued - RECENT, issued);
        let nodes: Vec<_> = stopped(record, window.fault).filter(|n| earlier.measures(n)).collect();
        if nodes.is_empty() {
            continue;
        }
        let busy_before = busy_at_times(record, earlier);
        for node in nodes {
            let has_answered = answered(record, node, Time::ZERO..issued);
            if !has_answered && !talks(&busy_before, node) {
                unused_before.insert(node.as_str());
                continue;
            }
            used_before.insert(node.as_str());
            if is_unused_after_stop(record, node, window, &busy_before, has_answered) {
                unused_after.insert(node.as_str());
            }
        }
    }
    unused_before.retain(|node| !used_before.contains(node));
    unused_after.extend(dropped_out(record).into_iter().map(NodeId::as_str));
    if unused_before.is_empty() && unused_after.is_empty() {
        return None;
    }
    Some(text::unused_nodes(unused_before, unused_after))
}

/// Whether a node that was in use before a fault stopped it did not get its work back after the heal. `busy_before`:
/// the routes that were busy just before the fault. `has_answered`: the node had answered operations of the load.
fn is_unused_after_stop(
    record: &Record,
    node: &NodeId,
    window: Window,
    busy_before: &BTreeSet<&Route>,
    has_answered: bool,
) -> bool {
    // A load balancer may use the node again only after some time, and after further faults.
    let healed = window.end();
    let next_stop = Window::all(record)
        .filter(|other| stops_node(record, other.fault, node))
        .map(|other| other.injected.issued)
        .filter(|at| *at > window.injected.issued)
        .min()
        .unwrap_or(Time(u64::MAX));
    let later = record.traffic.within(healed, next_stop);
    if later.length() <= RETURN_TIME || !later.measures(node) {
        return false;
    }
    if record.refusing_nodes().contains(&node) || may_be_standby(record, node) {
        return false;
    }
    if answered(record, node, healed..next_stop) {
        return false;
    }

    let busy_after = busy_at_times(record, later);
    // Other clients follow a leader, so a node that returns as a follower gets no operation, and only calls that one.
    let is_balanced = record.header.workload.client == "http";
    let has_lost_load = is_balanced && has_answered;
    let has_lost_callers = serves(busy_before, node)
        && !serves(&busy_after, node)
        && !had_only_bursts(record, node)
        && !follows_leader(record);
    let has_lost_peers = talks(busy_before, node) && !talks(&busy_after, node);
    (has_lost_load || has_lost_callers || has_lost_peers) && !has_rejoined(record, node, healed)
}

/// Whether a node is the server of one of these routes.
fn serves(routes: &BTreeSet<&Route>, node: &NodeId) -> bool {
    routes.iter().any(|route| route.server.node() == Some(node))
}

/// Whether a node is at either end of one of these routes.
fn talks(routes: &BTreeSet<&Route>, node: &NodeId) -> bool {
    routes.iter().any(|route| route.peer_of(node).is_some())
}

fn stops_node(record: &Record, fault: &FaultSpan, node: &NodeId) -> bool {
    stopped(record, fault).any(|other| other == node)
}

/// Whether the workload's client talks to a database itself, and sends its load to the leader.
pub(super) fn follows_leader(record: &Record) -> bool {
    matches!(&*record.header.workload.client, "etcd" | "mysql" | "postgres" | "redis" | "store")
        && record.nodes.iter().any(|event| event.kind == NodeEventKind::Leads)
}

/// Whether its group has a leader. The traffic then does not tell a standby from a replica that has lost its readers.
pub(super) fn may_be_standby(record: &Record, node: &NodeId) -> bool {
    record.groups.iter().filter(|group| group.nodes.contains(node)).any(|group| {
        let mut events = record.nodes.iter().chain(&group.events);
        events.any(|one| one.kind == NodeEventKind::Leads && group.nodes.contains(&one.node))
    })
}

/// Whether a node had a share of the load before the first fault, and that has this property.
fn has_share(record: &Record, node: &NodeId, is_selected: impl Fn(&Share) -> bool) -> bool {
    let times = first_injection(record).zip(record.load.and_then(|load| load.ended));
    let curve = record.planned_rate();
    let share =
        times.and_then(|times| Share::of(node, &record.traffic, curve.as_ref(), times.into()));
    share.is_some_and(|share| is_selected(&share))
}

/// Whether a node had its share of the load at the end. `redundancy` ends the load as soon as that is so.
fn has_rejoined(record: &Record, node: &NodeId, healed: Time) -> bool {
    has_share(record, node, |share| share.is_back_since(healed))
}

fn had_only_bursts(record: &Record, node: &NodeId) -> bool {
    let first = first_injection(record);
    first.is_some_and(|first| has_share(record, node, |share| share.had_only_bursts(first)))
}

/// The nodes that served the load before the first fault, but not after the last heal, although no fault stopped them.
fn dropped_out(record: &Record) -> Vec<&NodeId> {
    let last_heal = Window::all(record).map(|window| window.end()).max();
    let load_end = record.load.and_then(|load| load.ended);
    let (Some(healed), Some(ended)) = (last_heal, load_end) else { return vec![] };
    if ended.since(healed) <= RECENT {
        return vec![];
    }
    let has_no_load = |node: &NodeId| {
        // The share includes the calls of other nodes, which may still be waiting to repeat them.
        has_share(record, node, |share| share.is_absent_since(healed))
            && !had_only_bursts(record, node)
            && !answered(record, node, ended - RECENT..ended)
    };
    busy_at_times(record, steady(record))
        .into_iter()
        .filter_map(|route| route.server.node())
        .filter(|node| !may_get_no_load(record, node, ended) && has_no_load(node))
        .collect()
}

/// Whether a node may be without load at the end for a known reason. A standby, and a node that an autoscaler has
/// removed, are meant to get none. A node that a fault stopped is judged by [`is_unused_after_stop`].
fn may_get_no_load(record: &Record, node: &NodeId, load_end: Time) -> bool {
    let has_led_or_ended = record.nodes.iter().any(|event| {
        event.node == *node
            && event.at < load_end
            && matches!(event.kind, NodeEventKind::Leads | NodeEventKind::Ended(_))
    });
    has_led_or_ended
        || follows_leader(record)
        || may_be_standby(record, node)
        || Window::all(record).any(|window| stops_node(record, window.fault, node))
}

fn stopped<'a>(record: &'a Record, fault: &FaultSpan) -> impl Iterator<Item = &'a NodeId> {
    let changes = record.changes.iter().filter(|change| change.fault == fault.id);
    changes.filter(|change| change.state >= Some(NodeState::Paused)).map(|change| &change.node)
}
