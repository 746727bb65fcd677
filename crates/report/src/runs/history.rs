//! The history of runs as text, HTML, JSON and CSV. All functions take the runs in the order of their start.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::comparison::Difference;
pub use super::options::Options;
use super::trends::{self, CHART_RUNS, Series, Trend};
use super::{HEADLINES, RunSummary, by_drill, coverage};
use crate::identity::Drill;
use crate::layout::{date, plural, table, wrap};
use crate::plain::one_line;
use crate::{ReportError, Status, html};
use firedrill_judge::key_figures::Metric;
use firedrill_text::quantity::Span;

/// How many of the latest changes of a figure are shown.
const CHANGES_SHOWN: usize = 3;
/// How many locations of a scenario have their trends shown, those with the latest runs.
const SERIES_SHOWN: usize = 5;
const DAY_SECONDS: u64 = 86_400;

/// The addresses of the runs' pages, by the names of the runs.
type Links<'a> = BTreeMap<&'a str, String>;

/// The JSON document.
#[derive(Debug, Serialize, Deserialize)]
pub struct Document {
    /// The version of the format.
    pub format: u32,
    /// The runs.
    pub runs: Vec<RunSummary>,
    /// The runs that were not allowed to start.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub refused: Vec<RunSummary>,
    /// The other drills of suites that have left no run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_run: Vec<RunSummary>,
    #[serde(skip_deserializing)]
    scenarios: Vec<Overview>,
    #[serde(skip_deserializing)]
    coverage: Vec<coverage::System>,
}

/// The current state of one drill.
#[derive(Debug, Serialize)]
struct Overview {
    scenario: String,
    target: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    environment: Option<String>,
    /// See [`Drill::place`].
    #[serde(skip_serializing_if = "Option::is_none")]
    place: Option<String>,
    runs: usize,
    last_verdict: &'static str,
    last_run: String,
    last_pass: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_failure: Option<Failure>,
    /// The latest run, if it is inconclusive or did not start.
    #[serde(skip_serializing_if = "Option::is_none")]
    without_verdict: Option<Failure>,
    stale: bool,
    /// Those of the series with the latest run.
    trends: Vec<Trend>,
    series: Vec<Series>,
}

#[derive(Debug, Serialize)]
struct Failure {
    run: String,
    began: String,
    reason: String,
}

/// A change of a figure.
#[derive(Debug, Serialize)]
struct ShownChange<'a> {
    /// `worse` or `better`.
    word: &'static str,
    /// The location of its series, if there are several.
    place: String,
    text: &'a str,
    /// The first run of the new level.
    run: &'a str,
}

impl Overview {
    /// The trends that have a chart, each with the location of its series if there are several.
    fn charts(&self) -> Vec<(String, &Trend)> {
        let has_chart = |trend: &&Trend| trend.bars.len() > 1;
        let shown = self.series.iter().filter(|series| series.trends.iter().any(|t| has_chart(&t)));
        let mut charts = vec![];
        for series in shown.take(SERIES_SHOWN) {
            let is_named = self.series.len() > 1 && !series.location.is_empty();
            let place = is_named.then(|| format!(" in {}", one_line(&series.location)));
            let trends = series.trends.iter().filter(has_chart);
            charts.extend(trends.map(|trend| (place.clone().unwrap_or_default(), trend)));
        }
        charts
    }

    /// The latest changes of each figure.
    fn changes(&self) -> Vec<ShownChange<'_>> {
        let mut all = vec![];
        for (place, trend) in self.charts() {
            for change in &trend.changes[trend.changes.len().saturating_sub(CHANGES_SHOWN)..] {
                let word = if change.is_worse { Difference::Worse } else { Difference::Better };
                all.push(ShownChange {
                    word: word.label(),
                    place: place.clone(),
                    text: &change.text,
                    run: &change.run,
                });
            }
        }
        all
    }
}

fn verdict(run: &RunSummary) -> &'static str {
    match run {
        RunSummary { unfinished: true, .. } => "unfinished",
        RunSummary { refused: true, .. } => "refused",
        RunSummary { not_run: true, .. } => "not-run",
        RunSummary { unplanned: true, .. } => "unplanned",
        RunSummary { is_known_failure: true, .. } => "known-failure",
        _ => run.verdict.name(),
    }
}

/// The verdict as one character, so that a strip needs no colour.
fn sign(run: &RunSummary) -> char {
    match verdict(run) {
        "pass" => '✓',
        "fail" => '✗',
        "known-failure" => 'k',
        "inconclusive" => '?',
        _ => '-',
    }
}

