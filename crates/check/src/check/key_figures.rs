//! The figures by which runs are compared: recovery time, loss, availability and latency. A run has them whether or
//! not its scenario sets a limit for them, except for the loss, which only a check can count.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::availability::Availability;
use super::delivery::MessageCheck;
use super::load::{Load, Point};
use super::recovery::Recovery;
pub use super::recovery::RecoveryTime;
use super::spec::{self, Since, When};
use super::{Case, CaseKind, Check, Code, RunCheck, Scope, Spec, Verdict};
use crate::history::Record;
use crate::quantity::{Ratio, Span};

/// Latency counts from a scheduled start, and timers have a step of 1 ms.
const LATENCY_RESOLUTION_MS: f64 = 0.5;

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
}

impl Figure {
    /// Creates a figure that was measured completely.
    pub fn new(value: f64, resolution: f64) -> Figure {
        Figure { value, resolution, at_least: false }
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
    /// What the figures depend on besides the system: `scenario`, `target`, `workload` and the rule for `recovery`.
    pub conditions: BTreeMap<String, String>,
    /// The figures that the run has, by [`Metric::name`].
    pub values: BTreeMap<String, Figure>,
}

impl KeyFigures {
    /// Measures the figures. `cases` is the judgement of `checks`.
    pub fn measure(record: &Record, checks: &[RunCheck], cases: &[Case]) -> KeyFigures {
        let judged = || checks.iter().zip(cases.iter().filter(|c| c.kind == CaseKind::Check));
        let mut figures = KeyFigures { comparable: is_comparable(cases), ..KeyFigures::default() };
        let (header, workload) = (&record.header, &record.header.workload);
        figures.set_condition("scenario", header.scenario.clone());
        figures.set_condition("target", header.target.clone());
        if workload.has_clients() {
            let load = format!("{}, {}, {}", workload.client, workload.model, workload.rate);
            figures.set_condition("workload", load);
            figures.measure_service(record, &recovery_rule(checks));
        } else {
            figures.set(Metric::Recovery, slowest(judged().filter_map(probe_return)));
        }
        let lost = judged().filter_map(|(check, case)| lost(check, case)).reduce(f64::max);
        figures.set(Metric::Loss, lost.map(|count| Figure::new(count, 0.0)));
        figures
    }

    fn measure_service(&mut self, record: &Record, rule: &spec::Recovery) {
        let from = if rule.from == Since::Heal { "the heal" } else { "the injection" };
        let fault = rule.fault.as_ref().map(|fault| format!(" of fault {fault}"));
        let spec::Recovery { window, success, rate, .. } = rule;
        let definition = format!(
            "from {from}{}, window {window}, success {success}, rate {rate}",
            fault.unwrap_or_default()
        );
        self.set_condition("recovery", definition);
        self.set(Metric::Recovery, longest_recovery(record, rule));
        let all = spec::Availability { at_least: Ratio::NONE, when: When::All };
        let measured = Availability(all).check(record).figures;
        let availability = (measured.get("availability_percent"))
            .zip(measured.get("availability_resolution_percent"));
        self.set(Metric::Availability, availability.map(|(a, b)| Figure::new(*a, *b)));
        let Some(load) = Load::from_record(record) else { return };
        let latency = |point: &Point| point.returned().0.saturating_sub(point.due().0);
        let mut nanos: Vec<u64> = load.answers().map(latency).collect();
        for (metric, share) in [(Metric::LatencyP50, 0.5), (Metric::LatencyP99, 0.99)] {
            let rank = ((share * nanos.len() as f64).ceil() as usize).checked_sub(1);
            let ms = rank.map(|rank| *nanos.select_nth_unstable(rank).1 as f64 / 1e6);
            self.set(metric, ms.map(|ms| Figure::new(ms, LATENCY_RESOLUTION_MS)));
        }
    }

    /// The figure of this kind, if the run has it.
    pub fn get(&self, metric: Metric) -> Option<Figure> {
        self.values.get(metric.name()).copied()
    }

    /// Adds a figure, if there is one.
    pub fn set(&mut self, metric: Metric, figure: Option<Figure>) {
        self.values.extend(figure.map(|figure| (metric.name().to_string(), figure)));
    }

    fn set_condition(&mut self, name: &str, value: String) {
        self.conditions.insert(name.into(), value);
    }

