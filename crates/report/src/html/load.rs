//! The charts of the clients: throughput, errors, latency and deliveries. Operations count when their answer
//! arrives, and the totals are those of the report.

use std::collections::BTreeMap;

use super::Page;
use super::axis::Axis;
use super::chart::{Chart, Series, Style};
use super::rates::{complete, load_time, rate, stacked};
use crate::from_record::generalize_reason;
use crate::layout::{count, millis, number};
use firedrill_record::history::deliveries::{SubscriberEvent, Subscriptions};
use firedrill_record::history::{Outcome, RateCurve, Record, Stage, Time};
use firedrill_text::quantity::Level;

/// The colours of the most frequent kinds of errors. The other kinds share one series.
const ERROR_COLOURS: [&str; 4] = ["red", "orange", "purple", "teal"];
const NUMBER: Level = Level::Number(0.0);

/// The intervals in which events took place.
type Events = Vec<usize>;

/// The operations of the load.
#[derive(Default)]
struct Load<'a> {
    /// The latencies of the successful ones in each interval, in nanoseconds.
    latencies: Vec<Vec<u64>>,
    ok: Events,
    /// Those of the warm-up, and those after the plan.
    uncounted: Events,
    uncounted_errors: Events,
    errors: BTreeMap<&'a str, Events>,
    dropped: Events,
}

/// `is_live`: an operation without an answer may still get one.
fn count_operations<'a>(axis: &Axis, record: &'a Record, is_live: bool) -> Load<'a> {
    let start = record.load.map_or(Time(u64::MAX), |load| load.began);
    let end = record.end_of_plan.unwrap_or(Time(u64::MAX));
    let mut load = Load { latencies: vec![vec![]; axis.intervals], ..Load::default() };
    let all = record.operations.iter().filter(|o| o.stage == Stage::Load);
    for operation in all.filter(|o| !is_live || o.returned.is_some()) {
        let at = axis.interval(operation.returned.unwrap_or(operation.invoked));
        let is_counted = operation.invoked >= start && operation.intended <= end;
        match &operation.outcome {
            Outcome::Ok(_) if is_counted => {
                load.ok.push(at);
                let latency = operation.returned.map(|t| t.0.saturating_sub(operation.intended.0));
                load.latencies[at].extend(latency);
            }
            Outcome::Ok(_) => load.uncounted.push(at),
            Outcome::Fail(why) | Outcome::Unknown(why) if is_counted => {
                load.errors.entry(generalize_reason(record, why)).or_default().push(at);
            }
            _ => load.uncounted_errors.push(at),
        }
    }
    for due in &record.dropped {
        let is_counted = (start..=end).contains(due);
        let events = if is_counted { &mut load.dropped } else { &mut load.uncounted_errors };
        events.push(axis.interval(*due));
    }
    load
}

/// The first chart shows the successful operations.
pub(super) fn charts(axis: &Axis, page: Page, record: &Record, is_live: bool) -> Vec<Chart> {
    let workload = &record.header.workload;
    if !workload.has_clients() {
        return vec![];
    }
    let load = count_operations(axis, record, is_live);
    let time = load_time(record);
    let offered = workload.rate.per_second();
    let curve = record.planned_rate();
    let offered: Vec<_> = curve
        .is_none()
        .then(|| (offered, format!("planned {}/s", number(offered))))
        .into_iter()
        .collect();
    let comparison = curve.map(|curve| offered_and_useful(axis, record, &curve));
    let uncounted = "before or after the plan";
    let successes = [("successful", "blue", load.ok), (uncounted, "grey", load.uncounted)].map(
        |(name, colour, events)| Some(complete(axis, time, rate(axis, name, colour, events)?)),
    );
    let mut kinds: Vec<(&str, Events)> = load.errors.into_iter().collect();
    kinds.sort_by_key(|(_, events)| std::cmp::Reverse(events.len()));
    let others = kinds.split_off(kinds.len().min(ERROR_COLOURS.len()));
    let named = kinds.into_iter().zip(ERROR_COLOURS);
    let mut errors: Vec<_> =
        named.map(|((why, all), colour)| rate(axis, why, colour, all)).collect();
    errors.extend([
        rate(axis, "other errors", "brown", others.into_iter().flat_map(|(_, events)| events)),
        rate(axis, "dropped: no free worker", "ink", load.dropped),
        rate(axis, uncounted, "grey", load.uncounted_errors),
    ]);
    let mut charts = vec![
        stacked("Successful operations", successes.into(), offered),
        stacked("Errors", errors, vec![]),
        latency(page, load.latencies),
    ];
    charts.splice(1..1, comparison);
    charts.extend(record.subscriptions.iter().flat_map(|all| deliveries(axis, time, all)));
    charts
}

