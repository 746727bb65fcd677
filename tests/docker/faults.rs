//! Drills of real containers with a real Docker engine. Faults are confirmed when they are injected, and they are
//! reverted however the drill ends.

use std::path::Path;
use std::process::Command;

use firedrill_testkit::containers::single_node::SingleNode;
use firedrill_testkit::containers::{Nodes, docker, engine};
use firedrill_testkit::eventually;
use rustix::process::Signal;

#[test]
fn compose_project_is_started_drilled_and_removed() {
    if !engine() {
        return;
    }
    let nodes = Nodes::planned("");
    nodes.scenario(
        "  - {at: 1s, for: 1s, inject: {kill: {nodes: n1}}}\n  - {at: 3s, for: 1s, inject: {pause: {nodes: \
         n2}}}\n  - {at: 5s, for: 1s, inject: {partition: {isolate: n3, clients: true}}}\n  - {at: 7s, for: \
         1s, inject: {stop: {nodes: n1}}}\n",
    );
    let expected =
        ["kill n1", "is down (exit code 137)", "is frozen", "none of 3 datagrams arrived"];
    nodes.home.run("run s.yaml -v").expect(0, &expected);
    nodes.assert_no_run_containers();
    nodes.home.assert_nothing_left();
    // The output may mention runs of other tests.
    let healed = nodes.home.run("heal --machine").expect(0, &[]);
    let run = nodes.home.run_folder();
    let run_name = run.file_name().unwrap().to_string_lossy();
    assert!(!format!("{}{}", healed.out, healed.err).contains(&*run_name), "{}", healed.err);
    let logs = run.join("nodes/n1.log");
    assert!(logs.metadata().unwrap().len() > 0, "the node's log is in the run's folder");
}

#[test]
fn killed_runner_leaves_running_containers_unchanged() {
    if !engine() {
        return;
    }
    let nodes = Nodes::running("");
    let before = nodes.snapshots(["n1", "n2", "n3"]);
    nodes.scenario(
        "  - {at: 1s, for: 60s, inject: {kill: {nodes: n1}}}\n  - {at: 1s, for: 60s, inject: {pause: {nodes: \
         n2}}}\n  - {at: 1s, for: 60s, inject: {partition: {isolate: n3, clients: true}}}\n",
    );
    nodes
        .home
        .write("s.yaml", &(nodes.home.read("s.yaml") + "blast_radius: {nodes: 3, zones: 3}\n"));
    let mut drill = nodes.home.start("run s.yaml");
    for fault in 1..=3 {
        drill.wait_for(&format!("fault {fault}: injected"));
    }
    assert_ne!(before[2], nodes.snapshot("n3"), "the partition can be seen");
    drill.signal(Signal::KILL);
    drill.end();
    eventually("the nodes are as they were", || {
        if before == nodes.snapshots(["n1", "n2", "n3"]) {
            Ok(())
        } else {
            Err(nodes.snapshots(["n1", "n2", "n3"]).join("\n---\n"))
        }
    });
    nodes.assert_no_run_containers();
    nodes.home.assert_nothing_left();
}

#[test]
fn killed_runner_removes_the_project_it_started() {
    if !engine() {
        return;
    }
    let nodes = Nodes::planned("");
    nodes.scenario("  - {at: 1s, for: 60s, inject: {kill: {nodes: n1}}}\n");
    let mut drill = nodes.home.start("run s.yaml");
    drill.wait_for("fault 1: injected");
    eventually("three nodes, and agents beside those that live", || match nodes.run_containers() {
        helpers if helpers.len() == 3 + 2 => Ok(()),
        other => Err(format!("{other:?}")),
    });
    drill.signal(Signal::KILL);
    drill.end();
    nodes.assert_no_run_containers();
    nodes.home.assert_nothing_left();
}

