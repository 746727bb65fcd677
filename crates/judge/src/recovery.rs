//! Recovery time of each fault, and the outage that it caused.
//!
//! Recovery starts at the confirmed injection (`Change::effective`) or at the start of the heal (`Change::issued`, so
//! that a slow restart counts). It ends when service is back and stays back, as `service` defines it. If service was
//! back before the heal, a disturbance caused by the heal is measured from the end of the heal, or from the first
//! failure during it. It has the same limit and is reported separately.
//!
//! The resolution is the time between the last operation that shows an outage and the first answer that shows
//! service, plus the duration of the injection (`issued` to `effective`). If the limit lies within the resolution,
//! there is no verdict. If the next fault strikes before service is back, the recovery time is an upper bound that
//! includes that fault: the check can then pass but not fail.
//!
//! Service that returns only after a heal has no upper bound, see [`Window::helped_by`]. If another fault keeps service
//! down after a heal, the time from the heal counts from that of the other fault.
//!
//! Service is back only when each kind of operation is, see `kinds`, and when no partial outage may continue, see
//! `partial`. Outages always count from the injection.

mod kinds;
mod partial;
mod summary;
#[cfg(test)]
mod tests;
mod text;
mod times;

use std::time::Duration;

use super::claim::Claim;
use super::load::{Load, Point};
use super::service::{self, Outage, Rule, ServiceReturn};
use super::spec::{self, Since};
use super::window::Window;
use super::{Check, Code, Finding};
use firedrill_record::history::{Change, FaultSpan, Record, Time};
use kinds::{Kinds, Status};
pub use partial::PartialOutage;
pub use times::RecoveryTime;

/// Compares recovery times with the limit.
#[derive(Debug)]
pub struct Recovery(pub spec::Recovery);

/// The result for one fault.
struct FaultResult<'a> {
    fault: &'a FaultSpan,
    code: Code,
    outcome: RecoveryOutcome<'a>,
    /// The kind of operation that was the last to come back, if it came later than the load as a whole.
    lagging: Option<String>,
    /// The time from which the outcome counts.
    origin: Time,
    /// The fault whose heal came before any sign that service was back.
    helped_by: Option<&'a FaultSpan>,
    /// A partial outage that may have lasted longer than the limit.
    partial: Option<PartialOutage>,
    after_heal: Option<AfterHeal>,
    /// The time from which `after_heal` counts.
    disturbed_at: Option<Time>,
    /// The total duration, the longest outage, and the resolution.
    outage: Option<(Duration, Duration, Duration)>,
}

/// How service developed after a fault. Times count from the injection or the heal.
enum RecoveryOutcome<'a> {
    /// There was no such change (`injection` or `heal`).
    Missing(&'static str),
    /// This change was not proven, for this reason.
    Unproven(&'static str, &'a str),
    /// No operation was in flight.
    Idle,
    /// The next fault or the end of the load came after this time.
    TooShort(Duration),
    /// Service was back after `elapsed`. `uncertainty`: the limit lies within the resolution.
    Back { elapsed: Duration, resolution: Duration, uncertainty: Option<Uncertainty> },
    /// Service was back after this time at the latest; later faults are included.
    AtMost { elapsed: Duration, resolution: Duration },
    /// Service was not back within `waited`, until the next fault or the end of the load.
    NotBack { waited: Duration, before_fault: bool, last_bad: Time },
}

/// The main cause of a coarse resolution.
enum Uncertainty {
    /// There were few operations.
    Rate,
    /// The injection took this long.
    Injection(Duration),
    /// There were few operations of this kind.
    Rare(String),
    /// No operation of this kind succeeded.
    NoSuccess(String),
}

/// How service developed after the heal, if it was back before.
enum AfterHeal {
    /// It was back after this time.
    Back(Duration),
    /// It was not back within this time.
    NotBack(Duration),
    /// This kind of operation failed, and was too rare to show whether it was back in time.
    Uncertain(String),
}

/// The service that the clients observed.
struct Service<'a> {
    load: &'a Load<'a>,
    outages: Vec<Outage>,
    kinds: Kinds<'a>,
    rule: Rule,
    within: Duration,
}

