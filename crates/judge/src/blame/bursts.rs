//! The times of errors and of slow operations. A *burst* is a series of them without a pause, and its cause is at its
//! start.

use std::time::Duration;

use super::{Blame, Kind, Period, Relation, injected, overlap};
use crate::judgement::key_figures::ListedOutage;
use crate::judgement::recoveries::of_one_load;
use crate::judgement::regions;
use crate::spec::When;
use crate::times::load::Point;
use crate::{Analysis, Finding, RunCheck, Spec};
use firedrill_record::history::{FaultSpan, Record};

/// A longer pause ends a burst.
const PAUSE: Duration = Duration::from_secs(2);
/// A burst counts if it has at least one in this many of all bad operations.
const SHARE: usize = 10;
/// An operation is slow if the slowest ones took less than this many times as long.
const SLOW_FACTOR: u32 = 2;

/// Adds the bursts that matter.
pub(super) fn add<'a>(
    blame: &mut Blame<'a>,
    record: &'a Record,
    analysis: &Analysis,
    check: Option<&RunCheck>,
) {
    let is_latency = check.is_some_and(|check| matches!(check.spec, Spec::Latency(_)));
    let bad = bad_operations(record, analysis, check, is_latency).unwrap_or_default();
    let mut bursts: Vec<_> = bad.chunk_by(|one, next| next[0] <= one[1] + PAUSE).collect();
    let largest = bursts.iter().map(|burst| burst.len()).max().unwrap_or_default();
    bursts.retain(|burst| burst.len() >= largest.min(bad.len().div_ceil(SHARE)));
    blame.kind = if is_latency { Kind::Delays } else { Kind::Errors };
    for burst in bursts {
        let [from, to] = burst[0];
        blame.add(record, [from - PAUSE / 4, to]);
        blame.periods.push([from, burst[burst.len() - 1][1]]);
        name_aggravating_faults(blame, record, burst);
    }
}

/// Adds the outages that have failed a check `recovery`.
pub(super) fn add_outage<'a>(
    blame: &mut Blame<'a>,
    record: &'a Record,
    analysis: &Analysis,
    check: &RunCheck,
    finding: &Finding,
) {
    let own = injected(record).find(|(fault, _)| Some(fault.id) == finding.fault);
    let Some((fault, [_, healed])) = own else { return };
    let outages = longest_outages(record, analysis, check, finding, fault).unwrap_or_default();
    let (Some(first), Some(last)) = (outages.first(), outages.last()) else { return };
    let from = first.period().0;
    let to = last.period().1;
    blame.kind = if first.wait { Kind::Delays } else { Kind::Errors };
    blame.periods.extend(outages.iter().map(|outage| Period::from(outage.period())));
    let is_later = from - PAUSE / 4 > healed;
    blame.name(fault, if is_later { Relation::Earlier } else { Relation::Active });

    let mut bad = bad_operations(record, analysis, Some(check), false).unwrap_or_default();
    bad.retain(|[at, _]| (from..to).contains(at));
    blame.add(record, [from - PAUSE / 4, bad.first().map_or(from, |[_, end]| *end)]);
    name_aggravating_faults(blame, record, &bad);
}

/// Names the later faults at whose injections a burst became much denser.
fn name_aggravating_faults<'a>(blame: &mut Blame<'a>, record: &'a Record, burst: &[Period]) {
    let Some([_, first_end]) = burst.first() else { return };
    let count = |period| burst.iter().filter(|[at, _]| overlap([*at; 2], period)).count();
    for (fault, [at, _]) in injected(record) {
        if at > *first_end && count([at, at + PAUSE]) > 2 * count([at - PAUSE, at]) + 1 {
            blame.name(fault, Relation::Injected);
        }
    }
}

/// The outages behind the longest recovery time of a fault, in the region that the finding is about.
fn longest_outages(
    record: &Record,
    analysis: &Analysis,
    check: &RunCheck,
    finding: &Finding,
    fault: &FaultSpan,
) -> Option<Vec<ListedOutage>> {
    let Spec::Recovery(rule) = &check.spec else { return None };
    let mut parts = regions::parts(record, analysis);
    let region = parts.find(|(region, ..)| finding.object.as_ref() == Some(&region.name));
    let (record, analysis) =
        region.map_or((record, analysis), |(_, record, analysis)| (record, analysis));
    let part = check.scope.select(record).ok()?;
    let of_part = part.as_ref().map(Analysis::new);
    let all = of_one_load(record, of_part.as_ref().unwrap_or(analysis), rule);
    let own = all.times.iter().flatten().filter(|time| time.fault == fault.number());
    let longest = own.max_by_key(|time| time.figure.value as u64)?;
    let (from, to) = longest.period();
    let is_part = |outage: &ListedOutage| {
        outage.wait == longest.wait && outage.period().0 < to && from < outage.period().1
    };
    Some(all.outages.into_iter().filter(is_part).collect())
}

/// The start and the end of each failed or slow operation that a check judges. `None`: it judges no operation.
fn bad_operations(
    record: &Record,
    analysis: &Analysis,
    check: Option<&RunCheck>,
    is_latency: bool,
) -> Option<Vec<Period>> {
    let phases = analysis.phases();
    let part = check.and_then(|check| check.scope.select(record).ok()?);
    let of_part = part.as_ref().map(Analysis::new);
    let load = of_part.as_ref().unwrap_or(analysis).load.as_ref()?;
    let when = match check.map(|check| &check.spec) {
        Some(Spec::Availability(spec)) => spec.when,
        Some(Spec::Latency(spec)) => spec.when,
        _ => When::All,
    };
    let judged = load.points.iter().filter(|point| phases.is_in_phase(point.at(), when));
    let slow = percentile_99(judged.clone().map(latency).collect())? / SLOW_FACTOR;
    let timeout = load.record.header.workload.timeout.0;

    let mut periods = vec![];
    for point in judged {
        let is_bad = if is_latency { latency(point) >= slow } else { !point.is_ok() };
        if is_bad {
            let start = point.at();
            periods.push([start, point.returned().clamp(start, start + timeout)]);
        }
    }
    Some(periods)
}

/// The time from when an operation was due to its return.
fn latency(point: &Point) -> Duration {
    point.returned().since(point.due())
}

/// `None`: there are no times.
fn percentile_99(mut times: Vec<Duration>) -> Option<Duration> {
    let rank = times.len().checked_sub(1)? * 99 / 100;
    let (_, time, _) = times.select_nth_unstable(rank);
    Some(*time)
}
