//! Kills the runner or an agent with SIGKILL before, during and after the injection and the heal of each fault. Every
//! node must return to its previous state, with nothing left on the Docker engine.

use std::thread;
use std::time::{Duration, Instant};

use firedrill_testkit::containers::{Nodes, engine, try_docker};
use firedrill_testkit::parallel::{Coverage, kill_times};
use firedrill_testkit::{RunningProcess, eventually};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rustix::process::Signal;

const NODES: [&str; 3] = ["n1", "n2", "n3"];
/// The duration of each fault, in milliseconds.
const FAULT_MS: u64 = 700;

/// Groups of faults that are injected at the same time, separated by `;`, and whether Docker restarts the containers.
/// The faults of a group affect different nodes or different parts of n3, so that each is reverted separately.
const FAULTS: [(&str, &str, bool); 6] = [
    (
        "partition, latency",
        "partition: {isolate: n3, clients: true}; latency: {nodes: n1, latency: 100ms, jitter: 10ms}",
        false,
    ),
    (
        "one-way partition, loss, reject",
        "partition: {isolate: n3, direction: to}; loss: {nodes: n1, loss: 30%}; reject: {nodes: n2}",
        false,
    ),
    ("kill, stop, pause", "kill: {nodes: n3}; stop: {nodes: n1}; pause: {nodes: n2}", false),
    ("crash", "crash: {nodes: n3}", true),
    (
        "ports, look-ups, disk and clock",
        "partition: {isolate: n3, ports: [7001, client], clients: true}; dns: {nodes: n3, answer: silence}; \
         disk-full: {nodes: n3, path: /full}; clock-skew: {nodes: n3, offset: +1h}",
        false,
    ),
    (
        "limits and stress",
        "cpu-limit: {nodes: n3, cpus: 0.5}; memory-limit: {nodes: n3, limit: 512MiB}; io-throttle: {nodes: n3, \
         read: 1MiB/s, write: 1MiB/s}; cpu-stress: {nodes: n3, workers: 1, load: 20%}; memory-stress: {nodes: \
         n3, size: 8MiB}",
        false,
    ),
];

/// The faults that the agent of n3 enforces when it is killed.
const AGENT_FAULTS: [(&str, &str); 3] = [
    ("partition", "partition: {isolate: n3, clients: true}"),
    ("latency", "latency: {nodes: n3, latency: 100ms, jitter: 10ms}"),
    (
        "ports and look-ups",
        "partition: {isolate: n3, ports: [7001, client], clients: true}; dns: {nodes: n3, answer: silence}",
    ),
];

/// The `faults` section of a scenario that injects these faults at the same time.
fn steps(inject: &str, length: &str) -> String {
    let step =
        |one: &str| format!("  - {{at: 600ms, for: {length}, inject: {{{}}}}}\n", one.trim());
    inject.split(';').map(step).collect()
}

fn snapshot(nodes: &Nodes) -> [String; 3] {
    nodes.snapshots(NODES)
}

fn same(before: &[String; 3], nodes: &Nodes) -> Result<(), String> {
    let now = snapshot(nodes);
    if *before == now {
        Ok(())
    } else {
        Err(format!("{}\n--- was ---\n{}", now.join("\n"), before.join("\n")))
    }
}

fn drill_until(nodes: &Nodes, marker: &str) -> RunningProcess {
    firedrill_testkit::drill_until(&nodes.home, marker, || nodes.home.start("run s.yaml"))
}

/// Waits `after` milliseconds. Returns whether the runner is still running.
fn is_running_after(drill: &mut RunningProcess, after: u64) -> bool {
    thread::sleep(Duration::from_millis(after));
    drill.child.try_wait().unwrap().is_none()
}

/// Asserts that the nodes return to their previous state and stay in it, with no process left that could change it.
fn assert_as_before(nodes: &Nodes, before: &[String; 3], reached: &str, what: &str) {
    nodes.home.assert_nothing_left();
    nodes.assert_no_run_containers();
    eventually(&format!("{what}: the nodes are as before"), || same(before, nodes));
    let since = Instant::now();
    eventually(&format!("{what}: everyone reaches everyone"), || match nodes.reachability() {
        now if now == reached => Ok(()),
        now => Err(now),
    });
    if what.contains("clock") {
        eventually(&format!("{what}: n3 has the right time"), || match nodes.clock_offset("n3") {
            off if off < 2 => Ok(()),
            off => Err(format!("off by {off} s")),
        });
    }
    thread::sleep(Duration::from_millis(500).saturating_sub(since.elapsed()));
    if let Err(reason) = same(before, nodes) {
        panic!("{what}: the nodes did not stay as they were: {reason}");
    }
    nodes.assert_no_run_containers();
    std::fs::remove_dir_all(nodes.home.path("reports")).unwrap();
}

/// Starts three nodes that can reach each other, and records their state.
fn running(restarts: bool) -> (Nodes, [String; 3], String) {
    let restarts = if restarts { "always" } else { "no" };
    let nodes = Nodes::running(&format!("--tmpfs /full:size=4m --restart {restarts}"));
    eventually("everyone reaches everyone", || match nodes.reachability() {
        all if !all.contains("false") => Ok(()),
        some => Err(some),
    });
    let before = snapshot(&nodes);
    let reached = nodes.reachability();
    (nodes, before, reached)
}

