//! Leads from a [`Spec`] to its rule: as a [`Requirement`] of a run, and as a [`Check`] of a record.

use firedrill_consistency::sessions::Sessions;
use firedrill_consistency::{Bank, Linearizable};
use firedrill_consistency::{convergence, counter, list_append, log, lost_writes, queue, set};

use crate::claims::requirement::{Average, Drill, Part, RequiredReads, Requirement, Subject};
use crate::data::entries;
use crate::data::evidence;
use crate::data::exec;
use crate::data::lookups;
use crate::data::protection::{self, restores};
use crate::data::short_wait;
use crate::delivery::{self, DeliveryCheck, DeliveryGuarantee, reception};
use crate::drill::node_deaths;
use crate::faults::deploys;
use crate::monitoring::alert;
use crate::monitoring::probe;
use crate::service_levels::availability::Availability;
use crate::service_levels::latency::Latency;
use crate::service_levels::recovery;
use crate::service_levels::recovery::Context;
use crate::service_levels::redundancy;
use crate::times::analysis::Analysis;
use crate::times::heals::Heals;
use crate::times::intervals::Intervals;
use crate::times::timeline::Timeline;
use crate::{Budget, Check, Code, Finding, Measurement, Names, RunCheck, Scope, Spec, spec};
use firedrill_record::history::Record;
use firedrill_record::inventory::Inventory;

impl Spec {
    /// Judges a record by this check alone, without the doubts of a drill.
    pub fn check(&self, record: &Record) -> Finding {
        self.build_within(Budget::default()).check(record)
    }

    /// Creates the check with limits for searches.
    pub fn build_within(&self, budget: Budget) -> Box<dyn Check> {
        Box::new(OfRecord(self.clone(), budget))
    }

    fn subject(&self) -> Subject {
        match self {
            Spec::Counter | Spec::Set | Spec::Log | Spec::Duplicates(_) => {
                Subject::Data(RequiredReads::EachObject)
            }
            Spec::Queue(spec::Queue { delivery: queue::Delivery::AtMostOnce })
            | Spec::LostWrites(_) => Subject::Data(RequiredReads::WithLosses),
            Spec::Linearizable
            | Spec::Sessions(_)
            | Spec::Queue(_)
            | Spec::Bank
            | Spec::ListAppend => Subject::Data(RequiredReads::AfterFaults),
            Spec::Convergence(_) => Subject::Data(RequiredReads::CheckSpecific),
            Spec::Exec(_)
            | Spec::Delivery(_)
            | Spec::Reconnect(_)
            | Spec::Calls(_)
            | Spec::Invariant(_) => Subject::Effects,
            Spec::Probe(_) => Subject::Monitoring,
            Spec::Availability(_) | Spec::Latency(_) | Spec::Recovery(_) | Spec::Scaling(_) => {
                Subject::Service
            }
            Spec::Regression(_) => Subject::Results,
            _ => Subject::Other,
        }
    }

    /// Why it has nothing to judge in a run, if that is not a mistake. A base may have it for all of its drills.
    pub(crate) fn why_not_applicable(&self, record: &Record) -> Option<&'static str> {
        match self {
            Spec::OnePrimary(check) => check.why_not_applicable(record),
            Spec::ForcedLogins(check) => check.why_not_applicable(record),
            _ => None,
        }
    }

    fn measure(&self, drill: Drill, names: &Names) -> Measurement {
        let Drill { run, record, analysis, budget, .. } = drill;
        let by = |check: &dyn Check| Measurement::by(check, record, names);
        match self {
            Spec::Linearizable => by(&Linearizable::within(budget)),
            Spec::Counter => by(&counter::Counter),
            Spec::Set => with_lookups(run, record, by(&set::Set)),
            Spec::Queue(spec) => by(&queue::Queue(spec.delivery)),
            Spec::Log => by(&log::Log),
            Spec::Bank => by(&Bank::default()),
            Spec::Sessions(spec) => by(&Sessions(spec.guarantees.clone())),
            Spec::ListAppend => by(&list_append::ListAppend { budget }),
            Spec::Convergence(_) => by(&convergence::Convergence),
            Spec::LostWrites(spec) => {
                let check = lost_writes::LostWrites(spec.max);
                let measure =
                    |one: &Record| with_lookups(run, one, Measurement::by(&check, one, names));
                short_wait::qualify(run, spec.max, entries::measure_losses(run, record, measure))
            }
            Spec::Recovery(spec) => {
                let measured =
                    recovery::Recovery(spec.clone()).measure(analysis, &Context::of(run));
                restores::add_times(run, spec, doubt_slow_subscribers(run, spec, measured))
            }
            Spec::Redundancy(spec) => {
                redundancy::Redundancy(spec.clone()).measure(record, &Heals::of(run))
            }
            Spec::Availability(spec) => self.in_phases(drill, spec.when, |phases| {
                Availability(spec.clone()).measure(analysis, phases)
            }),
            Spec::Latency(spec) => self.in_phases(drill, spec.when, |phases| {
                Latency(spec.clone()).measure(analysis, phases)
            }),
            Spec::Probe(spec) => probe::Probe(spec.clone()).measure(analysis),
            Spec::Alert(spec) => alert::Alert(spec.clone()).measure(analysis),
            Spec::Exec(spec) => by(&exec::Exec(spec.clone())),
            Spec::NodeDeaths(spec) => node_deaths::NodeDeaths(spec.clone()).measure(record),
            Spec::Delivery(check) => with_proposal(drill, check, check.measure(drill)),
            Spec::Reconnect(check) => check.measure(drill),
            Spec::Regression(check) => check.measure(drill),
            Spec::Scaling(check) => check.measure(drill),
            Spec::Calls(check) => check.measure(drill),
            Spec::Invariant(check) => check.measure(drill),
            Spec::BackToNormal(check) => check.measure(drill),
            Spec::ForcedLogins(check) => check.measure(drill),
            Spec::Duplicates(check) => check.measure(drill),
            Spec::OnePrimary(check) => check.measure(drill),
            Spec::DataLoss(check) => check.measure(run),
            Spec::Erasure(check) => check.measure_erasure(run),
            Spec::Revocation(check) => check.measure_revocation(run),
            Spec::NoPlaintext(check) => check.measure(run),
        }
    }

    /// Measures an average with the phases that apply to it.
    fn in_phases(
        &self,
        Drill { run, analysis, whole, .. }: Drill,
        when: spec::When,
        measure: impl FnOnce(&Timeline) -> Measurement,
    ) -> Measurement {
        if self.scope() == Scope::All {
            return measure(analysis.phases());
        }
        // In its own phases, a rare kind of operation would count as faulted until its first operations after the heal,
        // and pass with them. A deploy without a rollback counts as a fault until the end of the load.
        if when == spec::When::Faulted
            && let Some(extended) = deploys::without_end(run, run)
        {
            return measure(Analysis::new(&extended).phases());
        }
        measure(whole.phases())
    }
}

