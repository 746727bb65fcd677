//! The types of the key figures. `key_figures` measures them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use firedrill_text::quantity::Ratio;

/// The condition that lists the kinds and lengths of a run's faults.
pub(crate) const FAULTS: &str = "faults";

/// A kind of key figure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Metric {
    /// The longest recovery time of any fault, in milliseconds.
    Recovery,
    /// The number of acknowledged writes or messages that were lost.
    Loss,
    /// The share of successful operations, in percent.
    Availability,
    /// The median latency of successful operations, in milliseconds.
    LatencyP50,
    /// Its 99th percentile.
    LatencyP99,
}

impl Metric {
    /// All kinds.
    pub const ALL: &[Metric] = &[
        Metric::Recovery,
        Metric::Loss,
        Metric::Availability,
        Metric::LatencyP50,
        Metric::LatencyP99,
    ];

    /// The name in files, with the unit last.
    pub fn name(self) -> &'static str {
        ["recovery_ms", "lost", "availability_percent", "latency_p50_ms", "latency_p99_ms"]
            [self as usize]
    }

    /// The name for people.
    pub fn label(self) -> &'static str {
        ["recovery", "loss", "availability", "latency p50", "latency p99"][self as usize]
    }

    /// 1 if a larger value is worse, and -1 if it is better.
    pub fn direction(self) -> f64 {
        if self == Metric::Availability { -1.0 } else { 1.0 }
    }

    /// Turns a value into one that is 0 at best, and grows as it gets worse: for the availability, the failed share. It
    /// also turns such a cost back into the value.
    pub fn cost(self, value: f64) -> f64 {
        if self == Metric::Availability { 100.0 - value } else { value }
    }

    /// The difference between two runs that never counts as a change, however small the figure is.
    pub fn allowance(self) -> f64 {
        match self {
            Metric::Recovery => 250.0,
            Metric::Loss => 0.5,
            Metric::Availability => 0.25,
            Metric::LatencyP50 => 2.0,
            Metric::LatencyP99 => 10.0,
        }
    }

    /// Rounds a value for people, and adds the unit. Only a full availability shows as 100%.
    pub fn format(self, value: f64) -> String {
        let rounded = |value: f64, scale: f64| (value * scale).round() / scale;
        match self {
            _ if value.is_infinite() => "never".into(),
            Metric::Loss => format!("{}", rounded(value, 10.0)),
            Metric::Availability => Ratio::new(value / 100.0).rounded().to_string(),
            _ if value < 10.0 => format!("{} ms", rounded(value, 10.0)),
            _ if value < 999.5 => format!("{value:.0} ms"),
            _ if value < 1e4 => format!("{} s", rounded(value / 1e3, 100.0)),
            _ => format!("{} s", rounded(value / 1e3, 10.0)),
        }
    }
}

/// A measured value.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Figure {
    /// The value, in the unit of its [`Metric`].
    pub value: f64,
    /// How far the true value can be from it.
    #[serde(default)]
    pub resolution: f64,
    /// Whether it is a time that had not ended when the observation did.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub at_least: bool,
    /// Whether it is an outage that lasted until firedrill healed a fault.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ended_by_heal: bool,
}

impl Figure {
    /// Creates a figure that was measured completely.
    pub fn new(value: f64, resolution: f64) -> Figure {
        Figure { value, resolution, at_least: false, ended_by_heal: false }
    }

    /// The value for comparisons, in which a time without an end is infinite.
    pub fn ranked(&self) -> f64 {
        if self.at_least { f64::INFINITY } else { self.value }
    }
}

/// The key figures of a run.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct KeyFigures {
    /// Whether the drill was complete and proven, and the runner kept up. Otherwise the figures say little.
    pub comparable: bool,
    /// What the figures depend on besides the system: `scenario`, `target`, `workload`, `faults` and the rule for
    /// `recovery`.
    pub conditions: BTreeMap<String, String>,
    /// The figures that the run has, by [`Metric::name`].
    pub values: BTreeMap<String, Figure>,
    /// The recovery time of each fault, in the order of the plan, if the run has several.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub recovery_by_fault: Vec<Option<Figure>>,
    /// The share of operations that timed out or found no worker, in percent. The latencies leave them out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unanswered_percent: Option<f64>,
    /// The recovery times of clients as the releases up to 0.1.3 measured them, for a comparison with their baselines.
    /// Their own figures do not have this.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovery_by_earlier_rule: Option<RecoveryFigures>,
}

