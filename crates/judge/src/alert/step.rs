//! Measures when an alert fired, arrived or was resolved after a fault.
//!
//! An instance of the alert counts only if it became active after the injection began. If Prometheus did not answer
//! while the alert had time, a missing alert does not fail the check.

use std::collections::HashMap;
use std::time::Duration;

use crate::claim::Claim;
use crate::window::next_injection;
use crate::{Code, Verdict};
use firedrill_record::history::{Change, Detail, FaultSpan, Record, Sample, SampleValue, Time};

/// How long before the limit the last answer of Prometheus may be, which firedrill asks each second.
const TOLERANCE: Duration = Duration::from_secs(2);

/// A required change of the alert.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    Fires,
    Delivered,
    Resolves,
}

pub enum Outcome {
    /// There was no injection or heal from which to measure, or it was not proven.
    NoProvenChange,
    /// The alert was firing before the fault.
    AlreadyFiring,
    /// The alert had become active this long before the fault.
    ActiveBefore(Duration),
    /// The alert did not fire, so there was nothing to resolve.
    NeverFired,
    /// Nothing is known about the alert, for this reason.
    Unknown(String),
    /// It happened after this time, with this resolution.
    After(Duration, Duration),
    /// It did not happen within this time.
    TimedOut(Duration),
}

/// The state of an alert over time, from one source.
pub struct States<'a> {
    samples: Vec<&'a Sample>,
    /// For the start of a sample: when the newest firing instance became active. Earlier releases did not record it.
    active_since: HashMap<Time, Time>,
    is_polled: bool,
}

/// The time in which a step has to happen.
pub struct Window<'a> {
    fault: &'a FaultSpan,
    change: &'a Change,
    limit: Duration,
    /// The next fault, or the end of the observation.
    end: Time,
}

/// The state of the alert in a sample.
fn is_firing(sample: &Sample) -> Option<bool> {
    match sample.value {
        SampleValue::Number(firing) => Some(firing > 0.0),
        _ => None,
    }
}

impl<'a> States<'a> {
    /// `is_polled`: the samples are answers of Prometheus, not notifications.
    pub fn from_record(record: &'a Record, name: &str, is_polled: bool) -> States<'a> {
        let ages = Detail::Age.of(name);
        let ages = record.samples.iter().filter(|sample| sample.probe == ages);
        let active_since = ages.filter_map(|s| Some((s.at, s.returned - s.duration()?))).collect();
        let samples = record.samples.iter().filter(|sample| sample.probe == name).collect();
        States { samples, active_since, is_polled }
    }

    fn between(&self, from: Time, to: Time) -> impl DoubleEndedIterator<Item = &'a Sample> {
        self.samples.iter().copied().filter(move |sample| (from..to).contains(&sample.at))
    }

    fn firing(&self, from: Time, to: Time) -> impl DoubleEndedIterator<Item = &'a Sample> {
        self.between(from, to).filter(|sample| is_firing(sample) == Some(true))
    }

    /// Returns the last sample with a result that was complete before this time.
    fn last_before(&self, time: Time) -> Option<&'a Sample> {
        self.samples.iter().copied().rfind(|s| s.returned < time && is_firing(s).is_some())
    }

    /// Returns how long before `time` the alert of a sample became active. `None`: not before.
    fn lead(&self, sample: &Sample, time: Time) -> Option<Duration> {
        self.active_since.get(&sample.at).filter(|at| **at < time).map(|at| time.since(*at))
    }

    /// Returns why Prometheus did not answer at some time in this interval.
    fn gap(&self, from: Time, to: Time) -> Option<String> {
        let overlapping = self.samples.iter().filter(|s| s.returned >= from && s.at <= to);
        let reason = overlapping.clone().find_map(|sample| match &sample.value {
            SampleValue::Unknown(reason) => Some(reason.clone()),
            _ => None,
        });
        let last = self.samples.last()?.returned;
        reason.or_else(|| (last + TOLERANCE < to).then(|| format!("no answer after {last}")))
    }
}

impl<'a> Window<'a> {
    /// Returns the window of a step. `None`: it has no proven origin.
    pub fn for_step(
        record: &Record,
        fault: &'a FaultSpan,
        step: Step,
        limit: Duration,
    ) -> Option<Self> {
        let change = if step == Step::Resolves { &fault.healed } else { &fault.injected };
        let change = change.as_ref().filter(|change| change.unproven.is_none())?;
        let last = record.samples.iter().map(|sample| sample.returned).max().unwrap_or_default();
        let ended = record.load.and_then(|load| load.ended).unwrap_or(last).max(last);
        let end = next_injection(record, change.effective).unwrap_or(ended).min(ended);
        Some(Window { fault, change, limit, end })
    }

