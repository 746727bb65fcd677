//! The facts that a record stores as samples: the lag of a probe (`lag of errors`), the age of an alert, the planned
//! rate, firedrill's own delays, the operations of new users, and the faults that keep pods down.
//!
//! The types of a record cannot get new fields, because programs build them, and those programs and `exec` checks need
//! these facts to judge a record. Only this module tells them from the samples of probes; other code gets typed values.

use std::time::Duration;

use super::{RateCurve, Record, Sample, SampleValue, Time};

/// The name of the sample that marks when the load would have ended. After it, the drill continued only to observe its
/// probes, so figures of the load, such as availability, exclude that time.
pub const END_OF_PLAN: &str = "end of the plan";
/// The name of the samples whose value is the position of a fault that keeps its pods down.
const KEPT_DOWN: &str = "pods kept down by fault";
/// The name of the samples whose value is the position of a fault that fills the memory of its nodes.
const FILLED_MEMORY: &str = "memory filled by fault";

/// The name of the samples whose value is the position of a fault that people have repaired.
const REPAIRED: &str = "repair by the team of fault";

/// The name of the samples whose value is the ID of an operation of a new user.
const NEW_USER: &str = "operation of a new user";
/// The name of the sample that says that the load has continued after the end of the plan to show further outages.
const WATCH: &str = "watch for further outages";

/// A fact about a probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Detail {
    /// [`Timing::lag`], in seconds.
    Lag,
    /// [`Timing::min_lag`], in seconds.
    MinLag,
    /// [`Timing::refresh`], in seconds.
    Refresh,
    /// For how many seconds the newest firing instance of an alert has been active. Has the times of the sample that
    /// it belongs to.
    Age,
    /// What Prometheus and Alertmanager report about an alert, as the reason of a failed condition.
    Diagnosis,
    /// For how many seconds a guard had no result of its probe.
    Unguarded,
    /// For how many seconds the runner stalled while a sample was due, or the length of a failed sample that it
    /// discarded because of a stall.
    Stall,
}

impl Detail {
    fn prefix(self) -> &'static str {
        match self {
            Detail::Lag => "lag of ",
            Detail::MinLag => "minimum lag of ",
            Detail::Refresh => "refresh interval of ",
            Detail::Age => "age of ",
            Detail::Diagnosis => "diagnosis of ",
            Detail::Unguarded => "time without a result for the guard of ",
            Detail::Stall => "stall of ",
        }
    }

    /// Returns the name of the samples with this fact about a probe.
    pub fn of(self, probe: &str) -> String {
        format!("{}{probe}", self.prefix())
    }

    /// Returns the probe that samples of this name describe. `None`: they are not of this kind.
    pub fn probe(self, name: &str) -> Option<&str> {
        name.strip_prefix(self.prefix())
    }

    /// Creates a sample with a duration.
    pub fn sample(self, probe: &str, at: Time, duration: Duration) -> Sample {
        let value = SampleValue::Number(duration.as_secs_f64());
        Sample { probe: self.of(probe), at, returned: at, value }
    }
}

/// How the samples of a probe follow the system. The default describes a probe that shows the present.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Timing {
    /// The maximum time after a change until samples show only the new state.
    pub lag: Duration,
    /// The minimum of that time. Equals `lag` if the scenario states it; otherwise it is the time over which each
    /// sample averages.
    pub min_lag: Duration,
    /// The interval in which the probe's source measures, such as Prometheus' scrape interval. Zero if unknown.
    pub refresh: Duration,
}

impl Timing {
    /// Creates a timing; see the fields.
    pub fn new(lag: Duration, min_lag: Duration, refresh: Duration) -> Timing {
        Timing { lag, min_lag: min_lag.min(lag), refresh }
    }

    /// Returns the timing of a probe. Later samples replace earlier ones.
    pub fn of(record: &Record, probe: &str) -> Timing {
        let read = |detail: Detail| {
            let name = detail.of(probe);
            let last = record.samples.iter().rfind(|sample| sample.probe == name);
            last.and_then(Sample::duration).unwrap_or_default()
        };
        Timing::new(read(Detail::Lag), read(Detail::MinLag), read(Detail::Refresh))
    }

    /// Returns the samples that record this timing.
    pub fn samples(&self, probe: &str, at: Time) -> [Sample; 3] {
        [(Detail::Lag, self.lag), (Detail::MinLag, self.min_lag), (Detail::Refresh, self.refresh)]
            .map(|(detail, duration)| detail.sample(probe, at, duration))
    }

    /// Whether the lag is known exactly.
    #[doc(hidden)]
    pub fn is_exact(&self) -> bool {
        self.min_lag == self.lag
    }

    /// Returns the longest outage that can stay unnoticed if samples are `gap` apart.
    #[doc(hidden)]
    pub fn resolution(&self, gap: Duration) -> Duration {
        let averaged = if self.is_exact() { Duration::ZERO } else { self.min_lag };
        gap.max(self.refresh).saturating_sub(averaged)
    }
}

impl Sample {
    /// Creates the sample for [`Record::keeps_pods_down`].
    #[doc(hidden)]
    pub fn of_pods_kept_down(fault: u32, at: Time) -> Sample {
        Sample {
            probe: KEPT_DOWN.into(),
            at,
            returned: at,
            value: SampleValue::Number(fault.into()),
        }
    }

    /// Creates the sample for [`Record::fills_memory`].
    #[doc(hidden)]
    pub fn of_filled_memory(fault: u32, at: Time) -> Sample {
        let value = SampleValue::Number(fault.into());
        Sample { probe: FILLED_MEMORY.into(), at, returned: at, value }
    }

