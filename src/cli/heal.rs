//! `firedrill heal`: reverts the changes that neither a drill nor its watchdog could revert.
//!
//! Invariant: a run is healed only if its runner is known to be dead, or if the user confirms that it is. Programs
//! named in the run's files run only if this user created the files on this machine, or allows the programs.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};

use super::args::HealArgs;
use super::consent::Programs;
use super::exit::Exit;
use super::{CliError, containers, inputs, places, terminal};
use firedrill_runner::drill::journal::{self, Found, REPLAY_LIMIT, Runner};
use firedrill_scenario::Target;
use firedrill_target::Refused;

/// What the user has confirmed on the command line.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Consent {
    /// The user named the run.
    pub named: bool,
    /// The drill is over, even if firedrill cannot verify it from here.
    pub is_over: bool,
    /// Programs may run even if another user or machine created the run's files.
    pub commands: bool,
}

/// Replays the journals of all unfinished runs, except those still in progress.
pub(super) fn heal(args: HealArgs) -> Result<Exit, CliError> {
    let named = args.run.is_some();
    if args.force && !named && args.cluster_of.is_none() {
        let why = "--force requires a run: firedrill heal RUN --force";
        return Err(CliError::Invalid(why.into()));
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
    for folder in &folders {
        let lives = || journal::find(folder).is_ok_and(|found| found.runner() == Runner::Lives);
        if args.force && args.cluster_of.is_some() && lives() {
            continue; // `cluster` stops this drill, or reports its changes
        }
        match heal_one(folder, consent)? {
            None => {}
            Some(Exit::Pass) => healed += 1,
            Some(other) => exit = exit.max(other),
        }
    }
    if !named {
        healed += containers::heal(&folders)?;
    }
    if let Some(scenario) = &args.cluster_of {
        let (count, left) = cluster(scenario, &folders, &args)?;
        healed += count;
        exit = exit.max(left);
    }
    if healed == 0 && exit == Exit::Pass {
        terminal::say(&match folders.is_empty() {
            true if args.cluster_of.is_none() => format!("no runs in {}", args.out.display()),
            _ => "nothing to heal: all runs have ended and are restored".into(),
        });
    }
    Ok(exit)
}

/// Restores what earlier runs changed in a scenario's cluster, including runs without a folder here. Returns the
/// number of restored objects, and whether all were restored.
fn cluster(
    scenario: &Path,
    folders: &[PathBuf],
    args: &HealArgs,
) -> Result<(usize, Exit), CliError> {
    let (_, read) = match inputs::read(scenario, args.config.as_deref(), &[]) {
        Ok(read) => read,
        Err(refused) => {
            refused.say();
            return Ok((0, Exit::Invalid));
        }
    };
    let file = scenario.display();
    let Target::Kubernetes(spec) = &read.target.value else {
        let kind = read.target.kind();
        return Err(CliError::Invalid(format!(
            "{file}: expected the target kubernetes, found {kind}"
        )));
    };
    let named = args.run.as_ref().map(|run| run.file_name().unwrap_or_default().to_string_lossy());
    let programs = Programs::allowed(args.allow_commands);
    let failed = |refused: Refused| CliError::Failed(format!("{file}: {}", refused.why));
    let (only, lease) = (named.as_deref(), read.lease.0);
    let drills = super::cluster::running_drills(spec, scenario, &programs, only, lease, args.force)
        .map_err(failed)?;
    for run in &drills.stopped {
        terminal::data(&format!("{run}: its agents have ended, and their faults with them\n"))?;
    }
    for (run, pods) in &drills.running {
        let force = if args.force { "" } else { ", or add --force" };
        terminal::say(&format!(
            "{run}: not healed: its drill still runs, and has agents in {}. Stop it where it runs \
             (Ctrl-C, or `kubectl delete job`){force}",
            pods.join(", ")
        ));
    }
    let decided: RefCell<BTreeMap<String, Decision>> = RefCell::default();
    let is_left = |run: &str| {
        if only.is_some_and(|named| named != run) {
            return true; // the user named another run
        }
        if drills.running.contains_key(run) && !args.force {
            return true;
        }
        let decide = || decide(run, folders, args.force || named.is_some());
        *decided.borrow_mut().entry(run.to_string()).or_insert_with(decide) != Decision::Over
    };
    let swept = super::cluster::sweep(spec, scenario, &programs, &is_left).map_err(failed)?;
    for (run, what) in &swept.restored {
        terminal::data(&format!("{run}: {what}\n"))?;
    }
    for why in swept.left.iter().chain(&drills.errors) {
        terminal::say(&format!("{file}: not restored: {why}"));
    }
    let decided = decided.into_inner();
    for (run, decision) in &decided {
        let why = match decision {
            Decision::Over => continue,
            Decision::Lives => "still runs on this machine; stop it with Ctrl-C".to_string(),
            Decision::Unknown => format!(
                "may still run elsewhere. If it has ended: `firedrill heal {run} --cluster-of \
                 {file}`; for all such runs, add --force"
            ),
        };
        terminal::say(&format!(
            "{run}: its changes to the cluster were not reverted, because its drill {why}"
        ));
    }
    let all = swept.left.is_empty()
        && drills.running.is_empty()
        && drills.errors.is_empty()
        && decided.values().all(|decision| *decision == Decision::Over);
    Ok((
        swept.restored.len() + drills.stopped.len(),
        if all { Exit::Pass } else { Exit::NotRestored },
    ))
}

/// State of a run that still has changes in a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Decision {
    /// Its drill is in progress.
    Lives,
    /// Its drill is over, or the user says so.
    Over,
    Unknown,
}