    /// Measures when the alert fired or arrived. `polled`: the answers of Prometheus, which may be the same states.
    pub fn measure_firing(&self, states: &States, polled: &States) -> (Code, Outcome) {
        let (issued, origin) = (self.change.issued, self.change.effective);
        if let Some(unknown) = self.without_samples(states) {
            return unknown;
        }
        if states.last_before(issued).and_then(is_firing) == Some(true) {
            return (Code::AlertAlreadyFiring, Outcome::AlreadyFiring);
        }
        // A notification says when the alert began to fire. Only Prometheus knows since when it was pending.
        let lead = |sample: &Sample| {
            let nearby = polled.firing(issued, sample.returned + TOLERANCE);
            let pending = nearby.map(|answer| polled.lead(answer, issued)).min().flatten();
            states.lead(sample, issued).or(pending.filter(|_| !states.is_polled))
        };
        let found = states.firing(issued, self.end).find(|sample| lead(sample).is_none());
        let result = found.map_or_else(
            || {
                // Without the fault, the alert has no reason to fire.
                let healed = self.fault.healed.as_ref().map_or(self.end, |heal| heal.issued);
                self.missing(states, origin, self.end.min(healed))
            },
            |sample| self.compare(states, sample, origin),
        );
        if result.0 == Code::Ok {
            return result;
        }
        if let Some(lead) = states.firing(issued, self.end).find_map(lead) {
            return (Code::AlertAlreadyFiring, Outcome::ActiveBefore(lead));
        }
        self.inconclusive_if_gap(result, polled, origin)
    }

    /// Measures when the last instance of the alert was resolved.
    pub fn measure_resolution(&self, states: &States, polled: &States) -> (Code, Outcome) {
        let origin = self.change.issued;
        if let Some(unknown) = self.without_samples(states) {
            return unknown;
        }
        let injected = self.fault.injected.as_ref().map_or(origin, |change| change.issued);
        let before = states.last_before(injected).filter(|s| is_firing(s) == Some(true));
        // The alert may be resolved for a moment and fire again, so the last change counts.
        let Some(last) = states.firing(injected, self.end).next_back().or(before) else {
            return (Code::AlertUnknown, Outcome::NeverFired);
        };
        let mut later = states.between(last.at, self.end);
        let result = match later.find(|sample| is_firing(sample) == Some(false)) {
            None => self.missing(states, origin, self.end),
            Some(resolved) => match states.gap(last.at, resolved.at).filter(|_| states.is_polled) {
                // After a restart, Prometheus lists no alert until it has evaluated its rules again.
                Some(reason) => return (Code::AlertUnknown, Outcome::Unknown(reason)),
                None => self.compare(states, resolved, origin),
            },
        };
        match before {
            Some(_) if result.0 != Code::Ok => (Code::AlertAlreadyFiring, Outcome::AlreadyFiring),
            _ => self.inconclusive_if_gap(result, polled, origin),
        }
    }

    /// Returns the result if Prometheus never answered in the window.
    fn without_samples(&self, states: &States) -> Option<(Code, Outcome)> {
        let mut after = states.between(self.change.issued, self.end);
        if !states.is_polled || after.any(|sample| is_firing(sample).is_some()) {
            return None;
        }
        let reason = states.gap(self.change.issued, self.end).unwrap_or("no sample".into());
        Some((Code::AlertUnknown, Outcome::Unknown(reason)))
    }

    fn missing(&self, states: &States, origin: Time, end: Time) -> (Code, Outcome) {
        let waited = end.since(origin);
        // The state may have changed after the last sample.
        let last = states.between(origin, end).next_back().map_or(origin, |sample| sample.at);
        let least = if states.is_polled { last.since(origin) } else { waited };
        let claim = Claim::at_least(least, self.limit, Code::TooShort);
        (claim.judge(Code::AlertMissing), Outcome::TimedOut(waited))
    }

    /// Compares the time of the first sample with the new state with the limit.
    fn compare(&self, states: &States, sample: &Sample, origin: Time) -> (Code, Outcome) {
        let elapsed = sample.returned.since(origin);
        let lower_bound = match states.is_polled {
            true => {
                states.last_before(sample.returned).map_or(Duration::ZERO, |s| s.at.since(origin))
            }
            false => elapsed,
        };
        let code = Claim::new(lower_bound, Some(elapsed), self.limit).judge(Code::AlertTooSlow);
        (code, Outcome::After(elapsed, elapsed.saturating_sub(lower_bound)))
    }

    fn inconclusive_if_gap(
        &self,
        result: (Code, Outcome),
        polled: &States,
        origin: Time,
    ) -> (Code, Outcome) {
        match polled.gap(origin, self.end.min(origin + self.limit)) {
            Some(reason) if result.0.verdict() != Verdict::Pass => {
                (Code::AlertUnknown, Outcome::Unknown(reason))
            }
            _ => result,
        }
    }
}
