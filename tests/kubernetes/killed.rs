//! A killed process leaves no changes in a cluster. These tests send SIGKILL to the runner or to an agent at random
//! times before, during and after each fault. Then every pod, Kubernetes node and controller must be in its original
//! state. If an agent was killed, the drill continues, and must report the gap in its faults.

use std::thread;
use std::time::{Duration, Instant};

use firedrill_testkit::lab::{Cluster, Members, cluster, ensure, items, running_agents};
use firedrill_testkit::parallel::{Coverage, kill_times};
use firedrill_testkit::{Home, RunningProcess, WAIT_TIMEOUT, wait_up_to};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use rustix::process::Signal;
use serde_json::Value;

/// The duration of each fault in milliseconds when the runner is killed.
const FAULT_MS: u64 = 700;
/// The duration when an agent is killed. It is long enough for a new agent to start.
const LONG_FAULT_MS: u64 = 2000;
/// If an agent is killed in this period, the drill must report a gap.
const MID_FAULT_MS: std::ops::Range<u64> = 200..LONG_FAULT_MS - 500;

/// Faults that are injected at the same time, separated by `;`, and whether the pod and the process of etcd-2 survive
/// them.
const FAULTS: [(&str, bool, bool); 7] = [
    ("drain: {nodes: etcd-2}; taint: {nodes: etcd-0, key: drill}", false, false),
    (
        "partition: {isolate: etcd-2, clients: true}; dns: {nodes: etcd-2, answer: silence}; reject: {nodes: etcd-0}",
        true,
        true,
    ),
    (
        "partition: {isolate: etcd-2, ports: [2380], direction: to}; latency: {nodes: etcd-2, latency: 20ms}; pause: \
         {nodes: etcd-1}",
        true,
        true,
    ),
    ("crash: {nodes: etcd-2}", false, false),
    ("kill: {nodes: etcd-2}", false, false),
    ("scale: {to: 2}", false, false),
    (
        "cpu-stress: {nodes: etcd-2, workers: 1, load: 20%}; memory-stress: {nodes: etcd-2, size: 32MB}; disk-full: \
         {nodes: etcd-2, path: /full}; clock-skew: {nodes: etcd-2, offset: +1h}",
        true,
        true,
    ),
];

/// Faults of the agent of etcd-2 when it is killed. A crash is not included, because it also ends the agent's
/// container.
const AGENT_FAULTS: [&str; 5] = [
    "partition: {isolate: etcd-2, clients: true}; dns: {nodes: etcd-2, answer: silence}",
    "partition: {isolate: etcd-2, ports: [2380], direction: to}; latency: {nodes: etcd-2, latency: 20ms}",
    "reject: {nodes: etcd-2}",
    "pause: {nodes: etcd-2}",
    FAULTS[6].0,
];

fn scenario(members: &Members, inject: &str, fault_ms: u64) {
    let step =
        |one: &str| format!("  - {{at: 600ms, for: {fault_ms}ms, inject: {{{}}}}}\n", one.trim());
    members.scenario(&inject.split(';').map(step).collect::<String>());
    let text = members.home.read("s.yaml");
    let text = text
        .replace("window: 900ms, success: 60%, rate: 30%", "window: 500ms, success: 1%, rate: 1%");
    // These drills test the cleanup, so a short and light load is enough.
    let text = text.replace("recover: 2s", "recover: 1s").replace("rate: 30/s", "rate: 10/s");
    members.home.write("s.yaml", &text.replace("selector: app=etcd", "statefulset: etcd"));
}

