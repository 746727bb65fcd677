//! Finds the times in which no client was served.
//!
//! An *answer* is the return of a successful operation. A *gap* starts with one answer, and normally ends when the
//! operation with the next answer was invoked. But if that operation and others were already waiting, and for more than
//! three times the usual latency, it ends one usual latency before that answer. So a pause after which the system
//! answers all waiting operations is a gap, while uniformly late answers (a slow link) are not.
//!
//! A gap must be longer than those of the steady state, and longer than a run of random failures. A stall of the runner
//! is not part of it, because without operations nothing shows whether the service works.

use std::ops::Range;
use std::time::Duration;

use super::errors;
use super::outage::{Edge, Outage, Source, Symptom};
use super::rule::{NOTICEABLE, Rule};
use crate::times::load::{Load, Point};
use crate::times::stalls::MAX_BURST;
use firedrill_record::history::Time;

/// An interval in which no client was served.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Gap {
    /// The last answer before it.
    pub from: Time,
    /// When service started again.
    pub to: Time,
    /// The first answer after it.
    pub answered: Time,
    /// The maximum error of its length.
    pub resolution: Duration,
    /// The last operation that shows that service was not back yet.
    last_failure: Option<Time>,
}

impl Gap {
    /// Returns how long the gap lasted within an interval.
    pub fn within(&self, from: Time, to: Time) -> Duration {
        self.to.min(to).since(self.from.max(from))
    }

    /// Returns it as an outage. `None`: no operation has met it.
    pub fn to_outage(self, load: &Load, rule: &Rule, source: Source) -> Option<Outage> {
        let inside = load.between(self.from, self.to);
        let first = inside.first()?;
        let failures = inside.iter().filter(|point| !point.is_ok()).count();
        let is_wait = 2 * failures < inside.len()
            && rule.tolerates(failures, inside.len(), load.steady_ratio)
            && !inside.iter().any(Point::is_dropped);
        let earliest = self.last_failure.unwrap_or(Time::ZERO);
        Some(Outage {
            start: Edge { earliest: self.from, at: first.at(), latest: first.at() },
            end: Edge { earliest, at: self.to, latest: self.answered },
            noticed_at: first.returned().min(first.at() + rule.window / 2),
            last_sign: inside.last()?.at(),
            symptom: if is_wait { Symptom::Wait } else { errors::symptom(inside) },
            source,
        })
    }
}

/// A successful operation, reduced to its times.
#[derive(Debug, Clone, Copy)]
struct Success {
    invoked: Time,
    returned: Time,
}

impl Success {
    fn from_point(point: &Point) -> Success {
        Success { invoked: point.at(), returned: point.returned() }
    }
    fn waited(&self) -> Duration {
        self.returned.since(self.invoked)
    }
}

/// Returns the gaps of a load that are longer than `shortest`, in order.
pub fn find(load: &Load, window: Duration, shortest: Duration) -> Vec<Gap> {
    let steady = normal_gap(load).max(shortest);
    let normal = |from, to| {
        if load.curve.is_none() {
            return steady;
        }
        // In a planned trough, longer gaps are normal.
        let slowdown = load.rate / load.rate_between(from, to).max(1e-9);
        steady.mul_f64(slowdown).max(steady.min(STEADY_GAP)).max(shortest)
    };
    let mut found = vec![];
    let mut last = Success { invoked: load.started_at, returned: load.started_at };
    for answer in load.answers().map(Success::from_point) {
        let normal = normal(last.returned, answer.returned);
        if answer.returned.since(last.returned) > normal {
            let usual = latency_after_gap(load, last.returned, answer.returned, window);
            found.extend(gap(load, last, answer, usual, normal));
        }
        last = answer;
    }
    let normal = normal(last.returned, load.ended_at);
    if load.ended_at.since(last.returned) > normal
        && !is_random_failure_run(load, last.returned, load.ended_at)
    {
        let (from, to) = (last.returned, load.ended_at);
        let last_failure = last_sign_of_outage(load, from..to, to, Some(window / 2));
        let resolution = last.waited() + normal;
        found.push(Gap { from, to, answered: to, resolution, last_failure });
    }
    found
}

