//! Reads and plans a scenario, and checks that its target permits the drill.

use std::path::{Path, PathBuf};

use crate::consent::Programs;
use crate::error::InvalidScenario;
use crate::programs::is_installed;
use crate::scenario_file::{Overrides, input, read_text};
use crate::{Runner, assemble, baseline, config, decryption, secrets};
use firedrill_core::condition::Condition;
use firedrill_core::model::Model;
use firedrill_core::secret::{self, scrub};
use firedrill_host::command::quote;
use firedrill_judge::{Scope, Spec};
use firedrill_platform::Refused;
use firedrill_platform::provider::{Inspection, Prepared, Request};
use firedrill_record::inventory::NodeId;
use firedrill_scenario::fault::{At, StepKind};
use firedrill_scenario::plan::neighbours::describe_neighbours;
use firedrill_scenario::{ClientSpec, ConfigFile, Diagnostic, Input, Outline, Scenario, plan};

impl Runner {
    /// Reads a scenario with its secrets, plans it, and checks the permissions. Blocks.
    pub fn prepare(
        &self,
        file: &Path,
        overrides: &Overrides,
        programs: &Programs,
    ) -> Result<Prepared, InvalidScenario> {
        let prepared = self.plan(file, overrides, programs)?;
        secrets::warn(&prepared.scenario);
        accept(prepared, file, true, overrides.is_preview)
    }

    /// Like [`Runner::prepare`], for a repetition with another seed. Omits what the first call has reported.
    pub fn prepare_repetition(
        &self,
        file: &Path,
        overrides: &Overrides,
        programs: &Programs,
        seed: u64,
    ) -> Result<Prepared, InvalidScenario> {
        let overrides = Overrides { seed: Some(seed), ..overrides.clone() };
        accept(self.plan(file, &overrides, programs)?, file, false, false)
    }

    /// Like [`Runner::prepare`], for a new version of a scenario whose system is `running`.
    pub fn prepare_again(
        &self,
        file: &Path,
        overrides: &Overrides,
        programs: &Programs,
        running: &Prepared,
    ) -> Result<Prepared, InvalidScenario> {
        let prepared = self.plan(file, overrides, programs)?;
        prepared.platform.continue_from(running.platform.as_ref());
        accept(prepared, file, true, overrides.is_preview)
    }

    /// Like [`Runner::prepare`], but without checking permissions or reading secrets.
    pub fn plan(
        &self,
        file: &Path,
        overrides: &Overrides,
        programs: &Programs,
    ) -> Result<Prepared, InvalidScenario> {
        let invalid = |errors: Vec<Diagnostic>| InvalidScenario::from_diagnostics(file, &errors);
        let mut scenario = read_for_drill(file, overrides)?;
        let source = scenario.sources.text().to_string();
        let set = scenario.sources.overrides();
        baseline::load(&mut scenario, file)?;
        read_rates(&mut scenario, file).map_err(invalid)?;
        scenario
            .all_clients()
            .try_for_each(|(_, c)| check_client(&scenario, c))
            .map_err(invalid)?;
        check_queue(&scenario).map_err(invalid)?;
        let request = Request {
            scenario: &scenario,
            file,
            binary: &self.binary,
            run: "",
            login: programs,
            copy: overrides.copy.as_ref(),
        };
        let provider = self.providers.get(scenario.target.kind()).map_err(Refused::from);
        let Inspection { inventory, groups, platform, mut notes, keeps_data } = provider
            .and_then(|provider| provider.inspect(&request))
            .map_err(|refused| invalid(refused.diagnose(&scenario)))?;
        // The record needs the names of nodes, also if a password equals one.
        secret::exempt(inventory.ids().map(NodeId::to_string));
        // A new seed is below 2^32, so that it is short enough to read aloud.
        let seed = overrides.seed.or(scenario.seed).unwrap_or_else(|| rand::random::<u32>().into());
        let scenario = scenario.match_names(&inventory).with_members(groups);
        let cannot = |node: &NodeId, condition: &Condition| platform.cannot(node, condition);
        let plan = plan::build(&scenario, &inventory, seed, &cannot).map_err(invalid)?;
        let file = file.display().to_string();
        let shaping = platform.shaping();
        notes.extend(platform.notes(&plan));
        notes.extend(describe_neighbours(&scenario, &plan, &platform.placements()));
        Ok(Prepared {
            file,
            source,
            set,
            scenario,
            plan,
            shaping,
            notes,
            platform,
            keeps_data,
            generators: vec![],
            folders: Default::default(),
            is_trial: false,
            copy: overrides.copy.clone(),
        })
    }
}

