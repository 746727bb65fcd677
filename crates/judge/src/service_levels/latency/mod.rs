//! Latency, in an HDR histogram with three significant digits. It is measured from the intended start of each operation
//! (Tene, "How NOT to measure latency": no coordinated omission).
//!
//! An operation that timed out took at least that long. One that found no worker would have waited at least until the
//! next answer. Other failures count only for the limits that they exceed, so that fast errors improve no percentile.
//! The finding reports the number of all failures, and the check `availability` judges them.

#[cfg(test)]
mod tests;
mod text;

use std::time::Duration;

use hdrhistogram::Histogram;

use crate::claims::claim::{Claim, Evaluation};
use crate::service_levels::phases;
use crate::spec;
use crate::times::analysis::Analysis;
use crate::times::load::{Load, Point, is_unanswered};
use crate::times::stalls::Saturation;
use crate::times::timeline::Timeline;
use crate::{Code, Measurement};
use firedrill_record::history::Time;
use firedrill_record::quantity::Span;

/// Compares latency percentiles with their limits.
#[derive(Debug)]
pub struct Latency(pub spec::Latency, pub Timeouts);

/// What the check `latency` does with operations that timed out or found no worker.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Timeouts {
    /// They took at least as long as they waited.
    #[default]
    Count,
    /// Only successful operations have a latency.
    Ignore,
}

/// The highest recorded latency: 24 hours, in microseconds. It also stands for a latency without an upper bound.
const HIGHEST_US: u64 = 24 * 3600 * 1_000_000;

/// With more failures for each operation that has a latency, the latencies are not those of the phase. They would cover
/// less than a tenth of its operations.
const FAILURES_PER_ANSWER_MAX: u64 = 9;

/// The latencies of a phase.
struct Latencies {
    /// The shortest that the record allows.
    best: Histogram<u64>,
    /// The longest.
    worst: Histogram<u64>,
    /// The operations that timed out or found no worker.
    unanswered: u64,
    /// The shortest and the longest time of the other failures, in microseconds, if they may count.
    failures: Vec<[u64; 2]>,
    left_out: usize,
}

/// A percentile with its limit.
struct Percentile {
    name: &'static str,
    ms: f64,
    /// Whether operations without an answer may make it longer.
    is_lower_bound: bool,
    /// How many operations failed only after the limit.
    slow_failures: usize,
    limit: Span,
    evaluation: Evaluation,
}

impl Latency {
    /// Measures a record. If it is a part of a larger record, `phases` has the phases of the whole.
    pub fn measure(&self, analysis: &Analysis, phases: &Timeline) -> Measurement {
        let Some(load) = &analysis.load else {
            return Measurement::new(Code::NoOperations, text::NO_OPERATION);
        };
        if self.bounds().all(|b| b.2.is_none()) {
            return Measurement::new(Code::NoLimit, text::NO_LIMIT);
        }
        phases::judge(phases, self.0.when, |phases| match self.latencies(load, phases) {
            None => Measurement::new(Code::Other, text::NO_HISTOGRAM),
            Some(all) if all.best.is_empty() => {
                Measurement::new(Code::NoSuccess, text::no_success(self.0.when))
            }
            Some(all) => self.judge(load, phases, &all),
        })
    }

    fn latencies(&self, load: &Load, phases: &Timeline) -> Option<Latencies> {
        let best = Histogram::<u64>::new_with_bounds(1, HIGHEST_US, 3).ok()?;
        let mut all =
            Latencies { worst: best.clone(), best, unanswered: 0, failures: vec![], left_out: 0 };
        let micros = |time: Duration| u64::try_from(time.as_nanos().div_ceil(1000)).ok();
        let timeout = load.record.header.workload.timeout.0;
        let counts_timeouts = self.1 == Timeouts::Count;
        // The last operation that was started, going backwards. It had the worker that a dropped one was waiting for.
        let mut next_started = None;
        let runner = Saturation::from_record(load.record);
        for point in load.points.iter().rev() {
            let range = match point {
                Point::Started(_) => {
                    next_started = Some(point);
                    range_of_started(load, point, timeout)
                }
                Point::Dropped(due) => Some(range_of_dropped(load, *due, next_started, timeout)),
            };
            if !phases.is_in_phase(point.at(), self.0.when)
                || load.quiet.includes(point.due(), point.returned())
                || point.is_ok() && load.is_new_user(point)
            {
                continue;
            }
            // Later answers say nothing about the time in which the runner sent nothing.
            let is_unseen = point.is_dropped() && runner.is_stalled(point.at());
            match range {
                Some((best, worst)) if point.is_ok() || counts_timeouts => {
                    let worst = if is_unseen { None } else { worst };
                    all.best.saturating_record(micros(best).unwrap_or(HIGHEST_US));
                    all.worst.saturating_record(worst.and_then(micros).unwrap_or(HIGHEST_US));
                    all.unanswered += u64::from(!point.is_ok());
                }
                _ if is_unseen => all.worst.saturating_record(HIGHEST_US),
                _ => {
                    all.left_out += usize::from(!point.is_dropped());
                    if counts_timeouts
                        && let Some(time) = micros(point.returned().since(point.at()))
                    {
                        let least = if load.has_met_stall(point) { 0 } else { time };
                        all.failures.push([least, time]);
                    }
                }
            }
        }
        Some(all)
    }

