//! The check `regression`: compares the key figures of a run with those of earlier runs.
//!
//! A figure fails only if it is beyond the tolerance, the baseline's noise and both resolutions. A noisy baseline would
//! pass anything by that rule. So a figure that is worse than all typical runs of the baseline by more than the
//! tolerance does not pass either, and none passes if most runs are far apart: the check is inconclusive. So it is if
//! an outage may have doubled.
//!
//! May use `claims`.

pub mod statistics;

#[cfg(test)]
pub(super) mod tests;
mod text;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use self::statistics::{median, prediction_limit};
use crate::claims::claim::{Claim, Evaluation};
use crate::claims::figures::{Figure, KeyFigures, Metric};
use crate::claims::requirement::{Drill, Requirement, Subject};
use crate::{Code, Finding, Measurement};
use firedrill_record::quantity::Ratio;

/// The version of the format of baselines.
pub const FORMAT: u32 = 1;

/// A run is an outlier if it exceeds the tolerance by this many median absolute deviations. For a normal distribution,
/// that is four standard deviations.
const OUTLIER_DEVIATIONS: f64 = 6.0;
/// A baseline cannot show a regression if its median absolute deviation exceeds this share of its median. Its own runs
/// then differ by a factor of three.
const DEVIATION_MAX: f64 = 0.5;

/// Shorter outages are mostly as long as their resolution, and users hardly notice their doubling.
const NOTICEABLE_OUTAGE_MS: f64 = 1_000.0;

/// The key figures of earlier runs, as `firedrill baseline` writes them.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Baseline {
    /// The version of the format.
    #[serde(rename = "firedrill_baseline")]
    pub format: u32,
    /// The runs.
    pub runs: Vec<BaselineRun>,
}

/// A run of a baseline.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct BaselineRun {
    /// Its name.
    pub run: String,
    /// Its figures.
    #[serde(flatten)]
    pub figures: KeyFigures,
}

impl Baseline {
    /// Creates a baseline from the names and the figures of runs.
    pub fn new(runs: impl IntoIterator<Item = (String, KeyFigures)>) -> Baseline {
        let runs = runs.into_iter().map(|(run, figures)| BaselineRun { run, figures });
        Baseline { format: FORMAT, runs: runs.collect() }
    }
}

/// Parameters of `regression`. Without any tolerance, it applies `recovery: 20%` and `latency: 10%` to the figures that
/// the baseline has.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct RegressionCheck {
    /// The file that `firedrill baseline` wrote, relative to the scenario.
    pub baseline: String,
    /// By how much the recovery time may exceed the baseline's median: the longest, and that of each fault.
    #[serde(default)]
    pub recovery: Option<Ratio>,
    /// By how much the median and the 99th percentile of the latency may exceed the baseline's.
    #[serde(default)]
    pub latency: Option<Ratio>,
    /// By how many percentage points the availability may be below the baseline's median.
    #[serde(default)]
    pub availability: Option<Ratio>,
    /// The contents of the file. `None`: it was not read.
    #[serde(skip)]
    pub contents: Option<Baseline>,
}

/// The result for one figure.
struct Comparison {
    metric: Metric,
    /// The number of the fault, if the figure is that of one fault.
    fault: Option<usize>,
    tolerance: Ratio,
    outcome: Outcome,
}

enum Outcome {
    /// No run of the baseline has the figure completely.
    NotInBaseline,
    /// This run does not have it.
    NotMeasured,
    /// `limit` includes the noise and the resolutions. `None`: the noise is unknown.
    Measured {
        figure: Figure,
        median: f64,
        runs: usize,
        limit: Option<f64>,
        evaluation: Evaluation,
        noise: Noise,
    },
}

/// Whether the noise of the baseline prevents a pass.
#[derive(Clone, Copy)]
enum Noise {
    Ordinary,
    /// Only an outlier with this value is as bad as the figure.
    Outlier(f64),
    /// Half of the runs differ from the median by at least this amount.
    Excessive(f64),
    /// This percentage of the operations got no answer, which is far more than in the baseline.
    Unanswered(f64),
}

impl Comparison {
    fn evaluation(&self) -> Evaluation {
        match self.outcome {
            Outcome::NotInBaseline => Code::BaselineUnusable.into(),
            Outcome::NotMeasured => Code::Undecided.into(),
            Outcome::Measured { evaluation, .. } => evaluation,
        }
    }
}

impl Requirement for RegressionCheck {
    fn name(&self) -> &'static str {
        "regression"
    }

    fn subject(&self) -> Subject {
        Subject::Results
    }

    fn measure(&self, drill: Drill) -> Measurement {
        self.compare(drill.figures.unwrap_or(&KeyFigures::default()))
    }
}

