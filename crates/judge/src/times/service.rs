//! Finds outages, and the time at which service is back.
//!
//! **Outage.** An *answer* is the return of a successful operation. A gap between two successive answers is an outage
//! that starts with the first answer. It normally ends when the operation with the second answer was invoked. But if
//! that operation and others were already waiting, and for more than three times the usual latency, it ends one usual
//! latency before the second answer. The usual latency is the 95th percentile of the operations invoked within the
//! next window. So a pause after which the system answers all waiting operations is an outage, while uniformly late
//! answers (a slow link) are not.
//!
//! A gap counts only if it is longer than gaps in the steady state, and longer than a run of random failures. If
//! operations that were due after the first answer were invoked late, the runner itself stalled. That part of the gap
//! is not part of the outage, because without operations nothing shows whether the service works.
//!
//! **Recovery.** Service is back at the first time at which a successful operation was invoked or an outage ended,
//! such that the following holds in the window that starts there, and in each later window until the bound (the next
//! fault):
//! 1. Of `n` operations at most `n * (1 - success * steady)` failed, plus three standard deviations if operations
//!    also failed in the steady state. In later windows one failure is always allowed, because with fewer than a
//!    hundred operations it cannot be distinguished from 99 %.
//! 2. Of the operations that were due, at least `rate` succeeded.
//! 3. Outages took at most `1 - rate` of the first window, and at most half of each later one. A short stall long
//!    after the fault, in which all answers are late, is a matter for `latency`, not a loss of service.
//!
//! Condition 1 also holds for each prefix of the first window, so that the window cannot start before the last
//! failures. Operations that were in flight at the bound and failed are ignored.

use std::time::Duration;

use crate::spec;
use crate::times::load::{Load, Point};
use crate::times::stalls::MAX_BURST;
use firedrill_record::history::Time;
use firedrill_record::quantity::{Ratio, Span};

/// The conditions under which service counts as back.
#[derive(Debug, Clone, Copy)]
pub struct Rule {
    /// How long service must be back.
    pub window: Duration,
    /// The required fraction of the steady state's success ratio.
    pub success: f64,
    /// The required fraction of the offered rate.
    pub rate: f64,
}

impl Default for Rule {
    fn default() -> Rule {
        Rule::from_spec(&spec::Recovery::within(Span::secs(0)))
    }
}

impl Rule {
    /// Returns the rule of a `recovery` check.
    pub fn from_spec(spec: &spec::Recovery) -> Rule {
        let fraction = |r: Ratio| r.fraction();
        let window = spec.window.0.max(Duration::from_millis(1));
        Rule { window, success: fraction(spec.success), rate: fraction(spec.rate) }
    }

    /// How many of these operations may fail, if this share succeeded in the steady state.
    pub fn allowed(&self, operations: usize, steady: f64) -> u32 {
        let (n, p) = (operations as f64, steady);
        (n * (1.0 - self.success * p) + 3.0 * (n * p * (1.0 - p)).sqrt() + 1e-9) as u32
    }
}

/// An interval in which no client was served.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Outage {
    /// The last answer before it.
    pub from: Time,
    /// When service started again.
    pub to: Time,
    /// The first answer after it.
    pub answered: Time,
    /// The maximum error of its length.
    pub resolution: Duration,
    /// The last operation that shows that service was not back yet.
    pub last_failure: Time,
}

