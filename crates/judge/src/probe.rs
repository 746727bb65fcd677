//! Judges the samples of a probe: a figure of the system's own monitoring, or a condition such as a health page.
//!
//! A sample is good if its figure is within the limits, or if its condition holds. A sample without a result is
//! neither good nor bad. It makes the check inconclusive if the verdict depends on it, so missing data is never a
//! pass. The same applies to the time between two samples, and to the time by which the probe lags behind the system.
//!
//! A sample shows the past, and says nothing about the time until the next one. So each probe has a
//! [`Timing`](firedrill_record::history::Timing), which the drill derives from the query and the server. `share` and
//! `recovery_time` bound each figure from both sides, and give no verdict if the limit lies in between. The drill
//! continues until they have their samples.

mod readings;
mod recovery_time;
mod share;
mod text;

use std::time::Duration;

use super::figures::Figure;
use super::timeline::Timeline;
use super::{Check, Finding, spec};
use firedrill_record::history::{Record, Time};
use readings::Readings;

/// Compares the samples of a probe with its limits.
#[derive(Debug)]
pub struct Probe(pub spec::Probe);

impl Check for Probe {
    fn name(&self) -> &'static str {
        "probe"
    }

    fn check(&self, record: &Record) -> Finding {
        let (spec, readings) = (&self.0, Readings::from_record(&self.0, record));
        let finding = match spec.within {
            _ if readings.lacks_limit(spec) => text::no_limit(spec),
            None => {
                let share = share::measure(spec, record, &readings);
                share.add_figures(text::share(spec, record, &readings, &share))
            }
            Some(within) => {
                let recoveries = recovery_time::measure(spec, record, &readings, within.0);
                recoveries.add_figures(text::recoveries(spec, &readings, &recoveries))
            }
        };
        let lag = readings.timing.lag;
        match lag.is_zero() {
            true => finding,
            false => finding.with_figure("probe_lag_ms", lag.as_secs_f64() * 1e3),
        }
        .about(&spec.name)
    }
}

/// The longest stall in the time in which a single bad sample could fail the check. A share has its stalls in its
/// resolution.
pub(super) fn missed_samples(spec: &spec::Probe, record: &Record) -> Option<Duration> {
    if spec.holds.is_some_and(|share| share.fraction() < 1.0) {
        return None;
    }
    let (readings, timeline) = (Readings::from_record(spec, record), Timeline::from_record(record));
    let first_fault = record.faults.iter().filter_map(|f| Some(f.injected.as_ref()?.issued)).min();
    let is_judged = |(from, to): &&(Time, Time)| match spec.within {
        Some(_) => first_fault.is_some_and(|first| *to > first),
        None => {
            let from = (*from - readings.timing.lag).max(readings.started_at);
            from < *to && !timeline.spans(spec.when.unwrap_or_default(), from, *to).is_empty()
        }
    };
    readings.stalls.iter().filter(is_judged).map(|(from, to)| to.since(*from)).max()
}

/// The time until a probe was back after each fault.
pub(super) fn returns(spec: &spec::Probe, record: &Record) -> Vec<Option<Figure>> {
    let (readings, within) = (Readings::from_record(spec, record), spec.within.map(|span| span.0));
    let ms = |time: Duration| time.as_secs_f64() * 1e3;
    let recoveries = recovery_time::measure(spec, record, &readings, within.unwrap_or_default());
    // An outage between two samples is not seen.
    let figure = |(time, step): (Duration, Duration)| Figure::new(ms(time), ms(step).max(500.0));
    recoveries.times().map(|time| time.map(figure)).collect()
}

#[cfg(test)]
mod tests;
