//! Takes back the verdict on a missed limit of time, if other programs have starved the nodes enough to explain it.
//!
//! Invariant: it never leads to a pass, and never changes a finding about data.

mod text;

use std::time::Duration;

use super::recoveries::analyzed_recoveries;
use super::regions;
use crate::claims::requirement::{Drill, Requirement, Subject};
use crate::operations::NEVER;
use crate::spec::Since;
use crate::times::intervals::Intervals;
use crate::times::starvation::Starvation;
use crate::times::window::next_injection;
use crate::{Code, Finding, RunCheck, Spec, Verdict};
use firedrill_record::history::{Record, Time};
use firedrill_text::quantity::Span;

/// The findings that a slower system would also have caused.
const OF_TIME: [Code; 16] = [
    Code::AvailabilityTooLow,
    Code::LatencyTooHigh,
    Code::RecoveryTooSlow,
    Code::NotRecovered,
    Code::RedundancyTooSlow,
    Code::MemberNotRestored,
    Code::LateMessage,
    Code::ReconnectTooSlow,
    Code::NotReconnected,
    Code::NotBackToNormal,
    Code::ProbeTooSlow,
    Code::ScalingTooSlow,
    Code::NotScaled,
    Code::TooUncertain,
    Code::TooShort,
    Code::EndedByHeal,
];

/// A drill stops waiting at the limit, so it cannot show that the system would have been back a little later. The
/// system gets the benefit of that doubt only if it has lost this share of the limit.
const LOST_SHARE_MIN: f64 = 0.2;

/// Returns the finding of a check, or a doubt in its place.
pub(super) fn review(check: &RunCheck, drill: Drill, finding: Finding) -> Finding {
    if !OF_TIME.contains(&finding.code) {
        return finding;
    }
    let starvation = Starvation::from_record(drill.run);
    if starvation.is_empty() {
        return finding;
    }
    let lost = explain_time(check, drill, &finding, &starvation)
        .or_else(|| explain_operations(check, drill, &starvation));
    let Some(lost) = lost else { return finding };
    let summary = finding.summary + &text::may_explain(lost);
    let verdict = Verdict::Inconclusive;
    Finding { verdict, code: Code::RunnerBusy, summary, ..finding }
        .with_figure("starved_ms", lost.as_secs_f64() * 1e3)
}

/// Says that the nodes were starved while the steady state did not hold.
pub(super) fn unsteady(record: &Record) -> Option<Finding> {
    let steady = record.steady.as_ref().filter(|steady| !steady.held)?;
    let starvation = Starvation::from_record(record);
    let time = steady.from..steady.to;
    if !starvation.is_severe(&time) {
        return None;
    }
    Some(Finding::new(Code::RunnerBusy, text::unsteady(starvation.lost_in(&time))))
}

/// Returns the lost time, if a limit that is longer by that time would be met.
fn explain_time(
    check: &RunCheck,
    drill: Drill,
    finding: &Finding,
    starvation: &Starvation,
) -> Option<Duration> {
    let mut relaxed = check.clone();
    let within = limit_of_time(&mut relaxed.spec)?;
    let limit = within.0;
    let lost = starvation.lost_within(&times_of(check, drill, finding), limit);
    if lost.is_zero() {
        return None;
    }
    *within = Span(limit + lost);
    let is_explained = match regions::decide(&relaxed, drill).verdict {
        Verdict::Pass if !stays_missing(check, drill) => true,
        Verdict::Pass | Verdict::Inconclusive => lost >= limit.mul_f64(LOST_SHARE_MIN),
        Verdict::Fail => false,
    };
    is_explained.then_some(lost)
}

/// Whether a part of the system was still missing when the drill went on. A longer limit then passes only because the
/// next fault comes before it.
fn stays_missing(check: &RunCheck, drill: Drill) -> bool {
    let mut lenient = check.clone();
    let Spec::BackToNormal(spec) = &mut lenient.spec else { return false };
    spec.is_lenient = true;
    regions::decide(&lenient, drill).verdict == Verdict::Fail
}

/// Returns the time that was lost during the load, if the check passes without its effect on the operations.
fn explain_operations(check: &RunCheck, drill: Drill, starvation: &Starvation) -> Option<Duration> {
    if check.subject() != Subject::Service {
        return None;
    }
    let load = drill.run.load?;
    let best = starvation.best_case(drill.run)?;
    let finding =
        regions::analyze(&best, |analysis| regions::decide(check, drill.with_run(&best, analysis)));
    if finding.verdict != Verdict::Pass {
        return None;
    }
    Some(starvation.lost_in(&(load.began..load.ended.unwrap_or(NEVER))))
}

/// The time that a check allows the system.
fn limit_of_time(spec: &mut Spec) -> Option<&mut Span> {
    match spec {
        Spec::Recovery(check) => Some(&mut check.within),
        Spec::Redundancy(check) => Some(&mut check.within),
        Spec::Delivery(check) => Some(&mut check.within),
        Spec::Reconnect(check) => Some(&mut check.within),
        Spec::BackToNormal(check) => Some(&mut check.within),
        Spec::Scaling(check) => Some(&mut check.within),
        Spec::Probe(check) => check.within.as_mut(),
        _ => None,
    }
}

/// The times in which the system was too slow: its outages, or else all from the finding's fault to the next one.
fn times_of(check: &RunCheck, drill: Drill, finding: &Finding) -> Intervals {
    let run = drill.run;
    let fault = run.faults.iter().find(|fault| Some(fault.id) == finding.fault);
    if let (Spec::Recovery(rule), Some(fault)) = (&check.spec, fault) {
        // With `from: heal`, the system was allowed to be down until then.
        let healed = fault.healed.as_ref().map_or(Time::ZERO, |change| change.issued);
        let origin = if rule.from == Since::Heal { healed } else { Time::ZERO };
        let outages: Intervals = analyzed_recoveries(run, drill.whole, rule)
            .outages
            .iter()
            .filter(|outage| outage.fault == Some(fault.number()))
            .map(|outage| outage.period())
            .map(|(from, to)| from.max(origin)..to)
            .collect();
        if !outages.is_empty() {
            return outages;
        }
    }
    let from = fault.and_then(|fault| fault.injected.as_ref()).map(|change| change.issued);
    let healed = fault.and_then(|fault| fault.healed.as_ref());
    let to = healed.and_then(|change| next_injection(run, change.effective));
    std::iter::once(from.unwrap_or(Time::ZERO)..to.unwrap_or(NEVER)).collect()
}
