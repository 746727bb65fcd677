//! The write-up of one run in Markdown, which a team pastes into its wiki.
//!
//! Invariant: each text of a person or a system is escaped, and none begins a line.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::markdown::{code_block, escape_cell as escape};
use crate::run::{FaultReport, RunReport, Status};
use firedrill_core::secret::scrub;
use firedrill_judge::actions::{hypothesis_mark, response};
use firedrill_judge::spec::Since;
use firedrill_record::history::action::Action;
use firedrill_record::history::{FaultKind, Record, SampleValue};

/// The most rows of a table. A drill with random faults may have thousands.
const ROWS_MAX: usize = 300;

/// Renders the write-up. Without the record `run`, it lacks the people, the hypotheses and the alerts.
pub fn render(report: &RunReport, run: Option<&Record>) -> String {
    let sections = [
        head(report, run),
        faults(report, run),
        timeline(report, run),
        problems(report),
        not_tested(report),
        as_scenario(report),
    ];
    scrub(&sections.concat()).into_owned()
}

fn table(title: &str, columns: &[&str], rows: &[Vec<String>]) -> String {
    if rows.is_empty() {
        return String::new();
    }
    let mut out = format!("\n## {title}\n\n| {} |\n", columns.join(" | "));
    out += &format!("|{}\n", "---|".repeat(columns.len()));
    for row in rows.iter().take(ROWS_MAX) {
        let cells: Vec<String> = row.iter().map(|cell| escape(cell)).collect();
        out += &format!("| {} |\n", cells.join(" | "));
    }
    if rows.len() > ROWS_MAX {
        out += &format!("\nThe run's page has {} more.\n", rows.len() - ROWS_MAX);
    }
    out
}

fn item(label: &str, text: &str) -> String {
    format!("- **{}:** {}\n", escape(label), escape(text))
}

fn head(report: &RunReport, run: Option<&Record>) -> String {
    let mut out = format!("# Drill {}\n\n", escape(&report.scenario));
    out += &item("Verdict", report.verdict.name());
    if !report.description.is_empty() {
        out += &item("Purpose", &report.description);
    }
    if let Some(began) = report.began.as_ref().and_then(|text| text.parse::<jiff::Timestamp>().ok())
    {
        let began = began.strftime("%Y-%m-%d %H:%M UTC");
        out += &item("Time", &format!("{began}, for {}", clock(report.seconds)));
    }
    let people = people(report, run);
    if !people.is_empty() {
        out += &item("Took part", &people.join(", "));
    }
    for headline in &report.headlines {
        let note =
            if headline.note.is_empty() { String::new() } else { format!(" ({})", headline.note) };
        out += &item(&headline.label, &format!("{}{note}", headline.value));
    }
    for repair in &report.repairs {
        out += &item("Repaired by hand", repair);
    }
    if let Some(reason) = &report.aborted {
        out += &item("Ended early", reason);
    }
    if report.is_healed_after_early_end() {
        out += &item("Restored", "all faults are healed");
    }
    for change in &report.left_behind {
        out += &item("Not restored", change);
    }
    if let Some(name) = &report.run {
        out += &item("Run", name);
    }
    out
}

/// The names that people gave with their actions, or else the account that ran the drill.
fn people(report: &RunReport, run: Option<&Record>) -> Vec<String> {
    let actions = run.iter().flat_map(|run| &run.actions);
    let mut names: BTreeSet<&str> = actions.filter_map(Action::person).collect();
    if names.is_empty()
        && let Some(origin) = &report.origin
    {
        names.insert(origin.on_behalf_of.as_ref().unwrap_or(&origin.user));
    }
    names.into_iter().map(String::from).collect()
}

fn faults(report: &RunReport, run: Option<&Record>) -> String {
    let columns = ["fault", "hypothesis", "result", "outage", "time to detect", "time to mitigate"];
    let rows: Vec<Vec<String>> =
        report.faults.iter().map(|fault| fault_row(report, run, fault)).collect();
    table("Faults", &columns, &rows)
}

