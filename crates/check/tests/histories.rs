//! Runs the checks on recorded histories. The folder is the expected verdict (`pass`, `fail`, `inconclusive`), and the
//! file name up to `--` is the check.
//!
//! The header of a history can have two labels with JSON. `check`: the check with its parameters. `finding`: the data
//! of the finding, which each history in `fail` needs.
#![allow(clippy::unwrap_used, clippy::panic)]

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use firedrill_check::check::{Code, Finding, Spec, Verdict, catalogue};
use firedrill_check::history::file;
use serde::Deserialize;

/// The data that a finding must have.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct Expected {
    code: Code,
    object: Option<String>,
    #[serde(default)]
    operations: Vec<u64>,
    fault: Option<u32>,
    /// Some of the figures, rounded to two decimal places.
    #[serde(default)]
    figures: BTreeMap<String, f64>,
}

impl Expected {
    fn is_met(&self, finding: &Finding) -> bool {
        let is_near = |(name, value): (&String, &f64)| {
            finding.figures.get(name).is_some_and(|found| (found - value).abs() < 0.01)
        };
        finding.code == self.code
            && finding.object == self.object
            && finding.operations == self.operations
            && finding.fault == self.fault
            && self.figures.iter().all(is_near)
    }
}

fn recorded(folder: &str) -> Vec<PathBuf> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/histories").join(folder);
    let mut files: Vec<_> =
        std::fs::read_dir(root).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.sort();
    files
}

fn check_name(path: &Path) -> String {
    let stem = path.file_stem().unwrap().to_str().unwrap();
    stem.split_once("--").unwrap_or_else(|| panic!("{stem}: no `--` in the name")).0.to_string()
}

fn judge_file(path: &Path) -> (Finding, BTreeMap<String, String>) {
    let record = file::read(path).unwrap_or_else(|e| panic!("{e}"));
    let labels = record.header.labels.clone();
    let name = check_name(path);
    let spec: Spec = match labels.get("check") {
        Some(text) => serde_json::from_str(text).unwrap(),
        None if name == "queue" => Spec::Queue(Default::default()),
        None if name == "convergence" => Spec::Convergence(Default::default()),
        None => serde_json::from_value(name.as_str().into()).unwrap(),
    };
    assert_eq!(spec.name(), name, "{}", path.display());
    assert_eq!(spec.fits(&record.header.workload.model), Ok(()), "{}", path.display());
    (spec.check(&record), labels)
}

#[test]
fn valid_histories_pass() {
    for path in recorded("pass") {
        let (finding, _) = judge_file(&path);
        assert_eq!(finding.verdict, Verdict::Pass, "{}: {finding:#?}", path.display());
    }
}

#[test]
fn histories_that_may_hide_a_violation_are_inconclusive() {
    for path in recorded("inconclusive") {
        let (finding, _) = judge_file(&path);
        assert_eq!(finding.verdict, Verdict::Inconclusive, "{}: {finding:#?}", path.display());
    }
}

#[test]
fn invalid_histories_fail_with_the_expected_finding() {
    let mut mismatches = vec![];
    for path in recorded("fail") {
        let (finding, labels) = judge_file(&path);
        let label = labels
            .get("finding")
            .unwrap_or_else(|| panic!("{}: no label `finding`", path.display()));
        let expected: Expected = serde_json::from_str(label).unwrap();
        let is_met = expected.is_met(&finding) && !finding.evidence.is_empty();
        if finding.verdict != Verdict::Fail || !is_met {
            mismatches.push(format!("{}: expected {expected:?}: {finding:?}", path.display()));
        }
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}

#[test]
fn every_check_has_a_passing_and_a_failing_history() {
    for folder in ["pass", "fail"] {
        let have: BTreeSet<_> = recorded(folder).iter().map(|p| check_name(p)).collect();
        // The later checks need more than a history. The simulator has their defects.
        for entry in catalogue().into_iter().take_while(|entry| entry.name != "delivery") {
            assert!(have.contains(&entry.name), "no {folder}/{}--*.jsonl", entry.name);
        }
    }
}

#[test]
fn written_record_reads_back_unchanged() {
    let path = recorded("fail").into_iter().find(|p| check_name(p) == "recovery").unwrap();
    let record = file::read(&path).unwrap();
    let copy = tempfile::NamedTempFile::new().unwrap();
    file::write_lines(&record, &mut copy.as_file()).unwrap();
    assert_eq!(file::read(copy.path()).unwrap(), record);
}
