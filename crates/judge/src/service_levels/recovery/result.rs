//! What the check has found out about a fault.

use std::time::Duration;

use crate::Code;
use crate::claims::claim::Evaluation;
use crate::claims::return_time::NoStart;
use crate::spec::Since;
use crate::times::outages::owners::OwnedOutage;
use crate::times::outages::{LateAnswer, PartialOutage};
use firedrill_record::history::{FaultSpan, Time};

/// The result for one fault.
pub struct FaultResult<'a> {
    pub fault: &'a FaultSpan,
    /// The time from the check's `from` until the service was back.
    pub first: Result<Downtime<'a>, NoFigure<'a>>,
    /// The other outages of its injection and its heal, each from its own start.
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

/// A time until the service was back, compared with the limit.
#[derive(Clone, Copy)]
pub struct Downtime<'a> {
    /// `None`: the service stayed up.
    pub outage: Option<OwnedOutage>,
    /// The change that it follows.
    pub since: Since,
    /// From when it counts.
    pub from: Time,
    /// The best estimate. Without an end, the time that was observed.
    pub length: Duration,
    /// The lowest value that the record allows.
    pub least: Duration,
    pub ending: Ending,
    /// The share of the operations that succeeded meanwhile, unless hardly any did.
    pub served_percent: Option<u8>,
    pub doubts: Doubts<'a>,
    pub evaluation: Evaluation,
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
    /// It was not back before the next fault.
    NextFault,
    /// It was not back before the end of the load.
    EndOfLoad,
}

/// Why the service may have needed longer than it seems.
#[derive(Clone, Copy, Default)]
pub struct Doubts<'a> {
    pub help: Option<Help<'a>>,
    pub partial: Option<PartialOutage>,
    pub late_answer: Option<LateAnswer>,
    /// How long the injection took.
    pub injection_time: Duration,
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
            Ending::NoSuccess(_) | Ending::NextFault | Ending::EndOfLoad => None,
        }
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
    pub fn deciding(&self) -> Result<&Downtime<'a>, NoFigure<'a>> {
        let worst = self.downtimes().max_by_key(|time| (time.evaluation.rank(), time.length));
        match worst {
            Some(time) if self.first.is_ok() || time.evaluation.is_violation() => Ok(time),
            _ => self.first.as_ref().map_err(|reason| *reason),
        }
    }

    pub fn evaluation(&self) -> Evaluation {
        self.deciding().map_or_else(|reason| reason.code().into(), |time| time.evaluation)
    }

    /// The recovery time: the longer one of the first time and the injection's other outages. `None`: one has no end.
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

    /// The longest outage after the heal, if the service was back before it and afterwards.
    pub fn after_heal(&self) -> Option<Duration> {
        let first = self.first.as_ref().ok()?;
        let was_back = first.from + first.most()? <= self.fault.healed.as_ref()?.issued;
        let mut longest = was_back.then_some(Duration::ZERO);
        for time in self.later.iter().filter(|time| time.since == Since::Heal) {
            time.most()?;
            longest = longest.max(Some(time.length));
        }
        longest
    }
}
