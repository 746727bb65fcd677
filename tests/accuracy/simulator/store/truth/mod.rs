//! Decides from the simulated system's own records whether it met a requirement. This code shares nothing with the
//! checks. From firedrill's record it takes only what the runner did: the times of the load and of the faults, and the
//! operations that it never sent.

mod consistency;
mod recovery;
mod requests;

use std::ops::Range;

use firedrill_record::history::Record;

use super::cluster::{Cluster, Outage};
use super::draw::Setup;
use super::platform::Request;
use super::scenario::{Check, Model};
use super::{Millis, NEVER};
use crate::simulator::drill::Interference;
use crate::simulator::millis;
use crate::simulator::truth::{Figure, Truth};

/// A fault that was injected and healed.
#[derive(Debug, Clone)]
struct Fault {
    number: u64,
    is_restart: bool,
    injection: Range<Millis>,
    heal: Range<Millis>,
}

impl Fault {
    fn period(&self) -> Range<Millis> {
        self.injection.start..self.heal.end
    }

    fn has_caused(&self, outage: &Outage) -> bool {
        (self.injection.start..=self.injection.end).contains(&outage.period.start)
    }
}

/// What happened in a drill.
pub struct Facts<'a> {
    setup: &'a Setup,
    cluster: &'a Cluster,
    load: Range<Millis>,
    /// The end of the whole load, if `load` is only a part.
    end: Millis,
    faults: Vec<Fault>,
    /// The requests of the load.
    requests: Vec<Request>,
    /// When operations were due that found no free worker.
    dropped: Vec<Millis>,
}

impl<'a> Facts<'a> {
    pub fn new(
        setup: &'a Setup,
        record: &Record,
        cluster: &'a Cluster,
        requests: &[Request],
    ) -> Facts<'a> {
        let load = record.load.unwrap();
        let load = millis(load.began)..millis(record.end_of_plan.or(load.ended).unwrap());
        let faults = record.faults.iter().filter_map(|fault| {
            let injected = fault.injected.as_ref()?;
            let healed = fault.healed.as_ref()?;
            Some(Fault {
                number: fault.number(),
                is_restart: fault.fault == "restart",
                injection: millis(injected.issued)..millis(injected.effective),
                heal: millis(healed.issued)..millis(healed.effective),
            })
        });
        let is_in_load = |at: &Millis| (load.start..=load.end).contains(at);
        let requests = requests.iter().filter(|request| is_in_load(&request.sent_at));
        Facts {
            setup,
            cluster,
            faults: faults.collect(),
            requests: requests.copied().collect(),
            dropped: record.dropped.iter().map(|due| millis(*due)).filter(is_in_load).collect(),
            end: load.end,
            load,
        }
    }

    pub fn truth(&self, check: Check) -> Truth {
        let truth = self.measure(check);
        // If a stall comes before any request of an outage has ended, either may have begun that outage.
        let is_early = |stall: &Range<Millis>| {
            let timeout = self.setup.scenario.timeout;
            self.faults
                .iter()
                .any(|fault| (0.0..timeout).contains(&(stall.start - fault.injection.start)))
        };
        let is_ambiguous = check.judges_service() && self.runner_stalls().iter().any(is_early);
        Truth { margin: if is_ambiguous { NEVER } else { truth.margin }, ..truth }
    }

    fn measure(&self, check: Check) -> Truth {
        match check {
            Check::Recovery { within, from_heal, fault } => self.recovery(within, from_heal, fault),
            Check::Redundancy { within } => self.redundancy(within),
            Check::Availability { percent } => self.unavailability(percent),
            Check::Latency { percentile, limit } => self.latency(percentile, limit),
            Check::FaultedAvailability { percent } => {
                self.when_faulted(|facts| facts.unavailability(percent))
            }
            Check::FaultedLatency { limit } => self.when_faulted(|facts| facts.latency(90, limit)),
            Check::LostWrites { max } => self.lost_writes(max),
            Check::Model(Model::Bank) => self.bank(),
            Check::Model(_) | Check::Linearizable => self.consistency(),
            Check::Sessions => self.sessions(),
            Check::Convergence => self.convergence(),
            Check::NodeDeaths { max } => {
                Truth::of_count(self.cluster.crashes, self.cluster.crashes, max)
            }
        }
    }

    /// Whether nothing unusual interfered, and the scenario has enough operations and time for any check.
    pub fn is_well_designed(&self) -> bool {
        let scenario = &self.setup.scenario;
        let has_one_victim = scenario.faults.iter().all(|fault| fault.nodes == "n1");
        let has_room = |fault: &Fault| {
            let is_isolated = self.overlapping(fault).next().is_none();
            let back_at = self.outage_at(fault.heal.end).map_or(fault.heal.end, |o| o.period.end);
            fault.heal.start - fault.injection.end >= 2_000.0
                && (is_isolated || self.cluster.outages.is_empty())
                && self.next_injection(fault.heal.start).min(self.load.end) - back_at >= 2_500.0
        };
        self.setup.interference.is_none_or(Interference::is_ordinary)
            && scenario.rate >= 10.0
            && scenario.workers.is_none()
            && scenario.timeout >= 300.0
            && self.faults.len() == scenario.faults.len()
            && (has_one_victim || self.faults.iter().all(has_room))
    }

    /// Describes the faults and their effects, for a failure message.
    pub fn describe(&self) -> String {
        let Cluster { outages, degraded, .. } = self.cluster;
        let Facts { load, faults, .. } = self;
        format!("load: {load:?}\nfaults: {faults:?}\noutages: {outages:?}\ndegraded: {degraded:?}")
    }

    fn outage_at(&self, time: Millis) -> Option<&Outage> {
        self.cluster.outages.iter().find(|outage| outage.period.contains(&time))
    }

    fn next_injection(&self, after: Millis) -> Millis {
        let starts = self.faults.iter().map(|fault| fault.injection.start);
        starts.filter(|start| *start > after).fold(NEVER, f64::min)
    }

    fn others(&self, fault: &Fault) -> impl Iterator<Item = &Fault> {
        self.faults.iter().filter(|other| other.number != fault.number)
    }

    fn overlapping(&self, fault: &Fault) -> impl Iterator<Item = &Fault> {
        self.others(fault).filter(|other| {
            other.injection.start <= fault.heal.end && fault.injection.start <= other.heal.end
        })
    }

    /// The periods of the load in which the runner did not run.
    fn runner_stalls(&self) -> Vec<Range<Millis>> {
        let all = self.setup.interference.into_iter().flat_map(Interference::stalls);
        all.take_while(|stall| stall.start <= self.end).collect()
    }

    /// The longest duration of a request while the store is serving.
    fn slowest_answer(&self) -> Millis {
        2.0 * self.setup.system.latency + self.setup.system.tail
    }
}