impl Service<'_> {
    /// Returns when all kinds of operations were back after `origin`, and stayed back until `bound`.
    fn back(&self, origin: Time, bound: Time) -> Status {
        let found = service::back(self.load, &self.outages, origin, bound, &self.rule);
        self.kinds.refine(found, bound, origin + self.within)
    }

    /// Whether each kind of operation was served between `back` and `until`.
    fn was_served(&self, origin: Time, back: Time, until: Time) -> bool {
        let points = self.load.between(origin, until).iter();
        let mut answers = points.filter(|point| point.is_ok()).map(Point::returned);
        let alone_until = until.min(self.load.next_fault(back));
        answers.any(|at| (back..until).contains(&at))
            && self.kinds.were_served(origin, until)
            && PartialOutage::find(self.load, &self.rule, [origin, back, alone_until])
                .is_none_or(|o| o.has_ended)
    }

    /// Whether an operation of this interval failed, or had no answer at its end.
    fn was_disturbed(&self, from: Time, to: Time) -> bool {
        self.load.between(from, to).iter().any(|point| !point.is_ok() || point.returned() > to)
    }

    /// When the last operation of this interval was invoked that failed, or waited in an outage. The fault at its
    /// end may have caused later failures.
    fn last_sign_of_outage(&self, from: Time, to: Time) -> Option<Time> {
        let is_sign = |point: &&Point| {
            let has_failed = !point.is_ok() && (point.returned() <= to || to >= self.load.ended_at);
            has_failed
                || point.at() + self.rule.window / 2 < point.returned().min(to)
                    && self.outages.iter().any(|o| (o.from..o.to).contains(&point.at()))
        };
        let points = self.load.between(from, to).iter();
        points.filter(|point| !self.load.has_met_stall(point)).rfind(is_sign).map(Point::at)
    }

    fn name(&self, kind: u32) -> String {
        text::kind(&self.load.record.header.workload.model, kind)
    }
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

impl Check for Recovery {
    fn name(&self) -> &'static str {
        "recovery"
    }

    fn check(&self, record: &Record) -> Finding {
        match self.results(record) {
            None => Finding::new(Code::NoOperations, text::NO_OPERATION),
            Some(results) if results.is_empty() => {
                Finding::new(Code::NoFault, text::no_fault(self.0.fault.as_deref()))
            }
            Some(results) => self.summarize(results),
        }
    }
}

