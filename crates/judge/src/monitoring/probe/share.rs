//! Measures for which part of a phase a probe met its limits.
//!
//! The time between two equal readings has their state. Between different ones it is uncertain, and the longest gap
//! between good ones may hide an outage. Without `holds`, each reading must be good, and the readings must be close
//! enough to notice an outage that lasts as long as a fault.

use std::ops::Range;
use std::time::Duration;

use super::readings::{FINE_RESOLUTION, Reading, Readings};
use crate::claims::claim::{Claim, Evaluation};
use crate::spec::{self, When};
use crate::times::analysis::Analysis;
use crate::times::intervals::Intervals;
use crate::{Code, Measurement};
use firedrill_record::history::{FaultKind, FaultSpan, SampleValue, Time};

/// The readings of a phase.
pub struct Share<'a> {
    pub evaluation: Evaluation,
    /// The readings that show the phase.
    pub inside: Vec<Reading<'a>>,
    /// The bad reading that is farthest from the limit.
    pub worst: Option<Reading<'a>>,
    /// The smallest and the largest figure.
    pub range: Option<(f64, f64)>,
    /// The part of the time in which the probe was good, from 0 to 1.
    pub good: f64,
    /// The longest outage that the probe can miss.
    pub resolution: Duration,
    /// A fault whose effect the readings may not show.
    pub unobserved: Option<&'a FaultSpan>,
}

/// How long the probe was in each state.
#[derive(Default)]
struct StateDurations {
    all: Duration,
    bad: Duration,
    /// Between a good and a bad reading.
    changing: Duration,
    unknown: Duration,
    longest_gap: Duration,
}

/// Measures for which part of its phase a probe was good, and compares that with `holds`.
pub fn measure<'a>(
    spec: &spec::Probe,
    analysis: &Analysis<'a>,
    readings: &'a Readings,
) -> Share<'a> {
    let record = analysis.record;
    let when = spec.when.unwrap_or_default();
    let allowed = 1.0 - spec.holds.map_or(1.0, |ratio| ratio.fraction());
    let lag = readings.timing.lag;
    // Further observation for other checks must not dilute an outage.
    let end_of_phase = match record.end_of_plan {
        Some(end_of_plan) if allowed > 0.0 => end_of_plan,
        _ => readings.ended_at,
    };
    let phase = analysis.extended().phases().spans(when, readings.started_at, end_of_phase);
    let windows = windows(&phase, when, lag, end_of_phase, readings.ended_at);
    let all = readings.all();
    // A sample that is still in flight when a fault begins may show that fault.
    let excludes_faults = matches!(when, When::Steady | When::Recovered);
    let shows_phase = |Reading { at, returned, .. }: &Reading| {
        windows.contains(*at) && (windows.includes(*at, *returned) || !excludes_faults)
    };
    let inside: Vec<_> = all.iter().copied().filter(shows_phase).collect();
    let times = StateDurations::measure(&all, &windows, readings);
    let resolution = readings.timing.resolution(times.longest_gap);

    let mut evaluation = if inside.is_empty() && !lag.is_zero() && !all.is_empty() {
        Code::TooShort.into()
    } else if inside.iter().all(|reading| reading.is_good.is_none()) {
        Code::ProbeWithoutData.into()
    } else if allowed <= 0.0 {
        judge_each(&inside)
    } else {
        let is_complete = record.load.is_none() || record.end.as_ref().is_some_and(is_regular);
        times.judge(allowed, phase.total(), resolution, is_complete)
    };

    // A pass also needs readings that can show the effect of each fault.
    let mut unobserved = None;
    if evaluation.is_met() && matches!(when, When::All | When::Faulted) {
        for fault in &record.faults {
            if let Some(doubt) = sampling_doubt(fault, &all, readings, resolution) {
                evaluation = doubt.into();
                unobserved = Some(fault);
                break;
            }
        }
    }

    let worst = worst_reading(spec, &inside);
    let range = range_of_figures(&inside);
    let good = if inside.is_empty() { 0.0 } else { times.good_share() };
    Share { evaluation, inside, worst, range, good, resolution, unobserved }
}

/// Judges a probe that must be good in each reading.
fn judge_each(readings: &[Reading]) -> Evaluation {
    let bad = readings.iter().filter(|reading| reading.is_good == Some(false)).count();
    let lacks_data = readings.iter().any(|reading| reading.is_good.is_none());
    Claim::violations(bad)
        .without_witnesses(lacks_data.then_some(Code::ProbeWithoutData))
        .judge(Code::ProbeFailed)
}

/// The first of the bad readings that are farthest from the limit.
fn worst_reading<'a>(spec: &spec::Probe, readings: &[Reading<'a>]) -> Option<Reading<'a>> {
    readings
        .iter()
        .rev()
        .filter(|reading| reading.is_good == Some(false))
        .max_by(|a, b| spec.excess(a.value).total_cmp(&spec.excess(b.value)))
        .copied()
}

/// The smallest and the largest figure of all series.
fn range_of_figures(readings: &[Reading]) -> Option<(f64, f64)> {
    let mut range: Option<(f64, f64)> = None;
    for sample in readings.iter().flat_map(|reading| reading.samples) {
        if let SampleValue::Number(figure) = sample.value {
            let (low, high) = range.unwrap_or((figure, figure));
            range = Some((low.min(figure), high.max(figure)));
        }
    }
    range
}

