//! Compares verdicts with the truth, and counts the results.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::list::Place;

const RUNBOOK_FAILED: &str = "runbook-failed";

/// How firedrill did in one drill.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Grade {
    Right,
    WrongPass,
    /// A healthy system failed, or a broken one failed only for other causes than its defect.
    WrongFailure,
    /// firedrill gave no verdict, or refused the scenario.
    Inconclusive,
    NotRestored,
    /// This machine lacks something that the drill needs.
    NotRun,
}

impl Grade {
    const ALL: [Grade; 6] = {
        use Grade::*;
        [Right, WrongPass, WrongFailure, Inconclusive, NotRestored, NotRun]
    };

    /// Its name in the output.
    pub fn name(self) -> &'static str {
        match self {
            Grade::Right => "right",
            Grade::WrongPass => "wrong pass",
            Grade::WrongFailure => "wrong failure",
            Grade::Inconclusive => "inconclusive",
            Grade::NotRestored => "not restored",
            Grade::NotRun => "not run",
        }
    }
}

/// A grade, with the codes of the verdict or another reason.
#[derive(Debug)]
pub struct Outcome {
    pub grade: Grade,
    pub reason: String,
}

/// Grades the exit code and the JSON report of a drill that must fail with one of `expected`, or else must pass.
pub fn compare(expected: &[String], exit_code: Option<i32>, report: &Value) -> Outcome {
    // firedrill writes a report whenever a drill fails, so this exit code is that of the drill's wrapper.
    if exit_code == Some(1) && report.is_null() {
        return Outcome { grade: Grade::NotRun, reason: "its lab did not start".into() };
    }
    let run = &report["runs"][0];
    let cases = run["cases"].as_array().into_iter().flatten();
    let deciding = cases.filter(|case| case["status"] == run["verdict"] && exit_code != Some(0));
    let codes: BTreeSet<&str> = deciding.filter_map(|case| case["code"].as_str()).collect();
    let left = run["left_behind"].as_array().map_or(0, Vec::len);
    let grade = match exit_code {
        _ if run["verdict"] == "skipped" => Grade::NotRun,
        Some(0) if expected.is_empty() => Grade::Right,
        Some(0) => Grade::WrongPass,
        Some(1) if expected.iter().any(|code| codes.contains(code.as_str())) => Grade::Right,
        Some(1) => Grade::WrongFailure,
        // firedrill never reverts a runbook, so on a running system, it reports where a broken one has stopped.
        Some(4) if codes.contains(RUNBOOK_FAILED) && expected == [RUNBOOK_FAILED] && left == 1 => {
            Grade::Right
        }
        Some(4) => Grade::NotRestored,
        _ => Grade::Inconclusive,
    };
    let reason = match exit_code {
        _ if grade == Grade::NotRun => run["cases"][0]["summary"].as_str().unwrap_or("").into(),
        Some(2) => "the scenario was refused".into(),
        None => "firedrill crashed or did not end".into(),
        _ => codes.into_iter().collect::<Vec<_>>().join(", "),
    };
    Outcome { grade, reason }
}

/// The counts for each place and in all, as a Markdown table.
pub fn table(grades: &[(Place, Grade)]) -> String {
    let header = Grade::ALL.map(Grade::name).join(" | ");
    let mut text = format!("| place | {header} |\n|---|{}\n", "---|".repeat(Grade::ALL.len()));
    let places: BTreeSet<_> = grades.iter().map(|(place, _)| Some(*place)).collect();
    for row in places.into_iter().chain([None]) {
        let in_row = || grades.iter().filter(|(place, _)| row.is_none_or(|row| row == *place));
        let count = |column| in_row().filter(|(_, grade)| *grade == column).count().to_string();
        let name = row.map_or("all".into(), |place| place.to_string());
        text += &format!("| {name} | {} |\n", Grade::ALL.map(count).join(" | "));
    }
    text
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::Grade::*;
    use super::*;

    #[test]
    fn only_the_true_verdict_with_its_cause_is_right() {
        for (exit_code, verdict, code, if_healthy, if_broken) in [
            (Some(0), "pass", "ok", Right, WrongPass),
            (Some(1), "fail", "lost-write", WrongFailure, Right),
            (Some(1), "fail", "recovery-too-slow", WrongFailure, WrongFailure),
            (Some(2), "inconclusive", "aborted", Inconclusive, Inconclusive),
            (Some(3), "inconclusive", "runner-busy", Inconclusive, Inconclusive),
            (Some(3), "skipped", "skipped", NotRun, NotRun),
            (Some(4), "fail", "lost-write", NotRestored, NotRestored),
            (None, "pass", "ok", Inconclusive, Inconclusive),
        ] {
            let cases = json!([{"status": verdict, "code": code}]);
            let report = json!({"runs": [{"verdict": verdict, "cases": cases}]});
            let grade = |expected: &[String]| compare(expected, exit_code, &report).grade;
            let grades = [grade(&[]), grade(&["lost-write".into()])];
            assert_eq!(grades, [if_healthy, if_broken], "{exit_code:?} {report}");
        }
    }

    #[test]
    fn lab_that_does_not_start_is_no_wrong_failure() {
        assert_eq!(compare(&[], Some(1), &Value::Null).grade, NotRun);
    }

    #[test]
    fn table_counts_each_place_and_all() {
        let text =
            table(&[(Place::Docker, WrongPass), (Place::Local, Right), (Place::Docker, Right)]);
        let rows = [
            "| local | 1 | 0 | 0 | 0 | 0 | 0 |",
            "| docker | 1 | 1 | 0 | 0 | 0 | 0 |",
            "| all | 2 | 1 | 0 | 0 | 0 | 0 |",
        ];
        assert_eq!(text.lines().skip(2).collect::<Vec<_>>(), rows);
    }
}
