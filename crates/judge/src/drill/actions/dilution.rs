//! Holds, waits and faults on demand lengthen a drill. The added time dilutes shares and percentiles.

use std::time::Duration;

use super::overlap;
use crate::Measurement;
use crate::claims::claim::Evaluation;
use crate::claims::requirement::{Average, Drill};
use crate::spec::When;
use crate::times::intervals::{Intervals, length};
use firedrill_record::history::action::ActionKind;
use firedrill_record::history::{LoadSpan, Record, Time};

/// A step may be this late without any action. It waits for the proof of the step before it.
const SLACK: Duration = Duration::from_millis(500);
/// At how many instants the load is examined. That resolves a limit of 99.99 %.
const STEPS: u32 = 10_000;

/// The added time, if a check passes only with it. `evaluate` repeats the check on another record.
pub(crate) fn needed_time(
    Drill { run, record, whole, .. }: Drill,
    Average { when, share }: Average,
    measured: &Measurement,
    evaluate: impl Fn(&Record) -> Evaluation,
) -> Option<Duration> {
    let LoadSpan { began, ended } = run.load?;
    let ended = ended?;
    let added = added(run, began, ended)?;
    let has_plan = run.faults.iter().any(|f| f.is_planned());
    // Faults on demand lengthen this phase wherever they are.
    let counts_demanded = when == When::Faulted && has_plan;
    let is_added =
        |at: Time| (counts_demanded && has_only_demanded_faults(run, at)) || added.contains(at);

    // Sample the load, to measure the phase of the check and the added part of it.
    let phases = whole.extended().phases();
    let interval = ended.since(began) / STEPS;
    let instants: Vec<Time> = (0..STEPS)
        .map(|step| began + interval * step)
        .filter(|at| phases.is_in_phase(*at, when))
        .collect();
    let phase_time = interval * instants.len() as u32;
    let added_time = interval * instants.iter().filter(|at| is_added(**at)).count() as u32;
    // Outages that are planned one after the other may have become one.
    let merged: Duration = overlap::unplanned(run).map(|(.., time)| time).sum();
    if (added_time + merged).is_zero() {
        return None;
    }

    let fails_as_planned = match share {
        Some((figure, least)) => {
            let bad_share = 1.0 - measured.figures.get(figure)? / 100.0;
            let bad_s = bad_share * phase_time.as_secs_f64();
            let allowed_s = (1.0 - least.fraction()) * (phase_time - added_time).as_secs_f64();
            bad_s + bad_s.min(merged.as_secs_f64()) > allowed_s
        }
        None => {
            let mut planned = record.clone();
            planned.operations.retain(|operation| !is_added(operation.invoked));
            !evaluate(&planned).is_met()
        }
    };
    if fails_as_planned { Some(added_time + merged) } else { None }
}

/// Whether a fault on demand is active at this time, and no planned one.
fn has_only_demanded_faults(record: &Record, at: Time) -> bool {
    let active =
        || record.faults.iter().filter(|f| overlap::span(f).is_some_and(|span| span.contains(&at)));
    active().any(|f| !f.is_planned()) && !active().any(|f| f.is_planned())
}

/// The intervals by which planned injections and heals, and the end, came later than the plan has them. `None`: no
/// action changed any time.
fn added(record: &Record, began: Time, end: Time) -> Option<Intervals> {
    use ActionKind::{Hold, Inject, InjectNow, WaitEnded};
    let mut kinds = record.actions.iter().map(|action| &action.kind);
    if !kinds.any(|kind| matches!(kind, Hold | Inject { .. } | InjectNow { .. } | WaitEnded { .. }))
    {
        return None;
    }
    let (planned, demanded): (Vec<_>, Vec<_>) = record.faults.iter().partition(|f| f.is_planned());
    let changes = planned.iter().flat_map(|fault| {
        [(&fault.injected, fault.planned_at), (&fault.healed, fault.planned_at + fault.planned_for)]
    });
    let mut changes: Vec<_> =
        changes.filter_map(|(change, at)| Some((change.as_ref()?, at))).collect();
    changes.sort_by_key(|(change, _)| change.issued);
    let mut all = vec![];
    let mut last = began;
    let mut last_in_plan = Duration::ZERO;
    for (change, at) in changes {
        all.push(last + at.saturating_sub(last_in_plan)..change.issued);
        last = last.max(change.effective);
        last_in_plan = at;
    }
    let heals =
        demanded.iter().filter_map(|fault| Some(fault.healed.as_ref()?.effective.since(last)));
    let on_demand =
        if planned.is_empty() { Duration::ZERO } else { heals.max().unwrap_or_default() };
    all.push(end - held(record, last, end).max(on_demand)..end);
    Some(all.into_iter().filter(|time| length(time) > SLACK).collect())
}

/// How long the plan was held between two times.
pub(super) fn held(record: &Record, from: Time, to: Time) -> Duration {
    let holds = record.actions.iter().filter(|action| action.kind == ActionKind::Hold);
    let lengths = holds.map(|hold| {
        let mut later = record.actions.iter().filter(|action| action.at >= hold.at);
        let next = later.find(|a| matches!(a.kind, ActionKind::Continue | ActionKind::Finish));
        next.map_or(to, |action| action.at.min(to)).since(hold.at.max(from))
    });
    lengths.sum()
}
