//! What the check has found out about a fault.

use std::time::Duration;

use crate::Code;
use crate::claims::claim::{Claim, Evaluation};
use crate::claims::return_time::NoStart;
use crate::spec::Since;
use crate::times::outages::{Edge, LateAnswer, OwnedOutage, PartialOutage, Role};
use firedrill_record::history::{FaultSpan, Time};

/// The result for one fault.
#[derive(Clone)]
pub struct FaultResult<'a> {
    pub fault: &'a FaultSpan,
    /// The time from the check's `from` until the service was back.
    pub first: Result<Downtime<'a>, NoFigure<'a>>,
    /// The other times of its injection and its heal, in order.
    pub later: Vec<Downtime<'a>>,
    /// `None`: the fault was not injected, or not proven.
    pub unserved: Option<Unserved>,
}

/// Why a fault has no recovery time.
#[derive(Clone, Copy)]
pub enum NoFigure<'a> {
    NoStart(NoStart<'a>),
    /// No operation was in flight.
    Idle,
    /// The next fault or the end of the load came after this time.
    TooShort(Duration),
}

/// A time until the service was back, or the sum of several.
#[derive(Clone, Copy)]
pub struct Downtime<'a> {
    /// Its outage, or the longest one. `None`: the service stayed up.
    pub outage: Option<OwnedOutage>,
    /// The number of outages that it stands for.
    pub parts: usize,
    /// The change that it follows.
    pub since: Since,
    /// From when it counts.
    pub start: Edge,
    /// The best estimate of its end.
    pub end: Time,
    /// The best estimate. Without an end, the time that was observed.
    pub length: Duration,
    /// The lowest value that the record allows.
    pub least: Duration,
    pub ending: Ending,
    /// The share of the operations that succeeded meanwhile, unless hardly any did.
    pub served_percent: Option<u8>,
    pub doubts: Doubts<'a>,
}

/// How a [`Downtime`] ended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Ending {
    /// The service was back after this time at the latest.
    Back(Duration),
    /// The same, but later faults may have added to it.
    BackAfterLaterFaults(Duration),
    /// The service seemed to be back, but this kind of operation has not succeeded again.
    NoSuccess(u32),
    /// It was not back before the end of the load.
    EndOfLoad,
}

/// Why the service may have needed longer than it seems.
#[derive(Clone, Copy, Default)]
pub struct Doubts<'a> {
    pub help: Option<Help<'a>>,
    pub partial: Option<PartialOutage>,
    /// The last kind of operation to show that it was served.
    pub late_answer: Option<LateAnswer>,
    /// How much later than the end of the range that was.
    pub confirmation: Duration,
    /// The part of the injection in which nothing shows whether users were served.
    pub injection_time: Duration,
    /// The time since an earlier heal, from which it may have to count.
    pub earlier_heal: Duration,
    /// Why it says nothing about its fault.
    pub objection: Option<Code>,
}

/// A heal that came before any sign that the service was back.
#[derive(Clone, Copy)]
pub struct Help<'a> {
    pub fault: &'a FaultSpan,
    /// How long the service had been down by then. `None`: the operations show neither that, nor the opposite.
    pub down_for: Option<Duration>,
}

/// The time in which no client at all was served, from an injection until the next one.
#[derive(Clone, Copy)]
pub struct Unserved {
    pub total: Duration,
    pub longest: Duration,
    pub resolution: Duration,
}

impl NoFigure<'_> {
    pub fn code(self) -> Code {
        match self {
            NoFigure::NoStart(reason) => reason.code(),
            NoFigure::Idle => Code::NoOperations,
            NoFigure::TooShort(_) => Code::TooShort,
        }
    }
}

impl Doubts<'_> {
    /// How long the service had been down when a heal brought it back.
    pub fn down_until_heal(&self) -> Option<Duration> {
        self.help?.down_for
    }
}

