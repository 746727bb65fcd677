//! Runs that released versions recorded: every later version opens them, and reaches the same verdicts.
//!
//! `released/VERSION/expected.tsv` has a line for each run: its folder, the exit code of `firedrill check`, and the
//! status of each check.

use std::fs;
use std::path::Path;
use std::process::Command;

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
    assert!(runs >= 12, "{runs}");
}
