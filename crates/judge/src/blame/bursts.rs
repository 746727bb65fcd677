//! The times of errors and of slow operations. A *burst* is a series of them without a pause, and its cause is at its
//! start.

use std::time::Duration;

use super::{Blame, Kind, Period, Relation, injected, overlap};
use crate::judgement::key_figures::recovery_times_in;
use crate::operations::NEVER;
use crate::service_levels::timeline::Timeline;
use crate::spec::When;
use crate::times::load::{Load, Point};
use crate::{ScopedCheck, Spec};
use firedrill_record::history::run::Run;
use firedrill_record::history::{FaultSpan, Time};

/// A longer pause ends a burst.
const PAUSE: Duration = Duration::from_secs(2);
/// A burst counts if it has at least one in this many of all bad operations.
const SHARE: usize = 10;
/// An operation is slow if the slowest ones took less than this many times as long.
const SLOW_FACTOR: u32 = 2;

/// Adds the bursts that matter, or with `own`, the largest one in the longest outage of that fault.
pub(super) fn add<'a>(
    blame: &mut Blame<'a>,
    run: &'a Run,
    check: Option<&ScopedCheck>,
    own: Option<&'a FaultSpan>,
) {
    let (record, is_latency) =
        (&run.record, check.is_some_and(|check| matches!(check.spec, Spec::Latency(_))));
    let bad = bad_operations(run, check, is_latency).unwrap_or_default();
    let mut bursts = Vec::from_iter(bad.chunk_by(|one, next| next[0] <= one[1] + PAUSE));
    let span = |burst: &[Period]| [burst[0][0], burst[burst.len() - 1][1]];
    if let Some((own, [from, to])) =
        injected(record).find(|(one, _)| Some(one.id) == own.map(|f| f.id))
    {
        let next = injected(record).map(|(_, [at, _])| at).filter(|at| *at > to).min();
        bursts.retain(|burst| overlap(span(burst), [from, next.unwrap_or(NEVER) - PAUSE / 2]));
        let outage = check.and_then(|check| longest_outage(run, check, own));
        let is_in_outage = |burst: &[Period]| outage.is_some_and(|time| overlap(span(burst), time));
        let largest = bursts.into_iter().max_by_key(|burst| (is_in_outage(burst), burst.len()));
        let is_later = largest.is_some_and(|burst| burst[0][0] - PAUSE / 4 > to);
        blame.name(own, if is_later { Relation::Earlier } else { Relation::Active });
        bursts = Vec::from_iter(largest);
    } else {
        let largest = bursts.iter().map(|burst| burst.len()).max().unwrap_or_default();
        bursts.retain(|burst| burst.len() >= largest.min(bad.len().div_ceil(SHARE)));
    }
    blame.kind = if is_latency { Kind::Delays } else { Kind::Errors };
    for burst in bursts {
        let [from, to] = burst[0];
        blame.add(record, [from - PAUSE / 4, to]);
        blame.periods.push(span(burst));
        let count = |period| burst.iter().filter(|[at, _]| overlap([*at; 2], period)).count();
        let is_worse = |at: Time| count([at, at + PAUSE]) > 2 * count([at - PAUSE, at]) + 1;
        for (fault, _) in injected(record).filter(|(_, [at, _])| *at > to && is_worse(*at)) {
            blame.name(fault, Relation::Injected);
        }
    }
}

/// The longest recovery time of a fault or its heal. One that has not ended counts as the longest.
fn longest_outage(run: &Run, check: &ScopedCheck, fault: &FaultSpan) -> Option<Period> {
    let Spec::Recovery(rule) = &check.spec else { return None };
    let part = check.scope.select(run).ok()?;
    let times = recovery_times_in(run, part.as_ref().unwrap_or(&run.record), rule).into_iter();
    let own = times.filter(|time| time.fault == fault.number());
    let longest = own.max_by_key(|time| (time.figure.at_least, time.figure.value as u64))?;
    let from = Time::after_start(Duration::from_secs_f64(longest.from_s));
    Some([from, from + Duration::from_millis(longest.figure.value as u64)])
}

/// The start and the end of each failed or slow operation that a check judges.
fn bad_operations(run: &Run, check: Option<&ScopedCheck>, is_latency: bool) -> Option<Vec<Period>> {
    let phases = Timeline::from_load(&Load::from_record(&run.record)?);
    let part = check.and_then(|check| check.scope.select(run).ok()?);
    let load = Load::from_record(part.as_ref().unwrap_or(&run.record))?;
    let when = match check.map(|check| &check.spec) {
        Some(Spec::Availability(spec)) => spec.when,
        Some(Spec::Latency(spec)) => spec.when,
        _ => When::All,
    };
    let all = || load.points.iter().filter(|point| phases.is_in_phase(point.at(), when));
    let took = |point: &Point| point.returned().since(point.due());
    let mut times = Vec::from_iter(all().map(took));
    let rank = times.len().checked_sub(1)? * 99 / 100;
    let slow = *times.select_nth_unstable(rank).1 / SLOW_FACTOR;
    let bad = all().filter(|point| if is_latency { took(point) >= slow } else { !point.is_ok() });
    let end =
        |point: &Point| point.returned().min(point.at() + load.record.header.workload.timeout.0);
    Some(bad.map(|point| [point.at(), end(point).max(point.at())]).collect())
}
