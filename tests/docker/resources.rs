//! Tests faults that take resources from a node (CPU, memory, disk throughput, disk space, the correct time, DNS
//! lookups), and cuts of single ports and of hosts that are not nodes. Runs on a real Docker engine. Each fault must
//! be confirmed, and must be gone afterwards.

use firedrill_testkit::containers;
use firedrill_testkit::containers::{Nodes, Outsider, docker, engine};
use firedrill_testkit::eventually;
use rustix::process::Signal;

/// A separate file system of limited size.
const PRIVATE_DISK: &str = "--tmpfs /full:size=16m";

/// Faults that affect only n3, each with a part of the proof's message.
const RESOURCE_FAULTS: [(&str, &str); 10] = [
    ("cpu-limit: {nodes: n3, cpus: 0.5}", "50000"),
    ("memory-limit: {nodes: n3, limit: 512MiB}", "536870912"),
    ("process-limit: {nodes: n3, processes: 200}", "pids.max is 200"),
    ("io-throttle: {nodes: n3, read: 1MiB/s, write: 2MiB/s}", "1048576"),
    ("cpu-stress: {nodes: n3, workers: 2, load: 50%}", "the stress process uses"),
    ("memory-stress: {nodes: n3, size: 32MiB}", "expected 32MiB"),
    ("disk-full: {nodes: n3, path: /full}", "/full is full"),
    ("clock-skew: {nodes: n3, offset: -10m}", "the clock of a process is off by -"),
    (
        "dns: {nodes: n3, answer: silence, names: [db.example.com]}",
        "lookup of `db.example.com` timed out",
    ),
    ("dns: {nodes: n3, answer: wrong}", "resolved to 192.0.2.1 after"),
];

fn one_after_the_other(faults: &[&str]) -> String {
    let line = |(i, inject): (usize, &&str)| {
        format!("  - {{at: {}ms, for: 1s, inject: {{{inject}}}}}\n", 1000 + 2000 * i)
    };
    faults.iter().enumerate().map(line).collect()
}

#[test]
fn resource_faults_are_confirmed_and_reverted() {
    if !engine() {
        return;
    }
    let nodes = Nodes::running(PRIVATE_DISK);
    let before = nodes.snapshot("n3");
    // Three faults at a time. The last one runs alone, because it affects DNS like the one before it.
    let line = |(i, (inject, _)): (usize, &(&str, &str))| {
        format!("  - {{at: {}ms, for: 1s, inject: {{{inject}}}}}\n", 1000 + 2500 * (i / 3 + i / 8))
    };
    nodes.scenario(&RESOURCE_FAULTS.iter().enumerate().map(line).collect::<String>());
    let mut output: Vec<&str> = RESOURCE_FAULTS.iter().map(|(_, proof)| *proof).collect();
    output.extend([
        "read without cache in",
        "its original limits are restored",
        "/full has room",
        "clock of n3 (dc3) by -10m: healed",
    ]);
    nodes.home.run("run s.yaml -v").expect(0, &output);
    assert_eq!(before, nodes.snapshot("n3"));
    nodes.assert_no_run_containers();
    nodes.home.run("heal --machine").expect(0, &["nothing to heal"]);
}

/// A container without a separate file system shares the host's disk.
#[test]
fn shared_disk_is_not_filled() {
    if !engine() {
        return;
    }
    let nodes = Nodes::running("");
    nodes.scenario(&one_after_the_other(&["disk-full: {nodes: n3, path: /data, at_most: 1MiB}"]));
    nodes
        .home
        .run("run s.yaml")
        .expect(2, &["/data cannot be filled", "other containers would also run out of space"]);
}