/// The state of everything that a drill changes: each pod's network rules, paused processes and disk usage, the
/// Kubernetes nodes, the controller, and the list of objects.
fn snapshot(
    members: &Members,
    (pod_stays, process_stays): (bool, bool),
) -> Result<Vec<String>, String> {
    // The cheapest question first, because tests repeat this while a pod starts.
    let pods = members.get("pods");
    let ready = ["etcd-0", "etcd-1", "etcd-2"].map(|pod| Ok((pod, ready_pod(&pods, pod)?)));
    let ready = ready.into_iter().collect::<Result<Vec<_>, String>>()?;
    let mut all = vec![];
    let kube_nodes = members.cluster.get("nodes");
    let mut add = |kind: &str, object: &Value| {
        let about = &object["metadata"];
        let spec = &object["spec"];
        let held = (&about["annotations"]["firedrill.held"], &about["labels"]["firedrill.run"]);
        let details = match kind {
            "nodes" => format!("{} {} {held:?}", spec["unschedulable"], spec["taints"]),
            "statefulsets" => format!("{} {held:?}", spec["replicas"]),
            _ => String::new(),
        };
        all.push(format!("{kind} {} {details}", about["name"]));
    };
    items(&kube_nodes).iter().for_each(|kube_node| add("nodes", kube_node));
    items(&pods).iter().for_each(|pod| add("pods", pod));
    for kind in ["statefulsets", "services", "endpointslices", "configmaps", "secrets", "jobs"] {
        items(&members.get(kind)).iter().for_each(|object| add(kind, object));
    }
    for (pod, item) in ready {
        let container = &item["status"]["containerStatuses"][0];
        if pod_stays || pod != "etcd-2" {
            all.push(item["metadata"]["uid"].to_string());
        }
        if process_stays || pod != "etcd-2" {
            all.push(container["restartCount"].to_string());
        }
        // Reads whether the processes are paused, the disk usage as seen by the process, and the network rules. Load
        // and clock skew are not measured here; they end with the agents.
        let details = format!("{}-{pod}", members.namespace);
        let root = "root";
        let script = format!(
            "for p in $(pgrep -f '[/]data/{details}'); do grep -h '^State' /proc/$p/task/*/status; df --output=used \
             /proc/$p/{root}/full; nsenter --target $p --net sh -c 'nft list ruleset; ip -o link; tc qdisc'; done"
        );
        let inspection = members.inside(item["spec"]["nodeName"].as_str().unwrap(), &script);
        let (states, rest): (Vec<&str>, Vec<&str>) =
            inspection.lines().partition(|line| line.starts_with("State:"));
        if states.is_empty() {
            return Err(format!("{pod} has no process"));
        }
        let stopped =
            states.iter().filter(|state| state.contains("T (") || state.contains("t (")).count();
        all.push(format!("{pod} stands still: {stopped}"));
        // A device's number and address are different in each pod.
        let rest = rest.join("\n");
        all.push(if pod_stays { rest } else { filters(&rest) });
    }
    Ok(all)
}

fn ready_pod<'a>(pods: &'a Value, name: &str) -> Result<&'a Value, String> {
    let pod = items(pods).iter().find(|pod| pod["metadata"]["name"] == name);
    let pod = pod.ok_or_else(|| format!("{name} is not there"))?;
    let is_ready = pod["status"]["containerStatuses"][0]["ready"] == true;
    ensure(is_ready && pod["metadata"]["deletionTimestamp"].is_null(), || {
        format!("{name} is not ready")
    })?;
    Ok(pod)
}

/// Only the rules that filter, shape or redirect traffic.
fn filters(network: &str) -> String {
    let no_device = |line: &&str| !line.contains("link/") && !line.contains("qdisc noqueue");
    network.lines().filter(no_device).collect::<Vec<_>>().join("\n")
}

fn drill_until(members: &Members, marker: &str) -> RunningProcess {
    let start = || members.home.start_command(members.command("run s.yaml"));
    firedrill_testkit::drill_until(&members.home, marker, start)
}

fn assert_restored(members: &Members, before: &[String], stays: (bool, bool), what: &str) {
    members.home.assert_nothing_left();
    members.assert_no_agents();
    let same = || {
        let now = snapshot(members, stays)?;
        ensure(now == before, || format!("{}\n--- was ---\n{}", now.join("\n"), before.join("\n")))
    };
    // On a busy machine, the kubelet starts pods late.
    wait_up_to(4 * WAIT_TIMEOUT, &format!("{what}: all is as before"), same);
    thread::sleep(Duration::from_millis(300));
    if let Err(reason) = same() {
        panic!("{what}: it did not stay as it was: {reason}");
    }
}

