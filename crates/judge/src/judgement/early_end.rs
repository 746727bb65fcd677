//! Faults that ended before their time. Once the service is back, the rest of a fault has nothing more to show to the
//! checks of service and of data.

use std::time::Duration;

use crate::claims::claim::Doubt;
use crate::claims::requirement::{Requirement, Subject};
use crate::delivery::reception;
use crate::drill::actions::{find, text};
use crate::judgement::key_figures::recovery_rule;
use crate::service_levels::recovery::Recovery;
use crate::{Code, RunCheck};
use firedrill_record::history::action::ActionKind;
use firedrill_record::history::{FaultSpan, Record, Time};

/// Says that a fault ended before the plan or the tests were done with it.
pub(crate) fn ended_early(
    record: &Record,
    fault: &FaultSpan,
    checks: &[RunCheck],
) -> Option<Doubt> {
    let clock = record.clock();
    if let Some(action) = find(record, ActionKind::Expired { fault: fault.id }) {
        return Some((Code::FaultExpired, text::expired(clock, fault, action)));
    }
    let action = find(record, ActionKind::Heal { fault: fault.id })?;
    let length = cut_short(fault, action.at)?;
    let loss = loss_by_heal(record, fault, checks, action.at)?;
    Some((Code::FaultCutShort, text::cut_short(clock, fault, action, length, &loss)))
}

/// Says which verdict a drill loses if a person heals a fault at this time. `None`: the drill loses no verdict.
pub fn loss_by_heal(
    record: &Record,
    fault: &FaultSpan,
    checks: &[RunCheck],
    at: Time,
) -> Option<String> {
    let checks = RunCheck::written(checks);
    let has_verdicts = !checks.is_empty() || !record.hypotheses.is_empty();
    if !has_verdicts || cut_short(fault, at).is_none() {
        return None;
    }
    let has_clients = record.header.workload.has_clients();
    let end_to_end = reception::end_to_end(record);
    let service = end_to_end.as_ref().unwrap_or(record);
    if has_clients && !Recovery(recovery_rule(checks)).has_survived(service, fault, at) {
        return Some(text::NOT_BACK.into());
    }
    let open = checks.iter().filter(|check| {
        !matches!(check.subject(), Subject::Service | Subject::Data(_) | Subject::Results)
    });
    let open: Vec<_> = open.map(|check| check.spec.case_name()).collect();
    (!open.is_empty() || !has_clients).then(|| text::need_whole_fault(&open))
}

/// How long a planned fault lasted, if that is less than planned. For other faults, the duration is only a limit.
fn cut_short(fault: &FaultSpan, healed_at: Time) -> Option<Duration> {
    let length = healed_at.since(fault.injected.as_ref()?.effective);
    // `firedrill inject` plans a day for a fault that lasts until a person heals it.
    let is_planned = fault.is_planned() && fault.planned_for < Duration::from_secs(24 * 3600);
    (is_planned && length < fault.planned_for).then_some(length)
}
