//! Samples the probes during the load, and records the samples.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, MissedTickBehavior, timeout_at};
use tokio_util::sync::CancellationToken;

use super::context::Context;
use super::observation::{self, Awaited};
use super::samples::Samples;
use crate::error::Abort;
use crate::events::Bus;
use firedrill_core::event::EventKind;
use firedrill_core::runtime;
use firedrill_judge::{MISSED_START, spec};
use firedrill_probe::instances::{Instances, Selector};
use firedrill_probe::{Probe, Reading};
use firedrill_record::history::protection::Observation;
use firedrill_record::history::{Detail, FaultSpan, Sample, SampleValue, Time, Timing};
use firedrill_workload::Clock;

/// How often a sampler checks whether the runner has stalled.
const STALL_RESOLUTION: Duration = Duration::from_millis(50);
/// How long after its effect probes may still take a heal for a part of the fault.
const HEAL_MARGIN: Duration = Duration::from_millis(500);
/// How long a drill waits for the last sample of a probe `tls`.
const TLS_LIMIT: Duration = Duration::from_secs(60);

/// What a drill samples during its load.
#[derive(Debug, Default)]
pub struct Options {
    /// The probes.
    pub all: Vec<Probing>,
    /// The names of the probes `tls`.
    pub tls: Vec<String>,
    /// The addresses on which alerts arrive.
    pub receivers: Vec<Receiver>,
    /// The checks of probes and alerts that the load waits for.
    pub awaited: Vec<Awaited>,
}

/// A probe with its schedule.
#[derive(Debug, Clone)]
pub struct Probing {
    /// The probe's name.
    pub name: String,
    /// The time between the starts of two samples. A sample that takes longer delays the next one.
    pub every: Duration,
    /// The lag that the scenario states. `None`: the probe derives it.
    pub lag: Option<Duration>,
    /// The probe.
    pub probe: Arc<dyn Probe>,
}

/// Notifications to wait for, with the names of their samples.
#[derive(Debug, Clone)]
pub struct Receiver {
    /// The address to listen on, as HOST:PORT.
    pub address: String,
    /// The alerts, each with the name of its samples.
    pub alerts: Vec<(String, Selector)>,
}

/// Passes samples to the record and to the drill.
#[derive(Clone)]
struct Sampler {
    samples: Arc<Samples>,
    bus: Arc<Bus>,
    clock: Clock,
}

impl Sampler {
    fn reading(&self, probe: &str, at: Time, returned: Time, reading: Reading) {
        if let Some(age) = reading.age {
            self.bus.emit(EventKind::Fact(Detail::Age.fact_of_sample(probe, at, returned, age)));
        }
        for value in reading.values.iter().cloned() {
            self.bus.emit(EventKind::Sample(Sample { probe: probe.into(), at, returned, value }));
        }
        self.samples.with(probe, |series| {
            series.readings.push((at, reading.values));
            series.started_at = None;
        });
    }

    fn timing(&self, probing: &Probing, derived: Timing) {
        // A query that averages over a range misses nothing between two scrapes.
        let refresh = if derived.min_lag.is_zero() { derived.refresh } else { Duration::ZERO };
        let timing = probing.lag.map_or(derived, |lag| Timing::new(lag, lag, refresh));
        let name = &probing.name;
        if self.samples.with(name, |series| std::mem::replace(&mut series.timing, timing)) != timing
        {
            for fact in timing.facts(name, self.clock.now()) {
                self.bus.emit(EventKind::Fact(fact));
            }
        }
    }

    /// Samples a probe until the future is dropped.
    async fn sample(&self, probing: &Probing) {
        let Probing { name, every, probe, .. } = probing;
        let request = self.samples.with(name, |series| series.request.clone());
        let mut tick = tokio::time::interval(*every);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut is_timing_known = false;
        loop {
            tokio::select! {
                biased;
                _ = tick.tick() => {}
                () = request.notified() => tick.reset(),
            }
            let at = self.clock.now();
            self.samples.with(name, |series| series.started_at = Some(at));
            let (reading, stall) = with_longest_stall(probe.sample()).await;
            let reading =
                reading.unwrap_or_else(|why| SampleValue::Unknown(why.to_string()).into());
            // A time-out may be the runner's own.
            let is_error =
                |value: &_| matches!(value, SampleValue::Fails(_) | SampleValue::Unknown(_));
            if stall > MISSED_START && reading.values.iter().any(is_error) {
                let length = self.clock.now().since(at);
                self.bus.emit(EventKind::Fact(Detail::Stall.fact(name, at, length)));
                tick.reset_immediately();
                continue;
            }
            let has_result = matches!(reading.values.first(), Some(SampleValue::Number(_)));
            self.reading(name, at, self.clock.now(), reading);
            // With a result, the server is ready and has the metrics.
            if has_result
                && !is_timing_known
                && let Some(timing) = probe.timing().await
            {
                self.timing(probing, timing);
                is_timing_known = true;
            }
        }
    }

