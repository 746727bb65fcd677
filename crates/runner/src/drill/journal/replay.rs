//! Reverts the changes in a journal.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use super::found::find;
use super::{FILE, Journal, JournalError, Line, State, Undo};
use firedrill_agent::command::{self, CommandEnv, CommandError};
use firedrill_agent::process;
use firedrill_target::PlatformChange;

/// Time limit for a replay. Changes that remain are reported.
pub const REPLAY_LIMIT: Duration = Duration::from_secs(10);
/// Pause before asking a platform again after it failed to revert something.
const AGAIN: Duration = Duration::from_secs(5);

impl Journal {
    /// Reverts all changes that this runner has not reverted, and closes the journal if none remain. Includes changes
    /// that a watchdog has reverted, because the runner may have repeated them since. The user's commands run through
    /// `guard`. When `give_up` returns true, they are killed and stay in the journal.
    pub fn finish(&self, guard: Option<PathBuf>, give_up: &dyn Fn() -> bool) -> Replayed {
        let open = self.state().open.clone();
        let around = CommandEnv { guard, ..Default::default() };
        self.undo_all(open.into_iter().rev().collect(), &around, REPLAY_LIMIT, give_up)
    }

    /// Reverts the changes in this order: the run's processes, then all that are worth retrying concurrently, then the
    /// rest from last to first. Continues after failures.
    fn undo_all(
        &self,
        open: Vec<(u32, Undo)>,
        around: &CommandEnv,
        limit: Duration,
        give_up: &dyn Fn() -> bool,
    ) -> Replayed {
        let deadline = Instant::now() + limit;
        let (processes, others): (Vec<_>, Vec<_>) =
            open.into_iter().partition(|(_, how)| matches!(how, Undo::ReapProcesses { .. }));
        let (retried, others): (Vec<_>, Vec<_>) =
            others.into_iter().partition(|(_, how)| how.is_worth_retrying());
        let one = |(id, how): (u32, Undo)| {
            let failed = self.state().failed.get(&id).cloned();
            let outcome = failed.map_or_else(|| undo(&how, around, deadline, give_up), Err);
            (id, how, outcome)
        };
        let all = processes.into_iter().map(one);
        let all = all.chain(std::iter::once_with(|| at_once(retried)).flatten());
        let mut replayed = Replayed::default();
        for (id, how, outcome) in all.chain(others.into_iter().map(one)) {
            match outcome {
                Ok(what) => {
                    replayed.undone.extend(what);
                    self.note(self.done(id));
                }
                Err(why) => {
                    replayed.left.push(format!("{} ({why})", how.by_hand()));
                    replayed.open.push((id, how, why));
                }
            }
        }
        if replayed.left.is_empty() {
            self.note(self.state().put(&Line::Closed).map_err(|e| self.fail(e)));
        }
        replayed
    }

    /// Failing to record a reverted change is not an error.
    fn note(&self, written: Result<(), JournalError>) {
        if let Err(e) = written {
            tracing::warn!("{e}");
        }
    }
}

/// The result of replaying a journal.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Replayed {
    /// Descriptions of the reverted changes.
    pub undone: Vec<String>,
    /// The changes that could not be reverted, each with a command to do it manually and the error.
    pub left: Vec<String>,
    /// The same changes, as journal entries.
    open: Vec<(u32, Undo, String)>,
}

impl Replayed {
    /// Whether a later attempt may succeed without user action, because a platform was unavailable.
    pub fn may_come(&self) -> bool {
        self.open.iter().any(|(_, how, _)| how.is_worth_retrying())
    }
}

/// Reverts everything that a dead runner left behind, and records it in the journal. Continues after failures. Takes
/// at most `limit` plus the timeout of one command.
pub fn replay(folder: &Path, limit: Duration) -> Result<Replayed, JournalError> {
    replay_patiently(folder, limit, Duration::ZERO)
}

