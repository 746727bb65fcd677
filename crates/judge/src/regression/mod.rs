//! The check `regression`: compares the key figures of a run with those of earlier runs.
//!
//! `limit` has the rule for one figure. This file chooses the figures, and adds the doubts that no spread of a baseline
//! can show.
//!
//! May use `claims`.

pub mod noise;
pub mod statistics;

mod limit;
#[cfg(test)]
pub(super) mod tests;
mod text;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub use self::limit::ENOUGH_RUNS;
use self::limit::Limit;
use crate::claims::claim::Evaluation;
use crate::claims::figures::{Figure, KeyFigures, Metric};
use crate::claims::requirement::Drill;
use crate::{Code, Finding, Measurement};
use firedrill_text::quantity::Ratio;

/// The version of the format of baselines.
pub const FORMAT: u32 = 1;

const DEFAULT_RECOVERY: f64 = 0.2;
const DEFAULT_LATENCY: f64 = 0.1;

/// The key figures of earlier runs, as `firedrill baseline` writes them.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Baseline {
    /// The version of the format.
    #[serde(rename = "firedrill_baseline")]
    pub format: u32,
    /// The runs, of one drill or of a whole suite.
    pub runs: Vec<BaselineRun>,
}

/// A run of a baseline.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct BaselineRun {
    /// Its name.
    pub run: String,
    /// The environment that `--environment` chose.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub environment: Option<String>,
    /// Its figures.
    #[serde(flatten)]
    pub figures: KeyFigures,
}

impl Baseline {
    /// Creates a baseline from the names and the figures of runs.
    pub fn new(runs: impl IntoIterator<Item = (String, KeyFigures)>) -> Baseline {
        let run = |(run, figures)| BaselineRun { run, environment: None, figures };
        Baseline { format: FORMAT, runs: runs.into_iter().map(run).collect() }
    }

    /// Keeps only the runs with this value of a condition, such as `scenario`. Keeps all if none has it.
    pub fn prefer(&mut self, condition: &str, value: &str) {
        self.keep_if_any(|run| run.figures.conditions.get(condition).is_some_and(|v| v == value));
    }

    fn keep_if_any(&mut self, matches: impl Fn(&BaselineRun) -> bool) {
        if self.runs.iter().any(&matches) {
            self.runs.retain(matches);
        }
    }

    /// The runs that are closest to this drill. Runs without an environment serve for each one.
    fn of_drill(&self, figures: &KeyFigures, environment: Option<&str>) -> Baseline {
        let mut own = self.clone();
        for condition in ["scenario", "target"] {
            own.prefer(condition, figures.conditions.get(condition).map_or("", String::as_str));
        }
        own.keep_if_any(|run| run.environment.as_deref() == environment);
        own.keep_if_any(|run| run.environment.is_none());
        own
    }

    /// The figures of this kind, without times that never ended.
    fn complete_figures(&self, metric: Metric) -> Vec<Figure> {
        let all = self.runs.iter().filter_map(|run| run.figures.get(metric));
        all.filter(|figure| !figure.at_least).collect()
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
    /// The environment of the run that is judged.
    #[serde(skip)]
    pub environment: Option<String>,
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
    /// `unanswered`: see [`hidden_slowdown`].
    Measured { figure: Figure, limit: Limit, evaluation: Evaluation, unanswered: Option<f64> },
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

impl RegressionCheck {
    /// Judges the figures of a run.
    pub fn check(&self, figures: &KeyFigures) -> Finding {
        self.compare(figures).into_finding()
    }

    fn compare(&self, figures: &KeyFigures) -> Measurement {
        let Some(baseline) = self.contents.as_ref().filter(|b| !b.runs.is_empty()) else {
            return Measurement::new(Code::BaselineUnusable, text::not_read(&self.baseline));
        };
        let baseline = &baseline.of_drill(figures, self.environment.as_deref());
        if let Some(difference) = self.difference(figures, baseline) {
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

    /// The first condition in which a run of the baseline differs: its name, its value here, and its value there.
    fn difference<'a>(
        &'a self,
        figures: &'a KeyFigures,
        baseline: &'a Baseline,
    ) -> Option<[&'a str; 3]> {
        let here = self.environment.as_deref();
        for run in &baseline.runs {
            let mut differences = figures.differences(&run.figures);
            differences.sort_by_key(|[name, ..]| *name != "scenario");
            if let Some(there) = run.environment.as_deref().filter(|there| Some(*there) != here) {
                differences.push(["environment", here.unwrap_or("none"), there]);
            }
            if let Some(first) = differences.first() {
                return Some(*first);
            }
        }
        None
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
            if let Outcome::Measured { figure, limit, .. } = comparison.outcome {
                let median = comparison.metric.cost(limit.median);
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
        let default = [Some(Ratio::new(DEFAULT_RECOVERY)), Some(Ratio::new(DEFAULT_LATENCY)), None];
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

    pub(crate) fn measure(&self, drill: Drill) -> Measurement {
        self.compare(drill.figures.unwrap_or(&KeyFigures::default()))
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
        matches!(c.evaluation().code(), Code::Regression | Code::MayBeWorse | Code::EndedByHeal)
    })
    .collect()
}

fn compare(metric: Metric, tolerance: Ratio, figures: &KeyFigures, baseline: &Baseline) -> Outcome {
    let earlier = baseline.complete_figures(metric);
    let Some(limit) = Limit::new(metric, tolerance, &earlier) else {
        return Outcome::NotInBaseline;
    };
    let Some(figure) = figures.get(metric) else { return Outcome::NotMeasured };
    let needs_heal = figure.ended_by_heal && !earlier.iter().any(|figure| figure.ended_by_heal);
    let unanswered = hidden_slowdown(metric, figures, baseline);
    let is_diluted =
        metric == Metric::Availability && is_diluted(figure.resolution, limit.resolution);
    let evaluation = limit
        .claim(figure)
        .unbounded(needs_heal.then_some(Code::EndedByHeal))
        .unbounded(unanswered.map(|_| Code::TooUncertain))
        .unbounded(is_diluted.then_some(Code::BaselineUnusable))
        .judge(Code::Regression);
    Outcome::Measured { figure, limit, evaluation, unanswered }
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
