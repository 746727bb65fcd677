//! `firedrill heal --cluster-of`: restores what runs changed in a cluster, without their folders.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};

use crate::cli::args::HealArgs;
use crate::cli::display::{output, terminal};
use crate::cli::exit::Exit;
use crate::cli::{CliError, UsageError};
use firedrill_kubernetes::provider;
use firedrill_runner::consent::Programs;
use firedrill_runner::journal::{self, Runner};
use firedrill_runner::read_for_cleanup;
use firedrill_scenario::Target;
use firedrill_target::Refused;

/// Restores what earlier runs changed in a scenario's cluster, including runs without a folder here. Returns the
/// number of restored objects, and whether all were restored.
pub fn heal(
    scenario: &Path,
    folders: &[PathBuf],
    args: &HealArgs,
) -> Result<(usize, Exit), CliError> {
    let read = read_for_cleanup(scenario);
    let Ok(read) = read.inspect_err(output::print_errors) else { return Ok((0, Exit::Invalid)) };
    let file = scenario.display();
    let Target::Kubernetes(spec) = &read.target.value else {
        let (file, found) = (file.to_string(), read.target.kind());
        return Err(UsageError::NotKubernetes { file, requirement: "expected", found }.into());
    };
    let named = args.run.as_ref().map(|run| run.file_name().unwrap_or_default().to_string_lossy());
    let programs = Programs::allowed(args.allow_commands);
    let failed = |refused: Refused| CliError::of(&file, refused.why);
    let (only, lease) = (named.as_deref(), read.lease.0);
    let drills = provider::running_drills(spec, scenario, &programs, only, lease, args.force)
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
    let states: RefCell<BTreeMap<String, RunState>> = RefCell::default();
    let is_left = |run: &str| {
        if only.is_some_and(|named| named != run) {
            return true; // the user named another run
        }
        if drills.running.contains_key(run) && !args.force {
            return true;
        }
        let decide = || decide(run, folders, args.force || named.is_some());
        *states.borrow_mut().entry(run.to_string()).or_insert_with(decide) != RunState::Over
    };
    let swept = provider::sweep(spec, scenario, &programs, &is_left).map_err(failed)?;
    for (run, what) in &swept.restored {
        terminal::data(&format!("{run}: {what}\n"))?;
    }
    for why in swept.left.iter().chain(&drills.errors) {
        terminal::say(&format!("{file}: not restored: {why}"));
    }
    let states = states.into_inner();
    for (run, state) in &states {
        let why = match state {
            RunState::Over => continue,
            RunState::Running => "still runs on this machine; stop it with Ctrl-C".to_string(),
            RunState::Unknown => format!(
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
        && states.values().all(|state| *state == RunState::Over);
    Ok((
        swept.restored.len() + drills.stopped.len(),
        if all { Exit::Pass } else { Exit::NotRestored },
    ))
}

/// State of a run that still has changes in a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RunState {
    /// Its drill is in progress.
    Running,
    /// Its drill is over, or the user says so.
    Over,
    Unknown,
}

/// `is_over`: the user says that the drill is over.
fn decide(run: &str, folders: &[PathBuf], is_over: bool) -> RunState {
    let of = |folder: &&PathBuf| folder.file_name().is_some_and(|name| name == run);
    let journal = folders.iter().find(of).and_then(|folder| journal::find(folder).ok());
    match journal.map(|found| found.runner()) {
        Some(Runner::Alive) => RunState::Running,
        Some(Runner::Dead) => RunState::Over,
        _ if is_over || confirmed(run) => RunState::Over,
        _ => RunState::Unknown,
    }
}

/// Asks the user whether the run is over. Without a terminal, returns false.
fn confirmed(run: &str) -> bool {
    if !std::io::stdin().is_terminal() || !std::io::stderr().is_terminal() {
        return false;
    }
    terminal::say(&format!(
        "Run {run} has changed Kubernetes nodes or controllers of this cluster. If its drill \
         still runs elsewhere, reverting the changes breaks it. Has it ended? [y/N]"
    ));
    let mut answer = String::new();
    let read = std::io::stdin().read_line(&mut answer);
    read.is_ok() && ["y", "yes"].contains(&answer.trim().to_lowercase().as_str())
}
