//! What released versions have stored: every later version opens it, and reaches the same verdicts.
//!
//! `released/VERSION/expected.tsv` has a line for each run: its folder, the exit code of `firedrill check`, and the
//! status of each check.

use std::fs;
use std::path::Path;
use std::process::Command;

use firedrill::drill::journal::{self, Undo};
use firedrill_testkit::{Home, repository};
use serde_json::Value;

/// `linearizable=pass recovery=pass ...`, as in the expectations.
fn statuses(report: &Value) -> String {
    let cases = report["runs"][0]["cases"].as_array().unwrap();
    let checks = cases.iter().filter(|case| case["kind"] == "check");
    let status = |case: &Value| {
        format!(
            "{}={}",
            case["name"].as_str().unwrap().replace(' ', "_"),
            case["status"].as_str().unwrap()
        )
    };
    checks.map(status).collect::<Vec<_>>().join(" ")
}

#[test]
fn recorded_runs_keep_their_verdicts() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/released");
    let home = tempfile::tempdir().unwrap();
    let report = home.path().join("report.json");
    let mut runs = 0;
    for version in fs::read_dir(&root).unwrap() {
        let folder = version.unwrap().path();
        for line in fs::read_to_string(folder.join("expected.tsv")).unwrap().lines() {
            let [run, code, expected] = line.split('\t').collect::<Vec<_>>()[..] else {
                panic!("{line}")
            };
            let check = Command::new(env!("CARGO_BIN_EXE_firedrill"))
                .arg("check")
                .arg(folder.join(run))
                .arg("--json")
                .arg(&report)
                .output()
                .unwrap();
            let output = String::from_utf8_lossy(&check.stdout);
            assert_eq!(check.status.code().unwrap().to_string(), code, "{run}: {output}");
            let report = serde_json::from_str(&fs::read_to_string(&report).unwrap()).unwrap();
            assert_eq!(statuses(&report), expected.trim(), "{run}: {output}");
            runs += 1;
        }
    }
    assert!(runs >= 28, "{runs}");
}

#[test]
fn suite_and_baseline_keep_their_results() {
    let home = Home::new();
    let stored = repository().join("tests/fixtures/released/363b8e1/.");
    assert!(
        Command::new("cp").arg("-r").arg(stored).arg(home.path("")).status().unwrap().success()
    );
    home.run("report suite").expect(0, &["2 drills in slow: 1 passed, 1 known failure"]);
    let compared = home.run("compare suite/baseline.json runs/released-extends");
    let outage = compared.out.lines().find(|line| line.starts_with("released-extends"));
    assert_eq!(outage.unwrap().matches("91 ms").count(), 2, "{}", compared.out);
}

#[test]
fn journal_keeps_its_open_changes() {
    let found =
        journal::find(&repository().join("tests/fixtures/released/363b8e1/journal")).unwrap();
    let ids: Vec<_> = found.open.iter().map(|(id, _)| *id).collect();
    assert_eq!((ids, found.closed), (vec![3, 2, 1], false));
    assert_eq!(found.open[0].1, Undo::Command(vec!["rm".into(), "injected".into()]));
}
