//! Finds the times in which too many operations failed, or too few were made.
//!
//! The search keeps a cumulative sum (CUSUM): each failure adds one, and each operation takes off the share that may
//! fail. An outage lasts from its first failure to the peak of that sum, so background errors move neither of its ends.

use std::cell::LazyCell;
use std::time::Duration;

use super::hangs;
use super::outage::{Edge, Outage, Source, Symptom};
use super::rule::{NOTICEABLE, Rule, STRAGGLERS_MAX};
use crate::operations::NEVER;
use crate::times::load::{Load, Point};
use firedrill_record::history::Time;

/// Up to this many errors are stray ones at any rate, if they do not come in a row.
pub const SCATTERED_MAX: usize = 5;

/// How many failures chance and `success` explain.
#[derive(Debug, Clone, Copy)]
pub struct Allowance {
    /// Their share of the operations.
    pub share: f64,
    /// Their number in a window.
    pub count: f64,
}

impl Allowance {
    /// The allowance of a whole load. Errors of the steady state are random, so they add three standard deviations.
    pub fn of_load(load: &Load, rule: &Rule) -> Allowance {
        let operations = (load.rate * rule.window.as_secs_f64()).max(1.0);
        let steady = load.steady_ratio;
        let deviation = (operations * steady * (1.0 - steady)).sqrt();
        let count = operations * rule.error_share(steady) + 3.0 * deviation;
        Allowance { share: count / operations, count }
    }
}

/// Returns the series of failures that exceed the allowance, in order.
pub fn find(load: &Load, rule: &Rule, allowance: Allowance, source: Source) -> Vec<Outage> {
    let slow_latency = LazyCell::new(|| hangs::slow_latency(load, rule));
    let mut outages = vec![];
    let mut position = 0;
    while let Some(offset) = load.points[position..].iter().position(|point| !point.is_ok()) {
        let first = position + offset;
        position = first + series_length(&load.points[first..], allowance.share, rule.window);
        let series = &load.points[first..position];
        let failures: Vec<_> = series.iter().filter(|point| !point.is_ok()).collect();
        if failures.len() as f64 <= allowance.count {
            continue;
        }
        let served_before = load.points[..first].iter().rfind(|point| point.is_ok());
        let last = failures[failures.len() - 1];
        let first_counted = failures.get(STRAGGLERS_MAX).unwrap_or(&last);
        let first_certain = failures.iter().find(|point| !load.has_met_stall(point));
        outages.push(Outage {
            start: Edge {
                earliest: served_before.map_or(load.started_at, Point::at),
                at: series[0].at(),
                latest: first_certain.unwrap_or(&last).at(),
            },
            end: end(load, rule, series, &load.points[position..]),
            noticed_at: noticed_at(load, first_counted, *slow_latency),
            last_sign: last.at(),
            symptom: symptom(series),
            source,
        });
    }
    outages
}

/// Returns when it was clear that a failed operation was in trouble: at its error, or earlier if a much later operation
/// was answered first. A long wait alone is not enough, because all operations may be slow.
fn noticed_at(load: &Load, failure: &Point, slow_latency: Duration) -> Time {
    let later = load.between(failure.at() + slow_latency, failure.returned()).iter();
    later.filter(|point| point.is_ok()).map(Point::returned).fold(failure.returned(), Time::min)
}

/// The number of operations from a failure to the last one of its series.
fn series_length(points: &[Point], allowed_share: f64, window: Duration) -> usize {
    let mut sum = 0.0;
    let mut peak = 0.0;
    let mut length = 1;
    for (position, point) in points.iter().enumerate() {
        let is_back = position > length && point.at() >= points[length].at() + window;
        sum += if point.is_ok() { -allowed_share } else { 1.0 - allowed_share };
        if is_back || sum <= 0.0 {
            break;
        }
        if sum > peak {
            peak = sum;
            length = position + 1;
        }
    }
    length
}

/// The end of a series of failures, which the operations in `later` follow.
fn end(load: &Load, rule: &Rule, series: &[Point], later: &[Point]) -> Edge {
    let timeout = load.record.header.workload.timeout.0;
    let certain = series.iter().filter(|point| !point.is_ok() && !load.has_met_stall(point));
    // The workers stay busy after an outage, until their operations time out.
    let times = certain.map(|point| match point {
        Point::Started(operation) => operation.invoked,
        Point::Dropped(due) => *due - timeout,
    });
    let earliest = times.max().unwrap_or(Time::ZERO);
    let Some(success) = later.iter().find(|point| point.is_ok()) else {
        return Edge { earliest, at: load.ended_at, latest: NEVER };
    };
    let mut latest = success.returned();
    // The last operations of a hang are released before their time-out, so they succeed.
    let last = series[series.len() - 1];
    if last.duration() >= rule.window / 2 {
        let meanwhile = load.between(last.at(), last.returned()).iter();
        let hung =
            meanwhile.filter(|point| point.is_ok() && point.duration() > last.duration() / 2);
        latest = latest.max(hung.map(Point::returned).min().unwrap_or(latest));
    }
    Edge { earliest, at: success.at(), latest }
}

/// Tells stray errors from an outage that counts by itself.
pub fn symptom(points: &[Point]) -> Symptom {
    let failures = points.iter().filter(|point| !point.is_ok()).count();
    let mut rows = points.split(Point::is_ok);
    if failures <= SCATTERED_MAX && rows.all(|row| row.len() <= STRAGGLERS_MAX) {
        return Symptom::StrayErrors;
    }
    let length = points[points.len() - 1].at().since(points[0].at());
    let lost_time = length.mul_f64(failures as f64 / points.len() as f64);
    if lost_time < NOTICEABLE { Symptom::StrayErrors } else { Symptom::Errors }
}

/// Returns the times in which clearly fewer operations were due than `rate` requires. Only the clients of an imported
/// history slow down like that; firedrill's own record each operation that they drop.
pub fn shortfalls(load: &Load, rule: &Rule) -> Vec<Outage> {
    let mut outages = vec![];
    let mut from = load.started_at;
    while from + rule.window <= load.ended_at {
        let to = from + rule.window;
        let offered = load.rate_between(from, to) * rule.window.as_secs_f64();
        // The operations of one kind come at random times.
        let needed = rule.rate * rule.success * offered - 3.0 * offered.sqrt();
        let count = load.between(from, to).len();
        let is_stalled = load.has_stall(from, to) || !load.quiet.touching(from, to).is_empty();
        if count > 0 && (count as f64) < needed && !is_stalled {
            outages.push(Outage {
                start: Edge { earliest: from - rule.window, at: from, latest: to },
                end: Edge { earliest: from, at: to, latest: to + rule.window },
                noticed_at: to,
                last_sign: to,
                symptom: Symptom::Wait,
                source: Source::Share,
            });
        }
        // A history may pause for any time.
        let Some(next) = load.between(to, load.ended_at).first() else { break };
        from = if next.at() < to + rule.window { to } else { next.at() };
    }
    outages
}
