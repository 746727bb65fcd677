//! How long something takes to come back: service, subscribers, members, a probe, an alert, or the size of a group.
//!
//! A check only says what it saw between two times. The rules about these times are the same for all:
//!
//! - The time starts at the confirmed injection, or at the start of the heal, so that a slow restart counts. A change
//!   that is missing or not proven gives no time.
//! - If another fault is still active at a heal, and it is not back before the heal of that fault, the time counts from
//!   that later heal. Unless the outage began with that fault, it may still be due to the first one, so the worst
//!   value counts from the first heal.
//! - The observation ends at the next injection. If it is not back by then, but within the limit in spite of later
//!   faults, that time is an upper bound: the check can then pass but not fail.

#[cfg(test)]
mod tests;

use std::fmt;
use std::time::Duration;

use crate::Code;
use crate::claims::claim::Claim;
use crate::spec::Since;
use crate::times::window::{last_active, next_injection};
use firedrill_record::history::{Change, FaultSpan, Record, Time};

/// When something has to come back.
#[derive(Debug, Clone, Copy)]
pub struct Period<'a> {
    origin: Time,
    /// If the origin is the heal of a fault: the injection of that fault.
    injection: Option<&'a Change>,
    /// The record whose injections interrupt the observation.
    faults: Option<&'a Record>,
    /// The end of the observation.
    until: Time,
}

/// Why a fault has no period.
#[derive(Debug, Clone, Copy)]
pub enum NoStart<'a> {
    Missing(Since),
    /// The change was not proven, for this reason.
    Unproven(Since, &'a str),
}

/// What a check saw between two times.
#[derive(Debug)]
pub struct Seen<T> {
    /// Until when it was certainly not back.
    down_until: Time,
    /// When it was back at the latest, to stay. The error says why nothing shows that.
    back_by: Result<Time, Code>,
    /// What the check needs for its sentences and figures.
    detail: T,
}

/// The time until something was back.
#[derive(Debug)]
pub struct ReturnTime<T> {
    /// From when it counts.
    pub origin: Time,
    /// The end of the observation that has decided.
    pub end: Time,
    pub least: Duration,
    /// `None`: the record gives no upper bound.
    pub most: Option<Duration>,
    /// Whether it was back only after further injections.
    pub includes_later_faults: bool,
    /// The claim that it is within the limit.
    pub claim: Claim<Duration>,
    pub detail: T,
}

impl<'a> Period<'a> {
    /// From the injection or the heal of a fault.
    pub fn after(
        record: &'a Record,
        fault: &'a FaultSpan,
        since: Since,
        until: Time,
    ) -> Result<Period<'a>, NoStart<'a>> {
        let injected = fault.injected.as_ref().ok_or(NoStart::Missing(Since::Injection))?;
        let change = match since {
            Since::Injection => injected,
            Since::Heal => fault.healed.as_ref().ok_or(NoStart::Missing(since))?,
        };
        if let Some(reason) = &change.unproven {
            return Err(NoStart::Unproven(since, reason));
        }
        let (origin, injection) = match since {
            Since::Injection => (change.effective, None),
            Since::Heal => (change.issued, Some(injected)),
        };
        Ok(Period { injection, ..Period::among_faults(record, origin, until) })
    }

    /// From any time of a drill.
    pub fn among_faults(record: &'a Record, origin: Time, until: Time) -> Period<'a> {
        Period { faults: Some(record), ..Period::between(origin, until) }
    }

    /// Between two times, whatever faults there are.
    pub fn between(origin: Time, until: Time) -> Period<'a> {
        Period { origin, injection: None, faults: None, until }
    }

