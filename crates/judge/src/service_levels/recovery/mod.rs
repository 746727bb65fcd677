//! Recovery time of each fault, and the outage that it caused.
//!
//! `return_time` says from when the time counts. It ends when service is back and stays back, as `service` defines it.
//! If service was back before the heal, a disturbance caused by the heal is measured from the end of the heal, or from
//! the first failure during it. It has the same limit and is reported separately; see `failback`.
//!
//! The resolution is the time between the last operation that shows an outage and the first answer that shows
//! service, plus the duration of the injection (`issued` to `effective`). Service that returns only after a heal has no
//! upper bound, see [`Window::helped_by`].
//!
//! Service is back only when each kind of operation is, see `kinds`, and when no partial outage may continue, see
//! `partial`. Outages always count from the injection.

mod failback;
mod kinds;
mod observer;
mod partial;
mod summary;
#[cfg(test)]
mod tests;
mod text;
mod times;

use std::time::Duration;

use crate::claims::claim::Evaluation;
use crate::claims::return_time::{NoStart, Period};
use crate::spec::{self, Since};
use crate::times::heals::Heals;
use crate::times::load::Load;
use crate::times::service::{self, Rule, ServiceReturn};
use crate::times::window::Window;
use crate::{Code, Measurement};
use failback::Failback;
use firedrill_record::history::{Change, FaultSpan, Record, Time};
use kinds::Kinds;
pub(crate) use kinds::WAIT;
use observer::Service;
pub use partial::PartialOutage;
pub use times::RecoveryTime;

/// Fewer successes than this may have been in flight when an outage began or ended.
const SERVED_MIN: usize = 5;

/// Compares recovery times with the limit.
#[derive(Debug)]
pub struct Recovery(pub spec::Recovery);

/// The result for one fault.
struct FaultResult<'a> {
    fault: &'a FaultSpan,
    evaluation: Evaluation,
    outcome: RecoveryOutcome<'a>,
    /// The kind of operation that was the last to come back, if it came later than the load as a whole.
    lagging: Option<String>,
    since: Since,
    /// The time from which the outcome counts.
    origin: Time,
    /// The fault whose heal came before any sign that service was back.
    helped_by: Option<&'a FaultSpan>,
    /// A partial outage that may have lasted longer than the limit.
    partial: Option<PartialOutage>,
    after_heal: Option<AfterHeal>,
    /// The time from which `after_heal` counts.
    disturbed_at: Option<Time>,
    /// Whether steps have followed its heal.
    has_failback: bool,
    /// The total duration, the longest outage, and the resolution.
    outage: Option<(Duration, Duration, Duration)>,
    /// See [`RecoveryTime::served_percent`].
    served: Option<u8>,
}

/// How service developed after a fault. Times count from the injection or the heal.
enum RecoveryOutcome<'a> {
    NoStart(NoStart<'a>),
    /// No operation was in flight.
    Idle,
    /// The next fault or the end of the load came after this time.
    TooShort(Duration),
    /// Service was back after `elapsed`. `uncertainty`: the limit lies within the resolution.
    Back {
        elapsed: Duration,
        resolution: Duration,
        uncertainty: Option<Uncertainty>,
    },
    /// Service was back after this time at the latest; later faults are included.
    AtMost {
        elapsed: Duration,
        resolution: Duration,
    },
    /// Service was not back within `waited`, until the next fault or the end of the load.
    NotBack {
        waited: Duration,
        before_fault: bool,
        last_bad: Time,
    },
}

/// The main cause of a coarse resolution.
enum Uncertainty {
    /// There were few operations.
    Rate,
    /// The injection took this long.
    Injection(Duration),
    /// There were few operations of this kind.
    Rare(String),
    /// The first answer for this kind took long.
    Waiting(String),
    /// No operation of this kind succeeded.
    NoSuccess(String),
}

/// How service developed after the heal, if it was back before.
enum AfterHeal {
    /// It was back after this time.
    Back(Duration),
    /// It was not back within this time.
    NotBack(Duration),
    /// A later outage began this long before the next fault or the end of the load, and no good window followed it.
    CutOff { waited: Duration, has_ended: bool },
    /// This kind of operation failed, and was too rare to show whether it was back in time.
    Uncertain(String),
}

