//! Reverts the changes in a journal.

use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::contents::{Contents, find, why_foreign};
use super::log_redaction::redact_remaining_logs;
use super::origin::is_owned_by_user;
use super::{FILE, Journal, JournalError, Line, Runner, State, Undo};
use crate::error::RevertError;
use crate::private_folder::PrivateFolder;
use crate::providers::Providers;
use firedrill_agent::disks::mounts;
use firedrill_host::command::{self, CommandEnv, CommandError};
use firedrill_host::{process, tree};

/// Time limit for a replay. Changes that remain are reported.
pub const REPLAY_LIMIT: Duration = Duration::from_secs(10);
/// Pause before asking a platform again after it failed to revert something.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// The description of a reverted change. `Ok(None)`: there was nothing to revert.
type RevertResult = Result<Option<String>, RevertError>;

impl Journal {
    /// Reverts all changes that this runner has not reverted, and closes the journal if none remain. Includes changes
    /// that a watchdog has reverted, because the runner may have repeated them since. The user's commands run through
    /// `guard`. When `give_up` returns true, they are killed and stay in the journal.
    pub fn finish(
        &self,
        providers: &Providers,
        guard: Option<PathBuf>,
        give_up: &dyn Fn() -> bool,
    ) -> Replayed {
        let open = self.state().open.clone();
        let env = CommandEnv { guard, ..Default::default() };
        self.undo_all(providers, open.into_iter().rev().collect(), &env, REPLAY_LIMIT, give_up)
    }

    /// The commands with which a user would revert the changes that [`Journal::finish`] reverts.
    pub(crate) fn open_steps(&self) -> Vec<String> {
        self.state().open.values().map(Undo::by_hand).collect()
    }

    /// Reverts the changes in this order: the run's processes, then concurrently all that are worth retrying or belong
    /// to different sites, then the rest from last to first. Continues after failures.
    fn undo_all(
        &self,
        providers: &Providers,
        open: Vec<(u32, Undo)>,
        env: &CommandEnv,
        limit: Duration,
        give_up: &dyn Fn() -> bool,
    ) -> Replayed {
        let deadline = Instant::now() + limit;
        let (processes, others): (Vec<_>, Vec<_>) =
            open.into_iter().partition(|(_, how)| matches!(how, Undo::ReapProcesses { .. }));
        // A site that does not answer must not delay the others.
        let has_sites =
            others.iter().filter_map(|(_, how)| how.platform()).collect::<BTreeSet<_>>().len() > 1;
        let is_refused = |id: &u32| self.state().failed.contains_key(id);
        let (concurrent, others): (Vec<_>, Vec<_>) = others.into_iter().partition(|(id, how)| {
            how.is_worth_retrying() || (has_sites && how.platform().is_some() && !is_refused(id))
        });
        let undo_unless_refused = |id: u32, how: &Undo| {
            let refusal = self.state().failed.get(&id).cloned();
            match refusal {
                Some(reason) => Err(RevertError::Reported(reason)),
                None => undo(providers, how, env, deadline, give_up),
            }
        };

        let mut replayed = Replayed::default();
        for (id, how) in processes {
            let outcome = undo_unless_refused(id, &how);
            self.record_outcome(id, how, outcome, &mut replayed);
        }
        for (id, how, outcome) in revert_concurrently(providers, concurrent) {
            self.record_outcome(id, how, outcome, &mut replayed);
        }
        for (id, how) in others {
            let outcome = undo_unless_refused(id, &how);
            self.record_outcome(id, how, outcome, &mut replayed);
        }
        if replayed.open.is_empty() {
            self.warn_on_error(self.state().put(&Line::Closed).map_err(|e| self.fail(e)));
        }
        replayed
    }

    /// Adds the outcome of a change to `replayed`. Marks the change as done if it is reverted, or is left to the user.
    fn record_outcome(&self, id: u32, how: Undo, outcome: RevertResult, replayed: &mut Replayed) {
        match outcome {
            Ok(what) => {
                replayed.undone.extend(what);
                self.warn_on_error(self.done(id));
            }
            Err(RevertError::NeedsPerson) => {
                replayed.left.push(how.by_hand());
                self.warn_on_error(self.done(id));
            }
            Err(why) => {
                replayed.left.push(format!("{} ({why})", how.by_hand()));
                replayed.open.push((id, how, why.to_string()));
            }
        }
    }

