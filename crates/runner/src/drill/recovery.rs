//! Decides whether the load has to continue after the plan, because the system has not recovered yet and its `recovery`
//! checks still allow it time. Otherwise such a check could not be decided. An outage that begins just before the end
//! gets the whole limit, like any other after a heal.

use std::time::Duration;

use super::SteadyState;
use super::monitor::{Monitor, WINDOW_MAX};
use firedrill_judge::spec;
use firedrill_record::history::{FaultSpan, Time};
use firedrill_record::quantity::{Ratio, Span};

/// How much longer than its limit a check waits, so that the limit has certainly passed.
const MARGIN: Duration = Duration::from_millis(500);
/// An operation that has waited for this long may be hanging.
const HANGING: Duration = Duration::from_millis(250);
/// A window contains at least this many operations, or a few random failures would look like an outage.
const OPERATIONS: f64 = 10.0;

/// Returns how much longer the load may have to continue. `None`: service is back, or too late for each check. `rate`:
/// the offered operations per second in a window before a time. `end`: the planned end of the load, once it has come.
pub(super) fn remaining(
    checks: &[spec::Recovery],
    monitor: &Monitor,
    steady: &SteadyState,
    rate: &dyn Fn(Time, Duration) -> f64,
    spans: &[&FaultSpan],
    end: Option<Time>,
    now: Time,
) -> Option<Duration> {
    let open = checks.iter().filter_map(|check| {
        let deadline = deadline(check.from, check.within, spans)?;
        let (window, limit) = (check.window.0, check.within.0 + MARGIN);
        let (origin, step) = (deadline - limit, window.max(MARGIN));
        let is_back = |at: &Time| has_recovered(check, monitor, steady, rate, *at);
        let last_back = if !is_back(&now) {
            let earliest = (origin + window).max(now - (limit + step).min(WINDOW_MAX));
            let earlier = std::iter::successors(end, |at| Some(*at - step));
            earlier.take_while(|at| *at > earliest).find(is_back)
        } else if !monitor.has_each_kind_recovered(origin, now - window) {
            end.map(|end| end.min(monitor.last_change_of_a_kind())).filter(|at| *at > origin)
        } else {
            return None;
        };
        let deadline = last_back.map_or(deadline, |at| at + step + limit);
        Some(deadline.since(now)).filter(|left| !left.is_zero())
    });
    open.max()
}

/// Whether operations have been hanging since shortly before the planned `end`. They may be the start of an outage.
pub(super) fn has_hanging_operations(
    checks: &[spec::Recovery],
    monitor: &Monitor,
    spans: &[&FaultSpan],
    end: Time,
    now: Time,
) -> bool {
    checks.iter().any(|check| {
        let (from, until) = (end - check.window.0, end + check.within.0);
        deadline(check.from, check.within, spans).is_some()
            && now < until
            && monitor.has_in_flight(from..end.min(now - HANGING))
    })
}

/// Returns when the check's limit has passed for all faults. `None`: the check cannot judge any of them.
fn deadline(from: spec::Since, within: Span, spans: &[&FaultSpan]) -> Option<Time> {
    let origins = spans.iter().filter_map(|span| match from {
        spec::Since::Injection => span.injected.as_ref().map(|change| change.effective),
        spec::Since::Heal => span.healed.as_ref().map(|change| change.issued),
    });
    origins.max().map(|origin| origin + within.0 + MARGIN)
}

fn has_recovered(
    check: &spec::Recovery,
    monitor: &Monitor,
    steady: &SteadyState,
    rate: &dyn Fn(Time, Duration) -> f64,
    now: Time,
) -> bool {
    let window = check
        .window
        .0
        .max(Duration::from_secs_f64(OPERATIONS / rate(now, check.window.0).max(1e-3)));
    let success = Ratio::new(check.success.fraction() * steady.success.fraction());
    let returned = |to| rate(to, window) * check.rate.fraction().min(steady.rate.fraction());
    // A check also counts operations that were invoked in a good window and failed later, so one window is not enough.
    [now, now - window].iter().all(|to| monitor.steady(*to, window, success, returned(*to)).held)
}
