//! Measures the page of a run with a million operations, that of a run with large logs, and the history of 5,000 runs.
//! `cargo bench --bench report` prints the median of five times for each.
#![allow(clippy::print_stdout)]

use std::error::Error;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use firedrill::inventory::{Inventory, Node};
use firedrill_record::history::run::find_history;
use firedrill_record::history::{Operation, Record, Stage, Time, file};

const OPERATIONS: u64 = 1_000_000;
const RUNS: u32 = 5_000;
/// A released run with a fault and a failed check.
const SOURCE: &str = "tests/fixtures/released/6c111c4/runs/released-http-outage";

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// Prints the median time of a command, and its highest memory. `stale` is removed before each time.
fn measure(what: &str, folder: &Path, arguments: &str, stale: &str) -> Result<()> {
    let mut command = Command::new(firedrill_testkit::binary());
    command.args(arguments.split(' ')).current_dir(folder).stdout(Stdio::null());
    let mut seconds = vec![];
    let mut kilobytes = 0_u64;
    for _ in 0..5 {
        let _ = fs::remove_file(folder.join(stale));
        let started_at = Instant::now();
        let mut child = command.spawn()?;
        let status = loop {
            let text = fs::read_to_string(format!("/proc/{}/status", child.id()))?;
            let peak = text.lines().find_map(|line| {
                line.strip_prefix("VmHWM:")?.split_whitespace().next()?.parse().ok()
            });
            kilobytes = peak.unwrap_or(0).max(kilobytes);
            match child.try_wait()? {
                Some(status) => break status,
                None => std::thread::sleep(Duration::from_millis(2)),
            }
        };
        status.success().then_some(()).ok_or("firedrill failed")?;
        seconds.push(started_at.elapsed().as_secs_f64());
    }
    seconds.sort_by(f64::total_cmp);
    println!("{what}: {:.2} s, {} MB of memory", seconds[2], kilobytes / 1_000);
    Ok(())
}

fn copy(from: &Path, to: &Path, more: &[&str]) -> Result<()> {
    fs::create_dir_all(to)?;
    for name in ["scenario.yaml", "plan.json", "overrides.json"].iter().chain(more) {
        fs::copy(from.join(name), to.join(name))?;
    }
    Ok(())
}

/// Measures the page of a run of ten containers, each with a log of this size.
fn logs(folder: &Path, source: &Path, mut record: Record, megabytes: usize) -> Result<()> {
    let run = folder.join("logs");
    copy(source, &run, &[])?;
    fs::create_dir_all(run.join("nodes"))?;
    let node = |n| Node {
        id: format!("n{n}").as_str().into(),
        zone: "dc1".into(),
        endpoints: Default::default(),
    };
    record.header.inventory = Inventory::new((0..10).map(node).collect());
    record.header.target = "docker".into();
    file::write_lines(&record, &mut fs::File::create(run.join("history.jsonl"))?)?;
    let began = record.header.began.parse::<jiff::Timestamp>()?;
    let length = record.end.ok_or("no end")?.at.0;
    let lines = megabytes as u64 * 1_000_000 / 125;
    let mut text = String::new();
    for n in 0..lines {
        let at = began + Duration::from_nanos(length / lines * n);
        text += &match n % 1_000 {
            0 if n > lines / 2 => format!(
                "{at} java.io.IOException: no connection {n}\n{at} \tat Pool.take(Pool.java:1)\n"
            ),
            ..500 => format!(
                "{at} 10.0.0.1 - - [31/Dec/2026:07:00:00 +0000] \"POST /rooms/{n:09}/messages HTTP/1.1\" 201 17 \"-\"\n"
            ),
            _ => format!(
                "{at} {{\"level\":\"info\",\"msg\":\"message stored\",\"room\":{n:9},\"request\":\"{n:016x}\",\"ms\":3}}\n"
            ),
        };
    }
    (0..10).try_for_each(|n| fs::write(run.join(format!("nodes/n{n}.log")), &text))?;
    let what = format!("page with ten logs of {} MB", (text.len() + 500_000) / 1_000_000);
    measure(&what, folder, "report logs", "logs/report.html")?;
    println!("size of the page: {} KB", fs::metadata(run.join("report.html"))?.len() / 1_000);
    Ok(())
}

fn main() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join(SOURCE);
    let (folder, large) = (folder.path(), folder.path().join("large"));
    let mut record = Record::read(&find_history(&source).ok_or("no history")?)?;
    [5, 50]
        .into_iter()
        .try_for_each(|megabytes| logs(folder, &source, record.clone(), megabytes))?;
    let load: Vec<Operation> =
        record.operations.drain(..).filter(|o| o.stage == Stage::Load).collect();
    // Each operation is repeated with small shifts, so the outage stays where it is.
    let operation = |id: u64| {
        let original = &load[(id * load.len() as u64 / OPERATIONS) as usize];
        let shift = |time: Time| Time(time.0 + id);
        let intended = shift(original.intended);
        let invoked = shift(original.invoked);
        Operation {
            id,
            process: id as u32,
            intended,
            invoked,
            returned: original.returned.map(shift),
            ..original.clone()
        }
    };
    record.operations = (0..OPERATIONS).map(operation).collect();
    copy(&source, &large, &[])?;
    file::write_lines(&record, &mut fs::File::create(large.join("history.jsonl"))?)?;
    file::compress(&large.join("history.jsonl"))?;
    measure(
        "page of a million operations, judged first",
        folder,
        "report large",
        "large/report.json",
    )?;
    measure("the same with its result", folder, "report large", "large/report.html")?;
    println!("size of the page: {} KB", fs::metadata(large.join("report.html"))?.len() / 1_000);
    for run in 0..RUNS {
        copy(&large, &folder.join(format!("reports/run-{run}")), &["report.json"])?;
    }
    measure(
        "history of 5,000 runs, without an index",
        folder,
        "history --last 5000",
        "reports/.history-index.json",
    )?;
    measure("the same with it", folder, "history --last 5000", "none")
}
