//! The trends of the key figures: which runs form a series, and how its changes are worded.

use std::collections::BTreeMap;

use serde::Serialize;

use super::comparison::Difference;
use super::levels::{self, RUNS_MIN};
use super::{HEADLINES, RunSummary, replaced};
use crate::Status;
use crate::plain::one_line;
use firedrill_judge::key_figures::{KeyFigures, Metric};

/// How many runs a chart has at least, if the series has them.
pub(super) const CHART_RUNS: usize = 25;
/// A chart grows up to this many runs to include the latest change.
const CHART_RUNS_MAX: usize = 75;
/// The labels that name a release. A change shows them even if they are equal on both sides.
const RELEASE_LABELS: [&str; 2] = ["commit", "version"];
/// How many labels the text of a change has.
const LABELS_MAX: usize = 2;
/// Faults are random if they differ between this many neighbours among the latest [`RUNS_MIN`] runs.
const RANDOM_FAULT_CHANGES: usize = 3;

/// The trends of the runs in one environment and at one location.
#[derive(Debug, Serialize)]
pub(super) struct Series {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub environment: Option<String>,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub location: String,
    pub trends: Vec<Trend>,
}

/// One figure of a series.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Trend {
    pub figure: &'static str,
    /// The direction of the latest change, in the words of [`Difference`].
    pub trend: &'static str,
    /// The oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<Change>,
    #[serde(skip)]
    pub label: &'static str,
    #[serde(skip)]
    pub bars: Vec<Bar>,
}

/// One run in a chart.
#[derive(Debug, Clone, Copy, Serialize)]
pub(super) struct Bar {
    /// From 0 to 1.
    pub height: f64,
    pub verdict: Status,
    pub starts_level: bool,
}

/// A move to a new level. In JSON, a time that never ended is `null`.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Change {
    from: f64,
    to: f64,
    /// The start and the name of the first run of the new level.
    since: String,
    pub run: String,
    /// The labels of the run before it, and its own.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    labels: BTreeMap<String, [String; 2]>,
    /// All this in one line.
    pub text: String,
    #[serde(skip)]
    pub is_worse: bool,
    /// The name of the run that revealed it.
    #[serde(skip)]
    seen_in: String,
}

/// The changes for the worse that the last of these runs has revealed. They are of one scenario and one target, in the
/// order of their start.
pub fn newly_worse(runs: &[RunSummary]) -> Vec<String> {
    let Some(latest) = runs.last() else { return vec![] };
    let trends =
        series(&runs.iter().collect::<Vec<_>>()).into_iter().take(1).flat_map(|one| one.trends);
    let changes = trends.flat_map(|trend| trend.changes);
    changes.filter(|one| one.is_worse && one.seen_in == latest.run).map(|one| one.text).collect()
}

/// The series of the runs of one scenario and one target. That of the latest run is first.
pub(super) fn series(runs: &[&RunSummary]) -> Vec<Series> {
    let mut groups: Vec<(Series, Vec<(&RunSummary, &KeyFigures)>)> = vec![];
    // The attempts of one bad night are no level.
    let replaced = replaced(runs);
    for run in runs.iter().rev().filter(|run| !run.unplanned && !replaced.contains(&run.run)) {
        let Some(figures) = run.comparable() else { continue };
        let location = run.location.clone().unwrap_or_default();
        let own = groups
            .iter_mut()
            .find(|(one, _)| one.environment == run.environment && one.location == location);
        match own {
            Some((_, members)) => members.push((run, figures)),
            None => {
                let environment = run.environment.clone();
                groups
                    .push((Series { environment, location, trends: vec![] }, vec![(run, figures)]));
            }
        }
    }
    let mut all = vec![];
    for (mut series, members) in groups {
        let runs = with_latest_conditions(&members);
        series.trends = HEADLINES.iter().filter_map(|metric| trend(*metric, &runs)).collect();
        all.push(series);
    }
    all
}

/// Takes runs with the latest first, and returns those that have its conditions, with the latest last.
fn with_latest_conditions<'a>(runs: &[(&'a RunSummary, &KeyFigures)]) -> Vec<&'a RunSummary> {
    let is_faults = |[name, ..]: &[&str; 3]| *name == "faults";
    let recent = runs.windows(2).take(RUNS_MIN - 1);
    let fault_changes = recent.filter(|two| two[0].1.differences(two[1].1).iter().any(is_faults));
    let has_random_faults = fault_changes.count() >= RANDOM_FAULT_CHANGES;
    let Some((_, latest)) = runs.first() else { return vec![] };
    let alike = runs.iter().rev().filter(|(_, figures)| {
        latest.differences(figures).iter().all(|one| has_random_faults && is_faults(one))
    });
    alike.map(|(run, _)| *run).collect()
}

fn trend(metric: Metric, runs: &[&RunSummary]) -> Option<Trend> {
    let latest =
        runs.iter().filter_map(|run| run.comparable()).rfind(|f| f.get(metric).is_some())?;
    let label = latest.label(metric);
    // The releases up to 0.1.3 had another rule for the recovery time.
    let has_same_rule = |figures: &&KeyFigures| {
        metric != Metric::Recovery
            || figures.recovery_by_earlier_rule.is_some()
                == latest.recovery_by_earlier_rule.is_some()
    };
    let measured = runs.iter().filter_map(|run| {
        let figure = run.comparable().filter(has_same_rule)?.get(metric)?;
        Some((*run, metric.cost(figure.ranked())))
    });
    let (runs, costs): (Vec<&RunSummary>, Vec<f64>) = measured.unzip();
    let found = levels::changes(&costs, metric.allowance());
    let changes: Vec<_> = found.iter().map(|one| describe(metric, label, one, &runs)).collect();
    let direction = match changes.last() {
        Some(change) if change.is_worse => Difference::Worse,
        Some(_) => Difference::Better,
        None if runs.len() < RUNS_MIN => Difference::TooFewRuns,
        None => Difference::NoDifferenceSeen,
    };
    let bars = bars(metric, &runs, &costs, &found);
    Some(Trend { figure: metric.name(), trend: direction.label(), changes, label, bars })
}

