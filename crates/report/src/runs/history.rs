//! The history of runs as text, HTML, JSON and CSV. All functions take the runs in the order of their start.

use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};

use super::comparison::compare_figure;
use super::{RunSummary, by_scenario, cell};
use crate::layout::{date, plural, table};
use crate::plain::one_line;
use crate::{ReportError, Status, html};
use firedrill_judge::key_figures::{KeyFigures, Metric};

/// The figures with a trend.
const TRENDS: [Metric; 3] = [Metric::Recovery, Metric::Loss, Metric::Availability];
/// A trend compares this many runs with up to [`EARLIER`] before them.
const LATEST: usize = 5;
const EARLIER: usize = 20;
const PATH: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'.').remove(b'-').remove(b'_');

/// What the overviews show.
#[derive(Debug, Clone, Copy)]
pub struct Options {
    /// The current time.
    pub now: Timestamp,
    /// A scenario is stale if no run of it has started for this long.
    pub stale: Duration,
    /// How many runs of each scenario to list.
    pub last: usize,
}

/// The JSON document.
#[derive(Debug, Serialize, Deserialize)]
pub struct Document {
    /// The version of the format.
    pub format: u32,
    /// The runs.
    pub runs: Vec<RunSummary>,
    #[serde(skip_deserializing)]
    scenarios: Vec<Overview>,
}

/// One scenario on one target.
#[derive(Debug, Serialize)]
struct Overview {
    scenario: String,
    target: String,
    runs: usize,
    last_verdict: &'static str,
    last_run: String,
    last_pass: Option<String>,
    stale: bool,
    trends: Vec<Trend>,
}

#[derive(Debug, Serialize)]
struct Trend {
    figure: &'static str,
    trend: &'static str,
    #[serde(skip)]
    label: &'static str,
    #[serde(skip)]
    latest: String,
    /// The latest values, from 0 to 1.
    #[serde(skip)]
    heights: Vec<f64>,
}

fn verdict(run: &RunSummary) -> &'static str {
    if run.unfinished { "unfinished" } else { run.verdict.name() }
}

fn overview(runs: &[&RunSummary], options: &Options) -> Option<Overview> {
    let last = runs.iter().rfind(|run| !run.unfinished).or(runs.last())?;
    let age = options.now.duration_since(last.started_at());
    let comparable: Vec<&KeyFigures> = runs.iter().filter_map(|run| run.comparable()).collect();
    Some(Overview {
        scenario: last.scenario.clone(),
        target: last.target.clone(),
        runs: runs.len(),
        last_verdict: verdict(last),
        last_run: last.began.clone(),
        last_pass: runs.iter().rfind(|run| run.verdict == Status::Pass).map(|r| r.began.clone()),
        stale: Duration::try_from(age).is_ok_and(|age| age > options.stale),
        trends: TRENDS.iter().filter_map(|metric| trend(*metric, &comparable, last)).collect(),
    })
}

fn trend(metric: Metric, runs: &[&KeyFigures], last: &RunSummary) -> Option<Trend> {
    let with_figure = runs.iter().rev().copied().filter(|run| run.get(metric).is_some());
    let mut runs: Vec<&KeyFigures> = with_figure.take(LATEST + EARLIER).collect();
    runs.reverse();
    let (earlier, latest) = runs.split_at(runs.len().saturating_sub(LATEST));
    let trend = compare_figure(metric, earlier, latest)?.result.label();
    let values: Vec<f64> = runs.iter().filter_map(|run| Some(run.get(metric)?.ranked())).collect();
    let finite = || values.iter().copied().filter(|value| value.is_finite());
    // The scales start at 0, or end at 100 %, so that noise does not look like a change.
    let (low, high) = match metric {
        Metric::Availability => (finite().fold(99.0, f64::min) - 1.0, 100.0),
        _ => (0.0, finite().fold(1.0, f64::max)),
    };
    let heights = values.iter().map(|value| ((value - low) / (high - low)).clamp(0.0, 1.0));
    let (label, latest) =
        (metric.label(), cell(metric, last.comparable().and_then(|f| f.get(metric))));
    Some(Trend { figure: metric.name(), trend, label, latest, heights: heights.collect() })
}

/// Start, verdict, the figures of [`TRENDS`], and name.
fn row(run: &RunSummary) -> Vec<String> {
    let figures = TRENDS.map(|metric| cell(metric, run.comparable().and_then(|f| f.get(metric))));
    let remark = if run.left_behind.is_empty() { "" } else { ", not restored" };
    let first = [date(&run.began), format!("{}{remark}", verdict(run))];
    first.into_iter().chain(figures).chain([one_line(&run.run)]).collect()
}

