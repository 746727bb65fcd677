//! A service with a lagging metric of its errors, and an alert for a node that is down.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use firedrill::drill::Options;
use firedrill::probe::{self, Probe, Reading};
use firedrill_record::history::{Record, SampleValue};
use futures::future::BoxFuture;

use super::platform::{Behavior, Platform};
use super::{Schedule, stricter, truth_of_time};
use crate::simulator::dice::Dice;
use crate::simulator::drill::{self, Drill};
use crate::simulator::truth::{Reality, Truth};
use crate::simulator::{self, Millis, NEVER, Simulation, duration};

const METRIC: &str = "errors";
/// The interval at which firedrill asks for the state of an alert.
const ALERT_INTERVAL: Millis = 1_000.0;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Defect {
    ErrorsLastLong,
    ErrorsUntilHeal,
    /// The errors end in time, but return for good at the first heal.
    ErrorsAfterHeal,
    FiresLate,
    NeverFires,
    ResolvesLate,
    NeverResolves,
}

pub const PROBE_DEFECTS: [Defect; 3] =
    [Defect::ErrorsLastLong, Defect::ErrorsUntilHeal, Defect::ErrorsAfterHeal];
pub const ALERT_DEFECTS: [Defect; 4] =
    [Defect::FiresLate, Defect::NeverFires, Defect::ResolvesLate, Defect::NeverResolves];

/// The durations of the system's reactions, or their limits.
#[derive(Debug, Clone, Copy)]
struct Times {
    /// From an injection until the errors end, unless the heal ends them.
    errors: Millis,
    /// From an injection until the alert fires, unless the heal comes first.
    fires: Millis,
    /// From the heal until the alert is resolved.
    resolves: Millis,
}

#[derive(Debug, Clone)]
pub struct Setup {
    defect: Option<Defect>,
    times: Times,
    /// By how much the metric is behind the system. The scenario states it.
    lag: Millis,
    schedule: Schedule,
    /// The interval of the metric's samples.
    every: Millis,
    limits: Times,
}

impl Behavior for Setup {}

struct Monitor {
    setup: Setup,
    platform: Platform,
    is_alert: bool,
}

impl fmt::Debug for Monitor {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        self.setup.fmt(f)
    }
}

impl Probe for Monitor {
    fn sample(&self) -> BoxFuture<'_, Result<Reading, probe::Error>> {
        let Setup { times, lag, defect, .. } = self.setup;
        let now = self.platform.now();
        let faults = self.platform.faults();
        let is_shown = |fault: &&Range<Millis>| {
            if self.is_alert {
                let fires_at = fault.start + times.fires;
                return fires_at < fault.end
                    && (fires_at..fault.end + times.resolves).contains(&now);
            }
            if defect == Some(Defect::ErrorsAfterHeal) && now - lag >= fault.end {
                return true;
            }
            (fault.start..fault.end.min(fault.start + times.errors)).contains(&(now - lag))
        };
        let cause = faults.iter().find(is_shown);
        let age = match cause {
            Some(fault) if self.is_alert => Some(duration(now - fault.start)),
            _ => None,
        };
        let values = vec![SampleValue::number(u8::from(cause.is_some()).into())];
        Box::pin(async move { Ok(Reading { values, age }) })
    }
}

impl Setup {
    /// Replaces the probes that would ask Prometheus.
    fn start(&self, options: &mut Options) -> Platform {
        let platform = Platform::new(options, Arc::new(self.clone()));
        // The metric and the state of the alert have shorter names than the diagnosis of the alert.
        options.probes.all.sort_by_key(|probing| probing.name.len());
        options.probes.all.truncate(2);
        for probing in &mut options.probes.all {
            let setup = self.clone();
            let is_alert = probing.name != METRIC;
            probing.probe = Arc::new(Monitor { setup, platform: platform.clone(), is_alert });
        }
        platform
    }