#[test]
fn port_cut_leaves_other_ports_open() {
    if !engine() {
        return;
    }
    let nodes = Nodes::running("");
    let before = nodes.snapshot("n3");
    // Nodes communicate on port 7001, so n3 is isolated. Clients use port 7000 and continue.
    nodes.scenario(&one_after_the_other(&[
        "partition: {isolate: n3, ports: [7001]}",
        "partition: {isolate: n3, ports: [client], clients: true}",
    ]));
    nodes.home.run("run s.yaml -v").expect(
        0,
        &[
            "n1 -> n3:7001: no answer",
            "n1 -> n3: 3 of 3 datagrams",
            "n1 -> n3:7001: accepted",
            "clients -> n3:7000: no answer",
            "clients -> n3:7000: accepted",
        ],
    );
    assert_eq!(before, nodes.snapshot("n3"));
}

#[test]
fn other_faults_of_a_port_leave_the_other_ports_healthy() {
    if !engine() {
        return;
    }
    let nodes = Nodes::running("");
    let before = nodes.snapshot("n3");
    nodes.scenario(&one_after_the_other(&[
        "latency: {nodes: n3, ports: [7001], latency: 100ms}",
        "reset: {nodes: n3, ports: [client], clients: only}",
    ]));
    let expected =
        ["(only port 7001)", "n1 -> n3:7001: answered after", "n3:7000: connection refused"];
    nodes.home.run("run s.yaml -v").expect(0, &expected);
    assert_eq!(before, nodes.snapshot("n3"));
}

#[test]
fn unknown_port_name_is_refused_by_the_plan() {
    if !engine() {
        return;
    }
    let nodes = Nodes::running("");
    nodes.scenario(&one_after_the_other(&["partition: {isolate: n3, ports: [peer]}"]));
    nodes.home.run("plan s.yaml").expect(2, &["port `peer` is not defined", "client"]);
}

/// The host is a container on the nodes' network that is not a node.
#[test]
fn outside_host_is_cut_off_by_name() {
    if !engine() {
        return;
    }
    let nodes = Nodes::running("");
    let outsider = Outsider::next_to(&nodes);
    let outside = outsider.0.clone();
    nodes.scenario(&one_after_the_other(&[&format!(
        "partition: {{isolate: n3, outside: [{outside}], ports: [9999]}}"
    )]));
    let output = nodes.home.run("run s.yaml -v");
    drop(outsider);
    let cut = format!("n3 -> {outside} (");
    let no = ":9999): no answer";
    let yes = ":9999): refused";
    output.expect(0, &[&cut, no, yes]);
    nodes.assert_no_run_containers();
    std::fs::remove_dir_all(nodes.home.path("reports")).unwrap();
    nodes.scenario(&one_after_the_other(&[&format!(
        "partition: {{isolate: n3, outside: [{outside}]}}"
    )]));
    nodes.home.run("run s.yaml").expect(3, &[&outside, "cannot resolve"]);
    nodes.assert_no_run_containers();
}

/// Reads the clock with a separate program in the node. It must show the wrong time during the fault, and the right
/// time soon after the runner and the agents were killed.
#[test]
fn skewed_clock_recovers_after_everything_is_killed() {
    if !engine() {
        return;
    }
    let nodes = Nodes::running("");
    nodes.scenario("  - {at: 1s, for: 60s, inject: {clock-skew: {nodes: n3, offset: +2h}}}\n");
    let mut drill = nodes.home.start("run s.yaml");
    drill.wait_for("fault 1: injected");
    // On a busy machine, it takes time until the agent skews a new process.
    eventually("the clock is wrong", || match nodes.clock_offset("n3") {
        7190..7210 => Ok(()),
        off => Err(format!("off by {off} s")),
    });
    assert!(nodes.clock_offset("n1") < 2, "n1 is not struck");
    drill.signal(Signal::KILL);
    nodes.run_containers().iter().filter(|name| name.contains("-n3-")).for_each(|name| {
        containers::try_docker(&format!("kill --signal KILL {name}"));
    });
    drill.end();
    eventually("the clock is right", || match nodes.clock_offset("n3") {
        off if off < 2 => Ok(()),
        off => Err(format!("off by {off} s")),
    });
    nodes.assert_no_run_containers();
}

mod long {
    use super::*;

