//! The faults that a search may try on a system, alone and together.

use serde::Deserialize;

use crate::error::{Exclusion, SettingError};
use crate::schedule::{Cell, Matrix, Schedule, Step};
use crate::topology::{Role, Subject, Topology};
use crate::{checks, kinds};
use firedrill_record::inventory::Inventory;
use firedrill_scenario::fault::{Place, Spec};
use firedrill_scenario::plan::{self, Plan, UnsupportedReason};
use firedrill_scenario::{Diagnostic, Scenario, Target};
use firedrill_text::quantity::{Span, SpanRange};

/// The default durations of a fault, in seconds.
const LENGTHS: (u64, u64) = (1, 10);
/// By how many seconds a fault outlasts the limit for the recovery, so that its heal cannot pass for a failover.
const MARGIN: u64 = 3;

/// What the target can do.
#[derive(Clone, Copy)]
pub struct Support<'a> {
    /// Whether each trial gets a new system, with new data.
    pub is_fresh: bool,
    /// As for a plan.
    pub cannot: &'a UnsupportedReason<'a>,
    /// Further checks of a plan with one fault, such as the permissions.
    pub accept: &'a dyn Fn(&Plan) -> Result<(), Exclusion>,
}

/// The faults that a search may try.
pub struct Space<'a> {
    /// The single faults.
    pub matrix: Matrix,
    /// The durations of a fault.
    pub lengths: SpanRange,
    /// The groups and the selections.
    pub topology: Topology,
    pub(crate) scenario: &'a Scenario,
    pub(crate) support: Support<'a>,
    inventory: &'a Inventory,
}

