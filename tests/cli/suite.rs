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
fn only_an_empty_shard_may_select_nothing() {
    let home = suite();
    home.run("run drills --label tier=rp").expect(2, &["--label tier=rp", "tier=pr, tier=slow"]);
    home.run("run drills --environment slwo").expect(2, &["environment `slwo`", "`slow`"]);
    home.run("run drills/d.yaml --environment slow").expect(2, &["environment `slow`"]);
    home.run("try drills/d.yaml --environment slow").expect(2, &["no environment `slow`"]);
    assert_eq!(selected(&home, "--last-failed"), "abcd");
    home.run("run drills --allow-skip").expect(3, &["4 skipped"]);
    home.run("run drills --allow-skip --shard 1/2").expect(0, &["2 skipped"]);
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
    // `e` inherits its faults, so it stays a drill.
    home.write("drills/g.yaml", "extends: e.yaml");
    assert_eq!(selected(&home, "--recursive"), "abcdegf");
}

#[test]
fn subfolder_needs_a_decision_that_jobs_repeat() {
    let home = suite();
    home.write("drills/db/e.yaml", "extends: ../a.yaml");
    for command in ["run drills", "plan drills", "schedule drills --cron @daily --as cron"] {
        home.run(command).expect(2, &["subfolder drills/db", "--recursive", "--no-recursive"]);
    }
    assert_eq!(selected(&home, "--no-recursive"), "abcd");
    assert_eq!(selected(&home, "--no-recursive --recursive"), "abcde");
    for option in ["--recursive", "--no-recursive"] {
        home.run(&format!("schedule drills --cron @daily --as cron {option}"))
            .expect(0, &[&format!("run drills {option} --yes")]);
    }
}

#[test]
fn drills_with_an_agent_wait_for_its_image() {
    let home = Home::new();
    let base = "target: {kubernetes: {namespace: shop, selector: app=db}}\n\
                workload: {client: http, model: requests, rate: 5/s}\n";
    home.write("drills/base.yaml", base);
    home.write("drills/a.yaml", DRILL);
    home.write("drills/with-agent/b.yaml", "extends: ../a.yaml\nlabels: {needs: agent}");
    let left_out = "left out: drills/with-agent/b.yaml needs `agent_image`";
    for options in ["", "--recursive"] {
        let output = home.run(&format!("plan drills --merged {options}")).expect(0, &[left_out]);
        assert!(!output.out.contains("name: b"), "{}", output.out);
    }
    home.run("run drills --label needs=agent").expect(2, &["no other scenario is selected"]);
    home.write("drills/base.yaml", &base.replace("shop,", "shop, agent_image: agent,"));
    home.run("plan drills --merged").expect(0, &["name: a", "name: b"]);
}

#[test]
fn hidden_file_is_no_drill_and_dangling_link_is_an_error() {
    let home = suite();
    home.write("drills/._a.yaml", "\0\u{5}\u{16}\u{7}Mac OS X");
    assert_eq!(selected(&home, ""), "abcd");
    std::os::unix::fs::symlink("gone.yaml", home.path("drills/e.yaml")).unwrap();
    home.run("run drills").expect(2, &["drills/e.yaml: link to gone.yaml: No such file"]);
}

#[test]
fn large_suite_has_each_drill_in_its_reports() {
    let home = suite();
    for number in 0..97 {
        home.write(&format!("drills/n{number}.yaml"), DRILL);
    }
    home.run("run drills --junit r.xml").expect(3, &["101 drills: 101 skipped"]);
    assert_eq!(home.read("r.xml").matches("<skipped").count(), 101);
    home.run("report reports").expect(0, &["101 drills: 101 skipped"]);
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