/// Like [`replay`], but retries the changes of unavailable platforms until `patience` has passed.
pub fn replay_patiently(
    folder: &Path,
    limit: Duration,
    patience: Duration,
) -> Result<Replayed, JournalError> {
    let until = Instant::now() + patience;
    let found = find(folder)?;
    let path = folder.join(FILE);
    let fail = |e: std::io::Error| JournalError { path: path.clone(), why: e.to_string() };
    let file = File::options().append(true).open(&path).map_err(fail)?;
    file.set_len(found.whole).map_err(fail)?;
    let journal = Journal { path: path.clone(), state: Mutex::new(State::of(file)) };
    for (id, how) in &found.open {
        if let Some(why) = found.refuses(how) {
            journal.failed(*id, why);
        }
    }
    let around = CommandEnv { folder: found.started_in, ..Default::default() };
    let (mut open, mut undone) = (found.open, vec![]);
    loop {
        let mut replayed = journal.undo_all(open, &around, limit, &|| false);
        undone.append(&mut replayed.undone);
        if !replayed.may_come() || Instant::now() >= until {
            return Ok(Replayed { undone, ..replayed });
        }
        let left = replayed.left.join("; ");
        tracing::warn!("not restored yet, retrying for up to {patience:?}: {left}");
        for (id, how, why) in &replayed.open {
            if !how.is_worth_retrying() {
                journal.failed(*id, why.clone()); // do not retry commands
            }
        }
        open = replayed.open.into_iter().map(|(id, how, _)| (id, how)).collect();
        std::thread::sleep(AGAIN);
    }
}

/// Reverts these changes of platforms concurrently, and returns each with its result.
fn at_once(open: Vec<(u32, Undo)>) -> Vec<(u32, Undo, Result<Option<String>, String>)> {
    let changes = open.iter().filter_map(|(_, how)| match how {
        Undo::Platform(change) => Some(change),
        _ => None,
    });
    let reverted = revert_all(&changes.collect::<Vec<_>>());
    open.into_iter().zip(reverted).map(|((id, how), outcome)| (id, how, outcome)).collect()
}

/// Reverts one change. `Ok(None)`: there was nothing to revert.
fn undo(
    how: &Undo,
    around: &CommandEnv,
    deadline: Instant,
    give_up: &dyn Fn() -> bool,
) -> Result<Option<String>, String> {
    match how {
        Undo::ReapProcesses { run } => {
            let before = process::marked(run).len();
            match process::reap(run, deadline.saturating_duration_since(Instant::now())) {
                left if left.is_empty() && before == 0 => Ok(None),
                left if left.is_empty() => Ok(Some(format!("killed {before} processes"))),
                left => Err(format!("cannot kill processes {left:?}")),
            }
        }
        Undo::RemoveFolder(path) => match std::fs::remove_dir_all(path) {
            Ok(()) => Ok(Some(format!("removed {}", path.display()))),
            Err(e) if e.kind() == std::io::ErrorKind::NotFound => Ok(None),
            Err(e) => Err(e.to_string()),
        },
        Undo::Platform(change) => revert_all(&[change]).pop().unwrap_or(Ok(None)),
        Undo::Command(argv) => ran(argv, command::HEAL_LIMIT, around, give_up),
        Undo::Teardown { argv, limit } => ran(argv, *limit, around, give_up),
    }
}

fn ran(
    argv: &[String],
    limit: Duration,
    around: &CommandEnv,
    give_up: &dyn Fn() -> bool,
) -> Result<Option<String>, String> {
    let ran = command::run_blocking(argv, limit, around, give_up);
    ran.map(|()| Some(format!("ran {}", command::quote(argv)))).map_err(|e| match e {
        CommandError::Cancelled { .. } => "interrupted".into(),
        e => e.reason(),
    })
}

fn revert_all(all: &[&PlatformChange]) -> Vec<Result<Option<String>, String>> {
    let in_clusters = all.iter().filter_map(|change| match change {
        PlatformChange::Kubernetes(restore) => Some(restore),
        PlatformChange::Docker(_) => None,
    });
    let mut in_clusters =
        firedrill_kubernetes::revert_all(&in_clusters.collect::<Vec<_>>()).into_iter();
    let reverted = all.iter().map(|change| match change {
        PlatformChange::Docker(restore) => firedrill_docker::revert(restore),
        PlatformChange::Kubernetes(_) => in_clusters.next().unwrap_or(Ok(None)),
    });
    reverted.collect()
}
