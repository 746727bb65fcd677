//! Kills the runner or an agent with SIGKILL before, during and after the injection and the heal of each fault. Every
//! node must return to its previous state, with nothing left on the Docker engine.

use std::thread;
use std::time::{Duration, Instant};

use firedrill_testkit::containers::{Nodes, engine, try_docker};
use firedrill_testkit::parallel::{Coverage, instants};
use firedrill_testkit::{Going, eventually};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rustix::process::Signal;

const NODES: [&str; 3] = ["n1", "n2", "n3"];
/// The duration of each fault, in milliseconds.
const HOLDS: u64 = 700;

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
const HELD: [(&str, &str); 3] = [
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

fn look(nodes: &Nodes) -> [String; 3] {
    nodes.look_at(NODES)
}

fn same(before: &[String; 3], nodes: &Nodes) -> Result<(), String> {
    let now = look(nodes);
    match *before == now {
        true => Ok(()),
        false => Err(format!("{}\n--- was ---\n{}", now.join("\n"), before.join("\n"))),
    }
}

fn drill_until(nodes: &Nodes, said: &str) -> Going {
    firedrill_testkit::drill_until(&nodes.home, said, || nodes.home.start("run s.yaml"))
}

/// Waits `after` milliseconds. Returns whether the runner is still running.
fn sees(drill: &mut Going, after: u64) -> bool {
    thread::sleep(Duration::from_millis(after));
    drill.child.try_wait().unwrap().is_none()
}

/// Asserts that the nodes return to their previous state and stay in it, with no process left that could change it.
fn assert_as_before(nodes: &Nodes, before: &[String; 3], reached: &str, what: &str) {
    nodes.home.assert_nothing_left();
    nodes.assert_no_helpers();
    eventually(&format!("{what}: the nodes are as before"), || same(before, nodes));
    let since = Instant::now();
    eventually(&format!("{what}: everyone reaches everyone"), || match nodes.reached() {
        now if now == reached => Ok(()),
        now => Err(now),
    });
    if what.contains("clock") {
        eventually(&format!("{what}: n3 has the right time"), || match nodes.clock_off("n3") {
            off if off < 2 => Ok(()),
            off => Err(format!("off by {off} s")),
        });
    }
    thread::sleep(Duration::from_millis(500).saturating_sub(since.elapsed()));
    if let Err(why) = same(before, nodes) {
        panic!("{what}: the nodes did not stay as they were: {why}");
    }
    nodes.assert_no_helpers();
    std::fs::remove_dir_all(nodes.home.path("reports")).unwrap();
}

/// Starts three nodes that can reach each other, and records their state.
fn running(restarts: bool) -> (Nodes, [String; 3], String) {
    let restarts = if restarts { "always" } else { "no" };
    let nodes = Nodes::running(&format!("--tmpfs /full:size=4m --restart {restarts}"));
    eventually("everyone reaches everyone", || match nodes.reached() {
        all if !all.contains("false") => Ok(()),
        some => Err(some),
    });
    let before = look(&nodes);
    let reached = nodes.reached();
    (nodes, before, reached)
}

/// Kills the runner while it drills the entry `i` of [`FAULTS`].
fn kill_runner(i: usize, coverage: Coverage) {
    if !engine() {
        return;
    }
    let (name, inject, restarts) = FAULTS[i];
    let (nodes, before, reached) = running(restarts);
    nodes.brief_scenario(&steps(inject, &format!("{HOLDS}ms")));
    let text = nodes.home.read("s.yaml") + "blast_radius: {nodes: 3, zones: 3}\n";
    nodes.home.write("s.yaml", &text);
    let mut met = 0;
    let instants = instants(&mut ChaCha8Rng::seed_from_u64(i as u64), 100..900, HOLDS, coverage);
    for instant in &instants {
        let mut drill = drill_until(&nodes, instant.0);
        met += usize::from(sees(&mut drill, instant.1));
        drill.signal(Signal::KILL);
        drill.end();
        if nodes.home.runs().is_empty() {
            continue; // killed before the drill began
        }
        assert_as_before(&nodes, &before, &reached, &format!("{name}, killed {instant:?}"));
    }
    assert!(met > instants.len() / 2, "{name}: only {met} kills met a drill that went");
}

/// Kills the agent that holds the entry `i` of [`HELD`].
fn kill_agent(i: usize, coverage: Coverage) {
    if !engine() {
        return;
    }
    let (name, inject) = HELD[i];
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
        nodes.helpers().into_iter().filter(|name| name.contains("-n3-")).collect()
    };
    let mut met = 0;
    let spans = if coverage == Coverage::Full { &spans[..] } else { &spans[1..3] };
    for (said, span) in spans.iter().cloned() {
        let instant = (said, rng.random_range(span));
        let what = format!("{name}, agent killed {instant:?}");
        let mut drill = drill_until(&nodes, instant.0);
        let [old] = &agents(&nodes)[..] else { panic!("{what}: not one agent beside n3") };
        sees(&mut drill, instant.1);
        let killed = try_docker(&format!("kill --signal KILL {old}"));
        met += usize::from(killed.status.success());
        eventually(&format!("{what}: nothing holds, or another agent does"), || {
            match agents(&nodes).iter().any(|name| name != old) {
                true => Ok(()),
                false => same(&before, &nodes),
            }
        });
        let ran = drill.end();
        // On a busy machine, the system may not reach a steady state. Then no fault was injected.
        let well = matches!(ran.code, Some(0 | 3)) || ran.err.contains("steady state NOT reached");
        let well = well && !ran.err.contains("panicked");
        assert!(well, "{what}: {:?}\n{}\n{}", ran.code, ran.out, ran.err);
        assert_as_before(&nodes, &before, &reached, &what);
    }
    assert!(2 * met >= spans.len(), "{name}: only {met} agents were there to be killed");
}

/// Kills the runner while it starts a Compose project.
fn kill_runner_during_startup(coverage: Coverage) {
    if !engine() {
        return;
    }
    let mut rng = ChaCha8Rng::seed_from_u64(200);
    let instants: Vec<u64> = (0..6).map(|i| i * 500 + rng.random_range(0..500)).collect();
    let step = if coverage == Coverage::Full { 1 } else { 2 };
    for instant in instants.iter().rev().step_by(step) {
        let nodes = Nodes::planned("");
        nodes.brief_scenario("  - {at: 600ms, for: 1s, inject: {kill: {nodes: n3}}}\n");
        let mut drill = nodes.home.start("run s.yaml");
        sees(&mut drill, *instant);
        drill.signal(Signal::KILL);
        drill.end();
        nodes.home.assert_nothing_left();
        if !nodes.home.runs().is_empty() {
            nodes.assert_no_helpers();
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
        fn runner_killed_during_one_way_partition_loss_and_reject() {
            kill_runner(1, $coverage);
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

        #[test]
        fn agent_killed_during_latency() {
            kill_agent(1, $coverage);
        }

        #[test]
        fn agent_killed_during_port_cut_and_dns() {
            kill_agent(2, $coverage);
        }
    };
}

kill_tests!(Coverage::Sample);

mod long {
    use super::*;

    kill_tests!(Coverage::Full);
}
