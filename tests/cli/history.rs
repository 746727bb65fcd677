//! The commands for several runs: `history`, `prune`, `compare` and `baseline`, and the check `regression`.

use std::fs;
use std::os::unix::fs::symlink;

use super::pages::released_runs;
use firedrill_testkit::{Home, SHORT};
use serde_json::{Value, json};

/// Writes the folder of a run of `chat` that began on this day of 2020.
fn write_run(home: &Home, out: &str, day: u32, recovery_ms: f64) -> String {
    write_run_of("chat", home, out, day, recovery_ms)
}

fn write_run_of(scenario: &str, home: &Home, out: &str, day: u32, recovery_ms: f64) -> String {
    let name = format!("{scenario}-202001{day:02}-030000-abcd");
    let figures = json!({"comparable": true, "conditions": {"scenario": scenario, "target": "local"},
        "values": {"recovery_ms": {"value": recovery_ms, "resolution": 10.0}}});
    let run = json!({"scenario": scenario, "target": "local", "verdict": "pass", "key_figures": figures,
        "began": format!("2020-01-{day:02}T03:00:00Z")});
    for file in ["scenario.yaml", "plan.json", "overrides.json"] {
        home.write(&format!("{out}/{name}/{file}"), "");
    }
    home.write(&format!("{out}/{name}/report.json"), &json!({"runs": [run]}).to_string());
    format!("{out}/{name}")
}

fn listed(home: &Home) -> Vec<Value> {
    let document: Value =
        serde_json::from_str(&home.run("history --json").expect(0, &[]).out).unwrap();
    document["runs"].as_array().unwrap().clone()
}

#[test]
fn history_has_the_released_runs_with_any_index() {
    let home = Home::new();
    home.run("history").expect(2, &["--out DIR"]);
    let folders = released_runs(&home);
    let runs = listed(&home);
    assert_eq!(runs.len(), folders.len());
    assert_eq!(runs.iter().filter(|run| run["verdict"] == "fail").count(), 17);
    assert_eq!(listed(&home), runs);
    home.write("reports/.history-index.json", "{\"version\": \"0.");
    assert_eq!(listed(&home), runs);
    // The index does not outlive what it was made from.
    fs::write(folders[0].join("history.jsonl.zst"), "").unwrap();
    fs::remove_dir_all(&folders[1]).unwrap();
    let changed = listed(&home);
    let damaged = changed.iter().find(|run| folders[0].ends_with(run["run"].as_str().unwrap()));
    assert_eq!(
        (changed.len(), &damaged.unwrap()["verdict"]),
        (runs.len() - 1, &json!("inconclusive"))
    );
    home.run("history released-set --stale 1s")
        .expect(0, &["released-set on local: 1 run", "STALE"]);
    home.run("history relased-bank")
        .expect(2, &["no run of scenario `relased-bank`", "released-bank"]);
    assert_eq!(home.run("history --csv").out.lines().count(), runs.len());
    home.run("report released-set").expect(0, &[]);
    home.run("history --html site/index.html").expect(0, &[]);
    let link = "./../reports/released-set/report.html".replace('/', "&#x2f;");
    assert!(home.read("site/index.html").contains(&link));
}

#[test]
fn prune_deletes_only_old_runs_that_are_restored() {
    let home = Home::new();
    let runs: Vec<String> = (1..=6).map(|day| write_run(&home, "reports", day, 1.0)).collect();
    home.write(&format!("{}/journal.jsonl", runs[0]), "damaged\n");
    let result = format!("{}/report.json", runs[1]);
    home.write(
        &result,
        &home
            .read(&result)
            .replace("\"verdict\"", "\"left_behind\":[\"docker start db\"],\"verdict\""),
    );
    symlink(home.path(&write_run(&home, "archive", 1, 1.0)), home.path("reports/link")).unwrap();
    home.write("reports/notes/scenario.yaml", "");
    fs::rename(home.path(&write_run(&home, "reports", 9, 1.0)), home.path("reports/incident"))
        .unwrap();
    home.run("prune").expect(2, &["--keep"]);
    home.run("prune --keep 2 --dry-run").expect(0, &["would delete 2 of 8 runs"]);
    home.run("prune --keep 2 --older-than 90y").expect(0, &["deleted 0 of 8 runs"]);
    home.run("prune --keep 2").expect(0, &["deleted 2 of 8 runs", "left to heal", "is a link"]);
    let remaining = || runs.iter().map(|run| home.path(run).exists()).collect::<Vec<_>>();
    assert_eq!(remaining(), [true, true, false, false, true, true]);
    home.run("prune --older-than 90d")
        .expect(0, &["deleted 1 of 6 runs", "kept reports/incident: its folder was renamed"]);
    assert_eq!(remaining(), [true, true, false, false, false, true]);
    assert!(home.path("reports/notes").exists() && home.path("reports/link/report.json").exists());
}

