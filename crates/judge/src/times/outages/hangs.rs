//! Finds the operations that waited for long, and then succeeded. Neither errors nor gaps show them.
//!
//! | shape | the slowest operations | example | length |
//! |---|---|---|---|
//! | *hang* | are all in flight at one instant | a paused server behind a balancer | until new operations are served |
//! | *slowness* | are answered while later ones are sent | an overloaded server | the wait of an operation |

use std::cmp::Reverse;
use std::time::Duration;

use super::outage::{Edge, Outage, Source, Symptom};
use super::rule::{NOTICEABLE, Rule, STRAGGLERS_MAX};
use crate::times::load::{Load, Point, is_unanswered};
use firedrill_record::history::Time;

/// Operations reach a hanging server at random. A pause of this many mean distances has a chance below 1 %.
const DISTANCES_MAX: u32 = 5;

/// The latency above which an operation is slow: a window, and three times the 99th percentile of the steady state.
pub fn slow_latency(load: &Load, rule: &Rule) -> Duration {
    let steady = load.answers().take_while(|point| point.returned() <= load.first_fault);
    let mut latencies: Vec<_> = steady.map(Point::duration).collect();
    if latencies.is_empty() {
        return rule.window;
    }
    let rank = latencies.len() * 99 / 100;
    rule.window.max(3 * *latencies.select_nth_unstable(rank).1)
}

/// Returns the hangs of a load, in order.
pub fn find(load: &Load, rule: &Rule, slow_latency: Duration) -> Vec<Outage> {
    let slow = slow_operations(&load.points, slow_latency);
    overlapping(&slow).filter_map(|series| to_hang(load, rule, &split_slowest(series).0)).collect()
}

/// Returns the longest wait among these operations that is due to slowness.
pub fn longest_slowness(
    load: &Load,
    rule: &Rule,
    points: &[Point],
    slow_latency: Duration,
) -> Option<Outage> {
    let mut slow = slow_operations(points, slow_latency);
    slow.retain(|point| point.duration() > slow_latency + load.stalled_time(point));
    let of_series = |series: &[Point]| {
        // A hang must not hide the slowness next to it.
        let mut rest = series.to_vec();
        while !rest.is_empty() {
            let (slowest, others) = split_slowest(&rest);
            if let Some(outage) = to_slowness(load, rule, slowest) {
                return Some(outage);
            }
            rest = others;
        }
        None
    };
    overlapping(&slow).filter_map(of_series).max_by_key(Outage::length)
}

fn slow_operations<'a>(points: &[Point<'a>], latency: Duration) -> Vec<Point<'a>> {
    points.iter().copied().filter(|point| point.is_ok() && point.duration() > latency).collect()
}

/// Splits operations where none of them is in flight.
fn overlapping<'a, 'b>(points: &'a [Point<'b>]) -> impl Iterator<Item = &'a [Point<'b>]> {
    let mut busy_until = Time::ZERO;
    points.chunk_by(move |one, next| {
        busy_until = busy_until.max(one.returned());
        next.at() < busy_until
    })
}

/// Returns the operations that took more than half as long as the slowest one, and the others.
fn split_slowest<'a>(series: &[Point<'a>]) -> (Vec<Point<'a>>, Vec<Point<'a>>) {
    let longest = series.iter().map(Point::duration).max().unwrap_or_default();
    series.iter().partition(|point| point.duration() > longest / 2)
}

/// The first answer to these operations, if all of them had been sent by then.
fn common_release(points: &[Point]) -> Option<Time> {
    let first_answer = points.iter().map(Point::returned).min()?;
    (points.last()?.at() < first_answer).then_some(first_answer)
}

/// The wait is the longest one that more operations had than `success` allows. `None`: they are a hang, or too few.
fn to_slowness(load: &Load, rule: &Rule, mut slowest: Vec<Point>) -> Option<Outage> {
    if common_release(&slowest).is_some() {
        return None;
    }
    let start = slowest.first()?.at();
    slowest.sort_by_key(|point| Reverse(point.duration()));
    let mut sent = slowest[0].at()..slowest[0].at();
    for (count, point) in (1..).zip(&slowest) {
        sent = sent.start.min(point.at())..sent.end.max(point.at());
        if !rule.tolerates(count, load.between(sent.start, sent.end).len(), 1.0) {
            let end = start + point.duration();
            return Some(Outage {
                start: Edge::exactly(start),
                end: Edge::exactly(end),
                noticed_at: start + rule.window / 2,
                last_sign: end,
                symptom: Symptom::Slowness,
                source: Source::Share,
            });
        }
    }
    None
}

/// Returns the hang that held these operations. `None`: they are no hang, or too few.
fn to_hang(load: &Load, rule: &Rule, slowest: &[Point]) -> Option<Outage> {
    if slowest.len() <= STRAGGLERS_MAX {
        return None;
    }
    let released = common_release(slowest)?;
    let start = slowest.first()?.at();
    let longest = slowest.iter().map(Point::duration).max()?;
    let is_held = |point: &Point| point.returned() + NOTICEABLE / 2 >= released;

    // If no other operation was served meanwhile, `gaps` has this outage.
    let mut served = load.between(start + longest / 4, released - NOTICEABLE).to_vec();
    served.retain(|point| point.is_ok() && !is_held(point) && point.duration() < longest / 4);
    if served.len() <= STRAGGLERS_MAX {
        return None;
    }

    // Like errors, it ends when new operations are no longer held, even if the old ones still wait.
    let mean_distance = slowest.last()?.at().since(start) / (slowest.len() as u32 - 1);
    let longest_pause = mean_distance * DISTANCES_MAX;
    let held: Vec<_> = load
        .between(start, released - NOTICEABLE)
        .iter()
        .filter(|point| is_held(point))
        .map(Point::at)
        .collect();
    let first_series =
        held.chunk_by(|one, next| next.since(*one) <= longest_pause.max(rule.window)).next()?;
    let last_held = *first_series.last()?;
    if rule.tolerates(first_series.len(), load.between(start, last_held).len(), 1.0) {
        return None;
    }

    // The last operations before the release have hardly waited, but belong to it.
    let latest_end = last_held + longest_pause;
    let lasts_until_release = latest_end + NOTICEABLE >= released;
    let end = if lasts_until_release {
        Edge { earliest: last_held, at: released, latest: released }
    } else {
        Edge { earliest: last_held, at: last_held + mean_distance, latest: latest_end }
    };
    let last_sign = if lasts_until_release { released } else { last_held };

    // In a hang that outlasts the time-out, only the last operations succeed.
    let earlier = load.between(start - longest, start).iter();
    let timeouts = earlier.filter(|point| is_unanswered(load, point)).count();
    Some(Outage {
        start: Edge { earliest: start - longest_pause.min(rule.window), at: start, latest: start },
        end,
        noticed_at: start + rule.window / 2,
        last_sign,
        symptom: if timeouts > STRAGGLERS_MAX { Symptom::Errors } else { Symptom::Wait },
        source: source(slowest, &served),
    })
}

/// Names the kind of the operations that hung, if they have one kind, and only other kinds were served.
fn source(hung: &[Point], served: &[Point]) -> Source {
    let kind_of = |point: &Point| point.operation().map(|operation| operation.call.kind());
    let Some(kind) = hung.first().and_then(kind_of) else { return Source::Share };
    let has_kind = |point: &Point| kind_of(point) == Some(kind);
    if hung.iter().all(has_kind) && !served.iter().any(has_kind) {
        Source::Kind(kind)
    } else {
        Source::Share
    }
}
