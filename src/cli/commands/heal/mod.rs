//! `firedrill heal`: reverts the changes that neither a drill nor its watchdog could revert.
//!
//! A run's journal has all its changes. Without the journal, its entry has those that need no command (`entries`).
//!
//! Invariant: a run is healed only if its runner is known to be dead, or if the user confirms that it is. Programs
//! named in the run's files run only if this user created the files on this machine, or allows the programs.

#[cfg(feature = "docker")]
mod docker;
mod entries;
#[cfg(feature = "kubernetes")]
mod kubernetes;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use self::entries::Entries;
use super::scopes::Scopes;
use crate::cli::args::HealArgs;
use crate::cli::exit::Exit;
use crate::cli::{CliError, UsageError, terminal};
use firedrill_platform::provider::display_path;
use firedrill_platform::state_store::{Scope, StoreError};
use firedrill_runner::journal::log_redaction::redact_remaining_logs;
use firedrill_runner::journal::{self, Contents, REPLAY_LIMIT, Runner};
use firedrill_runner::reports;
use firedrill_runner::shared::RunEntries;
use firedrill_text::shell::shell_quote;

const DEFAULT_OUT: &str = "reports";

/// What the user has confirmed on the command line.
#[derive(Debug, Clone, Copy, Default)]
pub struct Consent {
    /// The user named the run.
    pub named: bool,
    /// The drill is over, even if firedrill cannot verify it from here.
    pub is_over: bool,
    /// Programs may run even if another user or machine created the run's files.
    pub commands: bool,
}

/// Heals all dead drills, or the one that the user names.
pub fn heal(args: HealArgs) -> Result<Exit, CliError> {
    let run = args.run.as_ref().or(args.forget.as_ref());
    if args.force && run.is_none() && args.cluster_of.is_none() {
        return Err(UsageError::ForceWithoutRun.into());
    }
    if args.cluster_of.is_some() && !cfg!(feature = "kubernetes") {
        return Err(crate::cli::not_built(firedrill_scenario::TargetKind::Kubernetes));
    }

    #[cfg_attr(not(feature = "kubernetes"), expect(unused_mut))]
    let mut scopes = Scopes::open(&args.scopes)?;
    #[cfg(feature = "kubernetes")]
    let cluster = args.cluster_of.as_ref().map(|file| kubernetes::Cluster::read(file, &args));
    #[cfg(feature = "kubernetes")]
    if let Some(Ok(Some(cluster))) = &cluster {
        scopes.stores.extend(cluster.stores());
    }

    // Find the runs: their folders, and their entries at the targets.
    let has_target = args.cluster_of.is_some()
        || args.scopes.engine.is_some()
        || !args.scopes.namespace.is_empty();
    let out = args.out.clone().unwrap_or(DEFAULT_OUT.into());
    let folders = match run {
        Some(run) => Some(folder_of(run, &out).into_iter().collect::<Vec<_>>()),
        None => runs(&out)?,
    };
    let mut exit = Exit::Pass;
    if folders.is_none() && args.out.is_some() && !has_target {
        terminal::say(&format!(
            "error: the folder {} does not exist: name the folder that contains the runs \
             (firedrill heal --out DIR), or a single run (firedrill heal DIR/RUN)",
            out.display()
        ));
        exit = Exit::Invalid;
    }
    let folders = folders.unwrap_or_default();
    let name = run.map(|run| run_of(folders.first().unwrap_or(run)));
    let mut entries = Entries::read(scopes, name.map(|name| (name, args.force)))?;
    let has_named_journal = run.is_some() && !folders.is_empty();
    let is_optional = |scope: &Scope, error: &StoreError| {
        is_store_optional(&args, has_named_journal, scope, error)
    };

    // `--forget` first clears what blocks other drills. It forgets fences only if nothing else is left.
    let had_fences = args.forget.is_some() && entries.found.is_empty() && entries.forget_fences();
    let is_unknown = folders.is_empty() && entries.found.is_empty() && !had_fences;
    // A cluster may still have the marks of a run.
    let may_have_marks =
        args.forget.is_none() && (args.cluster_of.is_some() || !args.scopes.namespace.is_empty());
    if is_unknown
        && !may_have_marks
        && let Some(run) = run
    {
        return match entries.report_errors(is_optional) {
            Exit::Pass => Err(UsageError::NoRun { run: run.into(), out }.into()),
            exit => Ok(exit),
        };
    }
    // Otherwise the journal or the agents show that the named run continues.
    let has_only_entry = run.is_some() && folders.is_empty() && args.cluster_of.is_none();
    if (has_only_entry || args.forget.is_some()) && entries.report_running() {
        return Ok(Exit::Invalid);
    }
    if args.forget.is_some() {
        let exit = entries.forget()?.max(entries.report_errors(is_optional));
        for folder in &folders {
            journal::forget(folder);
        }
        terminal::say("nothing was reverted");
        return Ok(exit);
    }

    // Heal by the journals and the entries, then by what the targets themselves show.
    let mut replayed = BTreeSet::new();
    #[cfg_attr(not(feature = "agents"), expect(unused_mut))]
    let (mut healed, left) = heal_runs(&args, &folders, &mut entries, &mut replayed)?;
    exit = exit.max(left).max(entries.report_errors(is_optional)).max(entries.report_silent());
    #[cfg(feature = "docker")]
    if run.is_none() {
        healed += docker::heal(&folders, &mut entries)?;
    }
    #[cfg(feature = "kubernetes")]
    {
        let (count, left) = match cluster.transpose()? {
            None => kubernetes::heal_namespaces(&entries, &folders, &args)?,
            Some(Some(cluster)) => cluster.heal(&folders, &args)?,
            // `Cluster::read` has printed the errors of the scenario.
            Some(None) => (0, Exit::Invalid),
        };
        healed += count;
        exit = exit.max(left);
    }

    write_reports(&replayed, "`firedrill heal`");
    let has_fences = entries.report_fences();
    if healed > 0 || exit != Exit::Pass {
        return Ok(exit);
    }
    if has_fences {
        terminal::say("nothing to heal: firedrill never lifts a fence");
    } else if let Some(run) = run {
        terminal::say(&format!("{}: nothing to heal", printable(&run_of(run))));
    } else {
        let empty = if folders.is_empty() && !has_target { Some(&out) } else { None };
        say_nothing_to_heal(&entries, empty);
    }
    Ok(Exit::Pass)
}

