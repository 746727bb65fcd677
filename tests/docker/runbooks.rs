//! Runbooks on containers.

use std::process::Command;
use std::time::{Duration, Instant};

use rustix::process::Signal;

use crate::recovery::{command, home};
use firedrill_testkit::containers::{Nodes, docker, engine};
use firedrill_testkit::witness::figure;

fn is_running(container: &str) -> bool {
    docker(&format!("inspect --format {{{{.State.Running}}}} {container}")).trim() == "true"
}

#[test]
fn fence_outlasts_ctrl_c_and_sigkill_and_is_named_while_it_holds() {
    if !engine() {
        return;
    }
    for signal in [Signal::INT, Signal::KILL] {
        let nodes = Nodes::running("");
        let home = &nodes.home;
        let containers = ["n1", "n2"].map(|node| nodes.container(node));
        nodes.scenario(
            "  - {at: 2s, for: 1s, inject: {kill: {nodes: [n1, n2]}}, failback: [{start: n1}], \
             failover: [{name: fence, stop: n1}, {name: decide, wait: 1h}]}\n",
        );
        let mut drill = home.start("run s.yaml");
        drill.wait_for("`decide` has started").signal(signal);
        let progress = ["has stopped during failover step `decide`", "fenced: n1"];
        if signal == Signal::INT {
            drill.end().expect(4, &progress).expect(4, &["its heal brings back n1, n2"]);
        } else {
            home.assert_nothing_left();
            home.run("heal --machine").expect(4, &progress);
        }
        for (command, code) in [("heal --machine", 0), ("status --engine", 0), ("run s.yaml", 3)] {
            home.run(command).expect(code, &["still fenced: container"]);
        }
        assert_eq!(containers.each_ref().map(|id| is_running(id)), [false, true]);
        docker(&format!("start {}", containers[0]));
        let fence = format!("still fenced: container {}", nodes.project.as_ref().unwrap());
        assert!(!home.run("status").out.contains(&fence));
    }
}

#[test]
fn ctrl_c_during_the_opening_wait_leaves_nothing() {
    if !engine() {
        return;
    }
    let nodes = Nodes::running("");
    nodes.scenario(
        "  - {at: 2s, for: 1s, inject: {kill: {nodes: n1}}, failover: [{wait: 1h}, {stop: n1}]}\n",
    );
    let mut drill = nodes.home.start("run s.yaml");
    drill.wait_for("`wait 1h` has started");
    drill.interrupt().expect(3, &[]);
    assert!(is_running(&nodes.container("n1")));
}

#[test]
fn stopped_container_is_a_standby_and_a_command_may_stop_another() {
    if !engine() {
        return;
    }
    let nodes = Nodes::running("");
    let [n2, n3] = ["n2", "n3"].map(|node| nodes.container(node));
    docker(&format!("stop {n3}"));
    nodes.scenario(&format!(
        "  - {{at: 2s, for: 1s, inject: {{partition: {{isolate: n2}}}}, failback: [{{start: n2}}], \
         failover: [{{run: [docker, stop, '{n2}']}}, {{start: n3}}]}}\n"
    ));
    nodes.home.run("run s.yaml --set accept=[unmoved-leader]").expect(0, &["`start n3` succeeded"]);
    assert!(is_running(&n2) && is_running(&n3));
}

#[test]
fn client_follows_to_a_cold_standby_that_compose_has_not_started() {
    let Some(home) = home() else { return };
    let compose = "services:
  db1: &db {image: firedrill/redis, entrypoint: [redis-server, --protected-mode, 'no', --save, '']}
  db2: *db
";
    let scenario = "name: cold
target: {docker: {compose: compose.yaml, ports: {client: 6379}}}
workload: {client: redis, model: set, rate: 20/s}
faults: [{at: 4s, for: 1s, inject: {kill: {nodes: db1}}, failover: [{stop: db1}, {start: db2}]}]
recover: 2s
checks: [{recovery: {within: 1m}}, {lost-writes: null}]
";
    home.write("compose.yaml", compose);
    home.write("s.yaml", scenario);
    home.run("run s.yaml").expect(0, &["db2 is a cold standby", "db2 leads"]);
    let missing = command(&home, "s.yaml", &["faults.0.failover.0={in: db1, run: [promote]}"]);
    home.run_command(missing).expect(3, &["cannot find the program `promote` in db1"]);
}

mod long {
    use super::*;

    #[test]
    fn outage_of_a_failover_agrees_with_an_outside_client() {
        let Some(home) = home() else { return };
        let mut command =
            command(&home, "scenarios/datacenters/failover.yaml", &["faults.0.failover.0.wait=6s"]);
        command.args(["--json", "j.json"]);
        let mut drill = home.start_command(command);
        drill.wait_for("load begins");
        let run = home.run_folder().file_name().unwrap().to_string_lossy().to_lowercase();
        let balancer = docker(&format!("ps --quiet --filter name={run}.lb.1$"));
        let url = format!(
            "{}/rooms/outside/messages",
            docker(&format!("port {} 80", balancer.trim())).trim()
        );
        let mut last = Instant::now();
        let mut longest = Duration::ZERO;
        while !drill.stderr().contains("fault 1: healed") && !drill.stderr().contains("load ends") {
            let mut curl = Command::new("curl");
            curl.args([
                "--noproxy",
                "*",
                "--fail",
                "--max-time",
                "0.3",
                "--data",
                r#"{"text": "x"}"#,
                &url,
            ]);
            if curl.output().unwrap().status.success() {
                longest = longest.max(last.elapsed());
                last = Instant::now();
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        drill.end().expect(0, &[]);
        let reported = figure(&home, "recovery", "fault1_longest_outage_ms") / 1e3;
        println!("reported {reported} s, outside {longest:?}");
        assert!((reported - longest.as_secs_f64()).abs() < 1.0);
    }
}
