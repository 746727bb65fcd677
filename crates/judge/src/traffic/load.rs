//! Tells the load from the traffic that nodes have without it: health checks, scrapes, and firedrill's queries for the
//! leader.

use crate::load::Load;
use crate::window::first_injection;
use firedrill_record::history::Time;
use firedrill_record::history::run::Run;
use firedrill_record::history::traffic::{Period, Route};

/// The messages for each operation that routes must have which were unused before. A cache may answer the others.
const MESSAGES_MIN: f64 = 0.1;
/// The messages that a sample of a probe may cause.
const PROBE_MESSAGES: f64 = 4.0;

/// The share of the samples in which such a route must have traffic. A scrape may have missed the idle second.
const REGULAR_SHARE: f64 = 0.75;
/// The messages per second that health checks and scrapes may cause on one route.
const BACKGROUND_RATE: f64 = 8.0;

/// The routes that have more than health checks: more messages than these cause, or one for every two operations.
/// Without a load, all routes with traffic.
pub(crate) fn busy_routes<'a>(run: &Run, period: Period<'a>) -> Vec<&'a Route> {
    let operations = operations(run, period) as f64;
    let limit = (BACKGROUND_RATE * period.length().as_secs_f64()).min(operations / 2.0);
    let busy = period.flows().into_iter().filter(|(_, volume)| volume.messages as f64 >= limit);
    busy.map(|(route, _)| route).collect()
}

/// How many operations began in a period.
pub(super) fn operations(run: &Run, period: Period) -> u64 {
    let Some((first, last)) = period.0.first().zip(period.0.last()) else { return 0 };
    let before = |time| run.record.operations.partition_point(|o| o.invoked < time);
    before(last.to).saturating_sub(before(first.from)) as u64
}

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

/// Whether a load that does not use the nodes' addresses has reached them. Compares the steady state with the second
/// before the load.
pub(crate) fn reach(run: &Run) -> Reach {
    let (steady, record) = (steady(run), &run.record);
    // A command may act on any system.
    let is_command =
        |id| record.faults.iter().any(|fault| fault.id == id && fault.fault == "command");
    let has_node_fault = run.changes.iter().any(|change| !is_command(change.fault));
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
    let is_external = |route: &Route| route.caller.node().xor(route.server.node()).is_some();
    let (mut on_new_routes, mut added) = (0.0, 0.0);
    for (route, volume) in steady.flows().into_iter().filter(|(route, _)| is_external(route)) {
        let usual = before.get(route).map_or(0, |volume| volume.messages);
        let uses = steady
            .0
            .iter()
            .filter(|s| s.reading.flows.iter().any(|(r, v)| r == route && v.messages > 0));
        let is_regular = uses.count() as f64 > REGULAR_SHARE * steady.0.len() as f64;
        on_new_routes += if usual == 0 && is_regular { volume.messages as f64 } else { 0.0 };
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
