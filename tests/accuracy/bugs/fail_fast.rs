//! Tests that a drill with `fail_fast` stops as soon as a client gets a wrong answer, and reports when that was.

use super::drill::{Drilled, at_once, conclusive};
use super::{DRILLS, ROWS, Row};

/// The bugs that are detected by a check that can run during the drill.
fn rows() -> Vec<&'static Row> {
    let followed = |row: &&Row| matches!(row.model, "register" | "log");
    ROWS.iter().filter(followed).collect()
}

fn ended(drilled: &Drilled) -> String {
    let cases = drilled.cases();
    let case = cases.into_iter().find(|case| case.name == "drill ran to its end");
    case.map(|case| case.summary).unwrap_or_default()
}

#[test]
fn fail_fast_stops_the_drill_at_the_first_wrong_answer() {
    let rows = rows();
    assert_eq!(rows.len(), 4);
    let told = at_once(&rows, |row| {
        for seed in 1..=DRILLS {
            let scenario = row.scenario() + "fail_fast: true\nduration: 40s\n";
            let drilled = conclusive(&scenario, seed, &[]);
            let told = ended(&drilled);
            if drilled.code == Some(1) && told.contains("fail fast, at ") {
                let check = row.caught_by[0];
                let fails = drilled.cases().iter().any(|c| c.name == check && c.status == "fail");
                assert!(fails, "{check} of the record says something else: {}", drilled.story());
                drilled.forget();
                return Some(told);
            }
            // If the drill was not stopped, the final check must have found nothing either.
            assert_eq!(drilled.code, Some(0), "{}", drilled.story());
            drilled.forget();
        }
        None
    });
    for (row, told) in rows.iter().zip(told) {
        let told = told.unwrap_or_else(|| panic!("{}: not caught in {DRILLS} drills", row.name()));
        println!("{}: {told}", row.name());
    }
}
