//! Systems around a simple service: an application, a message broker, monitoring, an autoscaler, backups, disks,
//! dependencies, deploys, devices, gateways, outages, regions, releases, runbooks, sessions, shops, test suites, and
//! workers. They share their platform. Most also share their faults, which never overlap.

pub mod application;
pub mod autoscaler;
pub mod backups;
pub mod broker;
mod busy_machines;
pub mod dependencies;
pub mod deploys;
pub mod devices;
pub mod disks;
mod early_heals;
pub mod gateways;
pub mod monitoring;
pub mod outages;
mod partial_outages;
mod platform;
mod receivers;
pub mod regions;
pub mod releases;
pub mod runbooks;
mod scripted;
pub mod sessions;
pub mod shops;
mod slow_injections;
mod suites;
pub mod workers;

use super::dice::Dice;
use super::drill::Interference;
use super::truth::{Reality, Truth};
use super::{Millis, NEVER};
use firedrill_record::history::Record;
use std::sync::Arc;

/// The time from an order until the runner has confirmed it, and the rounding of timers.
const TOLERANCE: Millis = 10.0;

/// The part of a scenario that does not depend on the system, and what interferes with it.
#[derive(Debug, Clone)]
struct Schedule {
    seed: u64,
    /// Operations per second.
    rate: f64,
    /// The start and the length of each fault.
    faults: Vec<(Millis, Millis)>,
    recover: Millis,
    interference: Option<Interference>,
}

impl Schedule {
    /// Draws up to `faults_max` faults. Half of them outlast `limit`.
    fn draw(dice: &mut Dice, seed: u64, faults_max: usize, limit: Millis) -> Schedule {
        let mut faults = vec![];
        let mut at = 3_500.0 + dice.between(1.0, 1_000.0);
        for _ in 0..=dice.index(faults_max) {
            let length = if dice.chance(0.5) {
                limit + dice.between(500.0, 4_000.0)
            } else {
                dice.between(200.0, 10_000.0)
            };
            faults.push((at, length));
            at += length + dice.between(3_000.0, 12_000.0);
        }
        let (start, length) = dice.pick(&faults);
        let at = start + dice.between(50.0, length);
        let stall = Interference::RunnerStall { at, length: dice.between(200.0, 4_000.0) };
        let interference = dice.pick(&[Interference::EarlyHeal { fault: 0, at }, stall]);
        Schedule {
            seed,
            rate: dice.between(3.0, 40.0),
            faults,
            recover: dice.between(1_000.0, 10_000.0),
            interference: dice.chance(0.2).then_some(interference).or_else(|| {
                let mut machine = Dice::new(!seed);
                machine.chance(0.25).then(|| Interference::short_stalls(&mut machine))
            }),
        }
    }

    /// `workload`: its fields other than the rate. `rest`: further sections of the scenario.
    fn yaml(&self, workload: &str, rest: &str) -> String {
        let Schedule { seed, rate, recover, .. } = self;
        let fault = |(at, length): &(Millis, Millis)| {
            format!("  - {{at: {at}ms, for: {length}ms, inject: {{kill: {{nodes: one}}}}}}\n")
        };
        let faults: String = self.faults.iter().map(fault).collect();
        format!(
            "name: simulated\nseed: {seed}\ntarget: {{local: {{zones: {{dc1: 3}}}}}}\n\
             workload: {{rate: {rate}/s, {workload}}}\nrecover: {recover}ms\n\
             faults:\n{faults}{rest}"
        )
    }

    /// A scenario for checks that are added after planning.
    fn yaml_of_service(&self) -> String {
        self.yaml("client: store, model: set", "checks:\n  - availability: {at_least: 50%}\n")
    }

    fn shortest_fault(&self) -> Millis {
        self.faults.iter().map(|(_, length)| *length).fold(NEVER, f64::min)
    }

    /// Notes if a fault or a pause ends before the limit and this delay of the observer, so that it may hide a defect.
    fn require_time(&self, truth: &mut Truth, delay: Millis) {
        let pauses = self.faults.windows(2).map(|pair| pair[1].0 - pair[0].0 - pair[0].1);
        if pauses.fold(self.shortest_fault(), f64::min) < truth.limit + delay {
            truth.margin = NEVER;
        }
    }

    fn reality(&self, truths: Vec<(&'static str, Truth)>, description: String) -> Reality {
        let is_well_designed = self.interference.is_none_or(Interference::is_ordinary)
            && self.rate * self.shortest_fault() >= 5_000.0;
        Reality { truths, is_well_designed, description }
    }
}

/// The truth about a duration. It is clear if it leaves `margin` for the resolution of the observer.
fn truth_of_time(time: Millis, limit: Millis, margin: Millis) -> Truth {
    let (best, worst) = (time - TOLERANCE, time + TOLERANCE);
    Truth { best, worst, limit, is_clear: worst + margin <= limit, margin, figures: vec![] }
}

fn stricter(limit: Millis) -> Millis {
    (limit * 0.6).ceil()
}

/// Removes all that the regular subscribers have observed since the first fault, and names this change.
fn blind_subscribers(record: &mut Record) -> &'static str {
    let injected_at = record.faults[0].injected.as_ref().unwrap().issued;
    for subscriber in &mut record.subscriptions.as_mut().map(Arc::make_mut).unwrap().subscribers {
        subscriber.events.retain(|(at, _)| *at < injected_at);
        subscriber.deliveries.retain(|delivery| delivery.at < injected_at);
    }
    "subscribers that go blind"
}
