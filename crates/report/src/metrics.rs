//! Renders the latest result of each scenario as metrics in Prometheus' text format, for the textfile collector of
//! node_exporter and for the Pushgateway.

use std::collections::BTreeMap;
use std::fmt::Write;

use super::{RunReport, Status};

/// A metric: name, help and type.
type Metric = (&'static str, &'static str);

const LAST_RUN: Metric =
    ("firedrill_last_run_timestamp_seconds", "Unix time at which the last drill ended.");
const LAST_PASS: Metric = (
    "firedrill_last_pass_timestamp_seconds",
    "Unix time at which the last drill that passed ended.",
);
const VERDICT: Metric = ("firedrill_verdict", "1 for the verdict of the last drill, 0 for others.");
const DURATION: Metric = ("firedrill_duration_seconds", "Duration of the last drill.");
const RECOVERY: Metric =
    ("firedrill_recovery_seconds", "Longest recovery time after a fault of the last drill.");
const AVAILABILITY: Metric =
    ("firedrill_availability_ratio", "Successful operations of the last drill, divided by all.");
const ALL: [Metric; 6] = [LAST_RUN, LAST_PASS, VERDICT, DURATION, RECOVERY, AVAILABILITY];

const VERDICTS: [Status; 3] = [Status::Pass, Status::Inconclusive, Status::Fail];

/// The value of the label `verdict` that a known failure has in place of `fail`, so that it fires no alert.
const KNOWN_FAILURE: &str = "known-failure";

/// The target of a scenario that cannot be read.
const UNKNOWN: &str = "unknown";

/// The samples of each metric by their labels.
type Samples = BTreeMap<&'static str, BTreeMap<String, f64>>;

/// Renders the metrics. `before`: the metrics of earlier drills, which this text replaces. Scenarios that did not run
/// again keep their metrics, and so does the time at which a scenario passed last.
pub fn render(runs: &[RunReport], before: &str) -> String {
    let mut samples = read(before);
    for run in runs.iter().filter(|run| !run.is_unplanned()) {
        let Some(ended_at) = ended_at(run) else { continue };
        let labels = labels(run);
        // A result without a target replaces those of all targets, and any result replaces it.
        let replaced = match run.target {
            Some(_) => format_labels(run, UNKNOWN),
            None => labels_before_target(run),
        };
        for (_, series) in samples.iter_mut().filter(|(name, _)| **name != LAST_PASS.0) {
            let from_first = series.range(replaced.clone()..).map(|(labels, _)| labels);
            let outdated: Vec<String> =
                from_first.take_while(|labels| labels.starts_with(&replaced)).cloned().collect();
            for labels in outdated {
                series.remove(&labels);
            }
        }
        let mut set = |(name, _): Metric, labels: String, value: Option<f64>| {
            let series = samples.entry(name).or_default();
            match value {
                Some(value) => drop(series.insert(labels, value)),
                None => drop(series.remove(&labels)),
            }
        };
        set(LAST_RUN, labels.clone(), Some(ended_at));
        if run.verdict == Status::Pass {
            set(LAST_PASS, labels.clone(), Some(ended_at));
        }
        for verdict in VERDICTS {
            let value = f64::from(u8::from(run.verdict == verdict && !run.is_known_failure()));
            set(VERDICT, format!("{labels},verdict=\"{}\"", verdict.name()), Some(value));
        }
        let known = if run.is_known_failure() { Some(1.0) } else { None };
        set(VERDICT, format!("{labels},verdict=\"{KNOWN_FAILURE}\""), known);
        set(DURATION, labels.clone(), Some(run.seconds));
        let recovery = run.figures.iter().filter(|(name, _)| name.ends_with(".recovery_ms"));
        let recovery = recovery.map(|(_, ms)| ms / 1e3).reduce(f64::max);
        set(RECOVERY, labels.clone(), recovery);
        let available = run.operations.as_ref().and_then(|operations| operations.availability());
        set(AVAILABILITY, labels, available);
    }
    text(&samples)
}

/// Renders the metrics of one drill: all but the time of its pass, and that time.
pub fn for_pushgateway(run: &RunReport) -> (String, String) {
    let mut samples = read(&render(std::slice::from_ref(run), ""));
    let last_pass: Samples = samples.remove_entry(LAST_PASS.0).into_iter().collect();
    (text(&samples), text(&last_pass))
}