    /// The test also reads the limits from the kernel while the faults are active.
    #[test]
    fn stricter_of_two_overlapping_limits_applies() {
        if !engine() {
            return;
        }
        let nodes = Nodes::running("");
        let before = nodes.snapshot("n3");
        nodes.scenario(
            "  - {at: 1s, for: 6s, inject: {cpu-limit: {nodes: n3, cpus: 0.3}}}\n  - {at: 1s, for: 12s, inject: \
             {cpu-limit: {nodes: n3, cpus: 0.6}}}\n",
        );
        let mut drill = nodes.home.start("run s.yaml -v");
        drill.wait_for("fault 2: injected");
        assert!(nodes.snapshot("n3").contains("30000"), "{}", nodes.snapshot("n3"));
        drill.wait_for("fault 1: healed");
        eventually("the wider one holds", || match nodes.snapshot("n3") {
            now if now.contains("60000") => Ok(()),
            now => Err(now),
        });
        drill.end().expect(0, &[]);
        assert_eq!(before, nodes.snapshot("n3"));
    }

    /// After the agent is killed, its cgroup limits remain. Its CPU stress stops until a new agent starts, and the
    /// report mentions the gap.
    #[test]
    fn killed_agent_is_replaced_and_the_gap_is_reported() {
        if !engine() {
            return;
        }
        let nodes = Nodes::running("");
        let before = nodes.snapshot("n3");
        nodes.scenario(
            "  - {at: 1s, for: 10s, inject: {cpu-limit: {nodes: n3, cpus: 0.5}}}\n  - {at: 1s, for: 10s, inject: \
             {cpu-stress: {nodes: n3, workers: 1}}}\n",
        );
        let mut drill = nodes.home.start("run s.yaml");
        drill.wait_for("fault 1: injected").wait_for("fault 2: injected");
        let within = |name: &&String| {
            let command = docker(&format!("inspect --format {{{{.Args}}}} {name}"));
            name.contains("-n3-") && command.contains("agent-within")
        };
        let helpers = nodes.run_containers();
        docker(&format!("kill --signal KILL {}", helpers.iter().find(within).unwrap()));
        drill.end().expect(3, &["its faults had no effect until a new agent applied them"]);
        assert_eq!(before, nodes.snapshot("n3"));
        nodes.assert_no_run_containers();
    }

    /// A restarted node has new control groups, which must get the limit again.
    #[test]
    fn limit_survives_a_restart_of_the_node() {
        if !engine() {
            return;
        }
        let nodes = Nodes::running(PRIVATE_DISK);
        nodes.scenario(
            "  - {at: 1s, for: 60s, inject: {cpu-limit: {nodes: n3, cpus: 0.5}}}\n  - {at: 1s, for: 60s, inject: \
             {disk-full: {nodes: n3, path: /full}}}\n",
        );
        let mut drill = nodes.home.start("run s.yaml -v");
        drill.wait_for("fault 1: injected").wait_for("fault 2: injected");
        docker(&format!("restart --time 0 {}", nodes.container("n3")));
        eventually("the new groups have the old limit", || match nodes.snapshot("n3") {
            now if now.contains("50000") => Ok(()),
            now => Err(now),
        });
        drill.interrupt().expect(3, &["n3 died"]);
        eventually("and their own after it", || match nodes.snapshot("n3") {
            now if !now.contains("50000") => Ok(()),
            now => Err(now),
        });
        nodes.assert_no_run_containers();
    }

