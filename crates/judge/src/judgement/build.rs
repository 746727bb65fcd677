//! The checks of [`Spec`]: as a [`Requirement`] of a run, and as a [`Check`] of any record.

use firedrill_consistency::sessions::Sessions;
use firedrill_consistency::{Bank, Linearizable};
use firedrill_consistency::{convergence, counter, list_append, log, lost_writes, queue, set};

use crate::claims::requirement::{Average, Drill, Part, RequiredReads, Requirement, Subject};
use crate::data::entries;
use crate::data::evidence;
use crate::data::exec;
use crate::data::lookups;
use crate::data::protection::restores;
use crate::data::short_wait;
use crate::drill::node_deaths;
use crate::faults::deploys;
use crate::monitoring::alert::{self, AlertUntil};
use crate::monitoring::probe;
use crate::service_levels::availability::Availability;
use crate::service_levels::latency::{Latency, Timeouts};
use crate::service_levels::recovery;
use crate::service_levels::recovery::Context;
use crate::service_levels::redundancy;
use crate::times::analysis::Analysis;
use crate::times::heals::Heals;
use crate::times::intervals::Intervals;
use crate::{Budget, Check, Code, Finding, Measurement, Names, Scope, ScopedCheck, Spec, spec};
use firedrill_record::history::Record;
use firedrill_record::inventory::Inventory;

impl Spec {
    /// Creates the check.
    pub fn build(&self) -> Box<dyn Check> {
        self.build_within(Budget::default())
    }

    /// Creates the check with limits for searches.
    pub fn build_within(&self, budget: Budget) -> Box<dyn Check> {
        Box::new(OfRecord(self.clone(), budget))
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
            Spec::Probe(_) => Subject::Monitoring,
            _ if self.judges_service() => Subject::Service,
            _ => Subject::Other,
        }
    }

    fn measure(&self, record: &Record, names: &Names, budget: Budget) -> Measurement {
        let by = |check: &dyn Check| Measurement::by(check, record, names);
        match self.clone() {
            Spec::Linearizable => by(&Linearizable::within(budget)),
            Spec::Counter => by(&counter::Counter),
            Spec::Set => by(&set::Set),
            Spec::QueueOf(spec) => by(&queue::Queue(spec.delivery)),
            Spec::Log => by(&log::Log),
            Spec::Bank => by(&Bank::default()),
            Spec::Sessions(spec) => by(&Sessions(spec.guarantees)),
            Spec::ListAppend => by(&list_append::ListAppend { budget }),
            Spec::Convergence => by(&convergence::Convergence),
            Spec::LostWrites(spec) => by(&lost_writes::LostWrites(spec.max)),
            Spec::Exec(spec) => by(&exec::Exec(spec)),
            Spec::Recovery(spec) => {
                recovery::Recovery(spec).measure(&Analysis::new(record), &Context::default())
            }
            Spec::Redundancy(spec) => {
                redundancy::Redundancy(spec).measure(record, &Heals::default())
            }
            Spec::Availability(spec) => {
                let analysis = Analysis::new(record);
                Availability(spec).measure(&analysis, analysis.phases())
            }
            Spec::Latency(spec) => {
                let analysis = Analysis::new(record);
                Latency(spec, Timeouts::Count).measure(&analysis, analysis.phases())
            }
            Spec::Probe(spec) => probe::Probe(spec).measure(&Analysis::new(record)),
            Spec::Alert(spec) => {
                alert::Alert(spec).measure(&Analysis::new(record), AlertUntil::Any)
            }
            Spec::NodeDeaths(spec) => node_deaths::NodeDeaths(spec).measure(record),
        }
    }
}

/// Measures a check of writes. If the run reads them by their IDs, the answers to those lookups explain the result.
fn measure_with_lookups(spec: &Spec, run: &Record, record: &Record, budget: Budget) -> Measurement {
    let measured = spec.measure(record, Names::none(), budget);
    if run.reads_by_id() { lookups::explain(record, measured) } else { measured }
}

/// A check of a record without its run.
struct OfRecord(Spec, Budget);

impl Check for OfRecord {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn check(&self, record: &Record) -> Finding {
        self.check_named(record, Names::none())
    }

    fn check_named(&self, record: &Record, names: &Names) -> Finding {
        evidence::require(self.0.subject(), record, self.0.measure(record, names, self.1))
            .into_finding()
    }
}

