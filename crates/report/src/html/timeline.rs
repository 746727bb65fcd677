//! Assembles the timeline: its axis, the faults, the recovery times, the problems, and the rows of the other modules.

use serde::Serialize;

use super::axis::Axis;
use super::lane::{Bar, Lane};
use super::row::{Row, active_time};
use super::{Page, load, nodes, people, probes, summary};
use crate::Status;
use crate::causes::first_clause;
use firedrill_judge::key_figures::{self, Metric, RecoveryTime};
use firedrill_judge::spec::Since;
use firedrill_judge::test_programs;
use firedrill_record::history::Record;
use firedrill_record::history::Time;
use firedrill_record::history::test_programs::{SuiteResult, TestOutcome, TestProgram};
use firedrill_record::history::{Change, FaultSpan, Stage};

/// An interval has about this many operations, so that the charts show more than chance.
const OPERATIONS_PER_INTERVAL: f64 = 20.0;
/// The least width of an outage, in percent, so that a short one is visible.
const OUTAGE_WIDTH_MIN: f64 = 0.1;
/// The least width of an injection or a heal that is drawn, in percent.
const CHANGE_WIDTH_MIN: f64 = 0.5;

#[derive(Debug, Serialize)]
pub(super) struct Timeline {
    axis: Axis,
    /// Its start on the clock of texts, and what began at zero.
    from: f64,
    origin: &'static str,
    ticks: Vec<(f64, String)>,
    /// The disjoint parts of the axis with an active fault, in percent.
    bands: Vec<(f64, f64)>,
    /// The same for the times in which no client was served.
    outages: Vec<(f64, f64)>,
    rows: Vec<Row>,
}

/// `limit`: the maximum number of rows of each kind. `None`: nothing was observed.
pub(super) fn timeline(
    page: Page,
    record: &Record,
    limit: usize,
    is_live: bool,
) -> Option<Timeline> {
    let clock = record.clock();
    let axis = axis(record)?;
    let faults = record.faults.iter().filter_map(|fault| fault_bar(&axis, fault));
    let faults: Vec<Bar> = faults.collect();
    let outages = merged(outages(&axis, page, record));
    let bands = merged(faults.iter().map(|bar| (bar.left, bar.left + bar.width)).collect());
    let recoveries = page.report.recoveries.iter().map(|time| recovery_bar(&axis, time));
    let lanes = |label, bars| Lane::captioned(label, bars).into_iter().take(limit).map(Row::Lane);
    let mut charts = load::charts(&axis, page, record, is_live).into_iter().map(Row::Chart);
    let mut rows: Vec<_> = charts.next().into_iter().collect();
    rows.extend(lanes("Faults", faults));
    rows.extend(
        record.tests.iter().filter_map(|test| test_lane(&axis, test)).take(limit).map(Row::Lane),
    );
    rows.extend(lanes("Recovery time", recoveries.collect()));
    rows.extend(super::runbooks::lanes(&axis, record).take(limit).map(Row::Lane));
    rows.extend(lanes("Problems", problems(&axis, page, record)));
    let marks = page.diagnosis.map(|found| super::diagnosis::marks(&axis, found));
    let marks = marks.filter(|marks| !marks.is_empty());
    rows.extend(marks.map(|marks| Row::Lane(Lane::new("New in logs", marks))));
    rows.extend(charts);
    rows.extend(lanes("People", people::bars(&axis, record)));
    rows.extend(super::calls::rows(&axis, record, limit));
    rows.extend(super::sizes::rows(&axis, record, limit));
    rows.extend(probes::rows(&axis, page, record, limit));
    rows.extend(nodes::rows(&axis, record, limit));
    let from = clock.seconds(axis.from);
    let origin = clock.origin.map_or("drill", |_| "load");
    Some(Timeline { axis, from, origin, ticks: axis.ticks(), bands, outages, rows })
}

/// Covers the load, the tests, the faults with their steps, the samples and the deliveries, but not the nodes' start
/// and end.
fn axis(record: &Record) -> Option<Axis> {
    let load = record.operations.iter().filter(|o| o.stage == Stage::Load);
    let load = load.flat_map(|o| [o.invoked, o.returned.unwrap_or(o.invoked)]);
    let changes = record.faults.iter().flat_map(|f| [&f.injected, &f.healed]).flatten();
    let subscribers = record.subscriptions.iter().flat_map(|all| &all.subscribers);
    let tests = record.tests.iter().filter(|test| test.runs > 0);
    let times = load
        .chain(record.actions.iter().map(|action| action.at))
        .chain(tests.flat_map(|test| [test.from, test.to.max(test.from)]))
        .chain(record.runbooks.steps.iter().filter_map(|step| step.to))
        .chain(record.dropped.iter().copied())
        .chain(changes.flat_map(|change| [change.issued, change.effective]))
        .chain(record.probe_samples().map(|sample| sample.at))
        .chain(subscribers.filter_map(|subscriber| Some(subscriber.deliveries.last()?.at)));
    let (from, to) = (times.clone().min()?, times.max()?);
    let workload = &record.header.workload;
    let step = OPERATIONS_PER_INTERVAL / workload.rate.per_second();
    let step = if workload.has_clients() { step } else { 0.0 };
    Some(Axis::new(record.clock(), from.as_secs_f64(), to.as_secs_f64(), step))
}

