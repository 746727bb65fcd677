//! Compares the key figures of two sets of runs.
//!
//! Each of the five figures is tested at 1 %, so at most 5 % of the comparisons of equal systems report a difference
//! (Bonferroni). A difference must also exceed the figure's resolution.

use serde::Serialize;

use crate::layout::{plural, table, wrap};
use crate::plain::one_line;
use firedrill_judge::key_figures::{Figure, KeyFigures, Metric};
use firedrill_judge::statistics::{median, shift_interval};

/// How many runs of a set are compared, because the work grows with the number of pairs.
pub const RUNS_MAX: usize = 500;
/// A median that is this many times as bad needs more runs, if the test sees no difference.
const FAR_WORSE: f64 = 1.75;
const FIVE_RUNS: &str =
    "a test needs five runs with the figure on each side: firedrill run --repeat 5 --out DIR";

/// How the second set differs from the first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Difference {
    /// It is worse.
    Worse,
    /// It is better.
    Better,
    /// The runs show no difference. There may still be one within the interval.
    NoDifferenceSeen,
    /// The test cannot show any difference with so few runs, or does not confirm runs that are far worse.
    TooFewRuns,
}

impl Difference {
    /// The words for people.
    pub fn label(self) -> &'static str {
        ["worse", "better", "no difference seen", "too few runs"][self as usize]
    }
}

/// One figure in one set. In JSON, a time that never ended is `null`.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct Sample {
    /// How many runs have the figure.
    pub runs: usize,
    /// Their median.
    pub median: f64,
    /// Their worst value.
    pub worst: f64,
}

impl Sample {
    pub(super) fn of(metric: Metric, values: &[f64]) -> Option<Sample> {
        let sign = metric.direction();
        let worst = sign * values.iter().map(|value| sign * value).reduce(f64::max)?;
        Some(Sample { runs: values.len(), median: median(values)?.value, worst })
    }
}

/// The comparison of one figure.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Comparison {
    /// The name of the figure for people.
    #[serde(skip)]
    pub label: &'static str,
    #[serde(skip)]
    metric: Metric,
    /// The name of the figure.
    pub figure: &'static str,
    /// The result.
    pub result: Difference,
    /// The first set. `None`: none of its runs has the figure.
    pub a: Option<Sample>,
    /// The second set.
    pub b: Option<Sample>,
    /// The 99 % interval of B minus A.
    pub interval: Option<[f64; 2]>,
}

/// Compares one figure. `None`: no run has it.
pub fn compare_figure(metric: Metric, a: &[&KeyFigures], b: &[&KeyFigures]) -> Option<Comparison> {
    let label = b.last().or(a.last())?.label(metric);
    let figures_a = latest_figures(metric, a);
    let figures_b = latest_figures(metric, b);
    let resolutions: Vec<f64> =
        figures_a.iter().chain(&figures_b).map(|figure| figure.resolution).collect();
    let resolution = median(&resolutions)?.value;

    let values_a: Vec<f64> = figures_a.iter().map(Figure::ranked).collect();
    let values_b: Vec<f64> = figures_b.iter().map(Figure::ranked).collect();
    let interval = shift_interval(&values_a, &values_b).map(|shift| [shift.low, shift.high]);
    let a = Sample::of(metric, &values_a);
    let b = Sample::of(metric, &values_b);

    // With this sign, a positive shift is a change for the worse.
    let sign = metric.direction();
    let result = match interval {
        None => Difference::TooFewRuns,
        Some(ends) if ends.iter().all(|end| sign * end > resolution) => Difference::Worse,
        Some(ends) if ends.iter().all(|end| sign * end < -resolution) => Difference::Better,
        // With five runs on each side, one outlier hides any difference from the test.
        Some(_) if is_far_worse(metric, a, b, resolution) => Difference::TooFewRuns,
        Some(_) => Difference::NoDifferenceSeen,
    };
    Some(Comparison { label, metric, figure: metric.name(), result, a, b, interval })
}

/// The figure of each of the latest runs that have it.
fn latest_figures(metric: Metric, runs: &[&KeyFigures]) -> Vec<Figure> {
    runs.iter().rev().filter_map(|run| run.get(metric)).take(RUNS_MAX).collect()
}

