//! Judges the programs of `tests`: each by how it has ended, and all together by whether they have met a fault.

mod text;

use std::time::Duration;

use crate::times::window::Window;
use crate::{Case, CaseKind, Code, Finding};
use firedrill_record::history::FaultSpan;
use firedrill_record::history::run::{NodeState, Run};
use firedrill_record::history::test_programs::{TestOutcome, TestProgram};

pub use text::describe;

/// The exit codes after SIGKILL and SIGTERM.
const KILLED: [i64; 2] = [137, 143];
/// How long a platform may take to report that a program has ended with its container.
const REPORT_DELAY: Duration = Duration::from_secs(1);

/// One case for each program. If it ran in several nodes, the worst result counts.
pub(crate) fn cases(run: &Run) -> Vec<Case> {
    let mut cases: Vec<Case> = vec![];
    for program in &run.tests {
        let case = Case {
            name: format!("test {}", program.name),
            kind: CaseKind::Check,
            line: program.line,
            finding: judge(run, program).about(program.label()),
            seconds: program.to.since(program.from).as_secs_f64(),
        };
        match cases.iter_mut().find(|other| other.name == case.name) {
            Some(other) if case.finding.verdict > other.finding.verdict => *other = case,
            Some(_) => {}
            None => cases.push(case),
        }
    }
    cases
}

fn judge(run: &Run, program: &TestProgram) -> Finding {
    let code = match program.outcome {
        TestOutcome::Exited(0) => {
            return Finding::pass(text::passed(program, faults_met(run, program)));
        }
        TestOutcome::Exited(_) | TestOutcome::TimedOut => Code::TestFailed,
        TestOutcome::NotStarted(_) => Code::TestNotStarted,
        _ => Code::TestNotFinished,
    };
    let finding = if let Some(fault) = fault_that_ended(run, program) {
        Finding::new(Code::TestNotFinished, text::ended_by(program, fault)).during(Some(fault))
    } else if code == Code::TestFailed {
        Finding::new(code, text::failed(&run.record, program))
    } else {
        Finding::new(code, describe(program))
    };
    finding.with_evidence(text::output(program))
}

/// The fault that has ended a program together with the node in which it ran.
fn fault_that_ended<'a>(run: &'a Run, program: &TestProgram) -> Option<&'a FaultSpan> {
    let node = program.node.as_ref()?;
    let is_own_result = match program.outcome {
        TestOutcome::Exited(code) => !KILLED.contains(&code),
        _ => program.outcome == TestOutcome::TimedOut,
    };
    let is_cause = |window: &Window| {
        let is_active =
            window.injected.issued <= program.to && program.to - REPORT_DELAY <= window.end();
        let mut changes = run.changes.iter().filter(|change| change.fault == window.fault.id);
        let is_down = changes.any(|one| one.node == *node && one.state == Some(NodeState::Down));
        is_active && (is_down || !is_own_result && window.fault.nodes.contains(node))
    };
    Window::all(&run.record).find(is_cause).map(|window| window.fault)
}

/// The number of proven faults that were in effect while a program ran.
fn faults_met(run: &Run, program: &TestProgram) -> usize {
    let is_met = |window: &Window| {
        window.injected.unproven.is_none()
            && window.injected.effective < program.to
            && program.from < window.end()
    };
    Window::all(&run.record).filter(is_met).count()
}

/// The programs that should have met a fault, and have not.
fn without_fault(run: &Run) -> Vec<&TestProgram> {
    run.tests.iter().filter(|one| one.expects_faults && faults_met(run, one) == 0).collect()
}

/// The doubt about a drill whose programs have all succeeded without meeting a fault.
pub(crate) fn missing_fault(run: &Run) -> Option<Finding> {
    let last_end = run.tests.iter().map(|program| program.to).max()?;
    let has_succeeded = run.tests.iter().all(|one| one.outcome == TestOutcome::Exited(0));
    let is_untested = has_succeeded && without_fault(run).len() == run.tests.len();
    is_untested.then(|| Finding::new(Code::NoFaultDuringTests, text::no_fault(last_end)))
}

/// Names the programs of a passed drill that have met no fault.
pub(crate) fn not_tested(run: &Run) -> Option<String> {
    let programs = without_fault(run);
    (!programs.is_empty()).then(|| text::without_fault(&programs))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::fixtures::{ms, record};

    pub(crate) fn all() -> Vec<Finding> {
        let finding = |outcome| {
            let mut program = TestProgram::default();
            (program.outcome, program.to, program.expects_faults) = (outcome, ms(2e3), true);
            let mut run = Run::from(record("requests"));
            run.tests.push(program);
            missing_fault(&run).unwrap_or_else(|| cases(&run).remove(0).finding)
        };
        let missing = TestOutcome::NotStarted("no such program".into());
        [TestOutcome::Exited(0), TestOutcome::Exited(1), missing, TestOutcome::Running]
            .map(finding)
            .into()
    }

    #[test]
    fn only_an_exit_code_is_a_failure() {
        let expected = [
            (Code::NoFaultDuringTests, "before any fault was in effect"),
            (Code::TestFailed, "before any fault; `firedrill try` runs it without faults"),
            (Code::TestNotStarted, "it did not start: no such program"),
            (Code::TestNotFinished, "the record does not have its end"),
        ];
        for (finding, (code, text)) in all().iter().zip(expected) {
            assert!(finding.code == code && finding.summary.ends_with(text), "{finding:?}");
        }
    }
}