#[test]
fn crashed_node_is_restarted_by_its_restart_policy() {
    if !engine() {
        return;
    }
    let nodes = Nodes::planned("    restart: always\n");
    nodes.scenario(
        "  - {at: 1s, for: 3s, inject: {crash: {nodes: n1}}}\n  - {at: 6s, for: 1s, inject: {kill: {nodes: \
         n2}}}\n",
    );
    nodes.home.run("run s.yaml -v").expect(0, &["is gone", "is down (exit code 137)"]);
    nodes.assert_no_run_containers();
}

/// During a partition, a user restarts the node, which gives it a new network namespace.
#[test]
fn partition_survives_a_restart_of_the_node() {
    if !engine() {
        return;
    }
    let nodes = Nodes::running("");
    nodes.scenario("  - {at: 1s, for: 60s, inject: {partition: {isolate: n3}}}\n");
    let mut drill = nodes.home.start("run s.yaml -v");
    drill.wait_for("fault 1: injected");
    // The agent's other table has the counters of the traffic.
    let rules = || {
        let snapshot = nodes.snapshot("n3");
        let table = snapshot.split("table ").find(|table| table.starts_with("netdev firedrill"));
        table.unwrap_or_default().to_string()
    };
    let cut = rules();
    assert!(cut.contains("firedrill link"), "{cut}");
    docker(&format!("restart --time 0 {}", nodes.container("n3")));
    eventually("the new namespace has the rules of the old", || {
        if rules() == cut { Ok(()) } else { Err(format!("{}\n---\n{cut}", rules())) }
    });
    drill.interrupt().expect(3, &["n3 died"]);
    nodes.assert_no_run_containers();
}

mod long {
    use super::*;

    /// Both partitions isolate n1. After the heal of the first one, the second one is still active.
    #[test]
    fn healing_one_of_two_partitions_keeps_the_other() {
        if !engine() {
            return;
        }
        let nodes = Nodes::running("");
        let before = nodes.snapshots(["n1", "n2", "n3"]);
        nodes.scenario(
            "  - {at: 1s, for: 1s, inject: {partition: {isolate: n1}}}\n  - {at: 1500ms, for: 3s, inject: \
             {partition: {halves: [n1, n2]}}}\n",
        );
        let mut drill = nodes.home.start("run s.yaml -v");
        drill.wait_for("fault 1: healed");
        // The heal was measured: n1 and n3 reach each other again, n1 and n2 do not.
        drill.end().expect(0, &["n1 -> n2: none of 3", "n1 -> n3: 3 of 3"]);
        nodes.assert_no_run_containers();
        assert_eq!(before, nodes.snapshots(["n1", "n2", "n3"]));
    }

    /// Debian 12 has Compose 1. Its output differs from that of the current version.
    #[test]
    fn compose_1_works_too() {
        if !engine() {
            return;
        }
        let old = Path::new("/usr/bin/docker-compose");
        let version = Command::new(old).args(["version", "--short"]).output();
        if !version.is_ok_and(|version| version.stdout.starts_with(b"1.")) {
            println!("skipped: {} is not Compose 1", old.display());
            return;
        }
        let nodes = Nodes::planned("");
        nodes.scenario("  - {at: 1s, for: 1s, inject: {kill: {nodes: n1}}}\n");
        let programs = nodes.home.path("programs");
        std::fs::create_dir(&programs).unwrap();
        std::os::unix::fs::symlink(old, programs.join("docker-compose")).unwrap();
        let drill = || {
            let mut command = nodes.home.command("run s.yaml");
            command.env("PATH", &programs);
            command
        };
        nodes.home.run_command(drill()).expect(0, &["kill n1", "PASS"]);
        nodes.assert_no_run_containers();
        nodes.home.assert_nothing_left();
    }

    #[test]
    fn killed_agent_reverts_its_fault_and_the_gap_is_reported() {
        if !engine() {
            return;
        }
        let nodes = Nodes::running("");
        nodes.scenario("  - {at: 1s, for: 10s, inject: {partition: {isolate: n3}}}\n");
        let mut drill = nodes.home.start("run s.yaml");
        drill.wait_for("fault 1: injected");
        let agent = nodes.run_containers().into_iter().find(|name| name.contains("-n3-")).unwrap();
        docker(&format!("kill --signal KILL {agent}"));
        drill.end().expect(3, &["of its links were unaffected until a new agent"]);
        nodes.assert_no_run_containers();
    }

