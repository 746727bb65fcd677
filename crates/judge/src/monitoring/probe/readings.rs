//! The samples of a probe, compared with its limits. Samples with the same start are the series of one query, and form
//! one reading.

use std::time::Duration;

use crate::spec;
use crate::times::intervals::Intervals;
use crate::times::window::first_injection;
use firedrill_record::history::{Detail, Record, Sample, SampleValue, Time, Timing};

/// A resolution that is fine enough for any fault and limit. It allows for the default interval on a busy machine.
pub const FINE_RESOLUTION: Duration = Duration::from_secs(2);

/// The result of a probe at one time.
#[derive(Debug, Clone, Copy)]
pub struct Reading<'a> {
    pub at: Time,
    pub returned: Time,
    /// `None`: there is no result to compare.
    pub is_good: Option<bool>,
    /// The value that decides.
    pub value: &'a SampleValue,
    /// The values of all series.
    pub samples: &'a [&'a Sample],
}

/// All readings of a probe.
pub struct Readings<'a> {
    spec: &'a spec::Probe,
    samples: Vec<&'a Sample>,
    pub timing: Timing,
    /// The times in which the runner stood still although a sample was due, unless the next sample covers them.
    pub stalls: Intervals,
    /// When the observation began to count.
    pub started_at: Time,
    /// When it ended.
    pub ended_at: Time,
}

/// The stalls of the runner that are too long for the next sample of a probe to cover them.
fn uncovered_stalls(spec: &spec::Probe, record: &Record, timing: Timing) -> Intervals {
    let covered = timing.refresh.max(timing.min_lag);
    let mut stalls = vec![];
    for stall in record.details(&spec.name, Detail::Stall) {
        if stall.length > covered {
            stalls.push(stall.at..stall.at + stall.length);
        }
    }
    stalls.into_iter().collect()
}

impl<'a> Readings<'a> {
    /// Collects the samples of a probe, without the empty ones from before it was ready.
    pub fn from_record(spec: &'a spec::Probe, record: &'a Record) -> Readings<'a> {
        let mut samples: Vec<_> = record.samples.iter().filter(|s| s.probe == spec.name).collect();
        let first = samples.first().map_or(Time::ZERO, |sample| sample.at);
        let last = samples.last().map_or(Time::ZERO, |sample| sample.returned);
        let mut started_at = record.load.map_or(first, |load| load.began);
        let ended_at = record.load.and_then(|load| load.ended).unwrap_or(last).max(last);

        // A new query has no result until its metrics exist, which says nothing about the system. After the first
        // injection, a fault may be the reason.
        let is_empty = |sample: &Sample| matches!(sample.value, SampleValue::Unknown(_));
        let mut ready_at = record.steady.map_or(Time::ZERO, |steady| steady.from);
        if let Some(first_result) = samples.iter().find(|sample| !is_empty(sample))
            && first_injection(record).is_none_or(|injected_at| first_result.at < injected_at)
        {
            ready_at = ready_at.max(first_result.at);
            if first_result.at > first {
                started_at = started_at.max(first_result.at);
            }
        }
        samples.retain(|sample| sample.at >= ready_at || !is_empty(sample));

        let timing = record.timing(&spec.name);
        let stalls = uncovered_stalls(spec, record, timing);
        Readings { spec, samples, timing, stalls, started_at, ended_at }
    }

    /// Returns the readings in order of time.
    pub fn all(&self) -> Vec<Reading<'_>> {
        let readings = self.samples.chunk_by(|a, b| a.at == b.at).filter_map(|samples| {
            let value = self.spec.worst(samples.iter().map(|sample| &sample.value))?;
            let at = samples[0].at;
            let returned = samples[0].returned;
            Some(Reading { at, returned, is_good: self.spec.is_good(value), value, samples })
        });
        readings.collect()
    }

    /// Whether the probe returns numbers, and the check has nothing to compare them with.
    pub fn lacks_limit(&self, spec: &spec::Probe) -> bool {
        self.samples.iter().any(|sample| spec.lacks_limit(&sample.value))
    }
}

impl spec::Probe {
    /// Returns the value that decides whether several series meet the limits: the one that is farthest beyond them,
    /// or else one without a result.
    pub fn worst<'a>(
        &self,
        values: impl IntoIterator<Item = &'a SampleValue>,
    ) -> Option<&'a SampleValue> {
        values.into_iter().max_by(|a, b| self.excess(a).total_cmp(&self.excess(b)))
    }

    /// Whether the value is a number, and there is no limit to compare it with.
    pub fn lacks_limit(&self, value: &SampleValue) -> bool {
        matches!(value, SampleValue::Number(_)) && self.at_most.or(self.at_least).is_none()
    }

    /// How far a value is beyond the limits: negative if it is good, and zero if it has no result.
    pub(super) fn excess(&self, value: &SampleValue) -> f64 {
        match (self.is_good(value), value) {
            (Some(true), _) => -1.0,
            (None, _) => 0.0,
            (Some(false), SampleValue::Number(figure)) => {
                let above = self.at_most.map_or(0.0, |limit| figure - limit.value());
                above.max(self.at_least.map_or(0.0, |limit| limit.value() - figure))
            }
            (Some(false), _) => f64::INFINITY,
        }
    }
}