/// Renders a table and the trends for each scenario.
pub fn text(runs: &[RunSummary], options: &Options) -> String {
    let render = |runs: Vec<&RunSummary>| {
        let overview = overview(&runs, options)?;
        let pass = overview.last_pass.as_deref().map(|time| format!("last pass {}", date(time)));
        let mut out = format!(
            "{} on {}: {}, {}{}\n",
            one_line(&overview.scenario),
            if overview.target.is_empty() {
                "an unknown target".into()
            } else {
                one_line(&overview.target)
            },
            plural(runs.len(), "run"),
            pass.unwrap_or("no pass among them".into()),
            if overview.stale { ", STALE" } else { "" }
        );
        let hidden = runs.len().saturating_sub(options.last);
        if hidden > 0 {
            out += &format!("({}; --last N lists more)\n", plural(hidden, "earlier run"));
        }
        let header = ["began (UTC)", "verdict", "recovery", "loss", "availability", "run"];
        let rows = [header.map(String::from).to_vec()].into_iter();
        out += &table(&rows.chain(runs[hidden..].iter().map(|run| row(run))).collect::<Vec<_>>());
        let line = |trend: &Trend| {
            let bars = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
            let chart = trend.heights.iter().map(|height| bars[(height * 7.0).round() as usize]);
            vec![format!("trend of {}", trend.label), chart.collect(), trend.trend.into()]
        };
        let trends = overview.trends.iter().filter(|trend| trend.heights.len() > 1);
        Some(out + &table(&trends.map(line).collect::<Vec<_>>()))
    };
    by_scenario(runs).into_iter().filter_map(render).collect::<Vec<_>>().join("\n")
}

/// Renders all runs, and the overview of each scenario.
pub fn json(runs: &[RunSummary], options: &Options) -> Result<String, ReportError> {
    let scenarios = by_scenario(runs).iter().filter_map(|runs| overview(runs, options)).collect();
    let document = Document { format: 1, runs: runs.to_vec(), scenarios };
    Ok(serde_json::to_string_pretty(&document)? + "\n")
}

/// Renders one line for each run (RFC 4180).
pub fn csv(runs: &[RunSummary]) -> String {
    let names = Metric::ALL.iter().map(|metric| metric.name()).collect::<Vec<_>>().join(",");
    let mut out = format!("scenario,target,run,began,verdict,restored,recovered,{names}\r\n");
    for run in runs {
        let figure = |metric| run.comparable().and_then(|figures| figures.get(metric));
        let texts = [&run.scenario, &run.target, &run.run, &run.began].map(|text| csv_text(text));
        let recovered = figure(Metric::Recovery).map(|time| (!time.at_least).to_string());
        let states = [verdict(run).into(), run.left_behind.is_empty().to_string()];
        let values = Metric::ALL.iter().map(|metric| figure(*metric).map(|f| f.value.to_string()));
        let optional = [recovered].into_iter().chain(values).map(Option::unwrap_or_default);
        let cells: Vec<String> = texts.into_iter().chain(states).chain(optional).collect();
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
    let mut all: Vec<_> =
        by_scenario(runs).into_iter().filter_map(|r| Some((overview(&r, options)?, r))).collect();
    all.sort_by_key(|(o, _)| (o.last_verdict != "fail", o.last_verdict == "pass", !o.stale));
    let describe = |(overview, runs): &(Overview, Vec<&RunSummary>)| {
        let listed = runs.iter().rev().take(options.last).map(|run| {
            let path = run.page.as_ref().and_then(|page| link(Path::new(page)));
            let url = path.map(|path| format!("./{}", utf8_percent_encode(&path, PATH)));
            serde_json::json!({"cells": row(run), "status": run.verdict, "url": url})
        });
        let trends = TRENDS.map(|metric| {
            let trend = overview.trends.iter().find(|trend| trend.figure == metric.name())?;
            let Trend { latest, trend, heights, .. } = trend;
            Some(serde_json::json!({"latest": latest, "trend": trend, "heights": heights}))
        });
        let runs: Vec<_> = listed.collect();
        serde_json::json!({"overview": overview, "trends": trends, "runs": runs})
    };
    let context = serde_json::json!({
        "scenarios": all.iter().map(describe).collect::<Vec<_>>(),
        "now": options.now.to_string(),
        "stale": humantime::format_duration(options.stale).to_string().replace("day", " day"),
    });
    html::render("history.html", &context)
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
        runs.push(RunSummary { scenario: "other".into(), ..summary(23, 1.0) });
        insta::assert_snapshot!(text(&runs, &options()), @r"
        leader-datacenter-loss on local: 12 runs, last pass 2026-12-11 03:00:00, STALE
        (9 earlier runs; --last N lists more)
        began (UTC)          verdict  recovery  loss  availability  run
        2026-12-10 03:00:00  pass     2.01 s    -     -             r10
        2026-12-11 03:00:00  pass     2.01 s    -     -             r11
        2026-12-12 03:00:00  fail     2.01 s    -     -             r12
        trend of recovery  ▃▃▃▃▃▃▃█████  worse

        other on local: 1 run, last pass 2026-12-23 03:00:00
        began (UTC)          verdict  recovery  loss  availability  run
        2026-12-23 03:00:00  pass     1 ms      -     -             r23
        ");
    }

    #[test]
    fn names_stay_text() {
        let name = "=cmd|'<script>',\"x\"".to_string();
        let page_path = Some("javascript:a#b/report.html".into());
        let runs = [RunSummary { run: name, page: page_path, ..summary(1, 5.5) }];
        let line = csv(&runs).lines().nth(1).unwrap().to_string();
        let expected = "leader-datacenter-loss,local,\"'=cmd|'<script>',\"\"x\"\"\",2026-12-01T03:00:00Z,pass,true,true,5.5,,,,";
        assert_eq!(line, expected);
        let page = page(&runs, &options(), &|path| Some(path.display().to_string())).unwrap();
        assert!(!page.contains("<script>") && page.contains("javascript%3Aa%23b"), "{page}");
    }
}