impl<'a> Space<'a> {
    /// Finds the single faults that the scenario and the target allow. Fails if there is none.
    pub fn new(
        scenario: &'a Scenario,
        inventory: &'a Inventory,
        support: Support<'a>,
    ) -> Result<Space<'a>, Box<Diagnostic>> {
        let diagnose = |(place, error): (Place, SettingError)| {
            Box::new(scenario.sources.diagnose(place, error.to_string(), None))
        };
        validate(scenario).map_err(diagnose)?;
        let kinds = kinds::of(scenario)?;
        let topology = Topology::new(scenario, inventory, support.is_fresh)?;
        let high = Span(checks::failover_limit(scenario) + Span::secs(MARGIN).0);
        let default =
            SpanRange { low: Span::secs(LENGTHS.0), high: high.max(Span::secs(LENGTHS.1)) };
        let lengths = scenario.explore.length.map_or(default, |lengths| lengths.value);
        let rows = kinds.iter().map(|kind| kind.label.clone()).collect();
        let columns = topology.subjects.iter().map(|subject| subject.label.clone()).collect();
        let matrix = Matrix { rows, columns, ..Matrix::default() };
        let mut space = Space { matrix, lengths, topology, scenario, support, inventory };
        for (row, kind) in kinds.iter().enumerate() {
            (0..space.matrix.columns.len()).for_each(|column| space.add(kind, row, column));
        }
        if space.matrix.cells.is_empty() {
            let reason = space
                .matrix
                .exclusions
                .first()
                .map_or("no fault applies to these nodes", |(.., why)| why);
            return Err(diagnose((
                scenario.target.place,
                SettingError::NothingToTry(reason.into()),
            )));
        }
        Ok(space)
    }

    fn add(&mut self, kind: &kinds::Kind, row: usize, column: usize) {
        let subject = &self.topology.subjects[column];
        let Some(inject) = kind.on(subject) else { return };
        let rank = 2 * kind.rank + u8::from(!matches!(subject.role, Role::Leader { .. }));
        let description =
            Spec::deserialize(&inject).map(|spec| spec.describe()).unwrap_or_default();
        let step =
            Step { cell: self.matrix.cells.len(), length: self.lengths.high, overlaps: false };
        self.matrix.cells.push(Cell { row, column, rank, inject, description });
        let is_unwanted =
            kind.is_risky() && !self.support.is_fresh && self.scenario.explore.faults.is_none();
        let accept =
            |plan| if is_unwanted { Err(Exclusion::Risky) } else { (self.support.accept)(&plan) };
        if let Err(reason) = self.plan(&Schedule { steps: vec![step], seed: 0 }).and_then(accept) {
            self.matrix.cells.pop();
            // Without the fault's name, so that reports can list all faults with the same reason.
            let reason = reason.to_string().trim_start_matches(&format!("{}: ", kind.name)).into();
            self.matrix.exclusions.push((row, column, reason));
        }
    }

    pub(crate) fn subject(&self, cell: usize) -> &Subject {
        &self.topology.subjects[self.matrix.cells[cell].column]
    }

    /// Plans a trial as its run will. Fails if it exceeds the blast radius, or a rule for running systems.
    pub fn plan(&self, schedule: &Schedule) -> Result<Plan, Exclusion> {
        self.spares(schedule, &self.topology)?;
        let mut guards = self.scenario.guards.iter().map(|guard| &guard.abort_when);
        if guards.any(|guard| guard.availability.is_some() && guard.length <= self.lengths.high)
            && self.expects_outage(schedule)
        {
            return Err(Exclusion::TripsGuard);
        }
        let faults = Vec::deserialize(self.faults(schedule))
            .map_err(|e| Exclusion::Unsupported(e.to_string()))?;
        let scenario = Scenario { faults, ..self.scenario.clone() };
        let plan = plan::build(&scenario, self.inventory, schedule.seed, self.support.cannot);
        plan.map_err(|errors| {
            Exclusion::Unsupported(errors.into_iter().take(1).map(|e| e.message).collect())
        })
    }

    /// Fails if a trial would not spare the majorities of a running system that has this topology now.
    pub fn spares(&self, schedule: &Schedule, topology: &Topology) -> Result<(), Exclusion> {
        if self.support.is_fresh {
            return Ok(());
        }
        for (index, phase) in schedule.phases().enumerate() {
            let subjects: Vec<_> = phase.iter().map(|step| self.subject(step.cell)).collect();
            // After an earlier fault, a pod may have moved into the zone.
            if let Some(zone) =
                subjects.iter().skip(usize::from(index == 0)).find(|s| s.role == Role::Zone)
            {
                return Err(Exclusion::Majority(zone.label.clone()));
            }
            topology.spares(&subjects.iter().map(|s| s.label.as_str()).collect::<Vec<_>>())?;
        }
        Ok(())
    }

    /// Whether no system can be expected to serve during these faults. It is expected to survive a zone.
    pub(crate) fn expects_outage(&self, schedule: &Schedule) -> bool {
        schedule.phases().any(|phase| {
            let subjects: Vec<_> = phase.iter().map(|step| self.subject(step.cell)).collect();
            !matches!(subjects[..], [Subject { role: Role::Zone, .. }])
                && self.topology.lost_majority(&subjects).is_some()
        })
    }

    /// The cells with the same kind of fault on a part of the nodes, the smallest first.
    pub(crate) fn narrower(&self, cell: usize) -> Vec<usize> {
        let cells = &self.matrix.cells;
        let wide = self.subject(cell);
        let is_part = |other: &usize| {
            let narrow = self.subject(*other);
            cells[*other].row == cells[cell].row
                && narrow.size() < wide.size()
                && !narrow.candidates().is_disjoint(&wide.candidates())
        };
        let mut parts: Vec<usize> = (0..cells.len()).filter(is_part).collect();
        parts.sort_by_key(|part| self.subject(*part).size());
        parts
    }
}

fn validate(
    Scenario { explore, target, checks, tests, .. }: &Scenario,
) -> Result<(), (Place, SettingError)> {
    let lists = [
        explore.faults.as_ref().map(|list| (list.place, list.len())),
        explore.nodes.as_ref().map(|list| (list.place, list.len())),
    ];
    let is_invalid =
        |range: &SpanRange| range.low < Span::millis(100) || range.high > Span::secs(3600);
    if let Some((place, _)) = lists.into_iter().flatten().find(|(_, length)| *length == 0) {
        Err((place, SettingError::EmptyList))
    } else if let Some(range) = explore.length.filter(|range| is_invalid(range)) {
        Err((range.place, SettingError::Length))
    } else if matches!(&target.value, Target::Docker(docker) if docker.keep) {
        Err((target.place, SettingError::KeepsProject))
    } else if let Some((place, part)) =
        checks.iter().find_map(|c| Some((c.place, checks::own_faults(c)?)))
    {
        Err((place, SettingError::CheckOfOwnFaults(part)))
    } else if checks.is_empty() && tests.is_empty() {
        Err((Place::default(), SettingError::NoChecks))
    } else {
        Ok(())
    }
}