impl Requirement for ScopedCheck {
    fn name(&self) -> &'static str {
        self.spec.name()
    }

    fn subject(&self) -> Subject {
        self.spec.subject()
    }

    fn measure(&self, Drill { run, record, analysis, whole, budget, .. }: Drill) -> Measurement {
        if let Err(reason) = self.spec.judges(&record.header.workload) {
            return Measurement::new(Code::ModelUnsupported, reason);
        }
        // In its own phases, a rare kind of operation would count as faulted until its first operations after the heal,
        // and pass with them.
        let is_part = matches!(self.scope, Scope::Operation(_));
        let is_faulted = self.average().is_some_and(|average| average.when == spec::When::Faulted);
        // A deploy without a rollback counts as a fault until the end of the load.
        let extended = if is_part && is_faulted { deploys::without_end(run, &run) } else { None };
        let of_extended = extended.as_ref().map(Analysis::new);
        let with_phases = if is_part { of_extended.as_ref().unwrap_or(whole) } else { analysis };
        match self.spec.clone() {
            Spec::Availability(spec) => Availability(spec).measure(analysis, with_phases.phases()),
            Spec::Latency(spec) => {
                Latency(spec, self.timeouts).measure(analysis, with_phases.phases())
            }
            Spec::Probe(spec) => probe::Probe(spec).measure(analysis),
            Spec::Recovery(spec) => {
                let measured =
                    recovery::Recovery(spec.clone()).measure(analysis, &Context::of(run));
                restores::add_times(run, &spec, measured)
            }
            Spec::Redundancy(spec) => redundancy::Redundancy(spec).measure(record, &Heals::of(run)),
            Spec::Alert(spec) => alert::Alert(spec).measure(analysis, self.until),
            Spec::Set => measure_with_lookups(&self.spec, run, record, budget),
            Spec::LostWrites(spec) => {
                let measure = |one: &Record| measure_with_lookups(&self.spec, run, one, budget);
                short_wait::qualify(run, spec.max, entries::measure_losses(run, record, measure))
            }
            spec => spec.measure(record, Names::none(), budget),
        }
    }

    fn stalls(&self, analysis: &Analysis) -> Intervals {
        match &self.spec {
            Spec::Probe(spec) => probe::stalls(spec, analysis),
            other => other.subject().stalls(analysis),
        }
    }

    fn without_stalls(&self, record: &Record) -> Option<Record> {
        let Spec::Probe(spec) = &self.spec else { return None };
        probe::without_stalls(spec, record)
    }

    fn case_name(&self) -> String {
        match &self.spec {
            Spec::Exec(spec::Exec { name: Some(name), .. }) => format!("exec {name}"),
            spec => {
                let region = self.region.as_ref().map(|name| format!(" in {name}"));
                self.scope.qualify(spec.name()) + &region.unwrap_or_default()
            }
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
        // These checks would report the writes that a restore is expected to lose.
        let misreads_losses =
            matches!(self.spec, Spec::Set | Spec::LostWrites(_) | Spec::Linearizable);
        let mut part = if misreads_losses
            && let Some((reduced, remark)) =
                restores::without_expected_losses(run, has_data_loss_check)
        {
            let in_scope = self.scope.select(&reduced)?;
            Part { record: Some(in_scope.unwrap_or(reduced)), remark: Some(remark) }
        } else {
            Part { record: self.scope.select(run)?, remark: None }
        };

        if let Spec::Recovery(rule) = &self.spec {
            let record = part.record.as_ref().unwrap_or(&run);
            if let Some(in_steps) = deploys::in_steps(run, record, rule.from) {
                part.record = Some(in_steps);
            }
        }
        if self.average().is_some_and(|average| average.when == spec::When::Faulted) {
            let record = part.record.as_ref().unwrap_or(&run);
            if let Some(without_end) = deploys::without_end(run, record) {
                part.record = Some(without_end);
            }
        }
        if self.spec == Spec::Convergence {
            if self.scope == Scope::All
                && let Some(with_entries) = entries::as_replicas(run)
            {
                part.record = Some(with_entries);
            }
            // The nodes that refuse to serve are not compared.
            let refusing = run.refusing_nodes();
            if !refusing.is_empty() {
                let record = part.record.get_or_insert_with(|| run.clone());
                let inventory = &mut record.header.inventory;
                let others = inventory.nodes().iter().filter(|node| !refusing.contains(&&node.id));
                *inventory = Inventory::new(others.cloned().collect());
            }
        }
        Ok(part)
    }
}
