//! Whether a load that does not use the nodes' addresses has reached them.
//!
//! Nodes also have traffic without any load: health checks, scrapes, and firedrill's queries for the leader. So the
//! steady state is compared with the second before the load.

use crate::load::Load;
use crate::window::first_injection;
use firedrill_record::history::Time;
use firedrill_record::history::run::Run;
use firedrill_record::history::traffic::{Period, Route};

/// The messages for each operation that routes must have which were unused before. A cache may answer the others.
const MESSAGES_MIN: f64 = 0.1;
/// The messages that a sample of a probe may cause.
const PROBE_MESSAGES: f64 = 4.0;

/// What the traffic shows of the load.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reach {
    /// It reached a node, or the question does not arise.
    Reached,
    Missed,
    /// It may have reached a node whose traffic is unknown.
    Unknown,
}

/// The samples before the first fault, or all if there are none.
pub(crate) fn steady(run: &Run) -> Period<'_> {
    let before = first_injection(&run.record).map(|at| run.traffic.within(Time::ZERO, at));
    before.filter(|period| !period.0.is_empty()).unwrap_or(run.traffic.all())
}

pub(crate) fn reach(run: &Run) -> Reach {
    let (steady, record) = (steady(run), &run.record);
    let has_node_fault = !run.changes.is_empty();
    let (Some(idle), Some(load), Some(first), Some(last), true) = (
        &run.traffic.idle,
        Load::from_record(record),
        steady.0.first(),
        steady.0.last(),
        has_node_fault,
    ) else {
        return Reach::Reached;
    };
    let operations = load.between(first.from, last.to).iter().filter(|p| p.is_ok()).count() as f64;
    let probes = record.probe_samples().filter(|sample| (first.from..last.to).contains(&sample.at));
    let idle = Period(std::slice::from_ref(idle));
    let (before, scale) = (idle.flows(), steady.length().div_duration_f64(idle.length()));
    let is_external = |route: &Route| route.caller.node().and(route.server.node()).is_none();
    let (mut on_new_routes, mut added) = (0.0, 0.0);
    for (route, volume) in steady.flows().into_iter().filter(|(route, _)| is_external(route)) {
        let usual = before.get(route).map_or(0, |volume| volume.messages);
        on_new_routes += if usual == 0 { volume.messages as f64 } else { 0.0 };
        added += volume.messages as f64 - usual as f64 * scale;
    }
    let of_probes = PROBE_MESSAGES * probes.count() as f64;
    // A route that is in use anyway varies, so it needs a whole message for each operation.
    if on_new_routes - of_probes >= MESSAGES_MIN * operations || added >= operations {
        Reach::Reached
    } else if record.header.inventory.ids().all(|node| steady.measures(node)) {
        Reach::Missed
    } else {
        Reach::Unknown
    }
}
