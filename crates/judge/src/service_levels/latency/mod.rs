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
use firedrill_text::quantity::Span;

/// Compares latency percentiles with their limits.
#[derive(Debug)]
pub struct Latency(pub spec::Latency);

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
    /// The other failures, if they may count.
    failures: Vec<Failure>,
    left_out: usize,
}

/// How long an operation took to fail, at least and at most.
struct Failure {
    shortest_us: u64,
    longest_us: u64,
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
        let counts_timeouts = self.0.timeouts == spec::Timeouts::Count;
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
                        all.failures.push(Failure { shortest_us: least, longest_us: time });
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

    /// Compares each percentile with its limit. The worst one decides, and the summary names all with its code.
    fn judge(&self, load: &Load, phases: &Timeline, all: &Latencies) -> Measurement {
        let unmet = phases::unmet_fault(load, self.0.when);
        let doubt = if unmet.is_some() {
            Some(Code::NoWitness)
        } else if all.left_out as u64 > FAILURES_PER_ANSWER_MAX * all.best.len() {
            // The few answers around a full outage say nothing about its time.
            Some(Code::NoSuccess)
        } else {
            phases.doubt(self.0.when)
        };

        let mut reported = vec![];
        let mut figures = vec![];
        for (name, quantile, limit) in self.bounds() {
            if let Some(limit) = limit {
                let percentile = all.judge_percentile(name, quantile, limit, doubt);
                figures.push((name, percentile.ms));
                reported.push(percentile);
            } else {
                figures.push((name, to_millis(all.best.value_at_quantile(quantile))));
            }
        }
        let mut evaluation = reported
            .iter()
            .map(|percentile| percentile.evaluation)
            .max_by_key(|one| one.rank())
            .unwrap_or(Code::NoLimit.into());
        let code = evaluation.code();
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
        for (name, ms) in figures {
            measured = measured.with_figure(format!("latency_{name}_ms"), ms);
        }
        measured
            .with_evidence([text::counted(all)])
            .with_figure("latency_operations", all.best.len() as f64)
            .with_figure("latency_left_out", all.left_out as f64)
    }
}

impl Latencies {
    /// Compares one percentile with its limit. `doubt`: why these latencies cannot show a pass.
    fn judge_percentile(
        &self,
        name: &'static str,
        quantile: f64,
        limit: Span,
        doubt: Option<Code>,
    ) -> Percentile {
        // A failure counts only if it exceeds the limit, so that fast errors improve no percentile.
        let mut best = self.best.clone();
        let mut worst = self.worst.clone();
        let mut slow_failures = 0;
        for failure in &self.failures {
            if u128::from(failure.shortest_us) > limit.0.as_micros() {
                best.saturating_record(failure.shortest_us);
                slow_failures += 1;
            }
            if u128::from(failure.longest_us) > limit.0.as_micros() {
                worst.saturating_record(failure.longest_us);
            }
        }
        let best_us = best.value_at_quantile(quantile);
        let worst_us = worst.value_at_quantile(quantile);
        let ms = to_millis(best_us);
        let upper_bound = if worst_us < HIGHEST_US { Some(to_millis(worst_us)) } else { None };
        let evaluation = Claim::new(ms, upper_bound, limit.0.as_secs_f64() * 1e3)
            .without_witnesses(doubt)
            .judge(Code::LatencyTooHigh);
        let is_lower_bound = worst_us > best_us;
        Percentile { name, ms, is_lower_bound, slow_failures, limit, evaluation }
    }
}

fn to_millis(micros: u64) -> f64 {
    micros as f64 / 1e3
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
