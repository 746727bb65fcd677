//! Measures when an alert fired, arrived or was resolved after a fault.
//!
//! An instance of the alert counts only if it became active after the injection began. If Prometheus did not answer
//! while the alert had time, a missing alert does not fail the check.

use std::collections::HashMap;
use std::time::Duration;

use crate::Code;
use crate::claims::claim::Evaluation;
use crate::claims::return_time::{Period, Seen};
use crate::spec::Since;
use crate::times::window;
use firedrill_record::history::{
    Detail, FaultSpan, LoadClock, NodeEventKind, Record, Sample, SampleValue, Time,
};
use firedrill_record::inventory::NodeId;

/// How long before the limit the last answer of Prometheus may be, which firedrill asks each second. So one answer may
/// be missing.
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

/// An alert that was not seen to fire until the heal of its fault.
pub struct EarlyEnd<'a> {
    pub fault: &'a FaultSpan,
    /// When it was first seen not to fire.
    pub at: Time,
    /// The time from then until the heal.
    pub lead: Duration,
    /// Why its state is unknown. `None`: it was resolved.
    pub doubt: Option<String>,
}

/// The state of an alert over time, from one source.
pub struct States<'a> {
    samples: Vec<&'a Sample>,
    /// For the start of a sample: when the newest firing instance became active. Earlier releases did not record it.
    active_since: HashMap<Time, Time>,
    is_polled: bool,
    clock: LoadClock,
}

/// The time in which a step has to happen.
struct Window<'a> {
    fault: &'a FaultSpan,
    /// The start of the fault's injection.
    injected: Time,
    origin: Time,
    limit: Duration,
    /// The next fault, or the end of the observation.
    end: Time,
    states: &'a States<'a>,
    /// The answers of Prometheus, which may be the same states.
    polled: &'a States<'a>,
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
        let ages = record.details(name, Detail::Age);
        let active_since = ages.map(|age| (age.at, age.returned - age.length)).collect();
        let samples = record.samples.iter().filter(|sample| sample.probe == name).collect();
        States { samples, active_since, is_polled, clock: record.clock() }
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

    /// Returns when the alert stopped firing although its fault went on.
    pub fn early_end<'r>(
        &self,
        record: &Record,
        window: window::Window<'r>,
    ) -> Option<EarlyEnd<'r>> {
        let fault = window.fault;
        let injected = window.injected.issued;
        let healed = fault.healed.as_ref()?.issued;
        let fired = self.firing(injected, window.end()).next()?.at;
        let mut during = self.between(fired, healed).filter(|sample| sample.returned < healed);
        let first_not_firing = during.find(|sample| is_firing(sample) != Some(true))?;
        let stopped_at = first_not_firing.returned;

        // The alert may rightly end once the nodes are back. A pod's replacement can have another name.
        let is_replaced =
            record.header.layout().is_orchestrated(&fault.nodes) && window.ends_by_itself();
        let has_restarted = |node: &NodeId| {
            record.nodes.iter().any(|event| {
                event.kind == NodeEventKind::Started
                    && event.node == *node
                    && (injected..=stopped_at).contains(&event.at)
            })
        };
        let are_all_back = !fault.nodes.is_empty() && fault.nodes.iter().all(has_restarted);
        if is_replaced || are_all_back {
            return None;
        }
        let doubt = match is_firing(first_not_firing) {
            None => self.gap(first_not_firing.at, stopped_at),
            Some(_) => None,
        };
        Some(EarlyEnd { fault, at: stopped_at, lead: healed.since(stopped_at), doubt })
    }

    /// Returns why Prometheus did not answer at some time in this interval.
    fn gap(&self, from: Time, to: Time) -> Option<String> {
        let overlapping = self.samples.iter().filter(|s| s.returned >= from && s.at <= to);
        let reason = overlapping.clone().find_map(|sample| match &sample.value {
            SampleValue::Unknown(reason) => Some(reason.clone()),
            _ => None,
        });
        let last = self.samples.last()?.returned;
        reason.or_else(|| {
            (last + TOLERANCE < to)
                .then(|| format!("no answer after {last}", last = self.clock.at(last)))
        })
    }
}

