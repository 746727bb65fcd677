//! The key figures of a scenario that ran several times: their median, its interval, and the worst value.

use serde::Serialize;

use super::comparison::Sample;
use super::{RunSummary, by_drill};
use crate::RunReport;
use crate::layout::{plural, table};
use crate::plain::one_line;
use firedrill_judge::key_figures::Metric;
use firedrill_judge::statistics::median;

/// The runs of one scenario on one target.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Repetitions {
    scenario: String,
    target: String,
    runs: usize,
    /// How many of the runs are left out, because their drill was inconclusive.
    left_out: usize,
    figures: Vec<Spread>,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
struct Spread {
    #[serde(skip)]
    metric: Metric,
    #[serde(skip)]
    label: &'static str,
    figure: &'static str,
    #[serde(flatten)]
    sample: Sample,
    interval: [f64; 2],
    confidence: f64,
}

/// Summarises each scenario that has several runs with figures.
pub(crate) fn summarize(reports: &[RunReport]) -> Vec<Repetitions> {
    let summaries: Vec<RunSummary> = reports.iter().map(RunSummary::from).collect();
    let summarize = |runs: Vec<&RunSummary>| {
        let comparable: Vec<_> = runs.iter().filter_map(|run| run.comparable()).collect();
        if comparable.len() < 2 {
            return None;
        }
        let spread = |&metric: &Metric| {
            let figures = comparable.iter().filter_map(|figures| figures.get(metric));
            let values: Vec<f64> = figures.map(|figure| figure.ranked()).collect();
            let sample = Sample::of(metric, &values)?;
            let median = median(&values)?;
            let interval = [median.low, median.high];
            let confidence = median.confidence;
            let label = comparable.last()?.label(metric);
            Some(Spread { metric, label, figure: metric.name(), sample, interval, confidence })
        };
        let first = runs.first()?;
        Some(Repetitions {
            scenario: first.scenario.clone(),
            target: first.target.clone(),
            runs: runs.len(),
            left_out: runs.len() - comparable.len(),
            figures: Metric::ALL.iter().filter_map(spread).collect(),
        })
    };
    by_drill(&summaries).into_iter().filter_map(|drill| summarize(drill.results)).collect()
}

/// A table for each such scenario.
pub(crate) fn text(reports: &[RunReport]) -> String {
    let render = |all: Repetitions| {
        let header = ["figure", "runs", "median", "interval of the median", "worst"];
        let mut rows = vec![header.map(String::from).to_vec()];
        for Spread { metric, label, sample, interval, confidence, .. } in &all.figures {
            let [low, high, median, worst] =
                [interval[0], interval[1], sample.median, sample.worst].map(|v| metric.format(v));
            let interval = format!("{low} to {high} ({:.0}%)", (confidence * 100.0).floor());
            rows.push(vec![(*label).into(), sample.runs.to_string(), median, interval, worst]);
        }
        let left_out = match all.left_out {
            0 => String::new(),
            count => format!(", without {count} whose drill was inconclusive"),
        };
        let name = one_line(&all.scenario);
        let runs = plural(all.runs, "run");
        format!("\n{name}: {runs}{left_out}\n{}", table(&rows))
    };
    summarize(reports).into_iter().map(render).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures;
    use crate::runs::tests::summary;

    #[test]
    fn repetitions_have_median_interval_and_worst() {
        let run = |ms| RunReport { key_figures: summary(1, ms).key_figures, ..fixtures::passed() };
        let mut runs = [400.0, 2_000.0, 500.0, 450.0, 600.0, 1.0].map(run);
        runs[5].key_figures.as_mut().unwrap().comparable = false;
        insta::assert_snapshot!(text(&runs), @r"

        leader-datacenter-loss: 6 runs, without 1 whose drill was inconclusive
        figure  runs  median  interval of the median  worst
        outage  5     500 ms  400 ms to 2 s (93%)     2 s
        ");
        assert_eq!(text(&runs[..1]), "");
    }
}
