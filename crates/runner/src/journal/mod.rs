//! The write-ahead journal of a run: how to revert its changes if the runner dies.
//!
//! Invariant: the entry that says how to revert a change is on disk (fdatasync) before the change begins, and its
//! `done` entry is written only after the change was reverted. Replaying the journal is therefore always safe:
//!
//! - Reverting a change that never happened has no effect.
//! - A truncated last line is ignored, because its change had not begun. It is removed before the next write.
//! - If the journal cannot be written any more (full disk), its changes are still reverted.
//!
//! A change whose text has a secret is in the run's [`PrivateFolder`] until it is reverted. The journal only names it.
//!
//! The journal has three readers: the drill itself when it ends, the watchdog, and `firedrill heal`. A [`Mirror`]
//! has its changes in case the run's folder is lost.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};

pub use crate::error::JournalError;
use crate::private_folder::PrivateFolder;
use firedrill_core::secret::{self, files, scrub};
use firedrill_host::command;
use firedrill_platform::state_store::{Fenced, Scope};
use firedrill_platform::{PlatformChange, Restore};
use origin::Origin;

mod contents;
pub mod log_redaction;
pub(crate) mod origin;
mod replay;

use contents::host;
pub use contents::{Contents, Runner, find};
pub(crate) use contents::{process_state, start_time};
pub(crate) use replay::revert_without_journal;
pub use replay::{REPLAY_LIMIT, Replayed, forget, replay, replay_with_retries};

/// The journal's file name in a run's folder.
pub const FILE: &str = "journal.jsonl";

/// How to revert a change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Undo {
    /// Kill all processes of the run.
    ReapProcesses {
        /// The run's name, or `RUN/ID` for the processes of one command of its setup or teardown.
        run: String,
    },
    /// Remove a folder and its contents.
    RemoveFolder(PathBuf),
    /// Run a command of the user.
    Command(Vec<String>),
    /// Run a teardown command of the scenario.
    Teardown {
        /// Program and arguments.
        argv: Vec<String>,
        /// Timeout.
        limit: Duration,
        /// What it removes, if the command is of no use without the run's folder.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        removes: Option<String>,
    },
    /// Tell a person how far a runbook has come. Nothing reverts it, because a failback may destroy writes.
    Runbook(String),
    /// Revert a change that has a secret. This is its redacted description, and the private folder has the change.
    Withheld(String),
    /// Revert a change on the target's platform. Only the target knows which one; its entries have names of their own.
    #[serde(untagged)]
    Platform(PlatformChange),
}

/// A new name for an attempt of `firedrill try`. It has no slash, because clients put it into paths.
pub(crate) fn attempt_of(run: &str) -> String {
    format!("{run}-try{}", rand::random::<u16>())
}

fn run_of_mark(mark: &str) -> &str {
    let name = mark.split_once('/').map_or(mark, |(name, _)| name);
    let attempt = name.rsplit_once("-try").filter(|(_, number)| number.parse::<u16>().is_ok());
    attempt.map_or(name, |(run, _)| run)
}

impl From<Restore> for Undo {
    fn from(restore: Restore) -> Undo {
        match restore {
            Restore::Command(argv) => Undo::Command(argv),
            Restore::Platform(change) => Undo::Platform(change),
        }
    }
}

impl Undo {
    /// The command with which a user can do this manually.
    pub fn by_hand(&self) -> String {
        match self {
            Undo::ReapProcesses { run } => format!("firedrill heal {}", run_of_mark(run)),
            // No command, because `rm` and `find` enter bind mounts.
            Undo::RemoveFolder(path) => format!("delete the run's own data in {}", path.display()),
            Undo::Command(argv) | Undo::Teardown { argv, .. } => command::quote(argv),
            Undo::Platform(change) => change.by_hand(),
            Undo::Runbook(text) | Undo::Withheld(text) => text.clone(),
        }
    }

    /// The secrets that it contains.
    fn secrets(&self) -> Vec<String> {
        // Quotes can split a secret, and only the whole line shows the options of a program.
        let texts = match self {
            Undo::Command(argv) | Undo::Teardown { argv, .. } => vec![argv.join(" ")],
            Undo::Platform(change) => {
                vec![change.by_hand(), serde_json::to_string(change).unwrap_or_default()]
            }
            _ => vec![],
        };
        let of_text = |text: &String| -> Vec<String> {
            secret::spans(text).into_iter().map(|span| text[span].into()).collect()
        };
        texts.iter().flat_map(of_text).collect()
    }

