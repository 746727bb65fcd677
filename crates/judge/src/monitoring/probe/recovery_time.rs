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
use firedrill_text::quantity::Level;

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

/// The readings of a probe in a whole drill, and its state before the faults.
struct History<'a, 'b> {
    spec: &'b spec::Probe,
    record: &'a Record,
    readings: &'a Readings<'a>,
    all: Vec<Reading<'a>>,
    within: Duration,
    /// The worst figure before the first fault, see [`worst_figure`].
    baseline: Option<f64>,
    /// Whether the last reading before the first fault was good.
    was_good: bool,
}

/// Measures the probe's return after each fault, and compares it with the limit `within`.
pub fn measure<'a>(
    spec: &spec::Probe,
    record: &'a Record,
    readings: &'a Readings,
    within: Duration,
) -> Recoveries<'a> {
    let all = readings.all();
    let first_fault = first_injection(record);
    let is_steady = |reading: &Reading| first_fault.is_some_and(|at| reading.returned < at);
    let baseline = all
        .iter()
        .filter(|reading| is_steady(reading) && reading.is_good == Some(true))
        .filter_map(|reading| worst_figure(spec, reading))
        .reduce(f64::max);
    let last_steady = all.iter().rfind(|reading| is_steady(reading));
    let was_good = last_steady.is_some_and(|reading| reading.is_good == Some(true));
    let history = History { spec, record, readings, all, within, baseline, was_good };
    Recoveries(record.faults.iter().map(|fault| history.recovery(fault)).collect())
}

