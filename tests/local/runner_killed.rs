//! Kills the runner with SIGKILL at random times during a drill. Soon after, none of its processes, ports and
//! temporary folders may remain.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use firedrill_testkit::parallel::map_parallel;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

const CONCURRENCY: usize = 3;
/// Longer than the nodes take to start and the watchdog takes to heal, even on a busy machine.
const WAIT_TIMEOUT: Duration = Duration::from_secs(40);

/// A short drill with many different states in which the runner can be killed: setup, starting nodes, a killed node, a
/// paused node, a cut link, a custom fault, final reads, stopping nodes, teardown.
const SCENARIO: &str = r#"
name: killed-runner
target:
  local: {zones: {dc1: 1, dc2: 1, dc3: 1}}
workload: {client: store, model: register, workers: 5, rate: 100/s, keys: 5, timeout: 500ms}
steady_state: {window: 500ms}
faults:
  - {at: 1s, for: 1500ms, inject: {kill: {nodes: one}}}
  - {at: 1200ms, for: 1500ms, inject: {pause: {nodes: [n1]}}}
  - {at: 1400ms, for: 2s, inject: {partition: {isolate: leader}}}
  - at: 1s
    for: 3s
    inject:
      command:
        inject: [sh, -c, 'touch "$TMPDIR/own-fault"']
        prove: [sh, -c, 'test -e "$TMPDIR/own-fault"']
        heal: [sh, -c, 'rm -f "$TMPDIR/own-fault"']
checks: [linearizable]
duration: 5s
setup: [{run: [sh, -c, 'exec touch "$TMPDIR/set-up"']}, {run: [sleep, '0.5']}]
teardown: [{run: [sh, -c, 'sleep 0.2; rm -f "$TMPDIR/set-up"']}]
"#;

/// Every process that has `folder` as its TMPDIR: the runner and everything that it started, whatever the parent is.
fn processes(folder: &Path) -> Vec<String> {
    let mark = format!("TMPDIR={}", folder.display());
    let mut found = vec![];
    for entry in fs::read_dir("/proc").unwrap().flatten() {
        let Ok(environment) = fs::read(entry.path().join("environ")) else { continue };
        let carries = environment.split(|b| *b == 0).any(|e| e == mark.as_bytes());
        let state = fs::read_to_string(entry.path().join("stat")).unwrap_or_default();
        let dead = state.rsplit_once(") ").is_none_or(|(_, rest)| rest.starts_with(['Z', 'X']));
        if carries && !dead {
            let command = fs::read(entry.path().join("cmdline")).unwrap_or_default();
            let command = String::from_utf8_lossy(&command).replace('\0', " ");
            found.push(format!("{} {command}", entry.file_name().to_string_lossy()));
        }
    }
    found
}

fn left(folder: &Path) -> Vec<String> {
    let mut left = processes(folder);
    let files = fs::read_dir(folder).unwrap().flatten();
    left.extend(files.map(|f| f.path().display().to_string()));
    left
}

fn nodes(left: &[String]) -> usize {
    left.iter().filter(|command| command.contains(" store --name ")).count()
}

/// Kills the runner after `delay`, which starts with the runner or, with `from_nodes`, when it has nodes. Returns the
/// processes and files directly before the kill, and those that remain.
fn kill_after(delay: Duration, from_nodes: bool) -> (Vec<String>, Vec<String>) {
    let home = tempfile::tempdir().unwrap();
    let temporary = home.path().join("tmp");
    let out = home.path().join("reports");
    fs::create_dir_all(&temporary).unwrap();
    let scenario = home.path().join("killed-runner.yaml");
    fs::write(&scenario, SCENARIO).unwrap();
    let mut runner = Command::new(env!("CARGO_BIN_EXE_firedrill"))
        .args(["run", "--quiet", "--out"])
        .arg(&out)
        .arg(&scenario)
        .env("TMPDIR", &temporary)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let started = Instant::now();
    while from_nodes && nodes(&left(&temporary)) == 0 {
        assert!(started.elapsed() < WAIT_TIMEOUT, "no nodes: {:?}", left(&temporary));
        thread::sleep(Duration::from_millis(5));
    }
    thread::sleep(delay);
    let before = left(&temporary);
    runner.kill().unwrap();
    runner.wait().unwrap();
    let killed = Instant::now();
    loop {
        let left = left(&temporary);
        if left.is_empty() || killed.elapsed() > WAIT_TIMEOUT {
            return (before, left);
        }
        thread::sleep(Duration::from_millis(20));
    }
}

fn assert_kills_leave_nothing(kills: usize) {
    let mut rng = ChaCha8Rng::seed_from_u64(30);
    // Half of the kills happen during the load, so that there is something to clean up even on a slow machine. The
    // others happen at any time, including setup and teardown.
    let times: Vec<(Duration, bool)> = (0..kills)
        .map(|i| (i % 2 == 0, if i % 2 == 0 { 0..4_500 } else { 50..8_500 }))
        .map(|(from_nodes, ms)| (Duration::from_millis(rng.random_range(ms)), from_nodes))
        .collect();
    let had_nodes = map_parallel(CONCURRENCY, &times, |(delay, from_nodes)| {
        let (before, left) = kill_after(*delay, *from_nodes);
        assert!(left.is_empty(), "killed after {delay:?}, left: {left:#?}; before: {before:#?}");
        nodes(&before) > 0
    });
    let alive = had_nodes.into_iter().filter(|had_nodes| *had_nodes).count();
    assert!(alive >= kills / 2, "only {alive} of {kills} kills met a drill with nodes");
}

#[test]
fn killed_runner_leaves_no_process_port_or_folder() {
    assert_kills_leave_nothing(6);
}

mod long {
    use super::*;

    #[test]
    fn runner_killed_at_any_time_leaves_nothing() {
        assert_kills_leave_nothing(30);
    }
}
