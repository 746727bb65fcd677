//! Finds the drills in which no fault has met any traffic.
//!
//! One idle fault is only a gap, and health checks are enough to name one. A drill loses its verdict only by this
//! stricter rule, by which a standby and a node with traffic of its own count as met.

use super::traffic::{acts_within_node, answered, may_be_standby};
use crate::normal::group_of_each_node;
use crate::times::analysis::Analysis;
use crate::times::window::Window;
use crate::traffic::{NetworkFault, busy_at_times};
use firedrill_record::history::run::NodeState;
use firedrill_record::history::traffic::{Party, Route};
use firedrill_record::history::{Record, Time};
use firedrill_record::inventory::NodeId;

/// Traffic in fewer samples may be the first connection of a pool.
const SAMPLES_MIN: usize = 2;

/// Whether the drill has faults, and none of them has met any traffic.
pub(super) fn are_all_idle(record: &Record, analysis: &Analysis) -> bool {
    let mut windows = Window::all(record).peekable();
    windows.peek().is_some()
        && windows.all(|window| !has_errors(analysis, &window) && is_idle(record, &window))
}

/// Whether an operation failed during a fault.
fn has_errors(analysis: &Analysis, window: &Window) -> bool {
    let load = analysis.load.as_ref();
    load.is_some_and(|load| !load.has_no_errors(window.injected.issued, window.end()))
}

fn is_idle(record: &Record, window: &Window) -> bool {
    let fault = window.fault;
    if let Some(network) = NetworkFault::all(record).find(|other| other.span().id == fault.id) {
        if !network.unmeasured().is_empty() || network.failed_queries() > 0 {
            return false;
        }
        return network.scope.links.is_empty()
            || network.is_idle()
                && !network.was_noticed()
                && !has_own_traffic(record, |route| network.names(route))
                && !fault.nodes.iter().any(|node| is_standby(record, node));
    }
    let mut changes = record.changes.iter().filter(|change| change.fault == fault.id);
    let acts_on_nodes = acts_within_node(fault.kind())
        || changes.any(|change| change.state >= Some(NodeState::Paused));
    acts_on_nodes
        && !fault.nodes.iter().any(|node| is_used(record, node) || is_standby(record, node))
}

/// Whether a node had the load or traffic of its own at any time, or was not measured.
fn is_used(record: &Record, node: &NodeId) -> bool {
    let all = record.traffic.all();
    let is_own = |route: &Route| route.peer_of(node).is_some();
    !all.measures(node)
        || answered(record, node, Time::ZERO..Time(u64::MAX))
        || has_own_traffic(record, is_own)
        || busy_at_times(record, all).into_iter().any(is_own)
}

/// Whether these routes had repeated traffic that is not firedrill's.
fn has_own_traffic(record: &Record, is_selected: impl Fn(&Route) -> bool) -> bool {
    let samples = record.traffic.samples.iter().filter(|sample| {
        sample.reading.flows.iter().any(|(route, volume)| {
            volume.messages > 0 && route.caller != Party::Clients && is_selected(route)
        })
    });
    samples.count() >= SAMPLES_MIN
}

/// Whether a node has further members in its group, and the group has a leader or is in use.
fn is_standby(record: &Record, node: &NodeId) -> bool {
    let groups = group_of_each_node(&record.groups, &record.header.inventory);
    groups
        .iter()
        .filter(|(other, group)| *other != node && groups.get(node) == Some(group))
        .any(|(other, _)| may_be_standby(record, node) || is_used(record, other))
}