fn describe(metric: Metric, label: &str, change: &levels::Change, runs: &[&RunSummary]) -> Change {
    let (before, first) = (runs[change.since - 1], runs[change.since]);
    let mut labels = BTreeMap::new();
    for (name, new) in &first.labels {
        if let Some(old) = before.labels.get(name)
            && (old != new || RELEASE_LABELS.contains(&name.as_str()))
        {
            labels.insert(name.clone(), [old.clone(), new.clone()]);
        }
    }
    let (from, to) = (metric.cost(change.from), metric.cost(change.to));
    let day: String = first.began.chars().take("2027-01-04".len()).collect();
    let mut text = format!("{label} {} -> {} since {day}", metric.format(from), metric.format(to));
    let mut shown: Vec<_> = labels.iter().collect();
    shown.sort_by_key(|(name, _)| !RELEASE_LABELS.contains(&name.as_str()));
    for (name, [old, new]) in shown.into_iter().take(LABELS_MAX) {
        text += &format!(", {name} {} -> {}", short(old), short(new));
    }
    Change {
        from,
        to,
        since: first.began.clone(),
        run: first.run.clone(),
        labels,
        text: one_line(&text),
        is_worse: change.to > change.from,
        seen_in: runs[change.seen_at].run.clone(),
    }
}

/// Abbreviates the name of a commit.
fn short(value: &str) -> &str {
    let is_commit = value.len() >= 40 && value.bytes().all(|byte| byte.is_ascii_hexdigit());
    if is_commit { &value[..8] } else { value }
}

fn bars(
    metric: Metric,
    runs: &[&RunSummary],
    costs: &[f64],
    changes: &[levels::Change],
) -> Vec<Bar> {
    let before_change = changes.last().map_or(usize::MAX, |one| one.since.saturating_sub(5));
    let [earliest, latest] = [CHART_RUNS_MAX, CHART_RUNS].map(|n| runs.len().saturating_sub(n));
    let first = before_change.clamp(earliest, latest);
    // The scales start at 0, or end at 100 %, so that noise does not look like a change.
    let highest =
        costs[first..].iter().copied().filter(|cost| cost.is_finite()).fold(1.0, f64::max);
    let bar = |at: usize| {
        let height = match metric {
            Metric::Availability => 1.0 - costs[at] / (highest + 1.0),
            _ => costs[at] / highest,
        };
        let starts_level = changes.iter().any(|change| change.since == at);
        Bar { height: height.clamp(0.0, 1.0), verdict: runs[at].verdict, starts_level }
    };
    (first..runs.len()).map(bar).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runs::tests::summary;

    /// Ten runs with an outage of 2 s, and then three with 6.4 s, which `change` alters.
    fn runs(change: impl Fn(&mut RunSummary)) -> Vec<RunSummary> {
        let mut runs: Vec<_> =
            (1..=13).map(|day| summary(day, if day > 10 { 6.4e3 } else { 2e3 })).collect();
        runs[10..].iter_mut().for_each(change);
        runs
    }

    fn set_condition(run: &mut RunSummary, name: &str, value: &str) {
        run.key_figures.as_mut().unwrap().conditions.insert(name.into(), value.into());
    }

    #[test]
    fn only_the_run_that_reveals_a_change_tells_of_it() {
        let mut all = runs(|run| drop(run.labels.insert("commit".into(), "b".repeat(40))));
        all[9].labels.insert("commit".into(), "a".repeat(40));
        let expected = "outage 2 s -> 6.4 s since 2026-12-11, commit aaaaaaaa -> bbbbbbbb";
        assert_eq!(newly_worse(&all), [expected]);
        assert!(newly_worse(&all[..12]).is_empty());
        all.push(summary(14, 6.4e3));
        assert!(newly_worse(&all).is_empty());
    }

    #[test]
    fn attempts_of_one_drill_count_once() {
        let mut all = runs(|_| ());
        all.push(RunSummary { replaces: vec!["r13".into()], ..summary(14, 6.4e3) });
        assert_eq!(newly_worse(&all).len(), 1);
        all[13].replaces.push("r12".into());
        assert!(newly_worse(&all).is_empty());
    }

    #[test]
    fn other_conditions_environments_and_locations_have_their_own_series() {
        let changes: [fn(&mut RunSummary); 3] = [
            |run| set_condition(run, "workload", "http, set, 90/s"),
            |run| run.environment = Some("staging".into()),
            |run| run.location = Some("shop".into()),
        ];
        for change in changes {
            assert!(newly_worse(&runs(change)).is_empty());
        }
    }

    #[test]
    fn edited_faults_end_a_series_and_random_ones_do_not() {
        let with_faults = |faults: fn(usize) -> usize| {
            let mut all = runs(|_| ());
            for (at, run) in all.iter_mut().enumerate() {
                set_condition(run, "faults", &format!("kill for {}s", faults(at)));
            }
            newly_worse(&all).len()
        };
        assert_eq!([with_faults(|at| at / 10), with_faults(|at| at)], [0, 1]);
    }
}