/// Reads a scenario with its overrides and its configuration, without contacting its target.
pub(crate) fn read_for_drill(
    file: &Path,
    overrides: &Overrides,
) -> Result<Scenario, InvalidScenario> {
    check_unread_rules(file, overrides.config.as_deref())?;
    let mut scenario = read_scenario(file, overrides)?;
    let retargeted = overrides.target.map_or(Ok(()), |kind| scenario.retarget(kind));
    retargeted.map_err(|errors| InvalidScenario::from_diagnostics(file, &errors))?;
    Ok(scenario)
}

fn accept(
    mut prepared: Prepared,
    file: &Path,
    is_first: bool,
    is_preview: bool,
) -> Result<Prepared, InvalidScenario> {
    let invalid = |errors: Vec<Diagnostic>| InvalidScenario::from_diagnostics(file, &errors);
    secrets::resolve(&mut prepared.scenario, file)?;
    secrets::resolve_from_target(&mut prepared).map_err(invalid)?;
    decryption::prepare(&mut prepared, file).map_err(invalid)?;
    if missing_program(&prepared).is_none() {
        check_programs(&mut prepared.scenario, is_preview).map_err(invalid)?;
    }
    prepared.platform.clone().accept(&mut prepared, is_first).map_err(invalid)?;
    prepared.notes.extend(other_changes(&prepared.scenario));
    prepared.notes.extend(crate::drill::test_programs::addresses::note(&prepared));
    prepared.notes.extend(crate::runbook_notes::all(&prepared.scenario, &prepared.plan));
    Ok(prepared)
}

/// Fails if a drill of this scenario would ignore the rules of a misplaced or unreadable configuration.
/// Healing must not call this.
pub fn check_unread_rules(file: &Path, config: Option<&Path>) -> Result<(), InvalidScenario> {
    match config {
        Some(_) => Ok(()),
        None => config::check_unread(file).map_err(|e| InvalidScenario::new(file, e)),
    }
}

/// Describes what the drill does to the nodes in addition to its faults and its workload.
fn other_changes(scenario: &Scenario) -> Vec<String> {
    let mut commands = vec![];
    for (kind, step) in scenario.steps() {
        // Runbooks have their own notes, and the others run without the nodes.
        if !matches!(kind, StepKind::Runbook | StepKind::Setup | StepKind::Teardown) {
            commands.extend(step.commands().map(|command| (kind.label(), command)));
        }
    }
    commands.extend(scenario.invariants.iter().map(|one| ("an invariant", one.command.clone())));
    commands.extend(scenario.backup.iter().map(|backup| ("backup", backup.command())));
    let commands = commands.into_iter().map(|(name, command)| {
        let place = command.nodes.as_ref().map(|nodes| format!(" in {nodes}")).unwrap_or_default();
        format!("{name} runs{place}: {}", scrub(&quote(&command.run)))
    });
    let cleanups = scenario.all_faults().filter_map(|(_, fault)| {
        let firedrill_scenario::fault::Spec::RestoreCopy(copy) = &fault.value else { return None };
        Some(format!("the cleanup of a copy runs: {}", scrub(&quote(copy.cleanup.as_ref()?))))
    });
    let markers = scenario.checks.iter().filter_map(|check| match check.scope() {
        Scope::Group(name) if matches!(check.value, Spec::Convergence(_)) => {
            scenario.groups.get(&name)?.client.as_ref()?;
            Some(format!("`convergence` writes markers to group {name}"))
        }
        _ => None,
    });
    let is_access = scenario.workload.as_ref().is_some_and(|load| load.model == Model::Access);
    let credentials =
        is_access.then(|| "the workload creates credentials, and removes them at the end".into());
    commands
        .chain(cleanups)
        .chain(markers)
        .chain(credentials)
        .chain(scenario.describe_outside_calls())
        .collect()
}

/// Reads the file of the workload's rate. Its path is relative to the scenario, or else to the current folder.
fn read_rates(scenario: &mut Scenario, file: &Path) -> Result<(), Vec<Diagnostic>> {
    let Some(rate) = scenario.workload.as_mut().map(|workload| &mut workload.rate) else {
        return Ok(());
    };
    let Some(source) = rate.file.clone() else { return Ok(()) };
    let next_to = file.with_file_name(&source.file.value);
    let here = Path::new(&source.file.value);
    let path = if !next_to.exists() && here.exists() { here } else { &next_to };
    let content = std::fs::File::open(path).map_err(|error| error.to_string());
    let read = content.and_then(|content| {
        firedrill_scenario::RatePlan::read(source.clone(), content)
            .map_err(|error| error.to_string())
    });
    *rate = read.map_err(|why| {
        vec![scenario.sources.diagnose(
            source.file.place,
            format!("{}: {why}", path.display()),
            None,
        )]
    })?;
    Ok(())
}