fn text(samples: &Samples) -> String {
    let mut text = String::new();
    for (name, help) in ALL {
        let Some(series) = samples.get(name).filter(|series| !series.is_empty()) else { continue };
        let _ = write!(text, "# HELP {name} {help}\n# TYPE {name} gauge\n"); // never fails
        for (labels, value) in series {
            let _ = writeln!(text, "{name}{{{labels}}} {value}"); // never fails
        }
    }
    text
}

/// The Unix time at which the drill ended. `None`: the report is preliminary, or the user prevented the drill.
fn ended_at(run: &RunReport) -> Option<f64> {
    let started_at: jiff::Timestamp = run.began.as_ref()?.parse().ok()?;
    Some((started_at.as_millisecond() as f64 / 1e3 + run.seconds).round())
}

fn labels(run: &RunReport) -> String {
    format_labels(run, run.target.as_deref().unwrap_or(UNKNOWN))
}

fn format_labels(run: &RunReport, target: &str) -> String {
    format!("{}target=\"{target}\"", labels_before_target(run))
}

/// The environment is first, so that these labels of one environment are no prefix of those of another.
fn labels_before_target(run: &RunReport) -> String {
    let scenario = format!("scenario=\"{}\",", escaped(&run.scenario));
    match &run.environment {
        Some(name) => format!("environment=\"{}\",{scenario}", escaped(name)),
        None => scenario,
    }
}

/// An invalid scenario may be named after its file, with any characters.
fn escaped(value: &str) -> String {
    value.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n")
}

/// Reads the samples of a text that [`render`] wrote. Ignores all else.
fn read(text: &str) -> Samples {
    let mut samples = Samples::new();
    for line in text.lines() {
        let Some((name, rest)) = line.split_once('{') else { continue };
        let Some((labels, value)) = rest.rsplit_once("} ") else { continue };
        let known = ALL.iter().find(|(known, _)| *known == name);
        if let (Some((name, _)), Ok(value)) = (known, value.trim().parse()) {
            samples.entry(name).or_default().insert(labels.to_string(), value);
        }
    }
    samples
}

#[cfg(test)]
mod tests {
    use super::super::fixtures;
    use super::*;

    fn value(text: &str, start: &str) -> Option<f64> {
        let line = text.lines().find(|line| line.starts_with(start))?;
        line.rsplit_once(' ')?.1.parse().ok()
    }

    #[test]
    fn failed_drill_keeps_the_time_of_the_last_pass() {
        let passed = render(&[fixtures::passed()], "");
        let failed = RunReport { verdict: Status::Fail, seconds: 1e6, ..fixtures::passed() };
        let text = render(&[failed], &passed);
        let last = "firedrill_last_pass_timestamp_seconds{";
        assert!(value(&passed, last).is_some());
        assert_eq!(value(&text, last), value(&passed, last));
        let run = "firedrill_last_run_timestamp_seconds{";
        assert!(value(&text, run) > value(&passed, run));
        let verdict = |word: &str| {
            let line = text.lines().find(|line| line.contains(&format!("verdict=\"{word}\"")));
            line.unwrap().ends_with(" 1")
        };
        assert_eq!(["pass", "inconclusive", "fail"].map(verdict), [false, false, true]);
    }

    #[test]
    fn unreadable_scenario_replaces_its_earlier_result() {
        let passed = fixtures::passed();
        let before = render(std::slice::from_ref(&passed), "");
        let mut refused = RunReport::aborted(&passed.scenario, "x.yaml", "syntax error");
        refused.began.clone_from(&passed.began);
        let text = render(&[refused], &before);
        assert!(text.contains("target=\"unknown\",verdict=\"inconclusive\"} 1"), "{text}");
        assert!(!text.contains("verdict=\"pass\"} 1") && !text.contains("availability"), "{text}");
        assert!(text.contains("firedrill_last_pass_timestamp_seconds{"), "{text}");
        assert_eq!(render(&[passed], &text), before);
    }

    #[test]
    fn each_environment_has_its_own_metrics() {
        let staging = fixtures::failed().with_environment(Some("staging".into()));
        let before = render(&[fixtures::passed()], "");
        let text = render(&[staging], &before);
        assert!(before.lines().all(|line| text.contains(line)), "{text}");
        assert!(text.contains("firedrill_verdict{environment=\"staging\",scenario="), "{text}");
    }

    #[test]
    fn other_scenarios_keep_their_metrics() {
        let other = RunReport { scenario: "other".into(), ..fixtures::passed() };
        let both = render(&[fixtures::passed()], &render(&[other], ""));
        assert!(both.contains("scenario=\"other\""));
        assert_eq!(render(&[], &both), both);
        assert_eq!(render(&[RunReport::aborted("x", "x.yaml", "not started")], ""), "");
    }
}