/// The latest runs, for a strip of verdicts.
fn latest<'a>(runs: &'a [&'a RunSummary]) -> &'a [&'a RunSummary] {
    &runs[runs.len().saturating_sub(CHART_RUNS)..]
}

/// The run whose result is the current one. A run that is unplanned or did not start does not hide the one before it.
fn current<'a>(runs: &[&'a RunSummary]) -> Option<&'a RunSummary> {
    let started = || runs.iter().copied().filter(|run| run.has_started() && !run.unplanned);
    started().rfind(|run| !run.unfinished).or(started().next_back()).or(runs.last().copied())
}

/// The current state of a drill. `None`: it has no runs.
fn overview(drill: &Drill<&RunSummary>, options: &Options) -> Option<Overview> {
    let runs = &drill.results;
    let last = current(runs)?;
    // A drill that its latest suite has not run is no longer green. A failure stays, because it is more urgent.
    let omitted = runs.iter().copied().rfind(|run| !run.refused && !run.unplanned);
    let state = omitted.filter(|run| run.not_run && verdict(last) != "fail").unwrap_or(last);
    let age = options.now.duration_since(last.started_at());
    let is_old = Duration::try_from(age).is_ok_and(|age| age > options.stale);
    let last_with =
        |status| runs.iter().copied().rfind(|run| run.verdict == status && !run.unplanned);
    let has_no_verdict = matches!(verdict(state), "inconclusive" | "not-run");
    let series = trends::series(runs);
    Some(Overview {
        scenario: drill.id.scenario.clone(),
        target: drill.id.target.clone().unwrap_or_default(),
        environment: drill.id.environment.clone(),
        place: drill.place.clone(),
        runs: runs.iter().filter(|run| run.has_started()).count(),
        last_verdict: verdict(state),
        last_run: if last.has_started() { last.began.clone() } else { String::new() },
        last_pass: last_with(Status::Pass).map(|run| run.began.clone()),
        last_failure: last_with(Status::Fail).and_then(failure),
        without_verdict: if has_no_verdict { failure(state) } else { None },
        stale: !last.has_started() || last.unplanned || is_old,
        trends: series.first().map(|latest| latest.trends.clone()).unwrap_or_default(),
        series,
    })
}

/// When a run began, and why it did not pass. `None`: it has no reason.
fn failure(run: &RunSummary) -> Option<Failure> {
    let reason = run.reason.as_ref()?;
    Some(Failure { run: run.run.clone(), began: run.began.clone(), reason: one_line(reason) })
}

/// Start, verdict, the figures, and the name. A run that did not start has its reason in place of a name.
fn row(run: &RunSummary) -> Vec<String> {
    let remark = if run.left_behind.is_empty() { "" } else { ", not restored" };
    let own = if run.unplanned { format!(" ({})", run.verdict.name()) } else { String::new() };
    let first = [date(&run.began), format!("{}{own}{remark}", verdict(run))];
    let name = match &run.reason {
        Some(reason) if !run.has_started() => reason,
        _ => &run.run,
    };
    first.into_iter().chain(run.figures()).chain([one_line(name)]).collect()
}

/// Renders a table and the trends for each scenario.
pub fn text(runs: &[RunSummary], options: &Options) -> String {
    let mut scenarios = vec![];
    for drill in by_drill(runs) {
        if let Some(overview) = overview(&drill, options) {
            scenarios.push(scenario_text(&overview, &drill.results, options));
        }
    }
    scenarios.join("\n")
}

/// Renders the runs of one scenario: a heading, the latest runs, the charts, and then remarks.
fn scenario_text(overview: &Overview, runs: &[&RunSummary], options: &Options) -> String {
    let mut out = heading(overview);

    let hidden = runs.len().saturating_sub(options.last);
    if hidden > 0 {
        out += &format!("({}; --last N lists more)\n", plural(hidden, "earlier run"));
    }
    let header = ["began (UTC)", "verdict", "outage", "data loss", "availability", "run"];
    let mut rows = vec![header.map(String::from).to_vec()];
    rows.extend(runs[hidden..].iter().map(|run| row(run)));
    out += &table(&rows);

    let mut charts: Vec<Vec<String>> = vec![];
    if runs.len() > 1 {
        let signs = latest(runs).iter().map(|run| sign(run)).collect();
        charts.push(vec!["verdicts".into(), signs]);
    }
    for (place, trend) in overview.charts() {
        charts.push(trend_row(&place, trend));
    }
    out += &table(&charts);

    let paragraph = |text: &str| wrap("", text).join("\n") + "\n";
    for ShownChange { word, place, text, run } in overview.changes() {
        out += &paragraph(&format!("{word}{place}: {text}, first in {}", one_line(run)));
    }
    if let Some(Failure { began, reason, .. }) = &overview.last_failure {
        out += &paragraph(&format!("latest failure ({}): {reason}", date(began)));
    }
    if let Some(Failure { began, reason, .. }) = &overview.without_verdict {
        out += &paragraph(&format!("no verdict ({}): {reason}", date(began)));
    }
    out
}

