//! The check `recovery`: after each injection and each heal, users are without service for at most the limit.
//!
//! `outages` finds the outages and their owners. `service` measures each: the one that a fault causes from the check's
//! `from`, and every other one from its own start. `sums` adds them up, and only `result` applies the limit. An outage
//! that lasts until firedrill heals a fault has no upper bound.

mod context;
mod result;
mod service;
#[cfg(test)]
mod sum_tests;
mod sums;
#[cfg(test)]
mod tests;
mod text;
mod times;

use std::time::Duration;

use crate::claims::claim;
use crate::times::analysis::Analysis;
use crate::{Code, Measurement, spec};
pub use context::Context;
use firedrill_record::history::{FaultSpan, Record, Time};
use result::FaultResult;
use service::Service;
pub use text::failed_share;
pub use times::{ListedOutage, Recoveries, RecoveryTime};

/// Compares recovery times with the limit.
#[derive(Debug)]
pub struct Recovery(pub spec::Recovery);

impl Recovery {
    /// Measures a record.
    pub fn measure(&self, analysis: &Analysis, context: &Context) -> Measurement {
        let Some(service) = Service::new(analysis, context, &self.0) else {
            return Measurement::new(Code::NoOperations, text::NO_OPERATION);
        };
        let singles = service.results(self.0.from);
        let results: Vec<_> =
            singles.iter().map(|one| sums::add_up(one, &service.outages)).collect();
        if results.is_empty() {
            return Measurement::new(Code::NoFault, text::no_fault(self.0.fault.as_deref()));
        }

        let clock = analysis.record.clock();
        let writer = text::Writer { clock, check: &self.0, load: service.outages.load, context };
        let (evaluation, deciding) = claim::combine(&results, |one| one.evaluate(self.0.within.0));
        let summary = match deciding {
            Some(result) => writer.problem(result),
            None => writer.pass(&results),
        };
        let mut measured = Measurement::new(evaluation, summary)
            .during(deciding.map(|result| result.fault))
            .with_evidence(singles.iter().map(|result| writer.evidence(result)));
        add_figures(&mut measured, "", &results);
        // A deploy has a result for each replacement.
        for own in results.chunk_by(|one, next| one.fault.id == next.fault.id) {
            add_figures(&mut measured, &format!("fault{}_", own[0].fault.number()), own);
        }
        measured
    }

    /// Whether service was back at this time of a fault. Before the first timeout, operations may still be hanging.
    pub fn has_survived(&self, record: &Record, fault: &FaultSpan, at: Time) -> bool {
        let Some(injected) = &fault.injected else { return false };
        if at.since(injected.effective) <= record.header.workload.timeout.0 + self.0.window.0 {
            return false;
        }
        Service::new(&Analysis::new(record), &Context::default(), &self.0)
            .is_some_and(|service| service.has_survived(injected.effective, at))
    }
}

/// Adds the worst figures of these results.
fn add_figures(measured: &mut Measurement, prefix: &str, results: &[FaultResult]) {
    let mut add = |name: &str, value: Option<Duration>| {
        if let Some(value) = value {
            measured.figures.insert(format!("{prefix}{name}_ms"), value.as_secs_f64() * 1e3);
        }
    };
    let recoveries = results.iter().filter_map(FaultResult::recovery);
    if let Some(slowest) = recoveries.max_by_key(|time| time.length) {
        add("recovery", Some(slowest.length));
        add("recovery_resolution", slowest.resolution());
    }
    add("recovery_after_heal", results.iter().filter_map(FaultResult::after_heal).max());

    // The longest gap need not belong to the fault with the largest total.
    let unserved = results.iter().filter_map(|result| result.unserved);
    let largest = unserved.clone().max_by_key(|time| time.total);
    let longest = unserved.max_by_key(|time| time.longest);
    add("outage", largest.map(|time| time.total));
    add("longest_outage", longest.map(|time| time.longest));
    add("outage_resolution", largest.iter().chain(&longest).map(|time| time.resolution).max());
}
