//! Samples the probes during the load, records the samples, and answers guards and the steady state.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::future::join_all;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

use crate::check::spec;
use crate::history::file::Writer;
use crate::history::{Sample, SampleValue, Time};
use crate::probe::Probe;
#[cfg(feature = "http")]
use crate::probe::{alerts::Selector, receiver};
use crate::runtime;
use crate::workload::Clock;

/// A probe with its schedule.
#[derive(Debug, Clone)]
pub struct Probing {
    /// The probe's name.
    pub name: String,
    /// The time between the starts of two samples. A sample that takes longer delays the next one.
    pub every: Duration,
    /// The probe.
    pub probe: Arc<dyn Probe>,
}

/// Notifications to wait for, with the names of their samples.
#[cfg(feature = "http")]
#[derive(Debug, Clone)]
pub struct Receiver {
    /// The address to listen on, as HOST:PORT.
    pub address: String,
    /// The alerts, each with the name of its samples.
    pub alerts: Vec<(String, Selector)>,
}

#[cfg(feature = "http")]
impl Receiver {
    /// Records the notifications until `end`.
    pub(super) async fn start(
        &self,
        writer: &Arc<Writer>,
        clock: Clock,
        end: &CancellationToken,
    ) -> Result<(), String> {
        let (sender, mut notified) = tokio::sync::mpsc::unbounded_channel();
        receiver::listen(&self.address, sender).await?;
        let (alerts, writer, end) = (self.alerts.clone(), writer.clone(), end.clone());
        runtime::spawn(async move {
            loop {
                let alert = tokio::select! {
                    biased;
                    () = end.cancelled() => return,
                    Some(alert) = notified.recv() => alert,
                };
                let at = clock.now();
                for (name, selector) in &alerts {
                    let Some(firing) = alert.is_firing(selector) else { continue };
                    let value = SampleValue::Number(f64::from(u8::from(firing)));
                    writer.sample(&Sample { probe: name.clone(), at, returned: at, value });
                }
            }
        });
        Ok(())
    }
}

/// Aborts the drill if a probe is beyond its limits for too long.
#[derive(Debug, Clone)]
pub struct ProbeGuard {
    /// The probe and its limits.
    pub limits: spec::Probe,
    /// How long it may be beyond them.
    pub length: Duration,
}

/// The samples since each probe's value last changed between good and bad would depend on the limits, so all samples of
/// the drill are kept: a few bytes each.
#[derive(Debug, Default)]
pub(super) struct Samples(Mutex<BTreeMap<String, Vec<(Time, SampleValue)>>>);

impl Samples {
    fn add(&self, sample: Sample) {
        let mut all = self.0.lock().unwrap_or_else(|p| p.into_inner());
        all.entry(sample.probe).or_default().push((sample.at, sample.value));
    }

    /// Returns the first bad sample since the last good one. Samples without a result do not count.
    fn bad_since(&self, limits: &spec::Probe) -> Option<(Time, SampleValue)> {
        let all = self.0.lock().unwrap_or_else(|p| p.into_inner());
        let mut first = None;
        for (at, value) in all.get(&limits.name)?.iter().rev() {
            match limits.is_good(value) {
                Some(true) => break,
                Some(false) => first = Some((*at, value.clone())),
                None => {}
            }
        }
        first
    }

    /// Returns the latest sample of each probe.
    pub(super) fn latest(&self) -> Vec<(String, SampleValue)> {
        let all = self.0.lock().unwrap_or_else(|p| p.into_inner());
        let last = all.iter().filter_map(|(name, samples)| Some((name, samples.last()?)));
        last.map(|(name, (_, value))| (name.clone(), value.clone())).collect()
    }

    /// Returns why a probe does not meet its limits now. `None`: it does.
    pub(super) fn missed(&self, limits: &spec::Probe) -> Option<String> {
        let all = self.0.lock().unwrap_or_else(|p| p.into_inner());
        let name = &limits.name;
        let Some((_, value)) = all.get(name).and_then(|samples| samples.last()) else {
            return Some(format!("probe {name} has no sample yet"));
        };
        let is_good = limits.is_good(value) == Some(true);
        (!is_good).then(|| format!("probe {name}: {}", words(value)))
    }