fn check_client(scenario: &Scenario, client: &At<ClientSpec>) -> Result<(), Vec<Diagnostic>> {
    let refuse = |message, help| Err(vec![scenario.sources.diagnose(client.place, message, help)]);
    if !assemble::is_built(client) {
        let help = "build it with `cargo build --release`, which includes all clients";
        let message = format!("this firedrill was built without client `{}`", client.name());
        return refuse(message, Some(help.into()));
    }
    assemble::tls_error(client).map_or(Ok(()), |message| refuse(message, None))
}

/// Refuses a queue that may have the elements of others. Nothing shows whose an element is before it is taken.
fn check_queue(scenario: &Scenario) -> Result<(), Vec<Diagnostic>> {
    let Some(dequeue) = scenario.request_for_existing_data() else { return Ok(()) };
    if scenario.workload.as_ref().is_some_and(|workload| workload.model != Model::Queue) {
        return Ok(());
    }
    let message = "the drill would take and discard the elements that are already in this queue \
                   of a running system";
    let help = "put {run} into the queue's name, as in /queues/{run}-{key}; if only drills use \
                this queue, add `change_existing_data: true` to the workload";
    Err(vec![scenario.sources.diagnose(dequeue.place, message, Some(help.into()))])
}

/// Reads a scenario to clean up after its drill, without the configuration.
pub fn read_for_cleanup(
    file: &Path,
    environment: Option<&str>,
) -> Result<Scenario, InvalidScenario> {
    parse_for_cleanup(file, &read_text(file)?, environment, &[])
}

pub(crate) fn parse_for_cleanup(
    file: &Path,
    text: &str,
    environment: Option<&str>,
    overrides: &[(String, String)],
) -> Result<Scenario, InvalidScenario> {
    let name = file.display().to_string();
    let mut scenario =
        Scenario::for_cleanup(&Input { environment, overrides, ..input(&name, text) })
            .map_err(|errors| InvalidScenario::from_diagnostics(file, &errors))?;
    find_certificates(&mut scenario, file);
    Ok(scenario)
}

/// Parses a scenario with whose checks a recorded run is judged. Applies the run's environment if the scenario has it.
pub(crate) fn parse_named(
    file: &Path,
    text: &str,
    config: Option<&ConfigFile>,
    environment: Option<&str>,
) -> Result<Scenario, InvalidScenario> {
    let name = file.display().to_string();
    let input = Input { config, ..input(&name, text) };
    let known = Outline::read(&input).environments;
    let environment = environment.filter(|name| known.iter().any(|known| known == name));
    Scenario::read(&Input { environment, ..input })
        .map_err(|errors| InvalidScenario::from_diagnostics(file, &errors))
}

/// Reads a scenario without contacting its target. Ignores the target and the seed of the overrides.
pub fn read_scenario(file: &Path, overrides: &Overrides) -> Result<Scenario, InvalidScenario> {
    let set = &overrides.set;
    let text = overrides.source.clone().map_or_else(|| read_text(file), Ok)?;
    let is_preflight = |path: &str| {
        path.split(['.', '['])
            .next()
            .is_some_and(|key| key.trim().eq_ignore_ascii_case("preflight"))
    };
    let config = config::find(overrides.config.as_deref(), file)
        .map_err(|e| InvalidScenario::new(file, e))?;
    // The pod of a drill gets its secrets through longer paths.
    if let Some((path, _)) =
        set.iter().find(|(path, _)| is_preflight(path) && !path.contains("webhook."))
    {
        return Err(InvalidScenario::new(
            file,
            format!("--set cannot change `{path}`; edit the file that has it"),
        ));
    }
    let mut scenario = Scenario::read(&Input {
        environment: overrides.environment.as_deref(),
        config: config.as_ref(),
        overrides: set,
        ..input(&file.display().to_string(), &text)
    })
    .map_err(|errors| InvalidScenario::from_diagnostics(file, &errors))?;
    if let Some(Err(error)) = config.map(|config| config.check_windows(&scenario.sources)) {
        return Err(InvalidScenario::from_diagnostics(file, &[error]));
    }
    if let Some((path, _)) =
        set.iter().find(|(path, value)| changes_preflight(&scenario, path, value))
    {
        let why = format!("--set cannot change `{path}`, because `preflight` asks that probe");
        return Err(InvalidScenario::new(file, why));
    }
    find_certificates(&mut scenario, file);
    find_programs(&mut scenario, file);
    Ok(scenario)
}