#[test]
fn prune_names_its_date_and_keeps_the_latest_run_and_pass() {
    let home = Home::new();
    let runs: Vec<String> = (1..=4).map(|day| write_run(&home, "reports", day, 1.0)).collect();
    for result in runs[2..].iter().map(|run| format!("{run}/report.json")) {
        home.write(&result, &home.read(&result).replace("\"pass\"", "\"fail\""));
    }
    let started_at = jiff::Timestamp::now();
    let age = std::time::Duration::from_secs(180);
    let output = home.run("prune --older-than 3m").expect(0, &["latest run", "latest pass"]);
    let date = output.err.lines().next().unwrap().strip_prefix("keeping the runs since ").unwrap();
    let format = |time: jiff::Timestamp| (time - age).strftime("%Y-%m-%d %H:%M UTC").to_string();
    assert!((format(started_at)..=format(jiff::Timestamp::now())).contains(&date.to_string()));
    home.run("prune --keep 0").expect(0, &["deleted 0 of 2 runs"]);
    assert!(home.path(&runs[1]).exists() && home.path(&runs[3]).exists());
}

#[test]
fn compare_takes_runs_folders_and_baselines() {
    let home = Home::new();
    for day in 1..=5 {
        write_run(&home, "before", day, 500.0 + f64::from(day));
        write_run(&home, "after", 10 + day, 900.0 + f64::from(day));
    }
    home.run("compare before after").expect(1, &["+396 ms to +404 ms", "worse"]);
    home.run("compare after before").expect(0, &["better"]);
    home.run("compare before/chat-20200101-030000-abcd after/chat-20200111-030000-abcd")
        .expect(3, &["too few runs"]);
    home.run("baseline before before/chat-20200101-030000-abcd -o b.json")
        .expect(0, &["baseline of 5 runs"]);
    home.write("b.json", &format!("\u{feff}{}", home.read("b.json").replace('\n', "\r\n")));
    home.run("compare b.json after --json").expect(1, &["\"result\": \"worse\""]);
    home.run("compare b.json before").expect(3, &["share 5 runs"]);
    home.write("s.yaml", SHORT);
    home.run("baseline before -o s.yaml").expect(2, &["is not overwritten"]);
    home.run("compare s.yaml after").expect(2, &["expected a run"]);
    let other = format!("{}/report.json", write_run(&home, "after", 20, 900.0));
    home.write(
        &other,
        &home.read(&other).replace("\"conditions\":{", "\"conditions\":{\"workload\":\"x\","),
    );
    home.run("compare before after").expect(2, &["must be alike", "workload"]);
}

#[test]
fn baseline_and_compare_take_a_suite() {
    let home = Home::new();
    for day in 1..=5 {
        let noise = f64::from(day);
        write_run(&home, "before", day, 500.0 + noise);
        write_run(&home, "after", 10 + day, 500.0 + noise);
        write_run_of("feed", &home, "before", day, 2_000.0 + 400.0 * noise * noise / 5.0);
        write_run_of("feed", &home, "after", 10 + day, 9_000.0 + noise);
    }
    home.run("baseline before -o b.json").expect(
        0,
        &[
            "baseline of 10 runs of 2 drills",
            "feed: outage is too noisy for 20%",
            "- regression: {baseline: b.json, recovery: 60%}",
        ],
    );
    let output = home.run("compare b.json after --json").expect(1, &[]);
    let document: Value = serde_json::from_str(&output.out).unwrap();
    let result = |at: usize| document["drills"][at]["figures"][0]["result"].as_str().unwrap();
    assert_eq!([result(0), result(1)], ["no-difference-seen", "worse"]);
    home.run("compare before after --scenario chat").expect(0, &[]);
    write_run_of("gone", &home, "after", 20, 1.0);
    home.run("compare after before")
        .expect(3, &["drill figure", "better", "gone: only A has runs"]);
}

#[test]
fn drill_that_reveals_a_change_tells_of_it_and_keeps_its_verdict() {
    let home = Home::new();
    home.write("s.yaml", &SHORT.replace("nodes: one", "nodes: all"));
    let run = |commit: &str| {
        let mut command = home.command("run s.yaml --json result.json");
        command.env("CI_COMMIT_SHA", commit);
        let output = home.run_command(command).expect(0, &[]);
        (output, serde_json::from_str::<Value>(&home.read("result.json")).unwrap())
    };
    // Earlier runs under the same conditions: five without an error, and then one like this.
    let (_, first) = run("new");
    let folder = home.run_folder();
    for day in 1..=6 {
        let mut copy = first.clone();
        let report = &mut copy["runs"][0];
        report["began"] = json!(format!("2020-01-{day:02}T03:00:00Z"));
        if day <= 5 {
            report["key_figures"]["values"]["availability_percent"]["value"] = json!(100.0);
            report["labels"]["commit"] = json!("old");
        }
        let name = format!("reports/short-202001{day:02}-030000-abcd");
        for file in ["scenario.yaml", "plan.json", "overrides.json"] {
            home.write(&format!("{name}/{file}"), &fs::read_to_string(folder.join(file)).unwrap());
        }
        home.write(&format!("{name}/report.json"), &copy.to_string());
    }
    let change = ["availability 100% ->", "since 2020-01-06, commit old -> new"];
    let (output, result) = run("new");
    output.expect(0, &["worse than in earlier runs"]).expect(0, &change);
    assert!(result["runs"][0]["got_worse"].is_array());
    home.run("history").expect(0, &change);
}

