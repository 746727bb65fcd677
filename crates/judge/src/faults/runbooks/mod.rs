//! The cases of runbooks, one for each step, and the count of the primaries at the end.

#[cfg(test)]
pub(crate) mod tests;
mod text;

use schemars::JsonSchema;
use serde::Deserialize;

use crate::claims::claim::{Claim, combine};
use crate::claims::requirement::Drill;
use crate::{Case, CaseKind, Code, Finding, Measurement};
use firedrill_record::history::Record;
use firedrill_record::history::runbook::{Phase, Primaries, StepRecord, StepState};
use firedrill_text::quantity::Span;
pub use text::{describe_primaries, describe_state, describe_step};

/// The parameters of `one-primary`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct OnePrimaryCheck {
    /// How long after the load an old primary may need to step down. Default: 60s.
    #[serde(default = "within_default")]
    pub within: Span,
}

fn within_default() -> Span {
    Span::secs(60)
}

impl OnePrimaryCheck {
    pub(crate) fn why_not_applicable(&self, record: &Record) -> Option<&'static str> {
        if record.runbooks.primaries.is_empty() { Some(text::NO_PRIMARY) } else { None }
    }

    pub(crate) fn measure(&self, Drill { run, .. }: Drill) -> Measurement {
        let all = &run.runbooks.primaries;
        let evaluate = |primaries: &Primaries| {
            let count = primaries.nodes.len();
            let claim = if primaries.silent.is_empty() {
                Claim::exact(count, 1)
            } else {
                Claim::at_least(count, 1, Code::MemberStateUnknown)
            };
            claim.judge(Code::TwoPrimaries)
        };
        let (evaluation, worst) = combine(all, evaluate);
        match worst.or(all.first()) {
            Some(primaries) => Measurement::new(evaluation, describe_primaries(primaries)),
            None => Measurement::new(Code::MemberStateUnknown, text::NO_PRIMARY),
        }
    }
}

pub(crate) fn cases(record: &Record) -> impl Iterator<Item = Case> {
    let steps = &record.runbooks.steps;
    // A runbook that leads back must leave one primary at once, and does not need the check `one-primary`.
    let is_led_back =
        steps.iter().any(|step| step.phase != Phase::Failover && step.state == StepState::Done);
    let primaries = record.runbooks.primaries.iter().filter(move |_| is_led_back);
    steps.iter().map(|step| step_case(record, step)).chain(primaries.map(primaries_case))
}

fn step_case(record: &Record, step: &StepRecord) -> Case {
    let code = match step.state {
        StepState::Done => Code::Ok,
        StepState::Failed(_) => Code::RunbookFailed,
        // The case of its fault, or that of the drill's end, says why.
        _ => Code::NotApplicable,
    };
    let fault = record.faults.iter().find(|fault| fault.id == step.fault);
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
pub(crate) fn through_failbacks(record: &Record) -> Option<Record> {
    record.faults.iter().find_map(|fault| record.runbooks.failback_end(fault.id))?;
    let mut record = record.clone();
    for fault in &mut record.faults {
        if let Some((heal, end)) = fault.healed.as_mut().zip(record.runbooks.failback_end(fault.id))
        {
            heal.effective = end;
            heal.measured = end;
        }
    }
    Some(record)
}
