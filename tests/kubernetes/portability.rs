//! The same scenario file on three targets: the plans differ only in names, and the same checks pass.

use std::process::Command;

use firedrill_testkit::Home;
use firedrill_testkit::containers;
use firedrill_testkit::lab::cluster;
use serde_json::Value;

/// The planned faults of a run. Generic names replace the nodes' names, in the order of their zones.
fn plan(home: &Home) -> Value {
    let text = std::fs::read_to_string(home.run_folder().join("plan.json")).unwrap();
    let plan: Value = serde_json::from_str(&text).unwrap();
    let mut nodes: Vec<(String, String)> = plan["inventory"]
        .as_array()
        .unwrap()
        .iter()
        .map(|node| (node["zone"].as_str().unwrap().into(), node["id"].as_str().unwrap().into()))
        .collect();
    nodes.sort();
    let mut text = plan["faults"].to_string();
    for (number, (_, name)) in nodes.iter().enumerate() {
        text = text.replace(name, &format!("node-{number}"));
    }
    serde_json::from_str(&text).unwrap()
}

/// The names and results of the checks.
fn verdicts(home: &Home) -> Vec<(String, String)> {
    let report: Value = serde_json::from_str(&home.read("report.json")).unwrap();
    let cases = report["runs"][0]["cases"].as_array().unwrap();
    let word = |case: &Value, name: &str| case[name].as_str().unwrap().to_string();
    cases.iter().map(|case| (word(case, "name"), word(case, "status"))).collect()
}

/// Runs a scenario on each target. Returns the target's name and the run's folder.
fn everywhere(scenario: &str, expected: &str) -> Option<Vec<(&'static str, Home)>> {
    if !containers::engine() {
        return None;
    }
    let cluster = cluster()?;
    if !Command::new("etcd").arg("--version").output().is_ok_and(|out| out.status.success()) {
        assert!(std::env::var("CI").as_deref() != Ok("true"), "CI must have etcd");
        println!("skipped: etcd is not installed");
        return None;
    }
    let members = cluster.members();
    let text = scenario
        // Other drills run on this machine at the same time, so reduce the load and increase the timeout.
        .replace("rate: 100/s", "rate: 30/s")
        .replace("timeout: 1s", "timeout: 3s")
        .replace(
            "etcd/compose-three.yaml",
            concat!(env!("CARGO_MANIFEST_DIR"), "/scenarios/etcd/compose-three.yaml"),
        )
        .replace("namespace: default", &format!("namespace: {}", members.namespace))
        .replace("firedrill/agent:0.2.0", &cluster.image)
        // The scheduler decides in which zone a member runs, so set the same zones for all three targets.
        .replace("statefulset: etcd", &format!("statefulset: etcd\n      zones: {ZONES}"));
    let drill = |target: &'static str| {
        let home = Home::new();
        home.write("s.yaml", &text);
        let run = format!("run s.yaml --target {target} --seed 7 --json report.json --yes");
        let kubeconfig = (target == "kubernetes").then(|| {
            members.home.write("s.yaml", &text);
            members.account("s.yaml --target kubernetes").unwrap()
        });
        let command = || {
            let mut command = home.command(&run);
            command.envs(kubeconfig.as_ref().map(|path| ("KUBECONFIG", path)));
            command
        };
        home.run_command(command()).expect(0, &[expected]);
        home.assert_nothing_left();
        (target, home)
    };
    let all = ["local", "docker", "kubernetes"].map(drill).into();
    members.assert_no_agents();
    Some(all)
}

fn assert_the_same(all: &[(&str, Home)]) {
    let (first, others) = all.split_first().unwrap();
    let planned = plan(&first.1);
    let of_first = verdicts(&first.1);
    for (target, home) in others {
        assert_eq!(plan(home), planned, "{target}");
        assert_eq!(verdicts(home), of_first, "{target}");
    }
    let passed = |(_, status): &(String, String)| status == "pass";
    assert!(of_first.iter().all(passed), "{of_first:?}");
}

const ZONES: &str = "{etcd-0: dc1, etcd-1: dc2, etcd-2: dc3}";
const ANYWHERE: &str = include_str!("../../scenarios/etcd-anywhere.yaml");

/// Faults that every target supports. Each one is injected, measured, healed and measured again.
const CONTRACT: [&str; 10] = [
    "kill: {nodes: one}",
    "stop: {nodes: leader}",
    "restart: {nodes: follower}",
    "pause: {nodes: one}",
    "partition: {isolate: one, clients: true}",
    "partition: {isolate: leader, direction: from}",
    "latency: {nodes: one, latency: 60ms, jitter: 5ms}",
    "bandwidth: {nodes: one, rate: 10mbit}",
    "reset: {nodes: follower}",
    "datacenter-partition: {zone: one, clients: outside}",
];

mod long {
    use super::*;

    mod exclusive {
        use super::*;

        #[test]
        fn same_plan_and_checks_on_all_targets() {
            // The recovery time of the system depends on the load of this machine.
            let soon = "recovery: {within: 10s}";
            let late = "recovery: {within: 1m}";
            let most = "at_least: 50%";
            let some = "at_least: 5%";
            assert!(ANYWHERE.contains(soon) && ANYWHERE.contains(most));
            let text = ANYWHERE.replace(soon, late).replace(most, some);
            // The `recovery` check waits as long as necessary, and no other check needs the time after the last fault.
            let text = text.replace("recover: 15s", "recover: 5s");
            let text = text + "steady_state: {success: 50%, rate: 50%}\n";
            let Some(all) = everywhere(&text, "PASS  etcd-anywhere") else { return };
            assert_the_same(&all);
        }
    }

    #[test]
    fn all_targets_inject_and_heal_common_faults() {
        let (head, rest) = ANYWHERE.split_once("faults:\n").unwrap();
        assert!(rest.contains("checks:\n"));
        let fault = |(i, inject): (usize, &&str)| {
            format!("  - {{at: {}ms, for: 1500ms, inject: {{{inject}}}}}\n", 1000 + 4000 * i)
        };
        let faults: String = CONTRACT.iter().enumerate().map(fault).collect();
        // An additional fault that overlaps with another one and lasts longer. It must stay in effect after the other
        // one ends.
        let overlap =
            "  - {at: 1500ms, for: 3s, inject: {partition: {isolate: one, direction: to}}}\n";
        let text = format!(
            "{head}faults:\n{faults}{overlap}recover: 4s\nsteady_state: {{window: 1s, success: 50%, rate: 50%}}\nchecks: \
             [linearizable, {{lost-writes: {{max: 0}}}}, {{availability: {{at_least: 5%}}}}]\n"
        );
        let Some(all) = everywhere(&text, "PASS  etcd-anywhere") else { return };
        assert_the_same(&all);
    }
}