    /// Ends it at the next injection, because that could cause what the check is waiting for.
    pub fn without_later_faults(self) -> Period<'a> {
        Period { until: self.next_end(self.origin), ..self }
    }

    fn next_end(&self, after: Time) -> Time {
        let next = self.faults.and_then(|record| next_injection(record, after));
        next.map_or(self.until, |next| next.min(self.until))
    }

    /// The injections after the origin, and the end.
    fn ends(self) -> impl Iterator<Item = Time> {
        let next = move |end: &Time| (*end < self.until).then(|| self.next_end(*end));
        std::iter::successors(Some(self.next_end(self.origin)), next)
    }

    /// Measures the time until something was back. `observe` says what it saw between two times.
    pub fn time_until_back<T>(
        self,
        limit: Duration,
        observe: impl Fn(Time, Time) -> Seen<T>,
    ) -> ReturnTime<T> {
        let (period, earliest) = self.past_overlapping_faults(&observe);
        let mut time = period.measure(limit, &observe);
        let worst = earliest.zip(time.most).map(|(from, most)| time.origin.since(from) + most);
        time.claim = time.claim.unbounded((worst > Some(limit)).then_some(Code::CauseUnknown));
        time
    }

    /// From when it counts.
    pub fn origin(&self) -> Time {
        self.origin
    }

    /// The next injection, or else the end of the observation.
    pub fn first_end(&self) -> Time {
        self.next_end(self.origin)
    }

    /// Moves the origin to the heal of an overlapping fault, if the system was not back before that heal. Also returns
    /// an earlier heal from which the time may have to count.
    pub fn past_overlapping_faults<T>(
        self,
        observe: impl Fn(Time, Time) -> Seen<T>,
    ) -> (Period<'a>, Option<Time>) {
        let mut period = self;
        let mut earliest = None;
        while let Some((own, other, heal)) = period.later_heal() {
            let before = Period { until: heal.min(self.until), ..period };
            if before
                .ends()
                .any(|end| observe(period.origin, end).back_by.is_ok_and(|at| at < heal))
            {
                period = before;
                break;
            }
            let began_with_other = if own.issued < other.issued {
                observe(own.effective, other.issued).is_up(other.issued) == Some(true)
            } else {
                observe(other.effective, own.issued).is_up(own.issued) == Some(false)
            };
            earliest = if began_with_other { None } else { earliest.or(Some(period.origin)) };
            period.origin = heal;
            period.injection = Some(other);
        }
        (period, earliest)
    }

    /// If the origin is a heal during other faults: its injection, and the injection and the heal of the last of them.
    fn later_heal(&self) -> Option<(&'a Change, &'a Change, Time)> {
        let other = last_active(self.faults?, self.origin)?;
        let heal = other.fault.healed.as_ref().filter(|heal| heal.unproven.is_none())?;
        Some((self.injection?, other.injected, heal.issued))
    }

    fn measure<T>(self, limit: Duration, observe: impl Fn(Time, Time) -> Seen<T>) -> ReturnTime<T> {
        let origin = self.origin;
        let first_end = self.next_end(self.origin);
        let first = observe(origin, first_end);
        let least = first.down_until.since(origin);
        let is_open = first.back_by.is_err() && least <= limit;
        let later_ends = self.ends().zip(self.ends().skip(1));
        let later = later_ends
            .take_while(|(injection, _)| is_open && *injection <= origin + limit)
            .map(|(_, end)| (end, observe(origin, end)))
            .find(|(_, seen)| seen.back_by.is_ok_and(|at| at <= origin + limit));
        let includes_later_faults = later.is_some();
        let (end, Seen { back_by, detail, .. }) = later.unwrap_or((first_end, first));
        let most = back_by.map(|at| at.since(origin));
        let claim = match most {
            Ok(most) => Claim::new(least, Some(most), limit),
            Err(doubt) => Claim::at_least(least, limit, doubt),
        };
        ReturnTime { origin, end, least, most: most.ok(), includes_later_faults, claim, detail }
    }
}

impl<T> Seen<T> {
    /// It came back between these times.
    pub fn back(down_until: Time, back_by: Time, detail: T) -> Seen<T> {
        Seen { down_until, back_by: Ok(back_by), detail }
    }

    /// It was not seen to come back. `doubt`: the code unless it was down for longer than the limit.
    pub fn not_back(down_until: Time, doubt: Code, detail: T) -> Seen<T> {
        Seen { down_until, back_by: Err(doubt), detail }
    }

    /// Nothing shows whether it was down.
    pub fn nothing(doubt: Code, detail: T) -> Seen<T> {
        Seen::not_back(Time::ZERO, doubt, detail)
    }

    /// Whether it worked at the `end` of the observation. `None`: nothing shows that.
    fn is_up(&self, end: Time) -> Option<bool> {
        match self.back_by {
            Ok(at) => Some(at <= end),
            Err(_) => (self.down_until > Time::ZERO).then_some(false),
        }
    }
}

impl NoStart<'_> {
    pub fn code(self) -> Code {
        match self {
            NoStart::Missing(Since::Injection) => Code::FaultNotInjected,
            NoStart::Missing(Since::Heal) => Code::FaultNotHealed,
            NoStart::Unproven(..) => Code::FaultNotProven,
        }
    }
}

impl fmt::Display for NoStart<'_> {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        let name = |since| if since == Since::Heal { "heal" } else { "injection" };
        match *self {
            NoStart::Missing(since) => write!(f, "there was no {}", name(since)),
            NoStart::Unproven(since, why) => write!(f, "its {} was not proven: {why}", name(since)),
        }
    }
}