    /// Like [`Undo::by_hand`], without secrets.
    fn redacted(&self) -> String {
        match self {
            Undo::Command(argv) | Undo::Teardown { argv, .. } => crate::public_text::command(argv),
            other => scrub(&other.by_hand()).into(),
        }
    }

    /// The engine or the cluster at which it reverts a change.
    pub(crate) fn platform(&self) -> Option<Scope> {
        if let Undo::Platform(change) = self { Some(change.platform()) } else { None }
    }

    /// Whether a later attempt may succeed without user action.
    fn is_worth_retrying(&self) -> bool {
        matches!(self, Undo::Platform(change) if change.is_worth_retrying())
    }
}

/// A change in the private folder.
#[derive(Serialize, Deserialize)]
struct PrivateChange {
    how: Undo,
    /// The process that reverts it must redact these, too.
    secrets: Vec<String>,
}

impl PrivateChange {
    fn file_name(id: u32) -> String {
        format!("change-{id}.json")
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Line {
    /// The run begins. The PID and the start time identify the runner. `started_in` is the working directory for the
    /// user's commands.
    Began {
        run: String,
        pid: u32,
        started: u64,
        #[serde(default)]
        started_in: Option<PathBuf>,
        /// Host name, to distinguish machines or pods that share a folder of runs.
        #[serde(default)]
        host: Option<String>,
        /// The machine and namespace in which the PID is valid.
        #[serde(default)]
        origin: Origin,
        /// The parent of the run's private folder.
        #[serde(default)]
        private_in: Option<PathBuf>,
    },
    /// A change that has to be reverted.
    Undo { id: u32, how: Undo },
    /// The change was reverted.
    Done { id: u32 },
    /// All changes are reverted.
    Closed,
}

/// A copy of a journal's open changes that outlasts the run's folder.
pub(crate) trait Mirror: std::fmt::Debug + Send + Sync {
    /// Sets the open changes, the latest first. They are written soon.
    fn set_open(&self, open: Vec<Undo>);
    /// Adds or removes a description of the clients' data, which no replay removes.
    fn set_client_data(&self, data: &str, exists: bool);
    /// Records that this run has fenced an object, or with `None`, that the object runs again.
    fn set_fence<'a>(
        &self,
        scope: Scope,
        object: Fenced,
        run: Option<&'a str>,
    ) -> BoxFuture<'a, ()>;
    /// Returns when these open changes are written.
    fn flush<'a>(&'a self, changes: &'a [Undo]) -> BoxFuture<'a, Result<(), String>>;
}

/// An open journal.
#[derive(Debug)]
pub struct Journal {
    path: PathBuf,
    state: Mutex<State>,
    mirror: Option<Arc<dyn Mirror>>,
    private: PrivateFolder,
}

#[derive(Debug)]
struct State {
    file: File,
    last_id: u32,
    /// The changes that this runner has not reverted. Ignores what a watchdog reverted after mistaking the runner for
    /// dead.
    open: BTreeMap<u32, Undo>,
    /// Failed attempts by this runner, with their errors.
    failed: BTreeMap<u32, String>,
}

impl State {
    fn of(file: File) -> State {
        State { file, last_id: 0, open: BTreeMap::new(), failed: BTreeMap::new() }
    }

    fn put(&mut self, line: &Line) -> std::io::Result<()> {
        let mut bytes = serde_json::to_vec(line)?;
        bytes.push(b'\n');
        let before = self.file.metadata()?.len();
        let written = self.file.write_all(&bytes).and_then(|()| self.file.sync_data());
        if written.is_err() {
            let _ = self.file.set_len(before); // an incomplete line would corrupt the next one
        }
        written
    }
}

impl Journal {
    /// Creates the journal in the run's folder. Fails if there is one already.
    pub fn create(folder: &Path, run: &str) -> Result<Journal, JournalError> {
        let path = folder.join(FILE);
        let fail = |e: std::io::Error| JournalError { path: path.clone(), why: e.to_string() };
        let file = files::options().append(true).create_new(true).open(&path).map_err(fail)?;
        let mut state = State::of(file);
        let pid = std::process::id();
        let started = start_time(pid).unwrap_or(0);
        let started_in = std::env::current_dir().ok();
        let private_in = PrivateFolder::parent();
        let private = PrivateFolder::new(&private_in, run);
        let first = Line::Began {
            run: run.into(),
            pid,
            started,
            started_in,
            host: host(),
            origin: Origin::here(),
            private_in: Some(private_in),
        };
        state.put(&first).map_err(fail)?;
        Ok(Journal { path, state: Mutex::new(state), mirror: None, private })
    }

