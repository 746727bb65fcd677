//! Tells the load from the traffic that nodes have without it: health checks, scrapes, and firedrill's queries for the
//! leader.

use std::collections::{BTreeMap, BTreeSet};

use crate::times::analysis::Analysis;
use crate::times::load::{Load, Point};
use crate::times::outages::Rule;
use crate::times::window::{Window, first_injection};
use firedrill_record::history::traffic::{Party, Period, Route, Volume};
use firedrill_record::history::{Record, Time};

/// The messages for each operation that routes must have which were unused before. A cache may answer nine in ten.
const MESSAGES_MIN: f64 = 0.1;
/// The messages that a sample of a probe may cause: a TLS handshake and a request, each with its answer.
const PROBE_MESSAGES: f64 = 4.0;
/// Fewer samples do not tell a light load from health checks, which are often two or three seconds apart. A load has
/// traffic in all of that many samples, and in a longer period misses fewer than one in that many.
const BUSY_SAMPLES: usize = 4;
/// The messages per second of a health check that the idle second has missed. With a connection of its own, a check has
/// up to three, and one that comes more often than once a second is not missed.
pub(super) const MISSED_CHECK_RATE: f64 = 3.0;
/// The messages per second that no scrape or other irregular background reaches.
const SCRAPE_RATE: f64 = 8.0;
/// The factor by which health checks may exceed those of the idle second, which can lack one in five by its limits.
const COUNT_SPREAD: f64 = 1.25;
/// The same for their size, which varies with timestamps and counters. Heartbeats that carry writes grow much more.
const SIZE_SPREAD: f64 = 1.5;
/// More messages per second on one route are not health checks, but another load.
const CHECK_RATE_MAX: f64 = 100.0;

/// The routes that carry the load: they have more messages than in the idle second, or larger ones, as when writes
/// travel with heartbeats. In a drill without a load, all routes with traffic.
pub(crate) fn busy_routes<'a>(record: &Record, period: Period<'a>) -> Vec<&'a Route> {
    let flows = period.flows();
    if record.operations.is_empty() {
        return flows.into_keys().collect();
    }
    let comparison = IdleComparison::new(record, period);
    flows
        .into_iter()
        .filter(|(route, volume)| comparison.is_busy(route, *volume))
        .map(|(route, _)| route)
        .collect()
}

/// Compares the traffic of a period with that of the idle second.
struct IdleComparison<'a> {
    period: Period<'a>,
    seconds: f64,
    operations: f64,
    /// The messages that the samples of probes may have caused in the period.
    probe_messages: f64,
    idle_flows: BTreeMap<&'a Route, Volume>,
    idle_seconds: f64,
}

impl<'a> IdleComparison<'a> {
    fn new(record: &'a Record, period: Period<'a>) -> IdleComparison<'a> {
        let idle = Period(record.traffic.idle.as_slice());
        IdleComparison {
            period,
            seconds: period.length().as_secs_f64(),
            operations: operations(record, period) as f64,
            probe_messages: PROBE_MESSAGES * probe_samples(record, period) as f64,
            idle_flows: idle.flows(),
            idle_seconds: idle.length().as_secs_f64().max(1.0),
        }
    }

    /// Whether a route with this volume in the period carries the load.
    fn is_busy(&self, route: &Route, volume: Volume) -> bool {
        let usual = self.idle_flows.get(route).copied().unwrap_or_default();
        let check_rate =
            (COUNT_SPREAD * usual.messages as f64 / self.idle_seconds).min(CHECK_RATE_MAX);
        let probes = if route.caller == Party::Clients { self.probe_messages } else { 0.0 };
        let added = volume.messages as f64 - check_rate * self.seconds - probes;
        if added >= SCRAPE_RATE * self.seconds {
            return true;
        }

        // A light load differs from scrapes in that it is regular.
        let added_min = (MISSED_CHECK_RATE * self.seconds).min(self.operations / 2.0);
        if added > 0.0 && added >= added_min && is_regular(self.period, route, |_| true) {
            return true;
        }

        // The load may also travel in the usual messages. Those of probes would distort their size.
        let is_larger = |sample: Volume| {
            usual.bytes() > 0 && message_size(sample) > SIZE_SPREAD * message_size(usual)
        };
        probes == 0.0 && is_regular(self.period, route, is_larger)
    }
}

/// The mean size of the messages, in bytes.
fn message_size(volume: Volume) -> f64 {
    volume.bytes() as f64 / volume.messages as f64
}

/// The routes that were busy in some seconds of a period.
pub(crate) fn busy_at_times<'a>(record: &Record, period: Period<'a>) -> BTreeSet<&'a Route> {
    let parts = period.0.windows(BUSY_SAMPLES.min(period.0.len()).max(1));
    parts.flat_map(|part| busy_routes(record, Period(part))).collect()
}

