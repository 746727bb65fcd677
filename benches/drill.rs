//! Measures how closely a drill follows its plan, and the time it takes before and after the load. Runs real drills of
//! five local nodes with the firedrill binary, and reads the results from their histories. `cargo bench --bench drill`
//! prints lateness in microseconds, setup and teardown in milliseconds.
#![allow(clippy::print_stdout)]

use std::error::Error;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use firedrill_record::history::{NodeEventKind, Record, Time, file};

const DRILLS: usize = 3;
/// The number of faults in a drill, and the time between their starts.
const FAULTS: u64 = 60;
const INTERVAL: Duration = Duration::from_millis(200);

/// Five nodes, a steady-state phase, and many short faults in a row.
fn scenario() -> String {
    let mut text = String::from(
        "name: bench\n\
         target: {local: {zones: {dc1: 2, dc2: 2, dc3: 1}}}\n\
         workload: {client: store, model: register, rate: 100/s}\n\
         checks: [lost-writes]\n\
         faults:\n",
    );
    for i in 0..FAULTS {
        let at = 4000 + INTERVAL.as_millis() as u64 * i;
        let node = i % 5 + 1;
        let fault = format!("latency: {{nodes: n{node}, latency: 2ms}}");
        text += &format!("  - {{at: {at}ms, for: 100ms, inject: {{{fault}}}}}\n");
    }
    text
}

/// Runs one drill and reads its history.
fn drill(folder: &Path) -> Result<Record, Box<dyn Error>> {
    let file = folder.join("bench.yaml");
    let report = folder.join("report.json");
    std::fs::write(&file, scenario())?;
    let mut run = Command::new(firedrill_testkit::binary());
    run.arg("run").arg(&file).args(["--quiet", "--seed", "1"]);
    run.arg("--out").arg(folder.join("runs")).arg("--json").arg(&report);
    // The verdict on the system does not matter here, as long as there is one.
    let output = run.output()?;
    let bytes = std::fs::read(&report)
        .map_err(|e| format!("{e}: {}", String::from_utf8_lossy(&output.stderr)))?;
    let report: serde_json::Value = serde_json::from_slice(&bytes)?;
    let history = report["runs"][0]["attachment"].as_str().ok_or("the report names no record")?;
    let record = file::read(Path::new(history))?;
    match record.end.as_ref().and_then(|end| end.aborted.clone()) {
        Some(reason) => Err(format!("the drill ended early: {reason}").into()),
        None => Ok(record),
    }
}

/// How much later than planned each change started. Injections are compared with the plan, heals with the time when
/// the injection took effect plus the duration of the fault.
fn lateness(record: &Record) -> (Vec<Duration>, Vec<Duration>) {
    let started_at = record.load.map_or(Time(0), |load| load.began);
    let injected = record.faults.iter().filter_map(|f| {
        let change = f.injected.as_ref()?;
        Some(change.issued.since(started_at + f.planned_at))
    });
    let healed = record.faults.iter().filter_map(|f| {
        let injected = f.injected.as_ref()?;
        let healed = f.healed.as_ref()?;
        Some(healed.issued.since(injected.effective + f.planned_for))
    });
    (injected.collect(), healed.collect())
}

/// The time from the start of the drill until the last node is ready.
fn set_up(record: &Record) -> Duration {
    let ready = record.nodes.iter().filter(|n| n.kind == NodeEventKind::Ready);
    ready.map(|n| n.at.since(Time(0))).max().unwrap_or_default()
}

/// The time from the last answer of the final reads to the end of the drill.
fn tear_down(record: &Record) -> Option<Duration> {
    let answered = record.operations.iter().filter_map(|o| o.returned).max()?;
    Some(record.end.as_ref()?.at.since(answered))
}

fn percentile(sorted: &[Duration], percent: usize) -> Duration {
    sorted
        .get((sorted.len() * percent).div_ceil(100).saturating_sub(1))
        .copied()
        .unwrap_or_default()
}

fn print_lateness(what: &str, mut late: Vec<Duration>) {
    late.sort();
    let median = percentile(&late, 50).as_micros();
    let p99 = percentile(&late, 99).as_micros();
    println!("{what}, late by: median {median} us, p99 {p99} us ({} of them)", late.len());
}

fn print_durations(what: &str, mut took: Vec<Duration>) {
    took.sort();
    let median = percentile(&took, 50).as_secs_f64() * 1e3;
    println!("{what} of five nodes: median {median:.1} ms ({} drills)", took.len());
}

fn main() -> Result<(), Box<dyn Error>> {
    let mut injections = vec![];
    let mut heals = vec![];
    let mut ups = vec![];
    let mut downs = vec![];
    for _ in 0..DRILLS {
        let folder = tempfile::tempdir()?;
        let record = drill(folder.path())?;
        let (injected, healed) = lateness(&record);
        injections.extend(injected);
        heals.extend(healed);
        ups.push(set_up(&record));
        downs.extend(tear_down(&record));
    }
    print_lateness("injections", injections);
    print_lateness("heals", heals);
    print_durations("set-up", ups);
    print_durations("tear-down", downs);
    Ok(())
}
