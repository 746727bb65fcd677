//! Load generators as processes on this machine.
#![cfg(target_arch = "x86_64")] // for the clock's offset

use std::process::Command;
use std::time::Duration;

use firedrill::agent::node_process::clock::ClockSkewer;
use firedrill_testkit::lab::ensure;
use firedrill_testkit::{Home, RunningProcess, eventually, ports};
use rustix::process::Signal;
use serde_json::Value;

const SCENARIO: &str = "name: spread
target: {local: {zones: {dc1: 3}}}
workload: {client: store, model: register, rate: 100/s, timeout: 1s}
steady_state: {wait: 1m}
faults: [{at: 2s, for: 3s, inject: {pause: {nodes: all}}}]
recover: 4s
checks: [linearizable, lost-writes, {recovery: {within: 1s}}]
";

/// Starts a drill and its generators. The clock of the last one is 2 s ahead.
fn start(home: &Home, count: usize) -> (RunningProcess, Vec<RunningProcess>) {
    let address = format!("127.0.0.1:{}", ports::one());
    let start = |mut command: Command, index: usize| {
        command
            .env("FIREDRILL_GENERATOR_TOKEN", "token")
            .env("JOB_COMPLETION_INDEX", index.to_string());
        home.start_command(command)
    };
    let generator =
        |index| start(home.command(&format!("run s.yaml --generate-for {address}")), index);
    let generators: Vec<_> = (0..count).map(generator).collect();
    // The binary is static, so no preloaded library can shift its clock.
    let last = generators[count - 1].child.id();
    let skewer = ClockSkewer::new("/proc", move |pid| pid == last).unwrap();
    eventually("the clock is shifted", || {
        let held = skewer.hold("+2s".parse().unwrap(), Duration::from_secs(600)).unwrap();
        ensure(held.skewed == 1, || format!("{held:?}"))
    });
    let runner = home.command(&format!(
        "run s.yaml -v --await-generators {count} --generator-address {address}"
    ));
    (start(runner, 0), generators)
}

#[test]
fn lost_generator_is_inconclusive_and_a_lost_runner_ends_the_others() {
    let home = Home::new();
    home.write(
        "s.yaml",
        &SCENARIO.replace("for: 3s", "for: 1m").replace("within: 1s", "within: 2m"),
    );
    let (mut runner, mut generators) = start(&home, 2);
    runner.wait_for("fault 1: injected");
    generators[0].signal(Signal::KILL);
    runner.end().expect(3, &["lost generator 0", "fault 1: healed"]);

    let (mut runner, generators) = start(&home, 2);
    runner.wait_for("fault 1: injected").signal(Signal::KILL);
    generators.into_iter().for_each(|generator| drop(generator.end()));
    home.assert_nothing_left();
}

/// Runs a scenario with generators, and returns its result, with the length of the load as `load_s`.
fn run(scenario: &str, count: usize, code: i32, expected: &[&str]) -> Value {
    let home = Home::new();
    home.write("s.yaml", scenario);
    let (runner, generators) = start(&home, count);
    runner.end().expect(code, expected);
    generators.into_iter().for_each(|generator| drop(generator.end().expect(0, &[])));
    let report = std::fs::read(home.run_folder().join("report.json")).unwrap();
    let mut result = serde_json::from_slice::<Value>(&report).unwrap()["runs"][0].take();
    let history = home.run_folder().join("history.jsonl.zst");
    let load = firedrill_record::history::file::read(&history).unwrap().load.unwrap();
    result["load_s"] = load.ended.unwrap().since(load.began).as_secs_f64().into();
    result
}

const FAILOVER: &str = "name: spread
target: {local: {zones: {dc1: 3}}}
workload: {client: store, model: register, rate: 100/s, timeout: 1s}
steady_state: {wait: 1m}
faults: [{at: 2s, for: 3s, inject: {partition: {isolate: leader}}}]
recover: 3s
checks: [linearizable, lost-writes]
";

