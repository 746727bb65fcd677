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
    let end_of_phase = match record.end_of_plan() {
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
    let bad = inside.iter().rev().filter(|reading| reading.is_good == Some(false));
    let worst = bad.max_by(|a, b| spec.excess(a.value).total_cmp(&spec.excess(b.value))).copied();
    let is_complete = record.load.is_none() || record.end.as_ref().is_some_and(is_regular);
    let length = phase.total();
    let budget = length.min(times.all).mul_f64(allowed);
    let fits = |time: Duration| time.min(length) <= budget;
    let possibly_bad = times.bad + times.changing + resolution;
    let mut evaluation = match () {
        () if inside.is_empty() && !lag.is_zero() && !all.is_empty() => Code::TooShort.into(),
        () if inside.iter().all(|reading| reading.is_good.is_none()) => {
            Code::ProbeWithoutData.into()
        }
        () if allowed <= 0.0 => {
            let count = |state| inside.iter().filter(|reading| reading.is_good == state).count();
            Claim::violations(count(Some(false)))
                .without_witnesses((count(None) > 0).then_some(Code::ProbeWithoutData))
                .judge(Code::ProbeFailed)
        }
        // The rest of the drill could have made up for the bad time.
        () if !is_complete && !fits(possibly_bad + times.unknown) => Code::Aborted.into(),
        () if times.bad > times.all.mul_f64(allowed) => Code::ProbeFailed.into(),
        () => Claim::new(Duration::ZERO, Some(possibly_bad.min(length)), budget)
            .unbounded((!fits(possibly_bad + times.unknown)).then_some(Code::ProbeWithoutData))
            .judge(Code::ProbeFailed),
    };
    let mut unobserved = None;
    if evaluation.is_met() && matches!(when, When::All | When::Faulted) {
        let doubt =
            |fault| Some((sampling_doubt(fault, &all, readings, resolution)?.into(), Some(fault)));
        (evaluation, unobserved) =
            record.faults.iter().find_map(doubt).unwrap_or((evaluation, None));
    }
    let figures = inside.iter().flat_map(|reading| reading.samples).filter_map(|s| match s.value {
        SampleValue::Number(figure) => Some((figure, figure)),
        _ => None,
    });
    let range = figures.reduce(|(low, high), (figure, _)| (low.min(figure), high.max(figure)));
    let not_good = (times.bad + times.changing / 2 + times.unknown).as_secs_f64();
    let good = if inside.is_empty() { 0.0 } else { 1.0 - not_good / times.all.as_secs_f64() };
    Share { evaluation, inside, worst, range, good: good.max(0.0), resolution, unobserved }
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