/// `is_over`: the user says that the drill is over.
fn decide(run: &str, folders: &[PathBuf], is_over: bool) -> Decision {
    let of = |folder: &&PathBuf| folder.file_name().is_some_and(|name| name == run);
    let own = folders.iter().find(of).and_then(|folder| journal::find(folder).ok());
    match own.map(|found| found.runner()) {
        Some(Runner::Lives) => Decision::Lives,
        Some(Runner::Dead) => Decision::Over,
        _ if is_over || confirmed(run) => Decision::Over,
        _ => Decision::Unknown,
    }
}

/// Asks the user whether the run is over. Without a terminal, returns false.
fn confirmed(run: &str) -> bool {
    if !std::io::stdin().is_terminal() || !std::io::stderr().is_terminal() {
        return false;
    }
    terminal::say(&format!(
        "Run {run} has changed machines or controllers of this cluster. If its drill still runs \
         elsewhere, reverting the changes breaks it. Has it ended? [y/N]"
    ));
    let mut answer = String::new();
    let read = std::io::stdin().read_line(&mut answer);
    read.is_ok() && ["y", "yes"].contains(&answer.trim().to_lowercase().as_str())
}

/// Finds a run by its folder or its name.
fn folder_of(run: &Path, out: &Path) -> Result<PathBuf, CliError> {
    let places = [run.to_path_buf(), out.join(run)];
    let found = places.into_iter().find(|p| p.join(journal::FILE).is_file());
    found.ok_or_else(|| {
        let (run, out) = (run.display(), out.display());
        CliError::Invalid(format!(
            "no run `{run}`: neither a folder of this name nor a run in {out} (--out)"
        ))
    })
}

/// The folders of the runs in `out`. `None` if `out` does not exist.
pub(super) fn runs(out: &Path) -> Result<Option<Vec<PathBuf>>, CliError> {
    let entries = match fs::read_dir(out) {
        Ok(entries) => entries,
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(e) => return Err(CliError::Invalid(format!("{}: {e}", out.display()))),
    };
    let mut found: Vec<PathBuf> = entries.filter_map(|e| Some(e.ok()?.path())).collect();
    found.retain(|folder| folder.join(journal::FILE).is_file());
    found.sort();
    Ok(Some(found))
}

/// Replays the journal of one run, unless the run may still be in progress. `None`: nothing to do.
pub(super) fn heal_one(folder: &Path, consent: Consent) -> Result<Option<Exit>, CliError> {
    let name = places::shown(folder);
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
        Runner::Lives if consent.named => {
            let pid = found.pid;
            terminal::say(&format!(
                "{name}: the drill is still running (process {pid}); stop it with Ctrl-C first"
            ));
            return Ok(Some(Exit::Invalid));
        }
        Runner::Lives => return Ok(None),
        Runner::OutOfSight if !consent.is_over => {
            let place = printable(&found.place());
            terminal::say(&format!(
                "{name}: not healed: the run was started elsewhere ({place}), and its drill may \
                 still run there. Heal it there; if that is impossible and the drill has \
                 certainly ended: firedrill heal {name} --force"
            ));
            return Ok(Some(Exit::NotRestored));
        }
        Runner::OutOfSight | Runner::Dead => {}
    }
    if let Some(why) = found.why_untrusted().filter(|_| !consent.commands) {
        refuse(&name, &found, &why);
        return Ok(Some(Exit::NotRestored));
    }
    if consent.named && found.runner() == Runner::OutOfSight {
        let place = printable(&found.place());
        terminal::say(&format!(
            "{name}: its processes and files elsewhere ({place}) cannot be removed from this \
             machine"
        ));
    }
    let replayed = journal::replay(folder, REPLAY_LIMIT)
        .map_err(|e| CliError::Failed(format!("{name}: {e}")))?;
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
fn refuse(name: &str, found: &Found, why: &str) {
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
