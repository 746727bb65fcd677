//! Separates the outage of a fault from those of its heal and its failback. Each has the whole limit.
//!
//! Every step of a `failback` may disturb the clients again. A system that fails back by itself gets one
//! disturbance, at any time after the heal; if it has more, they count as one, because it is not stable. The outage of
//! the fault is not one of them, even if it lasts beyond the heal.

use std::time::Duration;

use super::AfterHeal;
use super::kinds::Status;
use super::observer::Service;
use crate::Code;
use crate::claims::claim::Evaluation;
use crate::times::disturbances::{self, QUIET};
use crate::times::service::ServiceReturn;
use firedrill_record::history::{Change, Time};

/// Clients may notice a step this long after its end.
const STEP_DELAY: Duration = Duration::from_secs(1);

/// The way back from a fault.
#[derive(Clone, Copy)]
pub(super) struct Failback<'a> {
    pub service: &'a Service<'a>,
    pub heal: &'a Change,
    /// The end of its steps. `None`: it has none.
    pub end: Option<Time>,
}

fn is_back(status: &Status) -> bool {
    matches!(status.found, ServiceReturn::Back { .. })
}

impl Failback<'_> {
    /// If service was back after `origin` before the way back disturbed it: how, and until when.
    pub fn return_before(self, origin: Time, next: Time) -> Option<(Status, Time)> {
        let heal = Some(self.heal.issued).filter(|heal| origin < *heal && *heal < next);
        heal.and_then(|heal| Some((self.before_heal(origin)?, heal))).or_else(|| {
            let healed = origin.max(self.heal.issued);
            let starts = self.starts(origin, next, self.end.unwrap_or(healed));
            let at = starts.into_iter().find(|at| *at > healed)?;
            Some((self.service.back(origin, at), at))
        })
    }

    /// Slow operations that the heal has broken leave a gap before it, although the service worked until then.
    fn before_heal(self, origin: Time) -> Option<Status> {
        let (service, heal) = (self.service, self.heal.issued);
        Some(service.back(origin, heal)).filter(is_back).or_else(|| {
            let is_recent = |at: Time| (heal - service.rule.window..=heal).contains(&at);
            let recent = service
                .load
                .between(origin, heal)
                .iter()
                .filter(|point| is_recent(point.returned()));
            let earliest =
                recent.clone().map(|point| heal - point.returned().since(point.at())).min()?;
            let has_worked = recent.clone().all(|point| point.is_ok());
            Some(service.back(origin, earliest)).filter(|status| has_worked && is_back(status))
        })
    }

    /// `from`, and the start of each disturbance before which service was back. Only one is not due to the
    /// steps, which end at `end`.
    fn starts(self, from: Time, next: Time, end: Time) -> Vec<Time> {
        let (service, mut starts, mut last) = (self.service, vec![from], from);
        let all = disturbances::between(service.load, &service.outages, from, next);
        // A single failure must not take the place of the one disturbance that a heal without steps may cause.
        for time in all.into_iter().filter(|time| self.end.is_some() || !time.is_empty()) {
            let back = (last < end + STEP_DELAY)
                .then(|| service.back(last, time.start).latest())
                .flatten();
            if back.is_some_and(|back| service.was_served(last, back, time.start)) {
                starts.push(time.start);
                last = time.start;
            }
        }
        starts
    }

    /// Judges the worst disturbance between two times, and returns its start. `None`: the operations give no figure.
    pub fn judge(self, from: Time, next: Time) -> Option<(Time, Evaluation, AfterHeal)> {
        let Failback { service, heal, end } = self;
        let first = disturbances::between(service.load, &service.outages, from, next);
        let first = first.first();
        let (starts, end) = match end {
            Some(end) => {
                (self.starts(first.map_or(from, |time| time.start).min(end), next, end), end)
            }
            None if from > heal.issued => (vec![from], heal.issued),
            None => {
                let failed =
                    service.load.between(from, heal.effective).iter().find(|point| !point.is_ok());
                let from = failed.map_or(heal.effective, |point| point.at());
                let is_late =
                    first.is_some_and(|time| time.start >= from + QUIET && !time.is_empty());
                (if is_late { self.starts(from, next, from) } else { vec![from] }, from)
            }
        };
        let ends = starts.iter().skip(1).chain([&next]);
        let all = starts.iter().zip(ends).filter_map(|(from, to)| {
            let (evaluation, after) = match *from > end && *to == next {
                true => self.judge_last(end, *from, next)?,
                false => service.after_heal(*from, *to)?,
            };
            Some((*from, evaluation, after))
        });
        all.max_by_key(|(_, evaluation, after)| match after {
            AfterHeal::Back(time) | AfterHeal::NotBack(time) => (evaluation.rank(), Some(*time)),
            AfterHeal::Uncertain(_) | AfterHeal::CutOff { .. } => (evaluation.rank(), None),
        })
    }

    /// Judges a disturbance that began at `start`, after the `end` of the way back. It may not have had its whole limit
    /// before `next`.
    fn judge_last(self, end: Time, start: Time, next: Time) -> Option<(Evaluation, AfterHeal)> {
        let service = self.service;
        let own = service.after_heal(start, next);
        let is_decided = own.as_ref().is_some_and(|(evaluation, _)| evaluation.is_violation());
        if is_decided || is_back(&service.back(start, next)) {
            return own;
        }
        let (whole, AfterHeal::NotBack(_)) = service.after_heal(end, next)? else { return None };
        let (waited, has_ended) = (next.since(start), !service.stays_down(start, next));
        // A service that stays down has not survived the way back, however late that shows.
        let is_down = whole.is_violation() && !has_ended && waited >= service.rule.window;
        let code = if whole.is_violation() && !is_down { Code::TooShort } else { whole.code() };
        Some((code.into(), AfterHeal::CutOff { waited, has_ended }))
    }
}
