//! Measures how long a probe was not good after each fault.
//!
//! The last bad reading, less the probe's lag, and the next good one bound this time. If the limit lies between them,
//! there is no verdict. A good reading counts only if it cannot show the time before the change any more.

use std::time::Duration;

use super::readings::{FINE_RESOLUTION, Reading, Readings};
use crate::claims::claim::Evaluation;
use crate::claims::return_time::{NoStart, Period, Seen};
use crate::spec::{self, Since};
use crate::times::window::first_injection;
use crate::{Code, Measurement};
use firedrill_record::history::{FaultSpan, Record, SampleValue, Time, Timing};
use firedrill_record::quantity::Level;

/// The part of its rise that an average may still have when it counts as back at its usual level. An exponential
/// average never gets there entirely.
const REMAINDER: f64 = 0.02;
/// A sample that takes longer may be waiting for the heal. A healthy node answers a probe far sooner.
const HANG: Duration = Duration::from_millis(500);

/// How a probe developed after each fault.
pub struct Recoveries<'a>(pub Vec<Recovery<'a>>);

/// How a probe developed after a fault.
pub struct Recovery<'a> {
    pub fault: &'a FaultSpan,
    pub evaluation: Evaluation,
    pub outcome: Outcome<'a>,
}

pub enum Outcome<'a> {
    NoStart(NoStart<'a>),
    /// The verdict depends on this reading, which has no result, or there is none.
    NoData(Option<Reading<'a>>),
    /// The probe was good, but observed only for this time, which is less than its lag.
    Stale(Duration),
    /// The probe was good, but can miss an outage of this length.
    Coarse(Duration),
    /// Its only sample was answered after the heal.
    Unanswered,
    /// The probe was never outside of its limits.
    Never,
    /// Good again after this time, with this resolution. The reading is the last one that was not good.
    Back(Duration, Duration, Reading<'a>),
    /// Still bad after this time.
    NotBack(Duration, Reading<'a>),
    /// It was back in time, but not after the heal.
    AfterHeal(Box<Outcome<'a>>),
}

/// The time after a change in which the probe has to return.
struct Window<'a> {
    origin: Time,
    /// The heal, the next fault, or the end of the observation.
    end: Time,
    within: Duration,
    /// The worst figure before the first fault, see [`worst_figure`].
    baseline: Option<f64>,
    /// The readings from the origin to the next fault.
    readings: Vec<Reading<'a>>,
}

pub fn measure<'a>(
    spec: &spec::Probe,
    record: &'a Record,
    readings: &'a Readings,
    within: Duration,
) -> Recoveries<'a> {
    let from = spec.from.unwrap_or_default();
    let all = readings.all();
    let first = first_injection(record);
    let steady = all.iter().filter(|r| Some(r.returned) < first && r.is_good == Some(true));
    let baseline = steady.filter_map(|reading| worst_figure(spec, reading)).reduce(f64::max);
    let was_good =
        all.iter().rfind(|r| Some(r.returned) < first).is_some_and(|r| r.is_good == Some(true));
    let observe = |origin: Time, end: Time, next: Time| {
        let until_next = all.iter().copied().filter(|r| (origin..next).contains(&r.at));
        Window { origin, end, within, baseline, readings: until_next.collect() }
            .observe(spec, readings)
    };
    let after = |fault: &'a FaultSpan| {
        let period = match Period::after(record, fault, from, readings.ended_at) {
            Ok(period) => period,
            Err(no) => return (no.code().into(), Outcome::NoStart(no)),
        };
        let heal = match &fault.healed {
            Some(heal) if from == Since::Injection => Some(heal.issued),
            _ => None,
        };
        let time = period.time_until_back(within, |origin, next| {
            observe(origin, heal.map_or(next, |heal| heal.min(next)), next)
        });
        let outcome = match time.detail {
            Outcome::Back(most, _, last) => {
                Outcome::Back(most, most.saturating_sub(time.least), last)
            }
            other => other,
        };
        let result = (time.claim.judge(Code::ProbeTooSlow), outcome);
        let next = time.end;
        // An outage that the heal causes has the same limit.
        let heal = heal.filter(|heal| result.0.is_met() && was_good && *heal < next);
        let after_heal = heal.map(|heal| {
            let period = Period::between(heal, next);
            let time = period.time_until_back(within, |origin, next| observe(origin, next, next));
            (time.claim.judge(Code::ProbeTooSlow), time.detail)
        });
        // If the next fault comes before the limit, its own time includes the rest.
        let is_due = next == readings.ended_at || heal.is_some_and(|heal| heal + within < next);
        match after_heal {
            Some((evaluation, outcome @ Outcome::Back(..))) if !evaluation.is_met() => {
                (evaluation, Outcome::AfterHeal(outcome.into()))
            }
            Some((evaluation, outcome @ (Outcome::NotBack(..) | Outcome::NoData(Some(_)))))
                if is_due || evaluation == Code::ProbeTooSlow =>
            {
                (evaluation, Outcome::AfterHeal(outcome.into()))
            }
            _ => result,
        }
    };
    let recoveries = record.faults.iter().map(|fault| {
        let (evaluation, outcome) = after(fault);
        Recovery { fault, evaluation, outcome }
    });
    Recoveries(recoveries.collect())
}