    #[test]
    fn resources_are_restored_after_the_runner_is_killed() {
        if !engine() {
            return;
        }
        let nodes = Nodes::running(PRIVATE_DISK);
        let before = nodes.snapshot("n3");
        let faults: String = RESOURCE_FAULTS
            .iter()
            .map(|(inject, _)| format!("  - {{at: 1s, for: 60s, inject: {{{inject}}}}}\n"))
            .collect();
        nodes.scenario(&faults);
        let mut drill = nodes.home.start("run s.yaml");
        for fault in 1..=RESOURCE_FAULTS.len() {
            drill.wait_for(&format!("fault {fault}: injected"));
        }
        assert_ne!(before, nodes.snapshot("n3"), "what is taken can be seen");
        drill.signal(Signal::KILL);
        drill.end();
        eventually("the node is as it was", || match nodes.snapshot("n3") {
            now if now == before => Ok(()),
            now => Err(now),
        });
        nodes.assert_no_run_containers();
        nodes.home.assert_nothing_left();
    }

    /// The nodes communicate only over IPv6, so the partition is effective only if it covers IPv6.
    #[test]
    fn partition_covers_ipv6() {
        if !engine() {
            return;
        }
        let nodes = Nodes::with_ipv6();
        let before = nodes.snapshot("n3");
        let template = "{{range.NetworkSettings.Networks}}{{.GlobalIPv6Address}}{{end}}";
        let address = |n| docker(&format!("inspect --format {template} {}", nodes.container(n)));
        let n1 = address("n1");
        let n3 = address("n3");
        let outside = Outsider::next_to(&nodes);
        let outsider = docker(&format!("inspect --format {template} {}", outside.0));
        assert!(
            [&n1, &n3, &outsider].iter().all(|one| one.starts_with("fd0f:")),
            "{n1} {outsider}"
        );
        nodes.scenario(&format!(
            "  - {{at: 1s, for: 8s, inject: {{partition: {{isolate: n3}}}}}}\n  - {{at: 10s, for: 1s, inject: \
             {{partition: {{isolate: n3, ports: [7001]}}}}}}\n  - {{at: 12s, for: 1s, inject: {{partition: \
             {{isolate: n3, outside: ['{outsider}'], ports: [9999]}}}}}}\n"
        ));
        let mut drill = nodes.home.start("run s.yaml -v");
        drill.wait_for("fault 1: injected");
        let arrives = || nodes.can_connect("n1", &n3, 7001);
        assert!(!arrives(), "n3 is isolated");
        drill.wait_for("fault 1: healed");
        eventually("it is reached", || if arrives() { Ok(()) } else { Err("not yet".into()) });
        let output = drill.end();
        let no = format!("n3 -> {outsider} ([{outsider}]:9999): no answer");
        let yes = format!("n3 -> {outsider} ([{outsider}]:9999): refused");
        output.expect(0, &["n1 -> n3:7001: no answer", "n1 -> n3:7001: accepted", &no, &yes]);
        assert_eq!(before, nodes.snapshot("n3"));
        nodes.assert_no_run_containers();
    }
}

#[test]
fn kill_proves_a_memory_limit_and_the_heal_starts_the_container() {
    let Some(home) = crate::recovery::home() else { return };
    // With cgroup v1, a limit kills only a process that grows. The second limit finds the container dead, as the first
    // one does with v2.
    let compose = "services:
  db: {image: firedrill/redis, entrypoint: [redis-server, --protected-mode, 'no', --save, '']}
  hog:
    image: firedrill/redis
    init: true
    working_dir: /sys/fs/cgroup
    entrypoint: [sh, -c, 'until grep -qsx 8388608 memory.max memory/memory.limit_in_bytes; do sleep 0.1; done; exec tail /dev/zero']
";
    let scenario = "name: oom
target: {docker: {compose: compose.yaml, ports: {client: {db: 6379}}}}
workload: {client: redis, model: set, rate: 20/s}
faults:
  - {at: 4s, for: 8s, inject: {memory-limit: {nodes: hog, limit: 8MiB}}}
  - {at: 9s, for: 1s, inject: {memory-limit: {nodes: hog, limit: 7MiB}}}
accept: [unused-node]
recover: 2s
checks: [{node-deaths: {at_most: 1}}]
";
    home.write("compose.yaml", compose);
    home.write("s.yaml", scenario);
    home.run("run s.yaml -v")
        .expect(0, &["the memory limit has killed container", "hog is started"]);
}