impl RegressionCheck {
    /// Judges the figures of a run.
    pub fn check(&self, figures: &KeyFigures) -> Finding {
        self.compare(figures).into_finding()
    }

    fn compare(&self, figures: &KeyFigures) -> Measurement {
        let Some(baseline) = self.contents.as_ref().filter(|b| !b.runs.is_empty()) else {
            return Measurement::new(Code::BaselineUnusable, text::not_read(&self.baseline));
        };
        let mut differences =
            baseline.runs.iter().flat_map(|run| figures.differences(&run.figures));
        if let Some(difference) = differences.next() {
            return Measurement::new(
                Code::BaselineUnusable,
                text::mismatch(&self.baseline, difference),
            );
        }
        if !figures.comparable {
            return Measurement::new(Code::Undecided, text::NOT_COMPARABLE);
        }
        let is_older = |run: &BaselineRun| {
            run.figures.get(Metric::Recovery).is_some()
                && run.figures.recovery_by_earlier_rule.is_none()
        };
        if figures.recovery_by_earlier_rule.is_none() || !baseline.runs.iter().any(is_older) {
            return self.compare_with(figures, baseline);
        }
        let runs = baseline.runs.iter().map(|run| (run.run.clone(), run.figures.by_earlier_rule()));
        self.compare_with(&figures.by_earlier_rule(), &Baseline::new(runs))
            .with_evidence([text::EARLIER_RULE.into()])
    }

    fn compare_with(&self, figures: &KeyFigures, baseline: &Baseline) -> Measurement {
        let compare = |(metric, tolerance)| {
            let outcome = compare(metric, tolerance, figures, baseline);
            Comparison { metric, fault: None, tolerance, outcome }
        };
        let mut all: Vec<Comparison> = self.tolerances(baseline).into_iter().map(compare).collect();
        if let Some(longest) = all.iter().find(|comparison| comparison.metric == Metric::Recovery) {
            all.extend(slower_faults(longest.tolerance, figures, baseline));
        }
        all.sort_by_key(|comparison| std::cmp::Reverse(comparison.evaluation().rank()));
        let evaluation = all.first().map_or(Code::BaselineUnusable.into(), Comparison::evaluation);
        let mut measured = Measurement::new(evaluation, text::summary(&all, figures));
        if !evaluation.is_met() {
            measured.object = all.first().map(|worst| worst.metric.name().into());
        }
        for comparison in all.iter().filter(|comparison| comparison.fault.is_none()) {
            if let Outcome::Measured { figure, median, .. } = comparison.outcome {
                let name = comparison.metric.name();
                measured = measured.with_figure(name, figure.value);
                measured = measured.with_figure(format!("baseline_{name}"), median);
            }
        }
        measured.with_evidence(all.iter().map(|comparison| text::describe(comparison, figures)))
    }

    fn tolerances(&self, baseline: &Baseline) -> Vec<(Metric, Ratio)> {
        let given = [self.recovery, self.latency, self.availability];
        let is_default = given == [None; 3];
        let default = [Some(Ratio::new(0.2)), Some(Ratio::new(0.1)), None];
        let [recovery, latency, availability] = if is_default { default } else { given };
        let all = [
            (Metric::Recovery, recovery),
            (Metric::LatencyP50, latency),
            (Metric::LatencyP99, latency),
            (Metric::Availability, availability),
        ];
        let has = |metric| baseline.runs.iter().any(|run| run.figures.get(metric).is_some());
        let selected = all.into_iter().filter(|(metric, _)| !is_default || has(*metric));
        selected.filter_map(|(metric, tolerance)| Some((metric, tolerance?))).collect()
    }
}

/// The regressions of single faults, which the longest recovery time hides.
fn slower_faults(tolerance: Ratio, figures: &KeyFigures, baseline: &Baseline) -> Vec<Comparison> {
    let all = (0..figures.recovery_by_fault.len()).map(|position| {
        let earlier =
            baseline.runs.iter().map(|run| (String::new(), run.figures.of_fault(position)));
        let metric = Metric::Recovery;
        let outcome =
            compare(metric, tolerance, &figures.of_fault(position), &Baseline::new(earlier));
        Comparison { metric, fault: Some(position + 1), tolerance, outcome }
    });
    all.filter(|c| {
        matches!(c.evaluation().code(), Code::Regression | Code::TooUncertain | Code::EndedByHeal)
    })
    .collect()
}