/// Returns the worst figure of a reading, with a sign that makes higher values worse.
fn worst_figure(spec: &spec::Probe, reading: &Reading) -> Option<f64> {
    let sign = if spec.at_least.is_some() { -1.0 } else { 1.0 };
    let figures = reading.samples.iter().filter_map(|sample| match sample.value {
        SampleValue::Number(figure) => Some(sign * figure),
        _ => None,
    });
    figures.reduce(f64::max)
}

impl<'a> Window<'a> {
    fn observe(&self, spec: &spec::Probe, readings: &Readings) -> Seen<Outcome<'a>> {
        let Window { origin, end, within, .. } = *self;
        let timing = readings.timing;
        // A sample that hangs until the heal does not show a return during the fault.
        let before = self.readings.iter().rfind(|r| r.returned <= end);
        let was_good = before.is_some_and(|r| r.is_good == Some(true));
        let hangs = |r: &Reading| {
            spec.from != Some(Since::Heal)
                && r.is_good == Some(true)
                && (r.at + HANG < end || r.at < end && !was_good)
                && r.returned > end
        };
        let count = self.readings.iter().take_while(|r| r.at < end && !hangs(r)).count();
        let (inside, later) = self.readings.split_at(count);
        if inside.is_empty() && later.first().is_some_and(hangs) {
            return Seen::nothing(Code::TooShort, Outcome::Unanswered);
        }
        let Some(last) = inside.last() else {
            return Seen::nothing(Code::ProbeWithoutData, Outcome::NoData(None));
        };
        let last_not_good = inside.iter().rposition(|reading| reading.is_good != Some(true));
        let bad = inside.iter().rfind(|reading| reading.is_good == Some(false));
        let good = &inside[last_not_good.map_or(0, |at| at + 1)..];
        // With an exact lag, the first readings show only the time before the change.
        let stale = good.partition_point(|r| timing.is_exact() && r.at < origin + timing.lag);
        let good = if stale < good.len() { &good[stale..] } else { good };
        let Some(first_good) = good.first() else {
            return self.not_back(inside, later, timing.lag);
        };
        let upper_bound = first_good.returned.since(origin);
        let upper_bound = self
            .without_lag(spec, timing, inside, good)
            .map_or(upper_bound, |less| less.min(upper_bound));
        let lower_bound =
            bad.map_or(Duration::ZERO, |bad| bad.at.since(origin).saturating_sub(timing.lag));
        let back = |last: &Reading<'a>| {
            Outcome::Back(upper_bound, upper_bound.saturating_sub(lower_bound), *last)
        };
        let last_not_good = last_not_good.map(|at| &inside[at]);
        let down_until = origin + lower_bound;
        let back_by = origin + upper_bound;
        if upper_bound > within || lower_bound > within {
            let deciding = if lower_bound > within { bad.or(last_not_good) } else { last_not_good };
            return match deciding {
                Some(bad) if bad.is_good.is_some() => Seen::back(down_until, back_by, back(bad)),
                Some(unknown) => Seen::not_back(
                    down_until,
                    Code::ProbeWithoutData,
                    Outcome::NoData(Some(*unknown)),
                ),
                None => Seen::back(down_until, back_by, Outcome::Coarse(upper_bound)),
            };
        }
        // Readings after the heal cannot show a return, but they can show that the probe stayed good until the heal.
        let is_stale = last.at < origin + timing.lag;
        let mut still_good = later.iter().take_while(|reading| reading.is_good == Some(true));
        let shows_heal = still_good.position(|r| r.at >= end + timing.lag);
        if is_stale && shows_heal.is_none() {
            return Seen::not_back(down_until, Code::TooShort, Outcome::Stale(end.since(origin)));
        }
        let late = match shows_heal {
            Some(at) if is_stale => &later[..=at],
            _ => &[],
        };
        let good: Vec<&Reading> = good.iter().chain(late).collect();
        let gaps = good.windows(2).map(|pair| pair[1].at.since(pair[0].returned));
        let gap = gaps.chain([end.since(last.returned)]).max().unwrap_or_default();
        match timing.resolution(gap) {
            // The whole fault may lie between two late samples.
            coarse
                if coarse > within.max(FINE_RESOLUTION)
                    || is_stale && coarse >= end.since(origin) =>
            {
                Seen::not_back(down_until, Code::TooUncertain, Outcome::Coarse(coarse))
            }
            _ => Seen::back(down_until, back_by, last_not_good.map_or(Outcome::Never, back)),
        }
    }

    /// Returns when the system was back at the latest, if the probe's lag accounts for a part of its time. `good`: the
    /// readings since the probe is within its limits.
    ///
    /// An average falls below a limit while its range still contains a part of the outage. Only its return to the level
    /// before the faults shows that the whole range was good. A throughput or a maximum can return even earlier.
    fn without_lag(
        &self,
        spec: &spec::Probe,
        timing: Timing,
        all: &[Reading],
        good: &[Reading],
    ) -> Option<Duration> {
        let back = match spec.at_least {
            _ if timing.is_exact() => good.first()?,
            None | Some(Level::Fraction(_)) => {
                let baseline = self.baseline?;
                let peak =
                    all.iter().filter_map(|r| worst_figure(spec, r)).fold(baseline, f64::max);
                let level = baseline + (peak - baseline) * REMAINDER;
                good.iter().find(|r| worst_figure(spec, r).is_some_and(|value| value <= level))?
            }
            Some(_) => return None,
        };
        Some(back.returned.since(self.origin).saturating_sub(timing.min_lag))
    }

    /// Examines a window whose last reading is not good.
    fn not_back(
        &self,
        inside: &[Reading<'a>],
        later: &[Reading<'a>],
        lag: Duration,
    ) -> Seen<Outcome<'a>> {
        let not_good = later.iter().take_while(|reading| reading.is_good != Some(true));
        let bad = inside.iter().chain(not_good).filter(|r| r.is_good == Some(false)).last();
        let length = self.end.since(self.origin);
        let not_back =
            |bad: &Reading<'a>| Outcome::NotBack(bad.returned.since(self.origin).max(length), *bad);
        match (bad, inside.last()) {
            (Some(bad), Some(last))
                if last.is_good == Some(false) || bad.at > self.origin + self.within + lag =>
            {
                Seen::not_back(bad.at - lag, Code::TooShort, not_back(bad))
            }
            (_, unknown) => {
                Seen::nothing(Code::ProbeWithoutData, Outcome::NoData(unknown.copied()))
            }
        }
    }
}

impl Recoveries<'_> {
    /// Returns the longest time until the probe was back, with its resolution.
    pub fn longest(&self) -> Option<(Duration, Duration)> {
        self.times().flatten().max()
    }

    /// The same for each fault.
    pub fn times(&self) -> impl Iterator<Item = Option<(Duration, Duration)>> {
        self.0.iter().map(|recovery| match recovery.outcome {
            Outcome::Never => Some((Duration::ZERO, Duration::ZERO)),
            Outcome::Back(elapsed, resolution, _) => Some((elapsed, resolution)),
            _ => None,
        })
    }

    pub fn add_figures(&self, measured: Measurement) -> Measurement {
        let Some((elapsed, resolution)) = self.longest() else { return measured };
        measured
            .with_figure("probe_return_ms", elapsed.as_secs_f64() * 1e3)
            .with_figure("probe_return_resolution_ms", resolution.as_secs_f64() * 1e3)
    }
}