impl FaultResult<'_> {
    /// Returns the recovery time and its resolution.
    fn recovery(&self) -> Option<(Duration, Duration)> {
        match self.outcome {
            RecoveryOutcome::Back { elapsed, resolution, .. }
            | RecoveryOutcome::AtMost { elapsed, resolution } => Some((elapsed, resolution)),
            _ => None,
        }
    }

    fn after_heal(&self) -> Option<Duration> {
        match self.after_heal {
            Some(AfterHeal::Back(elapsed)) => Some(elapsed),
            _ => None,
        }
    }
}

impl Recovery {
    /// Measures a record. `heals`: when its heals took effect.
    pub fn measure(&self, record: &Record, heals: &Heals) -> Measurement {
        match self.results(record, heals) {
            None => Measurement::new(Code::NoOperations, text::NO_OPERATION),
            Some(results) if results.is_empty() => {
                Measurement::new(Code::NoFault, text::no_fault(self.0.fault.as_deref()))
            }
            Some(results) => self.summarize(results),
        }
    }

    /// The results of the selected faults. `None`: the record has no load.
    fn results<'a>(&self, record: &'a Record, heals: &Heals) -> Option<Vec<FaultResult<'a>>> {
        let load = Load::from_record(record)?;
        let service = self.service(&load);
        let faults = record.faults.iter().filter(|fault| self.judges(fault));
        Some(faults.map(|fault| self.check_fault(&service, record, heals, fault)).collect())
    }

    fn service<'a>(&self, load: &'a Load<'a>) -> Service<'a> {
        let rule = Rule::from_spec(&self.0);
        let (outages, kinds) = (service::outages(load, rule.window), Kinds::from_load(load, rule));
        Service { load, outages, kinds, rule, within: self.0.within.0 }
    }

    /// Whether service was back at this time of a fault. Before the first timeout, operations may still be hanging.
    pub fn has_survived(&self, record: &Record, fault: &FaultSpan, at: Time) -> bool {
        let Some((load, injected)) = Load::from_record(record).zip(fault.injected.as_ref()) else {
            return false;
        };
        let (service, origin) = (self.service(&load), injected.effective);
        let back =
            service.back(origin, at).latest().filter(|back| service.was_served(origin, *back, at));
        back.is_some() && at.since(origin) > record.header.workload.timeout.0 + self.0.window.0
    }

    fn judges(&self, fault: &FaultSpan) -> bool {
        self.0.fault.as_ref().is_none_or(|name| {
            name.eq_ignore_ascii_case(&fault.fault) || *name == fault.number().to_string()
        })
    }

    /// Whether service was down at the heal of a fault, after another injection that this check does not judge. No
    /// result would have that outage, although the first fault may have caused it.
    fn has_unjudged_outage(&self, service: &Service, window: Window, next: Time) -> bool {
        let heal = window.fault.healed.as_ref().map(|heal| heal.issued);
        let heal = heal.filter(|heal| self.0.from == Since::Injection && next < *heal);
        heal.is_some_and(|heal| {
            let mut earlier = Window::all(service.load.record).filter(|w| w.injected.issued < heal);
            let found = service.back(window.injected.effective, heal).found;
            earlier.any(|other| other.injected.issued >= next && !self.judges(other.fault))
                && matches!(found, ServiceReturn::NotBack { .. })
        })
    }

    fn check_fault<'a>(
        &self,
        service: &Service,
        record: &'a Record,
        heals: &Heals,
        fault: &'a FaultSpan,
    ) -> FaultResult<'a> {
        let without_figures = |code: Code, outcome| FaultResult {
            fault,
            evaluation: code.into(),
            outcome,
            lagging: None,
            since: self.0.from,
            origin: Time::ZERO,
            helped_by: None,
            partial: None,
            after_heal: None,
            disturbed_at: None,
            has_failback: false,
            outage: None,
            served: None,
        };
        let load = service.load;
        let period = match Period::after(record, fault, self.0.from, load.ended_at) {
            Ok(period) => period,
            Err(no) => return without_figures(no.code(), RecoveryOutcome::NoStart(no)),
        };
        let Some(window) = Window::of(record, fault) else {
            let no = NoStart::Missing(Since::Injection);
            return without_figures(no.code(), RecoveryOutcome::NoStart(no));
        };
        let injection_time = match self.0.from {
            Since::Injection => window.injected.effective.since(window.injected.issued),
            Since::Heal => Duration::ZERO,
        };
        let end = heals.failback_end(fault);
        let failback = fault.healed.as_ref().map(|heal| Failback { service, heal, end });
        let time = period.time_until_back(service.within, |origin, next| {
            let (status, until) =
                failback.and_then(|failback| failback.return_before(origin, next)).unzip();
            let status = status.unwrap_or_else(|| service.back(origin, next));
            let seen = service.observe(status, [origin, next], injection_time);
            seen.map(|outcome| (outcome, status.lagging, until))
        });
        let (origin, next, (outcome, lagging, later_heal)) = (time.origin, time.end, time.detail);

        let own_change = fault.healed.as_ref().filter(|_| self.0.from == Since::Heal);
        let own_end = load.next_fault(own_change.map_or(origin, |heal| heal.issued));
        let mut result = FaultResult {
            lagging: lagging.map(|kind| service.name(kind)),
            origin,
            has_failback: end.is_some(),
            outage: Some(outage(service, window.injected, own_end)),
            ..without_figures(Code::Undecided, outcome)
        };
        let back = result.recovery().map(|(elapsed, resolution)| (origin + elapsed, resolution));
        if let Some((back, resolution)) = back {
            if self.0.from == Since::Injection {
                result.helped_by = window.helped_by(
                    heals,
                    |heal| service.was_served(origin, back, heal),
                    |heal| heal <= back + resolution && service.may_be_down(origin, heal, back),
                );
            }
            let [first, whole] = [later_heal.unwrap_or(next), next].map(|to| {
                PartialOutage::find(load, &service.rule, [origin, back, to])
                    .filter(|outage| outage.may_outlast(origin + service.within))
            });
            result.partial = first.filter(|_| whole.is_some() || result.helped_by.is_some());
        }
        if let Some((elapsed, _)) = result.recovery().filter(|_| time.includes_later_faults) {
            let resolution = elapsed.saturating_sub(time.least);
            result.outcome = RecoveryOutcome::AtMost { elapsed, resolution };
        }
        result.served = match result.outcome {
            RecoveryOutcome::Back { elapsed: time, .. }
            | RecoveryOutcome::NotBack { waited: time, .. } => {
                served(service, origin, origin + time)
            }
            _ => None,
        };
        let has_witness = window.has_witness(load);
        let doubt = if has_witness { Code::EndedByHeal } else { Code::NoWitness };
        result.evaluation = time
            .claim
            .unbounded(result.helped_by.map(|_| doubt))
            .unbounded(result.partial.map(|_| Code::TooUncertain))
            .unbounded(
                self.has_unjudged_outage(service, window, next).then_some(Code::CauseUnknown),
            )
            .without_witnesses((!has_witness).then_some(Code::NoWitness))
            .judge(if back.is_some() { Code::RecoveryTooSlow } else { Code::NotRecovered });
        if let Some((at, evaluation, after)) = later_heal.and_then(|at| failback?.judge(at, next)) {
            (result.disturbed_at, result.after_heal) = (Some(at), Some(after));
            if evaluation.rank() > result.evaluation.rank() {
                result.evaluation = evaluation;
            }
        }
        result
    }
}