/// The recovery times of a run by one rule.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct RecoveryFigures {
    /// The longest one.
    pub longest: Option<Figure>,
    /// That of each fault, in the order of the plan, if the run has several.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub by_fault: Vec<Option<Figure>>,
}

impl KeyFigures {
    /// The figure of this kind, if the run has it.
    pub fn get(&self, metric: Metric) -> Option<Figure> {
        self.values.get(metric.name()).copied()
    }

    /// Adds a figure, if there is one.
    pub fn set(&mut self, metric: Metric, figure: Option<Figure>) {
        self.values.extend(figure.map(|figure| (metric.name().to_string(), figure)));
    }

    /// The same figures with the recovery times that the releases up to 0.1.3 would have measured.
    pub(crate) fn by_earlier_rule(&self) -> KeyFigures {
        let mut figures = self.clone();
        if let Some(earlier) = figures.recovery_by_earlier_rule.take() {
            figures.set(Metric::Recovery, earlier.longest);
            figures.recovery_by_fault = earlier.by_fault;
        }
        figures
    }

    /// Only the recovery time of the fault at this position. Faults that vary between runs have none.
    pub fn of_fault(&self, position: usize) -> KeyFigures {
        let figure = if self.conditions.contains_key(FAULTS) {
            self.recovery_by_fault.get(position).copied().flatten()
        } else {
            None
        };
        let mut figures = KeyFigures::default();
        figures.set(Metric::Recovery, figure);
        figures
    }

    /// The conditions in which two runs differ: the name, the value here, and the other value. Faults count only if
    /// both runs state them.
    pub fn differences<'a>(&'a self, other: &'a KeyFigures) -> Vec<[&'a str; 3]> {
        let mut names: Vec<&String> =
            self.conditions.keys().chain(other.conditions.keys()).collect();
        names.sort();
        names.dedup();
        let has_faults = |run: &KeyFigures| run.conditions.contains_key(FAULTS);
        names.retain(|name| *name != FAULTS || (has_faults(self) && has_faults(other)));
        let value =
            |of: &'a KeyFigures, name| of.conditions.get(name).map_or("none", String::as_str);
        let all = names.into_iter().map(|name| [name, value(self, name), value(other, name)]);
        all.filter(|[_, here, there]| here != there).collect()
    }

    /// Removes the faults from the conditions of these runs if they differ, as random faults do. Returns whether they
    /// did.
    pub fn forget_varying_faults(mut runs: Vec<&mut KeyFigures>) -> bool {
        let varies = runs
            .windows(2)
            .any(|two| two[0].conditions.get(FAULTS) != two[1].conditions.get(FAULTS));
        if varies {
            runs.iter_mut().for_each(|run| drop(run.conditions.remove(FAULTS)));
        }
        varies
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_rounded_for_people() {
        let times = [0.42, 35.4, 1_000.449_321, 1_456.0, 41_249.0, f64::INFINITY];
        let expected = ["0.4 ms", "35 ms", "1 s", "1.46 s", "41.2 s", "never"];
        assert_eq!(times.map(|ms| Metric::Recovery.format(ms)), expected);
        assert_eq!(Metric::Availability.format(99.999), "99.99%");
    }

    #[test]
    fn other_faults_are_a_difference_unless_they_vary_within_a_set() {
        let run = |faults: &str| KeyFigures {
            conditions: [(FAULTS.into(), faults.into())].into(),
            ..KeyFigures::default()
        };
        let mut short = run("kill for 1s");
        let mut long = run("kill for 9s");
        assert_eq!(short.differences(&long), [["faults", "kill for 1s", "kill for 9s"]]);
        assert!(!KeyFigures::forget_varying_faults(vec![&mut short]));
        assert!(KeyFigures::forget_varying_faults(vec![&mut short, &mut long]));
        assert!(short.differences(&run("pause for 1s")).is_empty());
    }
}
