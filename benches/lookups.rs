//! Measures a drill whose writes are read by id, with 10,000 and with 100,000 writes: the time of the final lookups,
//! the size of the record, and the memory. `cargo bench --bench lookups` prints them.
#![allow(clippy::print_stdout)]

use std::error::Error;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Path as Id, State};
use axum::routing::{get, post};
use firedrill_record::history::run::find_history;
use firedrill_record::history::{Record, Stage};
use parking_lot::Mutex;

/// Three of four operations are writes.
const RATE: u32 = 2_000;

type Result<T> = std::result::Result<T, Box<dyn Error>>;
type Notes = State<Arc<Mutex<Vec<String>>>>;

async fn create(State(notes): Notes, text: String) -> String {
    let mut notes = notes.lock();
    notes.push(text);
    (notes.len() - 1).to_string()
}

async fn read(State(notes): Notes, Id(id): Id<usize>) -> String {
    notes.lock().get(id).cloned().unwrap_or_default()
}

/// Runs the drill, and returns the most memory that it had, in kB.
fn drill(folder: &Path) -> Result<u64> {
    let mut command = Command::new(firedrill_testkit::binary());
    command.args(["run", "s.yaml", "--yes", "-q"]).current_dir(folder);
    let mut child = command.stdout(Stdio::null()).spawn()?;
    let mut peak = 0;
    while child.try_wait()?.is_none() {
        let status = fs::read_to_string(format!("/proc/{}/status", child.id()))?;
        let size = status.split_once("VmHWM:").and_then(|(_, rest)| rest.split_whitespace().next());
        peak = size.and_then(|size| size.parse().ok()).unwrap_or(peak);
        std::thread::sleep(Duration::from_millis(10));
    }
    Ok(peak)
}

fn main() -> Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0"))?;
    let address = listener.local_addr()?;
    let routes = axum::Router::new().route("/", post(create)).route("/{id}", get(read));
    runtime.spawn(axum::serve(listener, routes.with_state(Arc::default())).into_future());
    for writes in [10_000, 100_000] {
        let folder = tempfile::tempdir()?;
        let scenario = format!(
            "name: lookups\nduration: {}ms\nchecks: [lost-writes]\ntarget: {{external: {{}}}}\n\
             workload: {{model: set, rate: {RATE}/s, workers: 100, client: {{http: {{\
             url: 'http://{address}', connections: keep, operations: {{\
             insert: {{post: /, body: '{{value}}', capture: {{note: body}}}}, \
             lookup: {{get: '/{{note}}', value: body}}}}}}}}}}\n",
            writes * 4_000 / (3 * RATE)
        );
        fs::write(folder.path().join("s.yaml"), scenario)?;
        let memory = drill(folder.path())?;
        let mut runs = fs::read_dir(folder.path().join("reports"))?.flatten();
        let history = runs.find_map(|run| find_history(&run.path())).ok_or("no record")?;
        let operations = Record::read(&history)?.operations;
        let lookups: Vec<_> = operations.iter().filter(|o| o.stage == Stage::Final).collect();
        let (first, last) = lookups.first().zip(lookups.last()).ok_or("no lookups")?;
        println!(
            "{} final lookups: {:.1} s; record {} kB; memory {} MB",
            lookups.len(),
            last.invoked.since(first.invoked).as_secs_f64(),
            fs::metadata(history)?.len() / 1000,
            memory / 1000
        );
    }
    Ok(())
}