/// Whether a route has messages with this property in nearly each sample.
fn is_regular(period: Period, route: &Route, is_selected: impl Fn(Volume) -> bool) -> bool {
    let uses = period.0.iter().filter(|sample| {
        let mut flows = sample.reading.flows.iter();
        flows.any(|(other, volume)| other == route && volume.messages > 0 && is_selected(*volume))
    });
    (period.0.len() - uses.count()) * BUSY_SAMPLES < period.0.len()
}

fn probe_samples(record: &Record, period: Period) -> usize {
    let Some((first, last)) = period.0.first().zip(period.0.last()) else { return 0 };
    record.probe_samples().filter(|sample| (first.from..last.to).contains(&sample.at)).count()
}

/// How many operations began in a period.
pub(super) fn operations(record: &Record, period: Period) -> u64 {
    let Some((first, last)) = period.0.first().zip(period.0.last()) else { return 0 };
    let before = |time| record.operations.partition_point(|o| o.invoked < time);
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
pub(crate) fn steady(record: &Record) -> Period<'_> {
    let before = first_injection(record).map(|at| record.traffic.within(Time::ZERO, at));
    before.filter(|period| !period.0.is_empty()).unwrap_or(record.traffic.all())
}

/// Whether a load that does not use the nodes' addresses has reached them. Compares the steady state with the second
/// before the load.
pub(crate) fn reach(record: &Record, analysis: &Analysis) -> Reach {
    if !record.traffic.is_indirect || !has_node_fault(record) {
        return Reach::Reached;
    }
    let (Some(idle), Some(load)) = (&record.traffic.idle, &analysis.load) else {
        return Reach::Reached;
    };
    let steady = steady(record);
    let (Some(first), Some(last)) = (steady.0.first(), steady.0.last()) else {
        return Reach::Reached;
    };
    let operations = load.between(first.from, last.to).iter().filter(|p| p.is_ok()).count() as f64;
    let idle = Period(std::slice::from_ref(idle));
    if has_traffic_of_load(record, steady, idle, operations) || has_felt_fault(load) {
        Reach::Reached
    } else if record.header.inventory.ids().all(|node| steady.measures(node)) {
        Reach::Missed
    } else {
        Reach::Unknown
    }
}

/// Whether a fault other than a command has changed a node. A command may act on any system.
fn has_node_fault(record: &Record) -> bool {
    let is_command =
        |id| record.faults.iter().any(|fault| fault.id == id && fault.kind().is_command());
    record.changes.iter().any(|change| !is_command(change.fault))
}

/// Whether the traffic between the nodes and other hosts has grown enough from `idle` to `steady` to carry this number
/// of operations.
fn has_traffic_of_load(record: &Record, steady: Period, idle: Period, operations: f64) -> bool {
    let idle_flows = idle.flows();
    let scale = steady.length().div_duration_f64(idle.length());
    let mut on_new_routes = 0.0;
    let mut added = 0.0;
    for (route, volume) in steady.flows() {
        let is_external = route.caller.node().is_some() != route.server.node().is_some();
        if !is_external {
            continue;
        }
        let usual = idle_flows.get(route).map_or(0, |volume| volume.messages);
        if usual == 0 && is_regular(steady, route, |_| true) {
            on_new_routes += volume.messages as f64;
        }
        added += volume.messages as f64 - usual as f64 * scale;
    }
    let of_probes = PROBE_MESSAGES * probe_samples(record, steady) as f64;
    // A route that is in use anyway varies, so it needs a whole message for each operation.
    on_new_routes - of_probes >= MESSAGES_MIN * operations || added >= operations
}

/// Whether operations began to fail or to hang with a fault: none before it, and several right after it.
/// Another system would not have noticed. The idle second can hide a load, because a client library may still be
/// starting then.
fn has_felt_fault(load: &Load) -> bool {
    if begins_with_fault(load, |point| !point.is_ok()) {
        return true;
    }
    // A hang means something only if most operations are fast.
    let window = Rule::default().window;
    let is_slow = |point: &Point| point.duration() > window;
    let before = load.between(load.started_at, load.first_fault);
    let was_fast = 2 * before.iter().filter(|point| is_slow(point)).count() < before.len();
    was_fast && begins_with_fault(load, |point| is_slow(point) && !load.has_met_stall(point))
}

/// Whether no operation had a symptom before some fault, and several had it right after that fault.
fn begins_with_fault(load: &Load, has_symptom: impl Fn(&Point) -> bool) -> bool {
    let window = Rule::default().window;
    let timeout = load.record.header.workload.timeout.0;
    let count = |from: Time, to: Time| {
        let points = load.between(from, to);
        points.iter().filter(|point| !point.is_dropped() && has_symptom(point)).count()
    };
    Window::all(load.record).any(|Window { injected, .. }| {
        // An operation that started less than one timeout before the fault may have met it.
        count(load.started_at, injected.issued - timeout) == 0
            && count(injected.effective, injected.effective + window) > 1
    })
}
