//! The sentences about the programs of `tests`.

use crate::describe::{self, count, millis};
use firedrill_record::history::test_programs::{TestOutcome, TestProgram};
use firedrill_record::history::{FaultSpan, Record, Time};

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

pub(super) fn ended_by(program: &TestProgram, fault: &FaultSpan) -> String {
    format!("its own node was hit by {} ({})", describe::fault(fault), describe(program))
}

pub(super) fn output(program: &TestProgram) -> impl Iterator<Item = String> {
    program.output.iter().map(|line| format!("| {line}"))
}

pub(super) fn no_fault(last_end: Time) -> String {
    format!("the tests had ended at {last_end:#}, before any fault was in effect")
}

pub(super) fn without_fault(programs: &[&TestProgram]) -> String {
    let names = Vec::from_iter(programs.iter().map(|program| program.label()));
    format!("no fault was in effect during {}", names.join(", "))
}