    /// Records when the runner stalls while a sample is due, until the future is dropped. The samples cannot show
    /// that, because a slow probe also delays the next one.
    async fn watch(&self, Probing { name, every, .. }: &Probing) {
        let mut tick = tokio::time::interval(*every);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            // A sample that is due near the end of a stall is only a little late, but has missed its time, too.
            let (due, stall) = with_longest_stall(tick.tick()).await;
            let length = stall.max(due.elapsed());
            if length > MISSED_START && due.elapsed() > STALL_RESOLUTION {
                let began = self.clock.now() - length;
                self.bus.emit(EventKind::Fact(Detail::Stall.fact(name, began, length)));
            }
        }
    }

    /// Records the notifications until `end`.
    async fn receive(self, receiver: &Receiver, end: CancellationToken) -> Result<(), Abort> {
        let (sender, mut notifications) = tokio::sync::mpsc::unbounded_channel();
        firedrill_probe::receiver::listen(&receiver.address, sender)
            .await
            .map_err(Abort::failed)?;
        let alerts = receiver.alerts.iter().cloned().map(|alert| (alert, Instances::default()));
        let mut alerts: Vec<_> = alerts.collect();
        runtime::spawn(end.run_until_cancelled_owned(async move {
            while let Some(notification) = notifications.recv().await {
                for ((name, selector), instances) in &mut alerts {
                    let Some(reading) = notification.apply(selector, instances) else { continue };
                    let at = self.clock.now();
                    self.reading(name, at, at, reading);
                }
            }
        }));
        Ok(())
    }
}

/// Returns the output of a future, and the longest time for which the runner stalled meanwhile.
async fn with_longest_stall<T>(future: impl Future<Output = T>) -> (T, Duration) {
    let mut future = std::pin::pin!(future);
    let mut longest = Duration::ZERO;
    loop {
        let due = Instant::now() + STALL_RESOLUTION;
        let output = timeout_at(due, &mut future).await;
        longest = longest.max(due.elapsed());
        if let Ok(output) = output {
            return (output, longest);
        }
    }
}

/// The probes of a drill, and their samples so far.
pub(super) struct Probes<'a> {
    context: &'a Context,
    options: &'a Options,
    pub samples: Arc<Samples>,
}

impl<'a> Probes<'a> {
    pub fn new(context: &'a Context, options: &'a Options) -> Probes<'a> {
        Probes { context, options, samples: Arc::default() }
    }

    fn sampler(&self) -> Sampler {
        let Context { bus, clock, .. } = self.context;
        Sampler { samples: self.samples.clone(), bus: bus.clone(), clock: *clock }
    }

    /// Takes one sample of each probe, to find those that can never have a result. Then listens for notifications until
    /// `end`. `uses`: the limits that will be applied to the samples, each with the fields that would complete it.
    pub async fn prepare(
        &self,
        uses: &[(&spec::Probe, &'static str)],
        end: &CancellationToken,
    ) -> Result<(), Abort> {
        let results = self.options.all.iter().map(|Probing { name, probe, .. }| async move {
            let failed = |e| Abort::Probe { name: name.clone(), source: Box::new(e) };
            let values = probe.sample().await.map_err(failed)?.values;
            let mut uses = uses.iter().filter(|(limits, _)| limits.name == *name);
            match uses.find(|(limits, _)| values.iter().any(|value| limits.lacks_limit(value))) {
                Some((_, fields)) => Err(Abort::ProbeWithoutLimit { name: name.clone(), fields }),
                None => Ok(()),
            }
        });
        join_all(results).await.into_iter().collect::<Result<(), _>>()?;
        for receiver in &self.options.receivers {
            self.sampler().receive(receiver, end.clone()).await?;
        }
        Ok(())
    }

    /// Samples all probes until `end`.
    pub fn start(&self, end: &CancellationToken) {
        for probing in self.options.all.iter().cloned() {
            let sampler = self.sampler();
            sampler.timing(&probing, probing.probe.estimated_timing());
            let sample =
                async move { tokio::join!(sampler.sample(&probing), sampler.watch(&probing)) };
            runtime::spawn(end.clone().run_until_cancelled_owned(sample));
        }
    }

    pub fn all(&self) -> impl Iterator<Item = &dyn Probe> {
        self.options.all.iter().map(|probing| probing.probe.as_ref())
    }

    /// How much longer the load may have to continue after the `end` of the plan, until the checks have their samples.
    pub fn time_to_observe(&self, faults: &[&FaultSpan], end: Time) -> Option<Duration> {
        observation::remaining(
            &self.options.awaited,
            &self.samples,
            faults,
            end,
            self.context.now(),
        )
    }

    /// How much longer the load may continue until each probe `tls` has asked after the last heal. A fault excuses the
    /// silence of a node, so earlier samples say nothing about one that has restarted.
    pub fn time_to_probe_tls(&self, healed: Option<Time>) -> Option<Duration> {
        let from = healed? + HEAL_MARGIN;
        let is_missing = self.options.tls.iter().any(|name| {
            self.samples.with(name, |all| all.readings.last().is_none_or(|(at, _)| *at < from))
        });
        let left = (from + TLS_LIMIT).since(self.context.now());
        (is_missing && !left.is_zero()).then_some(left)
    }

    /// Records what the probes `tls` could not test.
    pub fn record_tls_limits(&self) {
        for Probing { name, probe, .. } in &self.options.all {
            for (node, limit) in probe.tls_limits() {
                let observation = Observation::TlsLimit { probe: name.clone(), node, limit };
                self.context.emit(EventKind::Protection(observation));
            }
        }
    }
}