/// The percentage of the operations between two times that succeeded before the second. `None`: so few did, or clients
/// were served for so little of that time, that it was an outage.
fn served(service: &Service, from: Time, to: Time) -> Option<u8> {
    let due = service.load.between(from, to);
    let count = due.iter().filter(|point| point.is_ok() && point.returned() <= to).count();
    let unserved: Duration = service.outages.iter().map(|outage| outage.within(from, to)).sum();
    let percent = (100 * count / due.len().max(1)).min(99);
    let is_partial =
        count >= SERVED_MIN && percent >= 10 && unserved < to.since(from).mul_f64(0.75);
    is_partial.then_some(percent as u8)
}

/// Returns the outages from an injection until `to`: the total duration, the longest one, and the resolution.
fn outage(service: &Service, injected: &Change, to: Time) -> (Duration, Duration, Duration) {
    let (from, injection_time) = (injected.effective, injected.effective.since(injected.issued));
    let inside: Vec<_> = service.outages.iter().filter(|o| o.to > from && o.from < to).collect();
    let lengths = inside.iter().map(|o| o.within(from, to));
    let longest = lengths.clone().max().unwrap_or_default();
    let resolution = inside.iter().map(|o| o.resolution).sum::<Duration>();
    let evidence_gap = service::normal_gap(service.load);
    (lengths.sum(), longest, resolution + injection_time + evidence_gap)
}

fn millis(span: Duration) -> f64 {
    span.as_secs_f64() * 1e3
}