    pub(crate) fn private_folder(&self) -> &PrivateFolder {
        &self.private
    }

    pub(crate) fn with_mirror(self, mirror: Arc<dyn Mirror>) -> Journal {
        Journal { mirror: Some(mirror), ..self }
    }

    fn update_mirror(&self, state: &State) {
        if let Some(mirror) = &self.mirror {
            mirror.set_open(state.open.values().rev().cloned().collect());
        }
    }

    /// Like [`Journal::before`] for each change, and also waits until the mirror has them. After an error, none of the
    /// changes may be made.
    pub(crate) async fn record(&self, changes: Vec<Undo>) -> Result<Vec<u32>, JournalError> {
        let ids =
            changes.iter().map(|how| self.before(how.clone())).collect::<Result<Vec<_>, _>>()?;
        if !ids.is_empty()
            && let Some(mirror) = self.mirror.as_ref()
            && let Err(why) = mirror.flush(&changes).await
        {
            ids.iter().try_for_each(|id| self.done(*id))?;
            return Err(JournalError { path: self.path.clone(), why });
        }
        Ok(ids)
    }

    /// Names the clients' data in the mirror, or removes the name.
    pub(crate) async fn set_client_data(&self, data: &str, exists: bool) {
        let Some(mirror) = &self.mirror else { return };
        mirror.set_client_data(data, exists);
        mirror.flush(&[]).await.unwrap_or_else(|why| tracing::warn!("{why}"));
    }

    /// See [`Mirror::set_fence`].
    pub(crate) async fn set_fence(&self, scope: Scope, object: Fenced, run: Option<&str>) {
        let Some(mirror) = &self.mirror else { return };
        mirror.set_fence(scope, object, run).await;
    }

    fn state(&self) -> parking_lot::MutexGuard<'_, State> {
        self.state.lock()
    }

    fn fail(&self, e: std::io::Error) -> JournalError {
        JournalError { path: self.path.clone(), why: e.to_string() }
    }

    /// Records how to revert a change. Call this before the change; the entry is on disk when it returns.
    pub fn before(&self, how: Undo) -> Result<u32, JournalError> {
        let mut state = self.state();
        let id = state.last_id + 1;
        let written =
            self.withhold_secrets(id, &how).and_then(|how| state.put(&Line::Undo { id, how }));
        if let Err(error) = written {
            self.private.remove_file(&PrivateChange::file_name(id));
            return Err(self.fail(error));
        }
        state.last_id = id;
        state.open.insert(id, how);
        self.update_mirror(&state);
        Ok(id)
    }

    /// Returns what the journal says about a change. Writes the change to the private folder if it has a secret.
    fn withhold_secrets(&self, id: u32, how: &Undo) -> std::io::Result<Undo> {
        let secrets = how.secrets();
        if secrets.is_empty() {
            return Ok(how.clone());
        }
        let change = PrivateChange { how: how.clone(), secrets };
        self.private.write(&PrivateChange::file_name(id), &change)?;
        Ok(Undo::Withheld(how.redacted()))
    }

    /// Records that the change was reverted.
    pub fn done(&self, id: u32) -> Result<(), JournalError> {
        let mut state = self.state();
        state.open.remove(&id);
        self.update_mirror(&state);
        let written = state.put(&Line::Done { id });
        self.private.remove_file(&PrivateChange::file_name(id));
        written.map_err(|e| self.fail(e))
    }

    /// Remembers that reverting the change failed. The entry stays open, but this runner does not try again.
    pub fn failed(&self, id: u32, why: String) {
        self.state().failed.insert(id, why);
    }
}

#[cfg(test)]
mod tests;
