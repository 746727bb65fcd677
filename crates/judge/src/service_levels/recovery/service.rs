//! Measures each outage of each fault by itself.
//!
//! Invariant: it never reads the limit, so no figure depends on that.

use std::time::Duration;

use super::context::Context;
use super::result::{Doubts, Downtime, Ending, FaultResult, Help, NoFigure, Unserved};
use crate::Code;
use crate::claims::return_time::{NoStart, Period, Seen};
use crate::operations::NEVER;
use crate::spec::{self, Since};
use crate::times::analysis::Analysis;
use crate::times::load::{Load, Point};
use crate::times::outages::owners::{self, begins_by};
use crate::times::outages::{
    Edge, NOTICEABLE, Outage, Outages, OwnedOutage, PartialOutage, Role, Rule, Symptom, gaps,
};
use crate::times::window::{Window, last_active};
use firedrill_record::history::{FaultSpan, Time};

/// The service that the clients observed, by the rule of one check.
pub struct Service<'a> {
    load: &'a Load<'a>,
    context: &'a Context<'a>,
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
    /// When each kind of operation was back at the latest. [`NEVER`]: nothing shows that.
    latest: Time,
}

impl Return {
    fn after(owned: OwnedOutage) -> Return {
        Return { outage: Some(owned), end: owned.outage.end, latest: owned.outage.end.latest }
    }
}

