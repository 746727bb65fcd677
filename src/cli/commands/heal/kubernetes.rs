//! Restores Kubernetes nodes and controllers by their marks, for runs that have neither a folder nor an entry.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::entries::Entries;
use super::run_of;
use crate::cli::args::HealArgs;
use crate::cli::display::output;
use crate::cli::exit::Exit;
use crate::cli::terminal;
use crate::cli::{CliError, UsageError};
use firedrill_kubernetes::provider;
use firedrill_platform::Refused;
use firedrill_platform::restore_kubernetes::{RunningDrills, Which};
use firedrill_platform::state_store::{Scope, StoreError};
use firedrill_runner::consent::Programs;
use firedrill_runner::journal::{self, Runner};
use firedrill_runner::read_for_cleanup;
use firedrill_runner::shared::Store;
use firedrill_scenario::Target;
use firedrill_text::shell::shell_quote;

/// The cluster and the namespaces of `--cluster-of`.
pub struct Cluster {
    namespaces: Vec<Which>,
    lease: Duration,
    /// The scenario's file.
    file: String,
}

impl Cluster {
    /// `None`: the scenario is invalid, as printed.
    pub fn read(scenario: &Path, args: &HealArgs) -> Result<Option<Cluster>, CliError> {
        let read = read_for_cleanup(scenario, args.environment.as_deref());
        let Ok(read) = read.inspect_err(output::print_errors) else { return Ok(None) };
        let file = scenario.display().to_string();
        let mut namespaces = vec![];
        for target in read.target.platforms() {
            let Target::Kubernetes(spec) = &target else { continue };
            let which =
                provider::may_log_in(spec, scenario, &Programs::allowed(args.allow_commands));
            let which = which.map_err(|refused| CliError::of(&file, refused.why))?;
            namespaces.extend(spec.namespaces().iter().map(|name| which.with_namespace(name)));
        }
        if namespaces.is_empty() {
            let found = read.target.kind();
            return Err(UsageError::NotKubernetes { file, requirement: "expected", found }.into());
        }
        Ok(Some(Cluster { namespaces, lease: read.lease.0, file }))
    }

    /// The stores of its namespaces.
    pub fn stores(&self) -> Vec<Store> {
        let open =
            |which: &Which| Store::open(&crate::providers(), Scope::Namespace(which.clone()));
        self.namespaces.iter().filter_map(open).collect()
    }

    /// Restores what earlier runs changed. Returns the number of restored objects, and whether all were restored.
    pub fn heal(&self, folders: &[PathBuf], args: &HealArgs) -> Result<(usize, Exit), CliError> {
        let Cluster { namespaces, lease, file } = self;
        let failed = |refused: Refused| CliError::of(file, refused.why);
        let only = args.run.as_deref().map(run_of);
        let mut drills = RunningDrills::default();
        for which in namespaces {
            let found = provider::running_drills(which, only.as_deref(), *lease, args.force);
            let RunningDrills { stopped, running, errors } = found.map_err(failed)?;
            drills.stopped.extend(stopped);
            drills.running.extend(running);
            drills.errors.extend(errors);
        }
        for run in &drills.stopped {
            terminal::data(&format!("{run}: its agents have ended, and their faults with them\n"))?;
        }
        for (run, pods) in &drills.running {
            let force = if args.force { "" } else { ", or add --force" };
            terminal::say(&format!(
                "{run}: not healed: its drill still runs, and has agents in {}. Stop it where it \
                 runs (Ctrl-C, or `kubectl delete job`){force}",
                pods.join(", ")
            ));
        }
        for why in &drills.errors {
            terminal::say(&format!("{file}: not restored: {why}"));
        }
        let is_running = |run: &str| drills.running.contains_key(run) && !args.force;
        let option = format!(" --cluster-of {}", shell_quote(&file.to_string()));
        let mut count = 0;
        let mut exit = Exit::Pass;
        for (at, which) in namespaces.iter().enumerate() {
            let is_first = namespaces[..at]
                .iter()
                .all(|other| other.with_namespace(&which.namespace) != *which);
            let (restored, left) = sweep(which, is_first, &option, &is_running, folders, args)?;
            count += restored;
            exit = exit.max(left);
        }
        let is_idle = drills.running.is_empty() && drills.errors.is_empty();
        Ok((count + drills.stopped.len(), if is_idle { exit } else { Exit::NotRestored }))
    }
}

/// Restores the marked controllers in the namespaces of `--namespace`, except for those of runs with an entry.
pub fn heal_namespaces(
    entries: &Entries,
    folders: &[PathBuf],
    args: &HealArgs,
) -> Result<(usize, Exit), CliError> {
    let mut count = 0;
    let mut exit = Exit::Pass;
    let has_entry = |run: &str| entries.found.iter().any(|found| found.entry.run() == run);
    for store in entries.stores() {
        let is_unreachable = entries
            .errors
            .iter()
            .any(|(scope, error)| *scope == store.scope && matches!(error, StoreError::Failed(_)));
        if let (Scope::Namespace(which), false) = (&store.scope, is_unreachable) {
            let (restored, left) = sweep(which, false, &store.option(), &has_entry, folders, args)?;
            count += restored;
            exit = exit.max(left);
        }
    }
    Ok((count, exit))
}

/// Restores marked objects, and prints the result. `is_whole`: also Kubernetes nodes. `option` selects the cluster.
fn sweep(
    which: &Which,
    is_whole: bool,
    option: &str,
    is_exempt: &dyn Fn(&str) -> bool,
    folders: &[PathBuf],
    args: &HealArgs,
) -> Result<(usize, Exit), CliError> {
    let only = args.run.as_deref().map(run_of);
    let states: RefCell<BTreeMap<String, RunState>> = RefCell::default();
    let is_left = |run: &str| {
        if only.as_ref().is_some_and(|named| named != run) || is_exempt(run) {
            return true;
        }
        let decide = || decide(run, folders, args.force || only.is_some());
        *states.borrow_mut().entry(run.to_string()).or_insert_with(decide) != RunState::Over
    };
    let swept = provider::sweep(which, is_whole, &is_left);
    let swept = swept.map_err(|refused| CliError::of(&which.namespace, refused.why))?;
    for (run, what) in &swept.restored {
        terminal::data(&format!("{run}: {what}\n"))?;
    }
    for why in &swept.left {
        terminal::say(&format!("not restored: {why}"));
    }
    let states = states.into_inner();
    for (run, state) in &states {
        let why = match state {
            RunState::Over => continue,
            RunState::Running => "still runs on this machine; stop it with Ctrl-C".to_string(),
            RunState::Unknown => {
                let all = if is_whole { "; for all such runs, add --force" } else { "" };
                format!(
                    "may still run elsewhere. If it has ended: `firedrill heal {run}{option}`{all}"
                )
            }
        };
        terminal::say(&format!(
            "{run}: its changes to the cluster were not reverted, because its drill {why}"
        ));
    }
    let all = swept.left.is_empty() && states.values().all(|state| *state == RunState::Over);
    Ok((swept.restored.len(), if all { Exit::Pass } else { Exit::NotRestored }))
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
