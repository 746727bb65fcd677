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

use std::ops::Range;
use std::time::Duration;

use crate::claims::figures::Figure;
use crate::times::analysis::Analysis;
use crate::times::intervals::{Intervals, length};
use crate::times::stalls::{CATCH_UP, Saturation};
use crate::times::window::{first_injection, next_injection};
use crate::{Measurement, spec};
use firedrill_record::history::{Record, Time};
use readings::Readings;

/// Compares the samples of a probe with its limits.
#[derive(Debug)]
pub struct Probe(pub spec::Probe);

impl Probe {
    /// Measures a record.
    pub fn measure(&self, analysis: &Analysis) -> Measurement {
        let record = analysis.record;
        let spec = &self.0;
        let readings = Readings::from_record(&self.0, record);
        let measured = match spec.within {
            _ if readings.lacks_limit(spec) => text::no_limit(spec),
            None => {
                let share = share::measure(spec, analysis, &readings);
                share.add_figures(text::share(spec, record, &readings, &share))
            }
            Some(within) => {
                let recoveries = recovery_time::measure(spec, record, &readings, within.0);
                recoveries.add_figures(text::recoveries(
                    record.clock(),
                    spec,
                    &readings,
                    &recoveries,
                ))
            }
        };
        let lag = readings.timing.lag;
        if lag.is_zero() {
            measured
        } else {
            measured.with_figure("probe_lag_ms", lag.as_secs_f64() * 1e3)
        }
        .about(&spec.name)
    }
}

/// The stalls in the time in which a single bad sample could fail the check. A share has them in its resolution.
pub(crate) fn stalls(spec: &spec::Probe, analysis: &Analysis) -> Intervals {
    let record = analysis.record;
    let readings = Readings::from_record(spec, record);
    let timeline = analysis.extended().phases();
    let is_judged = |stall: &Range<Time>| match spec.within {
        _ if spec.holds.is_some_and(|share| share.fraction() < 1.0) => false,
        Some(_) => first_injection(record).is_some_and(|first| stall.end > first),
        None => {
            let from = (stall.start - readings.timing.lag).max(readings.started_at);
            !timeline.spans(spec.when.unwrap_or_default(), from, stall.end).is_empty()
        }
    };
    readings.stalls.iter().filter(is_judged).collect()
}

/// The record without the samples that may show a stall instead of the system. The proxies of local nodes stall with
/// the runner, and a health check or a burst can make that last, until the next injection.
pub(crate) fn without_stalls(spec: &spec::Probe, record: &Record) -> Option<Record> {
    let readings = Readings::from_record(spec, record);
    let all = readings.all();
    let lag = readings.timing.lag.max(readings.timing.refresh);
    let was_good = |stall: &Range<Time>| {
        all.iter()
            .rfind(|one| one.returned < stall.start)
            .is_none_or(|one| one.is_good != Some(false))
    };
    let of_runner = Saturation::from_record(record).stalls();
    let stalls = readings.stalls.iter().chain(of_runner.iter());
    let affected =
        stalls.filter(|stall| record.header.layout().is_local() && was_good(stall)).map(|stall| {
            let end = stall.end + length(&stall) * CATCH_UP;
            stall.start..next_injection(record, stall.end).map_or(end, |next| next.min(end)) + lag
        });
    let affected =
        Some(affected.into_iter().collect::<Intervals>()).filter(|all| !all.is_empty())?;
    let mut best = record.clone();
    best.samples
        .retain(|one| one.probe != spec.name || affected.touching(one.at, one.returned).is_empty());
    Some(best)
}

/// The time until a probe was back after each fault.
pub(crate) fn returns(spec: &spec::Probe, record: &Record) -> Vec<Option<Figure>> {
    let readings = Readings::from_record(spec, record);
    let within = spec.within.map(|span| span.0);
    let ms = |time: Duration| time.as_secs_f64() * 1e3;
    let recoveries = recovery_time::measure(spec, record, &readings, within.unwrap_or_default());
    // An outage between two samples is not seen.
    let figure = |(time, step): (Duration, Duration)| Figure::new(ms(time), ms(step).max(500.0));
    recoveries.times().map(|time| time.map(figure)).collect()
}

#[cfg(test)]
mod tests;