    /// During a partition, a user connects two nodes to another network. They must not reach each other there either.
    #[test]
    fn partition_covers_networks_that_are_added_later() {
        if !engine() {
            return;
        }
        let nodes = Nodes::running("");
        let before = nodes.snapshots(["n1", "n2"]);
        nodes.scenario("  - {at: 1s, for: 20s, inject: {partition: {isolate: n3}}}\n");
        let mut drill = nodes.home.start("run s.yaml -v");
        drill.wait_for("fault 1: injected");
        let other = format!("other-{:08x}", rand::random::<u32>());
        docker(&format!("network create {other}"));
        for node in ["n1", "n2", "n3"] {
            docker(&format!("network connect {other} {}", nodes.container(node)));
        }
        let at = |node| {
            let all = "{{range.NetworkSettings.Networks}}{{.IPAddress}}/{{end}}";
            let all = docker(&format!("inspect --format {all} {}", nodes.container(node)));
            all.split('/').find(|at| !at.starts_with("10.")).unwrap().to_string()
        };
        let second = at("n2");
        let third = at("n3");
        let refused = |to: &str| nodes.is_refused("n1", to, 9999);
        eventually("n3 is cut off there", || {
            if refused(&third) { Err(format!("{third} answers")) } else { Ok(()) }
        });
        assert!(refused(&second), "n2 is not");
        drill.wait_for("fault 1: healed");
        eventually("n3 answers there", || {
            if refused(&third) { Ok(()) } else { Err(format!("{third} does not answer")) }
        });
        let output = drill.end();
        for node in ["n1", "n2", "n3"] {
            docker(&format!("network disconnect {other} {}", nodes.container(node)));
        }
        docker(&format!("network rm {other}"));
        output.expect(3, &["its networks changed"]);
        assert_eq!(before, nodes.snapshots(["n1", "n2"]));
        nodes.assert_no_run_containers();
    }

    /// Another container takes the node's address while the node is down, so the node gets a new one.
    #[test]
    fn clients_follow_a_node_to_its_new_address() {
        if !engine() {
            return;
        }
        let single_node = SingleNode::start();
        let before = single_node.address();
        single_node.home.write(
            "s.yaml",
            &format!(
                "name: moved\ntarget: {{docker: {{containers: [{}], ports: {{client: 7000}}}}}}\nworkload: \
                 {{client: store, model: register, workers: 20, rate: 25/s, keys: 5, timeout: 2s}}\n\
                 steady_state: {{window: 900ms, success: 20%, rate: 10%}}\nfaults:\n  - {{at: 1s, for: 10s, \
                 inject: {{stop: {{nodes: all}}}}}}\nrecover: 6s\nchecks: [linearizable, {{lost-writes: {{max: 0}}}}, \
                 {{recovery: {{within: 30s, from: heal}}}}]\n",
                single_node.name
            ),
        );
        let mut drill = single_node.home.start("run s.yaml -v");
        drill.wait_for("fault 1: injected");
        single_node.occupy_address(&before);
        drill.wait_for("fault 1: healed");
        assert_ne!(single_node.address(), before, "else this test tests nothing");
        drill.end().expect(0, &[]);
    }

    #[test]
    fn other_container_at_the_address_of_a_dead_node_does_not_hide_the_outage() {
        if !engine() {
            return;
        }
        let single_node = SingleNode::start();
        let address = single_node.address();
        single_node.scenario("  - {at: 1s, for: 12s, inject: {kill: {nodes: one}}}\n");
        let mut drill = single_node.home.start("run s.yaml -v");
        drill.wait_for("fault 1: injected");
        single_node.run(&format!("{}-other", single_node.name), &format!("--ip {address}"));
        drill.end().expect(3, &["-other, which is not a node, took its address"]);
    }
}
