//! The rows of probes and alerts: a chart for figures, and a lane for conditions.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Page;
use super::axis::Axis;
use super::chart::{Chart, Series, Style};
use super::lane::{Bar, Lane};
use super::row::Row;
use firedrill_record::history::{DelaySource, Record, Sample, SampleValue, Time};
use firedrill_text::quantity::Level;

/// The beginnings of the names of an alert's samples.
const ALERTS: [&str; 3] = ["alert ", "alerts other than ", "notification of "];

/// Whether the samples with this name are those of an alert.
pub(crate) fn is_alert(name: &str) -> bool {
    ALERTS.iter().any(|prefix| name.starts_with(prefix))
}
/// A sample counts until the next one, but at most for this many usual intervals.
const GAP_MAX: u64 = 3;
/// The shortest delay of a client that its lane shows.
const CLIENT_DELAY_MIN: Duration = Duration::from_millis(40);

/// A limit of a check or a guard, which a chart shows as a line.
#[derive(Debug, Clone, PartialEq)]
pub struct Threshold {
    /// The name of the probe. `None`: it limits the latency.
    pub probe: Option<String>,
    /// The limit.
    pub level: Level,
    /// The text of the line.
    pub label: String,
}

/// The charts, and then the lanes, of at most `limit` probes and of firedrill's own delays.
pub(super) fn rows(axis: &Axis, page: Page, record: &Record, limit: usize) -> Vec<Row> {
    let mut by_name: BTreeMap<&str, Vec<&Sample>> = BTreeMap::new();
    for sample in record.probe_samples() {
        by_name.entry(&sample.probe).or_default().push(sample);
    }
    let hidden = by_name.len().saturating_sub(limit);
    let mut charts = vec![];
    let mut lanes = vec![];
    for (name, samples) in by_name.into_iter().take(limit) {
        let is_alert = is_alert(name);
        let has_figures = samples.iter().any(|s| matches!(s.value, SampleValue::Number(_)));
        if has_figures && !is_alert {
            charts.push(Row::Chart(chart(axis, page, name, &samples)))
        } else {
            lanes.push(Row::Lane(lane(axis, name, &samples, is_alert)))
        }
    }
    for (by, text) in [
        (DelaySource::Runner, "runner busy"),
        (DelaySource::Client, "client slow"),
        (DelaySource::OtherPrograms, "nodes starved"),
    ] {
        let bars: Vec<Bar> = delay_times(record, by)
            .into_iter()
            .map(|time| Bar::new(axis, time, "degraded", text))
            .collect();
        if !bars.is_empty() {
            lanes.push(Row::Lane(Lane::new(text, bars)));
        }
    }

    let mut rows = charts;
    if !lanes.is_empty() {
        rows.push(Row::Heading { text: "Conditions and alerts".into() });
        rows.extend(lanes);
    }
    if hidden > 0 {
        rows.push(Row::Heading { text: format!("and {hidden} more probes") });
    }
    rows
}

/// The start and the end of each delay of a source, in seconds. Delays that touch are merged.
fn delay_times(record: &Record, by: DelaySource) -> Vec<(f64, f64)> {
    let mut times: Vec<(f64, f64)> = vec![];
    for delay in record.delays(by) {
        // Generators report each delay, however short.
        if by != DelaySource::Runner && delay.length < CLIENT_DELAY_MIN {
            continue;
        }
        let from = delay.from.as_secs_f64();
        let to = delay.to.as_secs_f64();
        match times.last_mut() {
            Some((_, last_end)) if from <= *last_end => *last_end = last_end.max(to),
            _ => times.push((from, to)),
        }
    }
    times
}

/// Each sample with the end of the time for which it counts.
fn with_ends<'a>(name: &str, samples: &[&'a Sample]) -> Vec<(&'a Sample, Time)> {
    let mut gaps: Vec<u64> =
        samples.windows(2).map(|s| s[1].at.0.saturating_sub(s[0].at.0)).collect();
    gaps.sort_unstable();
    // Notifications come only when the state changes.
    let is_notification = name.starts_with("notification of ");
    let usual = if is_notification { None } else { gaps.get(gaps.len() / 2) };
    let longest = usual.map_or(u64::MAX, |gap| gap.saturating_mul(GAP_MAX));
    let end = |(at, sample): (usize, &&'a Sample)| {
        let latest = Time(sample.returned.0.saturating_add(longest));
        (*sample, samples.get(at + 1).map_or(latest, |next| next.at.min(latest)))
    };
    samples.iter().enumerate().map(end).collect()
}

fn chart(axis: &Axis, page: Page, name: &str, samples: &[&Sample]) -> Chart {
    let mut ranges: Vec<Option<(f64, f64)>> = vec![None; axis.intervals];
    for (sample, end) in with_ends(name, samples) {
        let SampleValue::Number(value) = sample.value else { continue };
        let first = axis.interval(sample.at);
        for range in &mut ranges[first..axis.interval(end).max(first + 1)] {
            let (low, high) = range.unwrap_or((value, value));
            *range = Some((low.min(value), high.max(value)));
        }
    }
    let limits = page.thresholds.iter().filter(|limit| limit.probe.as_deref() == Some(name));
    let unit = limits.clone().next().map_or(Level::Number(0.0), |limit| limit.level);
    let series = |name: &str, colour, end: fn((f64, f64)) -> f64| {
        let values = ranges.iter().map(|range| range.map(end)).collect();
        Series { name: name.into(), colour, total: None, values }
    };
    let series = if ranges.iter().flatten().all(|(low, high)| low == high) {
        vec![series("value", "blue", |range| range.0)]
    } else {
        vec![series("highest", "blue", |r| r.1), series("lowest", "teal", |r| r.0)]
    };
    let limits = limits.map(|limit| (limit.level.value(), limit.label.clone())).collect();
    Chart::new(format!("Probe {name}"), (Style::Lines, unit), series, limits)
}

fn lane(axis: &Axis, name: &str, samples: &[&Sample], is_alert: bool) -> Lane {
    let mut spans: Vec<(Time, Time, &'static str, String)> = vec![];
    for (sample, end) in with_ends(name, samples) {
        let (kind, text) = match &sample.value {
            SampleValue::Number(firing) if *firing > 0.0 => ("down", "firing".into()),
            SampleValue::Fails(names) if is_alert => ("down", format!("firing: {names}")),
            SampleValue::Fails(why) => ("down", format!("fails: {why}")),
            SampleValue::Unknown(why) => ("unknown", format!("no data: {why}")),
            _ => ("up", if is_alert { "not firing" } else { "holds" }.to_string()),
        };
        match spans.last_mut() {
            Some(last) if last.2 == kind && last.1 >= sample.at => last.1 = end,
            _ => spans.push((sample.at, end, kind, text)),
        }
    }
    let bar = |(from, to, kind, text): (Time, Time, _, String)| {
        Bar::new(axis, (from.as_secs_f64(), to.as_secs_f64()), kind, &text)
    };
    Lane::new(name, spans.into_iter().map(bar).collect())
}