impl Downtime<'_> {
    /// The highest value that the record allows.
    pub fn most(&self) -> Option<Duration> {
        match self.ending {
            Ending::Back(most) | Ending::BackAfterLaterFaults(most) => Some(most),
            Ending::NoSuccess(_) | Ending::EndOfLoad => None,
        }
    }

    pub fn has_role(&self, role: Role) -> bool {
        self.outage.is_some_and(|owned| owned.role == role)
    }

    /// Whether operations failed or were dropped in it.
    pub fn has_errors(&self) -> bool {
        self.outage.is_some_and(|owned| !owned.outage.is_wait())
    }

    /// Compares it with the limit.
    pub fn evaluate(&self, limit: Duration) -> Evaluation {
        let Downtime { least, ending, doubts, .. } = *self;
        let worst = self.most().map(|most| most + doubts.confirmation);
        let is_cut_off = matches!(ending, Ending::BackAfterLaterFaults(_) | Ending::EndOfLoad);
        let claim = if is_cut_off && worst.is_none_or(|worst| worst > limit) {
            Claim::at_least(least, limit, Code::TooShort)
        } else {
            Claim::new(least, worst, limit)
        };
        let may_be_longer = worst.is_some_and(|worst| worst + doubts.earlier_heal > limit);
        let claim = claim
            .unbounded(may_be_longer.then_some(Code::CauseUnknown))
            .unbounded(doubts.objection)
            .unbounded(doubts.help.map(|_| Code::EndedByHeal))
            .unbounded(doubts.partial.map(|_| Code::TooUncertain));
        if doubts.down_until_heal().is_none() {
            return claim.judge(if is_cut_off {
                Code::NotRecovered
            } else {
                Code::RecoveryTooSlow
            });
        }
        let evaluation = claim.judge(Code::NotRecovered);
        // A finer range would not lead to a pass.
        if evaluation == Code::TooUncertain { Code::EndedByHeal.into() } else { evaluation }
    }

    /// The width of its range. `None`: it has no end.
    pub fn resolution(&self) -> Option<Duration> {
        Some(self.most()?.saturating_sub(self.least))
    }
}

impl<'a> FaultResult<'a> {
    pub fn downtimes(&self) -> impl Iterator<Item = &Downtime<'a>> {
        self.first.iter().chain(&self.later)
    }

    /// The longest of the times with the worst verdict, or the reason why the first one is missing.
    pub fn deciding(&self, limit: Duration) -> Result<&Downtime<'a>, NoFigure<'a>> {
        let worst = self.downtimes().max_by_key(|time| (time.evaluate(limit).rank(), time.length));
        match worst {
            Some(time) if self.first.is_ok() || time.evaluate(limit).is_violation() => Ok(time),
            _ => self.first.as_ref().map_err(|reason| *reason),
        }
    }

    pub fn evaluate(&self, limit: Duration) -> Evaluation {
        self.deciding(limit).map_or_else(|reason| reason.code().into(), |time| time.evaluate(limit))
    }

    /// The recovery time: the longest of the first time and the injection's other times. `None`: one has no end.
    pub fn recovery(&self) -> Option<&Downtime<'a>> {
        let mut longest = self.first.as_ref().ok()?;
        longest.most()?;
        for time in self.later.iter().filter(|time| time.since == Since::Injection) {
            time.most()?;
            if time.length > longest.length {
                longest = time;
            }
        }
        Some(longest)
    }

    /// The longest time after the heal, if the service was back before it and afterwards.
    pub fn after_heal(&self) -> Option<Duration> {
        let first = self.first.as_ref().ok()?;
        let was_back = first.start.at + first.most()? <= self.fault.healed.as_ref()?.issued;
        let mut longest = was_back.then_some(Duration::ZERO);
        for time in self.later.iter().filter(|time| time.since == Since::Heal) {
            time.most()?;
            longest = longest.max(Some(time.length));
        }
        longest
    }
}
