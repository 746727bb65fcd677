//! Decides how long the drill has to observe its probes and alerts after the plan, so that their checks have evidence.

use std::time::Duration;

use super::samples::{Samples, Series};
use firedrill_judge::spec::{self, Since, When};
use firedrill_record::history::{FaultSpan, SampleValue, Time};

/// How much longer than its limit the drill waits for an alert, so that a sample shows that the limit has passed.
const MARGIN: Duration = Duration::from_millis(1500);

/// A check that may need samples after the plan.
#[derive(Debug, Clone)]
pub enum Awaited {
    /// A check of a probe.
    Probe(spec::Probe),
    /// An alert has to fire or arrive.
    Firing {
        /// The name of its samples.
        samples: String,
        /// The limit, from the injection.
        within: Duration,
    },
    /// An alert has to be resolved.
    Resolved {
        /// The name of its samples.
        samples: String,
        /// The limit, from the heal.
        within: Duration,
    },
}

/// The times from which the checks count.
struct Origins {
    healed: Time,
    end_of_plan: Time,
}

/// Returns how much longer the observation may have to continue. `None`: each check has its samples.
pub(super) fn remaining(
    checks: &[Awaited],
    samples: &Samples,
    spans: &[&FaultSpan],
    end_of_plan: Time,
    now: Time,
) -> Option<Duration> {
    let injected = spans.iter().filter_map(|span| Some(span.injected.as_ref()?.effective)).max()?;
    let healed = spans.iter().filter_map(|span| Some(span.healed.as_ref()?.effective)).max()?;
    let origins = Origins { healed, end_of_plan };
    let is_firing = |values: &[SampleValue]| values.first() == Some(&SampleValue::Number(1.0));
    let before = |deadline: Time| Some(deadline.since(now)).filter(|left| !left.is_zero());
    let remaining = checks.iter().filter_map(|check| match check {
        Awaited::Probe(spec) => samples.with(&spec.name, |series| {
            let needed = last_needed(spec, series, &origins)?;
            if series.readings.last().is_some_and(|(at, _)| *at >= needed) {
                return None;
            }
            if now >= needed {
                series.request.notify_one();
            }
            Some(needed.since(now))
        }),
        Awaited::Firing { samples: name, within } => samples.with(name, |series| {
            let left = before(injected + *within + MARGIN)?;
            let mut later = series.readings.iter().filter(|(at, _)| *at >= injected);
            let has_fired = later.any(|(_, values)| is_firing(values));
            if has_fired { None } else { Some(left) }
        }),
        Awaited::Resolved { samples: name, within } => samples.with(name, |series| {
            let (_, latest) = series.readings.last()?;
            let is_resolved = *latest == [SampleValue::Number(0.0)];
            if is_resolved { None } else { before(healed + *within + MARGIN) }
        }),
    });
    remaining.max()
}

/// Returns the time at which the check needs its last sample. `None`: it needs none after the plan.
fn last_needed(spec: &spec::Probe, series: &Series, origins: &Origins) -> Option<Time> {
    let lag = series.lag();
    let is_back = series.worst(spec).next_back().and_then(|(_, v)| spec.is_good(v)) == Some(true);
    match (spec.within, spec.from.unwrap_or_default()) {
        // A probe that is good now can still get bad before the limit.
        (Some(within), Since::Heal) => {
            Some((origins.healed + within.0).max(origins.end_of_plan) + lag)
        }
        (Some(within), Since::Injection) if !is_back => Some(origins.healed + within.0 + lag),
        _ if lag.is_zero() || spec.when == Some(When::Steady) => None,
        _ => Some(origins.end_of_plan + lag),
    }
}