fn fault_bar(axis: &Axis, fault: &FaultSpan) -> Option<Bar> {
    let remark = match (&fault.injected.as_ref()?.unproven, &fault.healed) {
        (Some(_), _) => " (not proven)",
        (_, None) => " (not healed)",
        (_, Some(heal)) if heal.unproven.is_some() => " (heal not proven)",
        _ => "",
    };
    let text = format!("{}: {}{remark}", fault.number(), fault.what);
    let (_, end) = active_time(fault)?;
    let start = fault.injected.as_ref()?.issued.as_secs_f64();
    let parts = [("injection", &fault.injected), ("heal", &fault.healed)]
        .into_iter()
        .filter_map(|(name, change)| change_bar(axis, name, change.as_ref()?))
        .collect();
    Some(Bar { parts, ..Bar::new(axis, (start, end), "fault", &text) })
}

/// The time in which an injection or a heal was under way. `None`: it is too short to see.
fn change_bar(axis: &Axis, name: &str, change: &Change) -> Option<Bar> {
    let time = (change.issued.as_secs_f64(), change.effective.as_secs_f64());
    let bar = Bar::new(axis, time, "under-way", &format!("{name} under way"));
    (bar.width >= CHANGE_WIDTH_MIN).then_some(bar)
}

/// A bar for each case of a program, or else one for the whole program. `None`: it has not run.
fn test_lane(axis: &Axis, program: &TestProgram) -> Option<Lane> {
    if program.runs == 0 {
        return None;
    }
    let bar = |[from, to]: [Time; 2], has_passed: bool, text: &str| {
        let kind = if has_passed { "up" } else { "down" };
        Bar::new(axis, (from.as_secs_f64(), to.as_secs_f64()), kind, text)
    };
    let mut bars = vec![];
    for case in &program.cases {
        bars.extend(
            case.time.map(|time| bar(time, case.result == SuiteResult::Passed, &case.name)),
        );
    }
    bars.sort_by(|a, b| a.left.total_cmp(&b.left));
    if bars.is_empty() && program.to > program.from {
        let has_passed = program.outcome == TestOutcome::Exited(0);
        bars.push(bar([program.from, program.to], has_passed, &test_programs::describe(program)));
    }
    Some(Lane::new(program.label(), bars))
}

/// The outages in percent of the axis.
fn outages(axis: &Axis, page: Page, record: &Record) -> Vec<(f64, f64)> {
    let by_default_rule =
        || key_figures::recoveries(record, &key_figures::recovery_rule(&[])).outages;
    let all = page.report.outages.clone().unwrap_or_else(by_default_rule);
    let bands = all.iter().map(|outage| {
        let from = axis.position(outage.start_s[1]);
        (from, axis.position(outage.end_s[1]).max(from + OUTAGE_WIDTH_MIN))
    });
    bands.collect()
}

fn merged(mut all: Vec<(f64, f64)>) -> Vec<(f64, f64)> {
    all.sort_by(|a, b| a.0.total_cmp(&b.0));
    all.dedup_by(|next, last| {
        let overlaps = next.0 <= last.1;
        last.1 = if overlaps { last.1.max(next.1) } else { last.1 };
        overlaps
    });
    all
}

fn recovery_bar(axis: &Axis, time: &RecoveryTime) -> Bar {
    let length = Metric::Recovery.format(time.figure.value);
    let since = if time.since == Since::Heal { "the heal of fault" } else { "fault" };
    let over = if time.figure.at_least { "over " } else { "" };
    let share = time.served_percent.map(|share| format!(", {share}% served")).unwrap_or_default();
    let parts = time.outages.map(|count| format!(" in {count} outages")).unwrap_or_default();
    let text = format!("{over}{length}{parts} after {since} {}{share}", time.fault);
    Bar::new(axis, (time.from_s, time.period().1.as_secs_f64()), "recovery", &text)
}

fn problems(axis: &Axis, page: Page, record: &Record) -> Vec<Bar> {
    let failed = page.report.cases.iter().filter(|case| case.status == Status::Fail);
    let failed = failed.filter(|case| page.report.failed_case_of(case).is_none());
    let failed = failed.filter_map(|case| {
        let time = summary::time_of(case, page.report, record)?;
        Some(Bar::new(axis, time, "problem", &format!("{} failed", case.name)))
    });
    let end = axis.end() - axis.step / 2.0;
    let aborted =
        page.report.aborted.iter().map(|why| format!("ended early: {}", first_clause(why).0));
    let aborted = aborted.map(|text| Bar::new(axis, (end, end), "problem", &text));
    failed.chain(aborted).collect()
}