fn fault_row(report: &RunReport, run: Option<&Record>, fault: &FaultReport) -> Vec<String> {
    let hypothesis = run.and_then(|run| run.hypotheses.get(&fault.id));
    let result = match run.and_then(|run| hypothesis_mark(run, fault.id)) {
        _ if fault.injected.is_none() => "not injected",
        Some((_, true)) => "confirmed",
        Some((_, false)) => "refuted",
        None if hypothesis.is_some() => "not marked",
        None => "-",
    };
    let times = run
        .and_then(|run| {
            let span = run.faults.iter().find(|span| span.id == fault.id)?;
            Some(response(run, span))
        })
        .unwrap_or_default();
    vec![
        format!("{}: {}", fault.id + 1, fault.what),
        hypothesis.map_or("-", String::as_str).into(),
        result.into(),
        outage(report, fault),
        seconds(times.time_to_detect),
        seconds(times.time_to_mitigate),
    ]
}

fn seconds(time: Option<Duration>) -> String {
    time.map_or("-".into(), |time| format!("{:.1} s", time.as_secs_f64()))
}

/// The sum of a fault's outages. Reports without their list have only its recovery time.
fn outage(report: &RunReport, fault: &FaultReport) -> String {
    let number = u64::from(fault.id) + 1;
    if fault.injected.is_none() || report.workload.is_none() {
        return "-".into();
    }
    let recovery =
        report.recoveries.iter().find(|time| time.fault == number && time.since != Since::Heal);
    let Some(outages) = &report.outages else {
        return recovery.map_or("-".into(), |time| format!("{:.1} s", time.figure.value / 1e3));
    };
    // The users of each region have their own outages.
    let mut by_region: BTreeMap<&Option<String>, f64> = BTreeMap::new();
    let mut is_open = false;
    for outage in outages.iter().filter(|outage| outage.fault == Some(number)) {
        *by_region.entry(&outage.region).or_default() += outage.end_s[1] - outage.start_s[1];
        is_open |= outage.open;
    }
    match by_region.into_values().reduce(f64::max) {
        Some(length) if is_open => format!("over {length:.1} s"),
        // The recovery time is the figure of the page, and leaves out what the record cannot show.
        Some(length) => format!("{:.1} s", recovery.map_or(length, |time| time.figure.value / 1e3)),
        None => "none".into(),
    }
}

/// Minutes and seconds.
fn clock(seconds: f64) -> String {
    let sign = if seconds <= -0.5 { "-" } else { "" };
    let whole = seconds.abs().round() as u64;
    format!("{sign}{}:{:02}", whole / 60, whole % 60)
}

fn timeline(report: &RunReport, run: Option<&Record>) -> String {
    let origin = report.load_began_s.unwrap_or_default();
    let mut events: Vec<(f64, String)> = vec![];
    events.extend(report.load_began_s.map(|at| (at, "the drill begins".into())));
    for fault in &report.faults {
        let name = format!("fault {}: {}", fault.id + 1, fault.what);
        if let Some(change) = &fault.injected {
            events.push((change.effective_s, format!("{name}: injected")));
        }
        if let Some(change) = &fault.healed
            && FaultKind::of(&fault.fault).has_heal()
        {
            events.push((change.effective_s, format!("{name}: healed")));
        }
    }
    for outage in report.outages.iter().flatten() {
        let region = outage.region.as_ref().map(|name| format!(" in {name}")).unwrap_or_default();
        events.push((outage.start_s[1], format!("an outage begins{region}")));
        if !outage.open {
            events.push((outage.end_s[1], format!("the service is back{region}")));
        }
    }
    // The table of the faults has the times to detect and to mitigate, and the start of the nodes is no news.
    for event in &report.events {
        if event.at_s >= origin && !event.is_response {
            events.push((event.at_s, event.what.clone()));
        }
    }
    if let Some(run) = run {
        events.extend(alerts(run));
        events.extend(early_starts(run));
    }
    events.sort_by(|one, other| one.0.total_cmp(&other.0));
    let rows: Vec<Vec<String>> =
        events.into_iter().map(|(at, what)| vec![clock(at - origin), what]).collect();
    table("Timeline", &["time", "event"], &rows)
}