/// Whether healing can do without the entries of this scope, which could not be read. `has_named_journal`: the user
/// has named a run whose folder exists.
fn is_store_optional(
    args: &HealArgs,
    has_named_journal: bool,
    scope: &Scope,
    error: &StoreError,
) -> bool {
    let has_scenario = args.cluster_of.is_some();
    match scope {
        // A role need not allow reading the entries.
        Scope::Namespace(_) => has_scenario && matches!(error, StoreError::Forbidden(_)),
        // The journal of a named run has its engine.
        Scope::Engine(None) => args.scopes.engine.is_none() && (has_named_journal || has_scenario),
        _ => false,
    }
}

/// Replays the journals of these runs, and heals the other dead drills by their entries. Returns the number of healed
/// runs. `replayed` gets the folders whose journals have changed.
fn heal_runs(
    args: &HealArgs,
    folders: &[PathBuf],
    entries: &mut Entries,
    replayed: &mut BTreeSet<PathBuf>,
) -> Result<(usize, Exit), CliError> {
    let named = args.run.is_some();
    let consent = Consent { named, is_over: args.force && named, commands: args.allow_commands };
    let mut finished = BTreeSet::new();
    let mut unfinished = BTreeSet::new();
    let mut exit = Exit::Pass;
    // The folders of dead drills whose journals cannot be replayed here. Their entries heal them.
    let mut foreign = vec![];
    for folder in folders {
        let before = journal::find(folder).ok();
        let runner = before.as_ref().map(Contents::runner);
        if args.force && args.cluster_of.is_some() && runner == Some(Runner::Alive) {
            continue; // `kubernetes::Cluster::heal` stops this drill, or reports its changes
        }
        if !named && entries.is_running_at_target(&run_of(folder)) {
            continue;
        }
        // The next step of a job may run in another container, and have the same folder.
        let can_replay = before.as_ref().is_some_and(|found| may_replay(found, consent));
        if !can_replay && entries.is_dead_at_target(&run_of(folder)) {
            foreign.push(folder);
            continue;
        }
        match heal_one(folder, consent)? {
            None => {}
            Some(Exit::Pass) => {
                finished.insert(run_of(folder));
            }
            Some(other) => {
                exit = exit.max(other);
                unfinished.insert(run_of(folder));
            }
        }
        let after = journal::find(folder).ok();
        let progress = |found: &Contents| (found.closed, found.open.len());
        if after.as_ref().map(progress) != before.as_ref().map(progress) {
            replayed.insert(folder.clone());
        }
    }

    if !replayed.is_empty() {
        entries.refresh();
    }
    let [healed, failed] = entries.heal(&unfinished, replayed)?;
    for run in healed.difference(&finished) {
        terminal::data(&format!("{}: healed\n", printable(run)))?;
    }
    for folder in foreign {
        if healed.contains(&run_of(folder)) {
            journal::forget(folder);
            replayed.insert(folder.clone());
        }
    }
    if !failed.is_empty() {
        exit = exit.max(Exit::NotRestored);
    }
    Ok((finished.len() + healed.len(), exit))
}

