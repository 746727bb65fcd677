//! Tests how commands read and select the drills of a folder, without running any.

use firedrill_testkit::{Home, SHORT};
use serde_json::Value;

const DRILL: &str =
    "extends: base.yaml\nfaults: [{at: 1s, for: 1s, inject: {kill: {nodes: one}}}]\n";

/// The drills `a` to `d`. All but `d` have the environment `slow`.
fn suite() -> Home {
    let home = Home::new();
    let base = SHORT.replace("faults:\n  - {at: 1s, for: 1s, inject: {kill: {nodes: one}}}\n", "");
    // The drills are skipped, so that `run` shows its selection at once.
    let more = "requires: [no-such-program]\nenvironments: {slow: {workload: {rate: 5/s}}}\n";
    home.write("drills/base.yaml", &format!("{base}{more}"));
    home.write("drills/a.yaml", &format!("{DRILL}labels: {{tier: pr, team: chat}}"));
    home.write("drills/b.yaml", &format!("{DRILL}labels: {{tier: pr}}"));
    home.write("drills/c.yaml", &format!("{DRILL}labels: {{tier: slow}}"));
    home.write("drills/d.yaml", &format!("{DRILL}environments: null"));
    home
}

/// The names of the drills that `run` selects with these options.
fn selected(home: &Home, options: &str) -> String {
    home.run(&format!("run drills --json r.json {options}"));
    let report: Value = serde_json::from_str(&home.read("r.json")).unwrap();
    report["runs"].as_array().unwrap().iter().map(|run| run["scenario"].as_str().unwrap()).collect()
}

#[test]
fn labels_environments_and_shards_select_drills() {
    let home = suite();
    for (options, expected) in [
        ("", "abcd"),
        ("--label tier=pr", "ab"),
        ("--label tier!=slow", "abd"),
        ("--label tier=pr --label team!=chat", "b"),
        ("--environment slow", "abc"),
        ("--shard 1/3", "ad"),
        ("--shard 2/3", "b"),
        ("--shard 2/2 --label tier!=pr", "d"),
    ] {
        assert_eq!(selected(&home, options), expected, "{options}");
    }
    home.run("run -q drills --environment slow")
        .expect(3, &["drills/d.yaml has no environment `slow`"]);
}

#[test]
fn only_an_empty_shard_and_no_failures_may_select_nothing() {
    let home = suite();
    home.run("run drills --label tier=rp").expect(2, &["--label tier=rp", "tier=pr, tier=slow"]);
    home.run("run drills --environment slwo").expect(2, &["environment `slwo`", "`slow`"]);
    home.run("run drills/d.yaml --environment slow").expect(2, &["environment `slow`"]);
    home.run("try drills/d.yaml --environment slow").expect(2, &["no environment `slow`"]);
    home.run("run drills --last-failed").expect(0, &["nothing to run"]);
    home.run("run drills --shard 5/5 --json r.json").expect(0, &["shard 5/5 has no drill"]);
    let report: Value = serde_json::from_str(&home.read("r.json")).unwrap();
    assert_eq!((&report["verdict"], &report["exit_code"]), (&"pass".into(), &0.into()));
}

#[test]
fn broken_file_is_reported_whatever_is_selected() {
    let home = suite();
    home.write("drills/e.yaml", "extends: base.yaml\nlabels: {tier: pr\nfaults: []\n");
    home.run("run drills --label tier=slow").expect(2, &["drills/e.yaml:"]);
}

#[test]
fn files_must_not_share_a_name_by_accident() {
    let home = suite();
    home.write("drills/db/a.yaml", "extends: ../a.yaml");
    let error = "drills/a.yaml and drills/db/a.yaml both have the name `a`";
    home.run("run drills --recursive --shard 1/2").expect(2, &[error]);
    home.write("drills/db/a.yaml", "extends: ../a.yaml\nname: e");
    assert_eq!(selected(&home, "drills/a.yaml --recursive"), "abcdea");
}

#[test]
fn error_in_the_base_is_printed_once() {
    let home = suite();
    home.write("drills/base.yaml", &home.read("drills/base.yaml").replace("keys:", "kees:"));
    let output = home.run("run drills").expect(2, &["drills/base.yaml:4:", "`keys`"]);
    assert_eq!(output.err.matches("unknown field").count(), 1, "{}", output.err);
}

#[test]
fn base_runs_if_it_is_named_or_has_faults() {
    let home = suite();
    home.run("plan drills/base.yaml").expect(0, &["short"]);
    home.write("drills/e.yaml", "extends: a.yaml\nlabels: {tier: e}");
    home.write("drills/db/f.yaml", "extends: ../a.yaml");
    assert_eq!(selected(&home, "--recursive"), "abcdef");
}

#[test]
fn plan_takes_a_folder_and_prints_merged_scenarios() {
    let home = suite();
    let plans = home.run("plan drills --json --label tier=pr").expect(0, &[]).out;
    assert_eq!(serde_json::from_str::<Vec<Value>>(&plans).unwrap().len(), 2);
    let options = "--environment slow --set workload.keys=7";
    let merged = home.run(&format!("plan drills/a.yaml --merged {options}"));
    let merged = merged.expect(0, &["name: a", "rate: 5/s", "keys: 7"]);
    let expected = home.run(&format!("plan drills/a.yaml --seed 1 --json {options}")).out;
    home.write("copy.yaml", &merged.out);
    std::fs::remove_dir_all(home.path("drills")).unwrap();
    let without_lines =
        |plan: &str| -> String { plan.lines().filter(|line| !line.contains("\"line\"")).collect() };
    let actual = home.run("plan copy.yaml --seed 1 --json").expect(0, &[]).out;
    assert_eq!(without_lines(&actual), without_lines(&expected));
}

#[test]
fn scheduled_jobs_keep_the_environment_and_the_labels() {
    let home = suite();
    for scheduler in ["systemd", "cron", "github"] {
        let options = format!("--cron @daily --as {scheduler} --environment slow --label tier=pr");
        home.run(&format!("schedule drills {options}"))
            .expect(0, &["run drills --environment=slow --label=tier=pr --yes"]);
    }
}
