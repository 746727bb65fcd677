//! Measures the outages of each fault, and compares them with the limit.

use std::time::Duration;

use super::result::{Doubts, Downtime, Ending, FaultResult, Help, NoFigure, Unserved};
use crate::Code;
use crate::claims::claim::{Claim, Evaluation};
use crate::claims::return_time::{NoStart, Period, Seen};
use crate::operations::NEVER;
use crate::spec::{self, Since};
use crate::times::analysis::Analysis;
use crate::times::heals::Heals;
use crate::times::load::{Load, Point};
use crate::times::outages::owners::{self, OwnedOutage, Role, begins_by};
use crate::times::outages::{
    Edge, LateAnswer, NOTICEABLE, Outages, PartialOutage, Rule, Symptom, gaps,
};
use crate::times::window::{Window, last_active};
use firedrill_record::history::{FaultKind, FaultSpan, Time};

/// The service that the clients observed, by the rule of one check.
pub struct Service<'a> {
    load: &'a Load<'a>,
    heals: &'a Heals,
    check: &'a spec::Recovery,
    pub outages: Outages<'a>,
    /// The outages that count.
    pub owned: Vec<OwnedOutage>,
    /// The longest usual time between two answers.
    normal_gap: Duration,
}

/// The return of the service after a change.
#[derive(Clone, Copy)]
struct Return {
    /// `None`: the service stayed up.
    outage: Option<OwnedOutage>,
    end: Edge,
    late_answer: Option<LateAnswer>,
}