/// Retries are offered in addition to the plan.
fn offered_and_useful(axis: &Axis, record: &Record, curve: &RateCurve) -> Chart {
    let all = || record.operations.iter().filter(|o| o.stage == Stage::Load);
    let at = |interval: usize| Time(((axis.from + interval as f64 * axis.step) * 1e9) as u64);
    let end = record.load.and_then(|load| load.ended).unwrap_or(Time(u64::MAX));
    let values =
        (0..axis.intervals).map(|i| (at(i) < end).then(|| curve.mean(at(i), at(i + 1)))).collect();
    let time = load_time(record);
    let answers = all().filter(|o| o.outcome.is_ok()).filter_map(|o| o.returned);
    let series = [
        Some(Series { name: "planned".into(), colour: "grey", total: None, values }),
        rate(axis, "offered", "orange", all().map(|o| axis.interval(o.invoked)))
            .map(|series| complete(axis, time, series)),
        rate(axis, "useful", "blue", answers.map(|at| axis.interval(at)))
            .map(|series| complete(axis, time, series)),
    ];
    let title = "Offered and useful operations per second".into();
    Chart::new(title, (Style::Lines, NUMBER), series.into_iter().flatten().collect(), vec![])
}

fn latency(page: Page, mut intervals: Vec<Vec<u64>>) -> Chart {
    intervals.iter_mut().for_each(|nanos| nanos.sort_unstable());
    let whole = page.report.operations.as_ref().and_then(|operations| operations.latency_ms);
    let series = |name: &str, colour, share: f64, overall: Option<f64>| {
        let percentile = |nanos: &Vec<u64>| {
            let rank = ((share * nanos.len() as f64).ceil() as usize).checked_sub(1)?;
            Some(nanos[rank] as f64 / 1e9)
        };
        let values = intervals.iter().map(percentile).collect();
        Series { name: name.into(), colour, total: overall.map(millis), values }
    };
    let series = vec![
        series("p50", "blue", 0.5, whole.map(|latency| latency.p50)),
        series("p99", "orange", 0.99, whole.map(|latency| latency.p99)),
        series("max", "grey", 1.0, whole.map(|latency| latency.max)),
    ];
    let limits = page.thresholds.iter().filter(|threshold| threshold.probe.is_none());
    let limits = limits.map(|threshold| (threshold.level.value(), threshold.label.clone()));
    let title = "Latency of successful operations (logarithmic)".into();
    Chart::new(title, (Style::Logarithmic, Level::Seconds(0.0)), series, limits.collect())
}

fn deliveries(axis: &Axis, load: Option<(f64, f64)>, all: &Subscriptions) -> [Chart; 2] {
    let received = all.subscribers.iter().flat_map(|subscriber| &subscriber.deliveries);
    let received = rate(axis, "received", "teal", received.map(|d| axis.interval(d.at)));
    let received = received.map(|series| complete(axis, load, series));
    let mut changes = vec![0.0; axis.intervals];
    for subscriber in &all.subscribers {
        let mut was_subscribed = 0.0;
        for (at, event) in &subscriber.events {
            let is_subscribed = match event {
                SubscriberEvent::Subscribed { .. } => 1.0,
                SubscriberEvent::Disconnected { .. } => 0.0,
                _ => continue,
            };
            changes[axis.interval(*at)] += is_subscribed - was_subscribed;
            was_subscribed = is_subscribed;
        }
    }
    let sums = changes.iter().scan(0.0, |sum, change| {
        *sum += change;
        Some(Some(*sum))
    });
    let total = Some(format!("of {}", count(all.subscribers.len() as u64)));
    let connected =
        Series { name: "subscribed".into(), colour: "blue", total, values: sums.collect() };
    let connected =
        Chart::new("Subscribers".into(), (Style::Lines, NUMBER), vec![connected], vec![]);
    [stacked("Deliveries", vec![received], vec![]), connected]
}
