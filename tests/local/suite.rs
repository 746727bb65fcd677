//! Runs several drills as one suite.

use firedrill_testkit::{Home, SHORT, eventually, exists};
use rustix::process::{Signal, kill_process};
use serde_json::Value;

/// A check that no drill can pass.
const IMPOSSIBLE: &str = "checks: [latency: {max: 1us}]";

/// A base, and a drill for each of these names with its own fields.
fn suite(drills: &[(&str, &str)]) -> Home {
    let home = Home::new();
    let fault = "faults:\n  - {at: 1s, for: 1s, inject: {kill: {nodes: one}}}\n";
    let environments = "environments: {ci: {workload: {keys: 3}}}\n";
    home.write("drills/base.yaml", &(SHORT.replace(fault, "") + environments));
    for (name, fields) in drills {
        home.write(&format!("drills/{name}.yaml"), &format!("extends: base.yaml\n{fault}{fields}"));
    }
    home
}

fn runs(home: &Home) -> Vec<Value> {
    let report: Value = serde_json::from_str(&home.read("r.json")).unwrap();
    report["runs"].as_array().unwrap().clone()
}

#[test]
fn max_fail_ends_the_suite_and_last_failed_continues_it() {
    let home = suite(&[("a", IMPOSSIBLE), ("b", "")]);
    let run = "run drills --environment ci --json r.json";
    home.run(&format!("{run} --max-fail 1")).expect(1, &["not run", "--environment ci"]);
    assert_eq!(runs(&home)[1]["not_run"], true);
    let failed = home.run_folder();

    home.write("drills/a.yaml", &home.read("drills/b.yaml"));
    home.run(&format!("{run} --last-failed"));
    let repeated = runs(&home);
    assert!(repeated.len() == 2 && repeated.iter().all(|run| run["run"].is_string()));
    if repeated.iter().all(|run| run["verdict"] == "pass") {
        home.run(&format!("{run} --last-failed")).expect(0, &["nothing to run"]);
        // The passes of another environment do not count.
        home.run("run drills/b.yaml --last-failed").expect(0, &["PASS"]);
    }

    std::fs::remove_dir_all(home.path("drills")).unwrap();
    home.run(&format!("check {}", failed.display())).expect(1, &["latency", "3 keys"]);
    home.assert_nothing_left();
}

#[test]
fn parallel_drills_keep_their_output_together() {
    let home = suite(&[("a", ""), ("b", IMPOSSIBLE), ("c", "")]);
    let output = home.run("run drills --jobs 3 --json r.json").expect(1, &["starting c (3 of 3)"]);
    let names: Vec<Value> = runs(&home).iter().map(|run| run["scenario"].clone()).collect();
    assert_eq!(names, ["a", "b", "c"]);
    let events: Vec<&str> = output
        .err
        .lines()
        .filter_map(|line| {
            ["injected in", "healed in"].into_iter().find(|word| line.contains(word))
        })
        .collect();
    assert!(events.len() >= 6, "{}", output.err);
    assert!(events.chunks(2).all(|pair| pair == ["injected in", "healed in"]), "{}", output.err);
    home.assert_nothing_left();
}

#[test]
fn ctrl_c_and_sigkill_end_all_parallel_drills() {
    for signal in [Signal::INT, Signal::KILL] {
        let long = "duration: 10m";
        let home = suite(&[("a", long), ("b", long), ("c", long)]);
        let mut suite = home.start("run drills --jobs 2 --json r.json");
        eventually("the first node", || {
            let is_running =
                home.processes().iter().any(|(_, command)| command.contains(" store "));
            if is_running { Ok(()) } else { Err("no node runs".into()) }
        });
        suite.signal(signal);
        let output = suite.end();
        if signal == Signal::INT {
            output.expect(3, &["interrupted"]);
            assert_eq!(runs(&home)[2]["not_run"], true);
        }
        eventually("the end of all drills", || {
            let left = home.leftovers();
            if left.is_empty() { Ok(()) } else { Err(left.join("\n")) }
        });
        assert!(runs(&home).iter().all(|run| run["verdict"] == "inconclusive"));
    }
}

