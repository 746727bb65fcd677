//! Finds the tolerances that fit the runs of a baseline.

use super::limit::Limit;
use super::{Baseline, DEFAULT_LATENCY, DEFAULT_RECOVERY};
use crate::claims::figures::Metric;
use firedrill_text::quantity::Ratio;

/// Later runs will vary more than the few of a baseline, so a fitting tolerance is this many times their spread.
const HEADROOM: f64 = 1.5;
/// A higher tolerance would pass a doubled figure.
const TOLERANCE_MAX: f64 = 1.0;

/// How much one figure varies between the runs of one drill.
#[derive(Debug, Clone, Copy, PartialEq)]
#[non_exhaustive]
pub struct Noise {
    /// The figure.
    pub metric: Metric,
    /// Its median.
    pub median: f64,
    /// Its worst value.
    pub worst: f64,
    /// Its default tolerance.
    pub tolerance: Ratio,
}

impl Noise {
    /// The noise of each figure that has a default tolerance. The baseline has the runs of one drill.
    pub fn of(baseline: &Baseline) -> Vec<Noise> {
        let defaults = [
            (Metric::Recovery, DEFAULT_RECOVERY),
            (Metric::LatencyP50, DEFAULT_LATENCY),
            (Metric::LatencyP99, DEFAULT_LATENCY),
        ];
        let noise = |(metric, tolerance)| {
            let tolerance = Ratio::new(tolerance);
            let Limit { median, worst, .. } =
                Limit::new(metric, tolerance, &baseline.complete_figures(metric))?;
            Some(Noise { metric, median, worst, tolerance })
        };
        defaults.into_iter().filter_map(noise).collect()
    }

    /// The share of the median by which the worst run exceeds the median and the allowance.
    fn spread(&self) -> f64 {
        let excess = self.worst - self.median - self.metric.allowance();
        if excess > 0.0 { excess / self.median } else { 0.0 }
    }

    /// Whether one of the runs is itself beyond the default tolerance.
    pub fn exceeds_tolerance(&self) -> bool {
        self.spread() > self.tolerance.fraction()
    }

    fn fitting_tolerance(&self) -> f64 {
        let rounded_up = (HEADROOM * self.spread() * 10.0).ceil() / 10.0;
        rounded_up.max(self.tolerance.fraction())
    }
}

/// The tolerances of one check for all of these drills, with the names of their fields. It has only figures that all
/// drills have.
///
/// It leaves out a latency that is too noisy for any useful tolerance. Such a recovery stays, because the slowest runs
/// raise its limit anyway, but it does not widen the tolerance of the other drills.
pub fn fitting_tolerances(drills: &[Vec<Noise>]) -> Vec<(&'static str, Ratio)> {
    let needed = |metric| -> Option<Vec<f64>> {
        let own = drills.iter().map(|drill| drill.iter().find(|noise| noise.metric == metric));
        own.map(|noise| noise.map(Noise::fitting_tolerance)).collect()
    };
    let mut fields = vec![];
    if let Some(all) = needed(Metric::Recovery) {
        let useful = all.into_iter().filter(|tolerance| *tolerance <= TOLERANCE_MAX);
        fields.push(("recovery", Ratio::new(useful.reduce(f64::max).unwrap_or(TOLERANCE_MAX))));
    }
    if let Some((p50, p99)) = needed(Metric::LatencyP50).zip(needed(Metric::LatencyP99)) {
        let widest = p50.into_iter().chain(p99).fold(DEFAULT_LATENCY, f64::max);
        if widest <= TOLERANCE_MAX {
            fields.push(("latency", Ratio::new(widest)));
        }
    }
    fields
}
