//! The sentences about the programs of `tests`.

use crate::describe::{self, count, millis};
use crate::times::window::Window;
use firedrill_record::history::test_programs::{SuiteCase, SuiteResult, TestOutcome, TestProgram};
use firedrill_record::history::{FaultSpan, LoadClock, Record, Time};

pub(super) const NO_USE: &str = "the nodes got no traffic from the tests during any fault; check \
                                 the address that they use, and give the fault `every`";
pub(super) const NO_REQUEST: &str = "the tests have `faults: on-request`, and never asked for \
                                     faults; load the plugin for your test runner \
                                     (docs/own-tests.md#spare-the-fixtures)";
pub(super) const ALL_SKIPPED: &str = "the test runner has skipped all tests";
pub(super) const CASE_SKIPPED: &str = "the suite has skipped it";

/// The state of a program: `exit code 1 after 12.0 s`.
pub fn describe(program: &TestProgram) -> String {
    let time = millis(program.to.since(program.last_start).as_secs_f64() * 1e3);
    let runs = program.runs;
    match &program.outcome {
        TestOutcome::Exited(0) if runs > 1 => format!("exit code 0 in all {runs} runs"),
        TestOutcome::Exited(code) if runs > 1 => format!("exit code {code} in run {runs}"),
        TestOutcome::Exited(code) => format!("exit code {code} after {time}"),
        TestOutcome::TimedOut => format!("still running at its `timeout`, ended after {time}"),
        TestOutcome::NotStarted(why) => format!("it did not start: {why}"),
        TestOutcome::Ended(why) => format!("no result after {time}: {why}"),
        TestOutcome::Running => "the record does not have its end".into(),
        _ => "the drill ended before it started".into(),
    }
}

pub(super) fn passed(program: &TestProgram, faults: usize) -> String {
    match faults {
        0 => format!("{}, without a fault", describe(program)),
        _ => format!("{}, under {}", describe(program), count(faults, "fault")),
    }
}

pub(super) fn failed(record: &Record, program: &TestProgram) -> String {
    let node = program.node.as_ref().map(|node| format!("in {node}, ")).unwrap_or_default();
    let mut injections = record.faults.iter().filter_map(|fault| fault.injected.as_ref());
    let time =
        if injections.any(|change| change.issued < program.to) { "" } else { ", before any fault" };
    format!("{node}{}{time}; `firedrill try` runs it without faults", describe(program))
}

pub(super) fn refused(program: &TestProgram) -> String {
    format!(
        "firedrill refused {} for faults, because another test had them; run one test at a time, \
         with `--runInBand` for Jest, `--no-file-parallelism` for Vitest, `--test-concurrency=1` \
         for node, or `-p 1` for Go",
        count(program.refused_requests as usize, "request")
    )
}

pub(super) fn ended_by(program: &TestProgram, fault: &FaultSpan) -> String {
    format!("its own node was hit by {} ({})", describe::fault(fault), describe(program))
}

pub(super) fn no_fault(clock: LoadClock, last_end: Time) -> String {
    format!(
        "the tests had ended at {last_end}, before any fault was in effect",
        last_end = clock.exactly(last_end)
    )
}

/// What a program's JUnit files say, as further clauses. `tested`: the number of its cases that have met a fault.
pub(super) fn own_report(program: &TestProgram, tested: usize) -> String {
    let mut text = String::new();
    let cases = || program.cases.iter().filter(|case| case.result != SuiteResult::Skipped);
    let all = count(cases().count(), "case");
    let failed = cases().filter(|case| case.result == SuiteResult::Failed).count();
    if failed > 0 {
        text += &format!("; {failed} of its {all} failed");
    }
    match cases().filter(|case| case.time.is_none()).count() {
        _ if program.cases.is_empty() => {}
        0 => text += &format!("; {tested} of its {all} met a fault"),
        unknown if unknown == cases().count() => {
            text += &format!("; its report does not show when its {all} ran");
        }
        unknown => {
            text += &format!("; {tested} of its {all} met a fault, and {unknown} have no times");
        }
    }
    program.junit_problems.iter().fold(text, |text, problem| format!("{text}; {problem}"))
}

/// `faults`: those of the case's time, if that is known.
pub(super) fn case_passed(faults: Option<&[Window]>) -> String {
    format!("passed{}", under(faults))
}

pub(super) fn case_failed(case: &SuiteCase, faults: Option<&[Window]>) -> String {
    let message = if case.message.is_empty() { "failed" } else { &case.message };
    format!("{message}{}", under(faults))
}

fn under(faults: Option<&[Window]>) -> String {
    match faults {
        None => String::new(),
        Some([]) => ", without a fault".into(),
        Some([only]) => format!(", under {}", describe::fault(only.fault)),
        Some(all @ [.., last]) => {
            format!(", under {} faults, last {}", all.len(), describe::fault(last.fault))
        }
    }
}

fn labels(programs: &[&TestProgram]) -> String {
    programs.iter().map(|program| program.label()).collect::<Vec<_>>().join(", ")
}

pub(super) fn without_fault(programs: &[&TestProgram]) -> String {
    format!("no fault was in effect during {}", labels(programs))
}

fn case_names(cases: &[&SuiteCase]) -> String {
    firedrill_text::shorten::list(cases.iter().map(|case| &case.name), 3)
}

pub(super) fn spared_cases(cases: &[&SuiteCase]) -> String {
    format!("; without one: {}", case_names(cases))
}

pub(super) fn mostly_spared(program: &TestProgram, cases: &[&SuiteCase]) -> String {
    format!(
        "most cases of {} met no fault: {}; let the faults come more often",
        program.label(),
        case_names(cases)
    )
}

pub(super) fn without_use(programs: &[&TestProgram]) -> String {
    format!("the nodes got no traffic during the faults of {}", labels(programs))
}

pub(super) fn unknown_use(programs: &[&TestProgram]) -> String {
    format!("the traffic does not show whether {} used the system in a fault", labels(programs))
}
