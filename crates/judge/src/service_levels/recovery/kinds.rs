//! The recovery of each kind of operation (`Call::kind`). The rule of `service` looks at
//! all operations together, in which a rare kind may fail unnoticed.
//!
//! After that rule holds, a kind is still down until its first success, and in each window in which more of its
//! operations failed than chance explains. A kind that is sent rarely shows little about the time between its
//! operations, and widens the resolution. So does a kind whose first operation fails or waits: a cache may answer reads
//! while no write is served.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::times::load::Load;
use crate::times::service::{Rule, ServiceReturn};
use firedrill_record::history::{Operation, Stage, Time};

/// A kind is rare if its operations are further apart than this on average. The default window then has fewer than two
/// of them.
const RARE_INTERVAL: Duration = Duration::from_millis(500);

/// An operation that takes longer may have waited for the end of an outage.
pub const WAIT: Duration = Duration::from_millis(250);

/// The minimum number of operations in the window of a kind. With fewer, a single failure would miss the default share
/// of successes.
const WINDOW_OPERATIONS: usize = 10;

/// A kind with fewer operations in the steady state may fail as often as the whole load did. They cannot show a share
/// of 1 %.
const STEADY_OPERATIONS: usize = 100;

/// The kinds of operations in a load. Empty if there is only one.
pub struct Kinds<'a> {
    all: Vec<Kind<'a>>,
    rule: Rule,
    ended_at: Time,
}

struct Kind<'a> {
    number: u32,
    /// Sorted by time of invocation.
    operations: Vec<&'a Operation>,
    /// A low estimate of the success ratio in the steady state.
    steady: f64,
    /// The average time between two operations.
    interval: Duration,
}

/// Whether and when all kinds were back.
#[derive(Clone, Copy)]
pub struct Status {
    /// The result, as far as failures show it.
    pub found: ServiceReturn,
    /// The kind that still failed when the load as a whole was back.
    pub lagging: Option<u32>,
    /// The kind with the longest time without evidence.
    pub evidence_gap: Option<EvidenceGap>,
}

/// A time in which a kind may have been down, although the operations do not show it.
#[derive(Clone, Copy)]
pub struct EvidenceGap {
    /// The kind.
    pub kind: u32,
    /// The length of this time.
    pub length: Duration,
    /// Whether the kind has succeeded at all since then.
    pub has_succeeded: bool,
    /// Whether a single failure is the reason for the doubt.
    pub has_failed: bool,
    /// Whether its first success had to wait.
    pub has_waited: bool,
}

impl Status {
    /// Returns the time by which service was certainly back, without the resolution of the whole load.
    pub fn latest(&self) -> Option<Time> {
        let ServiceReturn::Back { at, .. } = self.found else { return None };
        self.evidence_gap.map_or(Some(at), |evidence_gap| {
            evidence_gap.has_succeeded.then(|| at + evidence_gap.length)
        })
    }
}

