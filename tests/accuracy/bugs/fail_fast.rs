//! Tests that a drill with `fail_fast` stops as soon as a client gets a wrong answer, and reports when that was.

use super::drill::{DrillResult, conclusive, map_parallel};
use super::{DRILLS, ROWS, Row};

/// The bugs that are detected by a check that can run during the drill.
fn rows() -> Vec<&'static Row> {
    let followed = |row: &&Row| matches!(row.model, "register" | "log");
    ROWS.iter().filter(followed).collect()
}

fn end_summary(result: &DrillResult) -> String {
    let cases = result.cases();
    let case = cases.into_iter().find(|case| case.name == "drill ran to its end");
    case.map(|case| case.summary).unwrap_or_default()
}

#[test]
fn fail_fast_stops_the_drill_at_the_first_wrong_answer() {
    let rows = rows();
    assert_eq!(rows.len(), 4);
    let summary = map_parallel(&rows, |row| {
        for seed in 1..=DRILLS {
            let scenario = row.scenario() + "fail_fast: true\nduration: 40s\n";
            let result = conclusive(&scenario, seed, &[]);
            let summary = end_summary(&result);
            if result.code == Some(1) && summary.contains("fail fast, at ") {
                let check = row.caught_by[0];
                let fails = result.cases().iter().any(|c| c.name == check && c.status == "fail");
                assert!(fails, "{check} of the record says something else: {}", result.describe());
                result.remove_folder();
                return Some(summary);
            }
            // If the drill was not stopped, the final check must have found nothing either.
            assert_eq!(result.code, Some(0), "{}", result.describe());
            result.remove_folder();
        }
        None
    });
    for (row, summary) in rows.iter().zip(summary) {
        let summary =
            summary.unwrap_or_else(|| panic!("{}: not caught in {DRILLS} drills", row.name()));
        println!("{}: {summary}", row.name());
    }
}
