//! The figures below the verdict of a page.

use super::summary::own_faults;
use crate::{CaseReport, Headline, Limit, RunReport, Status};
use firedrill_judge::Code;
use firedrill_text::shorten;

/// The headlines, with the check that failed first. Empty if the load never began.
pub(super) fn tiles(report: &RunReport) -> Vec<Headline> {
    let titled = |figure: &Headline| Headline { label: figure.title().into(), ..figure.clone() };
    let mut tiles: Vec<_> = report.headlines.iter().map(titled).collect();
    if let Some(tests) = tests_tile(report) {
        // Without clients, only a check measures anything.
        tiles.retain(|tile| report.workload.is_some() || !tile.limits.is_empty());
        tiles.push(tests);
    }
    let Some(case) = report.cause().filter(|case| case.status == Status::Fail) else {
        return if report.load_began_s.is_some() { tiles } else { vec![] };
    };
    let is_of_case = |limit: &Limit| limit.case.as_ref() == Some(&case.name);
    let first = match tiles.iter().position(|tile| tile.limits.iter().any(is_of_case)) {
        Some(at) => tiles.remove(at),
        None => failure_tile(case, report),
    };
    tiles.insert(0, first);
    tiles
}

/// The tile of a failed check that has no headline.
fn failure_tile(case: &CaseReport, report: &RunReport) -> Headline {
    let value: String = match case.code {
        Code::Other => "failed".into(),
        Code::LatencyTooHigh => {
            let figure = case.summary.split([',', ';']).next().unwrap_or_default();
            figure.trim_start_matches("latency ").into()
        }
        Code::ProbeFailed => {
            shorten::text(case.summary.split(" at ").next().unwrap_or_default(), 40)
        }
        code => code.name().replace('-', " "),
    };
    let note =
        if case.is_of_suite() { own_faults(case, report).trim().into() } else { String::new() };
    let limit = Limit {
        measured: None,
        status: Status::Fail,
        text: case.line.map(|line| format!("line {line} of the scenario")).unwrap_or_default(),
        case: None,
    };
    Headline { label: case.name.clone(), value, note, served_percent: None, limits: vec![limit] }
}

/// Counts the cases of the programs of `tests`, or else the programs. `None`: the scenario has none.
fn tests_tile(report: &RunReport) -> Option<Headline> {
    let all = report.cases.iter().filter(|case| case.name.starts_with("test "));
    let (cases, programs): (Vec<&CaseReport>, Vec<&CaseReport>) =
        all.filter(|case| case.code != Code::NotApplicable).partition(|case| case.is_of_suite());
    let counted = if cases.is_empty() { &programs } else { &cases };
    if counted.is_empty() {
        return None;
    }
    let passed = counted.iter().filter(|case| case.status == Status::Pass).count();
    let limits = programs.iter().map(|program| Limit {
        measured: None,
        status: program.status,
        text: program.name.clone(),
        case: Some(program.name.clone()),
    });
    Some(Headline {
        label: "Tests".into(),
        value: format!("{passed} of {} passed", counted.len()),
        note: String::new(),
        served_percent: None,
        limits: limits.collect(),
    })
}
