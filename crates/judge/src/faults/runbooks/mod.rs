//! The cases of runbooks: one for each step, and one for the primaries at the end.

#[cfg(test)]
pub(crate) mod tests;
mod text;

use crate::{Case, CaseKind, Code, Finding};
use firedrill_record::history::run::Run;
use firedrill_record::history::runbook::{Phase, Primaries, StepRecord, StepState};
pub use text::{describe_primaries, describe_state, describe_step};

pub(crate) fn cases(run: &Run) -> impl Iterator<Item = Case> {
    let steps = &run.runbooks.steps;
    // A failover alone need not take care of the old primary.
    let is_led_back =
        steps.iter().any(|step| step.phase != Phase::Failover && step.state == StepState::Done);
    let primaries = run.runbooks.primaries.iter().filter(move |_| is_led_back);
    steps.iter().map(|step| step_case(run, step)).chain(primaries.map(primaries_case))
}

fn step_case(run: &Run, step: &StepRecord) -> Case {
    let code = match step.state {
        StepState::Done => Code::Ok,
        StepState::Failed(_) => Code::RunbookFailed,
        // The case of its fault, or that of the drill's end, says why.
        _ => Code::NotApplicable,
    };
    let fault = run.record.faults.iter().find(|fault| fault.id == step.fault);
    let finding =
        Finding::new(code, describe_step(step)).during(fault).with_evidence(text::evidence(step));
    let seconds = step.from.zip(step.to).map_or(0.0, |(from, to)| to.since(from).as_secs_f64());
    let name = format!(
        "fault {} {} {}: {}",
        u64::from(step.fault) + 1,
        step.phase,
        step.number,
        step.name
    );
    Case { name, kind: CaseKind::Drill, line: step.line, finding, seconds }
}

fn primaries_case(primaries: &Primaries) -> Case {
    let code = if primaries.nodes.len() > 1 {
        Code::TwoPrimaries
    } else if primaries.silent.is_empty() {
        Code::Ok
    } else {
        Code::MemberStateUnknown
    };
    let name = text::primaries_case(primaries);
    let finding = Finding::new(code, describe_primaries(primaries));
    Case { name, kind: CaseKind::Drill, line: None, finding, seconds: 0.0 }
}

/// Returns a run in which each heal lasts until the end of its failback, because only then is the system whole again.
/// `None`: it needs no change.
pub(crate) fn through_failbacks(run: &Run) -> Option<Run> {
    run.record.faults.iter().find_map(|fault| run.runbooks.failback_end(fault.id))?;
    let mut run = run.clone();
    for fault in &mut run.record.faults {
        if let Some((heal, end)) = fault.healed.as_mut().zip(run.runbooks.failback_end(fault.id)) {
            heal.effective = end;
            heal.measured = end;
        }
    }
    Some(run)
}