/// Returns the gap between two consecutive answers. `usual` is the usual latency. `None`: the gap is not longer than
/// `normal`, lies in a quiet stall, or is only a run of random failures.
fn gap(
    load: &Load,
    last: Success,
    answer: Success,
    usual: Duration,
    normal: Duration,
) -> Option<Gap> {
    let waited = answer.invoked + usual.saturating_mul(3) < answer.returned
        && waited_for_service(load, last, answer, answer.returned - usual);
    let to = if waited { answer.returned - usual } else { answer.invoked };
    let from = last.returned + runner_stall(load, last.returned, to);
    if to.since(from) <= normal
        || load.quiet.includes(from, to)
        || is_random_failure_run(load, from, to)
    {
        return None;
    }

    // An operation that had waited longer than this at the first answer was not served, whatever its outcome.
    let max_wait = usual.saturating_mul(2);
    let inside = load.between(last.returned, to);
    let is_pause = waited || has_several_overdue(inside, to, max_wait);
    let pause_limit = if is_pause { Some(max_wait) } else { None };
    let last_failure = last_sign_of_outage(load, from..to, answer.returned, pause_limit);

    // Service may have ended before the last answer returned, or only when the next operation failed.
    let first_invoked = inside.iter().find(|p| !p.is_dropped()).map_or(to, Point::at);
    let start_error = last.waited().max(first_invoked.since(last.returned));
    // It may have started again at any time between the last failure and the answer.
    let end_error = to.since(last_failure.unwrap_or(from)) + answer.returned.since(to);
    let resolution = start_error + end_error;
    Some(Gap { from, to, answered: answer.returned, resolution, last_failure })
}

/// Whether several successful operations were invoked more than `max_wait` before `to`. After a pause, the first answer
/// may be that of a new operation. Then the older ones show the pause; a single one may only be slow.
fn has_several_overdue(points: &[Point], to: Time, max_wait: Duration) -> bool {
    points.iter().filter(|p| p.is_ok() && to.since(p.at()) > max_wait).nth(1).is_some()
}

/// Whether the operation with this answer was invoked before service started again, at `late`. This is not the case
/// if no other operation waited. If others received errors faster than it received its answer, service may have started
/// right after the last error, with a slow first answer. Then it takes several that waited noticeably.
fn waited_for_service(load: &Load, last: Success, answer: Success, late: Time) -> bool {
    let inside = load.between(last.returned, late);
    let is_error = |p: &&Point| !p.is_ok() && !p.is_dropped() && p.duration() < answer.waited();
    if let Some(error) = inside.iter().rev().find(is_error) {
        let later = load.between(error.at(), late);
        return error.at() >= answer.invoked || has_several_overdue(later, late, NOTICEABLE);
    }
    let waits = |p: &&Point| p.is_dropped() || (p.at() != answer.invoked && p.returned() >= late);
    inside.iter().any(|p| waits(&p))
}

/// The number of operations on each side of a gap from which the random failure rate is estimated. That resolves half a
/// percent.
const CONTEXT_OPERATIONS: usize = 200;

/// Whether a gap is only a run of random failures, with a probability of at least 1 % in a load of this length. The
/// failure rate is that of operations which follow a successful one, so that other outages nearby have little
/// influence.
fn is_random_failure_run(load: &Load, from: Time, to: Time) -> bool {
    let low = load.points.partition_point(|p| p.at() < from);
    let high = load.points.partition_point(|p| p.at() < to);
    let before = &load.points[low.saturating_sub(CONTEXT_OPERATIONS)..low];
    let after = &load.points[high..(high + CONTEXT_OPERATIONS).min(load.points.len())];
    // The fault may cause the random failures, so use the worse side of the gap if it has enough operations.
    let [before, after] = [before, after].map(failures_after_success);
    let all = (before.0 + after.0, before.1 + after.1);
    let sides =
        [before, after].into_iter().filter(|side| side.1 >= CONTEXT_OPERATIONS / 10).chain([all]);
    let ratio = |(failed, n): (usize, usize)| failed as f64 / n.max(1) as f64;
    let fails = sides.map(ratio).fold(0.0, f64::max);
    let run = i32::try_from(high - low).unwrap_or(i32::MAX);
    fails.powi(run) * load.points.len() as f64 >= 0.01
}