    fn bounds(&self) -> impl Iterator<Item = (&'static str, f64, Option<Span>)> {
        let s = &self.0;
        [("p50", 0.5, s.p50), ("p90", 0.9, s.p90), ("p99", 0.99, s.p99)]
            .into_iter()
            .chain([("p999", 0.999, s.p999), ("max", 1.0, s.max)])
    }

    fn judge(&self, load: &Load, phases: &Timeline, all: &Latencies) -> Measurement {
        let millis = |micros: u64| micros as f64 / 1e3;
        let unmet = phases::unmet_fault(load, self.0.when);
        // The few answers around a full outage say nothing about its time.
        let is_unanswered = all.left_out as u64 > FAILURES_PER_ANSWER_MAX * all.best.len();
        let percentiles = self.bounds().filter_map(|(name, quantile, limit)| {
            let limit = limit?;
            let slow = |side: usize| {
                let times = all.failures.iter().map(move |range| range[side]);
                times.filter(move |time| u128::from(*time) > limit.0.as_micros())
            };
            let [best, worst] = [(0, &all.best), (1, &all.worst)].map(|(side, histogram)| {
                let mut histogram = histogram.clone();
                slow(side).for_each(|time| histogram.saturating_record(time));
                histogram.value_at_quantile(quantile)
            });
            let ms = millis(best);
            let slow_failures = slow(0).count();
            let bound = (worst < HIGHEST_US).then(|| millis(worst));
            let evaluation = Claim::new(ms, bound, limit.0.as_secs_f64() * 1e3)
                .without_witnesses(unmet.map(|_| Code::NoWitness))
                .without_witnesses(is_unanswered.then_some(Code::NoSuccess))
                .without_witnesses(phases.doubt(self.0.when))
                .judge(Code::LatencyTooHigh);
            Some(Percentile {
                name,
                ms,
                is_lower_bound: worst > best,
                slow_failures,
                limit,
                evaluation,
            })
        });
        let mut reported: Vec<_> = percentiles.collect();
        let worst =
            reported.iter().map(|percentile| percentile.evaluation).max_by_key(|one| one.rank());
        let mut evaluation = worst.unwrap_or(Code::NoLimit.into());
        let code = evaluation.code();
        let figures: Vec<_> = reported.iter().map(|p| (p.name, p.ms)).collect();
        reported.retain(|percentile| percentile.evaluation == code);
        let mut summary = text::summary(&reported, self.0.when) + phases::explain(code);
        if code == Code::TooUncertain && all.unanswered == 0 {
            evaluation = Code::RunnerBusy.into();
            summary += text::STALLED;
        } else if code == Code::NoSuccess {
            summary += text::ALL_FAILED;
        } else if code == Code::TooUncertain {
            summary += &text::unanswered(all.unanswered, load.record.header.workload.timeout);
        }
        let mut measured = Measurement::new(evaluation, summary).without_witness(unmet);
        for (name, quantile, _) in self.bounds() {
            let judged = figures.iter().find(|figure| figure.0 == name).map(|figure| figure.1);
            let ms = judged.unwrap_or(millis(all.best.value_at_quantile(quantile)));
            measured = measured.with_figure(format!("latency_{name}_ms"), ms);
        }
        measured
            .with_evidence([text::counted(all)])
            .with_figure("latency_operations", all.best.len() as f64)
            .with_figure("latency_left_out", all.left_out as f64)
    }
}

/// The shortest and the longest latency of an operation. The time of a stalled runner may not be the system's.
/// `None`: it failed before its timeout.
fn range_of_started(
    load: &Load,
    point: &Point,
    timeout: Duration,
) -> Option<(Duration, Option<Duration>)> {
    let Point::Started(operation) = point else { return None };
    let returned = operation.returned.unwrap_or(operation.invoked + timeout);
    let latency = returned.since(operation.intended);
    let stall_end = load.last_stall_end(operation.intended, returned);
    let least = stall_end.map_or(latency, |end| returned.since(end));
    if point.is_ok() {
        Some((least, Some(latency)))
    } else {
        is_unanswered(load, point).then_some((least, None))
    }
}

/// The same for an operation that found no worker: at least until the next answer, and at most until that of the next
/// operation that found one.
fn range_of_dropped(
    load: &Load,
    due: Time,
    next_started: Option<&Point>,
    timeout: Duration,
) -> (Duration, Option<Duration>) {
    let silence = load.next_answer(due).map_or(timeout, |at| at.since(due).min(timeout));
    let served = next_started.filter(|point| point.is_ok());
    (silence, served.map(|point| point.returned().since(due)))
}
