//! Tests the command line end to end. Errors are reported once, with the right exit code, and leave no processes
//! behind. Successful runs can be repeated and checked again.

use std::fs;

use firedrill_testkit::{Home, RunOutput, SHORT, with_faults};

/// Asserts that firedrill refuses the command before it starts anything: exit code 2, these messages, no run folder.
fn refused(home: &Home, arguments: &str, expected: &[&str]) -> RunOutput {
    let output = home.run(arguments).expect(2, expected);
    assert_eq!(home.runs(), Vec::<std::path::PathBuf>::new());
    home.assert_nothing_left();
    output
}

fn home(scenario: &str) -> Home {
    let home = Home::new();
    home.write("s.yaml", scenario);
    home
}

#[test]
fn invalid_arguments_are_reported_before_anything_runs() {
    let home = home(SHORT);
    fs::create_dir(home.path("empty")).unwrap();
    refused(&home, "run missing.yaml", &["missing.yaml: No such file"]);
    refused(&home, "run empty", &["empty: this folder has no scenario (*.yaml, *.yml)"]);
    home.write("empty/db/nested.yaml", "faults: 1\n");
    home.run("run -q empty").expect(2, &["subfolder empty/db", "--recursive"]);
    home.run("run empty --recursive").expect(2, &["empty/db/nested.yaml:"]);
    refused(&home, "run s.yaml --set workload.rat=5/s", &["rat", "rate"]);
    refused(&home, "run s.yaml --set faults.7.for=5s", &["faults.7.for"]);
    refused(&home, "run s.yaml --junit s.yaml/j.xml", &["error: cannot write s.yaml/j.xml: "]);
    refused(&home, "run s.yaml --json /proc/j.json", &["error: cannot write /proc/j.json: "]);
    refused(&home, "run s.yaml --out s.yaml/reports", &["error: cannot write s.yaml/reports: "]);
    refused(&home, "check s.yaml", &["s.yaml:1: not a line of a history"]);
    refused(&home, "check empty", &["no history.jsonl in this folder"]);
    refused(&home, "heal nowhere --machine", &["no run `nowhere`"]);
}

#[test]
fn all_errors_in_a_scenario_are_reported_with_their_lines() {
    let home = home(&SHORT.replace("keys: 5", "kees: 5").replace("nodes: one", "nodes: n9"));
    let output = refused(&home, "run s.yaml --junit j.xml", &["s.yaml:4:", "`kees`", "keys"]);
    let mistakes = output.err.matches("s.yaml:").count();
    let home = self::home(&SHORT.replace("nodes: one", "nodes: n9"));
    refused(&home, "run s.yaml", &["s.yaml:7:", "n9", "n1, n2, n3"]);
    let home = self::home(
        &SHORT
            .replace("keys: 5", "kees: 5")
            .replace("rate: 50/s", "rate: fast")
            .replace("at:", "am:"),
    );
    let output = refused(&home, "run s.yaml --junit j.xml", &["`kees`", "fast", "`am`"]);
    assert!(output.err.matches("s.yaml:").count() > mistakes, "{}", output.err);
    let junit = home.read("j.xml");
    assert!(junit.contains("<error") && junit.contains("kees"), "{junit}");
}

#[test]
fn plan_beyond_the_blast_radius_is_refused() {
    let home = home(&format!("{SHORT}blast_radius: {{nodes: 1}}\n"));
    let set = "--set faults.0.inject.kill.nodes=majority";
    refused(&home, &format!("run s.yaml {set}"), &["s.yaml:", "blast", "2 nodes"]);
    refused(&home, &format!("plan s.yaml {set}"), &["blast"]);
}

#[test]
fn unusable_targets_are_reported_with_their_lines() {
    for (target, expected) in [
        (
            "kubernetes: {selector: a=b, kubeconfig: missing.yaml}",
            ["no Kubernetes cluster", "missing.yaml"],
        ),
        ("docker: {compose: missing.yaml}", ["missing.yaml", "No such file"]),
        ("docker: {keep: true}", ["`compose`, `project`", "found none"]),
        ("docker: {project: p, containers: [a]}", ["found several", "`containers`"]),
        ("docker: {project: p, engine: 'unix:///no/such.sock'}", ["no Docker engine", "/no/such"]),
    ] {
        let text = SHORT.replace("local: {zones: {dc1: 1, dc2: 1, dc3: 1}}", target);
        let home = home(&text);
        refused(&home, "run s.yaml", &["s.yaml:3:", expected[0], expected[1]]);
    }
}

