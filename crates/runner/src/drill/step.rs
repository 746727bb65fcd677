//! Records a run of a user's command as a *step*, and keeps its processes in the journal meanwhile.

use super::context::Context;
use crate::journal::Undo;
use firedrill_core::event::EventKind;
use firedrill_core::transcript::mask;
use firedrill_host::command::{self, CommandEnv};
use firedrill_record::history::run::{Stage, Step};

/// A step that has begun.
///
/// If the runner dies during a command, its children must end before the teardown. Daemons of a finished command belong
/// to the user, so the processes of each step have a mark of their own.
pub(super) struct RunningStep<'a> {
    context: &'a Context,
    step: Step,
    mark: String,
    entry: Option<u32>,
}

impl<'a> RunningStep<'a> {
    pub fn begin(context: &'a Context, stage: Stage, argv: &[String]) -> RunningStep<'a> {
        let step = Step::new(stage, command::quote(argv), context.now());
        context.emit(EventKind::Step(step.clone()));
        let mark = format!("{}/{}", context.run, step.started_at.0);
        let undo = Undo::ReapProcesses { run: mark.clone() };
        let entry = context.journal.as_ref().map(|journal| journal.before(undo)).transpose();
        let entry = entry.inspect_err(|error| tracing::warn!("{error}")).ok().flatten();
        RunningStep { context, step, mark, entry }
    }

    /// The environment of its processes.
    pub fn env(&self) -> CommandEnv {
        self.context.command_env(&self.mark)
    }

    /// Keeps what its command has printed, without secrets.
    pub fn keep_output(&mut self, output: &str) {
        self.step.output = mask(output.trim_end());
    }

    pub fn finish(self, error: Option<String>) {
        let RunningStep { context, mut step, entry, .. } = self;
        context.close_entry(entry);
        step.ended_at = Some(context.now());
        step.error = error;
        context.emit(EventKind::Step(step));
    }

    /// Like [`RunningStep::finish`], but leaves its processes to the journal.
    pub fn abandon(self, error: String) {
        RunningStep { entry: None, ..self }.finish(Some(error));
    }
}