/// Cancels the job that drills the entry `number` of [`FAULTS`] at random times, and heals from an empty folder.
fn cancel_job(number: usize) {
    let Some(cluster) = lab_cluster() else { return };
    let (inject, pod_stays, process_stays) = FAULTS[number];
    let members = cluster.members_with_disks();
    let stays = (pod_stays, process_stays);
    scenario(&members, inject, FAULT_MS);
    let before = snapshot(&members, stays).unwrap();
    let mut rng = ChaCha8Rng::seed_from_u64(rand::random());
    for kill_time in kill_times(&mut rng, 100..1500, FAULT_MS, Coverage::Full) {
        let drill = drill_until(&members, kill_time.0);
        thread::sleep(Duration::from_millis(kill_time.1));
        members.home.cancel_job(drill);
        let next_job = Home::new();
        let mut heal = next_job.command(&format!("heal --namespace {}", members.namespace));
        heal.env("KUBECONFIG", members.home.path("drill.kubeconfig"));
        next_job.run_command(heal).expect(0, &[]);
        assert_eq!(members.kubectl("get leases --output name"), "", "{kill_time:?}");
        // Only the job's machine can remove its temporary folder.
        members.home.run("heal --machine").expect(0, &[]);
        assert_restored(&members, &before, stays, &format!("{inject}, cancelled {kill_time:?}"));
    }
}

/// Kills the runner while it drills the entry `number` of [`FAULTS`].
fn kill_runner(number: usize, coverage: Coverage) {
    let Some(cluster) = lab_cluster() else { return };
    let (inject, pod_stays, process_stays) = FAULTS[number];
    let stays = (pod_stays, process_stays);
    let members = cluster.members_with_disks();
    scenario(&members, inject, FAULT_MS);
    let before = snapshot(&members, stays).unwrap();
    let mut hits = 0;
    let mut rng = ChaCha8Rng::seed_from_u64(number as u64);
    let times = kill_times(&mut rng, 100..1500, FAULT_MS, coverage);
    for (at, kill_time) in times.iter().enumerate() {
        let what = format!("{inject}, killed {kill_time:?}");
        let mut drill = drill_until(&members, kill_time.0);
        thread::sleep(Duration::from_millis(kill_time.1));
        hits += usize::from(drill.child.try_wait().unwrap().is_none());
        // In every third round, and in the second of a sample, the watchdog is killed, too. Then `heal` has to
        // revert the remaining changes.
        let kills_watchdog = if coverage == Coverage::Full { at % 3 == 2 } else { at == 1 };
        if kills_watchdog {
            for (pid, command) in members.home.processes() {
                if command.contains("watchdog") {
                    let _ = rustix::process::kill_process(pid, Signal::KILL);
                }
            }
        }
        drill.signal(Signal::KILL);
        drill.end();
        if members.home.runs().is_empty() {
            continue; // killed before the drill began
        }
        if kills_watchdog {
            let healed = members.command("heal --machine").output().unwrap();
            let stderr = String::from_utf8_lossy(&healed.stderr).to_string();
            assert!(healed.status.success(), "{what}: {stderr}");
        }
        assert_restored(&members, &before, stays, &what);
        if inject.starts_with("crash") {
            // The cluster restarts a container with increasing delays if it crashes often. A new pod has no such
            // delay.
            members.kubectl("delete pod etcd-2 --wait=false");
            assert_restored(&members, &before, stays, "another pod");
        }
        std::fs::remove_dir_all(members.home.path("reports")).unwrap();
    }
    assert!(hits > times.len() / 2, "{inject}: only {hits} kills met a drill that went");
}

/// Six times in milliseconds after the injection starts: two each during injection, fault and heal.
fn agent_kill_times(rng: &mut ChaCha8Rng) -> Vec<u64> {
    let spans = [
        (0..100, 2),
        (MID_FAULT_MS.start..MID_FAULT_MS.end - 200, 2),
        (LONG_FAULT_MS - 200..LONG_FAULT_MS + 100, 2),
    ];
    let draw = |(span, count): (std::ops::Range<u64>, usize)| {
        (0..count).map(|_| rng.random_range(span.clone())).collect::<Vec<_>>()
    };
    spans.into_iter().flat_map(draw).collect()
}

