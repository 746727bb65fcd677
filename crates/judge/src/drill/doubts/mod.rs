//! The doubts that checks share: a slow runner or client, time that people have added, and missing witnesses.
//!
//! A violation fails only if it remains in the best record that firedrill could have made without its own trouble. A
//! requirement that is met passes only if it has witnesses, and is also met in the worst one. The order of the doubts
//! decides only which of them the result names.

#[cfg(test)]
mod tests;
mod text;

use std::time::Duration;

use crate::claims::claim::{Doubt, Evaluation};
use crate::claims::requirement::{Drill, Requirement, Subject};
use crate::data::evidence;
use crate::drill::actions;
use crate::drill::validity::overload;
use crate::times::client_delay::ClientDelays;
use crate::times::intervals::{Intervals, length};
use crate::times::load::Load;
use crate::times::proxy_errors;
use crate::times::saturation;
use crate::times::stalls::{self, MISSED_START, SHORT_STALL};
use crate::times::window::Window;
use crate::{Code, Finding, Measurement};
use firedrill_record::history::Record;

/// Judges a drill by one check.
pub fn decide(check: &dyn Requirement, drill: Drill) -> Finding {
    let part = match check.select(drill) {
        Ok(part) => part,
        Err(reason) => return Finding::inconclusive(reason),
    };
    let drill = Drill { record: part.record.as_ref().unwrap_or(drill.record), ..drill };
    let mut measured = evidence::require(check.subject(), drill.record, check.measure(drill));
    let doubts = Doubts { check, drill, stalls: check.stalls(&drill.run.record) };
    let doubt = match measured.evaluation {
        met if met.is_met() => doubts.of_pass(&measured),
        violation if violation.is_violation() => doubts.of_failure(),
        open => doubts.cause_of(open.code()),
    };
    measured.evidence.extend(part.remark);
    if let Some((code, reason)) = doubt {
        (measured.evaluation, measured.summary) = (code.into(), measured.summary + &reason);
    } else if measured.evaluation.is_violation() {
        measured.evidence.extend(actions::changes_of_plan(drill.run));
    } else if measured.evaluation.is_met() {
        measured.summary +=
            &doubts.hiding_stall().map_or_else(|| text::stalls(&doubts.stalls), text::tolerated);
    }
    measured.into_finding()
}

/// A check of a drill.
struct Doubts<'a> {
    check: &'a dyn Requirement,
    drill: Drill<'a>,
    /// The times in which firedrill did not see what the check is about.
    stalls: Intervals,
}

impl Doubts<'_> {
    fn evaluate(&self, record: &Record) -> Evaluation {
        self.check.measure(Drill { record, ..self.drill }).evaluation
    }

    /// Why the drill may have missed a violation.
    fn of_pass(&self, measured: &Measurement) -> Option<Doubt> {
        let (run, average) = (self.drill.run, self.check.average());
        let is_aborted = run.record.end.as_ref().is_some_and(|end| end.aborted.is_some());
        let aborted =
            average.filter(|_| is_aborted).map(|_| (Code::TooShort, text::ABORTED.into()));
        let stalled = || {
            let stall = self.hiding_stall().filter(|length| *length > run.tolerated_stall);
            // The runner's own errors can lengthen the faulted phase, and so improve its share.
            let best = (self.check.subject() == Subject::Service)
                .then(|| saturation::best_case(self.drill.record));
            let is_helped =
                || best.flatten().is_some_and(|best| self.evaluate(&best).is_violation());
            (stall.is_some() || is_helped()).then(|| (Code::RunnerBusy, text::stood_still(stall)))
        };
        let diluted = || {
            let added =
                actions::needed_time(self.drill, average?, measured, |other| self.evaluate(other))?;
            Some((Code::TooUncertain, text::diluted(added)))
        };
        aborted.or_else(stalled).or_else(diluted)
    }

    /// Returns the longest of the stalls that can have hidden a violation.
    fn hiding_stall(&self) -> Option<Duration> {
        let (whole, stalls) = (&self.drill.run.record, &self.stalls);
        if self.check.subject() == Subject::Service {
            let worst = saturation::worst_case(self.drill.record, stalls)?;
            return (!self.evaluate(&worst).is_met()).then(|| stalls.longest());
        }
        let hidden = stalls::hidden_faults(whole, stalls).into_iter().map(|(_, time)| time);
        // Without load, replicas and queues catch up, so a fault right after a stall has nothing to lose.
        let starts = Window::all(whole).map(|window| window.injected.issued);
        let starts = starts.filter(|_| self.check.subject() != Subject::Monitoring);
        let times = hidden.chain(starts.map(|at| at - MISSED_START..at));
        let in_faults = times.flat_map(|time| stalls.touching(time.start, time.end)).map(length);
        // A probe also has limits between the faults.
        let long = Some(stalls.longest())
            .filter(|length| self.check.subject() == Subject::Monitoring && *length > SHORT_STALL);
        in_faults.chain(long).max()
    }

    /// Why a violation may say nothing about the system.
    fn of_failure(&self) -> Option<Doubt> {
        let whole = &self.drill.run.record;
        if self.check.subject() == Subject::Service {
            if !whole.faults.is_empty() && Window::all(whole).next().is_none() {
                return Some((Code::FaultNotInjected, text::NONE_INJECTED.into()));
            } else if Load::from_record(whole).is_some_and(|load| overload(&load).is_some()) {
                return Some((Code::RunnerBusy, text::OVERLOADED.into()));
            }
        }
        self.own_trouble(|evaluation| !evaluation.is_violation())
    }

    /// Adds the cause to a doubt of the check itself.
    fn cause_of(&self, code: Code) -> Option<Doubt> {
        match code {
            Code::TooUncertain | Code::TooShort => self.own_trouble(Evaluation::is_met),
            Code::CauseUnknown => Some((code, text::EITHER_FAULT.into())),
            _ => None,
        }
    }

    /// Takes one kind of firedrill's trouble after the other out of the record, and names that which is `enough`.
    fn own_trouble(&self, is_enough: fn(Evaluation) -> bool) -> Option<Doubt> {
        let Drill { run, record, .. } = self.drill;
        let mut best = None;
        let mut improve = |better: &dyn Fn(&Record) -> Option<Record>, reason: String| {
            let better = best.insert(better(best.as_ref().unwrap_or(record))?);
            is_enough(self.evaluate(better)).then_some((Code::RunnerBusy, reason))
        };
        if self.check.subject() != Subject::Service {
            return improve(
                &|record| self.check.without_stalls(record),
                text::PROXIES_STALLED.into(),
            );
        }
        let stalls = Intervals::from_iter(
            self.stalls.iter().filter(|stall| length(stall) > run.tolerated_stall),
        );
        let (errors, clients) = (run.calls.proxy_errors(), ClientDelays::from_record(&run.record));
        improve(
            &|record| saturation::without_stalls(record, &stalls),
            text::changed_drill(record, &stalls),
        )
        .or_else(|| {
            improve(&|record| proxy_errors::best_case(&errors, record), text::proxy_failed(&errors))
        })
        .or_else(|| improve(&saturation::best_case, text::SATURATED.into()))
        .or_else(|| improve(&|record| clients.best_case(record), text::CLIENT_SLOW.into()))
    }
}
