//! The figures below the verdict of a page.

use super::summary::own_faults;
use crate::headlines::DATA_LOSS;
use crate::{CaseReport, Headline, Limit, RunReport, Status};
use firedrill_judge::Code;
use firedrill_judge::blame::is_loss;
use firedrill_judge::key_figures::Metric;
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
    // A check that also counts losses may have failed for late or duplicate data.
    if !is_loss(case.code)
        && !has_losses(report)
        && let Some(loss) = tiles.iter_mut().find(|tile| tile.label == DATA_LOSS)
    {
        for limit in loss.limits.iter_mut().filter(|limit| is_of_case(limit)) {
            *limit = Limit { status: Status::Skipped, case: None, ..limit.clone() };
        }
    }
    let first = match tiles.iter().position(|tile| tile.limits.iter().any(is_of_case)) {
        Some(at) => tiles.remove(at),
        None => failure_tile(case, report),
    };
    tiles.insert(0, first);
    tiles
}

fn has_losses(report: &RunReport) -> bool {
    let lost = report.key_figures.as_ref().and_then(|figures| figures.get(Metric::Loss));
    lost.is_some_and(|figure| figure.value > 0.0)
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
        // The summary of such a check begins with the number of its violations.
        Code::LateMessage | Code::Duplicate | Code::OutOfOrder
            if case.summary.starts_with(|c: char| c.is_ascii_digit()) =>
        {
            let clause = case.summary.split(';').next().unwrap_or_default();
            let figure = [" at ", " by ", ": "]
                .iter()
                .fold(clause, |text, end| text.split(end).next().unwrap_or(text));
            shorten::text(figure, 50)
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