fn is_regular(end: &firedrill_record::history::End) -> bool {
    end.aborted.is_none()
}

/// Returns the times of the readings that show a phase. A fault shows until `lag` after its end, and the recovered
/// system only after that.
fn windows(
    phase: &Intervals,
    when: When,
    lag: Duration,
    end_of_phase: Time,
    ended_at: Time,
) -> Intervals {
    let windows = phase.iter().map(|Range { start, end }| match when {
        When::Steady => start..end,
        When::All | When::Faulted => start..end + lag,
        When::Recovered if end == end_of_phase => start + lag..end + lag,
        When::Recovered => start + lag..end,
    });
    windows.into_iter().collect::<Intervals>().within(Time::ZERO, ended_at)
}

/// Returns why good readings do not show that the probe was good during a fault.
fn sampling_doubt(
    fault: &FaultSpan,
    all: &[Reading],
    readings: &Readings,
    resolution: Duration,
) -> Option<Code> {
    let from = fault.injected.as_ref()?.effective;
    let to = fault.healed.as_ref()?.effective;
    let lag = readings.timing.lag;
    if !lag.is_zero() && readings.ended_at < to + lag {
        return Some(Code::TooShort);
    }
    // An event has no length, and what it has caused may last.
    let to = if fault.kind() == FaultKind::Event { readings.ended_at } else { to };
    let is_sampled = all.iter().any(|reading| reading.returned >= from && reading.at <= to + lag);
    (!is_sampled || resolution > to.since(from).max(FINE_RESOLUTION)).then_some(Code::TooUncertain)
}

impl StateDurations {
    fn measure(all: &[Reading], windows: &Intervals, readings: &Readings) -> StateDurations {
        let mut times = StateDurations { all: windows.total(), ..StateDurations::default() };
        let stalls: Vec<_> =
            readings.stalls.iter().map(|stall| windows.within(stall.start, stall.end)).collect();
        // Before the first reading and after the last one, the state may have been good.
        let mut previous = (readings.started_at, Some(true));
        let last = (readings.ended_at, readings.ended_at, Some(true));
        for (at, returned, is_good) in
            all.iter().map(|r| (r.at, r.returned, r.is_good)).chain([last])
        {
            // A stall may also have delayed a heal, so its time does not count against the system.
            let is_bad = [previous.1, is_good] == [Some(false); 2];
            let stalled: Duration = if is_bad {
                stalls.iter().map(|stall| stall.within(previous.0, at).total()).sum()
            } else {
                Duration::ZERO
            };
            let between = windows.within(previous.0, at);
            times.changing += stalled;
            times.add([previous.1, is_good], between.total().saturating_sub(stalled));
            times.add([is_good, is_good], windows.within(at, returned).total());
            times.longest_gap = times.longest_gap.max(between.longest());
            previous = (returned, is_good);
        }
        // A stall can also lie within a sample.
        times.longest_gap =
            stalls.iter().map(Intervals::longest).fold(times.longest_gap, Duration::max);
        times
    }

    /// Judges a probe that may be bad for the part `allowed` of a phase of this `length`. `is_complete`: the drill ran
    /// to its end.
    fn judge(
        &self,
        allowed: f64,
        length: Duration,
        resolution: Duration,
        is_complete: bool,
    ) -> Evaluation {
        let budget = length.min(self.all).mul_f64(allowed);
        let possibly_bad = self.bad + self.changing + resolution;
        let may_exceed_budget = (possibly_bad + self.unknown).min(length) > budget;
        // The rest of the drill could have made up for the bad time.
        if !is_complete && may_exceed_budget {
            return Code::Aborted.into();
        }
        if self.bad > self.all.mul_f64(allowed) {
            return Code::ProbeFailed.into();
        }
        Claim::new(Duration::ZERO, Some(possibly_bad.min(length)), budget)
            .unbounded(may_exceed_budget.then_some(Code::ProbeWithoutData))
            .judge(Code::ProbeFailed)
    }

    /// The part of the time in which the probe was good, from 0 to 1. Half of the time of a change counts as good.
    fn good_share(&self) -> f64 {
        let not_good = self.bad + self.changing / 2 + self.unknown;
        (1.0 - not_good.as_secs_f64() / self.all.as_secs_f64()).max(0.0)
    }

    /// Adds a time with these states at its start and its end.
    fn add(&mut self, states: [Option<bool>; 2], time: Duration) {
        match states {
            [Some(true), Some(true)] => {}
            [Some(false), Some(false)] => self.bad += time,
            [Some(_), Some(_)] => self.changing += time,
            _ => self.unknown += time,
        }
    }
}

impl Share<'_> {
    pub fn add_figures(&self, mut measured: Measurement) -> Measurement {
        if let Some((low, high)) = self.range {
            measured = measured.with_figure("probe_min", low).with_figure("probe_max", high);
        }
        if !self.inside.is_empty() {
            measured = measured.with_figure("probe_good_percent", self.good * 100.0);
        }
        measured
            .with_figure("probe_samples", self.inside.len() as f64)
            .with_figure("probe_resolution_ms", self.resolution.as_secs_f64() * 1e3)
    }
}
