//! The rule of `regression` for one figure.
//!
//! The spread of the baseline's runs already contains the usual error of measurement. So only a resolution that is
//! coarser than theirs counts.

use super::statistics::median;
use crate::Code;
use crate::claims::claim::Claim;
use crate::claims::figures::{Figure, Metric};
use firedrill_text::quantity::Ratio;

/// Fewer runs show little of the noise.
pub const ENOUGH_RUNS: usize = 5;
/// A run is an outlier if it exceeds the tolerance by this many median absolute deviations. For a normal distribution,
/// that is four standard deviations.
const OUTLIER_DEVIATIONS: f64 = 6.0;
/// A resolution is far coarser than the baseline's if it exceeds this multiple of it by the allowance.
const COARSE_FACTOR: f64 = 3.0;

/// What a baseline allows for one figure. All values are [costs](Metric::cost).
#[derive(Debug, Clone, Copy)]
pub(super) struct Limit {
    metric: Metric,
    pub runs: usize,
    pub median: f64,
    /// The worst run, even if it is an outlier.
    pub worst: f64,
    /// The median resolution.
    pub resolution: f64,
    /// A figure up to here passes.
    pub passes: f64,
    /// A figure beyond this fails.
    pub fails: f64,
}

impl Limit {
    /// `None`: there are no figures.
    pub fn new(metric: Metric, tolerance: Ratio, earlier: &[Figure]) -> Option<Limit> {
        let costs: Vec<_> = earlier.iter().map(|figure| metric.cost(figure.value)).collect();
        let middle = median(&costs)?.value;
        let resolution =
            median(&earlier.iter().map(|one| one.resolution).collect::<Vec<_>>())?.value;
        let deviations: Vec<_> = costs.iter().map(|cost| (cost - middle).abs()).collect();
        let deviation = median(&deviations)?.value;
        let allowance = metric.allowance();
        let tolerated = match metric {
            Metric::Availability => middle + 100.0 * tolerance.fraction(),
            _ => middle * (1.0 + tolerance.fraction()),
        };
        let doubled = 2.0 * middle + allowance;
        let outliers_from = doubled.min(tolerated + allowance + OUTLIER_DEVIATIONS * deviation);
        let typical = costs.iter().copied().filter(|cost| *cost <= outliers_from);
        let passes = typical.fold(tolerated, f64::max) + allowance;
        // Outliers count against a failure, because the unchanged system has produced them, but never for a pass.
        let best = costs.iter().copied().fold(middle, f64::min);
        let worst = costs.iter().copied().fold(middle, f64::max);
        let mut fails = passes + allowance + (worst - best);
        if costs.len() < ENOUGH_RUNS {
            fails = fails.max(doubled);
        }
        Some(Limit { metric, runs: costs.len(), median: middle, worst, resolution, passes, fails })
    }

    /// Whether the figure's resolution is far coarser than the baseline's.
    pub fn is_coarse(&self, figure: Figure) -> bool {
        figure.resolution > COARSE_FACTOR * self.resolution + self.metric.allowance()
    }

    /// The claim that a figure is within this limit.
    pub fn claim(&self, figure: Figure) -> Claim<f64> {
        let cost = self.metric.cost(figure.value);
        let best = cost - (figure.resolution - self.resolution).max(0.0);
        let worst = if self.is_coarse(figure) { cost + figure.resolution } else { cost };
        Claim::exact(best, self.fails)
            .unbounded(figure.at_least.then_some(Code::TooShort))
            .unbounded((worst > self.passes).then_some(Code::MayBeWorse))
    }
}