impl<'a> Kinds<'a> {
    /// Groups the operations. Includes those before the steady state, so that the rarest kind is known.
    pub fn from_load(load: &Load<'a>, rule: Rule) -> Kinds<'a> {
        let mut groups: BTreeMap<u32, Vec<&Operation>> = BTreeMap::new();
        for operation in load.record.operations.iter().filter(|o| o.stage == Stage::Load) {
            groups.entry(operation.call.kind()).or_default().push(operation);
        }
        let total: usize = groups.values().map(Vec::len).sum();
        let seconds = total as f64 / load.rate_between(load.started_at, load.ended_at).max(1e-3);
        let is_mix = groups.len() > 1;
        let all = groups.into_iter().filter(|_| is_mix).map(|(number, mut operations)| {
            operations.sort_by_key(|o| o.invoked);
            let gaps = operations.len().saturating_sub(1).max(1);
            let interval = Duration::from_secs_f64(seconds / gaps as f64);
            Kind { number, steady: steady(load, &operations), operations, interval }
        });
        Kinds { all: all.collect(), rule, ended_at: load.ended_at }
    }

    /// Applies the kinds to the result for the whole load until `bound`. `deadline`: the limit of the check.
    pub fn refine(&self, found: ServiceReturn, bound: Time, deadline: Time) -> Status {
        let mut status = Status { found, lagging: None, evidence_gap: None };
        let ServiceReturn::Back { at: from, .. } = found else { return status };
        let mut at = from;
        let down = |kind: &Kind| kind.last_down(&self.between(kind, from, bound), &self.rule);
        let last = self.all.iter().filter_map(|kind| Some((down(kind)?, kind)));
        if let Some((last_bad, kind)) = last.max_by_key(|(failed, _)| *failed) {
            status.lagging = Some(kind.number);
            let success = kind.first_success(last_bad);
            let Some((invoked, returned)) = success.filter(|s| s.0 + self.rule.window <= bound)
            else {
                return Status { found: ServiceReturn::NotBack { last_bad }, ..status };
            };
            at = invoked;
            status.found = ServiceReturn::Back { at, resolution: returned.since(last_bad) };
        }
        let evidence_gap = self.all.iter().filter_map(|kind| {
            let is_rare = kind.interval > RARE_INTERVAL;
            // Among few operations, a single failure may be all that shows a long outage.
            let failure = match is_rare && kind.is_reliable(&self.rule) {
                true => self.between(kind, from, bound).into_iter().rfind(|o| !o.outcome.is_ok()),
                false => None,
            };
            let since = failure.map(|o| o.invoked).or_else(|| down(kind)).unwrap_or(from);
            let success = kind.first_success(since);
            let until = success.map_or(self.ended_at, |(_, returned)| returned);
            let length = until.since(at).max(if is_rare { kind.interval } else { Duration::ZERO });
            let (has_succeeded, has_failed) = (success.is_some(), failure.is_some());
            let has_waited = success.is_some_and(|(invoked, _)| until.since(invoked) > WAIT);
            let is_disturbed =
                has_waited || kind.since(from).first().is_some_and(|o| !o.outcome.is_ok());
            let matters = is_rare || !has_succeeded || is_disturbed || until > deadline;
            let gap =
                EvidenceGap { kind: kind.number, length, has_succeeded, has_failed, has_waited };
            matters.then_some(gap)
        });
        Status {
            evidence_gap: evidence_gap.max_by_key(|gap| (!gap.has_succeeded, gap.length)),
            ..status
        }
    }

    /// Whether each kind has an operation that was invoked and served in this interval.
    pub fn were_served(&self, from: Time, to: Time) -> bool {
        self.all.iter().all(|kind| {
            let mut inside = kind.since(from).iter().take_while(|o| o.invoked < to);
            inside.any(|o| o.outcome.is_ok() && o.returned.is_some_and(|at| at < to))
        })
    }

    /// Returns the operations of a kind from `from` to `bound`, without those that the next fault may have caused to
    /// fail.
    fn between(&self, kind: &Kind<'a>, from: Time, bound: Time) -> Vec<&'a Operation> {
        let is_settled = |o: &&Operation| {
            o.outcome.is_ok() || bound >= self.ended_at || o.returned.is_some_and(|at| at <= bound)
        };
        let operations = kind.since(from).iter().copied().take_while(|o| o.invoked < bound);
        operations.filter(is_settled).collect()
    }
}

/// Returns the success ratio of these operations in the steady state, less two standard errors.
fn steady(load: &Load, operations: &[&Operation]) -> f64 {
    let is_steady = |o: &&&Operation| {
        o.invoked >= load.started_at && o.returned.is_some_and(|at| at <= load.first_fault)
    };
    let steady = || operations.iter().filter(is_steady);
    let (all, ok) = (steady().count(), steady().filter(|o| o.outcome.is_ok()).count());
    if all == 0 {
        return load.steady_ratio;
    }
    let ratio = ok as f64 / all as f64;
    let low = (ratio - 2.0 * (ratio * (1.0 - ratio) / all as f64).sqrt()).max(0.0);
    if all < STEADY_OPERATIONS { low.min(load.steady_ratio) } else { low }
}

impl<'a> Kind<'a> {
    fn since(&self, from: Time) -> &[&'a Operation] {
        &self.operations[self.operations.partition_point(|o| o.invoked < from)..]
    }

    /// Returns the invocation and the return of the first success that was invoked at `from` or later.
    fn first_success(&self, from: Time) -> Option<(Time, Time)> {
        let mut successes = self.since(from).iter().filter(|o| o.outcome.is_ok());
        successes.find_map(|o| Some((o.invoked, o.returned?)))
    }

    /// Whether a single failure is unexpected.
    fn is_reliable(&self, rule: &Rule) -> bool {
        self.steady * rule.success >= 0.98
    }

    /// Returns when the last of these operations was invoked that shows that the kind is down.
    fn last_down(&self, operations: &[&Operation], rule: &Rule) -> Option<Time> {
        let failed: Vec<usize> =
            (0..operations.len()).filter(|at| !operations[*at].outcome.is_ok()).collect();
        let share = 1.0 - rule.success * self.steady;
        let in_window = failed.iter().enumerate().rev().find_map(|(place, &low)| {
            let end = operations[low].invoked + rule.window;
            let high = operations.partition_point(|o| o.invoked < end).max(low + WINDOW_OPERATIONS);
            let expected = (high - low) as f64 * share;
            let allowed = expected + 4.0 * (expected * (1.0 - share)).sqrt();
            let inside = &failed[place..failed.partition_point(|at| *at < high)];
            inside.last().filter(|_| inside.len() as f64 > allowed.max(1.0))
        });
        let is_first = |at: &&usize| **at == 0 && self.is_reliable(rule);
        in_window.or(failed.first().filter(is_first)).map(|at| operations[*at].invoked)
    }
}