    /// The conditions in which two runs differ: the name, the value here, and the other value.
    pub fn differences<'a>(&'a self, other: &'a KeyFigures) -> Vec<[&'a str; 3]> {
        let mut names: Vec<&String> =
            self.conditions.keys().chain(other.conditions.keys()).collect();
        names.sort();
        names.dedup();
        let value =
            |of: &'a KeyFigures, name| of.conditions.get(name).map_or("none", String::as_str);
        let all = names.into_iter().map(|name| [name, value(self, name), value(other, name)]);
        all.filter(|[_, here, there]| here != there).collect()
    }
}

fn is_comparable(cases: &[Case]) -> bool {
    cases.iter().all(|case| match case.kind {
        CaseKind::Check => case.finding.code != Code::RunnerBusy,
        _ => case.finding.verdict != Verdict::Inconclusive,
    })
}

/// The first `recovery` of all operations among the checks. Without one, the default rule with a limit of a day.
pub fn recovery_rule(checks: &[RunCheck]) -> spec::Recovery {
    let whole = checks.iter().filter_map(RunCheck::as_record).filter(|c| c.scope == Scope::All);
    let mut rules = whole.filter_map(|check| match &check.spec {
        Spec::Recovery(rule) => Some(rule.clone()),
        _ => None,
    });
    rules.next().unwrap_or(spec::Recovery::within(Span::secs(86_400)))
}

/// The recovery times by this rule, in the order of the faults. Leaves out those that the record does not show.
pub fn recovery_times(record: &Record, rule: &spec::Recovery) -> Vec<RecoveryTime> {
    Recovery(rule.clone()).times(record).into_iter().flatten().collect()
}

/// The longest recovery time by this rule, in milliseconds. `None`: that of some fault is unknown.
pub fn longest_recovery(record: &Record, rule: &spec::Recovery) -> Option<Figure> {
    let times = Recovery(rule.clone()).times(record).into_iter();
    slowest(times.map(|time| Some(time?.figure)))
}

/// An unknown time may be the longest, unless another one never ended.
fn slowest(times: impl Iterator<Item = Option<Figure>>) -> Option<Figure> {
    let times: Vec<Option<Figure>> = times.collect();
    let order = |a: &&Figure, b: &&Figure| {
        a.at_least.cmp(&b.at_least).then_with(|| a.value.total_cmp(&b.value))
    };
    let slowest = *times.iter().flatten().max_by(order)?;
    (slowest.at_least || !times.contains(&None)).then_some(slowest)
}

/// The time until a probe was good again, if the check measures that.
fn probe_return((check, case): (&RunCheck, &Case)) -> Option<Option<Figure>> {
    let Spec::Probe(spec::Probe { within: Some(within), .. }) = &check.as_record()?.spec else {
        return None;
    };
    let figure = |name| case.finding.figures.get(name).copied();
    let resolution = figure("probe_return_resolution_ms").unwrap_or_default();
    let measured = figure("probe_return_ms").map(|ms| Figure::new(ms, resolution));
    let limit = within.0.as_secs_f64() * 1e3;
    Some(match case.finding.verdict {
        Verdict::Fail if measured.is_none_or(|time| time.value <= limit) => {
            Some(Figure { at_least: true, ..Figure::new(limit, 0.0) })
        }
        Verdict::Inconclusive => None,
        _ => measured,
    })
}

/// How many acknowledged writes or messages a check found lost. `None`: it does not count them, or had no evidence.
pub fn lost(check: &RunCheck, case: &Case) -> Option<f64> {
    let names: &[&str] = match (check, check.as_record().map(|check| &check.spec)) {
        (RunCheck::Messages(MessageCheck::Delivery(_), _), _) => {
            &["lost_messages", "missed_messages"]
        }
        (_, Some(Spec::LostWrites(_))) => &["lost_writes"],
        (_, Some(Spec::Set | Spec::QueueOf(_))) => &["lost_elements"],
        (_, Some(Spec::Log)) => &["lost_messages"],
        _ => return None,
    };
    let counts = names.iter().filter_map(|name| case.finding.figures.get(*name).copied());
    match (counts.reduce(|a, b| a + b), case.finding.verdict) {
        (count, Verdict::Pass) => Some(count.unwrap_or_default()),
        (count, Verdict::Fail) => count,
        (count, Verdict::Inconclusive) => count.filter(|count| *count > 0.0),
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
    fn unknown_recovery_hides_shorter_ones() {
        let (fast, slow) = (Figure::new(1.0, 0.0), Figure::new(9.0, 0.0));
        let never = Figure { at_least: true, ..fast };
        assert_eq!(slowest([Some(slow), Some(fast)].into_iter()), Some(slow));
        assert_eq!(slowest([Some(slow), None].into_iter()), None);
        assert_eq!(slowest([Some(slow), None, Some(never)].into_iter()), Some(never));
    }
}
