//! Judges the samples of a probe: a figure of the system's own monitoring, or a condition such as a health page.
//!
//! A sample is good if its figure is within the limits, or if its condition holds. A sample without a result is
//! neither good nor bad. It makes the check inconclusive if the verdict depends on it, so missing data is never a
//! pass. The same applies to the time between two samples, and to the time by which the probe lags behind the system.

mod readings;
mod returns;
mod share;
mod words;

use super::{Check, Finding, spec};
use crate::history::Record;
use readings::Readings;

/// Compares the samples of a probe with its limits.
#[derive(Debug)]
pub struct Probe(pub spec::Probe);

impl Check for Probe {
    fn name(&self) -> &'static str {
        "probe"
    }

    fn check(&self, record: &Record) -> Finding {
        let (spec, readings) = (&self.0, Readings::of(&self.0, record));
        let finding = match spec.within {
            _ if readings.lacks_limit(spec) => words::no_limit(spec),
            None => {
                let share = share::measure(spec, record, &readings);
                share.add_figures(words::share(spec, record, &readings, &share))
            }
            Some(within) => {
                let returns = returns::measure(spec, record, &readings, within.0);
                returns.add_figures(words::returns(spec, &readings, &returns))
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

#[cfg(test)]
mod tests;
