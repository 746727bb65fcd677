//! Finds the times in which some operations hung while others were served, as behind a balancer with a paused server.
//! With a long time-out, these operations succeed in the end, so neither errors nor gaps show them.
//!
//! In a hang, the slowest operations are all in flight at one instant, because none is answered before their server is
//! back. A server that is only slow answers the first ones while it still gets more, which is a matter for `latency`,
//! unless they wait longer than an outage may last. A proxy that retries after its own time-out looks like that.

use std::time::Duration;

use super::outage::{Edge, Outage, Source, Symptom};
use super::rule::{NOTICEABLE, Rule, STRAGGLERS_MAX};
use crate::times::load::{Load, Point, is_unanswered};
use firedrill_record::history::Time;

/// Operations reach a hanging server at random. A pause of this many mean distances has a chance below 1 %.
const DISTANCES_MAX: u32 = 5;

/// Returns the hangs of a load, in order.
pub fn find(load: &Load, rule: &Rule) -> Vec<Outage> {
    let mut slow = Vec::from_iter(
        load.points.iter().filter(|point| point.is_ok() && point.duration() > rule.window),
    );
    if !slow.is_empty() {
        let usual = steady_latency(load);
        slow.retain(|point| point.duration() > 3 * usual);
    }
    let mut busy_until = Time::ZERO;
    let overlapping = slow.chunk_by(|one, next| {
        busy_until = busy_until.max(one.returned());
        next.at() < busy_until
    });
    overlapping.filter_map(|series| to_outage(load, rule, series)).collect()
}

/// The 99th percentile of the latency in the steady state.
fn steady_latency(load: &Load) -> Duration {
    let steady = load.answers().take_while(|point| point.returned() <= load.first_fault);
    let mut latencies = Vec::from_iter(steady.map(Point::duration));
    latencies.sort_unstable();
    latencies.get(latencies.len() * 99 / 100).copied().unwrap_or_default()
}

/// `None`: these slow operations are no hang, or too few to count.
fn to_outage(load: &Load, rule: &Rule, series: &[&Point]) -> Option<Outage> {
    let longest = series.iter().map(|point| point.duration()).max()?;
    let slowest =
        Vec::from_iter(series.iter().copied().filter(|point| point.duration() > longest / 2));
    let start = slowest.first()?.at();
    let spread = slowest.last()?.at().since(start);
    let is_overdue = |point: &&Point| point.duration() > rule.longest_wait;
    let mut released = slowest.iter().map(|point| point.returned()).min()?;
    let mut evidence = slowest.len();
    if start + spread >= released {
        released = slowest.last()?.returned();
        evidence = slowest.iter().copied().filter(is_overdue).count();
    }
    if evidence <= STRAGGLERS_MAX {
        return None;
    }
    let sent = load.between(start, released - NOTICEABLE);
    let is_held =
        |point: &&Point| point.returned() + NOTICEABLE / 2 >= released || is_overdue(point);
    let meanwhile = load.between(start + longest / 4, released - NOTICEABLE).iter();
    let is_served =
        |point: &&Point| point.is_ok() && !is_held(point) && point.duration() < longest / 4;
    let served = Vec::from_iter(meanwhile.filter(is_served));
    if served.len() <= STRAGGLERS_MAX {
        return None; // it is a gap
    }

    // Like errors, it ends when new operations are served, even if the old ones still wait.
    let pause = spread / (slowest.len() as u32 - 1) * DISTANCES_MAX;
    let held = Vec::from_iter(sent.iter().filter(is_held).map(Point::at));
    let held = held.chunk_by(|one, next| next.since(*one) <= pause.max(rule.window)).next()?;
    let last_sign = *held.last()?;
    if rule.tolerates(held.len(), load.between(start, last_sign).len(), 1.0) {
        return None;
    }
    let end = if last_sign + pause + NOTICEABLE >= released {
        Edge { earliest: last_sign, at: released, latest: released }
    } else {
        Edge {
            earliest: last_sign,
            at: last_sign + pause / DISTANCES_MAX,
            latest: last_sign + pause,
        }
    };

    // In a hang that outlasts the time-out, only the last operations succeed.
    let earlier = load.between(start - longest, start).iter();
    let timeouts = earlier.filter(|point| is_unanswered(load, point)).count();
    Some(Outage {
        start: Edge { earliest: start - pause.min(rule.window), at: start, latest: start },
        end,
        noticed_at: start + rule.window / 2,
        // The last operations before the release have hardly waited, but belong to it.
        last_sign: if end.at == released { released } else { last_sign },
        symptom: if timeouts > STRAGGLERS_MAX { Symptom::Errors } else { Symptom::Wait },
        source: source(&slowest, &served),
    })
}

/// Names the kind of the operations that hung, if they have one kind, and only other kinds were served.
fn source(hung: &[&Point], served: &[&Point]) -> Source {
    let kind_of = |point: &&Point| point.operation().map(|operation| operation.call.kind());
    let Some(kind) = hung.first().and_then(kind_of) else { return Source::Share };
    let has_kind = |point: &&Point| kind_of(point) == Some(kind);
    if hung.iter().all(has_kind) && !served.iter().any(has_kind) {
        Source::Kind(kind)
    } else {
        Source::Share
    }
}