/// The first line of a scenario's text, with its line break.
fn heading(overview: &Overview) -> String {
    let scenario = one_line(&overview.scenario);
    let target = if overview.target.is_empty() {
        "an unknown target".into()
    } else {
        one_line(&overview.target)
    };
    let environment = match &overview.environment {
        Some(name) => format!(" in {}", one_line(name)),
        None => String::new(),
    };
    let place = match &overview.place {
        Some(place) => format!(" ({})", one_line(place)),
        None => String::new(),
    };
    let runs = plural(overview.runs, "run");
    let pass = match &overview.last_pass {
        Some(time) => format!("last pass {}", date(time)),
        None => "no pass among them".into(),
    };
    let stale = if overview.stale { ", STALE" } else { "" };
    format!("{scenario}{place} on {target}{environment}: {runs}, {pass}{stale}\n")
}

/// The label of a trend, a bar for each of the latest runs, and the direction of its latest change.
fn trend_row(place: &str, trend: &Trend) -> Vec<String> {
    let signs = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
    let bars = &trend.bars[trend.bars.len().saturating_sub(CHART_RUNS)..];
    let chart = bars.iter().map(|bar| signs[(bar.height * 7.0).round() as usize]).collect();
    let word = if trend.changes.is_empty() { "" } else { trend.trend };
    vec![format!("trend of {}{place}", trend.label), chart, word.into()]
}

/// Renders all runs, and an overview for each drill.
pub fn json(runs: &[RunSummary], options: &Options) -> Result<String, ReportError> {
    let only = |is_kept: fn(&RunSummary) -> bool| -> Vec<RunSummary> {
        runs.iter().filter(|run| is_kept(run)).cloned().collect()
    };
    let document = Document {
        format: 1,
        runs: only(RunSummary::has_started),
        refused: only(|run| run.refused),
        not_run: only(|run| run.not_run),
        scenarios: by_drill(runs).iter().filter_map(|drill| overview(drill, options)).collect(),
        coverage: coverage::systems(runs, options),
    };
    Ok(serde_json::to_string_pretty(&document)? + "\n")
}

/// Renders one line for each run that started (RFC 4180).
pub fn csv(runs: &[RunSummary]) -> String {
    let names = Metric::ALL.iter().map(|metric| metric.name()).collect::<Vec<_>>().join(",");
    let mut out =
        format!("scenario,target,run,began,verdict,restored,recovered,{names},environment\r\n");
    for run in runs.iter().filter(|run| run.has_started()) {
        let figure = |metric| run.comparable().and_then(|figures| figures.get(metric));
        let texts = [&run.scenario, &run.target, &run.run, &run.began].map(|text| csv_text(text));
        let recovered = figure(Metric::Recovery).map(|time| (!time.at_least).to_string());
        let states = [verdict(run).into(), run.left_behind.is_empty().to_string()];
        let values = Metric::ALL.iter().map(|metric| figure(*metric).map(|f| f.value.to_string()));
        let optional = [recovered].into_iter().chain(values).map(Option::unwrap_or_default);
        let mut cells: Vec<String> = texts.into_iter().chain(states).chain(optional).collect();
        cells.push(csv_text(run.environment.as_deref().unwrap_or_default()));
        out += &(cells.join(",") + "\r\n");
    }
    out
}

/// Quotes a text, and keeps spreadsheets from running it as a formula.
fn csv_text(text: &str) -> String {
    let text = one_line(text);
    let text = if text.starts_with(['=', '+', '-', '@']) { format!("'{text}") } else { text };
    if text.contains([',', ';', '"']) { format!("\"{}\"", text.replace('"', "\"\"")) } else { text }
}

