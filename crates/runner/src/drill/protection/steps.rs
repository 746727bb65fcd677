//! Runs and records the steps of a restore.

use futures::future::join_all;

use crate::drill::commands::{CommandRunner, Purpose};
use firedrill_core::event::EventKind;
use firedrill_record::history::Time;
use firedrill_record::history::protection::Observation;
use firedrill_scenario::fault::{At, CommandStep, RestorePhase};

/// The restore of one fault.
#[derive(Clone, Copy)]
pub(super) struct Steps<'a> {
    pub commands: &'a CommandRunner<'a>,
    pub fault: u32,
    pub all: &'a [At<CommandStep>],
}

impl Steps<'_> {
    /// Runs the steps of a phase in order. Returns whether all have succeeded.
    pub async fn run(&self, phase: RestorePhase, purpose: Purpose<'_>) -> bool {
        let context = self.commands.context;
        for step in self.all.iter().filter(|step| step.when == Some(phase)) {
            let from = context.now();
            let Some(mut result) = self.commands.run_step(step, purpose, &context.stop.soft).await
            else {
                return false;
            };
            if purpose.are_down
                && result.is_ok()
                && let Some(storage) = purpose.target.storage()
            {
                let loaded =
                    join_all(purpose.nodes.iter().map(|node| storage.load_data(node))).await;
                result = loaded.into_iter().collect::<Result<(), _>>().map_err(Into::into);
            }
            if !self.record(&step.name(), from, result.err().map(|error| error.to_string())) {
                return false;
            }
        }
        true
    }

    /// Records a step that has just ended, and returns whether it succeeded.
    pub fn record(&self, name: &str, from: Time, error: Option<String>) -> bool {
        let context = self.commands.context;
        let is_ok = error.is_none();
        let fault = self.fault;
        let name = name.into();
        let to = context.now();
        let step = Observation::RestoreStep { fault, name, from, to, error };
        context.emit(EventKind::Protection(step));
        is_ok
    }
}