/// Whether only `b` loses data, only `b` stays down, or its median is [`FAR_WORSE`] than that of `a`.
fn is_far_worse(metric: Metric, a: Option<Sample>, b: Option<Sample>, resolution: f64) -> bool {
    let (Some(a), Some(b)) = (a, b) else { return false };
    let has_new_loss = metric == Metric::Loss && a.worst == 0.0 && b.worst > 0.0;
    let stays_down = a.worst.is_finite() && b.worst.is_infinite();
    let cost_max = FAR_WORSE * metric.cost(a.median) + 2.0 * resolution;
    has_new_loss || stays_down || metric.cost(b.median) > cost_max
}

/// Compares all figures that any run has.
pub fn compare(a: &[&KeyFigures], b: &[&KeyFigures]) -> Vec<Comparison> {
    Metric::ALL.iter().filter_map(|metric| compare_figure(*metric, a, b)).collect()
}

/// Describes each fault whose own recovery is far worse. The longest recovery time can hide that.
pub fn slower_faults(a: &[&KeyFigures], b: &[&KeyFigures]) -> Vec<String> {
    let describe = |position| {
        let [a, b] =
            [a, b].map(|set| set.iter().map(|run| run.of_fault(position)).collect::<Vec<_>>());
        let found = compare_figure(
            Metric::Recovery,
            &a.iter().collect::<Vec<_>>(),
            &b.iter().collect::<Vec<_>>(),
        )?;
        let (a, b) = (found.a?.median, found.b?.median);
        (found.result != Difference::NoDifferenceSeen
            && found.interval.is_some()
            && b > FAR_WORSE * a)
            .then(|| {
                let [a, b] = [a, b].map(|ms| Metric::Recovery.format(ms));
                format!("the recovery from fault {} takes {a} in A, but {b} in B", position + 1)
            })
    };
    (0..b.first().map_or(0, |run| run.recovery_by_fault.len())).filter_map(describe).collect()
}

/// Renders a comparison of two sets, each with its name and its number of runs. In a suite, each drill has a name.
pub fn text(
    sets: [(&str, usize); 2],
    drills: &[(Option<&str>, &[Comparison])],
    notes: &[String],
) -> String {
    let mut out = String::new();
    for (letter, (name, runs)) in ["A", "B"].iter().zip(sets) {
        out += &format!("{letter}  {}: {}\n", one_line(name), plural(runs, "run"));
    }
    let header = ["figure", "A median (worst)", "B median (worst)", "B - A, 99% interval", "B is"];
    let mut rows = vec![header.map(String::from).to_vec()];
    if drills.iter().any(|(name, _)| name.is_some()) {
        rows[0].insert(0, "drill".into());
    }
    for (name, figures) in drills {
        for (at, comparison) in figures.iter().enumerate() {
            let name = name.map(|name| if at == 0 { one_line(name) } else { String::new() });
            rows.push(name.into_iter().chain(row(comparison)).collect());
        }
    }
    out += &format!("\n{}", table(&rows));
    let mut all = drills.iter().flat_map(|(_, figures)| *figures);
    let hint = all.find(|c| c.result == Difference::TooFewRuns).map(|c| match c {
        Comparison { interval: Some(_), .. } => {
            "some runs are far worse, but the sets overlap: compare more runs"
        }
        Comparison { a: None, .. } | Comparison { b: None, .. } => {
            "only one side has a figure: do both have the same checks?"
        }
        _ => FIVE_RUNS,
    });
    for note in notes.iter().map(String::as_str).chain(hint) {
        out += &(wrap("note: ", &one_line(note)).join("\n") + "\n");
    }
    out
}