    fn truths(&self, faults: &[Range<Millis>]) -> Vec<(&'static str, Truth)> {
        let Setup { times, limits, lag, every, schedule, .. } = self;
        let mut errors = truth_of_time(times.errors, limits.errors, 2.0 * every);
        let mut fires = truth_of_time(times.fires, limits.fires, ALERT_INTERVAL);
        let mut resolves = truth_of_time(times.resolves, limits.resolves, ALERT_INTERVAL);
        if self.defect == Some(Defect::ErrorsAfterHeal) {
            errors.best = NEVER;
            errors.worst = NEVER;
        }
        let fired = faults.iter().filter(|fault| fault.start + times.fires < fault.end).count();
        if fired == 0 {
            resolves.best = 0.0;
            resolves.worst = NEVER;
        }
        let shortest = schedule.shortest_fault();
        errors.is_clear &= shortest >= limits.errors + lag + every;
        fires.is_clear &= shortest >= limits.fires;
        resolves.is_clear &= shortest >= times.fires + 2.0 * ALERT_INTERVAL;
        for truth in [&mut errors, &mut fires, &mut resolves] {
            schedule.require_time(truth, lag + 2.0 * every.max(ALERT_INTERVAL));
        }
        vec![("probe", errors), ("alert fires", fires), ("alert resolves", resolves)]
    }
}

impl Simulation for Setup {
    fn draw(seed: u64) -> Setup {
        let dice = &mut Dice::new(seed);
        let defects = [&PROBE_DEFECTS[..], &ALERT_DEFECTS].concat();
        let defect = dice.chance(0.6).then(|| dice.pick(&defects));
        let mut time = |slow, never| match defect {
            Some(defect) if defect == never => NEVER,
            Some(defect) if defect == slow => dice.between(3_000.0, 15_000.0),
            _ => dice.between(100.0, 1_500.0),
        };
        let times = Times {
            errors: time(Defect::ErrorsLastLong, Defect::ErrorsUntilHeal),
            fires: time(Defect::FiresLate, Defect::NeverFires),
            resolves: time(Defect::ResolvesLate, Defect::NeverResolves),
        };
        let [errors, fires, resolves] = [(); 3].map(|()| dice.between(1_000.0, 8_000.0));
        let lag = dice.between(10.0, 5_000.0);
        Setup {
            defect,
            times,
            lag,
            schedule: Schedule::draw(dice, seed, 2, fires.max(errors + lag)),
            every: dice.between(200.0, 3_000.0),
            limits: Times { errors, fires, resolves },
        }
    }

    fn yaml(&self) -> String {
        let Setup { lag, every, limits: Times { errors, fires, resolves }, .. } = self;
        let url = "\"http://prometheus.invalid\"";
        let rest = format!(
            "probes:\n  - {{name: {METRIC}, prometheus: {{url: {url}, query: errors}}, \
             every: {every}ms, lag: {lag}ms}}\n\
             checks:\n  - probe: {{name: {METRIC}, at_most: 1%, within: {errors}ms}}\n  \
             - alert: {{name: NodeDown, prometheus: {url}, fires: {fires}ms}}\n  \
             - alert: {{name: NodeDown, prometheus: {url}, resolves: {resolves}ms}}\n"
        );
        self.schedule.yaml("client: store, model: set", &rest)
    }

    fn defect(&self) -> Option<simulator::Defect> {
        self.defect.map(simulator::Defect::Monitoring)
    }

    fn run(&self) -> (Drill, Reality) {
        let start = |options: &mut _| self.start(options);
        let (drill, faults) =
            drill::run(&self.yaml(), self.schedule.interference, start, Platform::faults);
        let description = format!("{self:?}\nfaults: {faults:?}");
        let reality = self.schedule.reality(self.truths(&faults), description);
        (drill, reality)
    }

    fn stricter(&self) -> Setup {
        let Times { errors, fires, resolves } = self.limits;
        let [errors, fires, resolves] = [errors, fires, resolves].map(stricter);
        Setup { limits: Times { errors, fires, resolves }, ..self.clone() }
    }

    fn worsen(&self, record: &mut Record, _: &[usize]) -> &'static str {
        for sample in record.samples.iter_mut().filter(|sample| sample.probe == METRIC) {
            if sample.value == SampleValue::Number(1.0) {
                sample.value = SampleValue::Unknown("no data".into());
            }
        }
        "a metric without data during the errors"
    }
}