#[test]
fn compare_sees_failed_checks_with_equal_figures() {
    let home = Home::new();
    for day in 1..=5 {
        write_run(&home, "before", day, 500.0);
        let result = format!("{}/report.json", write_run(&home, "after", 10 + day, 500.0));
        home.write(&result, &home.read(&result).replace("\"pass\"", "\"fail\""));
    }
    home.run("compare before after").expect(1, &["B is worse in its verdicts"]);
    home.run("compare after before --json").expect(0, &["\"result\": \"better\""]);
    home.run("baseline before -o b.json").expect(0, &[]);
    home.run("compare b.json after").expect(3, &["A has no verdicts"]);
}

#[test]
fn regression_is_judged_with_the_copy_of_its_baseline() {
    let home = Home::new();
    let gated =
        SHORT.replace("checks: [", "checks: [{regression: {baseline: b.json, latency: 10%}}, ");
    // Time-outs and dropped operations would leave the latency open.
    let gated =
        gated.replace("timeout: 500ms", "timeout: 20s").replace("workers: 10", "workers: 300");
    // The runner's own delays blur a latency of a few milliseconds.
    let slow = "for: 2s, inject: {latency: {nodes: all, latency: 500ms, clients: only}}";
    home.write("drills/s.yaml", &gated.replace("for: 1s, inject: {kill: {nodes: one}}", slow));
    home.run("plan drills/s.yaml")
        .expect(2, &["s.yaml:8:", "firedrill baseline RUN... -o drills/b.json"]);
    // A baseline whose latency is far from that of any machine.
    let write_baseline = |ms: f64| {
        let rule = "from the injection, window 1s, success 99%, rate 90%";
        let conditions = json!({"scenario": "short", "target": "local", "workload": "store, register, 50/s", "recovery": rule});
        let figure = json!({"value": ms, "resolution": 0.0});
        let run = json!({"run": "r", "conditions": conditions, "values": {"latency_p50_ms": figure, "latency_p99_ms": figure}});
        home.write(
            "drills/b.json",
            &json!({"firedrill_baseline": 1, "runs": [run, run]}).to_string(),
        );
    };
    write_baseline(0.001);
    let output = home.run("run drills/s.yaml");
    output.expect(1, &["FAIL regression: latency p"]);
    write_baseline(1e6);
    let run = home.run_folder().display().to_string();
    home.run(&format!("check {run}")).expect(1, &["FAIL regression"]);
    home.run(&format!("check {run} --scenario drills/s.yaml")).expect(0, &["ok regression"]);
}

#[test]
fn coverage_shows_felt_faults_and_lines_that_close_the_gaps() {
    let home = Home::new();
    released_runs(&home);
    let text = home
        .run("history released-register-stale-reads --coverage")
        .expect(0, &["store nodes on local", "failed", "never"])
        .out
        .clone();
    let gaps: Vec<_> =
        text.lines().filter(|line| line.starts_with("  - ") && !line.contains("COMMAND")).collect();
    assert!(gaps.len() > 5, "{text}");
    for line in gaps {
        let scenario = format!(
            "name: a\ntarget: {{local: {{zones: {{dc1: 1, dc2: 1, dc3: 1}}}}}}\nworkload: {{client: store, model: register, rate: 9/s}}\nchecks: [linearizable]\nfaults:\n{line}\n"
        );
        firedrill::scenario::Scenario::parse("a", &scenario, &[])
            .unwrap_or_else(|errors| panic!("{line}: {}", errors[0].render()));
    }
}

#[test]
fn injection_by_hand_is_no_pass_of_its_scenario() {
    let home = Home::new();
    write_run(&home, "reports", 1, 1.0);
    let failed = "reports/chat-20200101-030000-abcd/report.json";
    home.write(failed, &home.read(failed).replace("\"pass\"", "\"fail\""));
    home.write("s.yaml", &SHORT.replace("name: short", "name: chat"));
    let mut inject = home.command("inject --scenario s.yaml --for 1s");
    inject.arg("pause: {nodes: n1}");
    home.run_command(inject);
    let history: Value = serde_json::from_str(&home.run("history --json").out).unwrap();
    let run = &history["runs"][1];
    let scenario = &history["scenarios"][0];
    assert_eq!((&run["scenario"], &run["unplanned"]), (&json!("chat"), &json!(true)), "{history}");
    assert_eq!((&scenario["last_verdict"], &scenario["last_pass"]), (&json!("fail"), &Value::Null));
    assert_eq!(history["coverage"], json!([]));
}