/// Renders the overview of all scenarios, those that need attention first. `link` turns the path of a run's page into
/// one that is relative to this page.
pub fn page(
    runs: &[RunSummary],
    options: &Options,
    link: &dyn Fn(&Path) -> Option<String>,
) -> Result<String, ReportError> {
    let mut all: Vec<_> = by_drill(runs)
        .into_iter()
        .filter_map(|drill| Some((overview(&drill, options)?, drill.results)))
        .collect();
    all.sort_by_key(|(overview, _)| Reverse(urgency(overview)));
    let url = |run: &RunSummary| Some(html::relative_url(&link(Path::new(run.page.as_ref()?))?));
    let links: Links = runs.iter().filter_map(|run| Some((run.run.as_str(), url(run)?))).collect();
    let scenarios: Vec<Value> = all
        .iter()
        .map(|(overview, runs)| describe_scenario(overview, runs, options, &links))
        .collect();
    let context = serde_json::json!({
        "scenarios": scenarios,
        "systems": coverage::systems(runs, options),
        "now": options.now.to_string(),
        "stale": describe_age(options.stale),
        "links": links,
    });
    html::render("history.html", &context)
}

/// Whole days in words, and other times as in a scenario.
fn describe_age(age: Duration) -> String {
    if age.as_secs().is_multiple_of(DAY_SECONDS) {
        plural((age.as_secs() / DAY_SECONDS) as usize, "day")
    } else {
        Span(age).to_string()
    }
}

/// The reasons why a scenario needs attention, the most important first. A greater value is more urgent.
fn urgency(overview: &Overview) -> [bool; 4] {
    let has_failed = overview.last_verdict == "fail";
    let has_passed = overview.last_verdict == "pass";
    let is_worse = overview.trends.iter().any(|trend| trend.trend == Difference::Worse.label());
    [has_failed, !has_passed, overview.stale, is_worse]
}

/// The data of one scenario for the page.
fn describe_scenario(
    overview: &Overview,
    runs: &[&RunSummary],
    options: &Options,
    links: &Links,
) -> Value {
    let describe_run = |run: &&RunSummary| {
        serde_json::json!({
            "cells": row(run),
            "status": verdict(run),
            "sign": sign(run),
            "reason": run.reason,
            "url": links.get(run.run.as_str()),
        })
    };
    serde_json::json!({
        "overview": overview,
        "count": runs.len(),
        "changes": overview.changes(),
        "figures": describe_figures(overview, runs),
        "strip": latest(runs).iter().map(describe_run).collect::<Vec<_>>(),
        "runs": runs.iter().rev().take(options.last).map(describe_run).collect::<Vec<_>>(),
    })
}

