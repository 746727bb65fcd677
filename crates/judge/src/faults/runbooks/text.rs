//! The sentences about runbooks.

use crate::describe;
use firedrill_record::history::runbook::{Primaries, StepRecord, StepState};
use firedrill_record::inventory::NodeId;

pub(super) const NO_PRIMARY: &str = "no system was seen to begin with one primary";

/// Names a step, and says how far it has come.
pub fn describe_step(step: &StepRecord) -> String {
    let by = step.by.as_ref().map(|name| format!(", confirmed by {name}")).unwrap_or_default();
    format!("{} step `{}` {}{by}", step.phase, step.name, describe_state(step))
}

/// Says how far a step has come.
pub fn describe_state(step: &StepRecord) -> String {
    let time = step.from.zip(step.to).map(|(from, to)| to.since(from)).unwrap_or_default();
    let time = describe::millis(time.as_secs_f64() * 1e3);
    match &step.state {
        StepState::Planned => "did not run".into(),
        StepState::Asking(text) => format!("waits for a person: {text}"),
        StepState::Done => format!("succeeded in {time}"),
        StepState::Failed(why) => format!("failed after {time}: {why}"),
        StepState::Interrupted => format!("was interrupted after {time}"),
        _ => "has started".into(),
    }
}

pub(super) fn evidence(step: &StepRecord) -> Option<String> {
    (step.what != step.name).then(|| step.what.clone())
}

/// Says which primaries a system has at the end.
pub fn describe_primaries(Primaries { group, nodes, silent, .. }: &Primaries) -> String {
    let system = group.as_ref().map_or("the system".into(), |name| format!("group {name}"));
    let names = nodes.iter().map(NodeId::as_str).collect::<Vec<_>>().join(", ");
    let silent = silent.iter().map(NodeId::as_str).collect::<Vec<_>>().join(", ");
    match nodes.len() {
        0 | 1 if !silent.is_empty() => {
            format!("the primaries of {system} cannot be counted: {silent} did not answer")
        }
        1 => format!("{system} ends with one primary, {names}"),
        count => {
            format!("{system} began with one primary, and ends with {count} primaries: {names}")
        }
    }
}

pub(super) fn primaries_case(primaries: &Primaries) -> String {
    primaries.group.as_ref().map_or("primaries".into(), |name| format!("primaries of {name}"))
}
