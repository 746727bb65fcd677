//! Decides whether the load has to continue after the plan, because the system has not recovered yet and its `recovery`
//! checks still allow it time. Otherwise such a check could not be decided. An outage that begins just before the end
//! gets the whole limit, like any other after a heal.

use std::time::Duration;

use super::SteadyState;
use super::monitor::Monitor;
use super::tail::HANGING;
use firedrill_judge::{lacks_successes, ongoing_outage, spec};
use firedrill_record::history::{FaultSpan, Time};

/// How much longer than its limit a check waits, so that the limit has certainly passed.
const MARGIN: Duration = Duration::from_millis(500);

/// Returns how much longer the load may have to continue. `None`: service is back, or too late for each check. `end`:
/// the planned end of the load, once it has come.
pub(super) fn remaining(
    checks: &[spec::Recovery],
    monitor: &Monitor,
    steady: &SteadyState,
    spans: &[&FaultSpan],
    end: Option<Time>,
    now: Time,
) -> Option<Duration> {
    let deadlines = checks.iter().filter_map(|check| {
        let origin = last_origin(check, spans)?;
        let tail = monitor.tail(now);
        let outage = ongoing_outage(&tail, check, monitor.steady_share(steady.success));
        let counts_from = match (outage, end) {
            // An outage that begins after the planned end must not prolong the load for ever.
            (Some(start), Some(end)) => origin.max(start.min(end + check.window.0)),
            (None, _) if monitor.has_each_kind_succeeded(origin) => return None,
            _ => origin,
        };
        // Only an operation that is sent after the limit can show a miss.
        let interval = Duration::from_secs_f64(1.0 / tail.header.workload.rate.per_second());
        Some(counts_from + check.within.0 + MARGIN.max(2 * interval))
    });
    let deadline = deadlines.max()?;
    (now < deadline).then(|| deadline.since(now))
}

/// Returns how much longer the load may have to continue after its planned `end`, because the service seems to be back,
/// but too few operations have shown that. Each check gets its limit again.
pub(super) fn time_to_confirm(
    checks: &[spec::Recovery],
    monitor: &Monitor,
    spans: &[&FaultSpan],
    end: Time,
    now: Time,
) -> Option<Duration> {
    let mut longest = None;
    for check in checks {
        let deadline = end + check.within.0;
        if let Some(origin) = last_origin(check, spans)
            && now < deadline
            && lacks_successes(&monitor.tail(now), check, monitor.usual_share(), origin)
        {
            longest = longest.max(Some(deadline.since(now)));
        }
    }
    longest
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
        last_origin(check, spans).is_some()
            && now < until
            && monitor.has_in_flight(from..end.min(now - HANGING))
    })
}

/// Returns from when the check's limit counts for the last fault. `None`: the check cannot judge any fault.
fn last_origin(check: &spec::Recovery, spans: &[&FaultSpan]) -> Option<Time> {
    let origins = spans.iter().filter_map(|span| match check.from {
        spec::Since::Injection => span.injected.as_ref().map(|change| change.effective),
        spec::Since::Heal => span.healed.as_ref().map(|change| change.issued),
    });
    origins.max()
}
