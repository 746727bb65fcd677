//! Decides whether the load has to continue after the plan, because the system has not recovered yet and its `recovery`
//! checks still allow it time. Otherwise such a check could not be decided.

use std::time::Duration;

use super::SteadyState;
use super::monitor::Monitor;
use firedrill_judge::spec;
use firedrill_record::history::{FaultSpan, Time};
use firedrill_record::quantity::{Ratio, Span};

/// How much longer than its limit a check waits, so that the limit has certainly passed.
const MARGIN: Duration = Duration::from_millis(500);
/// A window contains at least this many operations, or a few random failures would look like an outage.
const OPERATIONS: f64 = 10.0;

/// Returns how much longer the load may have to continue. `None`: service is back, or too late for each check. `rate`:
/// the offered operations per second in a window before a time.
pub(super) fn remaining(
    checks: &[spec::Recovery],
    monitor: &Monitor,
    steady: &SteadyState,
    rate: &dyn Fn(Time, Duration) -> f64,
    spans: &[&FaultSpan],
    now: Time,
) -> Option<Duration> {
    let open = checks.iter().filter_map(|check| {
        let deadline = deadline(check.from, check.within, spans)?;
        let (origin, left) = (deadline - check.within.0 - MARGIN, deadline.since(now));
        let has_recovered = has_recovered(check, monitor, steady, rate, now)
            && monitor.has_each_kind_recovered(origin, now - check.window.0);
        (!left.is_zero() && !has_recovered).then_some(left)
    });
    open.max()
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
