//! What all parts of a drill use: its clock, its record, its journal, and the requests to stop.

use std::path::PathBuf;
use std::sync::Arc;

use tokio::sync::watch;

use crate::control::Stop;
use crate::error::Abort;
use crate::events::Bus;
use crate::journal::{Journal, Undo};
use firedrill_core::event::EventKind;
use firedrill_host::command::CommandEnv;
use firedrill_record::history::Time;
use firedrill_record::history::action::{Action, ActionKind};
use firedrill_record::history::run::HISTORY_FILE;
use firedrill_workload::Clock;

/// It has no state of the nodes or of the faults. That belongs to the parts.
#[derive(Clone)]
pub(super) struct Context {
    /// The run's name.
    pub run: String,
    /// The run's folder.
    pub folder: PathBuf,
    pub clock: Clock,
    pub bus: Arc<Bus>,
    pub stop: Stop,
    /// Records how to revert each change. Absent only in tests.
    pub journal: Option<Arc<Journal>>,
    /// The firedrill binary, which starts the user's commands and kills them when the runner dies.
    pub guard: Option<PathBuf>,
    /// Why a proxy could not decrypt a call, once that has happened.
    pub decryption_failure: watch::Sender<Option<String>>,
}

impl Context {
    pub fn now(&self) -> Time {
        self.clock.now()
    }

    pub fn emit(&self, kind: EventKind) {
        self.bus.emit(kind);
    }

    pub fn record_action(&self, by: Option<&str>, kind: ActionKind) {
        self.emit(EventKind::Action(Action::new(self.now(), by.map(String::from), kind)));
    }

    /// The file that has the record so far.
    pub fn history(&self) -> PathBuf {
        self.folder.join(HISTORY_FILE)
    }

    /// Records how to revert changes before they are made. Returns the IDs of their entries, if there is a journal.
    pub async fn journal(
        &self,
        changes: impl IntoIterator<Item = impl Into<Undo>>,
    ) -> Result<Vec<u32>, Abort> {
        let Some(journal) = &self.journal else { return Ok(vec![]) };
        journal.record(changes.into_iter().map(Into::into).collect()).await.map_err(Abort::failed)
    }

    /// Notes that an entry of the journal needs no reverting any more. If that fails, it is only reverted again.
    pub fn close_entry(&self, id: Option<u32>) {
        if let Some(Err(error)) = self.journal.as_ref().zip(id).map(|(all, id)| all.done(id)) {
            tracing::warn!("{error}");
        }
    }

    /// The environment of a user's command. The journal finds its processes by `mark`.
    pub fn command_env(&self, mark: &str) -> CommandEnv {
        CommandEnv { guard: self.guard.clone(), run: Some(mark.into()), ..CommandEnv::default() }
    }

    /// Runs a future until it is done or the drill is stopped.
    pub async fn unless_stopped<T>(&self, future: impl Future<Output = T>) -> Result<T, Abort> {
        tokio::select! {
            biased;
            () = self.stop.soft.cancelled() => Err(Abort::Interrupted),
            output = future => Ok(output),
        }
    }
}
