//! The summary of many drills: at the end of `run`, and from the folders of shards.

use std::fs;

use firedrill_testkit::{Home, RunOutput, SHORT};
use serde_json::Value;

/// The names of the files of suites in a folder.
fn suite_files(home: &Home, out: &str) -> Vec<String> {
    let entries = fs::read_dir(home.path(out)).unwrap().flatten();
    let names = entries.map(|entry| entry.file_name().into_string().unwrap());
    let mut names: Vec<String> = names.filter(|name| name.starts_with("suite-")).collect();
    names.sort();
    names
}

fn on_github(home: &Home, arguments: &str) -> RunOutput {
    let mut command = home.command(arguments);
    command.env("GITHUB_ACTIONS", "true").env("GITHUB_STEP_SUMMARY", home.path("summary.md"));
    home.run_command(command)
}

#[test]
fn shards_give_one_summary() {
    let home = Home::new();
    home.write("short.yaml", SHORT);
    let broken = format!("{SHORT}setup: [{{run: [\"false\"]}}]\n");
    for name in ["first", "second"] {
        home.write(&format!("{name}.yaml"), &broken.replace("short", name));
    }
    home.write(
        "absent.yaml",
        &format!("{}requires: [no-such]\n", SHORT.replace("short", "absent")),
    );

    let output = on_github(&home, "run first.yaml second.yaml --out all/1").expect(
        3,
        &["2 drills: 2 inconclusive", "INCONCLUSIVE first, second: ", "report all/1/suite-"],
    );
    assert_eq!(output.out.matches("::warning").count(), 2, "{}", output.out);
    assert_eq!(suite_files(&home, "all/1").len(), 2);
    home.run("run short.yaml --out all/2").expect(0, &[]);
    assert!(suite_files(&home, "all/2").is_empty());
    home.run("run absent.yaml --out all/3").expect(3, &[]);
    fs::create_dir(home.path("all/4")).unwrap();

    let rows = ["4 drills: ", "absent skipped", "first inconclusive", "0 writes"];
    fs::remove_file(home.path("summary.md")).unwrap();
    on_github(&home, "report all/1 all/2 all/3 -o site/index.html").expect(0, &rows);
    assert!(home.read("summary.md").contains("| absent | :fast_forward: skipped |"));
    let page = home.read("site/index.html").replace("&#x2f;", "/");
    assert!(page.contains("href=\"./../all/2/short-"), "{page}");
    home.run("report all").expect(0, &rows);
    home.run("report all/4").expect(2, &["no run `all/4`"]);
    home.run("report all/2 all/4").expect(0, &["1 passed, 1 not run", "all/4: this folder has no"]);
    home.run("report all/1 all/5").expect(2, &["no run `all/5`", "2 inconclusive, 1 not run"]);

    // Merged into one folder, next to a later suite.
    fs::create_dir(home.path("reports")).unwrap();
    for shard in ["all/1", "all/2", "all/3"] {
        for entry in fs::read_dir(home.path(shard)).unwrap().flatten() {
            fs::rename(entry.path(), home.path("reports").join(entry.file_name())).unwrap();
        }
    }
    home.run("run first.yaml second.yaml").expect(3, &[]);
    home.run("report reports").expect(0, &rows);
    assert_eq!(home.read("reports/suite.html").matches("<a href").count(), 3);
    home.run("history").expect(0, &["first on local: 2 runs"]);
    assert_eq!(suite_files(&home, "reports").len(), 5);
    home.run("prune --keep 1 --dry-run").expect(0, &["would delete reports/suite-"]);
    home.run("prune --older-than 1d").expect(0, &["deleted 0 of 5 runs"]);
    assert_eq!(suite_files(&home, "reports").len(), 5);
    home.run("prune --keep 1").expect(0, &["deleted 2 of 5 runs"]);
    assert_eq!(suite_files(&home, "reports").len(), 3);
    home.run("report reports").expect(0, &rows);
}

/// A drill that ends at once, and leaves a run without a verdict.
fn failing_setup() -> String {
    format!("{}setup: [{{run: [\"false\"]}}]\n", SHORT.replace("name: short\n", ""))
}

#[test]
fn summary_names_a_missing_shard_and_finds_the_others_at_any_depth() {
    let home = Home::new();
    for name in ["a", "b", "c"] {
        home.write(&format!("drills/{name}.yaml"), &failing_setup());
    }
    home.run("run drills --out all").expect(3, &[]);
    home.run("run drills --shard 1/4 --out all/1").expect(3, &[]);
    home.run("run drills --shard 2/4 --out all/2/reports").expect(3, &[]);
    home.run("run drills --shard 4/4 --out all/4").expect(0, &[]);
    let missing = ["3 drills: 2 inconclusive, 1 not run", "c: shard 3/4 has left no result"];
    home.run("report all").expect(0, &missing);
    home.run("report all/1 all/2 all/3 all/4").expect(2, &missing);
    home.run("report all/4").expect(0, &["3 drills: 3 not run"]);
    home.run("run drills --shard 3/4 --out all/3").expect(3, &[]);
    home.run("report all").expect(0, &["3 drills: 3 inconclusive"]);
}

#[test]
fn drills_of_one_name_stay_apart_and_continue_after_a_move() {
    let home = Home::new();
    let run_in = |project: &str| {
        let mut command = home.command("run drills --out ../reports");
        command.current_dir(home.path(project));
        home.run_command(command).expect(3, &[]);
    };
    for project in ["shop", "chat"] {
        home.write(&format!("{project}/drills/db.yaml"), &failing_setup());
        let remote = format!("[remote \"origin\"]\n\turl = git@example.com:team/{project}.git\n");
        home.write(&format!("{project}/.git/config"), &remote);
        run_in(project);
    }
    fs::rename(home.path("shop"), home.path("moved")).unwrap();
    run_in("moved");
    home.run("report reports").expect(0, &["2 drills", "db (chat/drills)", "db (shop/drills)"]);
    home.run("history")
        .expect(0, &["db (chat/drills) on local: 1 run", "db (shop/drills) on local: 2 runs"]);
    home.run("prune --keep 1").expect(0, &["deleted 1 of 3 runs"]);
}

#[test]
fn run_keeps_its_environment_and_the_lines_of_its_file() {
    let home = Home::new();
    let (base, checks) = SHORT.split_once("checks:").unwrap();
    let environments = "environments: {staging: {workload: {rate: 40/s}}}\n";
    home.write("base.yaml", &format!("{base}{environments}"));
    home.write("s.yaml", &format!("extends: base.yaml\nchecks:{checks}"));
    let shown = ["target local, environment staging", "s.yaml --environment staging --seed"];
    home.run("run s.yaml --environment staging").expect(0, &shown);
    let run = home.run_folder().display().to_string();
    assert!(home.read(&format!("{run}/report.html")).contains("local · staging"));
    home.run("history").expect(0, &["s on local in staging: 1 run"]);
    home.run(&format!("check {run} --scenario s.yaml")).expect(0, &shown);

    let line_of_check = || {
        home.run(&format!("check {run} --json r.json")).expect(0, &shown);
        let document: Value = serde_json::from_str(&home.read("r.json")).unwrap();
        assert_eq!(document["runs"][0]["environment"], "staging");
        let cases = document["runs"][0]["cases"].as_array().unwrap();
        cases.iter().find(|case| case["name"] == "linearizable").unwrap()["line"].as_u64()
    };
    assert_eq!(line_of_check(), Some(2));
    fs::remove_file(format!("{run}/report.json")).unwrap();
    assert_eq!(line_of_check(), None);
}
