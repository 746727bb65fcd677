//! Measures the page of a run with a million operations, and the history of 5,000 runs. `cargo bench --bench report`
//! prints the median of five times for each. `FIREDRILL_BENCH_BINARY` names another build to measure.
#![allow(clippy::print_stdout)]

use std::error::Error;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Instant;

use firedrill::history::run::{Run, find_history};
use firedrill::history::{Operation, Stage, Time, file};

const OPERATIONS: u64 = 1_000_000;
const RUNS: u32 = 5_000;
/// A released run with a fault and a failed check.
const SOURCE: &str = "tests/fixtures/released/6c111c4/runs/released-http-outage";

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// Prints the median time of a command. `stale` is removed before each time.
fn measure(what: &str, folder: &Path, arguments: &str, stale: &str) -> Result<()> {
    let binary = std::env::var("FIREDRILL_BENCH_BINARY");
    let mut command = Command::new(binary.as_deref().unwrap_or(env!("CARGO_BIN_EXE_firedrill")));
    command.args(arguments.split(' ')).current_dir(folder).stdout(Stdio::null());
    let mut seconds = vec![];
    for _ in 0..5 {
        let _ = fs::remove_file(folder.join(stale));
        let started_at = Instant::now();
        command.status()?.success().then_some(()).ok_or("firedrill failed")?;
        seconds.push(started_at.elapsed().as_secs_f64());
    }
    seconds.sort_by(f64::total_cmp);
    println!("{what}: {:.2} s", seconds[2]);
    Ok(())
}

fn copy(from: &Path, to: &Path, more: &[&str]) -> Result<()> {
    fs::create_dir_all(to)?;
    for name in ["scenario.yaml", "plan.json", "overrides.json"].iter().chain(more) {
        fs::copy(from.join(name), to.join(name))?;
    }
    Ok(())
}

fn main() -> Result<()> {
    let (folder, source) =
        (tempfile::tempdir()?, Path::new(env!("CARGO_MANIFEST_DIR")).join(SOURCE));
    let (folder, large) = (folder.path(), folder.path().join("large"));
    let mut record = Run::read(&find_history(&source).ok_or("no history")?)?.record;
    let load: Vec<Operation> =
        record.operations.drain(..).filter(|o| o.stage == Stage::Load).collect();
    // Each operation is repeated with small shifts, so the outage stays where it is.
    let operation = |id: u64| {
        let original = &load[(id * load.len() as u64 / OPERATIONS) as usize];
        let shift = |time: Time| Time(time.0 + id);
        let (intended, invoked) = (shift(original.intended), shift(original.invoked));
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
