//! Small facts about the load, the faults and the probes, as a drill reports them.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::Time;

/// A fact of a drill. Each is a field of [`Record`](super::Record), which describes it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Fact {
    /// See [`end_of_plan`](super::Record::end_of_plan).
    EndOfPlan(Time),
    /// See [`outage_watch`](super::Record::outage_watch).
    OutageWatch(Time),
    /// See [`rate_corners`](super::Record::rate_corners).
    RateCorner(Time, f64),
    /// See [`rate_factors`](super::Record::rate_factors).
    RateFactor(Time, f64),
    /// See [`delays`](super::Record::delays).
    Delay(Delay),
    /// See [`new_users`](super::Record::new_users).
    NewUser(u64, Time),
    /// See [`fault_marks`](super::Record::fault_marks).
    Fault(u32, FaultMark, Time),
    /// See [`probe_details`](super::Record::probe_details).
    Probe(ProbeDetail),
}

/// A property of a fault that its span does not have.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum FaultMark {
    /// It has kept its pods down, so that no controller replaced them at once.
    KeepsPodsDown,
    /// It has `oom: true`.
    FillsMemory,
    /// People have ended it, as `repair: team` allows.
    Repaired,
}

/// A length of time that describes a probe, or one of its samples.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProbeDetail {
    /// The name of the probe.
    pub probe: String,
    /// The meaning of the length.
    pub kind: Detail,
    /// The start of the sample, or when the detail was found.
    pub at: Time,
    /// The end of the sample, or the same as `at`.
    pub returned: Time,
    /// The length.
    pub length: Duration,
}

/// The kinds of [`ProbeDetail`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Detail {
    /// [`Timing::lag`].
    Lag,
    /// [`Timing::min_lag`].
    MinLag,
    /// [`Timing::refresh`].
    Refresh,
    /// How long the newest firing instance of an alert has been active.
    Age,
    /// How long a guard had no result of its probe.
    Unguarded,
    /// How long the runner stalled while a sample was due, or the length of a failed sample that it discarded because
    /// of a stall.
    Stall,
}

impl Detail {
    /// Creates the fact of a probe at one instant.
    pub fn fact(self, probe: &str, at: Time, length: Duration) -> Fact {
        self.fact_of_sample(probe, at, at, length)
    }

    /// Creates the fact about the sample with these times.
    pub fn fact_of_sample(self, probe: &str, at: Time, returned: Time, length: Duration) -> Fact {
        Fact::Probe(ProbeDetail { probe: probe.into(), kind: self, at, returned, length })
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

    /// Returns the facts that record this timing.
    pub fn facts(&self, probe: &str, at: Time) -> [Fact; 3] {
        [(Detail::Lag, self.lag), (Detail::MinLag, self.min_lag), (Detail::Refresh, self.refresh)]
            .map(|(kind, length)| kind.fact(probe, at, length))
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

/// The cause of a delay for which the system is not to blame.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum DelaySource {
    /// The runner could not keep up with the load.
    Runner,
    /// The program of an `exec` client, a generator or a relay pod was slow or did not run.
    Client,
    /// Other programs on the runner's machine kept a node from running.
    OtherPrograms,
}

impl DelaySource {
    /// Creates the fact of a [`Delay`].
    pub fn fact(self, from: Time, to: Time, length: Duration) -> Fact {
        Fact::Delay(Delay { source: self, from, to, length })
    }
}

/// A time in which firedrill itself was slow, or its machine was.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Delay {
    /// The part that was slow.
    pub source: DelaySource,
    /// Its start.
    pub from: Time,
    /// Its end.
    pub to: Time,
    /// How much it may have added to each operation.
    pub length: Duration,
}