impl<'a> Service<'a> {
    /// `None`: the record has no load.
    pub fn new(
        analysis: &'a Analysis<'a>,
        heals: &'a Heals,
        check: &'a spec::Recovery,
    ) -> Option<Service<'a>> {
        let outages = analysis.outages(Rule::from_spec(check))?;
        let load = outages.load;
        let owned = owners::assign(&outages, heals, check);
        Some(Service { load, heals, check, outages, owned, normal_gap: gaps::normal_gap(load) })
    }

    /// The results of the faults that the check selects, with times that count from `since`.
    pub fn results(&self, since: Since) -> Vec<FaultResult<'a>> {
        let faults = self.load.record.faults.iter().enumerate();
        let selected = faults.filter(|(_, fault)| self.judges(fault));
        selected.map(|(position, fault)| self.check_fault(position, fault, since)).collect()
    }

    fn judges(&self, fault: &FaultSpan) -> bool {
        self.check.fault.as_ref().is_none_or(|name| {
            name.eq_ignore_ascii_case(&fault.fault) || *name == fault.number().to_string()
        })
    }

    fn check_fault(&self, position: usize, fault: &'a FaultSpan, since: Since) -> FaultResult<'a> {
        let record = self.load.record;
        let without_start = |reason| {
            let first = Err(NoFigure::NoStart(reason));
            FaultResult { fault, first, later: vec![], unserved: None }
        };
        let Some(window) = Window::of(record, fault) else {
            return without_start(NoStart::Missing(Since::Injection));
        };
        let period = match Period::after(record, fault, since, self.load.ended_at) {
            Ok(period) => period,
            Err(reason) => return without_start(reason),
        };
        let first = self.first_downtime(window, period, since);
        let first_outage = first.ok().and_then(|time| Some(time.outage?.outage));

        let mut later = vec![];
        for owned in self.owned.iter().filter(|owned| owned.owner.fault == position) {
            // With `from: heal`, the service may be down while any fault lasts.
            let is_allowed = since == Since::Heal
                && (owned.owner.change == Since::Injection
                    || last_active(record, owned.outage.noticed_at).is_some());
            if !is_allowed && Some(owned.outage) != first_outage {
                later.push(self.later_downtime(owned));
            }
        }
        FaultResult { fault, first, later, unserved: Some(self.unserved(window, since)) }
    }

    /// Measures the time from the injection or the heal until the service was back.
    fn first_downtime(
        &self,
        window: Window<'a>,
        period: Period,
        since: Since,
    ) -> Result<Downtime<'a>, NoFigure<'a>> {
        let injection_time = match since {
            Since::Injection => window.injected.effective.since(window.injected.issued),
            Since::Heal => Duration::ZERO,
        };
        // Evictions take place one by one, as the budgets allow.
        let is_gradual = matches!(window.fault.kind(), FaultKind::Drain | FaultKind::Evict);
        let observe = |origin, next| self.observe(origin, next, injection_time, is_gradual);
        let time = period.time_until_back(self.check.within.0, observe);
        let back = time.detail?;

        let ending = match (time.most, back.late_answer) {
            (Some(most), _) if time.includes_later_faults => Ending::BackAfterLaterFaults(most),
            (Some(most), _) => Ending::Back(most),
            (None, Some(answer)) => Ending::NoSuccess(answer.kind),
            (None, None) => self.ending_at(time.end),
        };
        let mut doubts =
            Doubts { late_answer: back.late_answer, injection_time, ..Doubts::default() };
        if time.most.is_some() {
            doubts.partial = self.partial_outage(time.origin, back.end, time.end);
        }
        if time.most.is_some() && since == Since::Injection {
            self.add_help(&mut doubts, window, time.origin, &back);
        }

        let mut claim = time.claim;
        if !window.has_witness(self.load) {
            claim = claim.unbounded(Some(Code::NoWitness));
        }
        if since == Since::Injection && self.has_unjudged_outage(window) {
            claim = claim.unbounded(Some(Code::CauseUnknown));
        }

        // A slow stop fails requests long before it is confirmed.
        let start = back.outage.map_or(time.origin, |owned| owned.outage.start.at);
        let lead = time.origin.since(start).min(injection_time);
        let from = if lead > self.check.window.0 / 2 { time.origin - lead } else { time.origin };
        let until = if time.most.is_some() { back.end.at } else { back.end.at.min(time.end) };
        Ok(Downtime {
            outage: back.outage,
            since,
            from,
            length: until.since(from),
            least: time.least,
            ending,
            served_percent: self.outages.served_percent(from, until),
            doubts,
            evaluation: judge(claim, ending, &doubts),
        })
    }

    /// Measures an outage from its own start.
    fn later_downtime(&self, owned: &OwnedOutage) -> Downtime<'a> {
        let outage = &owned.outage;
        let limit = self.check.within.0;
        let next = self.load.next_fault(outage.noticed_at);
        let least = self.outages.down_until(outage, next).since(outage.start.latest);
        let most = outage.end.latest.since(outage.start.earliest);
        let meets_next_fault = next < self.load.ended_at && outage.last_sign >= next;
        let (ending, claim, until) = if outage.is_open() || meets_next_fault && most > limit {
            let claim = Claim::at_least(least, limit, Code::TooShort);
            (self.ending_at(next), claim, outage.end.at.min(next))
        } else {
            (Ending::Back(most), Claim::new(least, Some(most), limit), outage.end.at)
        };

        let mut doubts = Doubts::default();
        let is_slight = owned.role == Role::ShortWait
            || outage.symptom == Symptom::StrayErrors && owned.parts == 1;
        if ending == Ending::Back(most) && !is_slight {
            doubts.partial = self.partial_outage(outage.start.at, outage.end, next);
            if let Some(window) = last_active(self.load.record, outage.noticed_at) {
                let back = Return { outage: Some(*owned), end: outage.end, late_answer: None };
                self.add_help(&mut doubts, window, outage.start.at, &back);
            }
        }
        Downtime {
            outage: Some(*owned),
            since: owned.owner.change,
            from: outage.start.at,
            length: until.since(outage.start.at),
            least,
            ending,
            served_percent: self.outages.served_percent(outage.start.at, until),
            doubts,
            evaluation: judge(claim, ending, &doubts),
        }
    }

    fn ending_at(&self, end: Time) -> Ending {
        if end < self.load.ended_at { Ending::NextFault } else { Ending::EndOfLoad }
    }

    /// Says when the service was back after a change, as far as that shows before the `next` fault. The change was
    /// complete at `origin`, and may have taken effect `lead` earlier. If it `is_gradual`, the part of that time in
    /// which the service was up does not count.
    fn observe(
        &self,
        origin: Time,
        next: Time,
        lead: Duration,
        is_gradual: bool,
    ) -> Seen<Result<Return, NoFigure<'a>>> {
        let mut back = match self.find_return(origin, next, lead) {
            Ok(back) => back,
            Err(reason) => return Seen::nothing(reason.code(), Err(reason)),
        };
        let mut down_until = Time::ZERO;
        if let Some(OwnedOutage { outage, .. }) = &back.outage {
            down_until = self.outages.down_until(outage, next);
            if outage.is_open() || next < self.load.ended_at && outage.last_sign >= next {
                return Seen::not_back(down_until, Code::TooShort, Ok(back));
            }
        }

        // The service is back only when each kind of operation is.
        let served_from = back.end.at.max(origin);
        let late_answer = self.outages.late_answer(served_from, origin + self.check.within.0);
        back.late_answer = late_answer.filter(|answer| answer.at > back.end.latest);
        match back.late_answer.map_or(back.end.latest, |answer| answer.at) {
            NEVER => Seen::not_back(down_until, Code::TooUncertain, Ok(back)),
            latest if is_gradual => {
                let mut sent = self.load.between(origin - lead, origin).iter();
                let last_success = sent.rfind(|point| point.is_ok() && point.returned() < origin);
                let start = back.outage.map(|owned| owned.outage.start.earliest);
                let start = start.or(last_success.map(|point| point.at())).unwrap_or(Time::ZERO);
                let latest = latest + origin.since(start).min(lead);
                Seen::back(down_until, latest.max(origin), Ok(back))
            }
            latest => Seen::back(down_until, latest.max(origin) + lead, Ok(back)),
        }
    }

    /// Looks up the outage that was in effect after a change, or else the first success.
    fn find_return(
        &self,
        origin: Time,
        next: Time,
        lead: Duration,
    ) -> Result<Return, NoFigure<'a>> {
        let window = self.check.window.0;
        let mut candidates =
            self.owned.iter().filter(|OwnedOutage { outage, owner, role, .. }| {
                let is_caused = *role == Role::Direct && owner.issued <= origin;
                let precedes_next = outage.noticed_at < next || outage.start.at + NOTICEABLE < next;
                outage.end.at > origin - lead
                    && (is_caused || precedes_next && begins_by(outage, origin, window))
            });
        if let Some(owned) = candidates.next_back() {
            return Ok(Return { outage: Some(*owned), end: owned.outage.end, late_answer: None });
        }

        let too_short = NoFigure::TooShort(next.since(origin));
        if origin + window > self.load.ended_at {
            return Err(too_short);
        }
        let sent = self.load.between(origin, next);
        let Some(success) = sent.iter().find(|point| point.is_ok()) else {
            let is_idle = sent.is_empty() && next >= origin + window;
            return Err(if is_idle { NoFigure::Idle } else { too_short });
        };
        let end = Edge { earliest: origin, at: success.at(), latest: success.returned() };
        Ok(Return { outage: None, end, late_answer: None })
    }

    /// Returns the errors since `from` that may continue, although the outage seemed to `end`. Looks `until` a time,
    /// but not into the next outage or fault.
    fn partial_outage(&self, from: Time, end: Edge, until: Time) -> Option<PartialOutage> {
        let outages = self.owned.iter().map(|owned| &owned.outage);
        let mut later = outages.filter(|outage| outage.start.at > end.at);
        let next = later.find(|outage| outage.symptom == Symptom::Errors);
        let until = until.min(self.load.next_fault(end.at));
        let until = next.map_or(until, |outage| until.min(outage.start.at));
        PartialOutage::find(self.load, &self.outages.rule, from, until)
    }

    /// Whether the service was certainly back before a time, after a change or an outage that began at `from`.
    fn was_back(&self, from: Time, back: &Return, before: Time) -> bool {
        let mut sent = self.load.between(from, before).iter();
        let has_answer = match back.outage {
            Some(_) => back.end.latest < before,
            None => sent.any(|point| point.is_ok() && point.returned() < before),
        };
        has_answer
            && self.outages.was_each_kind_served(from, before)
            && self.partial_outage(from, back.end, before).is_none()
    }

    /// Whether the service had been back from a fault for a window at this time.
    pub fn has_survived(&self, injected: Time, at: Time) -> bool {
        let recent = at - self.check.window.0;
        let is_down = self.owned.iter().any(|OwnedOutage { outage, role, .. }| {
            *role != Role::ShortWait && outage.noticed_at < at && outage.end.at > recent
        });
        let back = self.find_return(injected, at, Duration::ZERO);
        !is_down && back.is_ok_and(|back| self.was_back(injected, &back, at))
    }

    /// Adds the heal that may have ended an outage during a fault.
    fn add_help(&self, doubts: &mut Doubts<'a>, window: Window<'a>, from: Time, back: &Return) {
        let latest = back.late_answer.map_or(back.end.latest, |answer| answer.at);
        let helper = window.helped_by(
            self.heals,
            |heal| self.was_back(from, back, heal),
            |heal| (from..=latest).contains(&heal) && self.may_be_down(from, heal, back.end.at),
        );
        let Some(fault) = helper else { return };
        let healed = fault.healed.as_ref().map_or(NEVER, |heal| heal.issued);
        // A heal releases the operations that hang, so the last failure may be a time-out earlier.
        let recent = healed - (self.load.record.header.workload.timeout.0 + self.check.window.0);
        let was_down = back.end.latest >= healed
            && back.outage.is_some_and(|owned| owned.outage.last_sign >= recent);
        if !was_down {
            doubts.partial = self.partial_outage(from, back.end, healed);
        }
        doubts.help = Some(Help { fault, down_for: was_down.then(|| healed.since(from)) });
    }

    /// Whether the service may have been down from `origin` until a heal: an operation failed or waited until it was
    /// `back`, or no write shows the opposite for a noticeable time. Reads may come from a cache.
    fn may_be_down(&self, origin: Time, heal: Time, back: Time) -> bool {
        let is_write = |point: &Point| point.operation().is_some_and(|one| !one.call.is_read());
        let sent = self.load.between(origin, heal);
        let is_untested = heal.since(origin) > NOTICEABLE
            && !sent.iter().any(is_write)
            && self.load.points.iter().any(is_write);
        let mut later = self.load.between(heal, back).iter();
        is_untested
            || sent.iter().any(|point| !point.is_ok() || point.returned() > heal)
            || later.any(|point| !point.is_ok() || point.returned() >= back)
    }

    /// Whether the service was down at the heal of a fault, in an outage whose owner the check does not judge. No
    /// result would have that outage, although this fault may have caused it.
    fn has_unjudged_outage(&self, window: Window) -> bool {
        let Some(heal) = &window.fault.healed else { return false };
        self.owned.iter().any(|OwnedOutage { outage, owner, role, .. }| {
            (window.injected.issued..heal.issued).contains(&owner.issued)
                && *role != Role::ShortWait
                && outage.end.latest >= heal.issued
                && !self.judges(&self.load.record.faults[owner.fault])
        })
    }

    fn unserved(&self, window: Window, since: Since) -> Unserved {
        let from = window.injected.effective;
        let to = match (since, &window.fault.healed) {
            (Since::Heal, Some(heal)) => self.load.next_fault(heal.issued),
            _ => self.load.next_fault(from),
        };
        let gaps = self.outages.gaps.iter().filter(|gap| gap.to > from && gap.from < to);
        let lengths = gaps.clone().map(|gap| gap.within(from, to));
        let resolution: Duration = gaps.map(|gap| gap.resolution).sum();
        Unserved {
            total: lengths.clone().sum(),
            longest: lengths.max().unwrap_or_default(),
            resolution: resolution + from.since(window.injected.issued) + self.normal_gap,
        }
    }
}

/// Applies the doubts to the claim that a time is within the limit.
fn judge(mut claim: Claim<Duration>, ending: Ending, doubts: &Doubts) -> Evaluation {
    if doubts.help.is_some() {
        claim = claim.unbounded(Some(Code::EndedByHeal));
    }
    if doubts.partial.is_some() {
        claim = claim.unbounded(Some(Code::TooUncertain));
    }
    if doubts.down_until_heal().is_some() {
        let evaluation = claim.judge(Code::NotRecovered);
        // A finer range would not lead to a pass.
        return if evaluation == Code::TooUncertain {
            Code::EndedByHeal.into()
        } else {
            evaluation
        };
    }
    let stays_down = matches!(ending, Ending::NextFault | Ending::EndOfLoad);
    claim.judge(if stays_down { Code::NotRecovered } else { Code::RecoveryTooSlow })
}
