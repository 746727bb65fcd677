//! The true times until service and redundancy are back.

use super::super::defects::Defect;
use super::super::platform::{Request, RequestResult};
use super::super::scenario::Model;
use super::super::{Millis, NEVER};
use super::{Facts, Fault, Figure, Truth};

/// The delay of timers and orders.
const JITTER: Millis = 5.0;
/// The share of reads among the operations of the model `set`.
const READ_SHARE: f64 = 0.1;

impl Facts<'_> {
    /// Service is back when the store is, because a cache answers only reads. `number` selects one fault.
    pub(super) fn recovery(&self, limit: Millis, from_heal: bool, number: Option<u64>) -> Truth {
        let selected = || self.faults.iter().filter(|f| number.is_none_or(|n| n == f.number));
        let early = self.slowest_answer() + JITTER;
        // Requests without an answer keep their workers busy after the outage, until they time out.
        let blocked = if self.dropped.is_empty() { 0.0 } else { self.setup.scenario.timeout };
        let late = self.slowest_answer() + JITTER + blocked;
        // Each kind of operation has to show that it is back. Reads are the rarer kind, and come at random times.
        let read_interval = 1_000.0 / (READ_SHARE * self.setup.scenario.rate);
        let margin = 300.0 + 8.0 * read_interval;
        let is_clear = read_interval < 400.0;
        let mut truth = Truth { best: 0.0, worst: 0.0, limit, is_clear, margin, figures: vec![] };
        for fault in selected() {
            let (best, worst) = if from_heal {
                self.time_from_heal(fault)
            } else {
                self.time_from_injection(fault)
            };
            truth.best = truth.best.max(best - early);
            truth.worst = truth.worst.max(worst + late);
            let length = fault.heal.start - fault.injection.end;
            let outlasts_outage = length > limit && length > worst + margin.max(1_500.0);
            truth.is_clear &= worst + margin <= limit;
            truth.is_clear &= from_heal || fault.is_restart || outlasts_outage;
            let time = if from_heal {
                self.next_injection(fault.heal.start) - fault.heal.start
            } else {
                length
            };
            if time < limit + 1_500.0 {
                truth.margin = NEVER;
            }
            truth.figures.extend(self.recovery_figure(fault, from_heal, early.max(late)));
        }
        // A stalled runner can heal one fault and inject the next at the same instant.
        let is_tie =
            |fault: &Fault| self.others(fault).any(|o| o.injection.start == fault.heal.start);
        let always_times_out = self.slowest_answer() >= self.setup.scenario.timeout;
        if self.has_too_few_workers() || always_times_out || self.faults.iter().any(is_tie) {
            truth.worst = NEVER;
        }
        if self.setup.system.has(Defect::KeepsDeadBackend) {
            truth.worst = NEVER;
            truth.figures = vec![];
            // A few errors in a hundred are no clear outage.
            if self.setup.system.backends() > 10 {
                truth.margin = NEVER;
            }
            if !from_heal && selected().any(|fault| self.shows_dead_backend(fault)) {
                truth.best = NEVER;
            }
        }
        truth
    }

    pub(super) fn redundancy(&self, limit: Millis) -> Truth {
        let last_heals = self.faults.iter().filter(|fault| {
            !self.others(fault).any(|other| other.period().contains(&fault.heal.end))
        });
        let times = last_heals.map(|fault| {
            let healed = self.faults.iter().filter(|other| other.heal.end <= fault.heal.end);
            let origin = healed.map(|other| other.heal.start).fold(0.0, f64::max);
            let begun =
                self.cluster.degraded.iter().filter(|period| period.start <= fault.heal.end);
            begun.map(|period| period.end - origin).fold(0.0, f64::max)
        });
        let time = times.fold(0.0, f64::max);
        let skips = self.setup.system.has(Defect::SkipsMissedWrites);
        // A queue cannot be read without changing it.
        let lacks =
            skips && self.convergence().best > 0.0 && self.setup.scenario.model != Model::Queue;
        let best = if lacks { NEVER } else { time - JITTER };
        let worst = if skips { NEVER } else { time + JITTER };
        Truth {
            best,
            worst,
            limit,
            is_clear: !skips && time + 1_000.0 <= limit,
            margin: 1_000.0,
            figures: vec![],
        }
    }

    /// Whether enough requests failed to show a partial outage that only the heal has ended.
    fn shows_dead_backend(&self, fault: &Fault) -> bool {
        let period = fault.injection.end..fault.heal.start - self.slowest_answer();
        let requests = self.requests.iter().filter(|request| period.contains(&request.sent_at));
        !fault.is_restart
            && self.overlapping(fault).next().is_none()
            && requests.filter(|request| request.result == RequestResult::Misrouted).count() > 4
    }

    /// A heal that cuts an outage short does not count for the system. The time is the one without that help.
    fn time_from_injection(&self, fault: &Fault) -> (Millis, Millis) {
        let origin = fault.injection.end;
        let Some(outage) = self.outage_at(origin) else { return (0.0, 0.0) };
        let time = outage.period.end.max(outage.unaided_end.unwrap_or_default()) - origin;
        // A heal of another fault can end an outage between two writes.
        let is_met =
            |request: &Request| request.is_write && outage.period.contains(&request.sent_at);
        let is_gap = outage.period.end < fault.heal.start && !self.requests.iter().any(is_met);
        (if is_gap { outage.period.end - origin } else { time }, time)
    }

    /// While another fault is active, an outage may be due to either.
    fn time_from_heal(&self, fault: &Fault) -> (Millis, Millis) {
        let origin = fault.heal.start;
        let Some(outage) = self.outage_at(origin) else { return (0.0, 0.0) };
        let end = outage.period.end;
        let later = || self.others(fault).filter(|other| other.heal.end > origin);
        let is_due_to_other = later().any(|other| {
            other.has_caused(outage) && (fault.heal.end..end).contains(&other.heal.start)
        });
        let alone_until = later().map(|other| other.injection.start).fold(end, f64::min);
        let best = (alone_until - origin).max(0.0);
        (best, if is_due_to_other { best } else { end - origin })
    }

    /// Returns the time that the outage of a fault really took, if no other fault came near it.
    fn recovery_figure(&self, fault: &Fault, from_heal: bool, tolerance: f64) -> Option<Figure> {
        let origin = if from_heal { fault.heal.start } else { fault.injection.end };
        let back_at = self.outage_at(origin).map_or(origin, |outage| outage.period.end);
        let is_isolated = self.overlapping(fault).next().is_none()
            && self.next_injection(origin) > back_at + 1_000.0;
        // If a cache answers the reads, only the writes that fail show an outage.
        let failed =
            self.requests.iter().filter(|request| request.is_write && !request.has_succeeded());
        let signs = failed.map(|write| write.sent_at).filter(|at| *at < back_at);
        let unseen = back_at - signs.fold(origin, f64::max);
        let tolerance = tolerance + if self.setup.system.cache.is_some() { unseen } else { 0.0 };
        (is_isolated && !self.has_too_few_workers()).then(|| Figure {
            name: format!("fault{}_recovery_ms", fault.number),
            resolution: Some(format!("fault{}_recovery_resolution_ms", fault.number)),
            value: back_at - origin,
            tolerance,
        })
    }

    /// Whether the workers cannot carry the load even while the store is serving.
    fn has_too_few_workers(&self) -> bool {
        let scenario = &self.setup.scenario;
        let needed = scenario.rate * self.slowest_answer() / 1_000.0;
        scenario.workers.is_some_and(|workers| f64::from(workers) < needed + 0.1)
    }
}