/// For each headline, its current value and its charts.
fn describe_figures(overview: &Overview, runs: &[&RunSummary]) -> Vec<Value> {
    let values = current(runs).map(RunSummary::figures).unwrap_or_default();
    let all_charts = overview.charts();
    let mut figures = vec![];
    for (metric, latest) in HEADLINES.iter().zip(values) {
        let mut charts = vec![];
        for (place, trend) in all_charts.iter().filter(|(_, trend)| trend.figure == metric.name()) {
            let word = if trend.changes.is_empty() { None } else { Some(trend.trend) };
            charts.push(serde_json::json!({"place": place, "word": word, "bars": trend.bars}));
        }
        figures.push(serde_json::json!({"latest": latest, "charts": charts}));
    }
    figures
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runs::tests::summary;

    fn options() -> Options {
        let now = "2026-12-24T00:00:00Z".parse().unwrap();
        Options { now, stale: Duration::from_secs(7 * 86_400), last: 3 }
    }

    #[test]
    fn slower_runs_are_a_trend_and_old_ones_are_stale() {
        let ms = |day| if day > 7 { 2_000.0 + day as f64 } else { 500.0 };
        let mut runs: Vec<_> = (1..=12).map(|day| summary(day, ms(day))).collect();
        runs[11].verdict = Status::Fail;
        runs[11].reason = Some("recovery: too slow".into());
        let verdict = Status::Inconclusive;
        let reason = Some("not run: blackout".into());
        runs.push(RunSummary {
            refused: true,
            verdict,
            reason,
            key_figures: None,
            ..summary(23, 0.0)
        });
        runs.push(RunSummary { scenario: "other".into(), ..summary(23, 1.0) });
        insta::assert_snapshot!(text(&runs, &options()), @r"
        leader-datacenter-loss on local: 12 runs, last pass 2026-12-11 03:00:00, STALE
        (10 earlier runs; --last N lists more)
        began (UTC)          verdict  outage  data loss  availability  run
        2026-12-11 03:00:00  pass     2.01 s  -          -             r11
        2026-12-12 03:00:00  fail     2.01 s  -          -             r12
        2026-12-23 03:00:00  refused  -       -          -             not run: blackout
        verdicts         ✓✓✓✓✓✓✓✓✓✓✓✗-
        trend of outage  ▃▃▃▃▃▃▃█████   worse
        worse: outage 500 ms -> 2.01 s since 2026-12-08, first in r8
        latest failure (2026-12-12 03:00:00): recovery: too slow

        other on local: 1 run, last pass 2026-12-23 03:00:00
        began (UTC)          verdict  outage  data loss  availability  run
        2026-12-23 03:00:00  pass     1 ms    -          -             r23
        ");
    }

    #[test]
    fn inconclusive_run_has_its_reason_while_it_is_the_latest() {
        let verdict = Status::Inconclusive;
        let reason = Some("interrupted".into());
        let runs = [RunSummary { verdict, reason, ..summary(1, 1.0) }, summary(2, 1.0)];
        let has_reason = |runs| text(runs, &options()).contains("03:00:00): interrupted");
        assert!(has_reason(&runs[..1]) && !has_reason(&runs));
    }

    fn last_verdicts(runs: &[RunSummary]) -> Vec<Value> {
        let document: Value = serde_json::from_str(&json(runs, &options()).unwrap()).unwrap();
        let drills = document["scenarios"].as_array().unwrap();
        drills.iter().map(|drill| drill["last_verdict"].clone()).collect()
    }

    #[test]
    fn pass_elsewhere_hides_no_failure() {
        let failed = RunSummary { verdict: Status::Fail, ..summary(1, 1.0) };
        let staging = RunSummary { environment: Some("staging".into()), ..summary(2, 1.0) };
        assert_eq!(last_verdicts(&[failed.clone(), staging]), ["fail", "pass"]);
        let of = |folder: &str, run| RunSummary { source_folder: Some(folder.into()), ..run };
        let runs = [of("chat/drills", failed), of("shop/drills", summary(2, 1.0))];
        assert_eq!(last_verdicts(&runs), ["fail", "pass"]);
        assert!(text(&runs, &options()).contains("loss (shop/drills) on local: 1 run"));
    }

    #[test]
    fn omitted_drill_ends_a_pass_but_no_failure() {
        let verdict = Status::Inconclusive;
        let omitted = RunSummary { not_run: true, verdict, key_figures: None, ..summary(23, 0.0) };
        let runs = [summary(1, 1.0), omitted.clone()];
        assert_eq!(last_verdicts(&runs), ["not-run"]);
        assert!(text(&runs, &options()).contains("1 run, last pass 2026-12-01 03:00:00, STALE"));
        let failed = RunSummary { verdict: Status::Fail, ..summary(1, 1.0) };
        assert_eq!(last_verdicts(&[failed, omitted.clone()]), ["fail"]);
        assert_eq!(last_verdicts(&[omitted, summary(24, 1.0)]), ["pass"]);
    }

    #[test]
    fn page_links_the_runs_that_it_names() {
        let mut runs: Vec<_> =
            (1..=12).map(|day| summary(day, if day > 7 { 2e3 } else { 500.0 })).collect();
        runs.iter_mut().for_each(|run| run.page = Some(run.run.clone()));
        runs[11].verdict = Status::Fail;
        runs[11].reason = Some("`recovery` is too slow".into());
        let options = Options { stale: Duration::from_secs(90 * DAY_SECONDS), ..options() };
        let page = page(&runs, &options, &|path| Some(path.display().to_string())).unwrap();
        let page = page.replace("&#x2f;", "/");
        for part in [
            "first in <a href=\"./r8\">r8</a>",
            "(<a href=\"./r12\">2026-12-12 03:00:00</a>): <code>recovery</code> is",
            "without a run for 90 days:",
        ] {
            assert!(page.contains(part), "{part}\n{page}");
        }
    }

    #[test]
    fn names_stay_text() {
        let name = "=cmd|'<script>',\"x\"".to_string();
        let page_path = Some("javascript:a#b/report.html".into());
        let runs = [RunSummary { run: name, page: page_path, ..summary(1, 5.5) }];
        let line = csv(&runs).lines().nth(1).unwrap().to_string();
        let expected = "leader-datacenter-loss,local,\"'=cmd|'<script>',\"\"x\"\"\",2026-12-01T03:00:00Z,pass,true,true,5.5,,,,,";
        assert_eq!(line, expected);
        let page = page(&runs, &options(), &|path| Some(path.display().to_string())).unwrap();
        assert!(!page.contains("<script>") && page.contains("javascript%3Aa%23b"), "{page}");
    }
}