/// Kills the runner while it drills the entry `i` of [`FAULTS`].
fn kill_runner(i: usize, coverage: Coverage) {
    if !engine() {
        return;
    }
    let (name, inject, restarts) = FAULTS[i];
    let (nodes, before, reached) = running(restarts);
    nodes.brief_scenario(&steps(inject, &format!("{FAULT_MS}ms")));
    let text = nodes.home.read("s.yaml") + "blast_radius: {nodes: 3, zones: 3}\n";
    nodes.home.write("s.yaml", &text);
    let mut hits = 0;
    let times = kill_times(&mut ChaCha8Rng::seed_from_u64(i as u64), 100..900, FAULT_MS, coverage);
    for kill_time in &times {
        let mut drill = drill_until(&nodes, kill_time.0);
        hits += usize::from(is_running_after(&mut drill, kill_time.1));
        drill.signal(Signal::KILL);
        drill.end();
        if nodes.home.runs().is_empty() {
            continue; // killed before the drill began
        }
        assert_as_before(&nodes, &before, &reached, &format!("{name}, killed {kill_time:?}"));
    }
    assert!(hits > times.len() / 2, "{name}: only {hits} kills met a drill that went");
}

/// Kills the agent that holds the entry `i` of [`AGENT_FAULTS`].
fn kill_agent(i: usize, coverage: Coverage) {
    if !engine() {
        return;
    }
    let (name, inject) = AGENT_FAULTS[i];
    let (nodes, before, reached) = running(false);
    nodes.brief_scenario(&steps(inject, "2s"));
    let mut rng = ChaCha8Rng::seed_from_u64(100 + i as u64);
    let spans = [
        ("nodes are ready", 0..500),
        ("fault 1: injecting", 0..120),
        ("fault 1: injected", 0..500),
        ("fault 1: injected", 500..1500),
        ("fault 1: injected", 1980..2150),
    ];
    let agents = |nodes: &Nodes| -> Vec<String> {
        nodes.run_containers().into_iter().filter(|name| name.contains("-n3-")).collect()
    };
    let mut hits = 0;
    let spans = if coverage == Coverage::Full { &spans[..] } else { &spans[1..3] };
    for (marker, span) in spans.iter().cloned() {
        let kill_time = (marker, rng.random_range(span));
        let what = format!("{name}, agent killed {kill_time:?}");
        let mut drill = drill_until(&nodes, kill_time.0);
        let [old] = &agents(&nodes)[..] else { panic!("{what}: not one agent beside n3") };
        is_running_after(&mut drill, kill_time.1);
        let killed = try_docker(&format!("kill --signal KILL {old}"));
        hits += usize::from(killed.status.success());
        eventually(&format!("{what}: nothing holds, or another agent does"), || {
            if agents(&nodes).iter().any(|name| name != old) {
                Ok(())
            } else {
                same(&before, &nodes)
            }
        });
        let output = drill.end();
        // On a busy machine, the system may not reach a steady state. Then no fault was injected.
        let is_ok =
            matches!(output.code, Some(0 | 3)) || output.err.contains("steady state NOT reached");
        let is_ok = is_ok && !output.err.contains("panicked");
        assert!(is_ok, "{what}: {:?}\n{}\n{}", output.code, output.out, output.err);
        assert_as_before(&nodes, &before, &reached, &what);
    }
    assert!(2 * hits >= spans.len(), "{name}: only {hits} agents were there to be killed");
}

/// Kills the runner while it starts a Compose project.
fn kill_runner_during_startup(coverage: Coverage) {
    if !engine() {
        return;
    }
    let mut rng = ChaCha8Rng::seed_from_u64(200);
    let times: Vec<u64> = (0..6).map(|i| i * 500 + rng.random_range(0..500)).collect();
    let step = if coverage == Coverage::Full { 1 } else { 2 };
    for kill_time in times.iter().rev().step_by(step) {
        let nodes = Nodes::planned("");
        nodes.brief_scenario("  - {at: 600ms, for: 1s, inject: {kill: {nodes: n3}}}\n");
        let mut drill = nodes.home.start("run s.yaml");
        is_running_after(&mut drill, *kill_time);
        drill.signal(Signal::KILL);
        drill.end();
        nodes.home.assert_nothing_left();
        if !nodes.home.runs().is_empty() {
            nodes.assert_no_run_containers();
        }
    }
}

macro_rules! kill_tests {
    ($coverage:expr) => {
        #[test]
        fn runner_killed_during_partition_and_latency() {
            kill_runner(0, $coverage);
        }

        #[test]
        fn runner_killed_during_kill_stop_and_pause() {
            kill_runner(2, $coverage);
        }

        #[test]
        fn runner_killed_during_crash() {
            kill_runner(3, $coverage);
        }

        #[test]
        fn runner_killed_during_port_cut_dns_disk_and_clock_faults() {
            kill_runner(4, $coverage);
        }

        #[test]
        fn runner_killed_during_limits_and_stress() {
            kill_runner(5, $coverage);
        }

        #[test]
        fn runner_killed_during_project_startup() {
            kill_runner_during_startup($coverage);
        }

        #[test]
        fn agent_killed_during_partition() {
            kill_agent(0, $coverage);
        }
    };
}

kill_tests!(Coverage::Sample);

mod long {
    use super::*;

    kill_tests!(Coverage::Full);

    #[test]
    fn agent_killed_during_latency() {
        kill_agent(1, Coverage::Full);
    }

    #[test]
    fn agent_killed_during_port_cut_and_dns() {
        kill_agent(2, Coverage::Full);
    }

    #[test]
    fn runner_killed_during_one_way_partition_loss_and_reject() {
        kill_runner(1, Coverage::Full);
    }
}