    /// Describes the first guard that trips, if any.
    pub(super) fn tripped(&self, guards: &[ProbeGuard], now: Time) -> Option<String> {
        guards.iter().find_map(|guard| {
            let (since, value) = self.bad_since(&guard.limits)?;
            let (name, length) = (&guard.limits.name, humantime::format_duration(guard.length));
            (now.since(since) >= guard.length).then(|| {
                format!("guard: probe {name} was beyond its limits for {length}: {}", words(&value))
            })
        })
    }
}

fn words(value: &SampleValue) -> String {
    match value {
        SampleValue::Number(figure) => figure.to_string(),
        SampleValue::Holds => "it has no figure to compare".into(),
        SampleValue::Fails(why) | SampleValue::Unknown(why) => why.clone(),
    }
}

/// Takes one sample of each probe, to find those that can never have a result.
pub(super) async fn try_all(probes: &[Probing]) -> Result<(), String> {
    let tried = join_all(probes.iter().map(|own| async {
        own.probe.sample().await.map_err(|why| format!("probe {}: {why}", own.name))
    }));
    tried.await.into_iter().try_for_each(|tried| tried.map(drop))
}

/// Samples all probes until `end`.
pub(super) fn start(
    probes: &[Probing],
    samples: &Arc<Samples>,
    writer: &Arc<Writer>,
    clock: Clock,
    end: &CancellationToken,
) {
    for Probing { name, every, probe } in probes.iter().cloned() {
        let (samples, writer, end) = (samples.clone(), writer.clone(), end.clone());
        runtime::spawn(async move {
            let mut tick = tokio::time::interval(every);
            tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
            loop {
                tokio::select! {
                    biased;
                    () = end.cancelled() => return,
                    _ = tick.tick() => {}
                }
                let at = clock.now();
                let value = tokio::select! {
                    biased;
                    () = end.cancelled() => return,
                    value = probe.sample() => value.unwrap_or_else(SampleValue::Unknown),
                };
                let sample = Sample { probe: name.clone(), at, returned: clock.now(), value };
                writer.sample(&sample);
                samples.add(sample);
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quantity::Level;

    fn samples(values: &[f64]) -> Samples {
        let samples = Samples::default();
        for (at, value) in (0..).zip(values) {
            let (at, value) = (Time(at * 1_000_000_000), SampleValue::number(*value));
            samples.add(Sample { probe: "p".into(), at, returned: at, value });
        }
        samples
    }

    fn at_most(limit: f64) -> spec::Probe {
        let at_most = Some(Level::Number(limit));
        spec::Probe { name: "p".into(), at_most, ..spec::Probe::default() }
    }

    #[test]
    fn guard_trips_if_the_probe_stays_beyond_its_limit() {
        let tripped = |values: &[f64], now: u64| {
            let guard = ProbeGuard { limits: at_most(1.0), length: Duration::from_secs(3) };
            samples(values).tripped(&[guard], Time(now * 1_000_000_000))
        };
        assert_eq!(tripped(&[0.0, 2.0, 2.0, 2.0], 3), None);
        assert!(tripped(&[0.0, 2.0, 2.0, 2.0, 2.0], 4).unwrap().contains("probe p"));
        assert_eq!(tripped(&[2.0, 2.0, 0.0, 2.0, 2.0], 4), None, "it was good in between");
        assert!(tripped(&[2.0, f64::NAN, 2.0, 2.0], 3).is_some(), "missing data is not good");
    }

    #[test]
    fn latest_sample_decides_about_the_steady_state() {
        assert_eq!(samples(&[5.0, 0.0]).missed(&at_most(1.0)), None);
        assert!(samples(&[0.0, 5.0]).missed(&at_most(1.0)).unwrap().contains('5'));
        assert!(samples(&[f64::NAN]).missed(&at_most(1.0)).is_some());
        assert!(Samples::default().missed(&at_most(1.0)).unwrap().contains("no sample"));
    }
}
