//! Creates the checks that a scenario requests.

use firedrill_consistency::sessions::Sessions;
use firedrill_consistency::{Bank, Linearizable};
use firedrill_consistency::{convergence, counter, list_append, log, lost_writes, queue, set};

use super::{Budget, Check, Spec};
use super::{
    alert, availability, evidence, exec, latency, node_deaths, probe, recovery, redundancy,
};

impl Spec {
    /// Creates the check.
    pub fn build(&self) -> Box<dyn Check> {
        self.build_within(Budget::default())
    }

    /// Creates the check with limits for searches.
    pub fn build_within(&self, budget: Budget) -> Box<dyn Check> {
        let check: Box<dyn Check> = match self.clone() {
            Spec::Linearizable => Box::new(Linearizable::within(budget)),
            Spec::Counter => Box::new(counter::Counter),
            Spec::Set => Box::new(set::Set),
            Spec::QueueOf(spec) => Box::new(queue::Queue(spec.delivery)),
            Spec::Log => Box::new(log::Log),
            Spec::Bank => Box::new(Bank::default()),
            Spec::Sessions(spec) => Box::new(Sessions(spec.guarantees)),
            Spec::ListAppend => Box::new(list_append::ListAppend { budget }),
            Spec::Convergence => Box::new(convergence::Convergence),
            Spec::LostWrites(spec) => Box::new(lost_writes::LostWrites(spec.max)),
            Spec::Recovery(spec) => Box::new(recovery::Recovery(spec)),
            Spec::Redundancy(spec) => Box::new(redundancy::Redundancy(spec)),
            Spec::Availability(spec) => Box::new(availability::Availability(spec)),
            Spec::Latency(spec) => Box::new(latency::Latency(spec, latency::Timeouts::Count)),
            Spec::Probe(spec) => Box::new(probe::Probe(spec)),
            Spec::Alert(spec) => Box::new(alert::Alert(spec)),
            Spec::Exec(spec) => Box::new(exec::Exec(spec)),
            Spec::NodeDeaths(spec) => Box::new(node_deaths::NodeDeaths(spec)),
        };
        evidence::require(self, check)
    }
}
