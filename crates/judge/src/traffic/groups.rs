//! Which groups the load has reached. A load that asks only for `/health` passes whatever happens to the database.

use super::load::{busy_routes, steady};
use super::{text, whole_groups};
use crate::Code;
use crate::claims::claim::Doubt;
use crate::times::analysis::Analysis;
use crate::times::window::Window;
use firedrill_record::history::Record;
use firedrill_record::history::run::GroupRecord;
use firedrill_record::history::traffic::{Party, Route};

/// Whether the load reached a group before the first fault. `None`: its traffic was not measured.
fn is_reached(record: &Record, group: &GroupRecord) -> Option<bool> {
    let period = steady(record);
    let has_served_operation = record
        .operations
        .iter()
        .filter(|operation| operation.outcome.is_ok())
        .filter_map(|operation| operation.node.as_ref())
        .any(|node| group.nodes.contains(node));
    if has_served_operation
        || busy_routes(record, period).into_iter().any(|route| shows_use(route, group))
    {
        return Some(true);
    }
    let is_measured = group.nodes.iter().all(|node| period.measures(node));
    if is_measured { Some(false) } else { None }
}

/// Whether the traffic on a route shows that a group is in use.
fn shows_use(route: &Route, group: &GroupRecord) -> bool {
    let is_member = |party: &Party| party.node().is_some_and(|node| group.nodes.contains(node));
    if is_member(&route.server) {
        // The group's own client asks for its leader and its members.
        let is_query = route.caller == Party::Clients && group.client.is_some();
        !is_member(&route.caller) && !is_query
    } else {
        // A worker fetches its jobs. The calls of a database are those for its own coordination.
        is_member(&route.caller) && group.client.is_none()
    }
}

/// For each group that is not a part of another one, whether the load has reached it. `None`: its traffic was not
/// measured.
pub fn reached_groups(record: &Record) -> Vec<(String, Option<bool>)> {
    let all = if record.traffic.samples.is_empty() {
        record.groups.iter().collect()
    } else {
        whole_groups(record)
    };
    all.into_iter().map(|group| (group.name.clone(), is_reached(record, group))).collect()
}

fn required(record: &Record) -> impl Iterator<Item = &GroupRecord> {
    record.groups.iter().filter(|group| record.traffic.required.names.contains(&group.name))
}

/// A warning for each group that the load must reach, and is not known to have reached so far.
pub fn unreached_warnings(record: &Record) -> Vec<String> {
    let warning = |group| match is_reached(record, group) {
        Some(true) => None,
        Some(false) => Some(text::unreached(record, group)),
        None => Some(text::maybe_unreached(record, group)),
    };
    required(record).filter_map(warning).collect()
}

/// The doubt if a fault has affected a required group that the load did not use. Without the group's traffic, an
/// operation that did not succeed during that fault is the witness.
pub(super) fn doubt(record: &Record, analysis: &Analysis) -> Option<Doubt> {
    let reason = required(record).find_map(|group| {
        let affects = |window: &Window| {
            record
                .changes
                .iter()
                .any(|c| c.fault == window.fault.id && group.nodes.contains(&c.node))
        };
        let faults: Vec<_> = Window::all(record).filter(affects).collect();
        faults.first()?;
        if let Some(is_reached) = is_reached(record, group) {
            return (!is_reached).then(|| text::unreached(record, group));
        }
        let load = analysis.load.as_ref()?;
        let mut sent = faults.iter().flat_map(|w| load.between(w.injected.issued, w.end()));
        sent.all(|point| point.is_ok()).then(|| text::maybe_unreached(record, group))
    });
    Some((Code::LoadMissedGroup, reason?))
}
