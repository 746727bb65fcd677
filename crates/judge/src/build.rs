//! The checks of [`Spec`]: as a [`Requirement`] of a run, and as a [`Check`] of any record.

use std::time::Duration;

use firedrill_consistency::sessions::Sessions;
use firedrill_consistency::{Bank, Linearizable};
use firedrill_consistency::{convergence, counter, list_append, log, lost_writes, queue, set};

use super::availability::Availability;
use super::heals::Heals;
use super::latency::{Latency, Timeouts};
use super::load::Load;
use super::protection::restores;
use super::requirement::{Average, Drill, Part, RequiredReads, Requirement, Subject};
use super::timeline::Timeline;
use super::{Budget, Check, Code, Finding, Names, Scope, ScopedCheck, Spec, spec};
use super::{alert, deploys, evidence, exec, node_deaths, probe, recovery, redundancy};
use firedrill_record::history::Record;
use firedrill_record::inventory::Inventory;

impl Spec {
    /// Creates the check.
    pub fn build(&self) -> Box<dyn Check> {
        self.build_within(Budget::default())
    }

    /// Creates the check with limits for searches.
    pub fn build_within(&self, budget: Budget) -> Box<dyn Check> {
        Box::new(WithWitnesses(self.measurement(budget), self.subject()))
    }

    fn subject(&self) -> Subject {
        match self {
            Spec::Counter | Spec::Set | Spec::Log => Subject::Data(RequiredReads::EachObject),
            Spec::QueueOf(crate::spec::Queue { delivery: queue::Delivery::AtMostOnce })
            | Spec::LostWrites(_) => Subject::Data(RequiredReads::WithLosses),
            Spec::Linearizable
            | Spec::Sessions(_)
            | Spec::QueueOf(_)
            | Spec::Bank
            | Spec::ListAppend => Subject::Data(RequiredReads::AfterFaults),
            Spec::Convergence => Subject::Data(RequiredReads::CheckSpecific),
            Spec::Exec(_) => Subject::Effects,
            _ if self.judges_service() => Subject::Service,
            _ => Subject::Other,
        }
    }

    fn measurement(&self, budget: Budget) -> Box<dyn Check> {
        match self.clone() {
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
            Spec::Availability(spec) => Box::new(Availability(spec)),
            Spec::Latency(spec) => Box::new(Latency(spec, Timeouts::Count)),
            Spec::Probe(spec) => Box::new(probe::Probe(spec)),
            Spec::Alert(spec) => Box::new(alert::Alert(spec)),
            Spec::Exec(spec) => Box::new(exec::Exec(spec)),
            Spec::NodeDeaths(spec) => Box::new(node_deaths::NodeDeaths(spec)),
        }
    }
}

/// A check of a record without its run.
struct WithWitnesses(Box<dyn Check>, Subject);

impl Check for WithWitnesses {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn check(&self, record: &Record) -> Finding {
        self.check_named(record, Names::none())
    }

    fn check_named(&self, record: &Record, names: &Names) -> Finding {
        evidence::require(self.1, record, self.0.check_named(record, names))
    }
}

impl Requirement for ScopedCheck {
    fn name(&self) -> &'static str {
        self.spec.name()
    }

    fn subject(&self) -> Subject {
        self.spec.subject()
    }

    fn measure(&self, Drill { run, record, budget, .. }: Drill) -> Finding {
        if let Err(reason) = self.spec.judges(&record.header.workload) {
            return Finding::new(Code::ModelUnsupported, reason);
        }
        // In its own phases, a rare kind of operation would count as faulted until its first operations after the heal,
        // and pass with them.
        let is_part = matches!(self.scope, Scope::Operation(_));
        let is_faulted = self.average().is_some_and(|average| average.when == spec::When::Faulted);
        let extended =
            (is_part && is_faulted).then(|| deploys::without_end(run, &run.record)).flatten();
        let whole =
            is_part.then(|| Load::from_record(extended.as_ref().unwrap_or(&run.record))).flatten();
        let phases = whole.as_ref().map(Timeline::from_load);
        match self.spec.clone() {
            Spec::Availability(spec) => Availability(spec).check_in(record, phases.as_ref()),
            Spec::Latency(spec) => Latency(spec, self.timeouts).check_in(record, phases.as_ref()),
            Spec::Recovery(spec) => {
                let finding = recovery::Recovery(spec.clone()).check_with(record, &Heals::of(run));
                restores::add_times(run, &spec, finding)
            }
            spec => spec.measurement(budget).check(record),
        }
    }

    fn missed_samples(&self, record: &Record) -> Option<Duration> {
        let Spec::Probe(spec) = &self.spec else { return None };
        crate::probe::missed_samples(spec, record)
    }

    fn case_name(&self) -> String {
        match &self.spec {
            Spec::Exec(spec::Exec { name: Some(name), .. }) => format!("exec {name}"),
            spec => self.scope.qualify(spec.name()),
        }
    }

    fn needs_fault(&self) -> bool {
        self.spec.needs_fault()
    }

    fn average(&self) -> Option<Average> {
        let (when, share) = match &self.spec {
            Spec::Availability(rule) => (rule.when, Some(("availability_percent", rule.at_least))),
            Spec::Probe(spec::Probe { within: None, holds: Some(least), when, .. }) => {
                (when.unwrap_or_default(), Some(("probe_good_percent", *least)))
            }
            Spec::Latency(rule) => (rule.when, None),
            _ => return None,
        };
        Some(Average { when, share })
    }

    fn select(&self, Drill { run, has_data_loss_check, .. }: Drill) -> Result<Part, String> {
        let misreads_losses =
            matches!(self.spec, Spec::Set | Spec::LostWrites(_) | Spec::Linearizable);
        let reduced =
            misreads_losses.then(|| restores::without_expected_losses(run, has_data_loss_check));
        let (reduced, remark) = reduced.flatten().unzip();
        let record = self.scope.select(reduced.as_ref().unwrap_or(run))?;
        let mut record = record.or(reduced.map(|run| run.record));
        if let Spec::Recovery(rule) = &self.spec {
            record = deploys::in_steps(run, record.as_ref().unwrap_or(&run.record), rule.from)
                .or(record);
        }
        if self.average().is_some_and(|average| average.when == spec::When::Faulted) {
            record = deploys::without_end(run, record.as_ref().unwrap_or(&run.record)).or(record);
        }
        let refusing = run.refusing_nodes();
        if self.spec == Spec::Convergence && !refusing.is_empty() {
            let inventory = &mut record.get_or_insert_with(|| run.record.clone()).header.inventory;
            let others = inventory.nodes().iter().filter(|node| !refusing.contains(&&node.id));
            *inventory = Inventory::new(others.cloned().collect());
        }
        Ok(Part { record, remark })
    }
}