impl<'a> History<'a, '_> {
    /// Judges the probe's return after one fault.
    fn recovery(&self, fault: &'a FaultSpan) -> Recovery<'a> {
        let from = self.spec.from.unwrap_or_default();
        let period = match Period::after(self.record, fault, from, self.readings.ended_at) {
            Ok(period) => period,
            Err(reason) => {
                let evaluation = reason.code().into();
                return Recovery { fault, evaluation, outcome: Outcome::NoStart(reason) };
            }
        };
        // If the time counts from the injection, the probe has to return before the heal.
        let heal = match &fault.healed {
            Some(heal) if from == Since::Injection => Some(heal.issued),
            _ => None,
        };
        let time = period.time_until_back(self.within, |origin, next| {
            let end = heal.map_or(next, |heal| heal.min(next));
            self.observe(origin, end, next)
        });
        let evaluation = time.claim.judge(Code::ProbeTooSlow);

        // An outage that the heal causes has the same limit.
        if evaluation.is_met()
            && self.was_good
            && let Some(heal) = heal
            && heal < time.end
            && let Some(outage) = self.outage_after_heal(fault, heal, time.end)
        {
            return outage;
        }
        let outcome = match time.detail {
            Outcome::Back(most, _, last) => {
                Outcome::Back(most, most.saturating_sub(time.least), last)
            }
            other => other,
        };
        Recovery { fault, evaluation, outcome }
    }

    /// Examines the time from a heal to `next`, which is the next fault or the end of the observation. `None`: nothing
    /// in that time counts against the probe.
    fn outage_after_heal(
        &self,
        fault: &'a FaultSpan,
        heal: Time,
        next: Time,
    ) -> Option<Recovery<'a>> {
        let time = Period::between(heal, next)
            .time_until_back(self.within, |origin, end| self.observe(origin, end, end));
        let evaluation = time.claim.judge(Code::ProbeTooSlow);
        // If the next fault comes before the limit, its own time includes the rest.
        let is_due = next == self.readings.ended_at || heal + self.within < next;
        let counts = match &time.detail {
            Outcome::Back(..) => !evaluation.is_met(),
            Outcome::NotBack(..) | Outcome::NoData(Some(_)) => {
                is_due || evaluation == Code::ProbeTooSlow
            }
            _ => false,
        };
        if !counts {
            return None;
        }
        Some(Recovery { fault, evaluation, outcome: Outcome::AfterHeal(Box::new(time.detail)) })
    }

    /// Examines the window from `origin` to `end`, with the readings until the `next` fault.
    fn observe(&self, origin: Time, end: Time, next: Time) -> Seen<Outcome<'a>> {
        let readings =
            self.all.iter().copied().filter(|r| (origin..next).contains(&r.at)).collect();
        let window = Window { origin, end, within: self.within, baseline: self.baseline, readings };
        window.observe(self.spec, self.readings)
    }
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
    /// Returns between which times the probe became good and stayed so, or why the readings do not show that.
    fn observe(&self, spec: &spec::Probe, readings: &Readings) -> Seen<Outcome<'a>> {
        let Window { origin, end, within, .. } = *self;
        let timing = readings.timing;

        // A sample that hangs until the heal does not show a return during the fault.
        let last_answered = self.readings.iter().rfind(|r| r.returned <= end);
        let was_good = last_answered.is_some_and(|r| r.is_good == Some(true));
        let hangs = |r: &Reading| spec.from != Some(Since::Heal) && self.hangs(r, was_good);
        let count = self.readings.iter().take_while(|r| r.at < end && !hangs(r)).count();
        let (inside, later) = self.readings.split_at(count);
        if inside.is_empty() && later.first().is_some_and(hangs) {
            return Seen::nothing(Code::TooShort, Outcome::Unanswered);
        }
        let Some(last) = inside.last() else {
            return Seen::nothing(Code::ProbeWithoutData, Outcome::NoData(None));
        };
        let good = self.final_good_readings(inside, timing);
        let Some(first_good) = good.first() else {
            return self.not_back(inside, later, timing.lag);
        };

        // The return lies between the last bad reading and the first of the good ones.
        let last_bad = inside.iter().rfind(|reading| reading.is_good == Some(false));
        let lower_bound =
            last_bad.map_or(Duration::ZERO, |bad| bad.at.since(origin).saturating_sub(timing.lag));
        let mut upper_bound = first_good.returned.since(origin);
        if let Some(without_lag) = self.without_lag(spec, timing, inside, good) {
            upper_bound = upper_bound.min(without_lag);
        }
        let down_until = origin + lower_bound;
        let back_by = origin + upper_bound;
        let back_after = |reading: &Reading<'a>| {
            Outcome::Back(upper_bound, upper_bound.saturating_sub(lower_bound), *reading)
        };

        // It was certainly too late.
        if lower_bound > within
            && let Some(bad) = last_bad
        {
            return Seen::back(down_until, back_by, back_after(bad));
        }
        // It may have been too late.
        let last_not_good = inside.iter().rfind(|reading| reading.is_good != Some(true));
        if upper_bound > within {
            return match last_not_good {
                Some(bad) if bad.is_good.is_some() => {
                    Seen::back(down_until, back_by, back_after(bad))
                }
                Some(unknown) => Seen::not_back(
                    down_until,
                    Code::ProbeWithoutData,
                    Outcome::NoData(Some(*unknown)),
                ),
                None => Seen::back(down_until, back_by, Outcome::Coarse(upper_bound)),
            };
        }
        // It was in time, unless the good readings have missed an outage.
        if let Some((doubt, outcome)) = self.sampling_doubt(timing, good, last, later) {
            return Seen::not_back(down_until, doubt, outcome);
        }
        Seen::back(down_until, back_by, last_not_good.map_or(Outcome::Never, back_after))
    }

    /// Whether a good reading may have waited for the end of the window. `was_good`: the state of the last reading that
    /// returned before that end.
    fn hangs(&self, reading: &Reading, was_good: bool) -> bool {
        let spans_end = reading.at < self.end && reading.returned > self.end;
        let has_waited_long = reading.at + HANG < self.end;
        reading.is_good == Some(true) && spans_end && (has_waited_long || !was_good)
    }

    /// Returns the good readings with which `inside` ends.
    fn final_good_readings<'r>(
        &self,
        inside: &'r [Reading<'a>],
        timing: Timing,
    ) -> &'r [Reading<'a>] {
        let last_not_good = inside.iter().rposition(|reading| reading.is_good != Some(true));
        let good = &inside[last_not_good.map_or(0, |at| at + 1)..];
        // With an exact lag, the first readings show only the time before the change.
        let stale = good.partition_point(|r| timing.is_exact() && r.at < self.origin + timing.lag);
        if stale < good.len() { &good[stale..] } else { good }
    }

    /// Returns why the `good` readings, which end with `last`, do not show that the probe stayed good until the end of
    /// the window. `later`: the readings after that end.
    fn sampling_doubt(
        &self,
        timing: Timing,
        good: &[Reading<'a>],
        last: &Reading<'a>,
        later: &[Reading<'a>],
    ) -> Option<(Code, Outcome<'a>)> {
        let length = self.end.since(self.origin);
        let mut witnesses = good.to_vec();
        let is_stale = last.at < self.origin + timing.lag;
        if is_stale {
            // Readings after the heal cannot show a return, but they can show that the probe stayed good until then.
            let shows_heal = later
                .iter()
                .take_while(|reading| reading.is_good == Some(true))
                .position(|reading| reading.at >= self.end + timing.lag);
            let Some(index) = shows_heal else {
                return Some((Code::TooShort, Outcome::Stale(length)));
            };
            witnesses.extend_from_slice(&later[..=index]);
        }
        let longest_gap = witnesses
            .windows(2)
            .map(|pair| pair[1].at.since(pair[0].returned))
            .fold(self.end.since(last.returned), Duration::max);
        let resolution = timing.resolution(longest_gap);
        // The whole fault may lie between two late samples.
        let may_miss_fault = is_stale && resolution >= length;
        if resolution > self.within.max(FINE_RESOLUTION) || may_miss_fault {
            return Some((Code::TooUncertain, Outcome::Coarse(resolution)));
        }
        None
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