impl<'a> Service<'a> {
    /// `None`: the record has no load.
    pub fn new(
        analysis: &'a Analysis<'a>,
        context: &'a Context<'a>,
        check: &'a spec::Recovery,
    ) -> Option<Service<'a>> {
        let has_watched = analysis.record.outage_watch.is_some();
        let analysis = if has_watched { analysis.extended() } else { analysis };
        let outages = analysis.outages(Rule::from_spec(check))?;
        let load = outages.load;
        let owned = owners::assign(&outages, &context.heals, check.from);
        Some(Service { load, context, check, outages, owned, normal_gap: gaps::normal_gap(load) })
    }

    /// The single times of the faults that the check selects. The first one of each counts from `since`.
    pub fn results(&self, since: Since) -> Vec<FaultResult<'a>> {
        let faults = self.load.record.faults.iter().enumerate();
        let selected = faults.filter(|(_, fault)| self.check.judges(fault));
        selected.map(|(position, fault)| self.check_fault(position, fault, since)).collect()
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
                later.push(self.later_downtime(fault, owned, since));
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
        let (period, earlier_heal) = period.past_overlapping_faults(|at, next| self.seen(at, next));
        let origin = period.origin();
        let next = period.first_end();
        // An outage that was over earlier in the injection is one of the later times.
        let back = self.observe(origin, next, injection_time.min(self.check.window.0))?;
        let start = self.start_in_injection(&back, origin - injection_time, origin);
        let mut time = self.downtime(window.fault, since, start, &back, next, since);

        let last_answer = self.outages.first_answers(back.end.at.max(origin));
        let last_answer = last_answer.max_by_key(|answer| answer.at);
        time.doubts.late_answer = last_answer.filter(|answer| answer.at > back.end.latest);
        time.doubts.injection_time = start.latest.since(start.earliest);
        time.doubts.earlier_heal = origin.since(earlier_heal.unwrap_or(origin));
        if !window.has_witness(self.load) {
            time.doubts.objection = Some(Code::NoWitness);
        } else if since == Since::Injection && self.has_unjudged_outage(window) {
            time.doubts.objection = Some(Code::CauseUnknown);
        }
        if let Some(answer) = time.doubts.late_answer {
            if answer.at == NEVER {
                time.ending = Ending::NoSuccess(answer.kind);
            }
            // It is no sign of an outage, so the time of the injection does not count for it.
            let most = time.most().unwrap_or_default();
            time.doubts.confirmation = answer.at.since(origin).saturating_sub(most);
        }
        if time.most().is_some() {
            let until = if back.end.at < next { next } else { self.load.ended_at };
            time.doubts.partial = self.partial_outage(origin, back.end, until);
            if since == Since::Injection {
                self.add_help(&mut time, window, origin, &back);
            }
        }
        Ok(time)
    }

    /// When users stopped being served during an injection, which they may feel long before it is `confirmed`. Without
    /// an outage, only the time after the last success is unknown.
    fn start_in_injection(&self, back: &Return, issued: Time, confirmed: Time) -> Edge {
        let clamp = |at: Time| at.clamp(issued, confirmed);
        if let Some(OwnedOutage { outage, .. }) = back.outage {
            let Edge { earliest, at, latest } = outage.start;
            return Edge { earliest: clamp(earliest), at: clamp(at), latest: clamp(latest) };
        }
        let mut sent = self.load.between(issued, confirmed).iter();
        let last_success = sent.rfind(|point| point.is_ok() && point.returned() < confirmed);
        Edge { earliest: last_success.map_or(issued, Point::at), ..Edge::exactly(confirmed) }
    }

    /// Measures an outage from its own start.
    fn later_downtime(&self, fault: &FaultSpan, owned: &OwnedOutage, since: Since) -> Downtime<'a> {
        let outage = &owned.outage;
        let mut back = Return::after(*owned);
        let mut next = self.load.next_fault(outage.noticed_at);
        if outage.symptom == Symptom::Slowness || owned.role == Role::Excused {
            // Neither a later fault nor the end of the load could have changed them.
            next = self.load.ended_at;
            back.latest = outage.end.at;
        }
        // A switchover and an event have no heal, so all their outages are those of the injection.
        let change = if fault.kind().has_heal() { owned.owner.change } else { since };
        let mut time = self.downtime(fault, change, outage.start, &back, next, since);
        if owned.role == Role::Excused {
            time.length = time.least;
        }

        let is_slight = owned.is_slight()
            || outage.symptom == Symptom::StrayErrors
            || self.is_usual_wait(owned);
        if time.most().is_some() && !is_slight {
            time.doubts.partial = self.partial_outage(outage.start.at, outage.end, next);
            if let Some(window) = last_active(self.load.record, outage.noticed_at) {
                self.add_help(&mut time, window, outage.start.at, &back);
            }
        }
        time
    }

    /// Whether its owner had an earlier wait of about that length, as with answers in batches.
    fn is_usual_wait(&self, wait: &OwnedOutage) -> bool {
        let is_like = |other: &OwnedOutage| {
            other.owner == wait.owner
                && other.outage.symptom == Symptom::Wait
                && other.outage.start.at < wait.outage.start.at
                && 2 * other.outage.length() >= wait.outage.length()
        };
        wait.role == Role::Wait && self.owned.iter().any(is_like)
    }

    /// Measures the whole time from a `start` after a `change` of a fault. Only the part before the `next` injection is
    /// certainly due to that fault. `since`: from where the check counts.
    fn downtime(
        &self,
        fault: &FaultSpan,
        change: Since,
        start: Edge,
        back: &Return,
        mut next: Time,
        since: Since,
    ) -> Downtime<'a> {
        // With `from: heal`, each further fault allows its own outage.
        if since == Since::Injection {
            next = self.end_of_series(fault, next);
        }
        let outage = back.outage.map(|owned| owned.outage);
        let down_until = outage.map_or(Time::ZERO, |one| self.outages.down_until(&one, next));
        let most = back.latest.max(start.latest).since(start.earliest);
        let ending = if back.latest == NEVER {
            Ending::EndOfLoad
        } else if next < self.load.ended_at
            && outage.map_or(back.end.at, |one| one.last_sign) >= next
        {
            Ending::BackAfterLaterFaults(most)
        } else {
            Ending::Back(most)
        };
        Downtime {
            outage: back.outage,
            parts: 1,
            since: change,
            start,
            end: back.end.at,
            length: back.end.at.since(start.at),
            least: down_until.since(start.latest),
            ending,
            served_percent: self.outages.served_percent(start.at, back.end.at),
            doubts: Doubts::default(),
        }
    }

    /// The faults of one `every` share an unbroken outage. If the `next` injection is of the same one as this fault,
    /// returns the first that is not.
    fn end_of_series(&self, fault: &FaultSpan, next: Time) -> Time {
        let later = || Window::all(self.load.record).filter(|other| other.injected.issued >= next);
        if later().all(|other| other.injected.issued != next) {
            return next;
        }
        let others = later().filter(|other| !self.context.are_of_one_series(fault, other.fault));
        others.map(|other| other.injected.issued).fold(self.load.ended_at, Time::min)
    }

    /// What the rule for overlapping faults needs to know about the time between a change and the `next` one.
    fn seen(&self, origin: Time, next: Time) -> Seen<()> {
        let back = match self.observe(origin, next, Duration::ZERO) {
            Ok(back) => back,
            Err(reason) => return Seen::nothing(reason.code(), ()),
        };
        let down_until = |outage: Outage| self.outages.down_until(&outage, next);
        let down_until = back.outage.map_or(Time::ZERO, |owned| down_until(owned.outage));
        let is_still_down = back.outage.map_or(back.end.at, |owned| owned.outage.last_sign) >= next;
        if back.latest == NEVER || is_still_down && next < self.load.ended_at {
            return Seen::not_back(down_until, Code::TooShort, ());
        }
        Seen::back(down_until, back.latest.max(origin), ())
    }

    /// Says when the service was back after a change that was complete at `origin`, and may have taken effect `lead`
    /// earlier. If nothing shows that before the `next` fault, it looks beyond that.
    fn observe(
        &self,
        origin: Time,
        mut next: Time,
        lead: Duration,
    ) -> Result<Return, NoFigure<'a>> {
        let first_try = self.find_return(origin, next, lead);
        let mut found = first_try;
        while matches!(found, Err(NoFigure::TooShort(_))) && next < self.load.ended_at {
            next = self.load.next_fault(next);
            found = self.find_return(origin, next, lead);
        }
        let mut back = found.or(first_try)?;

        // The service is back only when each kind of operation is.
        let answers = self.outages.first_answers(back.end.at.max(origin));
        let doubtful = answers.filter(|answer| !answer.agrees).map(|answer| answer.at);
        back.latest = doubtful.fold(back.latest, Time::max);
        Ok(back)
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
                    && outage.symptom != Symptom::Slowness
                    && *role != Role::Excused
                    && (is_caused || precedes_next && begins_by(outage, origin, window))
            });
        if let Some(owned) = candidates.next_back() {
            return Ok(Return::after(*owned));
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
        Ok(Return { outage: None, end, latest: end.latest })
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
        let is_down = self.owned.iter().any(|owned| {
            !owned.is_slight() && owned.outage.noticed_at < at && owned.outage.end.at > recent
        });
        let back = self.find_return(injected, at, Duration::ZERO);
        !is_down && back.is_ok_and(|back| self.was_back(injected, &back, at))
    }

    /// Adds the heal that may have ended an outage during a fault.
    fn add_help(&self, time: &mut Downtime<'a>, window: Window<'a>, from: Time, back: &Return) {
        let helper = window.helped_by(
            &self.context.heals,
            |heal| self.was_back(from, back, heal),
            |heal| {
                (from..=back.latest).contains(&heal) && self.may_be_down(from, heal, back.end.at)
            },
        );
        let Some(fault) = helper else { return };
        let healed = fault.healed.as_ref().map_or(NEVER, |heal| heal.issued);
        // A heal releases the operations that hang, so the last failure may be a time-out earlier.
        let recent = healed - (self.load.record.header.workload.timeout.0 + self.check.window.0);
        let was_down = back.end.latest >= healed
            && back.outage.is_some_and(|owned| owned.outage.last_sign >= recent);
        if !was_down {
            time.doubts.partial = self.partial_outage(from, back.end, healed);
        }
        let down_for = was_down.then(|| healed.since(time.start.at));
        time.doubts.help = Some(Help { fault, down_for });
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
        self.owned.iter().any(|owned @ OwnedOutage { outage, owner, .. }| {
            (window.injected.issued..heal.issued).contains(&owner.issued)
                && !owned.is_slight()
                && outage.end.latest >= heal.issued
                && !self.check.judges(&self.load.record.faults[owner.fault])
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