/// The starts of a fault's nodes before its heal, by people or by the platform.
fn early_starts(record: &Record) -> Vec<(f64, String)> {
    let mut events = vec![];
    for fault in &record.faults {
        for start in crate::actions::starts_during(record, fault) {
            let what = format!("{} starts again, before any heal", start.node);
            events.push((start.at.as_secs_f64(), what));
        }
    }
    events
}

/// When each alert began to fire, and when it was resolved.
fn alerts(record: &Record) -> Vec<(f64, String)> {
    let mut firing = BTreeSet::new();
    let mut events = vec![];
    for sample in record.probe_samples().filter(|one| crate::html::is_alert(&one.probe)) {
        let at = sample.at.as_secs_f64();
        let name = &sample.probe;
        match &sample.value {
            SampleValue::Fails(labels) if firing.insert(name) => {
                events.push((at, format!("{name} fires: {labels}")));
            }
            SampleValue::Holds if firing.remove(name) => {
                events.push((at, format!("{name} is resolved")));
            }
            _ => {}
        }
    }
    events
}

fn problems(report: &RunReport) -> String {
    let mut out = String::new();
    for (status, title) in
        [(Status::Fail, "Failed checks"), (Status::Inconclusive, "Without a verdict")]
    {
        let cases = report.cases.iter().filter(|case| case.status == status);
        let items: String = cases
            .filter(|case| !report.follows_from_early_end(case))
            .take(ROWS_MAX)
            .map(|case| item(&case.name, &case.summary))
            .collect();
        if !items.is_empty() {
            out += &format!("\n## {title}\n\n{items}");
        }
    }
    out
}

fn not_tested(report: &RunReport) -> String {
    let items: String =
        report.not_tested.iter().map(|entry| item(&entry.code, &entry.summary)).collect();
    if items.is_empty() { items } else { format!("\n## Not tested\n\n{items}") }
}

fn as_scenario(report: &RunReport) -> String {
    if report.faults_as_scenario.is_empty() {
        return String::new();
    }
    let entries: String =
        report.faults_as_scenario.iter().map(|entry| format!("  - {entry}\n")).collect();
    format!("\n## The faults as a scenario\n{}", code_block("yaml", &format!("faults:\n{entries}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures;
    use crate::run::EventReport;

    #[test]
    fn report_without_its_record_has_faults_timeline_and_failures() {
        let text = render(&fixtures::failed(), None);
        for part in [
            "- **Verdict:** fail\n",
            "| 1: kill n1, n2 (dc1) | - | - |",
            "| 0:08 | fault 1: kill n1, n2 (dc1): injected |",
            "## Failed checks\n\n- **recovery:** outage 41.2 s, allowed 30 s\n",
        ] {
            assert!(text.contains(part), "{part}\n{text}");
        }
    }

    #[test]
    fn note_stays_text() {
        let mut report = fixtures::failed();
        let what = "x | y\n# <img src=a> [link](b) ~~c~~".into();
        report.events.push(EventReport::new(12.0, what));
        let text = render(&report, None);
        let row = text.lines().find(|line| line.starts_with("| 0:10 | x")).unwrap();
        assert!(row.ends_with(r"&lt;img src=a> \[link\](b) \~\~c\~\~ |"), "{row}");
        assert!(row.contains(r"x \| y"), "{row}");
    }

    #[test]
    fn note_that_looks_like_a_response_time_is_kept() {
        let mut report = fixtures::failed();
        report.events.push(EventReport::new(12.0, "ana notes: time to call the vendor".into()));
        assert!(render(&report, None).contains("time to call the vendor"));
    }
}
