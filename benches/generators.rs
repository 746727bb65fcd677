//! Measures what one runner can take from its generators. This process is the generator, and its clients answer at
//! once, so the runner gets nothing but batches. `cargo bench --bench generators` prints the runner's processor time
//! for an operation, and its memory at the end.
#![allow(clippy::print_stdout)]

use std::error::Error;
use std::fs;
use std::net::TcpListener;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use firedrill::inventory::NodeId;
use firedrill::workload::client::{Client, ClientError, Driver};
use firedrill::workload::remote;
use firedrill_core::wait::ReadyWait;
use firedrill_record::history::{Call, Outcome, Process, Reply};
use futures::future::BoxFuture;

const SECONDS: u32 = 12;
/// The unit of the times in `/proc`, in microseconds.
const TICK: f64 = 10_000.0;
static OPERATIONS: AtomicU64 = AtomicU64::new(0);

#[derive(Debug)]
struct Instant;

impl Client for Instant {
    fn invoke<'a>(&'a mut self, _: &'a Call) -> BoxFuture<'a, Outcome> {
        OPERATIONS.fetch_add(1, Ordering::Relaxed);
        Box::pin(async { Outcome::Ok(Reply::Done) })
    }
    fn node(&self, _: &Call) -> Option<NodeId> {
        None
    }
}

impl Driver for Instant {
    fn client(&self, _: Process) -> Result<Box<dyn Client>, ClientError> {
        Ok(Box::new(Instant))
    }

    fn prepare(&self, _: ReadyWait) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async { Ok(()) })
    }
}

/// The processor time of a process in microseconds, and its highest use of memory in bytes.
fn usage(pid: u32) -> Option<(f64, f64)> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let ticks = stat.rsplit(") ").next()?.split(' ').skip(11).take(2).flat_map(str::parse::<f64>);
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let peak = status.split_once("VmHWM:")?.1.split_whitespace().next()?.parse::<f64>().ok()?;
    Some((ticks.sum::<f64>() * TICK, peak * 1024.0))
}

fn measure(rate: u32) -> Result<(), Box<dyn Error>> {
    let folder = tempfile::tempdir()?;
    let runtime = tokio::runtime::Runtime::new()?;
    let scenario = format!(
        "name: batches\nduration: {SECONDS}s\n\
         checks: [{{availability: {{at_least: 99%}}}}, {{latency: {{p99: 1s}}}}]\n\
         target: {{local: {{nodes: {{idle: dc1}}, command: [python3, -m, http.server, -b, \
         '{{listen.client.host}}', '{{listen.client.port}}']}}}}\n\
         workload: {{model: requests, rate: {rate}/s, workers: 500, client: http}}\n"
    );
    fs::write(folder.path().join("s.yaml"), scenario)?;
    let address = TcpListener::bind("127.0.0.1:0")?.local_addr()?.to_string();
    let mut command = Command::new(firedrill_testkit::binary());
    command.args([
        "run",
        "-q",
        "--yes",
        "s.yaml",
        "--await-generators",
        "1",
        "--generator-address",
        &address,
    ]);
    command.env("FIREDRILL_GENERATOR_TOKEN", "bench").current_dir(&folder).stdout(Stdio::null());
    let mut runner = command.spawn()?;
    OPERATIONS.store(0, Ordering::Relaxed);
    runtime.spawn(async move {
        remote::serve(&address, "bench", "0", &|_, _| Ok(Arc::new(Instant))).await
    });
    let mut samples = vec![];
    while runner.try_wait()?.is_none() {
        let operations = OPERATIONS.load(Ordering::Relaxed) as f64;
        samples.extend(usage(runner.id()).map(|(time, peak)| (operations, time, peak)));
        std::thread::sleep(Duration::from_millis(20));
    }
    let (all, _, peak) = *samples.last().ok_or("the runner did not start")?;
    let at = |share: f64| samples[samples.partition_point(|sample| sample.0 < share * all)];
    let (from, to) = (at(0.1), at(0.9));
    println!(
        "{:.0} operations/s: {:.1} us of the runner for each; {:.0} MB during the load, and {:.0} MB \
         to judge {all} of them",
        all / f64::from(SECONDS),
        (to.1 - from.1) / (to.0 - from.0),
        to.2 / 1e6,
        peak / 1e6
    );
    Ok(())
}

fn main() -> Result<(), Box<dyn Error>> {
    [10_000, 50_000, 100_000].into_iter().try_for_each(measure)
}