impl Outage {
    /// Returns how long the outage lasted within an interval.
    pub fn within(&self, from: Time, to: Time) -> Duration {
        self.to.min(to).since(self.from.max(from))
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

/// Returns all outages of a load in order.
pub fn outages(load: &Load, window: Duration) -> Vec<Outage> {
    let steady = normal_gap(load);
    // In a planned trough, longer gaps are normal.
    let normal = |from, to| {
        steady
            .mul_f64(load.rate / load.rate_between(from, to).max(1e-9))
            .max(steady.min(STEADY_GAP))
    };
    let normal = |from, to| if load.curve.is_some() { normal(from, to) } else { steady };
    let mut found = vec![];
    let mut last = Success { invoked: load.started_at, returned: load.started_at };
    for answer in load.answers().map(Success::from_point) {
        let normal = normal(last.returned, answer.returned);
        if answer.returned.since(last.returned) > normal {
            let usual = usual_latency(load, answer.returned, window);
            found.extend(outage(load, last, answer, usual, normal));
        }
        last = answer;
    }
    let normal = normal(last.returned, load.ended_at);
    if load.ended_at.since(last.returned) > normal
        && !is_random_failure_run(load, last.returned, load.ended_at)
    {
        let (from, to) = (last.returned, load.ended_at);
        let resolution = last.waited() + normal;
        found.push(Outage { from, to, answered: to, resolution, last_failure: to });
    }
    found
}

fn outage(
    load: &Load,
    last: Success,
    answer: Success,
    usual: Duration,
    normal: Duration,
) -> Option<Outage> {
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
    // The resolution at the start: service may have ended before the last answer returned, or only when the next
    // operation failed.
    let inside = load.between(last.returned, to);
    let first = inside.iter().find(|p| !p.is_dropped()).map_or(to, Point::at);
    let at_start = last.waited().max(first.since(last.returned));
    // An operation that was invoked earlier than that and was still waiting at `to` was not served, whatever its
    // outcome.
    let max_wait = usual.saturating_mul(2);
    // After a pause, the first answer may be that of a new operation. Then the older ones show the pause; a single one
    // may only be slow.
    let is_overdue = |p: &&Point| p.is_ok() && to.since(p.at()) > max_wait;
    let is_pause = waited || inside.iter().filter(is_overdue).nth(1).is_some();
    let last_failure = last_sign_of_outage(load, from, to, is_pause.then_some(max_wait));
    let resolution = at_start + to.since(last_failure) + answer.returned.since(to);
    Some(Outage { from, to, answered: answer.returned, resolution, last_failure })
}

/// Whether the operation with this answer was invoked before service started again, at `late`. This is not the case
/// if others received errors faster than it received its answer: then service may have started right after the last
/// error, with a slow first answer. Nor is it the case if no other operation waited.
fn waited_for_service(load: &Load, last: Success, answer: Success, late: Time) -> bool {
    let inside = load.between(last.returned, late);
    let is_error =
        |p: &&Point| !p.is_ok() && !p.is_dropped() && p.returned().since(p.at()) < answer.waited();
    if let Some(error) = inside.iter().rev().find(is_error) {
        return error.at() >= answer.invoked;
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

/// Returns the last operation which shows that service was not back just before `to`: it did not succeed, or, if all
/// operations had to wait, it had already waited longer than `max_wait`.
fn last_sign_of_outage(load: &Load, from: Time, to: Time, max_wait: Option<Duration>) -> Time {
    let before = load.between(from, to).iter().rev();
    let waited = |p: &Point| max_wait.is_some_and(|max_wait| p.at() + max_wait < to);
    let mut failures = before.filter(|p| !p.is_dropped() && (!p.is_ok() || waited(p)));
    failures.find(|p| !load.has_met_stall(p)).map_or(from, Point::at)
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

/// Returns the 95th percentile of latency for operations invoked in the window after `from`.
fn usual_latency(load: &Load, from: Time, window: Duration) -> Duration {
    let successful = load.between(from, from + window).iter().filter(|p| p.is_ok());
    let mut latencies: Vec<_> = successful.map(|p| p.returned().since(p.at())).collect();
    if latencies.is_empty() {
        return Duration::MAX; // without successful operations, no latency is unusual
    }
    let at = (latencies.len() * 95 / 100).min(latencies.len() - 1);
    *latencies.select_nth_unstable(at).1
}

/// Whether and when service returned.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServiceReturn {
    /// Service was back.
    Back {
        /// The time.
        at: Time,
        /// The maximum error of `at`.
        resolution: Duration,
    },
    /// Service was not back by the bound.
    NotBack {
        /// The start of the last window that violated the rule.
        last_bad: Time,
    },
    /// The bound came before a full window had passed.
    TooShort,
    /// No operation was invoked, so there is no figure.
    NoOperations,
}

/// Returns when service was back after `origin` and stayed back until `bound`.
pub fn back(
    load: &Load,
    outages: &[Outage],
    origin: Time,
    bound: Time,
    rule: &Rule,
) -> ServiceReturn {
    find_return(load, outages, origin, bound, rule, true)
}

/// Returns when service was back for one window after `origin`, regardless of later windows.
pub fn first_back(
    load: &Load,
    outages: &[Outage],
    origin: Time,
    bound: Time,
    rule: &Rule,
) -> ServiceReturn {
    find_return(load, outages, origin, bound, rule, false)
}

fn find_return(
    load: &Load,
    outages: &[Outage],
    origin: Time,
    bound: Time,
    rule: &Rule,
    must_stay: bool,
) -> ServiceReturn {
    if bound.since(origin) < rule.window {
        return ServiceReturn::TooShort;
    }
    let is_relevant = |p: &&Point| p.is_ok() || p.returned() <= bound || bound >= load.ended_at;
    let points: Vec<_> = load.between(origin, bound).iter().filter(is_relevant).collect();
    if points.iter().all(|p| p.is_dropped()) {
        return ServiceReturn::NoOperations;
    }
    let scan = WindowScan::new(load, outages, points, bound, *rule);
    let last_bad = if must_stay { scan.last_bad() } else { None };
    let first = last_bad.map_or(origin, |t| t + Duration::from_nanos(1));
    for (at, answered, last_failure) in scan.candidates(origin, first) {
        if at + rule.window > bound {
            if last_bad.is_none() && scan.is_undisturbed(origin) {
                return ServiceReturn::TooShort;
            }
            break;
        }
        let enough = must_stay || scan.served(at, at + rule.window) as f64 >= scan.needed(at);
        if enough && scan.is_good_first_window(at) {
            let last_failure = last_failure
                .unwrap_or_else(|| last_sign_of_outage(load, origin, at, None))
                .max(origin);
            return ServiceReturn::Back {
                at,
                resolution: at.since(last_failure) + answered.since(at),
            };
        }
    }
    ServiceReturn::NotBack { last_bad: last_bad.unwrap_or(origin) }
}

/// A time at which service may have been back, the answer that shows it, and the last sign of an outage.
type Candidate = (Time, Time, Option<Time>);

struct WindowScan<'a> {
    points: Vec<&'a Point<'a>>,
    /// Prefix sums of the failed points.
    failed: Vec<u32>,
    /// The due times of the successful points and of those in quiet stalls, sorted.
    served: Vec<Time>,
    outages: &'a [Outage],
    bound: Time,
    rule: Rule,
    steady: f64,
    load: &'a Load<'a>,
}

impl<'a> WindowScan<'a> {
    fn new(
        load: &'a Load<'a>,
        outages: &'a [Outage],
        points: Vec<&'a Point<'a>>,
        bound: Time,
        rule: Rule,
    ) -> WindowScan<'a> {
        let mut failed = Vec::with_capacity(points.len() + 1);
        failed.push(0);
        for p in &points {
            failed.push(failed.last().copied().unwrap_or(0) + u32::from(!p.is_ok()));
        }
        let mut served: Vec<Time> = points.iter().filter(|p| p.is_ok()).map(|p| p.due()).collect();
        served.extend(&load.left_out);
        served.sort_unstable();
        WindowScan { points, failed, served, outages, bound, rule, steady: load.steady_ratio, load }
    }

    /// The minimum number of successful operations in the window that starts at this time.
    fn needed(&self, from: Time) -> f64 {
        let Rule { window, success, rate } = self.rule;
        let offered = self.load.rate_between(from, from + window) * window.as_secs_f64();
        (rate * success * self.steady * offered).floor() - 1.0
    }

    fn allowed(&self, n: usize) -> u32 {
        self.rule.allowed(n, self.steady)
    }

    /// Counts the successful operations that were due in an interval. Due times are used because a stalled runner
    /// invokes operations late and then all at once, which is not the system's fault.
    fn served(&self, from: Time, to: Time) -> usize {
        self.served.partition_point(|t| *t < to) - self.served.partition_point(|t| *t < from)
    }

    fn stalled(&self, from: Time, to: Time) -> Duration {
        let first = self.outages.partition_point(|o| o.to <= from);
        let inside = self.outages[first..].iter().take_while(|o| o.from < to);
        inside.map(|o| o.within(from, to)).sum()
    }

    /// Whether there is neither a failure nor an outage from this time to the bound.
    fn is_undisturbed(&self, from: Time) -> bool {
        self.failed.last() == Some(&0) && self.stalled(from, self.bound).is_zero()
    }

    /// Returns the start of the last window that violates the rule, among those that start at an operation.
    fn last_bad(&self) -> Option<Time> {
        let (window, slack) = (self.rule.window, self.rule.window / 2);
        let last = self.points.partition_point(|p| p.at() + window <= self.bound);
        let mut high = self.points.len();
        for low in (0..last).rev() {
            let (from, to) = (self.points[low].at(), self.points[low].at() + window);
            while high > low && self.points[high - 1].at() >= to {
                high -= 1;
            }
            let (n, failed) = (high - low, self.failed[high] - self.failed[low]);
            let good = failed <= self.allowed(n).max(1)
                && self.served(from, to) as f64 >= self.needed(from)
                && self.stalled(from, to) <= slack;
            if !good {
                return Some(from);
            }
        }
        None
    }

    /// Returns the times at which service may have been back, in order.
    fn candidates(&self, origin: Time, first: Time) -> impl Iterator<Item = Candidate> {
        let successful = self.points.iter().filter(move |p| p.is_ok() && p.at() >= first);
        let served = successful.filter(|p| {
            let near = self.outages.partition_point(|o| o.to <= p.at());
            self.outages.get(near).is_none_or(|o| p.at() < o.from || p.at() >= o.to)
        });
        let ended = self.outages.iter().filter(move |o| o.to >= first.max(origin));
        // A stall of the runner also leaves a gap, but no operation in it shows that service was down.
        let sign = |o: &Outage| {
            Some(o.last_failure)
                .filter(|at| *at > o.from || !self.load.has_stall(o.from, o.answered))
        };
        let mut served = served.map(|p| (p.at(), p.returned(), None)).peekable();
        let mut ended = ended.map(move |o| (o.to, o.answered, sign(o))).peekable();
        // Both lists are sorted, and usually one of the first candidates is sufficient, so merge them lazily.
        std::iter::from_fn(move || match (served.peek(), ended.peek()) {
            (Some(s), Some(e)) if (s.0, s.1) < (e.0, e.1) => served.next(),
            (_, Some(_)) => ended.next(),
            (_, None) => served.next(),
        })
    }

    /// Whether the window that starts at `at` has few enough outages, and no prefix of it has too many failures.
    fn is_good_first_window(&self, at: Time) -> bool {
        let window = self.rule.window;
        if self.stalled(at, at + window) > window.mul_f64(1.0 - self.rule.rate) {
            return false;
        }
        let low = self.points.partition_point(|p| p.at() < at);
        let high = self.points.partition_point(|p| p.at() < at + self.rule.window);
        (low + 1..=high).all(|end| self.failed[end] - self.failed[low] <= self.allowed(end - low))
    }
}