    /// Failing to record a reverted change is not an error.
    fn warn_on_error(&self, written: Result<(), JournalError>) {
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
    /// Whether the journal still has changes.
    pub fn has_open_changes(&self) -> bool {
        !self.open.is_empty()
    }

    /// Whether a later attempt may succeed without user action, because a platform was unavailable.
    pub fn is_worth_retrying(&self) -> bool {
        self.open.iter().any(|(_, how, _)| how.is_worth_retrying())
    }
}

/// Reverts everything that a dead runner left behind, records it in the journal, and redacts the nodes' logs. Continues
/// after failures. Reverting takes at most `limit` plus the timeout of one command.
pub fn replay(
    providers: &Providers,
    folder: &Path,
    limit: Duration,
) -> Result<Replayed, JournalError> {
    let replayed = replay_with_retries(providers, folder, limit, Duration::ZERO);
    redact_remaining_logs(folder);
    replayed
}

/// Like [`replay`], but retries the changes of unavailable platforms until `retry_for` has passed. This is for the
/// watchdog, whose output may stay unread, so an unfinished runbook stays in the journal.
pub fn replay_with_retries(
    providers: &Providers,
    folder: &Path,
    limit: Duration,
    retry_for: Duration,
) -> Result<Replayed, JournalError> {
    let until = Instant::now() + retry_for;
    let found = find(folder)?;
    let journal = reopen(folder, &found)?;
    for (id, how) in &found.open {
        if let Some(why) = found.refuses(how) {
            journal.failed(*id, why);
        } else if matches!(how, Undo::Runbook(_)) && !retry_for.is_zero() {
            journal.failed(*id, "`firedrill heal` shows this again".into());
        }
    }
    let env = CommandEnv { folder: found.started_in, ..Default::default() };
    let mut open = found.open;
    let mut undone = vec![];
    loop {
        let mut replayed = journal.undo_all(providers, open, &env, limit, &|| false);
        undone.append(&mut replayed.undone);
        if !replayed.is_worth_retrying() || Instant::now() >= until {
            return Ok(Replayed { undone, ..replayed });
        }
        let left = replayed.left.join("; ");
        tracing::warn!("not restored yet, retrying for up to {retry_for:?}: {left}");
        for (id, how, why) in &replayed.open {
            if !how.is_worth_retrying() {
                journal.failed(*id, why.clone()); // do not retry commands
            }
        }
        open = replayed.open.into_iter().map(|(id, how, _)| (id, how)).collect();
        std::thread::sleep(RETRY_INTERVAL);
    }
}

/// Opens the journal of a dead runner, and removes an incomplete last line.
fn reopen(folder: &Path, found: &Contents) -> Result<Journal, JournalError> {
    let path = folder.join(FILE);
    let fail = |e: std::io::Error| JournalError { path: path.clone(), why: e.to_string() };
    let file = File::options().append(true).open(&path).map_err(fail)?;
    file.set_len(found.valid_length).map_err(fail)?;
    let usual = || PrivateFolder::new(&PrivateFolder::parent(), &found.run);
    let private = found.private.clone().unwrap_or_else(usual);
    Ok(Journal { path, state: Mutex::new(State::of(file)), mirror: None, private })
}

/// Closes the journal of a dead run of this user, if there is one, without reverting its changes.
pub fn forget(folder: &Path) {
    let found = find(folder).ok().filter(|found| {
        !found.is_restored()
            && found.runner() != Runner::Alive
            && is_owned_by_user(&folder.join(FILE))
    });
    let Some(found) = found else { return };
    redact_remaining_logs(folder);
    let closed = reopen(folder, &found).and_then(|journal| {
        found.open.iter().try_for_each(|(id, _)| journal.done(*id))?;
        journal.state().put(&Line::Closed).map_err(|e| journal.fail(e))
    });
    closed.unwrap_or_else(|e| tracing::warn!("{e}"));
}

/// Reverts one change of a run that needs no command. `Ok(None)`: there was nothing to revert.
pub(crate) fn revert_without_journal(
    providers: &Providers,
    run: &str,
    how: &Undo,
) -> Result<Option<String>, String> {
    why_foreign(run, how).map_or(Ok(()), Err)?;
    // Each entry ends with the run's data. Without the journal, nothing needs the private folder.
    if matches!(how, Undo::RemoveFolder(_)) {
        PrivateFolder::new(&PrivateFolder::parent(), run).remove();
    }
    let is_command = || matches!(how, Undo::Command(_) | Undo::Teardown { .. });
    undo(providers, how, &CommandEnv::default(), Instant::now() + REPLAY_LIMIT, &is_command)
        .map_err(|why| why.to_string())
}

/// Reverts these changes of platforms concurrently, and returns each with its result.
fn revert_concurrently(
    providers: &Providers,
    open: Vec<(u32, Undo)>,
) -> Vec<(u32, Undo, RevertResult)> {
    let mut platforms = BTreeMap::<_, Vec<(u32, Undo)>>::new();
    for (id, how) in open {
        platforms.entry(how.platform()).or_default().push((id, how));
    }

    let mut outcomes = vec![];
    std::thread::scope(|scope| {
        let mut threads = vec![];
        for changes in platforms.values() {
            let thread = std::thread::Builder::new()
                .spawn_scoped(scope, move || revert_on_platform(providers, changes));
            threads.push((changes, thread));
        }
        for (changes, thread) in threads {
            // If a thread did not start or has panicked, this one does its work.
            let joined = thread.ok().and_then(|thread| thread.join().ok());
            outcomes.extend(joined.unwrap_or_else(|| revert_on_platform(providers, changes)));
        }
    });
    platforms
        .into_values()
        .flatten()
        .zip(outcomes)
        .map(|((id, how), outcome)| (id, how, outcome))
        .collect()
}

/// Reverts changes of one platform, and returns their results in the same order.
fn revert_on_platform(providers: &Providers, open: &[(u32, Undo)]) -> Vec<RevertResult> {
    let changes: Vec<_> = open
        .iter()
        .filter_map(|(_, how)| match how {
            Undo::Platform(change) => Some(change),
            _ => None,
        })
        .collect();
    providers.revert(&changes)
}

/// Reverts one change. `Ok(None)`: there was nothing to revert.
fn undo(
    providers: &Providers,
    how: &Undo,
    env: &CommandEnv,
    deadline: Instant,
    give_up: &dyn Fn() -> bool,
) -> RevertResult {
    match how {
        Undo::ReapProcesses { run } => {
            let before = process::marked(run).len();
            match process::reap(run, deadline.saturating_duration_since(Instant::now())) {
                left if left.is_empty() && before == 0 => Ok(None),
                left if left.is_empty() => Ok(Some(format!("killed {before} processes"))),
                left => Err(RevertError::ProcessesRemain(format!("{left:?}"))),
            }
        }
        Undo::RemoveFolder(path) => {
            // The removal reports the mounts that remain.
            mounts::release(path).unwrap_or_else(|e| tracing::warn!("{}: {e}", path.display()));
            Ok(tree::remove(path)?.then(|| format!("removed {}", path.display())))
        }
        Undo::Platform(change) => providers.revert(&[change]).pop().unwrap_or(Ok(None)),
        Undo::Runbook(_) => Err(RevertError::NeedsPerson),
        Undo::Withheld(_) => Err(RevertError::Reported(
            "not run: it needs a secret, which only the drill's user on the drill's machine has"
                .into(),
        )),
        Undo::Command(argv) => run_command(argv, command::HEAL_LIMIT, env, give_up),
        Undo::Teardown { argv, limit, .. } => run_command(argv, *limit, env, give_up),
    }
}

fn run_command(
    argv: &[String],
    limit: Duration,
    env: &CommandEnv,
    give_up: &dyn Fn() -> bool,
) -> Result<Option<String>, RevertError> {
    let result = command::run_blocking(argv, limit, env, give_up);
    result.map(|()| Some(format!("ran {}", command::quote(argv)))).map_err(|e| match e {
        CommandError::Cancelled { .. } => RevertError::Interrupted,
        e => RevertError::Reported(e.reason()),
    })
}
