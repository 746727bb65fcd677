//! Runs the steps of failovers, switchovers and failbacks.
//!
//! Invariant: once the drill ends, no step starts. A running command, `stop` or `start` may finish, and all waits end.
//!
//! On a system that outlives the drill, the journal says how far each unfinished runbook has come.

mod lost_zones;
mod primaries;
mod programs;
mod progress;
mod questions;
mod reach;
mod selection;
mod step;
mod switchover;

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;

use super::commands::CommandRunner;
use super::context::Context;
use super::reconcile::Reconciler;
use crate::error::Abort;
use firedrill_core::event::EventKind;
use firedrill_platform::provider::Prepared;
use firedrill_record::history::Change;
use firedrill_record::history::Time;
use firedrill_record::history::runbook::{Phase, Primaries, RunbookFact, StepRecord, StepState};
use firedrill_record::inventory::NodeId;
use firedrill_scenario::Scenario;
use firedrill_scenario::fault::{At, CommandStep, Effect, Procedure};
use firedrill_scenario::plan::PlannedFault;
use lost_zones::LostZones;
pub(super) use primaries::PrimaryCount;
use progress::Unfinished;
pub(super) use questions::Questions;

/// A node may end this long after the last step that can have stopped it.
const STOP_DELAY: Duration = Duration::from_secs(5);

pub(super) struct Runbooks<'a> {
    context: &'a Context,
    pub commands: &'a CommandRunner<'a>,
    reconciler: &'a Reconciler,
    prepared: Option<&'a Prepared>,
    pub lost_zones: LostZones,
    pub questions: Questions,
    /// The nodes of each fault.
    victims: Mutex<BTreeMap<u32, Vec<NodeId>>>,
    /// By the ID of their fault.
    unfinished: Mutex<BTreeMap<u32, Unfinished>>,
    /// Held while their entries in the journal change.
    journal_turn: tokio::sync::Mutex<()>,
}

/// Why a step has not succeeded.
enum Failure {
    Failed(String),
    Interrupted,
    Unconfirmed,
}

/// Records the steps of a fault before they run, so that the report also has those that never do.
pub(super) fn announce(context: &Context, fault: &PlannedFault) {
    fault.steps().for_each(|step| record(context, &planned(fault.id, step)));
}

fn planned(fault: u32, (phase, number, step): (Phase, usize, &At<CommandStep>)) -> StepRecord {
    let mut record = StepRecord::new(fault, phase, number, step.name());
    record.what = step.describe();
    record.line = step.place.file_line();
    record
}

fn record(context: &Context, step: &StepRecord) {
    context.emit(EventKind::Runbook(RunbookFact::Step(step.clone())));
}

impl<'a> Runbooks<'a> {
    pub fn new(
        commands: &'a CommandRunner<'a>,
        reconciler: &'a Reconciler,
        prepared: Option<&'a Prepared>,
    ) -> Runbooks<'a> {
        Runbooks {
            context: commands.context,
            commands,
            reconciler,
            prepared,
            questions: Questions::default(),
            lost_zones: LostZones::default(),
            victims: Mutex::default(),
            unfinished: Mutex::default(),
            journal_turn: Default::default(),
        }
    }

    /// Keeps the nodes of a fault, and records whether requests can reach them.
    pub fn note_injection(&self, fault: &PlannedFault, effect: &Effect, change: &Change) {
        self.victims.lock().insert(fault.id, effect.victims.clone());
        if change.unproven.is_some() {
            return;
        }
        let Some(scenario) = self.scenario() else { return };
        let all = self.commands.nodes();
        let group = scenario.workload.as_ref().and_then(|load| load.group.as_ref());
        let entries = group.and_then(|name| scenario.members.get(name.as_str())).unwrap_or(&all);
        let keeps_data = matches!(
            Procedure::of(fault.by_runner.as_deref()),
            Procedure::Conditions | Procedure::Disk(_)
        );
        if keeps_data && reach::is_out_of_reach(effect, &all, entries) {
            self.context.emit(EventKind::Runbook(RunbookFact::OutOfReach(fault.id)));
        }
    }

    /// Records the leaders that a fault with a failover may hit or move. Call it before the injection.
    pub fn record_leaders(&self, fault: &PlannedFault) {
        let leaders = self.commands.systems.all().filter_map(|system| {
            Some(Primaries::new(system.name().map(String::from), [system.watched_leader()?].into()))
        });
        if fault.has_steps(Phase::Failover) {
            self.context
                .emit(EventKind::Runbook(RunbookFact::Leaders(fault.id, leaders.collect())));
        }
    }

    fn scenario(&self) -> Option<&Scenario> {
        self.prepared.map(|prepared| &prepared.scenario)
    }

    fn outlives_drill(&self) -> bool {
        self.scenario().is_some_and(|scenario| !scenario.target.is_created())
    }

    /// Runs one list of steps. `Err`: the drill has to end.
    pub async fn run(&self, fault: &PlannedFault, phase: Phase) -> Result<(), Abort> {
        let mut stopped = vec![];
        if phase == Phase::Failover && fault.kind().is_command() {
            stopped = self.victims.lock().get(&fault.id).cloned().unwrap_or_default();
        }
        // Only a measurement shows what the user's command has done to its nodes.
        let are_closed = || self.wait(reach::are_closed(&self.commands.systems.workload, &stopped));
        let (before, result) = tokio::join!(are_closed(), Box::pin(self.run_steps(fault, phase)));
        if matches!(before, Ok(true)) && matches!(are_closed().await, Ok(true)) {
            self.context.emit(EventKind::Runbook(RunbookFact::OutOfReach(fault.id)));
        }
        self.allow_stops_until(fault.id, self.context.now() + STOP_DELAY);
        result
    }

    /// Sets until when the commands of a fault's steps may stop any node, if it has run one.
    fn allow_stops_until(&self, fault: u32, end: Time) {
        if let Some(until) = self.reconciler.states.runbook_commands.lock().get_mut(&fault) {
            *until = end;
        }
    }

    async fn run_steps(&self, fault: &PlannedFault, phase: Phase) -> Result<(), Abort> {
        let steps: Vec<_> = fault.steps().enumerate().filter(|(_, step)| step.0 == phase).collect();
        for (index, step) in steps {
            if self.commands.ending.is_cancelled() {
                return Err(Abort::Interrupted);
            }
            self.note_progress(fault, index, false).await?;
            let mut own = planned(fault.id, step);
            own.state = StepState::Running;
            own.from = Some(self.context.now());
            let result = self.run_step(step.2, &mut own).await;
            self.finish(own, result)?;
            self.note_progress(fault, index, true).await?;
        }
        Ok(())
    }

    fn finish(&self, mut step: StepRecord, result: Result<(), Failure>) -> Result<(), Abort> {
        let name = format!("{} step `{}`", step.phase, step.name);
        let (state, result) = match result {
            Ok(()) => (StepState::Done, Ok(())),
            // The early heal may be the cause.
            Err(_) if self.commands.ending.is_cancelled() => {
                (StepState::Interrupted, Err(Abort::Interrupted))
            }
            Err(Failure::Failed(why)) => (StepState::Failed(why), Err(Abort::StepFailed(name))),
            Err(Failure::Interrupted) => (StepState::Interrupted, Err(Abort::Interrupted)),
            Err(Failure::Unconfirmed) => {
                (StepState::Interrupted, Err(Abort::StepUnconfirmed(name)))
            }
        };
        step.state = state;
        step.to = Some(self.context.now());
        record(self.context, &step);
        result
    }
}