/// If the run reads its writes by their IDs, the answers to those lookups explain the result.
fn with_lookups(run: &Record, part: &Record, measured: Measurement) -> Measurement {
    if run.reads_by_id() { lookups::explain(part, measured) } else { measured }
}

/// Servers disconnect slow subscribers, so an outage may be firedrill's own.
fn doubt_slow_subscribers(
    run: &Record,
    rule: &spec::Recovery,
    mut measured: Measurement,
) -> Measurement {
    let has_subscribers = rule.of.as_deref().is_none_or(|side| side == delivery::RECEIVE);
    if has_subscribers && measured.evaluation.is_violation() && delivery::has_slow_subscribers(run)
    {
        measured.evaluation = Code::RunnerBusy.into();
        measured.summary += delivery::MAY_BE_LOCAL;
    }
    measured
}

/// If a check of delivery that the scenario has not written fails for lost messages, says how to allow those.
fn with_proposal(drill: Drill, check: &DeliveryCheck, mut measured: Measurement) -> Measurement {
    let is_loss = matches!(measured.evaluation.code(), Code::LostMessage | Code::MissedMessage);
    if is_loss
        && check.is_implied
        && check.guarantee != DeliveryGuarantee::AtMostOnce
        && !drill.has_data_loss_check
        && let Some(proposal) = protection::proposal(drill.run)
    {
        measured.evidence.insert(0, proposal);
    }
    measured
}

/// A check that judges a record alone.
struct OfRecord(Spec, Budget);

impl Check for OfRecord {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn check(&self, record: &Record) -> Finding {
        self.check_named(record, Names::none())
    }

    fn check_named(&self, record: &Record, names: &Names) -> Finding {
        let is_end_to_end = matches!(self.0, Spec::Recovery(spec::Recovery { of: None, .. }));
        let end_to_end = if is_end_to_end { reception::end_to_end(record) } else { None };
        let analysis = Analysis::new(end_to_end.as_ref().unwrap_or(record));
        let drill = Drill { budget: self.1, ..Drill::of(record, &analysis).with_part(&analysis) };
        evidence::require(self.0.subject(), record, self.0.measure(drill, names)).into_finding()
    }
}

impl Requirement for RunCheck {
    fn subject(&self) -> Subject {
        self.spec.subject()
    }

    fn measure(&self, drill: Drill) -> Measurement {
        match self.spec.judges(&drill.record.header.workload) {
            Ok(()) => self.spec.measure(drill, Names::none()),
            Err(reason) => Measurement::new(Code::ModelUnsupported, reason),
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
            if self.scope == Scope::All {
                part.record = reception::end_to_end(run);
            }
            let record = part.record.as_ref().unwrap_or(run);
            if let Some(in_steps) = deploys::in_steps(run, record, rule.from) {
                part.record = Some(in_steps);
            }
        }
        if self.average().is_some_and(|average| average.when == spec::When::Faulted) {
            let record = part.record.as_ref().unwrap_or(run);
            if let Some(without_end) = deploys::without_end(run, record) {
                part.record = Some(without_end);
            }
        }
        if matches!(self.spec, Spec::Convergence(_)) {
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