/// Whether the user has given the consent that a journal needs: for a runner elsewhere, and for untrusted files.
fn may_replay(found: &Contents, consent: Consent) -> bool {
    if found.runner() == Runner::Unknown && !consent.is_over {
        return false;
    }
    found.why_untrusted().is_none() || consent.commands
}

/// `empty`: the folder of runs, if it has none.
fn say_nothing_to_heal(entries: &Entries, empty: Option<&PathBuf>) {
    let running = entries.found.iter().filter(|found| found.is_running);
    let running: Vec<_> = running
        .map(|found| printable(found.entry.run()))
        .collect::<BTreeSet<_>>()
        .into_iter()
        .collect();
    let is_read = |scope: &&Scope| entries.errors.iter().all(|(other, _)| other != *scope);
    let scopes = entries.stores().iter().map(|store| &store.scope).filter(is_read);
    let scopes = scopes.map(ToString::to_string).collect::<Vec<_>>().join(" and ");
    terminal::say(&match (empty, running.is_empty()) {
        (_, false) => format!("nothing to heal; still running: {}", running.join(", ")),
        (Some(out), _) => {
            format!("nothing to heal: no runs in {}, and no dead drill of {scopes}", out.display())
        }
        (None, _) => format!("nothing to heal: all runs have ended and are restored ({scopes})"),
    });
    if !entries.stores().iter().any(|store| matches!(store.scope, Scope::Namespace(_))) {
        terminal::say("note: for drills that ran in a cluster, add --namespace NAME");
    }
}

