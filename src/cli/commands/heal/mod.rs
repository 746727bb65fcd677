//! `firedrill heal`: reverts the changes that neither a drill nor its watchdog could revert.
//!
//! Invariant: a run is healed only if its runner is known to be dead, or if the user confirms that it is. Programs
//! named in the run's files run only if this user created the files on this machine, or allows the programs.

#[cfg(feature = "docker")]
mod docker;
#[cfg(feature = "kubernetes")]
mod kubernetes;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use crate::cli::args::HealArgs;
use crate::cli::exit::Exit;
use crate::cli::{CliError, UsageError, terminal};
use firedrill_runner::journal::{self, Contents, REPLAY_LIMIT, Runner};
use firedrill_runner::reports;
use firedrill_target::provider::display_path;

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

/// Replays the journals of all unfinished runs, except those still in progress.
pub fn heal(args: HealArgs) -> Result<Exit, CliError> {
    let named = args.run.is_some();
    if args.force && !named && args.cluster_of.is_none() {
        return Err(UsageError::ForceWithoutRun.into());
    }
    let (mut healed, mut exit) = (0, Exit::Pass);
    let folders = match &args.run {
        Some(run) => match folder_of(run, &args.out) {
            Err(_) if args.cluster_of.is_some() => vec![], // the cluster may have its marks
            folder => vec![folder?],
        },
        None => runs(&args.out)?.unwrap_or_else(|| {
            if args.cluster_of.is_none() {
                let out = args.out.display();
                terminal::say(&format!(
                    "error: the folder {out} does not exist: name the folder that contains the \
                     runs (firedrill heal --out DIR), or a single run (firedrill heal DIR/RUN)"
                ));
                exit = Exit::Invalid;
            }
            vec![]
        }),
    };
    let consent = Consent { named, is_over: args.force && named, commands: args.allow_commands };
    let mut replayed = BTreeSet::new();
    for folder in &folders {
        let open = || journal::find(folder).ok().map(|found| (found.closed, found.open.len()));
        let before = open();
        let is_alive = || journal::find(folder).is_ok_and(|found| found.runner() == Runner::Alive);
        if args.force && args.cluster_of.is_some() && is_alive() {
            continue; // `kubernetes::heal` stops this drill, or reports its changes
        }
        match heal_one(folder, consent)? {
            None => {}
            Some(Exit::Pass) => healed += 1,
            Some(other) => exit = exit.max(other),
        }
        replayed.extend((open() != before).then(|| folder.clone()));
    }
    #[cfg(feature = "docker")]
    if !named {
        healed += docker::heal(&folders)?;
    }
    #[cfg(feature = "kubernetes")]
    if let Some(scenario) = &args.cluster_of {
        let (count, left) = kubernetes::heal(scenario, &folders, &args)?;
        healed += count;
        exit = exit.max(left);
    }
    write_reports(&replayed, "`firedrill heal`");
    if args.cluster_of.is_some() && !cfg!(feature = "kubernetes") {
        return Err(crate::cli::not_built(firedrill_scenario::TargetKind::Kubernetes));
    }
    if healed == 0 && exit == Exit::Pass {
        terminal::say(&match folders.is_empty() {
            true if args.cluster_of.is_none() => format!("no runs in {}", args.out.display()),
            _ => "nothing to heal: all runs have ended and are restored".into(),
        });
    }
    Ok(exit)
}

/// Writes the reports of healed runs. This comes after all heals, because judging a record takes time.
pub fn write_reports(folders: &BTreeSet<PathBuf>, healer: &str) {
    for folder in folders {
        match reports::after_heal(folder, healer) {
            Ok((report, _)) => {
                terminal::say(&format!("report: {}", report.page.unwrap_or_default()))
            }
            Err(error) => tracing::warn!("{error}"),
        }
    }
}

/// Finds a run by its folder or its name.
fn folder_of(run: &Path, out: &Path) -> Result<PathBuf, CliError> {
    let places = [run.to_path_buf(), out.join(run)];
    let found = places.into_iter().find(|p| p.join(journal::FILE).is_file());
    found.ok_or_else(|| UsageError::NoRun { run: run.into(), out: out.into() }.into())
}

/// The folders of the runs in `out`, and of the trials of its searches. `None` if `out` does not exist.
pub fn runs(out: &Path) -> Result<Option<Vec<PathBuf>>, CliError> {
    let entries = match fs::read_dir(out) {
        Ok(entries) => entries,
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(e) => return Err(CliError::invalid(CliError::of(out.display(), e))),
    };
    let mut found: Vec<PathBuf> = entries.filter_map(|e| Some(e.ok()?.path())).collect();
    let trials = found.iter().flat_map(|search| fs::read_dir(search.join(super::explore::TRIALS)));
    found.extend(Vec::from_iter(trials.flatten().flatten().map(|entry| entry.path())));
    found.retain(|folder| folder.join(journal::FILE).is_file());
    found.sort();
    Ok(Some(found))
}

/// Replays the journal of one run, unless the run may still be in progress. `None`: nothing to do.
pub fn heal_one(folder: &Path, consent: Consent) -> Result<Option<Exit>, CliError> {
    let name = display_path(folder);
    let found = match journal::find(folder) {
        Ok(found) => found,
        Err(e) => {
            terminal::say(&format!("{name}: {e}"));
            return Ok(Some(Exit::NotRestored));
        }
    };
    if found.closed && found.open.is_empty() {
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
    if let Some(why) = found.why_untrusted().filter(|_| !consent.commands) {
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
    for what in &replayed.undone {
        terminal::data(&format!("{name}: {what}\n"))?;
    }
    for what in &replayed.left {
        terminal::say(&format!(
            "{name}: not restored; run `firedrill heal` again, or restore it by hand: {what}"
        ));
    }
    Ok(Some(match replayed.left.is_empty() {
        true => {
            terminal::data(&format!("{name}: healed\n"))?;
            Exit::Pass
        }
        false => Exit::NotRestored,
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
    let escaped = |c: char| match c.is_control() {
        true => c.escape_default().to_string(),
        false => c.to_string(),
    };
    text.chars().map(escaped).collect()
}
