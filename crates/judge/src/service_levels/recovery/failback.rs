//! Separates the outage of a fault from those of its heal and its failback. Each has the whole limit.
//!
//! Every step of a `failback` may disturb the clients again. A system that fails back by itself gets one
//! disturbance, at any time after the heal; if it has more, they count as one, because it is not stable.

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
            let starts = self.starts(origin, next, self.end?);
            let at = starts.into_iter().find(|at| *at > origin.max(self.heal.issued))?;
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
        for time in disturbances::between(service.load, &service.outages, from, next) {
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
        let (mut starts, end) = match end {
            Some(end) => {
                (self.starts(first.map_or(from, |time| time.start).min(end), next, end), end)
            }
            None => {
                let failed =
                    service.load.between(from, heal.effective).iter().find(|point| !point.is_ok());
                let from = failed.map_or(heal.effective, |point| point.at());
                let is_late =
                    first.is_some_and(|time| time.start >= from + QUIET && !time.is_empty());
                (if is_late { self.starts(from, next, from) } else { vec![from] }, from)
            }
        };
        // A service that stays down has not survived the way back, however late that shows.
        let is_cut_short = |last: Time| {
            service.stays_down(last, next)
                && service.after_heal(last, next).is_none_or(|(own, _)| own != Code::NotRecovered)
        };
        if starts.pop_if(|last| *last > end && is_cut_short(*last)).is_some() {
            starts.push(end);
        }
        let ends = starts.iter().skip(1).chain([&next]);
        let all = starts.iter().zip(ends).filter_map(|(from, to)| {
            let (evaluation, after) = service.after_heal(*from, *to)?;
            Some((*from, evaluation, after))
        });
        all.max_by_key(|(_, evaluation, after)| match after {
            AfterHeal::Back(time) | AfterHeal::NotBack(time) => (evaluation.rank(), Some(*time)),
            AfterHeal::Uncertain(_) => (evaluation.rank(), None),
        })
    }
}
