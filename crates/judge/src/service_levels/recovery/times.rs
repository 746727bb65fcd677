//! The outages and the recovery times as data, for reports and for comparisons between runs.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::context::Context;
use super::result::{Downtime, Ending, FaultResult};
use super::service::Service;
use super::{sums, text};
use crate::claims::figures::Figure;
use crate::spec::{self, Since};
use crate::times::analysis::Analysis;
use crate::times::load::Load;
use crate::times::outages::{Edge, Outage, Outages, Role, SUBSCRIBERS, Symptom};
use firedrill_record::history::Time;

/// How long service took to come back after an injection or a heal.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RecoveryTime {
    /// The number of the fault, from 1.
    pub fault: u64,
    /// Whether the time counts from the injection or from the heal.
    pub since: Since,
    /// When it starts, in seconds since the start of the drill.
    pub from_s: f64,
    /// Its length, in milliseconds.
    #[serde(rename = "ms")]
    pub figure: Figure,
    /// The percentage of the operations that succeeded in this time. `None`: hardly any did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub served_percent: Option<u8>,
    /// If the service was down until firedrill healed a fault: the time until that heal, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until_heal_ms: Option<f64>,
    /// The number of its outages, if it has several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outages: Option<usize>,
    /// The end of the last of these outages, in seconds since the start of the drill.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to_s: Option<f64>,
    /// Whether its operations only waited, and then succeeded.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub wait: bool,
    /// Whether subscribers were the last to be served again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub subscribers: bool,
}

/// An outage in the list of a run. Its times are seconds since the start of the drill.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ListedOutage {
    /// The number of the fault that it belongs to, from 1. `None`: it came before all faults.
    pub fault: Option<u64>,
    /// Whether it follows the injection or the heal.
    pub since: Option<Since>,
    /// The region whose users it has hit, if the run has regions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// The kind of operation that came back later than the others.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// Its start: the earliest time, the best estimate, and the latest time.
    pub start_s: [f64; 3],
    /// The same for its end. If it is `open`, the latest time is the end of the load.
    pub end_s: [f64; 3],
    /// Whether the load ended before the service had been back for a window.
    pub open: bool,
    /// Whether its operations only waited, and then succeeded.
    pub wait: bool,
    /// 1. Up to release 0.1.3, the outages of a service that was not stable were listed as one with several parts.
    pub parts: usize,
    /// See [`RecoveryTime::served_percent`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub served_percent: Option<u8>,
}

/// The outages of a load by one rule, and the recovery times that follow from them.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Recoveries {
    /// The outages, in order.
    pub outages: Vec<ListedOutage>,
    /// The first time of each fault, and the longest other one after its injection and after its heal. An error has the
    /// number of a fault whose time is unknown.
    pub times: Vec<Result<RecoveryTime, u64>>,
    /// The same with times that count from the injection, even if the rule has `from: heal`.
    pub from_injection: Vec<Result<RecoveryTime, u64>>,
    /// The `times` as the releases up to 0.1.3 measured them.
    pub(crate) by_earlier_rule: Vec<Result<RecoveryTime, u64>>,
}

impl ListedOutage {
    /// The best estimates of its start and its end.
    pub fn period(&self) -> (Time, Time) {
        (time(self.start_s[1]), time(self.end_s[1]))
    }
}

impl RecoveryTime {
    /// If only a heal has ended the outage: the milliseconds that it would have exceeded without the heal.
    pub fn lower_bound_ms(&self) -> Option<f64> {
        let down = self.until_heal_ms?;
        // A short fault must not hide a long restart.
        Some(if self.figure.value > 2.0 * down { self.figure.value } else { down })
    }

    /// Its start and its end.
    pub fn period(&self) -> (Time, Time) {
        (time(self.from_s), time(self.to_s.unwrap_or(self.from_s + self.figure.value / 1e3)))
    }
}

fn time(seconds: f64) -> Time {
    Time((seconds * 1e9).round() as u64)
}

