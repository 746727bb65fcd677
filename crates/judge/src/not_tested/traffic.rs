//! The faults that met no traffic, and the traffic that could not be measured.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{NotTestedCode, text};
use crate::delivery::untested_nodes;
use crate::traffic::{NetworkFault, Reach, reach};
use crate::window::{Window, next_injection};
use firedrill_record::history::run::{NodeState, Run};
use firedrill_record::history::traffic::Period;
use firedrill_record::history::{FaultSpan, Time};
use firedrill_record::inventory::NodeId;

/// A load balancer may need this long to use a node again.
const RETURN_TIME: Duration = Duration::from_secs(2);

pub(super) fn not_tested(run: &Run) -> [(NotTestedCode, Option<String>); 4] {
    let faults = |is_selected: fn(&NetworkFault) -> bool| {
        let measured = NetworkFault::all(run).filter(|fault| fault.unmeasured().is_empty());
        let all = Vec::from_iter(measured.filter(is_selected).map(|fault| fault.span()));
        Some(all).filter(|all| !all.is_empty())
    };
    let idle = faults(|fault| fault.is_idle());
    let unasked = faults(|fault| !fault.scope.dns.is_empty() && fault.failed_queries() == 0);
    [
        (NotTestedCode::IdleLink, idle.as_deref().map(text::idle_links)),
        (NotTestedCode::NoDnsQueries, unasked.as_deref().map(text::no_dns_queries)),
        (NotTestedCode::UnusedNode, unused_nodes(run)),
        (NotTestedCode::UnmeasuredTraffic, unmeasured(run)),
    ]
}

fn unmeasured(run: &Run) -> Option<String> {
    if reach(run) == Reach::Unknown {
        let steady = crate::traffic::steady(run);
        let nodes = run.record.header.inventory.ids().filter(|node| !steady.measures(node));
        return Some(text::unmeasured("the load reached the nodes", nodes.collect()));
    }
    let idle = NetworkFault::all(run).filter(|fault| match fault.scope.links.is_empty() {
        true => fault.failed_queries() == 0,
        false => fault.is_idle(),
    });
    let nodes = BTreeSet::from_iter(idle.flat_map(|fault| fault.unmeasured()));
    (!nodes.is_empty()).then(|| text::unmeasured("the system felt each network fault", nodes))
}

/// The nodes that had no traffic before a fault stopped them, and those that served callers only before it.
fn unused_nodes(run: &Run) -> Option<String> {
    let (mut before, mut after) = (BTreeSet::new(), BTreeSet::from_iter(untested_nodes(run)));
    for window in Window::all(&run.record) {
        let earlier = run.traffic.around(Time::ZERO, window.injected.issued);
        let later = run.traffic.within(window.end(), Time(u64::MAX));
        // A later fault may keep the node or its callers down.
        let next = next_injection(&run.record, window.injected.issued);
        let has_time = next.is_none_or(|next| next.since(window.end()) > RETURN_TIME)
            && later.length() > RETURN_TIME;
        for node in stopped(run, window.fault).filter(|node| earlier.measures(node)) {
            let mut operations = run.record.operations.iter();
            if !earlier.flows().keys().any(|route| route.peer_of(node).is_some())
                && !operations.any(|o| o.outcome.is_ok() && o.node.as_ref() == Some(node))
            {
                before.insert(node.as_str());
            } else if has_time && serves(earlier, node) && later.measures(node) {
                after.extend((!serves(later, node)).then_some(node.as_str()));
            }
        }
    }
    (before.len() + after.len() > 0).then(|| text::unused_nodes(before, after))
}

fn stopped<'a>(run: &'a Run, fault: &FaultSpan) -> impl Iterator<Item = &'a NodeId> {
    let changes = run.changes.iter().filter(|change| change.fault == fault.id);
    changes.filter(|change| change.state >= Some(NodeState::Paused)).map(|change| &change.node)
}

fn serves(period: Period, node: &NodeId) -> bool {
    let mut flows = period.0.iter().flat_map(|sample| &sample.reading.flows);
    flows.any(|(route, volume)| route.server.node() == Some(node) && volume.messages > 0)
}