/// Measures a step after a fault.
pub fn measure(
    record: &Record,
    fault: &FaultSpan,
    (step, limit): (Step, Duration),
    [states, polled]: [&States; 2],
) -> (Evaluation, Outcome) {
    let last = record.samples.iter().map(|sample| sample.returned).max().unwrap_or_default();
    let until = record.load.and_then(|load| load.ended).unwrap_or(last).max(last);
    let period = match step {
        Step::Resolves => Period::after(record, fault, Since::Heal, until),
        _ => {
            Period::after(record, fault, Since::Injection, until).map(Period::without_later_faults)
        }
    };
    let (Ok(period), Some(injected)) = (period, &fault.injected) else {
        return (Code::FaultNotProven.into(), Outcome::NoProvenChange);
    };
    let time = period.time_until_back(limit, |origin, end| {
        let window =
            Window { fault, injected: injected.issued, origin, limit, end, states, polled };
        if step == Step::Resolves { window.resolution() } else { window.firing() }
    });
    let outcome = match time.detail {
        Outcome::After(most, _) => Outcome::After(most, most.saturating_sub(time.least)),
        other => other,
    };
    (time.claim.judge(time.most.map_or(Code::AlertMissing, |_| Code::AlertTooSlow)), outcome)
}

impl Window<'_> {
    /// When the alert fired or arrived.
    fn firing(&self) -> Seen<Outcome> {
        let Window { injected, states, polled, .. } = *self;
        if let Some(unknown) = self.without_samples(injected) {
            return unknown;
        }
        if states.last_before(injected).and_then(is_firing) == Some(true) {
            return Seen::nothing(Code::AlertAlreadyFiring, Outcome::AlreadyFiring);
        }
        // A notification says when the alert began to fire. Only Prometheus knows since when it was pending.
        let lead = |sample: &Sample| {
            if states.is_polled {
                return states.lead(sample, injected);
            }
            let nearby = polled.firing(injected, sample.returned + TOLERANCE);
            let pending = nearby.map(|answer| polled.lead(answer, injected)).min().flatten();
            states.lead(sample, injected).or(pending)
        };
        let found = states.firing(injected, self.end).find(|sample| lead(sample).is_none());
        // Without the fault, the alert has no reason to fire.
        let healed = self.fault.healed.as_ref().map_or(self.end, |heal| heal.issued);
        let early = states.firing(injected, self.end).find_map(lead).map(Outcome::ActiveBefore);
        self.change(found, self.end.min(healed), early)
    }

    /// When the last instance of the alert was resolved.
    fn resolution(&self) -> Seen<Outcome> {
        let Window { injected, states, .. } = *self;
        if let Some(unknown) = self.without_samples(self.origin) {
            return unknown;
        }
        let before = states.last_before(injected).filter(|s| is_firing(s) == Some(true));
        // The alert may be resolved for a moment and fire again, so the last change counts.
        let Some(last) = states.firing(injected, self.end).next_back().or(before) else {
            return Seen::nothing(Code::AlertUnknown, Outcome::NeverFired);
        };
        let resolved = states.between(last.at, self.end).find(|s| is_firing(s) == Some(false));
        // After a restart, Prometheus lists no alert until it has evaluated its rules again.
        if states.is_polled
            && let Some(resolved) = resolved
            && let Some(reason) = states.gap(last.at, resolved.at)
        {
            return Seen::nothing(Code::AlertUnknown, Outcome::Unknown(reason));
        }
        self.change(resolved, self.end, before.map(|_| Outcome::AlreadyFiring))
    }

    /// Returns the result if Prometheus never answered since this time.
    fn without_samples(&self, from: Time) -> Option<Seen<Outcome>> {
        let mut after = self.states.between(from, self.end);
        if !self.states.is_polled || after.any(|sample| is_firing(sample).is_some()) {
            return None;
        }
        let reason = self.states.gap(from, self.end).unwrap_or("no sample".into());
        Some(Seen::nothing(Code::AlertUnknown, Outcome::Unknown(reason)))
    }

    /// `found`: the first sample with the new state. Without one, the alert had time until `end`. `early`: how the
    /// alert was active before the fault, which excuses a late change.
    fn change(&self, found: Option<&Sample>, end: Time, early: Option<Outcome>) -> Seen<Outcome> {
        let origin = self.origin;
        let states = self.states;
        let deadline = self.origin + self.limit;
        if found.is_none_or(|sample| sample.returned > deadline) {
            if let Some(early) = early {
                return Seen::nothing(Code::AlertAlreadyFiring, early);
            } else if let Some(reason) = self.polled.gap(origin, self.end.min(deadline)) {
                return Seen::nothing(Code::AlertUnknown, Outcome::Unknown(reason));
            }
        }
        // A polled state may have changed right after the previous sample.
        let unchanged_until = |previous: Option<&Sample>, at| {
            if states.is_polled { previous.map_or(origin, |sample| sample.at) } else { at }
        };
        match found.map(|sample| sample.returned) {
            Some(at) => {
                let outcome = Outcome::After(at.since(origin), Duration::ZERO);
                Seen::back(unchanged_until(states.last_before(at), at), at, outcome)
            }
            None => {
                let until = unchanged_until(states.between(origin, end).next_back(), end);
                Seen::not_back(until, Code::TooShort, Outcome::TimedOut(end.since(origin)))
            }
        }
    }
}