/// Counts the operations that follow a successful one: how many of them failed, and their total.
fn failures_after_success(points: &[Point]) -> (usize, usize) {
    let pairs = || points.windows(2).filter(|pair| pair[0].is_ok());
    (pairs().filter(|pair| !pair[1].is_ok()).count(), pairs().count())
}

/// Returns how long the runner stalled at the start of a gap: until it invoked the operations that were due.
fn runner_stall(load: &Load, from: Time, to: Time) -> Duration {
    let invoked = load.points.partition_point(|p| p.at() <= from);
    // Accumulated operations are invoked at once, in any order.
    let mut next = load.points[invoked..].iter().filter(|p| !p.is_dropped()).take(MAX_BURST);
    let Some(first) = next.next() else { return Duration::ZERO };
    let due = next.map(Point::due).fold(first.due(), Time::min).max(from);
    first.at().min(to).since(due)
}

/// Returns the last operation in `sent` which shows that service was not back: it did not succeed, or, if all
/// operations had to wait, it had waited longer than `max_wait` when the first one was `answered`.
fn last_sign_of_outage(
    load: &Load,
    sent: Range<Time>,
    answered: Time,
    max_wait: Option<Duration>,
) -> Option<Time> {
    let is_sign = |point: &&Point| {
        let overdue = max_wait.filter(|max_wait| point.at() + *max_wait < answered);
        if load.has_met_stall(point) {
            overdue.is_some_and(|max_wait| load.has_waited(point, max_wait.max(NOTICEABLE)))
        } else {
            !point.is_dropped() && (!point.is_ok() || overdue.is_some())
        }
    };
    load.between(sent.start, sent.end).iter().rfind(is_sign).map(Point::at)
}

/// A gap of this length can be normal at any rate. Timers are that late on a shared machine.
const STEADY_GAP: Duration = Duration::from_millis(100);

/// Returns the longest time between answers in the steady state. The result is at least 2 arrival intervals, and at
/// most 5 arrival intervals or 100 ms, whichever is longer.
pub fn normal_gap(load: &Load) -> Duration {
    let interval = Duration::from_secs_f64(1.0 / load.rate.max(1e-3));
    let steady = load.answers().map(Point::returned).take_while(|at| *at <= load.first_fault);
    let mut longest = Duration::ZERO;
    let mut last = None::<Time>;
    for answer in steady {
        longest = longest.max(last.map_or(Duration::ZERO, |l| answer.since(l)));
        last = Some(answer);
    }
    longest.min(STEADY_GAP.max(interval * 5)).max(interval * 2)
}

/// Returns the system's latency after the gap between `from` and `answered`, without the delay of a backlog.
fn latency_after_gap(load: &Load, from: Time, answered: Time, window: Duration) -> Duration {
    let usual = usual_latency(load, answered, window);
    if usual <= NOTICEABLE {
        return usual;
    }
    // If answers come in batches, the later operations wait too. Only the fastest shows the latency.
    let successes = |to| load.between(from, to).iter().filter(|p| p.is_ok());
    let fastest = successes(answered).map(Point::duration).fold(usual, Duration::min);
    if successes(answered).all(|p| p.duration() <= fastest.saturating_mul(3)) {
        return fastest;
    }
    // Operations have piled up in a pause, and delay the others until the system has answered them all.
    let drained = successes(answered).map(Point::returned).fold(answered, Time::max);
    successes(drained + window).map(Point::duration).fold(fastest, Duration::min)
}

/// Returns the 95th percentile of latency for operations invoked in the window after `from`.
fn usual_latency(load: &Load, from: Time, window: Duration) -> Duration {
    let successful = load.between(from, from + window).iter().filter(|p| p.is_ok());
    let mut latencies: Vec<_> = successful.map(Point::duration).collect();
    if latencies.is_empty() {
        return Duration::MAX; // without successful operations, no latency is unusual
    }
    let at = (latencies.len() * 95 / 100).min(latencies.len() - 1);
    *latencies.select_nth_unstable(at).1
}