/// Asserts that the drill is aborted: exit code 3, these messages, an `<error>` in the JUnit report, nothing left
/// running.
fn assert_aborts(scenario: &str, expected: &[&str]) {
    let home = home(scenario);
    home.run("run s.yaml --junit j.xml").expect(3, expected);
    home.assert_nothing_left();
    let junit = home.read("j.xml");
    assert!(junit.contains("<error"), "{junit}");
}

#[test]
fn node_that_fails_to_start_is_reported_with_the_reason() {
    let node =
        |command: &str| SHORT.replace("local: {zones", &format!("local: {{{command}, zones"));
    assert_aborts(&node("command: [/no/such/server]"), &["n1", "/no/such/server"]);
    assert_aborts(
        &node("command: [sh, -c, 'echo no licence; exit 9']"),
        &["exit code 9", "no licence"],
    );
    assert_aborts(&node("command: [sleep, '60'], ready: {timeout: 1s}"), &["1s", "client"]);
}

#[test]
fn failing_client_is_reported_with_the_reason() {
    let client = |command: &str| {
        SHORT.replace("client: store", &format!("client: {{exec: {{command: {command}}}}}"))
    };
    assert_aborts(
        &client("[no-such-client]"),
        &["cannot start `no-such-client`", "is it installed"],
    );
    assert_aborts(&client("[sh, -c, 'exit 5']"), &["exited with code 5", "failed to prepare"]);
}

#[test]
fn failed_or_slow_setup_and_teardown_are_reported_with_their_output() {
    let with = |hook: &str| format!("{SHORT}{hook}\n");
    let fails = with("setup: [{run: [sh, -c, 'echo no quota; exit 4']}]");
    assert_aborts(&fails, &["setup: ", "exit code 4", "no quota"]);
    let slow = with("setup: [{run: [sleep, '60'], timeout: 200ms}]");
    assert_aborts(&slow, &["setup: `sleep 60` was killed: it took longer than 200ms"]);
    let teardown = with("setup: [{run: [no-such-setup]}]\nteardown: [{run: [touch, torn-down]}]");
    let home = home(&teardown);
    home.run("run s.yaml").expect(3, &["setup: `no-such-setup` could not be started"]);
    assert!(home.path("torn-down").exists(), "teardown is run all the same");
}

#[test]
fn missing_required_program_skips_the_drill() {
    let home = home(&format!("{SHORT}requires: [no-such-program]\n"));
    let output = home.run("run s.yaml --junit j.xml --json j.json");
    output.expect(3, &["SKIPPED", "`no-such-program` is not installed"]);
    assert!(home.read("j.xml").contains("<skipped"), "{}", home.read("j.xml"));
    let json: serde_json::Value = serde_json::from_str(&home.read("j.json")).unwrap();
    assert_eq!(json["runs"][0]["verdict"], "skipped", "{json:#}");
}

#[test]
fn invalid_scenario_does_not_stop_the_others() {
    let home = home(SHORT);
    home.write("more/a.yaml", &SHORT.replace("rate:", "rat:"));
    home.write("more/b.yaml", SHORT);
    let output = home.run("run more --junit j.xml").expect(2, &["did you mean `rate`", "PASS"]);
    let junit = home.read("j.xml");
    assert_eq!(junit.matches("<testsuite ").count(), 2, "{junit}\n{}", output.out);
}

/// A report without its timestamps and paths.
fn figures(report: &str) -> serde_json::Value {
    let json: serde_json::Value = serde_json::from_str(report).unwrap();
    let mut run = json["runs"][0].clone();
    for case in run["cases"].as_array_mut().unwrap() {
        case.as_object_mut().unwrap().remove("seconds"); // the duration of the check
    }
    serde_json::json!([
        run["verdict"],
        run["cases"],
        run["operations"],
        run["faults"],
        run["plan_digest"]
    ])
}