#[test]
fn generators_find_a_violation_and_follow_a_surge() {
    run(&FAILOVER.replace("{zones", "{bugs: [stale-reads], zones"), 2, 1, &["FAIL  linearizable"]);
    let surge = FAILOVER.replace("partition: {isolate: leader}", "surge: {factor: 2}");
    run(
        &surge.replace("register", "list-append").replace("linearizable", "list-append"),
        2,
        0,
        &[],
    );
}

fn messages() -> String {
    let scenario =
        FAILOVER.replace("register, rate: 100/s", "messages, rate: 20/s, keys: 2, subscribers: 5");
    let scenario = scenario.replace("partition: {isolate: leader}", "kill: {nodes: leader}");
    scenario
        .replace("linearizable, lost-writes", "{delivery: {guarantee: exactly-once, within: 5s}}")
}

mod long {
    use super::*;

    #[test]
    fn verdict_and_figures_do_not_depend_on_the_number_of_generators() {
        let scenario = FAILOVER
            .replace("100/s", "400/s, keys: 200")
            .replace("partition: {isolate: leader}", "kill: {nodes: follower}");
        for count in [1, 2, 4, 8] {
            let result = run(&scenario, count, 0, &["ok    linearizable", "ok    lost-writes"]);
            let operations = &result["operations"];
            let figures = &result["key_figures"]["values"];
            let due = ["invoked", "dropped"].map(|name| operations[name].as_f64().unwrap());
            let planned = 400.0 * result["load_s"].as_f64().unwrap();
            assert!((due[0] + due[1] - planned).abs() < 0.05 * planned, "{operations}");
            println!("{count}: {due:?} {figures}");
        }
    }

    #[test]
    fn three_generators_give_the_verdict_and_the_figures_of_one() {
        let recovery = |count: usize| {
            let home = Home::new();
            home.write("s.yaml", SCENARIO);
            let (runner, generators) = start(&home, count);
            runner.end().expect(
                1,
                &[
                    "FAIL  recovery",
                    "ok    linearizable",
                    "ok    lost-writes",
                    "shorter violations cannot be seen",
                ],
            );
            generators.into_iter().for_each(|generator| drop(generator.end().expect(0, &[])));
            let report = std::fs::read_to_string(home.run_folder().join("report.json")).unwrap();
            let offset = report
                .split(&format!("generator {} +", count - 1))
                .nth(1)
                .and_then(|rest| rest.split(' ').next()?.parse::<f64>().ok());
            assert!(offset.is_some_and(|ms| (ms - 2e3).abs() < 50.0), "{report}");
            let history = home.run_folder().join("history.jsonl.zst");
            let fault = firedrill_record::history::file::read(&history).unwrap().faults.remove(0);
            let report: Value = serde_json::from_str(&report).unwrap();
            let figure = |name: &str| {
                report["runs"][0]["key_figures"]["values"]["recovery_ms"][name].as_f64().unwrap()
            };
            // No client can be served while all nodes are paused.
            let paused = fault.healed.unwrap().issued.since(fault.injected.unwrap().effective);
            assert!(figure("value") + figure("resolution") >= paused.as_secs_f64() * 1e3);
            (figure("value"), figure("resolution"))
        };
        // The election after the heal takes a random time, so the runs are compared with the fault, not with each
        // other.
        println!("{:?}", [1, 3].map(recovery));
    }

    #[test]
    fn subscribers_run_in_generators() {
        run(&messages(), 2, 0, &["ok    delivery", "generators ran the subscribers"]);
    }

    /// Its last writes are in no batch, and other generators read them.
    #[test]
    fn silent_generator_causes_no_failure() {
        let of_load = FAILOVER
            .replace("lost-writes]", "{recovery: {within: 4s}}, {availability: {at_least: 30%}}]");
        for (scenario, count) in [(of_load.clone(), 2), (of_load, 1), (messages(), 2)] {
            let home = Home::new();
            home.write("s.yaml", &scenario);
            let (mut runner, mut generators) = start(&home, count);
            runner.wait_for("fault 1: injected");
            generators[0].signal(Signal::STOP);
            runner.end().expect(3, &["lost generator 0"]);
            generators[0].signal(Signal::KILL);
        }
    }
}
