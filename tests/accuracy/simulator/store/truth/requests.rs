//! The true availability and latency.

use std::ops::Range;

use super::super::defects::Defect;
use super::super::platform::{Request, RequestResult};
use super::super::system::Gateway;
use super::super::{Millis, NEVER};
use super::{Facts, Figure, Truth};

impl Facts<'_> {
    /// The value is the percentage of the operations that did not succeed.
    pub(super) fn unavailability(&self, required: f64) -> Truth {
        let all = (self.requests.len() + self.dropped.len()).max(1) as f64;
        let answered = self.requests.iter().filter(|r| r.has_succeeded()).count();
        let failed = 100.0 * (1.0 - answered as f64 / all);
        // An operation at an end of the load may count or not.
        let tolerance = if failed == 0.0 { 0.0 } else { 100.0 / all };
        let limit = 100.0 - required;
        let (mut best, mut worst) = (failed - tolerance, failed + tolerance);
        if !self.runner_stalls().is_empty() {
            // The stall has moved operations into or out of an outage, or made the runner drop them.
            let moved: f64 =
                self.runner_stalls().iter().map(|stall| self.percent_of_load(stall)).sum();
            (best, worst) = (best - moved, worst + moved);
            let has_misrouted = self.requests.iter().any(|r| r.result == RequestResult::Misrouted);
            let never_failed = self.cluster.outages.is_empty() && !has_misrouted;
            if never_failed && self.setup.scenario.workers.is_none() {
                worst = 0.0;
            }
        }
        best = best.max(self.unnoticed_outages()).max(self.outages_in_stall() - 2.0 * 100.0 / all);
        let figure = Figure {
            name: "availability_percent".into(),
            resolution: Some("availability_resolution_percent".into()),
            value: 100.0 - failed,
            tolerance: tolerance + 1e-9,
        };
        let is_clear = worst <= 0.8 * limit;
        Truth { best, worst: worst.max(best), limit, is_clear, margin: 1.0, figures: vec![figure] }
    }

    pub(super) fn latency(&self, percentile: u32, limit: Millis) -> Truth {
        let sent = |slow| self.requests.iter().filter_map(move |r| self.true_latency(r, slow));
        // A dropped operation would have met the system as it was at that time. At best, it was a cache hit.
        let hung = |due: &Millis| match self.setup.system.gateway {
            Gateway::Refuses => 0.0,
            _ if self.setup.system.cache.is_some() => 0.0,
            _ => self.outage_at(*due).map_or(0.0, |outage| outage.period.end - due),
        };
        let best = sent(limit + 2.0).chain(self.dropped.iter().map(hung)).collect();
        let worst = sent(limit - 2.0).chain(self.dropped.iter().map(|_| NEVER)).collect();
        // Definitions of percentiles differ by one rank, and histograms and timers round.
        let shift = isize::from(percentile < 100);
        let best = quantile(best, percentile, -shift) * 0.99 - 2.0;
        let mut worst = quantile(worst, percentile, shift) * 1.01 + 2.0;
        if !self.runner_stalls().is_empty() && !self.cluster.outages.is_empty() {
            // The operations that were due during the stall might have met an outage.
            worst = NEVER;
        }
        // A client that gives up cannot know that a refusal was on its way.
        let refusal = self.slowest_answer() + self.setup.system.refusal_time;
        let is_clear =
            worst <= 0.8 * limit && limit.max(refusal / 0.8) < self.setup.scenario.timeout;
        let answered = self.requests.iter().filter(|r| r.has_succeeded()).count();
        let is_clear = is_clear && answered * 5 > self.requests.len();
        let margin = if limit < self.setup.scenario.timeout { 0.0 } else { NEVER };
        Truth { best, worst, limit, is_clear, margin, figures: vec![] }
    }

    /// Measures the faulted phase. It has at least each fault with its outage, and at most the rest of the load.
    pub(super) fn when_faulted(&self, measure: impl Fn(&Facts) -> Truth) -> Truth {
        let periods = self.faults.iter().map(|fault| {
            let end = self.outage_at(fault.heal.end).map_or(fault.heal.end, |o| o.period.end);
            fault.injection.start..end.min(self.load.end)
        });
        let periods: Vec<_> = periods.collect();
        let rest = self.next_injection(0.0).min(self.load.end)..self.load.end;
        let short = self.during(&periods);
        let long = self.during(&[rest]);
        let short = measure(&short);
        let long = measure(&long);
        // Requests that a stalled store answers late need not show that it was down.
        let faults = self.faults.iter().map(|fault| fault.period());
        let shortest = measure(&self.during(&faults.into_iter().collect::<Vec<_>>()));
        // Requests without an answer keep their workers after the outage, so that further operations are dropped.
        let blocked = periods.iter().map(|period| {
            let limit = period.end + self.setup.scenario.timeout;
            let drops = self.dropped.iter().filter(|due| **due <= limit).map(|due| due + 1.0);
            period.start..drops.fold(period.end, f64::max)
        });
        let blocked = measure(&self.during(&blocked.into_iter().collect::<Vec<_>>()));
        // A fault also meets the requests that are in flight.
        let earlier = periods.iter().map(|period| period.start - self.slowest_answer()..period.end);
        let in_flight = measure(&self.during(&earlier.into_iter().collect::<Vec<_>>()));
        Truth {
            best: short.best.min(long.best).min(shortest.best),
            worst: short
                .worst
                .max(long.worst)
                .max(shortest.worst)
                .max(blocked.worst)
                .max(in_flight.worst),
            limit: short.limit,
            is_clear: short.is_clear && long.is_clear && shortest.is_clear,
            margin: short.margin,
            figures: vec![],
        }
    }

    /// Returns the facts of a load that consists of these periods.
    fn during(&self, periods: &[Range<Millis>]) -> Facts<'_> {
        let is_inside = |at: &Millis| periods.iter().any(|period| period.contains(at));
        Facts {
            load: 0.0..periods.iter().map(|period| period.end - period.start).sum(),
            faults: self.faults.clone(),
            requests: self.requests.iter().filter(|r| is_inside(&r.sent_at)).copied().collect(),
            dropped: self.dropped.iter().copied().filter(is_inside).collect(),
            ..*self
        }
    }

    /// Returns how long the answer would have taken for a patient client. A refusal counts only if it is `slow`.
    fn true_latency(&self, request: &Request, slow: Millis) -> Option<Millis> {
        let arrived_at = request.sent_at + request.service_time;
        match request.result {
            RequestResult::Refused => {
                Some(request.service_time + self.setup.system.refusal_time).filter(|t| *t > slow)
            }
            RequestResult::Misrouted => Some(request.service_time).filter(|time| *time > slow),
            RequestResult::Cached => Some(request.service_time),
            RequestResult::Discarded => Some(NEVER),
            RequestResult::Answered | RequestResult::Abandoned => {
                let answered_at = self.outage_at(arrived_at).map_or(arrived_at, |o| o.period.end);
                Some(answered_at - request.sent_at)
            }
        }
    }

    /// Returns the percentage of the load's time in which the store was down during faults that no request met.
    fn unnoticed_outages(&self) -> f64 {
        let system = &self.setup.system;
        if system.gateway == Gateway::Queues || system.has(Defect::Stalls) {
            return 0.0;
        }
        let unmet = self.faults.iter().filter(|fault| {
            let period = fault.injection.start - self.slowest_answer()..=fault.heal.end;
            !self.requests.iter().any(|request| period.contains(&request.sent_at))
        });
        let periods = unmet.filter_map(|fault| {
            let outage = self.cluster.outages.iter().find(|outage| fault.has_caused(outage))?;
            Some(outage.period.start..outage.period.end.min(fault.heal.end))
        });
        periods.map(|period| self.percent_of_load(&period)).sum()
    }

    /// Returns the percentage of the load's time in which the store refused requests, but the runner sent none.
    fn outages_in_stall(&self) -> f64 {
        let system = &self.setup.system;
        let refuses = system.gateway == Gateway::Refuses
            && system.cache.is_none()
            && !system.has(Defect::Stalls);
        if !refuses {
            return 0.0;
        }
        let hidden = self.runner_stalls().into_iter().flat_map(|stall| {
            let end = stall.end - self.slowest_answer();
            let outages = self.cluster.outages.iter();
            outages.map(move |o| o.period.start.max(stall.start)..o.period.end.min(end))
        });
        hidden.filter(|period| !period.is_empty()).map(|period| self.percent_of_load(&period)).sum()
    }

    fn percent_of_load(&self, period: &Range<Millis>) -> f64 {
        100.0 * (period.end - period.start) / (self.load.end - self.load.start)
    }
}

/// Returns the value at a percentile's rank plus `shift`, or 0 without values.
fn quantile(mut values: Vec<Millis>, percentile: u32, shift: isize) -> Millis {
    values.sort_by(f64::total_cmp);
    let rank = (values.len() * percentile as usize).div_ceil(100).saturating_add_signed(shift);
    values.get(rank.min(values.len()).saturating_sub(1)).copied().unwrap_or_default()
}
