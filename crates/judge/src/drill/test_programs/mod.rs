//! Judges the programs of `tests`: each by how it has ended, and all together by whether they have met a fault.

mod text;
mod usage;

use std::time::Duration;

use self::usage::Usage;
use crate::times::window::Window;
use crate::{Case, CaseKind, Code, Finding};
use firedrill_record::history::run::NodeState;
use firedrill_record::history::test_programs::{SuiteCase, SuiteResult, TestOutcome, TestProgram};
use firedrill_record::history::{Change, FaultSpan, Record};

pub use text::describe;

/// The exit codes after SIGKILL and SIGTERM.
const KILLED: [i64; 2] = [137, 143];
/// How long a platform may take to report that a program has ended with its container.
const REPORT_DELAY: Duration = Duration::from_secs(1);

/// One case for each program. If it ran in several nodes, the worst result counts. The cases of their own reports
/// follow.
pub(crate) fn cases(record: &Record) -> Vec<Case> {
    let mut cases: Vec<Case> = vec![];
    for program in &record.tests {
        let case = Case {
            name: format!("test {}", program.name),
            kind: CaseKind::Check,
            line: program.line,
            finding: judge(record, program).about(program.label()),
            seconds: program.to.since(program.from).as_secs_f64(),
        };
        match cases.iter_mut().find(|other| other.name == case.name) {
            Some(other) if case.finding.verdict > other.finding.verdict => *other = case,
            Some(_) => {}
            None => cases.push(case),
        }
    }
    // If its tests overlap, the case of the program says why they have no result.
    for program in record.tests.iter().filter(|program| !has_failed_with_overlap(program)) {
        cases.extend(program.cases.iter().map(|case| Case {
            name: program.label_of(case),
            kind: CaseKind::Check,
            line: program.line,
            finding: judge_case(record, case).about(program.label_of(case)),
            seconds: case.duration.as_secs_f64(),
        }));
    }
    cases
}

fn judge_case(record: &Record, case: &SuiteCase) -> Finding {
    let faults = faults_of_case(record, case);
    match case.result {
        SuiteResult::Passed => Finding::pass(text::case_passed(faults.as_deref())),
        SuiteResult::Skipped => Finding::new(Code::NotApplicable, text::CASE_SKIPPED),
        _ => Finding::new(Code::TestFailed, text::case_failed(case, faults.as_deref()))
            .with_output(&case.details),
    }
}

/// A hook fails its test if its request is refused, and a fault may have hit any fixture.
fn has_failed_with_overlap(program: &TestProgram) -> bool {
    program.refused_requests > 0 && program.outcome != TestOutcome::Exited(0)
}

fn judge(record: &Record, program: &TestProgram) -> Finding {
    if has_failed_with_overlap(program) {
        let summary = format!("{}; {}", text::refused(program), describe(program));
        return Finding::new(Code::TestsOverlap, summary);
    }
    let faults = program.cases.iter().filter_map(|case| faults_of_case(record, case));
    let tested = faults.filter(|faults| !faults.is_empty()).count();
    let mut finding = judge_exit(record, program);
    finding.summary += &text::own_report(program, tested);
    let spared = spared_cases(record, program);
    if !spared.is_empty() && !is_mostly_spared(record, program) {
        finding.summary += &text::spared_cases(&spared);
    }
    finding
}

/// The passed cases that have met no fault, of a program that asks for faults.
fn spared_cases<'a>(record: &Record, program: &'a TestProgram) -> Vec<&'a SuiteCase> {
    if program.fault_requests.is_none_or(|count| count == 0) {
        return vec![];
    }
    program
        .cases
        .iter()
        .filter(|case| case.result == SuiteResult::Passed)
        .filter(|case| faults_of_case(record, case).is_some_and(|faults| faults.is_empty()))
        .collect()
}

fn is_mostly_spared(record: &Record, program: &TestProgram) -> bool {
    let all = program.cases.iter().filter(|case| case.result != SuiteResult::Skipped).count();
    2 * spared_cases(record, program).len() > all
}

