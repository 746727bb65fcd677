//! The doubts that checks share: a slow runner or client, a lost machine that was noticed too soon, time that people
//! have added, and missing witnesses.
//!
//! A violation fails only if it remains in the best record that firedrill could have made without its own trouble. A
//! requirement that is met passes only if it has witnesses, and is also met in the worst one. The order of the doubts
//! decides only which of them the result names.

#[cfg(test)]
mod tests;
mod text;

use std::ops::Range;
use std::time::Duration;

use crate::claims::claim::{Doubt, Evaluation};
use crate::claims::requirement::{Drill, Requirement, Subject};
use crate::data::evidence;
use crate::drill::actions;
use crate::drill::validity::overload;
use crate::times::analysis::Analysis;
use crate::times::client_delay::ClientDelays;
use crate::times::early_detection::EarlyDetection;
use crate::times::intervals::{Intervals, length};
use crate::times::load::Load;
use crate::times::proxy_errors;
use crate::times::saturation;
use crate::times::stalls::{self, MISSED_START, SHORT_STALL};
use crate::times::tracing_cost;
use crate::times::window::Window;
use crate::{Code, Finding, Measurement};
use firedrill_record::history::cluster::ClusterFact;
use firedrill_record::history::{Record, Time};

/// Judges a drill by one check.
pub fn decide(check: &dyn Requirement, drill: Drill) -> Finding {
    let part = match check.select(drill) {
        Ok(part) => part,
        Err(reason) => return Finding::inconclusive(reason),
    };
    let of_part = part.record.as_ref().map(Analysis::new);
    let drill = drill.with_part(of_part.as_ref().unwrap_or(drill.analysis));
    let mut measured = evidence::require(check.subject(), drill.record, check.measure(drill));

    let doubts = Doubts { check, drill, stalls: check.stalls(drill.whole) };
    let doubt = if measured.evaluation.is_met() {
        doubts.of_pass(&measured)
    } else if measured.evaluation.is_violation() {
        doubts.of_failure()
    } else {
        doubts.cause_of(measured.evaluation.code())
    };

    measured.evidence.extend(part.remark);
    if let Some((code, reason)) = doubt {
        measured.evaluation = code.into();
        measured.summary += &reason;
    } else if measured.evaluation.is_violation() {
        measured.evidence.extend(actions::changes_of_plan(drill.run));
    } else if measured.evaluation.is_met() {
        measured.summary += &match doubts.hiding_stall() {
            Some(length) => text::tolerated(length),
            None => text::stalls(drill.run.clock(), &doubts.stalls),
        };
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
        self.check.measure(self.drill.with_part(&Analysis::new(record))).evaluation
    }

    /// Why the drill may have missed a violation.
    fn of_pass(&self, measured: &Measurement) -> Option<Doubt> {
        let run = self.drill.run;
        let average = self.check.average();
        // An average over a part of the drill says nothing about the whole.
        let is_aborted = run.end.as_ref().is_some_and(|end| end.aborted.is_some());
        if is_aborted && average.is_some() {
            return Some((Code::TooShort, text::ABORTED.into()));
        }

        let stall = self.hiding_stall().filter(|length| *length > run.tolerated_stall);
        if stall.is_some() || self.is_helped_by_saturation() {
            return Some((Code::RunnerBusy, text::stood_still(stall)));
        }

        if let Some(early) = self.deciding_early_detection() {
            return Some((Code::LossTooMild, text::not_ready_early(&early)));
        }

        // Healthy time that people have added improves an average.
        let added =
            actions::needed_time(self.drill, average?, measured, |other| self.evaluate(other))?;
        Some((Code::TooUncertain, text::diluted(added)))
    }

    /// Returns the pod that was not ready too soon, if the requirement is not met with the missing time.
    fn deciding_early_detection(&self) -> Option<EarlyDetection<'_>> {
        let mut all = EarlyDetection::all(self.drill.run);
        if all.is_empty() || self.check.subject() != Subject::Service {
            return None;
        }
        let load = self.drill.analysis.load.as_ref()?;
        let mut worst = self.drill.record.clone();
        all.retain(|early| early.add_missing_time(load, &mut worst));
        let earliest = all.into_iter().max_by_key(|early| early.missing)?;
        if self.evaluate(&worst).is_met() { None } else { Some(earliest) }
    }

    /// The runner's own errors can lengthen the faulted phase, and so improve its share.
    fn is_helped_by_saturation(&self) -> bool {
        if self.check.subject() != Subject::Service {
            return false;
        }
        let best = self.drill.analysis.load.as_ref().and_then(saturation::best_case);
        best.is_some_and(|best| self.evaluate(&best).is_violation())
    }

    /// Returns the longest of the stalls that can have hidden a violation.
    fn hiding_stall(&self) -> Option<Duration> {
        let whole = &self.drill.run;
        let stalls = &self.stalls;
        if self.check.subject() == Subject::Service {
            let worst = saturation::worst_case(self.drill.analysis.load.as_ref()?, stalls)?;
            if self.evaluate(&worst).is_met() {
                return None;
            }
            return Some(stalls.longest());
        }
        // A probe also has limits between the faults.
        let is_monitoring = self.check.subject() == Subject::Monitoring;
        if is_monitoring && stalls.longest() > SHORT_STALL {
            return Some(stalls.longest());
        }

        let hidden = stalls::hidden_faults(whole, stalls);
        let mut times: Vec<_> = hidden.into_iter().map(|(_, time)| time).collect();
        if !is_monitoring {
            // Without load, replicas and queues catch up, so a fault right after a stall has nothing to lose.
            for window in Window::all(whole) {
                let start = window.injected.issued;
                times.push(start - MISSED_START..start);
            }
        }
        times.iter().flat_map(|time| stalls.touching(time.start, time.end)).map(length).max()
    }

    /// Why a violation may say nothing about the system.
    fn of_failure(&self) -> Option<Doubt> {
        let whole = &self.drill.run;
        if self.check.subject() == Subject::Service {
            if !whole.faults.is_empty() && Window::all(whole).next().is_none() {
                return Some((Code::FaultNotInjected, text::NONE_INJECTED.into()));
            }
            if self.drill.whole.load.as_ref().and_then(overload).is_some() {
                return Some((Code::RunnerBusy, text::OVERLOADED.into()));
            }
        }
        self.delayed_by_sleep()
            .or_else(|| self.own_trouble(|evaluation| !evaluation.is_violation()))
    }

    /// A lost machine runs no `preStop` sleep, so a time that includes one is too long.
    fn delayed_by_sleep(&self) -> Option<Doubt> {
        let (node, delay) = self.drill.run.cluster.iter().find_map(|seen| match seen.fact {
            ClusterFact::DelayedBySleep(delay) => Some((&seen.node, delay)),
            _ => None,
        })?;
        let depends_on_time = matches!(
            self.check.measure(self.drill).evaluation.code(),
            Code::RecoveryTooSlow | Code::RedundancyTooSlow | Code::AvailabilityTooLow
        );
        depends_on_time.then(|| (Code::TooUncertain, text::delayed_by_sleep(node, delay)))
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
        // Each repair starts from the result of the previous ones. It returns `None` if it has nothing to repair.
        let mut best = None;
        let mut is_explained_by = |repair: &dyn Fn(&Record) -> Option<Record>| {
            let Some(better) = repair(best.as_ref().unwrap_or(record)) else { return false };
            is_enough(self.evaluate(best.insert(better)))
        };
        if self.check.subject() != Subject::Service {
            if is_explained_by(&|record| self.check.without_stalls(record)) {
                return Some((Code::RunnerBusy, text::PROXIES_STALLED.into()));
            }
            return None;
        }

        let is_too_long = |stall: &Range<Time>| length(stall) > run.tolerated_stall;
        let stalls: Intervals = self.stalls.iter().filter(is_too_long).collect();
        // An answer is also read late in a stall that is too short to hide anything.
        let load = self.drill.analysis.load.iter();
        let delays: Intervals =
            load.flat_map(|load| load.stalls.iter()).filter(is_too_long).collect();
        let errors = run.calls.proxy_errors();
        let clients = ClientDelays::from_record(run);
        let reason = if is_explained_by(&|record| saturation::without_stalls(record, &stalls)) {
            text::changed_drill(record, &stalls)
        } else if is_explained_by(&|record| saturation::without_late_answers(record, &delays)) {
            text::read_late(record.clock(), &delays)
        } else if is_explained_by(&|record| proxy_errors::best_case(&errors, record)) {
            text::proxy_failed(self.drill.run.clock(), &errors)
        } else if is_explained_by(&|record| saturation::best_case(&Load::from_record(record)?)) {
            text::SATURATED.into()
        } else if is_explained_by(&|record| clients.best_case(record)) {
            text::CLIENT_SLOW.into()
        } else if is_explained_by(&|record| tracing_cost::best_case(run, record)) {
            text::TRACED.into()
        } else {
            return None;
        };
        Some((Code::RunnerBusy, reason))
    }
}