#[test]
fn check_reproduces_the_verdict_of_a_run() {
    let home = home(SHORT);
    let set = "--set workload.rate=40/s --seed 3";
    let output = home.run(&format!("run s.yaml {set} --json run.json --junit j.xml"));
    let output = output.expect(0, &["PASS  short"]);
    let run = home.run_folder();
    let folder = run.display();
    // Reports always have the figures of checks. The terminal has them on demand.
    let figure = "lost-writes.acknowledged_writes";
    assert!(!output.out.contains(figure) && home.read("j.xml").contains(figure), "{}", output.out);
    home.run(&format!("check {folder} -v")).expect(0, &[figure]);
    let repeat = "firedrill run s.yaml --seed 3 --set workload.rate=40/s";
    home.run(&format!("check {folder} --json again.json")).expect(0, &["PASS  short", repeat]);
    assert_eq!(figures(&home.read("run.json")), figures(&home.read("again.json")));
    let quiet = home.run(&format!("check {folder} -q")).expect(0, &["PASS  short"]);
    let unindented = quiet.out.lines().filter(|line| !line.starts_with(' '));
    assert_eq!((unindented.count(), quiet.err.as_str()), (2, ""), "{}", quiet.out);
    assert!(quiet.out.starts_with("not tested  a loss of power"), "{}", quiet.out);

    // Checks the history file alone, with a scenario whose limits are stricter.
    let history = run.join("history.jsonl.zst");
    fs::copy(&history, home.path("h.jsonl.zst")).unwrap();
    home.run("check h.jsonl.zst").expect(2, &["--scenario FILE"]);
    let strict = SHORT.replace("linearizable, ", "{latency: {p99: 1ns}}, ");
    home.write("strict.yaml", &strict);
    home.run("check h.jsonl.zst --scenario strict.yaml").expect(1, &["FAIL  short", "latency"]);
    let unwritable = "check h.jsonl.zst --scenario strict.yaml --junit strict.yaml/j.xml";
    home.run(unwritable).expect(1, &["FAIL  short", "cannot write strict.yaml/j.xml"]);
    home.run("heal --machine").expect(0, &["nothing to heal"]);
}

/// Replaces the folder of the JUnit report with a file during the drill. The second scenario must not start.
fn with_a_report_that_becomes_unwritable(scenario: &str, code: i32, expected_text: &[&str]) {
    let home = home(scenario);
    home.write("t.yaml", &SHORT.replace("name: short", "name: other"));
    let mut drill = home.start("run s.yaml t.yaml --junit out/j.xml --json j.json");
    drill.wait_for("load begins");
    fs::remove_dir_all(home.path("out")).unwrap();
    home.write("out", "");
    let expected = [
        "error: cannot write out/j.xml: ",
        "INCONCLUSIVE  other",
        "not started: cannot write out/j.xml",
    ];
    drill.end().expect(code, expected_text).expect(code, &expected);
    assert_eq!(home.runs().len(), 1);
    let json: serde_json::Value = serde_json::from_str(&home.read("j.json")).unwrap();
    assert_eq!(json["runs"].as_array().unwrap().len(), 2, "the other report is whole: {json:#}");
    assert_eq!(json["exit_code"], code, "{json:#}");
    home.assert_nothing_left();
}

#[test]
fn triggered_guard_stops_the_drill_and_heals() {
    let outage = "  - {at: 1s, for: 60s, inject: {kill: {nodes: majority}}}\n";
    let scenario = with_faults(outage).replace("duration: 3s", "duration: 2m");
    let guards = "guards: [{abort_when: {availability: 10%, for: 1s}}]\n";
    let home = home(&(scenario + guards));
    let output = home.run("run s.yaml").expect(3, &["guard: availability ", "fault 1: healed"]);
    assert!(output.out.contains("limit 10%"), "{}", output.out);
    home.assert_nothing_left();
}

#[test]
fn no_fault_is_injected_without_a_steady_state() {
    let home =
        home(&SHORT.replace("rate: 50/s", "rate: 20000/s").replace("rate: 10%", "rate: 100%"));
    let expected = ["no steady state before the first fault", "planned, never injected"];
    // A single worker would need an answer every 50 us.
    let set = "--set workload.workers=1 --set steady_state.wait=1s";
    let waits = ["no steady state yet: ", "the faults wait for it, at most 1s"];
    let output = home.run(&format!("run s.yaml {set}")).expect(3, &expected).expect(3, &waits);
    assert!(!output.err.contains("injecting"), "{}", output.err);
    home.assert_nothing_left();
}

#[test]
fn new_writes_a_valid_scenario_and_never_overwrites() {
    let home = Home::new();
    home.run("new first.yaml").expect(0, &[]);
    let plan = home.run("plan first.yaml --seed 5").expect(0, &["seed 5"]);
    let again = home.run("plan first.yaml --seed 5").expect(0, &[]);
    assert_eq!(plan.out, again.out);
    home.run("new first.yaml").expect(2, &["first.yaml"]);
    for (target, system) in [("docker", "compose"), ("kubernetes", "pods")] {
        let new = format!("new {target}.yaml --target {target}");
        home.run(&new).expect(0, &[&format!("wrote {target}.yaml and {target}-{system}.yaml")]);
        home.run(&new).expect(2, &["not overwritten"]);
        std::fs::remove_file(home.path(&format!("{target}-{system}.yaml"))).unwrap();
        home.run(&new).expect(2, &[&format!("{target}.yaml: the file exists")]);
        assert!(!home.path(&format!("{target}-{system}.yaml")).exists());
    }
}

