//! Subcommands that run in the pod of `firedrill run --in-cluster`: one runs the drill as a child process and keeps
//! its records until they are copied; the others fetch the records, pass heartbeats on, stop the drill, or heal after
//! it.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::io::{Read, Write};
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use tokio::process::Command;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{sleep, timeout};

use super::heal;
use crate::cli::args::internal::InPod;
use crate::cli::exit::Exit;
use crate::cli::{CliError, terminal};
use firedrill_core::runtime::Runtime;
use firedrill_core::secret::files;
use firedrill_kubernetes::{JOB_RETENTION, MONITOR_LEASE, is_api_server_up};
use firedrill_runner::journal;

/// The folder for the drill's records.
pub const WORK: &str = "/record";
/// The file with the drill's standard output.
pub const STDOUT: &str = ".stdout";
/// The reports in the pod, if requested.
pub const JUNIT: &str = "/record/.junit.xml";
pub const JSON: &str = "/record/.report.json";
/// The file that marks the records as copied.
const FETCHED: &str = ".fetched";
/// The last line of the output, followed by the exit code.
pub const LAST_LINE: &str = "firedrill in-pod: ended with ";
/// How often to check for [`FETCHED`].
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How long the cleanup container tries to heal. The pod's grace period is one minute.
const CLEANUP_LIMIT: Duration = Duration::from_secs(45);
/// Pause between two attempts to heal.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// PID of the pod's first process.
const FIRST: i32 = 1;
/// How long the drill waits for its first heartbeat.
const FIRST_HEARTBEAT: Duration = Duration::from_secs(60);
/// How long to wait for a heartbeat before asking whether the API server is up.
const HEARTBEAT: Duration = Duration::from_secs(2);

pub fn run(command: InPod) -> Result<Exit, CliError> {
    match command {
        InPod::Drill(passed) => in_pod(passed.args),
        InPod::Fetch { done, run } => fetch(done, run.unwrap_or_default().as_ref()),
        InPod::Wait => wait_for_termination().map(|()| Exit::Pass),
        InPod::Stop => signal_first(Signal::TERM).map(|()| Exit::Pass),
        InPod::Heartbeat => forward_heartbeats(),
        InPod::CleanupSidecar => clean_up(),
    }
}

/// Runs firedrill with these arguments, and waits until its records are copied. Forwards SIGTERM to it, and also
/// sends one if the heartbeats end.
fn in_pod(args: Vec<OsString>) -> Result<Exit, CliError> {
    let runtime = Runtime::current_thread()?;
    let code = runtime.block_on(drill(args))?;
    // [`Exit`] has no code for a drill that a signal ended.
    std::process::exit(code)
}

async fn drill(args: Vec<OsString>) -> Result<i32, CliError> {
    let work = Path::new(WORK);
    let failed = |e: std::io::Error| CliError::of("the drill in the pod", e);
    let out = files::create(&work.join(STDOUT)).map_err(failed)?;
    let mut terminate = signal(SignalKind::terminate()).map_err(failed)?;
    let mut heartbeats = signal(SignalKind::user_defined1()).map_err(failed)?;
    let lease = std::env::var(MONITOR_LEASE).ok().and_then(|seconds| seconds.parse().ok());
    let lease = lease.map(Duration::from_secs);
    if lease.is_some() {
        tokio::select! {
            _ = heartbeats.recv() => {}
            _ = terminate.recv() => return Ok(Exit::Inconclusive.code().into()),
            () = sleep(FIRST_HEARTBEAT) => {
                return Err(CliError::NoHeartbeat);
            }
        }
    }
    let heartbeat = async || heartbeats.recv().await.unwrap_or_default();
    let abandoned = silence(lease.unwrap_or_default(), heartbeat, is_api_server_up);
    let mut abandoned = std::pin::pin!(abandoned);
    let mut is_monitored = lease.is_some();
    let mut child = Command::new(crate::cli::current_binary())
        .args(args)
        .stdin(Stdio::null())
        .stdout(out)
        .spawn()
        .map_err(failed)?;
    let ended = loop {
        tokio::select! {
            ended = child.wait() => break ended.map_err(failed)?,
            Some(()) = terminate.recv() => {}
            () = &mut abandoned, if is_monitored => {
                terminal::say("lost contact with `run --in-cluster`: stopping the drill");
            }
        }
        is_monitored = false; // a second signal would interrupt the heal
        let pid = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
        // Fails if the child has already exited.
        let _ = pid.map(|pid| kill_process(pid, Signal::TERM));
    };
    let code = ended.code().unwrap_or_else(|| 128 + ended.signal().unwrap_or_default());
    terminal::say(&format!("{LAST_LINE}{code}"));
    let fetched = async {
        while !work.join(FETCHED).exists() {
            sleep(POLL_INTERVAL).await;
        }
    };
    tokio::select! {
        () = fetched => {}
        () = sleep(JOB_RETENTION) => {}
    }
    Ok(code)
}