/// Works on values for which larger is worse.
fn compare(metric: Metric, tolerance: Ratio, figures: &KeyFigures, baseline: &Baseline) -> Outcome {
    let sign = metric.direction();
    let earlier = baseline.runs.iter().filter_map(|run| run.figures.get(metric));
    let earlier = earlier.filter(|figure| !figure.at_least);
    let needed_heal = earlier.clone().any(|figure| figure.ended_by_heal);
    let (values, resolutions): (Vec<f64>, Vec<f64>) =
        earlier.map(|figure| (sign * figure.value, figure.resolution)).unzip();
    let Some((middle, resolution)) = median(&values).zip(median(&resolutions)) else {
        return Outcome::NotInBaseline;
    };
    let Some(figure) = figures.get(metric) else { return Outcome::NotMeasured };
    let value = sign * figure.value;
    let middle = middle.value;
    let resolution = resolution.value;
    let tolerated = |value: f64| match metric {
        Metric::Availability => value + 100.0 * tolerance.fraction(),
        _ => value * (1.0 + tolerance.fraction()),
    };
    let worst = values.iter().copied().fold(middle, f64::max);
    // Outliers count against a failure, because the unchanged system has produced them, but never for a pass.
    let predicted = prediction_limit(&values).map(|limit| limit.max(worst));
    let limit =
        predicted.map(|limit| limit.max(tolerated(middle)) + resolution + figure.resolution);
    let deviations = Vec::from_iter(values.iter().map(|value| (value - middle).abs()));
    let deviation = median(&deviations).map_or(0.0, |deviation| deviation.value);
    let fence = tolerated(middle) + resolution + OUTLIER_DEVIATIONS * deviation;
    let worst_typical =
        values.iter().copied().filter(|value| *value <= fence).fold(middle, f64::max);
    // A resolution that is much coarser than the baseline's excuses nothing, and may hide a regression.
    let margin = resolution + figure.resolution.min(3.0 * resolution - figure.resolution);
    let cost = if metric == Metric::Availability { 100.0 + middle } else { middle };
    let is_atypical = value > tolerated(worst_typical) + margin;
    let noise = if deviation > (DEVIATION_MAX * cost).max(tolerated(middle) - middle) + resolution {
        Noise::Excessive(deviation)
    } else if is_atypical && worst > worst_typical {
        Noise::Outlier(sign * worst)
    } else {
        Noise::Ordinary
    };
    let noise = hidden_slowdown(metric, figures, baseline).map_or(noise, Noise::Unanswered);
    // No noise excuses twice the tolerated time.
    let is_doubled = metric != Metric::Availability && value > 2.0 * tolerated(middle) + margin;
    // Nor may an outage pass that can be twice the baseline's, within both resolutions or within the noise.
    let low_run = values.iter().copied().fold(middle, f64::min).max(middle - 2.0 * deviation);
    let hides_doubling = metric == Metric::Recovery
        && middle.max(value / 2.0) >= NOTICEABLE_OUTAGE_MS
        && tolerance.fraction() < 1.0
        && (value + figure.resolution >= 2.0 * (middle - resolution) || value >= 2.0 * low_run);
    let is_noisy = matches!(noise, Noise::Excessive(_) | Noise::Unanswered(_));
    let is_diluted = metric == Metric::Availability && is_diluted(figure.resolution, resolution);
    let evaluation = Claim::exact(value, limit.unwrap_or(f64::INFINITY))
        .unbounded(figure.at_least.then_some(Code::TooShort))
        .unbounded((figure.ended_by_heal && !needed_heal).then_some(Code::EndedByHeal))
        .unbounded(
            (is_atypical || is_noisy || is_doubled || hides_doubling).then_some(Code::TooUncertain),
        )
        .unbounded(is_diluted.then_some(Code::BaselineUnusable))
        .judge(Code::Regression);
    let limit = limit.map(|limit| sign * limit);
    Outcome::Measured {
        figure,
        median: sign * middle,
        runs: values.len(),
        limit,
        evaluation,
        noise,
    }
}

/// Returns the percentage of unanswered operations, if the additional ones could reach a percentile of the latency. An
/// outage of up to twice the length has up to twice as many.
fn hidden_slowdown(metric: Metric, figures: &KeyFigures, baseline: &Baseline) -> Option<f64> {
    let above = match metric {
        Metric::LatencyP50 => 50.0,
        Metric::LatencyP99 => 1.0,
        _ => return None,
    };
    // Earlier releases did not record the share. For their runs, the limit is the share of all failures.
    let earlier = baseline.runs.iter().filter_map(|BaselineRun { figures, .. }| {
        let failed = figures.get(Metric::Availability).map(|available| 100.0 - available.value);
        figures.unanswered_percent.map(|percent| 2.0 * percent).or(failed)
    });
    let allowed = earlier.fold(0.0, f64::max) + above;
    figures.unanswered_percent.filter(|percent| *percent > allowed)
}

/// Whether a load was so much longer than another that the same outage weighs less. The arguments are the resolutions
/// of their availabilities, which are the shares of one operation.
pub fn is_diluted(resolution: f64, other: f64) -> bool {
    1.25 * resolution < other
}