#[test]
fn system_that_twice_fails_to_start_is_not_tried_again() {
    let broken = "target: {local: {command: [sh, -c, 'exit 7']}}";
    // The client makes no difference to a node that does not start.
    let other_client = format!("{broken}\nworkload: {{client: {{exec: {{command: [cat]}}}}}}");
    let home = suite(&[("a", broken), ("b", &other_client), ("c", broken), ("d", "")]);
    home.run("run drills --json r.json").expect(3, &["has twice failed to start"]);
    let has_run: Vec<bool> = runs(&home).iter().map(|run| run["run"].is_string()).collect();
    assert_eq!(has_run, [true, true, false, true]);
}

#[test]
fn skipped_drill_prevents_a_pass_unless_that_is_allowed() {
    let home = suite(&[("a", ""), ("b", "requires: [no-such-program]")]);
    for (options, code, verdict) in [("", 3, "inconclusive"), ("--allow-skip", 0, "pass")] {
        home.run(&format!("run drills --json r.json {options}"))
            .expect(code, &["1 passed, 1 skipped"]);
        let report: Value = serde_json::from_str(&home.read("r.json")).unwrap();
        assert_eq!(report["verdict"], verdict);
    }
}

#[test]
fn last_failed_repeats_a_drill_of_which_one_repetition_failed() {
    let home = suite(&[("a", "checks: [exec: {command: [sh, fail-once.sh]}]")]);
    let script = r#"cat >/dev/null; verdict=pass; mkdir failed 2>/dev/null && verdict=fail
                    echo "{\"verdict\": \"$verdict\", \"summary\": \"once\"}""#;
    home.write("fail-once.sh", script);
    home.run("run drills --repeat 2").expect(1, &["1 passed, 1 failed"]);
    home.run("run drills --last-failed").expect(0, &["PASS"]);
    home.run("run drills --last-failed").expect(0, &["nothing to run"]);
}

/// A drill whose fault creates the file `flag`, and cannot be healed.
const UNHEALED: &str = r#"
extends: base.yaml
duration: 11m
faults:
  - at: 1s
    for: 10m
    inject: {command: {inject: [touch, flag], prove: [test, -e, flag], heal: ["false"]}}
"#;

#[test]
fn killed_suite_has_its_waiting_drills_as_not_run() {
    let home = suite(&[("a", ""), ("c", IMPOSSIBLE)]);
    home.write("drills/b.yaml", &UNHEALED.replace("\"false\"", "rm, -f, flag"));
    let mut suite = home.start("run drills --json r.json --junit r.xml");
    eventually("the fault", || exists(&home.path("flag")));
    suite.signal(Signal::KILL);
    suite.end();
    eventually("the watchdog's end", || {
        let left = home.processes();
        if left.is_empty() { Ok(()) } else { Err(format!("{left:?}")) }
    });

    assert_eq!(runs(&home)[2]["not_run"], true);
    assert_eq!(home.read("r.xml").matches("<error").count(), 2);
    home.run("report reports").expect(0, &["3 drills: 1 passed, 1 inconclusive, 1 not run"]);
    let history: Value = serde_json::from_str(&home.run("history --json").out).unwrap();
    let drills = history["scenarios"].as_array().unwrap();
    let verdicts: Vec<_> = drills.iter().map(|drill| &drill["last_verdict"]).collect();
    assert_eq!(verdicts, ["pass", "inconclusive", "not-run"]);
    home.write("drills/b.yaml", &home.read("drills/a.yaml"));
    home.run("run drills --last-failed").expect(1, &["2 drills: 1 passed, 1 failed"]);
}

#[test]
fn killed_job_reports_the_fault_that_its_watchdog_could_not_heal() {
    let home = suite(&[("b", "requires: [no-such-program]")]);
    home.write("drills/a.yaml", UNHEALED);
    let suite = home.start("run drills --jobs 2 --json r.json");
    eventually("the fault", || exists(&home.path("flag")));
    kill_process(home.process(" child "), Signal::KILL).unwrap();
    suite.end().expect(4, &["1 NOT RESTORED"]);
    assert!(runs(&home)[0]["left_behind"][0].as_str().unwrap().contains("false"));
}