#[test]
fn completions_schema_and_lists_are_complete() {
    let home = Home::new();
    for shell in ["bash", "zsh", "fish"] {
        let output = home.run(&format!("completions {shell}")).expect(0, &["firedrill", "heal"]);
        assert!(output.out.len() > 1_000, "{shell}: {}", output.out);
    }
    let schema = home.run("schema").expect(0, &[]).out;
    let committed =
        std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios/scenario.schema.json");
    assert_eq!(schema, fs::read_to_string(committed).unwrap());
    home.run("list faults").expect(0, &["datacenter-loss", "partition", "command"]);
    home.run("list checks").expect(0, &["linearizable", "exec", "recovery"]);
    home.run("list clients").expect(0, &["store", "etcd", "exec"]);
    home.run("list models").expect(0, &["register", "list-append"]);
}

#[test]
fn other_spellings_of_a_scenario_give_the_same_plan() {
    let plan = |text: &str| {
        let home = Home::new();
        home.write("short.yaml", text);
        home.run("plan --seed 1 short.yaml").expect(0, &["kill"]).out
    };
    let spelled = SHORT
        .replace("local:", "Local:")
        .replace("nodes: one", "nodes: ONE")
        .replace("inject: {kill", "inject: {Kill")
        .replace("rate: 50/s", "rate: 3000 requests/min")
        .replace("timeout: 500ms", "timeout: \"0.5 Sec\"")
        .replace("success: 20%", "success: 0.2")
        .replace("workers: 10", "workers: \"10\"")
        .replace("[linearizable,", "[Linearizable,")
        .replace("duration: 3s", "duration: 3 seconds")
        .replace('\n', "\r\n");
    assert_eq!(plan(&spelled), plan(SHORT));
}

#[test]
fn two_reports_cannot_share_a_file() {
    let home = Home::new();
    home.write("s.yaml", SHORT);
    fs::hard_link(home.write("old", "kept"), home.path("hard")).unwrap();
    for (target, link) in [("new/r", "link"), ("new", "folder")] {
        std::os::unix::fs::symlink(target, home.path(link)).unwrap();
    }
    for command in ["run s.yaml", "run s.yaml --in-cluster", "check s.yaml", "explore s.yaml"] {
        for (junit, json) in
            [("r", "r"), ("r", "./new/../r"), ("link", "folder/r"), ("old", "hard")]
        {
            let message = format!("--junit {junit} and --json {json} are the same file");
            let is_built = cfg!(feature = "kubernetes") || !command.contains("cluster");
            home.run(&format!("{command} --junit {junit} --json {json}"))
                .expect(2, &[if is_built { &message } else { "" }]);
        }
    }
    assert!(home.read("old") == "kept" && !home.path("new").exists() && home.runs().is_empty());
    home.run("run s.yaml --json r --metrics r").expect(2, &["are the same file"]);
    home.run("check none --junit /dev/null --json /dev/null").expect(2, &["none"]);
}

mod long {
    use super::*;

    #[test]
    fn several_scenarios_and_repeats_make_one_report() {
        let home = home(SHORT);
        home.write("more/b.yaml", &format!("{SHORT}requires: [no-such-program]\n"));
        home.write("more/c.yaml", &SHORT.replace("name: short", "name: other"));
        let output = home.run("run s.yaml more --repeat 2 --seed 7 --junit j.xml --json j.json -q");
        output.expect(0, &["short", "other"]);
        let junit = home.read("j.xml");
        assert_eq!(junit.matches("<testsuite ").count(), 6, "{junit}");
        let json: serde_json::Value = serde_json::from_str(&home.read("j.json")).unwrap();
        let runs = json["runs"].as_array().unwrap();
        let seeds: Vec<_> = runs.iter().map(|r| r["seed"].as_u64()).collect();
        assert_eq!((seeds[0], seeds[1]), (Some(7), Some(8)), "{seeds:?}");
        assert_eq!((seeds[4], seeds[5]), (Some(7), Some(8)), "{seeds:?}");
        // The same seed results in the same plan, byte for byte, and `plan` prints it.
        let plan_of = |seed: u64| {
            let mut plans: Vec<String> = home
                .runs()
                .iter()
                .filter(|run| run.file_name().unwrap().to_string_lossy().starts_with("short-"))
                .map(|run| fs::read_to_string(run.join("plan.json")).unwrap())
                .collect();
            plans.retain(|plan| plan.contains(&format!("\"seed\": {seed},")));
            plans.pop().unwrap()
        };
        for seed in [7, 8] {
            let plan = home.run(&format!("plan s.yaml --json --seed {seed}")).expect(0, &[]);
            assert_eq!(plan.out.trim_end(), plan_of(seed).trim_end());
        }
        home.assert_nothing_left();
    }