impl Recoveries {
    pub(crate) fn measure(
        analysis: &Analysis,
        context: &Context,
        rule: &spec::Recovery,
    ) -> Recoveries {
        let Some(service) = Service::new(analysis, context, rule) else {
            return Recoveries::default();
        };
        let Outages { load, .. } = service.outages;
        let list = |outage| listed(&service.outages, context, outage);
        let mut outages = vec![];
        for outage in service.outages.noticeable() {
            if outage.end.at <= load.first_fault && outage.symptom != Symptom::StrayErrors {
                outages.push(list(outage));
            }
        }
        for owned in service.owned.iter().filter(|owned| owned.role != Role::Excused) {
            outages.push(ListedOutage {
                fault: Some(load.record.faults[owned.owner.fault].number()),
                since: Some(owned.owner.change),
                ..list(&owned.outage)
            });
        }

        let times = |singles: &[FaultResult], combine: Combine| {
            singles.iter().flat_map(|one| times_of_fault(&combine(one, &service.outages))).collect()
        };
        let singles = service.results(rule.from);
        Recoveries {
            outages,
            times: times(&singles, sums::add_up),
            from_injection: times(&service.results(Since::Injection), sums::add_up),
            by_earlier_rule: times(&singles, sums::by_earlier_rule),
        }
    }
}

/// A rule that combines the single times of a fault.
type Combine = for<'a> fn(&FaultResult<'a>, &Outages) -> FaultResult<'a>;

fn times_of_fault(result: &FaultResult) -> Vec<Result<RecoveryTime, u64>> {
    let fault = result.fault.number();
    let mut times = match &result.first {
        Err(_) | Ok(Downtime { ending: Ending::NoSuccess(_), .. }) => vec![Err(fault)],
        Ok(first) => vec![Ok(recovery_time(fault, first))],
    };
    // An outage without an end neither hides a longer one, nor is hidden by it.
    let mut later = result.later.clone();
    later.retain(|time| !time.has_role(Role::Excused) || !time.length.is_zero());
    let groups = later.chunk_by(|one, next| one.since == next.since && next.most().is_some());
    let longest = groups.filter_map(|group| group.iter().max_by_key(|time| time.length));
    times.extend(longest.map(|time| Ok(recovery_time(fault, time))));
    times
}

fn recovery_time(fault: u64, time: &Downtime) -> RecoveryTime {
    let millis = |span: Duration| span.as_secs_f64() * 1e3;
    let has_parts = time.parts > 1;
    RecoveryTime {
        fault,
        since: time.since,
        from_s: time.start.at.as_secs_f64(),
        figure: Figure {
            value: millis(time.length),
            resolution: time.resolution().map_or(0.0, millis),
            at_least: time.most().is_none(),
            ended_by_heal: time.doubts.help.is_some(),
        },
        served_percent: time.served_percent,
        until_heal_ms: time.doubts.down_until_heal().map(millis),
        outages: has_parts.then_some(time.parts),
        to_s: has_parts.then(|| time.end.as_secs_f64()),
        wait: time.outage.is_some_and(|owned| owned.outage.is_wait()),
        subscribers: time.outage.and_then(|owned| owned.outage.lagging_kind()) == Some(SUBSCRIBERS),
    }
}

fn listed(outages: &Outages, context: &Context, outage: &Outage) -> ListedOutage {
    let Load { record, ended_at, .. } = outages.load;
    let seconds = |edge: Edge| [edge.earliest, edge.at, edge.latest].map(|at| at.as_secs_f64());
    let mut end = outage.end;
    end.earliest = end.earliest.max(outage.start.at);
    if outage.is_open() {
        end.latest = end.at.max(*ended_at);
    }
    ListedOutage {
        fault: None,
        since: None,
        region: None,
        kind: outage.lagging_kind().map(|kind| text::kind(record, context, kind)),
        start_s: seconds(outage.start),
        end_s: seconds(end),
        open: outage.is_open(),
        wait: outage.is_wait(),
        parts: 1,
        served_percent: outages.served_percent(outage.start.at, end.at),
    }
}