fn row(Comparison { metric, label, result, a, b, interval, .. }: &Comparison) -> Vec<String> {
    let sample = |sample: &Option<Sample>| match sample {
        Some(sample) if sample.runs == 1 => metric.format(sample.median),
        Some(sample) => {
            format!("{} ({})", metric.format(sample.median), metric.format(sample.worst))
        }
        None => "-".into(),
    };
    let signed = |value: f64| {
        let size = if value.is_finite() { metric.format(value.abs()) } else { "infinity".into() };
        format!("{}{size}", if value < 0.0 { "-" } else { "+" })
    };
    let interval = interval.map(|[low, high]| format!("{} to {}", signed(low), signed(high)));
    let interval = interval.unwrap_or("unbounded".into());
    vec![(*label).into(), sample(a), sample(b), interval, result.label().into()]
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng};

    use super::*;

    /// The share of comparisons that report a difference, if B's values are multiplied by `factor`.
    fn share_of_differences(runs: [usize; 2], factor: f64, shape: fn(f64) -> f64) -> f64 {
        let mut random = rand_chacha::ChaCha8Rng::seed_from_u64(7);
        let mut run = |factor: f64| {
            let mut figures = KeyFigures::default();
            for metric in Metric::ALL {
                figures.set(*metric, Some(Figure::new(factor * shape(random.random()), 0.0)));
            }
            figures
        };
        let mut differs = || {
            let a: Vec<_> = (0..runs[0]).map(|_| run(1.0)).collect();
            let b: Vec<_> = (0..runs[1]).map(|_| run(factor)).collect();
            let all = compare(&a.iter().collect::<Vec<_>>(), &b.iter().collect::<Vec<_>>());
            all.iter().any(|c| matches!(c.result, Difference::Worse | Difference::Better))
        };
        (0..1_500).filter(|_| differs()).count() as f64 / 1_500.0
    }

    #[test]
    fn equal_systems_differ_in_at_most_five_percent() {
        let with_ties: fn(f64) -> f64 = |x| (x * 3.0).floor();
        let heavy_tail: fn(f64) -> f64 = |x| 1.0 / (1.0 - x);
        for (runs, shape) in [([5, 5], heavy_tail), ([3, 12], heavy_tail), ([8, 8], with_ties)] {
            let share = share_of_differences(runs, 1.0, shape);
            assert!(share <= 0.05, "{runs:?}: {share}");
        }
    }

    #[test]
    fn doubled_values_are_found_with_five_runs_but_not_with_four() {
        assert_eq!(share_of_differences([5, 5], 2.0, |x| 1.0 + x / 2.0), 1.0);
        assert_eq!(share_of_differences([4, 4], 2.0, |x| 1.0 + x / 2.0), 0.0);
    }

    #[test]
    fn slower_fault_is_named() {
        let [a, b] = [1e3, 4e3].map(|ms| {
            let mut figures = KeyFigures::default();
            figures.conditions.insert("faults".into(), "two".into());
            figures.recovery_by_fault = [5e3, ms].map(|ms| Some(Figure::new(ms, 10.0))).into();
            figures
        });
        let expected = "the recovery from fault 2 takes 1 s in A, but 4 s in B";
        assert_eq!(slower_faults(&[&a; 5], &[&b; 5]), [expected]);
    }

    #[test]
    fn good_runs_do_not_hide_a_new_loss() {
        let runs = [0.0, 55.0].map(|lost| {
            let mut figures = KeyFigures::default();
            figures.set(Metric::Loss, Some(Figure::new(lost, 0.0)));
            figures
        });
        let [good, bad] = runs.each_ref();
        assert_eq!(
            compare(&[good; 5], &[good, bad, good, good, bad])[0].result,
            Difference::TooFewRuns
        );
    }

    #[test]
    fn results_respect_direction_and_resolution() {
        let runs = |values: [f64; 3], is_back: bool| -> Vec<KeyFigures> {
            let run = |n: u8| {
                let mut figures = KeyFigures::default();
                let mut recovery = Figure::new(values[0] + f64::from(n), 10.0);
                recovery.at_least = !is_back && n == 0;
                figures.set(Metric::Recovery, Some(recovery));
                figures.set(Metric::Availability, Some(Figure::new(values[1], 0.1)));
                figures.set(Metric::LatencyP50, Some(Figure::new(values[2], 0.5)));
                figures
            };
            (0..5).map(run).collect()
        };
        let a = runs([500.0, 98.0, 2.0], true);
        let b = runs([900.0, 99.0, 2.4], false);
        let all = compare(&a.iter().collect::<Vec<_>>(), &b.iter().collect::<Vec<_>>());
        insta::assert_snapshot!(text([("old", 5), ("new", 5)], &[(None, &all)], &[]), @r"
        A  old: 5 runs
        B  new: 5 runs

        figure        A median (worst)  B median (worst)  B - A, 99% interval   B is
        outage        502 ms (504 ms)   903 ms (never)    +397 ms to +infinity  worse
        availability  98% (98%)         99% (99%)         +1% to +1%            better
        latency p50   2 ms (2 ms)       2.4 ms (2.4 ms)   +0.4 ms to +0.4 ms    no difference seen
        ");
    }
}