fn judge_exit(record: &Record, program: &TestProgram) -> Finding {
    let code = match program.outcome {
        TestOutcome::Exited(0) => {
            return Finding::pass(text::passed(program, faults_met(record, program).len()));
        }
        TestOutcome::Exited(_) | TestOutcome::TimedOut => Code::TestFailed,
        TestOutcome::NotStarted(_) => Code::TestNotStarted,
        _ => Code::TestNotFinished,
    };
    let finding = if let Some(fault) = fault_that_ended(record, program) {
        Finding::new(Code::TestNotFinished, text::ended_by(program, fault)).during(Some(fault))
    } else if code == Code::TestFailed {
        Finding::new(code, text::failed(record, program))
    } else {
        Finding::new(code, describe(program))
    };
    // A failed case has a better message than the end of the output.
    if program.cases.iter().any(|case| case.result == SuiteResult::Failed) {
        return finding;
    }
    finding.with_output(&program.output)
}

/// The fault that has ended a program together with the node in which it ran.
fn fault_that_ended<'a>(record: &'a Record, program: &TestProgram) -> Option<&'a FaultSpan> {
    let node = program.node.as_ref()?;
    let is_own_result = match program.outcome {
        TestOutcome::Exited(code) => !KILLED.contains(&code),
        _ => program.outcome == TestOutcome::TimedOut,
    };
    let is_cause = |window: &Window| {
        let is_active =
            window.injected.issued <= program.to && program.to - REPORT_DELAY <= window.end();
        let mut changes = record.changes.iter().filter(|change| change.fault == window.fault.id);
        let is_down = changes.any(|one| one.node == *node && one.state == Some(NodeState::Down));
        is_active && (is_down || !is_own_result && window.fault.nodes.contains(node))
    };
    Window::all(record).find(is_cause).map(|window| window.fault)
}

/// The proven faults that were in effect while a program ran.
fn faults_met<'a>(record: &'a Record, program: &TestProgram) -> Vec<Window<'a>> {
    let is_met = |window: &Window| {
        window.injected.unproven.is_none()
            && window.injected.effective < program.to
            && program.from < window.end()
    };
    Window::all(record).filter(is_met).collect()
}

/// The faults of a case's time, if that is known. A case may fail at the very start of an injection.
fn faults_of_case<'a>(record: &'a Record, case: &SuiteCase) -> Option<Vec<Window<'a>>> {
    let [from, to] = case.time?;
    let is_met = |window: &Window| {
        let Change { issued, effective, .. } = *window.injected;
        let start = if case.result == SuiteResult::Failed { issued } else { effective };
        start < to && from < window.end()
    };
    Some(Window::all(record).filter(is_met).collect())
}

/// Whether a program has used the system during any fault. `None`: it has met none.
fn usage_of(record: &Record, program: &TestProgram) -> Option<Usage> {
    faults_met(record, program).iter().map(|fault| usage::during(record, program, fault)).max()
}

/// The programs that should have met a fault, and have this usage.
fn with_usage(record: &Record, usage: Option<Usage>) -> Vec<&TestProgram> {
    record.tests.iter().filter(|one| one.expects_faults && usage_of(record, one) == usage).collect()
}

fn has_skipped_all(program: &TestProgram) -> bool {
    let is_skipped = |case: &SuiteCase| case.result == SuiteResult::Skipped;
    !program.cases.is_empty() && program.cases.iter().all(is_skipped)
}

/// The doubt about a drill whose programs have all succeeded, and have not used the system during a fault.
pub(crate) fn missing_fault(record: &Record) -> Option<Finding> {
    let last_end = record.tests.iter().map(|program| program.to).max()?;
    let has_succeeded = record.tests.iter().all(|one| one.outcome == TestOutcome::Exited(0));
    let without_fault = with_usage(record, None).len();
    let without_use = with_usage(record, Some(Usage::Unused)).len();
    if !has_succeeded || without_fault + without_use < record.tests.len() {
        return None;
    }
    let summary = if without_use > 0 {
        text::NO_USE.into()
    } else if record.tests.iter().all(has_skipped_all) {
        text::ALL_SKIPPED.into()
    } else if record.tests.iter().all(|one| one.fault_requests == Some(0)) {
        text::NO_REQUEST.into()
    } else {
        text::no_fault(record.clock(), last_end)
    };
    Some(Finding::new(Code::NoFaultDuringTests, summary))
}

