//! The outages and the recovery times of a run, as the check `recovery` sees them: with the subscribers, with the steps
//! of deploys, and for each region.

use super::regions;
use crate::claims::figures::Figure;
use crate::delivery::reception;
use crate::faults::deploys::in_steps;
use crate::service_levels::recovery::Context;
use crate::service_levels::recovery::{Recoveries, RecoveryTime};
use crate::spec::{self, Since};
use crate::times::analysis::Analysis;
use firedrill_record::history::Record;

/// A recovery time, or the number of a fault whose time is unknown.
pub(super) type Entry = Result<RecoveryTime, u64>;

/// Measures a run. With regions, it lists the outages of each, and a fault has the times of its slowest region.
pub fn recoveries(record: &Record, rule: &spec::Recovery) -> Recoveries {
    regions::analyze(record, |analysis| analyzed_recoveries(record, analysis, rule))
}

/// Like [`recoveries`], with the analysis of the run.
pub fn analyzed_recoveries(
    record: &Record,
    analysis: &Analysis,
    rule: &spec::Recovery,
) -> Recoveries {
    if analysis.regions.is_empty() {
        return of_one_load(record, analysis, rule);
    }
    let mut all = Recoveries::default();
    let mut parts = vec![];
    for (region, part, analysis) in regions::parts(record, analysis) {
        let mut own = of_one_load(part, analysis, rule);
        own.outages.iter_mut().for_each(|outage| outage.region = Some(region.name.clone()));
        all.outages.append(&mut own.outages);
        parts.push(own);
    }
    all.outages.sort_by_key(|outage| outage.period());
    for fault in record.faults.iter().map(|fault| fault.number()) {
        all.times.extend(of_slowest(parts.iter().map(|own| &own.times), fault));
        all.by_earlier_rule.extend(of_slowest(parts.iter().map(|own| &own.by_earlier_rule), fault));
        all.from_injection.extend(of_slowest(parts.iter().map(|own| &own.from_injection), fault));
    }
    all
}

/// Measures the record of a run, or a part of it, as one load.
pub fn recoveries_in(run: &Record, record: &Record, rule: &spec::Recovery) -> Recoveries {
    of_one_load(run, &Analysis::new(record), rule)
}

pub(crate) fn of_one_load(
    record: &Record,
    analysis: &Analysis,
    rule: &spec::Recovery,
) -> Recoveries {
    let end_to_end = if rule.of.is_none() { reception::end_to_end(analysis.record) } else { None };
    let with_subscribers = end_to_end.as_ref().map(Analysis::new);
    let analysis = with_subscribers.as_ref().unwrap_or(analysis);
    let context = Context::of(record);
    let in_steps = |since| {
        let steps = in_steps(record, analysis.record, since)?;
        Some(Recoveries::measure(&Analysis::new(&steps), &context, rule))
    };
    let as_recorded = || Recoveries::measure(analysis, &context, rule);
    let Some(mut all) = in_steps(Since::Injection) else { return as_recorded() };
    if rule.from == Since::Heal {
        let of_whole_deploys = in_steps(Since::Heal).unwrap_or_else(as_recorded);
        all.times = of_whole_deploys.times;
        all.by_earlier_rule = of_whole_deploys.by_earlier_rule;
    }
    all
}

/// The entries of a fault in the region where it had the longest time.
fn of_slowest<'a>(regions: impl Iterator<Item = &'a Vec<Entry>>, fault: u64) -> Vec<Entry> {
    let is_own = |entry: &Entry| entry.map_or_else(|number| number, |time| time.fault) == fault;
    let regions = regions.map(|entries| entries.iter().copied().filter(is_own).collect::<Vec<_>>());
    let rank = |own: &Vec<Entry>| longest(own).map(|time| (time.at_least, time.value as u64));
    regions.max_by_key(rank).unwrap_or_default()
}

/// The longest of these times, in milliseconds. `None`: that of some fault is unknown.
pub fn longest(times: &[Entry]) -> Option<Figure> {
    slowest(times.iter().map(|time| Some(time.ok()?.figure)))
}

/// The longest time, which is a lower bound if any is. An unknown time may be the longest, unless another one never
/// ended.
pub(super) fn slowest(times: impl Iterator<Item = Option<Figure>>) -> Option<Figure> {
    let times: Vec<_> = times.into_iter().collect();
    let known = || times.iter().flatten();
    let at_least = known().any(|time| time.at_least);
    if times.contains(&None) && !at_least {
        return None;
    }
    let longest = known().max_by(|one, other| one.value.total_cmp(&other.value))?;
    Some(Figure { at_least, ended_by_heal: known().any(|time| time.ended_by_heal), ..*longest })
}