/// Whether an override may change a probe that `preflight` asks, except for the source of a secret.
fn changes_preflight(scenario: &Scenario, path: &str, value: &str) -> bool {
    let mut keys = path.split(['.', '[', ']']).map(str::trim);
    let is_probe = keys.next().is_some_and(|key| key.eq_ignore_ascii_case("probes"));
    let changed = keys.next().and_then(|index| scenario.probes.get(index.parse::<usize>().ok()?));
    let mut asked = scenario.preflight.iter().flat_map(|question| &question.probe);
    let field = value.trim_start_matches(['{', '"', ' ']);
    let is_secret =
        value.starts_with('{') && (field.starts_with("env") || field.starts_with("file"));
    is_probe
        && !is_secret
        && asked.any(|name| changed.is_none_or(|probe| probe.name.value == name.value))
}

/// Finds certificates that are in the folder of the scenario, and not in the current one.
fn find_certificates(scenario: &mut Scenario, file: &Path) {
    let find = |path: &mut PathBuf| {
        let other = file.with_file_name(&*path);
        if !path.exists() && other.exists() {
            *path = other;
        }
    };
    scenario.tls_options().flat_map(|tls| tls.paths()).for_each(find);
    let probes = scenario.probes.iter_mut().filter_map(|probe| probe.value.tls.as_mut());
    probes.flat_map(|probe| probe.value.paths()).for_each(find);
    scenario.dependencies.values_mut().flat_map(|one| one.value.paths()).for_each(find);
}

/// Does the same for the programs of tests, backups, restores, runbooks and invariants.
fn find_programs(scenario: &mut Scenario, file: &Path) {
    let kinds = [StepKind::Test, StepKind::Restore, StepKind::Migration, StepKind::Runbook];
    scenario.visit_local_commands(&kinds, |command| {
        let mut argv = command.to_vec();
        let other = file.with_file_name(&argv[0]);
        if argv[0].contains('/') && !Path::new(&argv[0]).exists() && other.exists() {
            argv[0] = other.components().collect::<PathBuf>().display().to_string();
        }
        argv.try_into().into_iter().for_each(|argv| command.value = argv);
    });
}

/// The commands of the switchover that `new --api` writes.
const PLACEHOLDER_PROGRAMS: [&str; 2] = ["./start-failover", "./failover-has-ended"];

/// Refuses such a program if it does not exist, unless `setup` may create it. Otherwise the drill would fail only after
/// its fault. A missing test is a case of the report.
fn check_programs(scenario: &mut Scenario, is_preview: bool) -> Result<(), Vec<Diagnostic>> {
    if !scenario.setup.is_empty() {
        return Ok(());
    }
    let sources = scenario.sources.clone();
    let mut errors = vec![];
    let kinds = [StepKind::Restore, StepKind::Migration, StepKind::Runbook];
    scenario.visit_local_commands(&kinds, |argv| {
        let program = argv[0].as_str();
        let is_unfilled = PLACEHOLDER_PROGRAMS.contains(&program);
        if program.contains('{') || is_installed(program) || is_preview && is_unfilled {
            return;
        }
        let help = if is_unfilled {
            "replace it with your own command"
        } else {
            "paths are relative to the current folder, or else to that of the scenario"
        };
        let message = format!("cannot find the program `{program}`");
        errors.push(sources.diagnose(argv.place, message, Some(help.into())));
    });
    if errors.is_empty() { Ok(()) } else { Err(errors) }
}

/// Describes a program that the scenario requires but that is not installed, if there is one.
pub fn missing_program(prepared: &Prepared) -> Option<String> {
    let missing = prepared.scenario.requires.iter().find(|program| !is_installed(program))?;
    Some(format!("`{missing}` is not installed"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_target_is_reported_with_its_line() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("s.yaml");
        let runner = Runner { binary: "firedrill".into(), providers: Default::default() };
        let workload = "{model: register, rate: 1/s, client: {exec: {command: [cat]}}}";
        for (target, name) in [
            ("docker: {containers: [a, b]}", "Docker"),
            ("kubernetes: {selector: a=x}", "Kubernetes"),
        ] {
            std::fs::write(&file, format!("name: x\ntarget: {{{target}}}\nworkload: {workload}\n"))
                .unwrap();
            let planned = runner.plan(&file, &Overrides::default(), &Programs::allowed(false));
            let error = planned.unwrap_err().to_string();
            let expected = format!("s.yaml:2:9: this firedrill was built without {name}: ");
            assert!(error.contains(&expected), "{error}");
        }
    }
}