impl Recovery {
    /// The results of the selected faults. `None`: the record has no load.
    fn results<'a>(&self, record: &'a Record) -> Option<Vec<FaultResult<'a>>> {
        let load = Load::from_record(record)?;
        let is_selected = |f: &&FaultSpan| {
            let number = f.number().to_string();
            self.0.fault.as_ref().is_none_or(|w| w.eq_ignore_ascii_case(&f.fault) || *w == number)
        };
        let rule = Rule::from_spec(&self.0);
        let (outages, kinds) =
            (service::outages(&load, rule.window), Kinds::from_load(&load, rule));
        let service = Service { load: &load, outages, kinds, rule, within: self.0.within.0 };
        let faults = record.faults.iter().filter(is_selected);
        Some(faults.map(|fault| self.check_fault(&service, record, fault)).collect())
    }

    fn check_fault<'a>(
        &self,
        service: &Service,
        record: &'a Record,
        fault: &'a FaultSpan,
    ) -> FaultResult<'a> {
        let without_figures = |code, outcome| FaultResult {
            fault,
            code,
            outcome,
            lagging: None,
            origin: Time::ZERO,
            helped_by: None,
            partial: None,
            after_heal: None,
            disturbed_at: None,
            outage: None,
        };
        let (change, missing, what) = match self.0.from {
            Since::Injection => (&fault.injected, Code::FaultNotInjected, "injection"),
            Since::Heal => (&fault.healed, Code::FaultNotHealed, "heal"),
        };
        let Some(change) = change else {
            return without_figures(missing, RecoveryOutcome::Missing(what));
        };
        if let Some(reason) = &change.unproven {
            return without_figures(Code::FaultNotProven, RecoveryOutcome::Unproven(what, reason));
        }
        let Some(window) = Window::of(record, fault) else {
            return without_figures(Code::FaultNotInjected, RecoveryOutcome::Missing("injection"));
        };
        let next = service.load.next_fault(self.origin(change).0);
        let outage = Some(outage(service, window.injected, next));
        let result = self.measure(service, window, change);
        let later = window.last_overlapping_heal().filter(|later| {
            let back = result.recovery().map(|(time, margin)| result.origin + time + margin);
            self.0.from == Since::Heal
                && later.unproven.is_none()
                && back.is_none_or(|back| back >= later.issued)
        });
        FaultResult { outage, ..later.map_or(result, |heal| self.measure(service, window, heal)) }
    }

    /// Returns the time from which recovery counts, and its uncertainty.
    fn origin(&self, change: &Change) -> (Time, Duration) {
        match self.0.from {
            Since::Injection => (change.effective, change.effective.since(change.issued)),
            Since::Heal => (change.issued, Duration::ZERO),
        }
    }

    fn measure<'a>(
        &self,
        service: &Service,
        window: Window<'a>,
        change: &Change,
    ) -> FaultResult<'a> {
        let (fault, (origin, injection_time)) = (window.fault, self.origin(change));
        let next = service.load.next_fault(origin);
        let heal = fault.healed.as_ref().filter(|h| h.issued > origin && h.issued < next);
        let disturbed = |heal: &Change| {
            let failed =
                service.load.between(heal.issued, heal.effective).iter().find(|p| !p.is_ok());
            failed.map_or(heal.effective, |point| point.at())
        };
        let before_heal = heal.map(|heal| (disturbed(heal), service.back(origin, heal.issued)));
        let before_heal = before_heal
            .filter(|(_, candidate)| matches!(candidate.found, ServiceReturn::Back { .. }));
        let status =
            before_heal.map_or_else(|| service.back(origin, next), |(_, candidate)| candidate);
        let (claim, violation, outcome) = self.claim(service, origin, next, status, injection_time);
        let mut result = FaultResult {
            fault,
            code: Code::Undecided,
            outcome,
            lagging: status.lagging.map(|kind| service.name(kind)),
            origin,
            helped_by: None,
            partial: None,
            after_heal: None,
            disturbed_at: before_heal.map(|(at, _)| at),
            outage: None,
        };
        let back = result.recovery().filter(|_| self.0.from == Since::Injection);
        result.helped_by = back.and_then(|(elapsed, resolution)| {
            let back = origin + elapsed;
            window.helped_by(
                |heal| service.was_served(origin, back, heal),
                |heal| heal <= back + resolution && service.was_disturbed(origin, heal),
            )
        });
        if let RecoveryOutcome::Back { elapsed, .. } = result.outcome {
            let until = heal.filter(|_| before_heal.is_some()).map_or(next, |heal| heal.issued);
            let [first, whole] = [until, next].map(|to| {
                PartialOutage::find(service.load, &service.rule, [origin, origin + elapsed, to])
                    .filter(|outage| outage.may_outlast(origin + service.within))
            });
            result.partial = first.filter(|_| whole.is_some() || result.helped_by.is_some());
        }
        let has_witness = window.has_witness(service.load);
        let doubt = if has_witness { Code::EndedByHeal } else { Code::NoWitness };
        result.code = claim
            .unbounded(result.helped_by.map(|_| doubt))
            .unbounded(result.partial.map(|_| Code::TooUncertain))
            .without_witnesses((!has_witness).then_some(Code::NoWitness))
            .judge(violation);
        let after = before_heal.and_then(|(healed, _)| self.after_heal(service, healed, next));
        if let Some((code, after_heal)) = after {
            result.after_heal = Some(after_heal);
            if code.verdict() > result.code.verdict() {
                result.code = code;
            }
        }
        result
    }

    /// Judges the disturbance that a heal caused. `None`: there is no figure.
    fn after_heal(&self, service: &Service, healed: Time, next: Time) -> Option<(Code, AfterHeal)> {
        let status = service.back(healed, next);
        let deadline = healed + self.0.within.0;
        let uncertain = |kind| Some((Code::TooUncertain, AfterHeal::Uncertain(service.name(kind))));
        match status.found {
            ServiceReturn::Back { at, resolution } => {
                let elapsed = at.since(healed);
                let is_late = status.latest().is_none_or(|latest| latest > deadline);
                let rare = status.evidence_gap.filter(|gap| gap.has_failed && is_late);
                let last_sign = service.last_sign_of_outage(healed, at).unwrap_or(healed);
                let best = elapsed.saturating_sub(resolution).max(last_sign.since(healed));
                let code = Claim::new(best, Some(elapsed), self.0.within.0)
                    .unbounded(rare.map(|_| Code::TooUncertain))
                    .judge(Code::RecoveryTooSlow);
                match status.lagging.or(rare.map(|gap| gap.kind)) {
                    Some(kind) if code == Code::TooUncertain => uncertain(kind),
                    _ => Some((code, AfterHeal::Back(elapsed))),
                }
            }
            ServiceReturn::NotBack { .. } => {
                let code = self.not_back(service, status, healed, next).judge(Code::NotRecovered);
                Some((code, AfterHeal::NotBack(next.since(healed))))
            }
            ServiceReturn::TooShort | ServiceReturn::NoOperations => None,
        }
    }

    /// Service was not seen to be back before `next`. It is known to be down only until its last sign of that.
    fn not_back(
        &self,
        service: &Service,
        status: Status,
        origin: Time,
        next: Time,
    ) -> Claim<Duration> {
        let within = self.0.within.0;
        let until = match (status.found, status.lagging) {
            (ServiceReturn::NotBack { last_bad }, Some(_)) => last_bad,
            _ => service.last_sign_of_outage(origin, next).unwrap_or(origin),
        };
        let is_uncertain = status.lagging.is_some() && next > origin + within;
        let doubt = if is_uncertain { Code::TooUncertain } else { Code::TooShort };
        Claim::at_least(until.since(origin), within, doubt)
    }

    /// Returns the range of the recovery time, the code if it is too long, and how service developed.
    fn claim(
        &self,
        service: &Service,
        origin: Time,
        next: Time,
        status: Status,
        injection_time: Duration,
    ) -> (Claim<Duration>, Code, RecoveryOutcome<'static>) {
        let (within, slow) = (self.0.within.0, Code::RecoveryTooSlow);
        let unknown = |doubt| Claim::at_least(Duration::ZERO, within, doubt);
        let at_most = |least| {
            let upper = self.upper_bound(service, origin, next).filter(|upper| *upper <= within)?;
            let resolution = upper.saturating_sub(least);
            let outcome = RecoveryOutcome::AtMost { elapsed: upper, resolution };
            Some((Claim::new(Duration::ZERO, Some(upper), within), slow, outcome))
        };
        match status.found {
            ServiceReturn::Back { at, resolution } => {
                let elapsed = at.since(origin);
                let best = elapsed.saturating_sub(resolution + injection_time);
                // Missing evidence cannot excuse a recovery that failures show to be too slow.
                let gap = status.evidence_gap.filter(|_| best <= within);
                let gap = gap.filter(|gap| !gap.has_succeeded || gap.length > resolution);
                let resolution = gap.map_or(resolution, |gap| gap.length.max(resolution));
                let worst = elapsed + resolution + injection_time;
                let worst = gap.is_none_or(|gap| gap.has_succeeded).then_some(worst);
                let claim = Claim::new(best, worst, within);
                let uncertainty = match (gap, gap.map(|gap| gap.kind).or(status.lagging)) {
                    _ if claim.judge(slow) != Code::TooUncertain => None,
                    (Some(gap), _) if !gap.has_succeeded => {
                        Some(Uncertainty::NoSuccess(service.name(gap.kind)))
                    }
                    _ if injection_time > resolution => {
                        Some(Uncertainty::Injection(injection_time))
                    }
                    (_, Some(kind)) => Some(Uncertainty::Rare(service.name(kind))),
                    (_, None) => Some(Uncertainty::Rate),
                };
                let resolution = resolution + injection_time;
                (claim, slow, RecoveryOutcome::Back { elapsed, resolution, uncertainty })
            }
            ServiceReturn::NoOperations => {
                (unknown(Code::NoOperations), slow, RecoveryOutcome::Idle)
            }
            ServiceReturn::NotBack { last_bad } => {
                at_most(last_bad.since(origin)).unwrap_or_else(|| {
                    let (waited, before_fault) = (next.since(origin), next < service.load.ended_at);
                    let outcome = RecoveryOutcome::NotBack { waited, before_fault, last_bad };
                    (self.not_back(service, status, origin, next), Code::NotRecovered, outcome)
                })
            }
            ServiceReturn::TooShort => at_most(Duration::ZERO).unwrap_or_else(|| {
                (unknown(Code::TooShort), slow, RecoveryOutcome::TooShort(next.since(origin)))
            }),
        }
    }

    /// Returns an upper bound: the time until service was back after later faults, too.
    fn upper_bound(&self, service: &Service, from: Time, next: Time) -> Option<Duration> {
        let mut bound = next;
        while bound < service.load.ended_at && bound.since(from) <= self.0.within.0 {
            bound = service.load.next_fault(bound);
            if let Some(latest) = service.back(from, bound).latest() {
                return Some(latest.since(from));
            }
        }
        None
    }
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
