//! Decides whether to run programs that are named in files of unknown origin. Asks the user if possible.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::folder::{CONFIG_FILE, OVERRIDES_FILE, SCENARIO_FILE};
use crate::journal;
use crate::journal::origin::is_owned_by_user;
use firedrill_judge::{RunCheck, Spec};
use firedrill_platform::Refused;
use firedrill_platform::provider::LoginPolicy;
use firedrill_scenario as scenario;

/// The folders that mark the root of a repository.
const REPOSITORIES: [&str; 4] = [".git", ".hg", ".jj", ".svn"];

/// Whether to run programs that are named in files of unknown origin.
#[derive(Debug)]
pub struct Programs {
    rule: Rule,
    /// Whether the user has allowed the login program of a kubeconfig file.
    answers: RefCell<BTreeMap<PathBuf, bool>>,
}

#[derive(Debug, Clone, Copy)]
enum Rule {
    Run,
    Ask(fn(&str) -> bool),
    Refuse,
}

impl Programs {
    /// Runs all such programs, or none.
    pub fn allowed(allow: bool) -> Programs {
        let rule = if allow { Rule::Run } else { Rule::Refuse };
        Programs { rule, answers: RefCell::default() }
    }

    /// Asks the user about each program. `ask` gets a description of the program, and returns whether it may run.
    pub fn asking(ask: fn(&str) -> bool) -> Programs {
        Programs { rule: Rule::Ask(ask), answers: RefCell::default() }
    }
}

impl LoginPolicy for Programs {
    fn may_log_in(
        &self,
        spec: &scenario::Kubernetes,
        scenario: &Path,
        kubeconfig: Option<&Path>,
        login: &dyn Fn() -> Option<Vec<String>>,
    ) -> Result<(), Refused> {
        if matches!(self.rule, Rule::Run) {
            return Ok(());
        }
        let Some(path) = kubeconfig else { return Ok(()) };
        let Some(program) = login() else { return Ok(()) };
        let named_from_scenario =
            spec.kubeconfig.as_deref().is_some_and(|path| !path.starts_with('/'));
        if is_trusted(path, scenario, named_from_scenario, &environment_kubeconfigs()) {
            return Ok(());
        }
        let why = format!(
            "kubeconfig file {} runs a program to log in to the cluster, `{}`, and may come from \
             the same place as the scenario",
            path.display(),
            program.join(" ")
        );
        let mut answers = self.answers.borrow_mut();
        let how = match self.rule {
            Rule::Ask(ask) if *answers.entry(path.into()).or_insert_with(|| ask(&why)) => {
                return Ok(());
            }
            Rule::Ask(_) => "answer yes",
            Rule::Run | Rule::Refuse => "add --allow-commands",
        };
        let why = format!("{why}; firedrill did not run the program; if you trust the file, {how}");
        let help = "or name the file in KUBECONFIG instead of the scenario";
        Err(Refused { why, help: Some(help.into()) })
    }
}

/// The kubeconfig files from the user's environment: `KUBECONFIG` and `~/.kube/config`.
fn environment_kubeconfigs() -> Vec<PathBuf> {
    let named = std::env::var_os("KUBECONFIG").unwrap_or_default();
    let home = std::env::home_dir().map(|home| home.join(".kube/config"));
    let all = std::env::split_paths(&named).chain(home);
    all.filter_map(|path| path.canonicalize().ok()).collect()
}

/// Whether a kubeconfig file is the user's own: either the environment names it, or the user owns it and it did not
/// come with the scenario. A file in the scenario's folder or repository came with it. Outside a repository, so did a
/// file that the scenario names by a relative path (`relative`).
fn is_trusted(kubeconfig: &Path, scenario: &Path, relative: bool, environment: &[PathBuf]) -> bool {
    let Ok(file) = kubeconfig.canonicalize() else { return false };
    let folder = scenario.canonicalize().ok().and_then(|path| Some(path.parent()?.to_path_buf()));
    let Some(folder) = folder else { return false };
    let is_repository = |folder: &&Path| REPOSITORIES.iter().any(|mark| folder.join(mark).exists());
    // The outermost repository, because a submodule comes with its parent.
    let repository = folder.ancestors().filter(is_repository).last();
    let is_shipped = file.starts_with(repository.unwrap_or(&folder)) || file.starts_with(&folder);
    let is_shipped = is_shipped || repository.is_none() && relative;
    environment.contains(&file) || is_owned_by_user(&file) && !is_shipped
}

/// Whether this user created the run on this machine, judging by its folder.
fn is_made_here(run: &Path) -> bool {
    let files =
        [journal::FILE, SCENARIO_FILE, OVERRIDES_FILE, CONFIG_FILE].map(|name| run.join(name));
    let is_owned =
        is_owned_by_user(run) && files.iter().all(|file| is_owned_by_user(file) || !file.exists());
    is_owned
        && journal::find(run).is_ok_and(|found| {
            found.origin.is_this_machine().unwrap_or_else(|| found.is_of_this_host())
        })
}

/// Refuses the checks with a program that no run of this user on this machine has run. `run`: the folder of the record.
/// `recorded`: the checks of the run's own scenario.
pub(crate) fn refuse_unknown_programs(
    checks: &mut [RunCheck],
    run: &Path,
    recorded: impl FnOnce() -> Vec<Spec>,
) {
    let recorded = if is_made_here(run) { recorded() } else { vec![] };
    let is_known = |command: &[String]| {
        recorded.iter().any(|spec| matches!(spec, Spec::Exec(exec) if exec.command == command))
    };
    for check in checks {
        if let Spec::Exec(exec) = &check.spec
            && !is_known(&exec.command)
        {
            let reason = "not run: no run by you on this machine has used this check's command; if \
                          you trust it, add --allow-commands";
            check.refusal = Some(reason.into());
        }
    }
}