/// Names the programs of a passed drill that may have been spared by all faults.
pub(crate) fn not_tested(record: &Record) -> Option<String> {
    let sentences = [
        (None, text::without_fault as fn(&[&TestProgram]) -> String),
        (Some(Usage::Unused), text::without_use),
        (Some(Usage::Unknown), text::unknown_use),
    ];
    let mut found = vec![];
    for (usage, sentence) in sentences {
        let mut programs = with_usage(record, usage);
        // A program that asks for faults says by itself that it is using the system.
        programs.retain(|one| usage != Some(Usage::Unknown) || one.fault_requests.is_none());
        if !programs.is_empty() {
            found.push(sentence(&programs));
        }
    }
    for program in &record.tests {
        if program.refused_requests > 0 {
            found.push(format!("{}: {}", program.label(), text::refused(program)));
        }
        if usage_of(record, program).is_some() && is_mostly_spared(record, program) {
            found.push(text::mostly_spared(program, &spared_cases(record, program)));
        }
    }
    (!found.is_empty()).then(|| found.join("; "))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use firedrill_testkit::records::{ms, record};

    pub(crate) fn all() -> Vec<Finding> {
        let finding = |(outcome, refused_requests)| {
            let mut program = TestProgram::default();
            program.refused_requests = refused_requests;
            program.outcome = outcome;
            program.to = ms(2e3);
            program.expects_faults = true;
            let mut run = record("requests");
            run.tests.push(program);
            missing_fault(&run).unwrap_or_else(|| cases(&run).remove(0).finding)
        };
        let missing = TestOutcome::NotStarted("no such program".into());
        let [passed, failed] = [0, 1].map(TestOutcome::Exited);
        [(passed, 0), (failed.clone(), 0), (missing, 0), (TestOutcome::Running, 0), (failed, 2)]
            .map(finding)
            .into()
    }

    #[test]
    fn cases_without_a_fault_are_named_or_listed() {
        let with_spared = |count: usize| {
            let mut run = record("requests");
            run.faults.push(firedrill_testkit::records::kill(0, ms(5e3), ms(6e3)));
            let mut program = TestProgram::default();
            program.outcome = TestOutcome::Exited(0);
            program.to = ms(9e3);
            program.fault_requests = Some(3);
            for (index, name) in ["a", "b", "c"].into_iter().enumerate() {
                let mut case = SuiteCase::default();
                case.name = name.into();
                case.time = Some([ms(1e3), ms(if index < count { 2e3 } else { 7e3 })]);
                program.cases.push(case);
            }
            run.tests.push(program);
            (cases(&run).remove(0).finding.summary, not_tested(&run))
        };
        let (summary, entry) = with_spared(1);
        assert!(summary.ends_with("; without one: a") && entry.is_none(), "{summary}");
        assert!(with_spared(2).1.unwrap().starts_with("most cases of test "));
    }

    #[test]
    fn skipped_suite_is_named_as_the_cause() {
        let mut case = SuiteCase::default();
        case.result = SuiteResult::Skipped;
        let mut program = TestProgram::default();
        program.outcome = TestOutcome::Exited(0);
        program.expects_faults = true;
        program.cases.push(case);
        let mut run = record("requests");
        run.tests.push(program);
        assert_eq!(missing_fault(&run).unwrap().summary, text::ALL_SKIPPED);
    }

    #[test]
    fn only_an_exit_code_is_a_failure() {
        let expected = [
            (Code::NoFaultDuringTests, "before any fault was in effect"),
            (Code::TestFailed, "before any fault; `firedrill try` runs it without faults"),
            (Code::TestNotStarted, "it did not start: no such program"),
            (Code::TestNotFinished, "the record does not have its end"),
            (Code::TestsOverlap, "`-p 1` for Go; exit code 1 after 2.00 s"),
        ];
        for (finding, (code, text)) in all().iter().zip(expected) {
            assert!(finding.code == code && finding.summary.ends_with(text), "{finding:?}");
        }
    }
}