    /// Creates the sample for [`Record::was_repaired`].
    #[doc(hidden)]
    pub fn of_repair(fault: u32, at: Time) -> Sample {
        let value = SampleValue::Number(fault.into());
        Sample { probe: REPAIRED.into(), at, returned: at, value }
    }

    /// Creates a sample for [`Record::operations_of_new_users`].
    #[doc(hidden)]
    pub fn of_new_user(operation: u64, at: Time) -> Sample {
        let value = SampleValue::Number(operation as f64);
        Sample { probe: NEW_USER.into(), at, returned: at, value }
    }

    /// Creates the sample for [`Record::has_watched_for_outages`].
    #[doc(hidden)]
    pub fn of_watch_for_outages(at: Time) -> Sample {
        Sample { probe: WATCH.into(), at, returned: at, value: SampleValue::Holds }
    }

    /// Reads the value as seconds.
    #[doc(hidden)]
    pub fn duration(&self) -> Option<Duration> {
        let SampleValue::Number(seconds) = self.value else { return None };
        // The limit keeps sums of these durations from overflowing.
        Duration::try_from_secs_f64(seconds.clamp(0.0, 1e12)).ok()
    }
}

/// The part of firedrill that has delayed operations.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum DelaySource {
    /// The runner could not keep up with the load.
    Runner,
    /// The program of an `exec` client, a generator or a relay pod was slow or did not run.
    Client,
}

/// A time in which firedrill itself was slow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Delay {
    /// Its start.
    pub from: Time,
    /// Its end.
    pub to: Time,
    /// How much it may have added to each operation.
    pub length: Duration,
}

impl DelaySource {
    fn name(self) -> &'static str {
        if self == DelaySource::Runner { Sample::SATURATION } else { Sample::CLIENT_DELAY }
    }

    /// Creates the sample that records a [`Delay`].
    pub fn sample(self, from: Time, to: Time, length: Duration) -> Sample {
        let value = SampleValue::Number(length.as_secs_f64());
        Sample { probe: self.name().into(), at: from, returned: to, value }
    }
}

impl Record {
    /// Returns the planned rate over time, with all surges. `None`: it is constant.
    pub fn planned_rate(&self) -> Option<RateCurve> {
        RateCurve::from_samples(&self.samples)
    }

    /// Returns the highest rate of the scenario's curve, without surges. `None`: the rate is constant.
    pub fn planned_peak(&self) -> Option<f64> {
        self.numbers(RateCurve::CORNER).map(|(_, rate)| rate).reduce(f64::max)
    }

    /// Returns the times in which this part of firedrill was slow, in order.
    pub fn delays(&self, by: DelaySource) -> impl Iterator<Item = Delay> {
        self.numbers(by.name()).filter_map(|(sample, seconds)| {
            let length = Duration::try_from_secs_f64(seconds).ok()?;
            Some(Delay { from: sample.at, to: sample.returned, length })
        })
    }

    /// Returns the samples of the scenario's probes and alerts.
    pub fn probe_samples(&self) -> impl Iterator<Item = &Sample> + Clone {
        use Detail::{Age, Diagnosis, Lag, MinLag, Refresh, Stall, Unguarded};
        let details = [Lag, MinLag, Refresh, Age, Diagnosis, Unguarded, Stall];
        let delays = [Sample::SATURATION, Sample::CLIENT_DELAY];
        let rates = [RateCurve::CORNER, RateCurve::FACTOR];
        let marks = [END_OF_PLAN, FILLED_MEMORY, KEPT_DOWN, NEW_USER, REPAIRED, WATCH];
        self.samples.iter().filter(move |Sample { probe, .. }| {
            delays.iter().chain(&rates).chain(&marks).all(|name| name != probe)
                && details.iter().all(|detail| detail.probe(probe).is_none())
        })
    }

    fn numbers(&self, name: &'static str) -> impl Iterator<Item = (&Sample, f64)> {
        self.samples.iter().filter_map(move |sample| match sample.value {
            SampleValue::Number(value) if sample.probe == name => Some((sample, value)),
            _ => None,
        })
    }

    /// Whether the fault at this position in the plan has kept its pods down, so that no controller replaced them at
    /// once.
    pub fn keeps_pods_down(&self, fault: u32) -> bool {
        self.numbers(KEPT_DOWN).any(|(_, position)| position == f64::from(fault))
    }

    /// Whether the fault at this position in the plan has `oom: true`. Runs up to 0.1.4 do not show that.
    pub fn fills_memory(&self, fault: u32) -> bool {
        self.numbers(FILLED_MEMORY).any(|(_, position)| position == f64::from(fault))
    }

    /// Whether people have ended the fault at this position in the plan, as `repair: team` allows.
    pub fn was_repaired(&self, fault: u32) -> bool {
        self.numbers(REPAIRED).any(|(_, position)| position == f64::from(fault))
    }

    /// Returns the IDs of the operations that opened a connection of their own, with a full handshake.
    pub fn operations_of_new_users(&self) -> impl Iterator<Item = u64> {
        self.numbers(NEW_USER).map(|(_, id)| id as u64)
    }

    /// Whether the check `recovery` also judges the load after the [end of the plan](Record::end_of_plan).
    pub fn has_watched_for_outages(&self) -> bool {
        self.samples.iter().any(|sample| sample.probe == WATCH)
    }

    /// Returns when the load would have ended, if the drill continued to observe its probes.
    pub fn end_of_plan(&self) -> Option<Time> {
        self.samples.iter().find(|sample| sample.probe == END_OF_PLAN).map(|sample| sample.at)
    }
}
