//! Follows a running load during one fault, so that the runner knows when the rest of the fault has nothing to show.
//!
//! These figures are estimates from the latest operations. They never decide a verdict.

use std::time::Duration;

use super::kinds::Kinds;
use super::list::{OutageList, Outages};
use super::outage::{Outage, Symptom};
use super::rule::{NOTICEABLE, Rule};
use super::watch::{OutageWatch, lacks_successes, rule_of_tail};
use crate::spec;
use crate::times::intervals::Intervals;
use crate::times::load::Load;
use firedrill_record::history::{Record, Time};

/// The least time for which the service must have been back. It is the default of `recover`.
const SERVICE_MIN: Duration = Duration::from_secs(10);

/// The outages since an injection, by the rule of one check.
#[derive(Debug)]
pub struct RecoveryWatch {
    check: spec::Recovery,
    /// When the injection began.
    injected_at: Time,
    /// The outages that show an effect of the fault.
    outages: Intervals,
    /// The end of the latest outage, however slight.
    back_at: Time,
}

impl RecoveryWatch {
    /// Creates a watch that has seen no outage.
    pub fn new(check: spec::Recovery, injected_at: Time) -> RecoveryWatch {
        RecoveryWatch { check, injected_at, outages: Intervals::default(), back_at: injected_at }
    }

    /// Reads the latest operations, as [`OutageWatch::observe`] does. Returns whether the fault has caused an outage,
    /// and the service has then stayed back for as long, and for at least 10 s. Several outages count as one, from the
    /// first to the last.
    pub fn observe(&mut self, tail: &Record, steady: f64) -> bool {
        let Some(load) = Load::of_tail(tail, steady) else { return false };
        let kinds = Kinds::of(&load);
        let list = OutageList::find(&load, &kinds, rule_of_tail(&self.check));
        let outages = Outages::new(&load, &kinds, list);
        self.add(&outages);

        let now = load.ended_at;
        let Some(first) = self.outages.iter().next() else { return false };
        now.since(self.back_at) >= self.back_at.since(first.start).max(SERVICE_MIN)
            && outages.tolerates_errors(self.back_at, now, &Intervals::default())
            && outages.was_each_kind_served(self.back_at, now)
            && !lacks_successes(tail, &self.check, steady, self.injected_at)
    }

    fn add(&mut self, outages: &Outages) {
        // Operations that seemed to hang may have succeeded since, so the recent outages replace the known ones.
        let settled = (outages.load.ended_at - OutageWatch::REACH).max(self.injected_at);
        let mut all: Vec<_> = self.outages.within(Time::ZERO, settled).iter().collect();
        for outage in outages.noticeable().filter(|outage| outage.end.at > settled) {
            if outage.symptom != Symptom::StrayErrors {
                self.back_at = self.back_at.max(outage.end.at);
            }
            if is_clear(outage, &outages.rule) {
                all.push(outage.start.at.max(settled)..outage.end.at);
            }
        }
        self.outages = all.into_iter().collect();
    }
}

/// Whether an outage is more than the broken operations of a fault's first moment, or the pause of a busy machine. The
/// real outage may follow those much later.
fn is_clear(outage: &Outage, rule: &Rule) -> bool {
    match outage.symptom {
        Symptom::Errors => outage.length() >= NOTICEABLE,
        Symptom::Wait => outage.length() >= rule.window,
        Symptom::Slowness | Symptom::StrayErrors => false,
    }
}