/// Kills the agent that holds the entry `number` of [`AGENT_FAULTS`].
fn kill_agent(number: usize, coverage: Coverage) {
    let Some(cluster) = lab_cluster() else { return };
    let inject = AGENT_FAULTS[number];
    let stays = (true, true);
    let members = cluster.members_with_disks();
    let kube_node = members.node_of("etcd-2");
    scenario(&members, inject, LONG_FAULT_MS);
    let before = snapshot(&members, stays).unwrap();
    let mut hits = 0;
    let times = agent_kill_times(&mut ChaCha8Rng::seed_from_u64(number as u64));
    let times = if coverage == Coverage::Full { &times[..] } else { &times[2..3] };
    for &kill_time in times {
        let what = format!("{inject}, its agent killed after {kill_time} ms");
        let drill = drill_until(&members, "fault 1: injecting");
        let started_at = Instant::now();
        // The agent of an earlier drill may still be shutting down.
        let all = running_agents(&members.get("pods/etcd-2"));
        let agent = all.last().unwrap_or_else(|| panic!("{what}: none is there"));
        thread::sleep(Duration::from_millis(kill_time).saturating_sub(started_at.elapsed()));
        let kill = format!("ctr -n k8s.io task kill -s SIGKILL {agent} && echo killed || true");
        let killed = members.inside(&kube_node, &kill).contains("killed");
        let killed_at_ms = started_at.elapsed().as_millis() as u64;
        hits += usize::from(killed);
        let output = drill.end();
        let is_ok = matches!(output.code, Some(0 | 3)) && !output.err.contains("panicked");
        assert!(is_ok, "{what}: {:?}\n{}\n{}", output.code, output.out, output.err);
        let report = output.out.split_whitespace().collect::<Vec<_>>().join(" ");
        let gap = report.contains("its agent was gone: ") && report.contains("until a new agent");
        // On a busy machine, the injection may still be in progress.
        let is_reported = gap || report.contains("the connection to the agent was lost");
        assert!(
            is_reported || !killed || !MID_FAULT_MS.contains(&killed_at_ms),
            "{what}: no gap is told\n{}\n{}",
            output.out,
            output.err
        );
        assert_restored(&members, &before, stays, &what);
        std::fs::remove_dir_all(members.home.path("reports")).unwrap();
    }
    assert!(3 * hits >= 2 * times.len(), "{inject}: only {hits} kills met an agent");
}

fn lab_cluster() -> Option<&'static Cluster> {
    let lab = cluster().filter(|cluster| cluster.is_lab());
    if lab.is_none() {
        println!("skipped: only the lab's nodes can be inspected");
    }
    lab
}

macro_rules! kill_tests {
    ($coverage:expr) => {
        mod exclusive {
            use super::*;

            #[test]
            fn runner_killed_during_drain_and_taint() {
                kill_runner(0, $coverage);
            }
        }

        #[test]
        fn runner_killed_during_partition_dns_and_reject() {
            kill_runner(1, $coverage);
        }

        #[test]
        fn runner_killed_during_port_cut_latency_and_pause() {
            kill_runner(2, $coverage);
        }

        #[test]
        fn runner_killed_during_scale() {
            kill_runner(5, $coverage);
        }

        #[test]
        fn runner_killed_during_resource_faults() {
            kill_runner(6, $coverage);
        }

        #[test]
        fn agent_killed_during_partition_and_dns() {
            kill_agent(0, $coverage);
        }

        #[test]
        fn agent_killed_during_pause() {
            kill_agent(3, $coverage);
        }

        #[test]
        fn agent_killed_during_resource_faults() {
            kill_agent(4, $coverage);
        }
    };
}

kill_tests!(Coverage::Sample);

mod long {
    use super::*;

    kill_tests!(Coverage::Full);

    #[test]
    fn agent_killed_during_port_cut_and_latency() {
        kill_agent(1, Coverage::Full);
    }

    #[test]
    fn agent_killed_during_reject() {
        kill_agent(2, Coverage::Full);
    }

    #[test]
    fn runner_killed_during_crash() {
        kill_runner(3, Coverage::Full);
    }

    #[test]
    fn runner_killed_during_kill() {
        kill_runner(4, Coverage::Full);
    }

    mod cancelled {
        use super::*;

        #[test]
        fn job_cancelled_during_scale() {
            cancel_job(5);
        }

        #[test]
        fn job_cancelled_during_port_cut_latency_and_pause() {
            cancel_job(2);
        }

        mod exclusive {
            #[test]
            fn job_cancelled_during_drain_and_taint() {
                super::cancel_job(0);
            }
        }
    }
}