/// Returns after `lease` without a heartbeat. The time starts again while the API server is down, because the user's
/// command cannot send any then.
async fn silence(
    lease: Duration,
    mut heartbeat: impl AsyncFnMut(),
    mut is_api_server_up: impl AsyncFnMut() -> bool,
) {
    let mut last = tokio::time::Instant::now();
    while last.elapsed() < lease {
        if timeout(HEARTBEAT, heartbeat()).await.is_ok() || !is_api_server_up().await {
            last = tokio::time::Instant::now();
        }
    }
}

/// Signals the pod's first process. SIGTERM asks the drill to end, as Ctrl-C does; SIGUSR1 is a heartbeat.
fn signal_first(signal: Signal) -> Result<(), CliError> {
    match Pid::from_raw(FIRST).map(|first| kill_process(first, signal)) {
        Some(Ok(())) => Ok(()),
        other => Err(CliError::of("cannot signal the drill", format!("{other:?}"))),
    }
}

/// Passes on a heartbeat for each byte of the input, and answers it, until the stream ends.
fn forward_heartbeats() -> Result<Exit, CliError> {
    let mut input = std::io::stdin();
    let mut output = std::io::stdout();
    let mut byte = [0];
    while input.read_exact(&mut byte).is_ok() {
        signal_first(Signal::USR1)?;
        if output.write_all(&byte).and_then(|()| output.flush()).is_err() {
            break;
        }
    }
    Ok(Exit::Pass)
}

fn wait_for_termination() -> Result<(), CliError> {
    Runtime::current_thread()?.block_on(async {
        signal(SignalKind::terminate()).map_err(CliError::Signals)?.recv().await;
        Ok(())
    })
}

/// Runs in its own container. Waits for SIGTERM, which the cluster sends after the drill's container has ended, and
/// then heals what the drill left behind. Retries until [`CLEANUP_LIMIT`] has passed.
fn clean_up() -> Result<Exit, CliError> {
    wait_for_termination()?;
    let started_at = Instant::now();
    let mut healed = BTreeSet::new();
    loop {
        let mut exit = Exit::Pass;
        for folder in heal::runs(Path::new(WORK))?.unwrap_or_default() {
            // Other pods may store their runs in the same volume. `is_over` is set because the drill's container has
            // ended, which `heal_one` cannot detect from this container.
            if journal::find(&folder).is_ok_and(|found| found.is_of_this_host()) {
                let consent = heal::Consent { is_over: true, ..Default::default() };
                let result = heal::heal_one(&folder, consent)?;
                exit = exit.max(result.unwrap_or(Exit::Pass));
                healed.extend(result.map(|_| folder));
            }
        }
        if exit == Exit::Pass || started_at.elapsed() >= CLEANUP_LIMIT {
            heal::write_reports(&healed, "the cleanup container");
            return Ok(exit);
        }
        std::thread::sleep(RETRY_INTERVAL);
    }
}

/// Writes an archive of the drill's records to standard output. `done`: marks the records as copied instead.
/// `run`: the only run to copy, or empty.
fn fetch(done: bool, run: &Path) -> Result<Exit, CliError> {
    let failed = |e: std::io::Error| CliError::of("the record", e);
    let work = Path::new(WORK);
    if done {
        fs::write(work.join(FETCHED), "").map_err(failed)?;
        return Ok(Exit::Pass);
    }
    let mut archive = tar::Builder::new(std::io::stdout().lock());
    archive.follow_symlinks(false);
    for entry in fs::read_dir(work.join(run)).map_err(failed)? {
        let entry = entry.map_err(failed)?;
        let name = entry.file_name();
        let appended = if entry.file_type().map_err(failed)?.is_dir() {
            archive.append_dir_all(&name, entry.path())
        } else {
            archive.append_path_with_name(entry.path(), &name)
        };
        appended.map_err(failed)?;
    }
    let mut out = archive.into_inner().map_err(failed)?;
    out.flush().map_err(failed)?;
    Ok(Exit::Pass)
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    /// After how many seconds the drill is stopped, if the heartbeats end after 20 s and the API server is down in this
    /// period.
    async fn stopped_after(down: std::ops::Range<u64>) -> u64 {
        let started_at = Instant::now();
        let heartbeat = async || {
            if started_at.elapsed().as_secs() < 20 {
                sleep(Duration::from_secs(1)).await
            } else {
                std::future::pending().await
            }
        };
        let is_up = async || !down.contains(&started_at.elapsed().as_secs());
        silence(Duration::from_secs(10), heartbeat, is_up).await;
        started_at.elapsed().as_secs()
    }

    #[tokio::test(start_paused = true)]
    async fn drill_stops_a_lease_after_the_last_heartbeat_that_could_arrive() {
        assert_eq!(stopped_after(0..0).await, 30);
        assert_eq!(stopped_after(20..51).await, 60);
    }
}