    #[test]
    fn unwritable_report_is_an_error_but_does_not_hide_the_verdict() {
        with_a_report_that_becomes_unwritable(SHORT, 3, &[]);
        let verdict = r#"{"verdict":"fail","summary":"two masters"}"#;
        let command = format!("[sh, -c, 'cat > /dev/null; echo \"$0\"', '{verdict}']");
        let fails = SHORT.replace("linearizable, ", &format!("{{exec: {{command: {command}}}}}, "));
        with_a_report_that_becomes_unwritable(&fails, 1, &["FAIL  short"]);
        let left = "teardown: [{run: [sh, -c, 'exit 7']}]\n";
        with_a_report_that_becomes_unwritable(&(fails + left), 4, &["NOT RESTORED"]);
    }

    #[test]
    fn unconfirmed_custom_fault_is_inconclusive() {
        let custom_fault = |prove: &str, heal: &str| {
            with_faults(&format!(
                "  - {{at: 1s, for: 1s, inject: {{command: {{inject: [touch, own], prove: {prove}, heal: {heal}}}}}}}\n"
            ))
        };
        let home = home(&custom_fault("[test, -e, other]", "[rm, own]"));
        let expected = ["fault 1 command: injected", "NOT PROVEN", "INCONCLUSIVE  short"];
        home.run("run s.yaml").expect(3, &expected);
        assert!(!home.path("own").exists());
        // This `heal` command does nothing, so `prove` still finds the fault active.
        home.write("s.yaml", &custom_fault("[test, -e, own]", "['true']"));
        home.run("run s.yaml").expect(3, &["`test -e own` reports that the fault is still active"]);
        fs::remove_file(home.path("own")).unwrap();
        home.write("s.yaml", &custom_fault("[test, -e, own]", "[rm, own]"));
        home.run("run s.yaml -v").expect(0, &["`test -e own` reports that the fault has ended"]);
    }

    #[test]
    fn client_and_check_in_python_drill_the_store() {
        let home = Home::new();
        let scenarios = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios");
        std::os::unix::fs::symlink(&scenarios, home.path("scenarios")).unwrap();
        // The recovery time depends on the load of the machine.
        let set =
            ["steady_state.success=20%", "steady_state.rate=10%", "checks.2.recovery.within=1m"];
        let set: String = set.iter().map(|set| format!(" --set {set}")).collect();
        let output = home.run(&format!("run scenarios/exec{set}"));
        output
            .expect(0, &["PASS  client-in-python", "reads returned a value that no client wrote"]);
        home.assert_nothing_left();
        // The same check detects a value that no client wrote.
        let history = home.run_folder().join("history.jsonl.zst");
        let record = firedrill_record::history::file::read(&history).unwrap();
        let mut lines = vec![];
        firedrill_record::history::file::write_lines(&record, &mut lines).unwrap();
        let text = String::from_utf8(lines).unwrap();
        let at = text.rfind(r#"{"ok":{"value":"#).unwrap();
        let end = at + text[at..].find('}').unwrap();
        let forged = format!("{}{}{}", &text[..at], r#"{"ok":{"value":987654321"#, &text[end..]);
        home.write("forged.jsonl", &forged);
        let expected = ["FAIL", "1 of ", "a value that no client wrote", "read 987654321 of key"];
        home.run(
            "check forged.jsonl --scenario scenarios/exec/client-in-python.yaml --allow-commands",
        )
        .expect(1, &expected);
    }
}

#[test]
fn explain_takes_codes_checks_and_faults() {
    let home = Home::new();
    home.run("explain data-loss").expect(0, &["data-loss (check)", "at_most (required)"]);
    let both = home.run("explain duplicate").expect(0, &["Causes:", "duplicate (fault)"]).out;
    assert!(both.starts_with("duplicate (fail)"), "{both}");
    home.run("explain partion").expect(2, &["did you mean `partition`?"]);
}