/// The name of the run in this folder.
fn run_of(folder: &Path) -> String {
    let folder = folder.canonicalize().unwrap_or(folder.into());
    folder.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

/// Writes the reports of healed runs. This comes after all heals, because judging a record takes time.
pub fn write_reports(folders: &BTreeSet<PathBuf>, healer: &str) {
    for folder in folders {
        match reports::after_heal(folder, healer) {
            Ok(reports::Contents { report, .. }) => {
                terminal::say(&format!("report: {}", report.page.unwrap_or_default()))
            }
            Err(error) => tracing::warn!("{error}"),
        }
    }
}

/// Finds a run by its folder or its name.
fn folder_of(run: &Path, out: &Path) -> Option<PathBuf> {
    [run.to_path_buf(), out.join(run)].into_iter().find(|p| p.join(journal::FILE).is_file())
}

/// The folders of the runs in `out`, and of the trials of its searches. `None` if `out` does not exist.
pub fn runs(out: &Path) -> Result<Option<Vec<PathBuf>>, CliError> {
    let entries = match fs::read_dir(out) {
        Ok(entries) => entries,
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(e) => return Err(CliError::invalid(CliError::of(out.display(), e))),
    };
    let mut found: Vec<PathBuf> = entries.filter_map(|e| Some(e.ok()?.path())).collect();
    let trials =
        found.iter().flat_map(|search| fs::read_dir(search.join(firedrill_explore::TRIALS)));
    found.extend(trials.flatten().flatten().map(|entry| entry.path()).collect::<Vec<_>>());
    found.retain(|folder| folder.join(journal::FILE).is_file());
    found.sort();
    Ok(Some(found))
}

/// Replays the journal of one run, unless the run may still be in progress. `None`: nothing to do.
pub fn heal_one(folder: &Path, consent: Consent) -> Result<Option<Exit>, CliError> {
    let name = shell_quote(&display_path(folder));
    let found = match journal::find(folder) {
        Ok(found) => found,
        Err(e) => {
            terminal::say(&format!("{name}: {e}"));
            return Ok(Some(Exit::NotRestored));
        }
    };
    if found.is_restored() {
        // The runner may have died after its heal.
        if found.runner() == Runner::Dead {
            redact_remaining_logs(folder);
        }
        return Ok(None);
    }
    match found.runner() {
        Runner::Alive if consent.named => {
            let pid = found.pid;
            terminal::say(&format!(
                "{name}: the drill is still running (process {pid}); stop it with Ctrl-C first"
            ));
            return Ok(Some(Exit::Invalid));
        }
        Runner::Alive => return Ok(None),
        Runner::Unknown if !consent.is_over => {
            let place = printable(&found.place());
            terminal::say(&format!(
                "{name}: not healed: the run was started elsewhere ({place}), and its drill may \
                 still run there. Heal it there; if that is impossible and the drill has \
                 certainly ended: firedrill heal {name} --force"
            ));
            return Ok(Some(Exit::NotRestored));
        }
        Runner::Unknown | Runner::Dead => {}
    }
    if !consent.commands
        && let Some(why) = found.why_untrusted()
    {
        refuse(&name, &found, &why);
        return Ok(Some(Exit::NotRestored));
    }
    if consent.named && found.runner() == Runner::Unknown {
        let place = printable(&found.place());
        terminal::say(&format!(
            "{name}: its processes and files elsewhere ({place}) cannot be removed from this \
             machine"
        ));
    }
    let replayed = journal::replay(&crate::providers(), folder, REPLAY_LIMIT)
        .map_err(|e| CliError::of(&name, e))?;
    RunEntries::update(&crate::providers(), folder);
    for what in &replayed.undone {
        terminal::data(&format!("{name}: {what}\n"))?;
    }
    let advice = if replayed.has_open_changes() {
        "run `firedrill heal` again, or restore it by hand: "
    } else {
        ""
    };
    for what in &replayed.left {
        terminal::say(&format!("{name}: not restored; {advice}{what}"));
    }
    Ok(Some(if replayed.left.is_empty() {
        terminal::data(&format!("{name}: healed\n"))?;
        Exit::Pass
    } else {
        Exit::NotRestored
    }))
}

/// Prints the commands that healing would run, for a run whose files are not trusted.
fn refuse(name: &str, found: &Contents, why: &str) {
    let done = found.open.iter().map(|(_, how)| format!("  {}", printable(&how.by_hand())));
    let done = done.collect::<Vec<_>>().join("\n");
    terminal::say(&format!(
        "{name}: not healed: {}. To heal it, firedrill would do this:\n{done}\nIf you agree: \
         firedrill heal {name} --allow-commands",
        printable(why)
    ));
}

/// Escapes control characters, which could hide parts of an untrusted text on a terminal.
fn printable(text: &str) -> String {
    let escaped =
        |c: char| if c.is_control() { c.escape_default().to_string() } else { c.to_string() };
    text.chars().map(escaped).collect()
}
