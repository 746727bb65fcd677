//! Keeps the samples of the probes during the drill, for guards, the steady state and the end of the observation.

use parking_lot::{Mutex, MutexGuard};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;

use firedrill_judge::spec;
use firedrill_record::history::{Sample, SampleValue, Time, Timing};
use firedrill_text::quantity::Level;

/// A sample that takes longer than this suggests that the previous one is out of date.
const SLOW: Duration = Duration::from_secs(1);

/// The drill does not wait for a longer lag. Such a query compares with the past, or describes a budget of errors.
const LAG_MAX: Duration = Duration::from_secs(15 * 60);

/// Whether a sample is good depends on the limits, so all samples of the drill are kept: a few bytes each.
#[derive(Debug, Default)]
pub(super) struct Samples(Mutex<BTreeMap<String, Series>>);

/// The samples of a probe.
#[derive(Debug, Default)]
pub(super) struct Series {
    /// The start of each sample, and its values.
    pub readings: Vec<(Time, Vec<SampleValue>)>,
    pub timing: Timing,
    /// The start of the sample that is being taken.
    pub started_at: Option<Time>,
    /// Asks for a sample before its time.
    pub request: Arc<Notify>,
}

impl Series {
    /// Returns the samples, each with the value that decides about the limits.
    pub fn worst<'a>(
        &'a self,
        limits: &'a spec::Probe,
    ) -> impl DoubleEndedIterator<Item = (Time, &'a SampleValue)> + Clone {
        self.readings.iter().filter_map(|(at, values)| Some((*at, limits.worst(values)?)))
    }

    /// Whether it has a sample that began at this time or later.
    pub fn has_sample(&self, since: Time) -> bool {
        self.readings.last().is_some_and(|(at, _)| *at >= since)
    }

    /// Returns how long the drill waits until samples show only the time after a change.
    pub fn lag(&self) -> Duration {
        Some(self.timing.lag).filter(|lag| *lag <= LAG_MAX).unwrap_or_default()
    }

    /// Returns why the probe does not meet its limits now. `None`: it does.
    pub fn missed(&self, limits: &spec::Probe, now: Time) -> Option<String> {
        let name = &limits.name;
        match self.worst(limits).next_back() {
            None => Some(format!("probe {name} has no sample yet")),
            Some((_, value)) if limits.is_good(value) != Some(true) => {
                Some(format!("probe {name}: {}", describe(limits, value)))
            }
            Some(_) if self.started_at.is_some_and(|at| now.since(at) > SLOW) => {
                Some(format!("probe {name} does not answer"))
            }
            Some(_) => None,
        }
    }
}

impl Samples {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Series>> {
        self.0.lock()
    }

    /// Reads or changes the samples of a probe.
    pub fn with<T>(&self, probe: &str, access: impl FnOnce(&mut Series) -> T) -> T {
        access(self.lock().entry(probe.into()).or_default())
    }

    /// Lets each probe take a sample now, so that even a short fault has one.
    pub fn request_all(&self) {
        self.lock().values().for_each(|series| series.request.notify_one());
    }

    /// Returns the latest sample of each probe; of several series, the highest.
    pub fn latest(&self) -> Vec<(String, SampleValue)> {
        let all = self.lock();
        let probes = all.iter().filter(|(name, _)| !Sample::is_diagnosis(name));
        let last =
            probes.filter_map(|(name, series)| Some((name, series.readings.last()?.1.last()?)));
        last.map(|(name, value)| (name.clone(), value.clone())).collect()
    }
}

/// Describes a value in the unit of the limits.
pub(super) fn describe(limits: &spec::Probe, value: &SampleValue) -> String {
    match (value, limits.at_most.or(limits.at_least)) {
        (SampleValue::Number(figure), Some(limit)) => limit.show(*figure),
        (SampleValue::Number(figure), None) => {
            format!("the number {} has no limit", Level::Number(0.0).show(*figure))
        }
        (SampleValue::Holds, _) => "it has no figure to compare".into(),
        (SampleValue::Fails(why) | SampleValue::Unknown(why), _) => why.clone(),
    }
}
