//! The worst record that the real loss of a machine could have made, if a silent pod was not ready too soon.
//!
//! A probe that fails without the network takes the pod out of its Services, and alerts its operator. On a lost
//! machine, no kubelet reports that, and both wait for the cluster's grace period. So trouble that ended with the pod's
//! readiness would have lasted that much longer. Trouble that ended earlier, or much later, was ended by the system
//! itself.

use std::ops::Range;
use std::time::Duration;

use crate::times::load::{Load, Point};
use crate::times::outages::NOTICEABLE;
use crate::times::window::Window;
use firedrill_record::history::cluster::ClusterFact;
use firedrill_record::history::{NodeEventKind, Noticed, Operation, Outcome, Record, Stage, Time};
use firedrill_record::inventory::NodeId;

/// An outage that ends within this time of a step of the cluster has waited for that step. The endpoints of a Service
/// follow within a second or two.
pub const PROPAGATION_TIME: Duration = Duration::from_secs(4);

/// The length of the samples of the load that show how it went before and after such a step.
const SAMPLE_TIME: Duration = Duration::from_secs(2);

/// A silent pod that was not ready too soon.
#[derive(Debug, Clone, Copy)]
pub struct EarlyDetection<'a> {
    pub node: &'a NodeId,
    silent_at: Time,
    not_ready_at: Time,
    /// How much longer it would have been ready during its fault.
    pub missing: Duration,
}

impl<'a> EarlyDetection<'a> {
    /// Those of a run.
    pub fn all(record: &'a Record) -> Vec<EarlyDetection<'a>> {
        let mut all = vec![];
        for observation in &record.cluster {
            let ClusterFact::NotReadyEarly { after, grace_period } = observation.fact else {
                continue;
            };
            let mut windows = Window::all(record);
            let Some(window) = windows.find(|one| one.fault.id == observation.fault) else {
                continue;
            };
            let node = &observation.node;
            let silent_at = window.injected.issued;
            let event = record.nodes.iter().find(|event| {
                event.node == *node
                    && event.at >= silent_at
                    && event.kind == NodeEventKind::Noticed(Noticed::NotReady)
            });
            let not_ready_at = event.map_or(silent_at + after.0, |event| event.at);
            let mut missing = grace_period.0.saturating_sub(after.0);
            if let Some(heal) = &window.fault.healed {
                missing = missing.min(heal.issued.since(not_ready_at));
            }
            all.push(EarlyDetection { node, silent_at, not_ready_at, missing });
        }
        all
    }

    /// Lets the operations of the missing time fare like those before it, and postpones the reaction to its end.
    /// Returns `false`, and changes nothing, if the load does not depend on the pod's readiness.
    pub fn add_missing_time(&self, load: &Load, worst: &mut Record) -> bool {
        let harm = Harm::new(load, self.silent_at);
        let reacted_at = self.not_ready_at + PROPAGATION_TIME;
        let sample_start = self.silent_at.max(self.not_ready_at - SAMPLE_TIME);
        let before = load.between(sample_start, self.not_ready_at);
        let after = load.between(reacted_at, reacted_at + SAMPLE_TIME);
        let has_improved = 2.0 * harm.share(after) < harm.share(before);
        if self.missing.is_zero() || !has_improved || !self.was_harmed_until_then(load, &harm) {
            return false;
        }

        let noticed_at = self.not_ready_at + self.missing;
        harm.repeat(before.iter().cycle(), worst, self.not_ready_at..noticed_at);
        let reaction = load.between(self.not_ready_at, reacted_at);
        harm.repeat(reaction.iter(), worst, noticed_at..noticed_at + PROPAGATION_TIME);
        true
    }

    /// Whether the harm lasted until the pod was not ready. If it affects only some operations, it has gaps.
    fn was_harmed_until_then(&self, load: &Load, harm: &Harm) -> bool {
        let mut last = self.silent_at;
        let mut longest_gap = NOTICEABLE;
        for point in load.between(self.silent_at, self.not_ready_at) {
            if harm.affects(point) {
                longest_gap = longest_gap.max(point.at().since(last));
                last = point.at();
            }
        }
        let reaction = load.between(self.not_ready_at, self.not_ready_at + PROPAGATION_TIME);
        last + 2 * longest_gap >= self.not_ready_at || reaction.iter().any(|one| harm.affects(one))
    }
}

/// Tells the operations that a fault has harmed: they failed, or were much slower than before it.
struct Harm {
    slow: Duration,
    timeout: Duration,
}

impl Harm {
    fn new(load: &Load, injected_at: Time) -> Harm {
        let earlier = load.between(injected_at - SAMPLE_TIME, injected_at).iter();
        let answered = earlier.filter(|point| point.is_ok() && point.returned() < injected_at);
        let usual = answered.map(Point::duration).max().unwrap_or_default();
        Harm { slow: NOTICEABLE.max(2 * usual), timeout: load.record.header.workload.timeout.0 }
    }

    fn affects(&self, point: &Point) -> bool {
        !point.is_ok() || point.duration() > self.slow
    }

    fn share(&self, points: &[Point]) -> f64 {
        let harmed = points.iter().filter(|point| self.affects(point)).count();
        harmed as f64 / points.len().max(1) as f64
    }

    /// Does the harm of each example to one operation of this time, in order. No operation gets better.
    fn repeat<'a>(
        &self,
        examples: impl Iterator<Item = &'a Point<'a>>,
        record: &mut Record,
        time: Range<Time>,
    ) {
        let operations = record.operations.iter_mut();
        let in_time =
            operations.filter(|one| one.stage == Stage::Load && time.contains(&one.invoked));
        for (operation, example) in in_time.zip(examples) {
            if self.affects(example) && operation.outcome.is_ok() {
                self.apply(example, operation);
            }
        }
    }

    fn apply(&self, example: &Point, operation: &mut Operation) {
        let mut duration = self.timeout;
        match example.operation() {
            Some(ended) if ended.returned.is_some() => {
                duration = example.duration();
                if !ended.outcome.is_ok() {
                    operation.outcome = ended.outcome.clone();
                }
            }
            _ => operation.outcome = Outcome::Unknown("time-out".into()),
        }
        operation.returned = operation.returned.max(Some(operation.invoked + duration));
    }
}
