//! What the operations of the clients show of the service between two times.

use std::time::Duration;

use super::kinds::{Kinds, Status, WAIT};
use super::{AfterHeal, PartialOutage, RecoveryOutcome, Uncertainty, text};
use crate::Code;
use crate::claims::claim::Evaluation;
use crate::claims::return_time::{Period, Seen};
use crate::times::load::{Load, Point};
use crate::times::service::{self, Outage, Rule, ServiceReturn};
use firedrill_record::history::Time;

/// The service that the clients observed.
pub(super) struct Service<'a> {
    pub load: &'a Load<'a>,
    pub outages: Vec<Outage>,
    pub kinds: Kinds<'a>,
    pub rule: Rule,
    pub within: Duration,
}

impl Service<'_> {
    /// Returns when all kinds of operations were back after `origin`, and stayed back until `bound`.
    pub fn back(&self, origin: Time, bound: Time) -> Status {
        let found = service::back(self.load, &self.outages, origin, bound, &self.rule);
        self.kinds.refine(found, bound, origin + self.within)
    }

    /// Whether each kind of operation was served between `back` and `until`.
    pub fn was_served(&self, origin: Time, back: Time, until: Time) -> bool {
        let points = self.load.between(origin, until).iter();
        let mut answers = points.filter(|point| point.is_ok()).map(Point::returned);
        let alone_until = until.min(self.load.next_fault(back));
        answers.any(|at| (back..until).contains(&at))
            && self.kinds.were_served(origin, until)
            && PartialOutage::find(self.load, &self.rule, [origin, back, alone_until])
                .is_none_or(|o| o.has_ended)
    }

    /// Whether a disturbance that began at `from` still lasted at `to`. It may have ended too late for a full window.
    pub fn stays_down(&self, from: Time, to: Time) -> bool {
        let is_over =
            |last| self.was_served(from, last, to) && self.last_state(last, to) == Some(true);
        let last = self.last_sign_of_outage(from, to).map(|at| at + Duration::from_nanos(1));
        !last.is_none_or(is_over)
    }

    /// Whether service may have been down from `origin` until a heal: an operation failed or waited until service was
    /// `back`, or no write shows the opposite for a noticeable time. Reads may come from a cache.
    pub fn may_be_down(&self, origin: Time, heal: Time, back: Time) -> bool {
        let is_write = |point: &&Point| matches!(point, Point::Started(o) if !o.call.is_read());
        let sent = self.load.between(origin, heal);
        let is_untested = heal.since(origin) > WAIT
            && !sent.iter().any(|point| is_write(&point))
            && self.load.points.iter().any(|point| is_write(&point));
        let mut later = self.load.between(heal, back).iter();
        is_untested
            || sent.iter().any(|point| !point.is_ok() || point.returned() > heal)
            || later.any(|point| !point.is_ok() || point.returned() >= back)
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

    /// Whether the operations of a short time succeeded. The fault at its end may have met the last ones.
    fn last_state(&self, from: Time, to: Time) -> Option<bool> {
        let settled = self.load.between(from, to).iter();
        let mut settled = settled.filter(|p| p.returned() <= to || p.at() + WAIT < to).peekable();
        settled.peek()?;
        Some(settled.all(|point| point.is_ok() && point.returned() <= to))
    }

    /// Says when service was down and back between two times. `injection_time` adds to the resolution.
    pub fn observe(
        &self,
        status: Status,
        [origin, next]: [Time; 2],
        injection_time: Duration,
    ) -> Seen<RecoveryOutcome<'static>> {
        let (at, resolution) = match status.found {
            ServiceReturn::Back { at, resolution } => (at, resolution),
            ServiceReturn::NoOperations => {
                return Seen::nothing(Code::NoOperations, RecoveryOutcome::Idle);
            }
            ServiceReturn::TooShort => {
                let outcome = RecoveryOutcome::TooShort(next.since(origin));
                return Seen::briefly(self.last_state(origin, next), outcome);
            }
            ServiceReturn::NotBack { last_bad } => {
                let (waited, before_fault) = (next.since(origin), next < self.load.ended_at);
                let outcome = RecoveryOutcome::NotBack { waited, before_fault, last_bad };
                return self.not_back(status, [origin, next], outcome);
            }
        };
        let (down_until, deadline) = (at - (resolution + injection_time), origin + self.within);
        let gap = status.evidence_gap.filter(|gap| !gap.has_succeeded || gap.length > resolution);
        let (at, resolution, gap) = match gap {
            // Missing evidence cannot excuse a recovery that failures show to be too slow. It only adds time.
            Some(gap) if down_until > deadline => {
                let is_new = gap.has_succeeded && status.lagging != Some(gap.kind);
                let half = if is_new { (gap.length - resolution) / 2 } else { Duration::ZERO };
                (at + half, resolution + half, None)
            }
            gap => (at, gap.map_or(resolution, |gap| gap.length.max(resolution)), gap),
        };
        let back_by = at + resolution + injection_time;
        let missing = gap.filter(|gap| !gap.has_succeeded);
        let uncertainty = match (missing, gap.map(|gap| gap.kind).or(status.lagging)) {
            (Some(gap), _) => Some(Uncertainty::NoSuccess(self.name(gap.kind))),
            _ if !(down_until..back_by).contains(&deadline) => None,
            _ if injection_time > resolution => Some(Uncertainty::Injection(injection_time)),
            (_, Some(kind)) if gap.is_some_and(|gap| gap.has_waited) => {
                Some(Uncertainty::Waiting(self.name(kind)))
            }
            (_, Some(kind)) => Some(Uncertainty::Rare(self.name(kind))),
            (_, None) => Some(Uncertainty::Rate),
        };
        let (elapsed, resolution) = (at.since(origin), resolution + injection_time);
        let outcome = RecoveryOutcome::Back { elapsed, resolution, uncertainty };
        match missing {
            Some(_) => Seen::not_back(down_until, Code::TooUncertain, outcome),
            None => Seen::back(down_until, back_by, outcome),
        }
    }

    /// Service was not seen to be back before `next`. It is known to be down only until its last sign of that.
    fn not_back<T>(&self, status: Status, [origin, next]: [Time; 2], detail: T) -> Seen<T> {
        let until = match (status.found, status.lagging) {
            (ServiceReturn::NotBack { last_bad }, Some(_)) => last_bad,
            _ => self.last_sign_of_outage(origin, next).unwrap_or(origin),
        };
        let is_uncertain = status.lagging.is_some() && next > origin + self.within;
        Seen::not_back(
            until,
            if is_uncertain { Code::TooUncertain } else { Code::TooShort },
            detail,
        )
    }

    /// Judges the disturbance that a heal caused. `None`: the operations give no figure.
    pub fn after_heal(&self, healed: Time, next: Time) -> Option<(Evaluation, AfterHeal)> {
        let status = self.back(healed, next);
        let is_late = status.latest().is_none_or(|latest| latest > healed + self.within);
        let rare = status.evidence_gap.filter(|gap| gap.has_failed && is_late);
        let time =
            Period::between(healed, next).time_until_back(self.within, |_, _| match status.found {
                ServiceReturn::Back { at, resolution } => {
                    let last_sign = self.last_sign_of_outage(healed, at).unwrap_or(healed);
                    Seen::back((at - resolution).max(last_sign), at, ())
                }
                _ => self.not_back(status, [healed, next], ()),
            });
        let claim = time.claim.unbounded(rare.map(|_| Code::TooUncertain));
        match (time.most, status.found) {
            (Some(elapsed), _) => {
                let evaluation = claim.judge(Code::RecoveryTooSlow);
                let kind = status.lagging.or(rare.map(|gap| gap.kind));
                let kind =
                    kind.filter(|_| evaluation == Code::TooUncertain).map(|kind| self.name(kind));
                Some((evaluation, kind.map_or(AfterHeal::Back(elapsed), AfterHeal::Uncertain)))
            }
            (None, ServiceReturn::NotBack { .. }) => {
                Some((claim.judge(Code::NotRecovered), AfterHeal::NotBack(next.since(healed))))
            }
            (None, _) => None,
        }
    }

    pub fn name(&self, kind: u32) -> String {
        text::kind(&self.load.record.header.workload.model, kind)
    }
}
